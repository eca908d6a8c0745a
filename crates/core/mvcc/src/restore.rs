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
//! Owns:       the store while it is being built.
//! Uses:       `store`, `tree`, `key_entry`, `kv`.
//! Never:      trusts the rows: a malformed row causes a fault, not a panic. It starts no threads,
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
use crate::store::{NEVER_COMPACTED, Store};
use crate::tree::{Tree, common_len};

/// Number of rows that are sorted at a time. Each sort joins the entries of a key and frees the
/// memory of all its pairs except the latest.
const CHUNK_ROWS: usize = 65_536;
/// The largest accepted main revision; it leaves room for further revisions.
const MAIN_MAX: i64 = i64::MAX >> 1;

/// A restored store and the lease attachments of its pairs.
#[derive(Clone, Debug, PartialEq)]
pub struct Restored {
    /// The store.
    pub store: Store,
    /// Lease and key of each live pair with a lease, in key order.
    pub attachments: Vec<(LeaseId, Bytes)>,
}

/// Restores a store from rows in ascending order.
#[derive(Debug)]
pub struct Restorer {
    store: Store,
    runs: Vec<Run>,
}

/// Consecutive rows of the `key` bucket, which are being sorted by key.
#[derive(Debug)]
pub struct Run {
    /// The revisions of the first and the last row.
    bounds: Option<(RevKey, RevKey)>,
    /// The revisions of the rows without a key.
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
    /// The number of items at the front whose values were dropped.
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
    /// Restores a store from the rows of the `key` bucket in ascending order and the two compaction
    /// markers in the bucket `meta`.
    ///
    /// # Errors
    ///
    /// If a row is malformed or out of order.
    pub fn restore(
        rows: impl IntoIterator<Item = (RevKey, bool, Bytes)>,
        finished_compact: Option<Revision>,
        scheduled_compact: Option<Revision>,
    ) -> Result<Restored, HistoryError> {
        let mut run = Run::new(usize::MAX);
        for (revision, tombstone, row) in rows {
            run.push(revision, tombstone, &row)?;
        }

        let mut restorer = Restorer::new(finished_compact, scheduled_compact);
        restorer.add(run)?;
        restorer.finish()
    }
}

impl Restorer {
    /// Begins a restore with the two compaction markers from the bucket `meta`.
    #[must_use]
    pub fn new(finished_compact: Option<Revision>, scheduled_compact: Option<Revision>) -> Self {
        // A scheduled compaction may have deleted some rows before it was interrupted, so it counts
        // even if it has not finished.
        let finished = finished_compact.unwrap_or(NEVER_COMPACTED);
        let compacted = finished.max(scheduled_compact.unwrap_or(NEVER_COMPACTED));

        let mut store = Store::new();
        store.finished_compaction = finished;
        store.compacted_revision = compacted;
        store.trimmed_revision = compacted;

        // The current revision normally comes from the last row, but that may be a tombstone.
        // The compaction may have deleted the newest rows, but the revision must not go back.
        store.current_revision = store.current_revision.max(compacted);
        Self { store, runs: Vec::new() }
    }

    /// Adds the next run, whose rows must follow those of the previous one.
    ///
    /// # Errors
    ///
    /// If the rows are out of order.
    pub fn add(&mut self, run: Run) -> Result<(), HistoryError> {
        let Some((first, last)) = run.bounds else { return Ok(()) };
        let before = self.runs.last().and_then(|run| run.bounds).map(|(_, last)| last);
        if before.is_some_and(|before| before >= first) {
            return Err(out_of_order(first, before));
        }

        self.store.current_revision = self.store.current_revision.max(last.main);
        self.store.raises.extend(&run.raises);
        self.runs.push(run);
        Ok(())
    }

