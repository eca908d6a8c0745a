//! A chunk of history, converted to the events that a group of watchers needs.
//!
//! A chunk is built in three steps, so that the store need not be locked while the database is
//! read:
//!
//! 1. [`Chunk::read`] turns rows of the database into events.
//! 2. [`Chunk::look_up`] searches the store's index for the rows of the events' previous pairs, for
//!    watchers with `prev_kv`. Only this step needs a lock on the store.
//! 3. [`Chunk::fetch`] reads those previous pairs from the database.
//!
//! Owns:       nothing.
//! Uses:       `history`, `kv`, `index`, the store's index.
//! Never:      builds an event, or reads a previous pair, that none of the watchers needs.
//! Invariants: the events ascend, and include every change up to `backlog.to` that one of the
//!             watchers needs.
//! Source:     etcd's v3 API; internals/disk-formats.md.

use std::collections::VecDeque;
use std::ops::ControlFlow;

use bytes::Bytes;
use types::{RevKey, Revision, limits};

use super::contract::Lagging;
use super::event_list::EventList;
use super::index::Index;
use super::{Backlog, Horizon};
use crate::history::{History, HistoryError};
use crate::kv::{KvView, Pair};
use crate::pair_ref::PairRef;
use crate::store::Store;
use crate::txn::{Event, EventKind};

/// A [`Chunk`] normally ends when it has enough events for one response. If few rows match its
/// watchers, collecting that many events could take a scan of the whole history, while other
/// watchers wait. So a chunk also ends after this many rows or bytes were scanned.
const SCANNED_ROWS_MAX: usize = 65_536;
const SCANNED_BYTES_MAX: usize = 16 << 20;

/// The events of some consecutive past revisions, as they are being read from the database for a
/// group of unsynced watchers. [`Chunk::read`], [`Chunk::look_up`] and [`Chunk::fetch`] are the
/// three steps of the read.
#[derive(Debug)]
pub struct Chunk {
    backlog: Backlog,
    horizon: Horizon,
    bytes_max: usize,
    events: Vec<(Revision, Event)>,
    /// The positions of the events whose previous pairs [`Chunk::look_up`] has yet to find.
    without_previous: Vec<usize>,
    /// The watchers whose next revision does not fit into memory, each with the size of the events
    /// that were read until that became clear. They are no longer in `backlog`.
    too_large: Vec<(Lagging, usize)>,
}

/// The limits of one [`Chunk`].
#[derive(Clone, Copy, Debug)]
pub struct ChunkLimits {
    /// The chunk ends after the revision with which its events reach this size.
    pub bytes: usize,
    /// The most [memory](Event::memory_bytes) that the events of one revision may take. A watcher
    /// that needs more is ended.
    pub revision_bytes: usize,
}

/// The events of a chunk's first revision have exceeded [`ChunkLimits::revision_bytes`].
struct Overflow {
    bytes: usize,
}

/// A complete chunk, for [`Watchers::catch_up`](super::Watchers::catch_up).
#[derive(Debug)]
pub struct FetchedChunk {
    pub(super) backlog: Backlog,
    pub(super) horizon: Horizon,
    pub(super) events: EventList<Event>,
    pub(super) too_large: Vec<(Lagging, usize)>,
}

/// Counts the events and bytes collected for one response, and tells when to stop. Revisions are
/// never split, so the last revision may take the counts beyond their limits.
pub(super) struct ChunkSize {
    events: usize,
    bytes: usize,
    bytes_max: usize,
}

impl Store {
    /// How far back the history goes.
    #[must_use]
    pub fn horizon(&self) -> Horizon {
        Horizon { compacted: self.compacted_revision, complete: self.trimmed_revision }
    }
}

impl Chunk {
    /// Reads the events that the watchers of `backlog` need, roughly as many as fit into one
    /// response. Revisions are never split.
    ///
    /// The caller must call [`Store::horizon`] and open the database view `history` under one lock
    /// on the store. Otherwise a compaction could delete rows between the two calls, and events
    /// would be missing unnoticed. Nothing is read for watchers that need revisions older than
    /// `horizon` allows.
    ///
    /// # Errors
    /// If the rows cannot be read.
    pub fn read(
        history: &dyn History,
        backlog: Backlog,
        horizon: Horizon,
        limits: ChunkLimits,
    ) -> Result<Self, HistoryError> {
        let mut chunk = Self {
            backlog,
            horizon,
            bytes_max: limits.bytes,
            events: Vec::new(),
            without_previous: Vec::new(),
            too_large: Vec::new(),
        };
        while let Some(overflow) = chunk.scan(history, limits.revision_bytes)? {
            chunk.remove_watchers(&overflow);
        }
        Ok(chunk)
    }

