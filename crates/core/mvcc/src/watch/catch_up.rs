//! Delivers past events to the watchers that are behind.
//!
//! Reading the history once for each watcher would be slow if thousands of them are behind. So the
//! watchers wait in a queue, and those at its front share one read:
//!
//! 1. A *backlog* is planned: a group of waiting watchers, and the revisions that they need.
//! 2. The events of the first of those revisions are read, about as many as fit into one response.
//!    They form a *chunk*, and come from memory if the revisions are recent, or from the database.
//! 3. Each watcher of the group gets its events from the chunk. It then becomes synced, or goes to
//!    the back of the queue if it is still behind.
//!
//! For example, watchers A and B need the revisions from 100 and from 150 on, and 900 is published.
//! Their backlog is 100 to 900. If the chunk ends at 400, A gets its events from 100 to 400 and B
//! from 150 to 400. Both then wait for a chunk that starts at 401.
//!
//! Invariants: a chunk from the database has only the events that its group needed when the backlog
//!             was planned. So a watcher that has changed since then gets nothing from that chunk.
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
    /// Call [`Watchers::catch_up_recent`] first, which may make a read of the database unnecessary.
    pub fn plan_backlog(&mut self) -> Option<Backlog> {
        // Starting at the oldest revision that a watcher needs lets the most watchers share the
        // read. But if that revision is far back, watchers at later revisions wait for many chunks.
        // So every second read starts at the revision of the watcher that has waited longest.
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

            // An event's previous pair is the key's state one revision earlier. If the event is at
            // or before the compacted revision, that state is compacted, and the pair is omitted. A
            // watcher that has kept up gets the pair anyway, as it would have if the member had not
            // delayed its events.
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

    /// Returns a backlog that starts at the next revision of the watcher `first`. It includes the
    /// other watchers at the front of the queue that need the same or a later revision.
    fn backlog_of(&self, first: &Watcher) -> Backlog {
        let Watcher { next: from, has_kept_up, .. } = *first;

        // Watchers that have kept up may read below the compacted revision, and others may not. One
        // read has one such limit, so a group does not mix the two kinds.
        let watchers = self
            .next_waiting()
            .filter(|(_, watcher)| watcher.next >= from && watcher.has_kept_up == has_kept_up)
            .map(|(key, watcher)| Lagging { key, next: watcher.next, spec: watcher.spec.clone() });
        Backlog { from, to: self.published, has_kept_up, watchers: watchers.collect() }
    }

    /// Whether a watcher is still in the state that it had when its backlog was planned. The
    /// watchers are not locked while a chunk is read. In that time, the client may have cancelled
    /// the watcher and reused its ID, or the stream may have discarded queued events, which moves
    /// `next` back.
    fn is_unchanged(&self, lagging: &Lagging, has_kept_up: bool) -> bool {
        self.watchers.get(&lagging.key).is_some_and(|watcher| {
            matches!(watcher.state, State::Behind { .. })
                && watcher.next == lagging.next
                && watcher.has_kept_up == has_kept_up
                && watcher.spec == lagging.spec
        })
    }

    /// Delivers events to the watchers of a backlog, and removes each handled watcher from the
    /// backlog. Stops after a certain amount of work, so that the caller does not hold its lock for
    /// long.
    fn serve<E: Borrow<Event>>(
        &mut self,
        backlog: &mut Backlog,
        events: &EventList<E>,
        sink: &mut dyn Sink,
    ) {
        /// The bookkeeping for one served watcher takes about as long as copying this many events.
        const WATCHER_COST: usize = 32;

        // `waiting` is sorted by the value of `round` at which a watcher joined. Raising it sends
        // the watchers that are served here, but are still behind, to the back of the queue.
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

            // After a disconnect, some clients resume after the revision in the last response
            // header. With a revision beyond the end of the chunk, they would miss the events in
            // between.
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
