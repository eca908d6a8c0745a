//! Restores the store from the rows of the `key` bucket.
//!
//! ```text
//! rows by revision -> chunks, sorted by key -> run, one entry for each key  \
//! rows by revision -> chunks ...            -> run                           -> merged into a tree
//!     several runs may be made at a time                                    /
//! ```
//!
//! A *run* is a stretch of consecutive rows, and a *chunk* is the part of a run that is sorted at
//! one time.
//!
//! A run takes several times the memory of the index that it becomes, above all if keys have many
//! revisions. So a run that has reached [`Limits::sort_bytes`] is *folded* into the index at once,
//! and a new run begins.
//!
//! Owns:       the store while it is being built.
//! Uses:       `store`, `tree`, `key_entry`, `kv`.
//! Never:      trusts the rows: a malformed row causes an error, not a panic. It starts no threads,
//!             but a caller can fill each [`Run`] in a thread of its own.
//! Invariants: restoring the rows of a store gives an equal store, however the rows are divided
//!             into runs.
//! Source:     internals/disk-formats.md.

use std::cmp::Ordering;

use bytes::Bytes;
use types::{LeaseId, RevKey, Revision};

use crate::changes::Change;
use crate::history::HistoryError;
use crate::key_entry::KeyEntry;
use crate::kv::{KvView, Pair};
use crate::latest::Latest;
use crate::limits::Limits;
use crate::store::{NEVER_COMPACTED, Store};
use crate::tree::{Tree, common_len};

/// Number of new rows after which a [`Run`] sorts them by key. The sort merges the rows of each key
/// into one index entry and frees the superseded values, so sorting in chunks saves memory.
const CHUNK_ROWS: usize = 65_536;
/// The memory that a row may take in a [`Run`] apart from its pair: its item, the sort's copy of
/// the item, and a chain.
const ROW_OVERHEAD_BYTES: usize = 256;
/// The largest accepted main revision; it leaves room for further revisions.
const MAIN_MAX: i64 = i64::MAX >> 1;

/// A restored store and the lease attachments of its pairs.
#[derive(Clone, Debug, PartialEq)]
pub struct Restored {
    /// The store.
    pub store: Store,
    /// The lease ID and the key for each existing key that is attached to a lease, in key order.
    pub attachments: Vec<(LeaseId, Bytes)>,
}

/// Restores a store from rows in ascending order.
#[derive(Debug)]
pub struct Restorer {
    store: Store,
    /// The runs that are not in the index yet.
    runs: Vec<Run>,
    /// The revision of the last row.
    last: Option<RevKey>,
    /// Whether any row has a lease.
    names_leases: bool,
}

/// Turns consecutive rows of the `key` bucket, which come in revision order, into index entries in
/// key order. A caller can divide the bucket into several runs, fill them in parallel, and pass
/// them to [`Restorer::add`].
#[derive(Debug)]
pub struct Run {
    /// The revisions of the first and the last row.
    bounds: Option<(RevKey, RevKey)>,
    /// The revisions of the rows without a key, which come from restoring a snapshot with
    /// `--bump-revision`.
    raises: Vec<RevKey>,
    /// Chunks that are already sorted by key, followed by unsorted entries.
    items: Vec<Item>,
    /// The number of items at the front that are in sorted chunks.
    sorted: usize,
    /// The common prefix of all keys in this run.
    prefix: Option<Vec<u8>>,
    /// Whether all items together are sorted.
    is_sorted: bool,
    /// Whether any row has a lease.
    names_leases: bool,
    /// The memory that the pairs of `items` take, and its limit.
    held_bytes: usize,
    held_bytes_max: usize,
    /// The memory that the rows take apart from their pairs, and the limit for both together.
    overhead_bytes: usize,
    bytes_max: usize,
    /// Whether that limit was reached. A sort may free some memory again, but the run must still be
    /// folded, or such runs would pile up.
    is_full: bool,
    /// The position in `items` at which the next value is dropped if memory runs out. The items
    /// before this position have been handled already.
    without_values: usize,
}

/// An index entry to sort. `head` contains the first bytes of its key after the common prefix of
/// all keys, so that sorting rarely needs the rest of the key.
#[derive(Debug)]
struct Item {
    head: u128,
    entry: KeyEntry,
}

