//! Serves the watchers that are behind, in groups that share one read of the history.
//!
//! A *backlog* is such a group, with the revisions that it needs. A *chunk* holds the events of the
//! first of those revisions, about as many as fit into one response. A *round* is one call of
//! `serve`; the watchers wait in the order of the round in which they joined the queue.
//!
//! Invariants: a watcher gets the events of a chunk only if the chunk was read for it.
//! Source:     docs/decisions/0019-watch-delivery.md.

use std::borrow::Borrow;
use std::sync::Arc;

use types::{Revision, limits};

use super::chunk::{ChunkSize, FetchedChunk};
use super::contract::Lagging;
use super::event_list::EventList;
use super::{Backlog, Sink, State, Watcher, WatcherKey, Watchers};
use crate::pair_ref::PairRef;
use crate::txn::Event;

impl Watchers {
    /// Whether a watcher needs past events, and its stream has room for them.
    #[must_use]
    pub fn wants_history(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Chooses the watchers for the next chunk of history, or returns `None` if none needs any.
    /// Call [`Watchers::catch_up_recent`] first.
    pub fn plan_backlog(&mut self) -> Option<Backlog> {
        // A read from the oldest revision can serve the watchers at later revisions too. But it may
        // take many chunks to reach them, so every second read is for the watcher that has waited
        // longest.
        self.backlogs += 1;
        let first = if self.backlogs.is_multiple_of(2) {
            self.next_waiting().min_by_key(|(_, watcher)| watcher.next)
        } else {
            self.next_waiting().next()
        };
        first.map(|(_, watcher)| self.backlog_of(watcher))
    }

    /// Delivers events of the newest revisions, which are in memory, to watchers that are behind.
    /// One call delivers about as much as fits into one response: the chunk ends with the revision
    /// that takes it over `bytes_max`. Returns `false` if the next watcher needs older revisions, or
    /// if no watcher is waiting.
    ///
    /// `compacted` is the compacted revision of the store; previous pairs from before that revision
    /// are omitted.
    pub fn catch_up_recent(
        &mut self,
        compacted: Revision,
        bytes_max: usize,
        sink: &mut dyn Sink,
    ) -> bool {
        let Some((_, first)) = self.next_waiting().next() else { return false };
        if self.recent.front().is_none_or(|oldest| oldest.revision > first.next) {
            return false;
        }
        let mut backlog = self.backlog_of(first);

        let start = self.recent.partition_point(|recent| recent.revision < backlog.from);
        let mut size = ChunkSize::new(bytes_max);
        let mut revisions: Vec<(Revision, Arc<[Event]>)> = Vec::new();
        for recent in self.recent.range(start..) {
            if size.is_full() {
                backlog.to = recent.revision - 1;
                break;
            }
            size.add(recent.events.len(), recent.bytes + bytes_on_disk(&recent.events));

            // The previous pairs of a revision are older than that revision, so a compaction at it
            // hides them. A watcher that has kept up gets them anyway, as it would have if the
            // member had not delayed its events.
            let is_visible = backlog.has_kept_up || recent.revision > compacted;
            let events = &recent.events;
            let events = if is_visible { Arc::clone(events) } else { without_previous(events) };
            revisions.push((recent.revision, events));
        }

        let events =
            revisions.iter().flat_map(|(at, events)| events.iter().map(|event| (*at, event)));
        self.serve(&mut backlog, &EventList::new(events.collect()), sink);
        true
    }

    /// Delivers a chunk of history to some of the watchers that it was read for. Returns whether
    /// others remain, for which the caller must call again.
    #[must_use]
    pub fn catch_up(&mut self, chunk: &mut FetchedChunk, sink: &mut dyn Sink) -> bool {
        let FetchedChunk { backlog, horizon, events } = chunk;
        let oldest = horizon.oldest(backlog.has_kept_up);
        let has_kept_up = backlog.has_kept_up;

        // The chunk lacks the revisions before `oldest`. A watcher that needs them would silently
        // miss events, so it is ended instead.
        backlog.watchers.retain(|lagging| {
            if lagging.next < oldest && self.is_unchanged(lagging, has_kept_up) {
                self.end(lagging.key);
                sink.compacted(lagging.key, horizon.compacted);
            }
            lagging.next >= oldest
        });

        self.serve(backlog, events, sink);
        !backlog.watchers.is_empty()
    }

    /// The waiting watchers that may join the next group, starting with the one served longest ago.
    fn next_waiting(&self) -> impl Iterator<Item = (WatcherKey, &Watcher)> {
        let keys = self.waiting.iter().take(limits::WATCH_CATCH_UP_WATCHERS);
        keys.filter_map(|(_, key)| Some((*key, &**self.watchers.get(key)?)))
    }

    /// Returns the backlog of a watcher, and of the watchers that can share its events.
    fn backlog_of(&self, first: &Watcher) -> Backlog {
        let Watcher { next: from, has_kept_up, .. } = *first;

        // `has_kept_up` decides how far back a read may go, so it must be the same for the group.
        let watchers = self
            .next_waiting()
            .filter(|(_, watcher)| watcher.next >= from && watcher.has_kept_up == has_kept_up)
            .map(|(key, watcher)| Lagging { key, next: watcher.next, spec: watcher.spec.clone() });
        Backlog { from, to: self.published, has_kept_up, watchers: watchers.collect() }
    }

    /// Whether a watcher still waits as it did when its backlog was planned. Meanwhile its client
    /// may have replaced it with another of the same ID, or its stream may have dropped events.
    fn is_unchanged(&self, lagging: &Lagging, has_kept_up: bool) -> bool {
        self.watchers.get(&lagging.key).is_some_and(|watcher| {
            matches!(watcher.state, State::Behind { .. })
                && watcher.next == lagging.next
                && watcher.has_kept_up == has_kept_up
                && watcher.spec == lagging.spec
        })
    }

    /// Delivers events to the watchers of a backlog, and removes these from it. Stops after a
    /// certain amount of work, so that the caller does not hold its lock for long.
    fn serve<E: Borrow<Event>>(
        &mut self,
        backlog: &mut Backlog,
        events: &EventList<E>,
        sink: &mut dyn Sink,
    ) {
        /// Moving a watcher takes about as long as copying this many events.
        const WATCHER_COST: usize = 32;

        // With a new round, the watchers that are served here queue up behind those that are not.
        self.round += 1;

        let mut work = 0;
        while work < limits::WATCH_CATCH_UP_EVENTS
            && let Some(lagging) = backlog.watchers.pop_front()
        {
            // A size limit may have ended the chunk before the watcher's next revision. Such a
            // watcher stays in the queue, and joins a later backlog.
            let starts_after_chunk = lagging.next > backlog.to;
            if starts_after_chunk || !self.is_unchanged(&lagging, backlog.has_kept_up) {
                continue;
            }

            let Lagging { key, next, spec } = lagging;
            let wanted = events.select(&spec, next);
            work += WATCHER_COST + wanted.len();

            // Some clients resume after the header's revision, so it must not be past the chunk.
            let header_revision = backlog.to;
            let is_stream_full =
                !wanted.is_empty() && !sink.events(key, spec.prev_kv, header_revision, &wanted);
            if is_stream_full {
                // The stream has taken none of the events, so the watcher stays at `next`. It
                // leaves the queue until `unblock`, because reading history for it would be wasted.
                self.block(key, next);
                continue;
            }

            // The watcher becomes synced if nothing was published after the end of the chunk.
            // Otherwise it goes to the back of the queue.
            self.detach(key);
            if let Some(watcher) = self.watchers.get_mut(&key) {
                // A watcher that has received events needs no periodic progress notification.
                watcher.is_quiet &= wanted.is_empty();
                watcher.next = backlog.to + 1;
            }
            self.add_to_index(key);
        }
    }
}

/// The size of the previous pairs that a response would read from the database.
fn bytes_on_disk(events: &[Event]) -> usize {
    let previous = events.iter().filter_map(|event| event.prev.as_ref());
    previous.filter(|pair| pair.in_memory().is_none()).map(PairRef::size).sum()
}

/// Copies of the events without their previous pairs.
fn without_previous(events: &[Event]) -> Arc<[Event]> {
    events.iter().map(|event| Event { prev: None, ..event.clone() }).collect()
}