    /// Builds the store.
    ///
    /// # Errors
    ///
    /// If a compaction marker is not a valid revision.
    pub fn finish(self) -> Result<Restored, HistoryError> {
        let mut store = self.store;
        if !(NEVER_COMPACTED..=Revision(MAIN_MAX)).contains(&store.compacted_revision) {
            return Err(HistoryError(format!("compacted at {}", store.compacted_revision)));
        }

        let names_leases = self.runs.iter().any(|run| run.names_leases);
        let entries = merge_runs(self.runs);
        let entries = entries.inspect(|entry| store.held_bytes += entry.held_bytes());
        store.index = Tree::from_sorted(entries);

        // Finding the attachments parses every pair, which a store without leases can skip.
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
    /// Begins a run whose pairs may take `bytes_max` of memory. Beyond that, the oldest values are
    /// kept only in the database.
    #[must_use]
    pub fn new(bytes_max: usize) -> Self {
        Self {
            bounds: None,
            raises: Vec::new(),
            items: Vec::new(),
            sorted: 0,
            prefix: None,
            is_sorted: true,
            names_leases: false,
            held_bytes: 0,
            held_bytes_max: bytes_max,
            without_values: 0,
        }
    }

    /// Adds the next row: its revision, whether it is a tombstone, and its value.
    ///
    /// # Errors
    ///
    /// If the row is malformed or out of order.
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
        self.items.push(Item { head: head_of(&view.key[prefix_len..]), entry });
        self.is_sorted = false;

        // Over the limit, values are dropped from the front, so that the newest stay in memory.
        while self.held_bytes > self.held_bytes_max
            && let Some(oldest) = self.items.get_mut(self.without_values)
        {
            oldest.entry.drop_value(&mut self.held_bytes, self.held_bytes_max);
            self.without_values += 1;
        }

        if self.items.len() - self.sorted >= CHUNK_ROWS {
            self.sort_chunk();
        }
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

    /// Sorts the items after the first `sorted`, and joins the entries of the same key.
    fn sort_chunk(&mut self) {
        let mut chunk = match self.sorted {
            0 => std::mem::take(&mut self.items),
            sorted => self.items.split_off(sorted),
        };

        // Joining entries frees the pairs that later rows have replaced.
        let held_bytes =
            |items: &[Item]| items.iter().map(|item| item.entry.held_bytes()).sum::<usize>();
        self.held_bytes -= held_bytes(&chunk);
        merge(&mut chunk);
        self.held_bytes += held_bytes(&chunk);

        // Values are dropped from the front, and `without_values` marks how far that has come. The
        // sort has mixed the chunk's items with and without values, so the mark must not lie inside
        // the chunk.
        self.without_values = self.without_values.min(self.sorted);

        if self.items.is_empty() {
            self.items = chunk;
        } else {
            self.items.append(&mut chunk);
        }
        self.sorted = self.items.len();
    }

    /// Shortens the common prefix to `len` bytes. Each item's `head` starts right after the prefix,
    /// so the bytes that are cut off are put in front of it. No key needs to be read for that.
    fn shorten_prefix(&mut self, len: usize) {
        let Some(prefix) = self.prefix.as_mut().filter(|prefix| prefix.len() > len) else { return };

        let front = head_of(&prefix[len..]);
        let shift = 8 * (prefix.len() - len);
        for item in &mut self.items {
            item.head = front | item.head.unbounded_shr(shift.try_into().unwrap_or(u32::MAX));
        }
        prefix.truncate(len);
    }
}

/// Returns the entries of all runs in key order, with those of the same key joined.
fn merge_runs(mut runs: Vec<Run>) -> impl Iterator<Item = KeyEntry> {
    // Heads of different runs are comparable only if they start after the same prefix.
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
                item.entry = later.next()?.entry.append_to(item.entry);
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
            earlier.entry = later.entry.take().append_to(earlier.entry.take());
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

/// The first 16 bytes of a key after the common prefix, padded with zeros, as a sortable number.
fn head_of(end: &[u8]) -> u128 {
    let mut head = [0; size_of::<u128>()];
    head.iter_mut().zip(end).for_each(|(to, from)| *to = *from);
    u128::from_be_bytes(head)
}

fn out_of_order(revision: RevKey, last: Option<RevKey>) -> HistoryError {
    HistoryError(format!("row {revision:?} after {last:?}"))
}