impl Store {
    /// Restores a store from the rows of the `key` bucket, in ascending order. The other arguments
    /// are the values of `finishedCompactRev` and `scheduledCompactRev` in the bucket `meta`.
    ///
    /// # Errors
    ///
    /// If a row is malformed or out of order, or if the revision of a row or of the last compaction
    /// is out of range.
    pub fn restore(
        rows: impl IntoIterator<Item = (RevKey, bool, Bytes)>,
        finished_compact: Option<Revision>,
        scheduled_compact: Option<Revision>,
    ) -> Result<Restored, HistoryError> {
        let mut run = Run::new(Limits::NONE, 1);
        for (revision, tombstone, row) in rows {
            run.push(revision, tombstone, &row)?;
        }

        let mut restorer = Restorer::new(Limits::NONE);
        restorer.add(run)?;
        restorer.finish(finished_compact, scheduled_compact)
    }
}

impl Restorer {
    /// Begins the restore of a store with these limits.
    #[must_use]
    pub fn new(limits: Limits) -> Self {
        let mut store = Store::new();
        store.set_limits(limits);
        Self { store, runs: Vec::new(), last: None, names_leases: false }
    }

    /// Adds the next run, whose rows must follow those of the previous one.
    ///
    /// # Errors
    ///
    /// If the rows are out of order.
    pub fn add(&mut self, run: Run) -> Result<(), HistoryError> {
        // A run without rows has no bounds, and adds nothing.
        let Some((first, last)) = run.bounds else { return Ok(()) };
        if self.last.is_some_and(|before| before >= first) {
            return Err(out_of_order(first, self.last));
        }

        self.last = Some(last);
        self.names_leases |= run.names_leases;
        self.store.current_revision = self.store.current_revision.max(last.main);
        self.store.raises.extend(&run.raises);

        let is_full = run.is_full();
        self.runs.push(run);
        if is_full {
            self.fold();
        }
        Ok(())
    }

    /// Moves the entries of all runs into the index.
    fn fold(&mut self) {
        let entries = merge_runs(std::mem::take(&mut self.runs));
        let Store { index, held_bytes, limits, .. } = &mut self.store;
        let values_bytes_max = limits.beside_index(index.bytes()).restore_bytes();

        if index.len() == 0 {
            let entries = entries.filter_map(as_first_entry);
            *index = Tree::from_sorted(entries.inspect(|entry| *held_bytes += entry.held_bytes()));
            return;
        }

        let mut key = Vec::new();
        for mut entry in entries {
            // Each run has kept values up to its own limit, which together may be too many.
            *held_bytes += entry.held_bytes();
            if *held_bytes > values_bytes_max {
                entry.drop_value(held_bytes, values_bytes_max);
            }

            entry.key().clone_into(&mut key);
            index.upsert(&key, |slot| {
                let Some(older) = slot else { return (as_first_entry(entry), ()) };
                *held_bytes -= older.held_bytes();
                older.append(entry);
                (None, ())
            });
        }
        index.distrust_old_counts();
        self.store.evict(values_bytes_max, usize::MAX);
    }

    /// Builds the store. The arguments are the values of `finishedCompactRev` and
    /// `scheduledCompactRev` in the bucket `meta`.
    ///
    /// # Errors
    ///
    /// If the compacted revision is out of range.
    pub fn finish(
        mut self,
        finished_compact: Option<Revision>,
        scheduled_compact: Option<Revision>,
    ) -> Result<Restored, HistoryError> {
        // A scheduled compaction may have deleted some rows before it was interrupted. So older
        // revisions must be unreadable even if the compaction has not finished.
        let finished = finished_compact.unwrap_or(NEVER_COMPACTED);
        let compacted = finished.max(scheduled_compact.unwrap_or(NEVER_COMPACTED));
        if !(NEVER_COMPACTED..=Revision(MAIN_MAX)).contains(&compacted) {
            return Err(HistoryError(format!("compacted at {compacted}")));
        }

        self.fold();
        let Self { mut store, names_leases, .. } = self;
        store.finished_compaction = finished;
        store.compacted_revision = compacted;
        store.trimmed_revision = compacted;

        // The current revision normally comes from the last row. But if the newest rows were
        // tombstones, a compaction may have deleted them. The revision must not go back, so it is
        // at least the compacted revision.
        store.current_revision = store.current_revision.max(compacted);

        // To find the keys that are attached to leases, every pair must be parsed. This is skipped
        // if no row had a lease.
        let attached = |entry: &KeyEntry| {
            let lease = entry.latest()?.without_value().lease;
            (lease != 0).then(|| (LeaseId(lease), Bytes::copy_from_slice(entry.key())))
        };
        let attachments = match names_leases {
            true => store.index.iter().filter_map(attached).collect(),
            false => Vec::new(),
        };
        Ok(Restored { store, attachments })
    }
}