    /// Adds the events for the watchers of `self.backlog`, unless the first revision is too large.
    fn scan(
        &mut self,
        history: &dyn History,
        revision_bytes_max: usize,
    ) -> Result<Option<Overflow>, HistoryError> {
        // Watchers whose history is compacted are left out here; `catch_up` ends them.
        let oldest = self.horizon.oldest(self.backlog.has_kept_up);
        let mut index = Index::new();
        // If all watchers are left out, `first` stays beyond `backlog.to`, and no event is read.
        let mut first = self.backlog.to + 1;
        for (position, watcher) in self.backlog.watchers.iter().enumerate() {
            if watcher.next >= oldest {
                index.insert(&watcher.spec.range, position);
                first = first.min(watcher.next);
            }
        }

        let mut size = ChunkSize::new(self.bytes_max);
        let mut scanned_rows = 0;
        let mut scanned_bytes = 0;
        let mut last = first;
        let mut revision_bytes = 0;
        let mut outcome = Ok(());
        history.scan(RevKey::new(first, 0), &mut |RevKey { main, .. }, tombstone, row| {
            // Clients expect the events of a revision together, so even a full chunk ends only
            // where a new revision begins.
            let is_full = size.is_full()
                || scanned_rows >= SCANNED_ROWS_MAX
                || scanned_bytes >= SCANNED_BYTES_MAX;
            let is_new_revision = main > last;
            if main > self.backlog.to || (is_full && is_new_revision) {
                self.end_before(main);
                return ControlFlow::Break(());
            }

            if is_new_revision {
                revision_bytes = 0;
            }
            scanned_rows += 1;
            scanned_bytes += row.len();
            last = main;

            let kind = if tombstone { EventKind::Delete } else { EventKind::Put };
            match self.add_if_watched(&index, main, kind, row) {
                Ok(true) => {
                    size.add(1, row.len());
                    revision_bytes += self.events.last().map_or(0, |(_, it)| it.memory_bytes());
                }
                Ok(false) => {}
                Err(fault) => outcome = Err(fault),
            }

            let must_stop = outcome.is_err() || revision_bytes > revision_bytes_max;
            if must_stop { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        outcome?;

        if revision_bytes <= revision_bytes_max {
            return Ok(None);
        }
        // The watchers must get the earlier revisions before any of them is ended.
        if last > first {
            self.end_before(last);
            return Ok(None);
        }
        Ok(Some(Overflow { bytes: revision_bytes }))
    }

    /// Drops `revision` and all later revisions from the chunk. After the delivery, the watchers
    /// continue at `backlog.to + 1`, so `to` must not be beyond the last complete revision.
    fn end_before(&mut self, revision: Revision) {
        self.backlog.to = self.backlog.to.min(revision - 1);

        let kept = self.events.partition_point(|(other, _)| *other < revision);
        self.events.truncate(kept);
        self.without_previous.retain(|position| *position < kept);
    }

    /// Makes the group of watchers smaller after an overflow, and drops the events read so far.
    fn remove_watchers(&mut self, overflow: &Overflow) {
        let events = std::mem::take(&mut self.events);
        self.without_previous.clear();

        // The events are all of one revision. A range is contiguous, so a watcher needs all of them
        // if it needs the lowest and the highest key, and each kind that occurs.
        let keys = || events.iter().map(|(_, event)| &event.key);
        let ends = Vec::from_iter(keys().min().into_iter().chain(keys().max()));
        let has_kind = |kind: &EventKind| events.iter().any(|(_, event)| event.kind == *kind);
        let kinds =
            Vec::from_iter([EventKind::Put, EventKind::Delete].into_iter().filter(has_kind));
        let needs_all = |watcher: &Lagging| {
            events.first().is_some_and(|(revision, _)| watcher.next == *revision)
                && ends.iter().all(|key| watcher.spec.range.contains(key))
                && kinds.iter().all(|kind| watcher.spec.wants(*kind))
        };

        let watchers = std::mem::take(&mut self.backlog.watchers);
        let (too_large, mut others): (VecDeque<_>, VecDeque<_>) =
            watchers.into_iter().partition(needs_all);

        // The revision may fit for each watcher alone. The watchers that leave the group keep their
        // places in the queue, and share a later read.
        if too_large.is_empty() {
            others.truncate(others.len() / 2);
        }
        self.too_large.extend(too_large.into_iter().map(|watcher| (watcher, overflow.bytes)));
        self.backlog.watchers = others;
    }

    /// Adds the event for a row and returns true, if one of the watchers needs it.
    fn add_if_watched(
        &mut self,
        index: &Index<usize>,
        revision: Revision,
        kind: EventKind,
        row: &[u8],
    ) -> Result<bool, HistoryError> {
        // Restoring a snapshot with `--bump-revision` adds a row with an empty value
        // (internals/disk-formats.md). That row changes no key, so it has no event.
        if row.is_empty() {
            return Ok(false);
        }

        let key = KvView::parse(row).map_err(|error| HistoryError(error.to_string()))?.key;
        let mut is_watched = false;
        let mut needs_previous = false;
        index.visit(key, |position| {
            let watcher = &self.backlog.watchers[position];
            if watcher.next <= revision && watcher.spec.wants(kind) {
                is_watched = true;
                needs_previous |= watcher.spec.prev_kv;
            }
        });
        if !is_watched {
            return Ok(false);
        }

        let kv = match kind {
            EventKind::Put => Pair::from(row),
            EventKind::Delete => {
                // The row of a tombstone has only the key, but its event also has the mod revision.
                KvView { key, mod_revision: revision, ..KvView::default() }.encode_pair()
            }
        };

        if needs_previous {
            self.without_previous.push(self.events.len());
        }
        let event = Event { kind, key: Bytes::copy_from_slice(key), kv, prev: None };
        self.events.push((revision, event));
        Ok(true)
    }

    /// Whether [`Chunk::look_up`] must be called, or called again.
    #[must_use]
    pub fn needs_look_up(&self) -> bool {
        !self.without_previous.is_empty()
    }

    /// For watchers with `prev_kv`, looks up in the store's index which database row holds each
    /// event's previous pair. One call handles at most `events_max` events. An event gets no
    /// previous pair if the revision before the event is compacted by the time of this call. For
    /// watchers that have [kept up](Backlog::has_kept_up), this applies only after the compaction
    /// has begun to delete rows.
    pub fn look_up(&mut self, store: &Store, events_max: usize) {
        let oldest = store.horizon().oldest(self.backlog.has_kept_up);
        let first = self.without_previous.len().saturating_sub(events_max);

        for position in self.without_previous.drain(first..) {
            let (revision, event) = &mut self.events[position];
            let before = *revision - 1;
            // The revision before the event is compacted. Whether the index still has the previous
            // pair depends on how far the compaction has come. The client's events must not depend
            // on that timing, so the pair is always omitted.
            if before < oldest {
                continue;
            }

            // `visible_at` finds nothing if the key did not exist before the event. The event then
            // has no previous pair.
            let entry = store.index.get(&event.key);
            let row =
                entry.and_then(|entry| Some(entry.change(entry.visible_at(before)?).revision()));
            event.prev = row.map(|revision| PairRef::OnDisk { revision, bytes: None });
        }
    }

    /// Reads the previous pairs from the rows that [`Chunk::look_up`] has found.
    ///
    /// The pairs count towards the chunk's size limit, so the chunk may end at an earlier revision
    /// than before. A revision cannot be split, and can have any number of previous pairs. The
    /// pairs beyond the limit are therefore not kept in memory; their events get only a reference
    /// to the row, and the size of the pair.
    ///
    /// # Errors
    /// If the rows cannot be read.
    pub fn fetch(self, history: &dyn History) -> Result<FetchedChunk, HistoryError> {
        assert!(!self.needs_look_up(), "previous pairs would be missing");
        let Self { mut backlog, horizon, bytes_max, mut events, too_large, .. } = self;

        let mut bytes = 0;
        let mut last = None;
        for (revision, event) in &mut events {
            // As in `read`, the chunk may end only between two revisions.
            if bytes >= bytes_max && last.is_some_and(|last| last < *revision) {
                backlog.to = *revision - 1;
                break;
            }
            last = Some(*revision);

            if let Some(PairRef::OnDisk { revision: row, .. }) = event.prev {
                // The row is missing if a compaction deleted it after `look_up`. The event is then
                // sent without its previous pair.
                event.prev = history.value(row)?.map(|pair| match bytes < bytes_max {
                    true => PairRef::InMemory(Pair::from(&pair[..])),
                    false => PairRef::on_disk(row, pair.len()),
                });
            }
            bytes += event.kv.len() + event.prev.as_ref().map_or(0, PairRef::size);
        }

        events.truncate(events.partition_point(|(revision, _)| *revision <= backlog.to));
        Ok(FetchedChunk { backlog, horizon, events: EventList::new(events), too_large })
    }
}

impl ChunkSize {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { events: 0, bytes: 0, bytes_max }
    }

    pub(super) fn add(&mut self, events: usize, bytes: usize) {
        self.events += events;
        self.bytes += bytes;
    }

    pub(super) fn is_full(&self) -> bool {
        self.events >= limits::WATCH_CATCH_UP_REVISIONS || self.bytes >= self.bytes_max
    }
}

#[cfg(test)]
mod tests {
    use types::KeyRange;

    use super::*;
    use crate::watch::{WatchSpec, WatcherKey};

    struct RaisedRevision;

    impl History for RaisedRevision {
        fn value(&self, _: RevKey) -> Result<Option<Bytes>, HistoryError> {
            Ok(None)
        }

        fn scan(
            &self,
            from: RevKey,
            visit: &mut dyn FnMut(RevKey, bool, &Bytes) -> ControlFlow<()>,
        ) -> Result<(), HistoryError> {
            let _ = visit(from, false, &Bytes::new());
            Ok(())
        }
    }

    #[test]
    fn a_revision_bump_produces_no_event() {
        let spec = WatchSpec {
            range: KeyRange::From(Bytes::new()),
            no_put: false,
            no_delete: false,
            prev_kv: false,
            progress_notify: false,
        };
        let at = Revision(9);
        let watchers = [Lagging { key: WatcherKey { stream: 0, id: 0 }, next: at, spec }].into();
        let backlog = Backlog { from: at, to: at, has_kept_up: false, watchers };

        let limits = ChunkLimits { bytes: 1000, revision_bytes: 1000 };
        let chunk = Chunk::read(&RaisedRevision, backlog, Store::new().horizon(), limits).unwrap();
        assert!(chunk.events.is_empty());
    }
}
