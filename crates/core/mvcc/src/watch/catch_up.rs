//! Delivers past events to the watchers that are behind.
//!
//! Reading the history once for each watcher would be slow if thousands of them are behind. So the
//! watchers wait in a queue, and those at its front share one read:
//!
//! 1. A *backlog* is planned: a group of waiting watchers, and the revisions that they need.
//! 2. Events are read from the oldest of those revisions on, roughly as many as fit into one
//!    response. The events form a *chunk*, and come from memory if the revisions are recent, or
//!    from the database.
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
    /// Whether any watcher needs past events and has room for them in its stream.
    #[must_use]
    pub fn wants_history(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Chooses the group of unsynced watchers that share the next read of the database, and the
    /// revisions to read for them. Returns `None` if no watcher waits for past events. Call
    /// [`Watchers::catch_up_recent`] first, which may make the read unnecessary.
    pub fn plan_backlog(&mut self) -> Option<Backlog> {
        // A read that starts at the oldest revision that any watcher needs can be shared by the
        // most watchers. But each read covers only a limited number of events. If one watcher is
        // far behind, the watchers that need only newer revisions would wait for many reads. So
        // every other read starts at the `next` revision of the watcher that has waited longest.
        self.backlogs += 1;
        let first = if self.backlogs.is_multiple_of(2) {
            self.next_waiting().min_by_key(|(_, watcher)| watcher.next)
        } else {
            self.next_waiting().next()
        };
        first.map(|(_, watcher)| self.backlog_of(watcher))
    }

    /// Delivers events of the newest revisions, which are in memory, to watchers that are behind.
    /// One call delivers roughly as much as fits into one response: it stops after the revision
    /// with which the events reach `bytes_max`, or the limit on their number. Returns `false` if no
    /// watcher is waiting, or if the watcher at the front of the queue needs a revision that is no
    /// longer in memory.
    ///
    /// `compacted` is the compacted revision of the store. Events up to that revision are sent
    /// without their previous pairs (`prev_kv`), except to watchers that have
    /// [kept up](Backlog::has_kept_up).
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
            // or before the compacted revision, that state is compacted, and the pair is omitted.
            // The exception is a watcher that is behind only because the member delayed its events
            // (`has_kept_up`). It gets the pair, as it would have without the delay.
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

    /// Delivers events that were read from the database to the watchers that they were read for.
    /// One call does a limited amount of work. Returns `true` if some of the watchers have not been
    /// handled yet; the caller must then call again with the same `chunk`.
    #[must_use]
    pub fn catch_up(&mut self, chunk: &mut FetchedChunk, sink: &mut dyn Sink) -> bool {
        let FetchedChunk { backlog, horizon, events, too_large } = chunk;
        let oldest = horizon.oldest(backlog.has_kept_up);
        let has_kept_up = backlog.has_kept_up;

        for (lagging, bytes) in too_large.drain(..) {
            if self.is_unchanged(&lagging, has_kept_up) {
                self.end(lagging.key);
                sink.too_large(lagging.key, lagging.next, bytes);
            }
        }

        // The revisions before `oldest` are compacted, so the chunk lacks them. A watcher that
        // needs one of these revisions is ended, because it would otherwise silently miss events.
        // If the watcher changed after the read was planned, it might not need those revisions any
        // more. The watcher is then not ended, and only leaves this backlog.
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

    /// The watchers at the front of the queue `waiting`, as many as may share one read of past
    /// events. The watcher that has waited longest comes first.
    fn next_waiting(&self) -> impl Iterator<Item = (WatcherKey, &Watcher)> {
        let keys = self.waiting.iter().take(limits::WATCH_CATCH_UP_WATCHERS);
        keys.filter_map(|(_, key)| Some((*key, &**self.watchers.get(key)?)))
    }

    /// Plans a read of past events that starts at the first revision which the watcher `first`
    /// lacks. Other watchers at the front of the queue share the read if they need the same or a
    /// later revision.
    fn backlog_of(&self, first: &Watcher) -> Backlog {
        let Watcher { next: from, has_kept_up, .. } = *first;

        // Watchers that are behind only because of the member (`has_kept_up`) are allowed to read
        // revisions before the compacted revision, and other watchers are not. A read has a single
        // oldest allowed revision, so a group contains only one of the two kinds.
        let watchers = self
            .next_waiting()
            .filter(|(_, watcher)| watcher.next >= from && watcher.has_kept_up == has_kept_up)
            .map(|(key, watcher)| Lagging { key, next: watcher.next, spec: watcher.spec.clone() });
        Backlog { from, to: self.published, has_kept_up, watchers: watchers.collect() }
    }

    /// Whether a watcher is still in the state that it had when it was chosen for a read of past
    /// events. The watchers are not locked during a read of the database. In that time, the client
    /// may have cancelled the watcher and reused its ID, or the stream may have discarded queued
    /// events, which moves `next` back. The read may then lack events that the watcher needs.
    fn is_unchanged(&self, lagging: &Lagging, has_kept_up: bool) -> bool {
        self.watchers.get(&lagging.key).is_some_and(|watcher| {
            matches!(watcher.state, State::Behind { .. })
                && watcher.next == lagging.next
                && watcher.has_kept_up == has_kept_up
                && watcher.spec == lagging.spec
        })
    }

    /// Gives each watcher in `backlog` its share of `events`, and removes the watcher from
    /// `backlog`. Stops after work that equals roughly `WATCH_CATCH_UP_EVENTS` delivered events, so
    /// that the caller does not hold the lock on the watchers for long.
    fn serve<E: Borrow<Event>>(
        &mut self,
        backlog: &mut Backlog,
        events: &EventList<E>,
        sink: &mut dyn Sink,
    ) {
        /// The bookkeeping for one served watcher takes about as long as copying this many events.
        const WATCHER_COST: usize = 32;

        // The queue `waiting` is sorted by the value that `round` had when each watcher joined. A
        // watcher that is still behind after this delivery joins again with the higher value, and
        // so goes to the back of the queue.
        self.round += 1;

        let mut work = 0;
        while work < limits::WATCH_CATCH_UP_EVENTS
            && let Some(lagging) = backlog.watchers.pop_front()
        {
            // A size limit may have ended the read before the first revision that this watcher
            // needs. The watcher then keeps its place in the queue, and shares a later read.
            let starts_after_chunk = lagging.next > backlog.to;
            if starts_after_chunk || !self.is_unchanged(&lagging, backlog.has_kept_up) {
                continue;
            }

            let Lagging { key, next, spec } = lagging;
            let wanted = events.select(&spec, next);
            work += WATCHER_COST + wanted.len();

            // The header has the last revision that was read, not the store's current revision.
            // After a disconnect, some clients resume after the revision in the last response
            // header. With a higher revision in the header, they would skip undelivered events.
            let header_revision = backlog.to;
            let is_stream_full =
                !wanted.is_empty() && !sink.events(key, spec.prev_kv, header_revision, &wanted);
            if is_stream_full {
                // The stream has taken none of the events, so the watcher stays at `next`. The
                // watcher leaves the queue until `unblock`, because reading history for it would be
                // wasted.
                self.block(key, next);
                continue;
            }

            // The watcher now has everything up to `backlog.to`. It becomes synced if no later
            // revision has been published. Otherwise it goes to the back of the queue.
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

/// The total size of the events' previous pairs (`prev_kv`) that are not in memory. They are read
/// from the database when a response is sent, and add to its size.
fn bytes_on_disk(events: &[Event]) -> usize {
    let previous = events.iter().filter_map(|event| event.prev.as_ref());
    previous.filter(|pair| pair.in_memory().is_none()).map(PairRef::size).sum()
}

/// Copies of the events without their previous pairs.
fn without_previous(events: &[Event]) -> Arc<[Event]> {
    events.iter().map(|event| Event { prev: None, ..event.clone() }).collect()
}