impl Run {
    /// Begins one of `count` runs that are filled at the same time, and that share the memory of
    /// `limits`. Beyond its share of the memory for values, a run drops its oldest values, which
    /// must then be read from the database when needed.
    #[must_use]
    pub fn new(limits: Limits, count: usize) -> Self {
        Self {
            bounds: None,
            raises: Vec::new(),
            items: Vec::new(),
            sorted: 0,
            prefix: None,
            is_sorted: true,
            names_leases: false,
            held_bytes: 0,
            held_bytes_max: limits.restore_bytes() / count,
            overhead_bytes: 0,
            bytes_max: limits.sort_bytes / count,
            is_full: false,
            without_values: 0,
        }
    }

    /// Whether the run has used up its memory. The caller should then pass it to
    /// [`Restorer::add`], and begin a new run.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.is_full
    }

    /// Adds the next row: its revision, whether it is a tombstone, and its value.
    ///
    /// # Errors
    ///
    /// If the row is malformed or out of order, or if its revision is negative or too large.
    pub fn push(
        &mut self,
        revision: RevKey,
        tombstone: bool,
        row: &[u8],
    ) -> Result<(), HistoryError> {
        let in_bounds = (0..=MAIN_MAX).contains(&revision.main.0)
            && (0..=Change::SUB_MAX).contains(&revision.sub);
        let last = self.bounds.map(|(_, last)| last);
        if !in_bounds || last.is_some_and(|last| last >= revision) {
            return Err(out_of_order(revision, last));
        }

        let view = KvView::parse(row)
            .map_err(|error| HistoryError(format!("row {revision:?}: {error}")))?;
        let first = self.bounds.map_or(revision, |(first, _)| first);
        self.bounds = Some((first, revision));

        // Restoring a snapshot with `--bump-revision` adds a row without a key. No read may find
        // that row, so it stays out of the index.
        if view.key.is_empty() && !tombstone {
            self.raises.push(revision);
            return Ok(());
        }

        self.names_leases |= view.lease != 0;
        let prefix_len = common_len(self.prefix.get_or_insert_with(|| view.key.to_vec()), view.key);
        self.shorten_prefix(prefix_len);

        let entry = match tombstone {
            true => KeyEntry::with_tombstone(view.key, revision),
            false => KeyEntry::with_put(&view, revision, Latest::new(Pair::from(row))),
        };
        self.held_bytes += entry.held_bytes();
        self.overhead_bytes += ROW_OVERHEAD_BYTES + if tombstone { row.len() } else { 0 };
        self.items.push(Item { head: head_of(&view.key[prefix_len..]), entry });
        self.is_sorted = false;

        // If the pairs exceed the memory limit, the values of the first items are dropped. These
        // items come from older rows, so the newest values stay in memory. The loop also ends when
        // it has handled every item: keys and other fields stay in memory, and can exceed the limit
        // even without any values.
        while self.held_bytes > self.held_bytes_max
            && let Some(oldest) = self.items.get_mut(self.without_values)
        {
            oldest.entry.drop_value(&mut self.held_bytes, self.held_bytes_max);
            self.without_values += 1;
        }

        if self.items.len() - self.sorted >= CHUNK_ROWS {
            self.sort_chunk();
        }
        self.is_full |= self.held_bytes + self.overhead_bytes > self.bytes_max;
        Ok(())
    }

    /// Sorts all entries. [`Restorer::finish`] also does this, but if several threads fill runs,
    /// each thread should sort its own run.
    pub fn sort(&mut self) {
        let was_sorted = std::mem::replace(&mut self.is_sorted, true);
        if !was_sorted {
            // With no item counted as sorted, the whole run is one chunk.
            self.sorted = 0;
            self.sort_chunk();
        }
    }

    /// Sorts the items from position `self.sorted` on, and joins the entries of the same key.
    fn sort_chunk(&mut self) {
        let mut chunk = match self.sorted {
            0 => std::mem::take(&mut self.items),
            sorted => self.items.split_off(sorted),
        };

        // `merge` combines the entries of each key and frees the superseded pairs, so the memory of
        // the chunk is counted again afterwards.
        let held_bytes =
            |items: &[Item]| items.iter().map(|item| item.entry.held_bytes()).sum::<usize>();
        self.held_bytes -= held_bytes(&chunk);
        merge(&mut chunk);
        self.held_bytes += held_bytes(&chunk);

        // `push` drops values to save memory, and assumes that the items before `without_values`
        // have been handled. The sort has mixed the chunk's handled and unhandled items. So if
        // `without_values` points into the chunk, it goes back to the start of the chunk.
        self.without_values = self.without_values.min(self.sorted);

        if self.items.is_empty() {
            self.items = chunk;
        } else {
            self.items.append(&mut chunk);
        }
        self.sorted = self.items.len();
    }

    /// Shortens the common prefix of the run's keys to `len` bytes, and updates each item's `head`,
    /// which must hold the key bytes right after the prefix. If the prefix shrinks from `/abc` to
    /// `/a`, the head `xy` becomes `bcxy`. No key needs to be read for this update.
    fn shorten_prefix(&mut self, len: usize) {
        // There is no prefix until the run has a row with a key.
        let Some(prefix) = self.prefix.as_mut().filter(|prefix| prefix.len() > len) else { return };

        let front = head_of(&prefix[len..]);
        let shift = 8 * (prefix.len() - len);
        for item in &mut self.items {
            item.head = front | item.head.unbounded_shr(shift.try_into().unwrap_or(u32::MAX));
        }
        prefix.truncate(len);
    }
}

/// Prepares the entry with the oldest changes of its key for the index. Like a compaction, this
/// leaves out a tombstone whose put is gone.
fn as_first_entry(mut entry: KeyEntry) -> Option<KeyEntry> {
    entry.forget_leading_tombstone().then_some(entry)
}

/// Returns the entries of all runs in key order, with those of the same key joined.
fn merge_runs(mut runs: Vec<Run>) -> impl Iterator<Item = KeyEntry> {
    // Items are compared by `head`, the key bytes after their run's common prefix. Items of
    // different runs can be compared only if all runs use the same prefix.
    let mut prefixes = runs.iter().filter_map(|run| run.prefix.as_deref());
    let first = prefixes.next().unwrap_or_default();
    let prefix_len = prefixes.fold(first.len(), |len, other| len.min(common_len(first, other)));
    for run in &mut runs {
        run.sort();
        run.shorten_prefix(prefix_len);
    }

    let mut runs: Vec<_> = runs.into_iter().map(|run| run.items.into_iter()).collect();
    std::iter::from_fn(move || {
        let fronts = runs.iter().map(|run| run.as_slice().first()).enumerate();
        let fronts = fronts.filter_map(|(at, front)| Some((at, front?)));
        // If several runs have the smallest key, this picks the run with the oldest revisions.
        let (at, _) = fronts.min_by(|(_, one), (_, other)| one.compare(other))?;
        let mut item = runs[at].next()?;

        // The later runs have the newer changes of the key, so they are appended in order.
        for later in &mut runs[at + 1..] {
            if later.as_slice().first().is_some_and(|front| front.compare(&item).is_eq()) {
                item.entry.append(later.next()?.entry);
            }
        }
        Some(item.entry)
    })
}

/// Sorts the entries by key and joins those of the same key. The entries of each key must be in the
/// order of their revisions. The sort is stable, so they stay in this order; it is also fast for
/// chunks that are already sorted.
fn merge(items: &mut Vec<Item>) {
    items.sort_by(Item::compare);
    items.dedup_by(|later, earlier| {
        let is_same = later.compare(earlier).is_eq();
        if is_same {
            earlier.entry.append(later.entry.take());
        }
        is_same
    });
}

impl Item {
    #[inline]
    fn compare(&self, other: &Self) -> Ordering {
        self.head.cmp(&other.head).then_with(|| self.entry.key().cmp(other.entry.key()))
    }
}

/// Computes an [`Item::head`] from `end`, the part of a key after the common prefix. The first 16
/// bytes, padded with zeros, are read as a big-endian number, so that heads sort like keys.
fn head_of(end: &[u8]) -> u128 {
    let mut head = [0; size_of::<u128>()];
    head.iter_mut().zip(end).for_each(|(to, from)| *to = *from);
    u128::from_be_bytes(head)
}

fn out_of_order(revision: RevKey, last: Option<RevKey>) -> HistoryError {
    HistoryError(format!("row {revision:?} after {last:?}"))
}
