//! Watchers of the v2 tree: passes events from the `Apply` step to the client connections.
//!
//! A watcher's *line* is the channel that carries events to its connection.
//!
//! Owns:       [`V2Watchers`], which holds the senders to the client connections, and the hub that
//!             selects the watchers of an event.
//! Uses:       `line` to send events to a connection; `v2store::Hub`; `history` for events that are
//!             no longer in memory.
//! Never:      waits for a client; a watcher that falls behind is disconnected.
//! Invariants: a watcher is registered between applying two entries. So there is no gap between the
//!             index reported to the client, the searched history and the events that follow.
//!             Closing a connection removes its watcher. A watcher that may have missed an event is
//!             disconnected, never left waiting.
//! Source:     etcd 3.4's v2 API; docs/decisions/0032-v2-history-in-rows.md.

pub mod changes;
pub mod history;
pub mod key_changes;
mod line;
pub(crate) mod notice;
mod removals;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use backend::{Overlay, View};
use mvcc::HistoryError;
use tokio::sync::{oneshot, watch};
use types::{V2Error, limits};
use v2store::{Event, Hub, Registered, Search, Shape, Store, Watch, WatcherId, event_rows};

use crate::options::memory_budget::MemoryBudget;
use crate::v2_watch::history::EventRows;
use crate::v2_watch::notice::{Backlog, Offer, V2Delivery};
use line::{Batch, EventReceiver, EventSender};

pub use line::V2Leave;

/// What a watcher receives next.
#[derive(Clone, Debug)]
pub enum V2Next {
    /// An event. A watcher receives only one event, unless it was requested with `stream=true`.
    Event(V2Delivery),
    /// No more events will come, because the watcher asked for a single event and has received it,
    /// or because an earlier call has returned [`V2Next::Cut`].
    End,
    /// The watcher was disconnected, and may have missed events. This happens if the server stops,
    /// if the client reads too slowly, or if this member has installed a snapshot and cannot
    /// deliver the events that it skipped. The client must create a new watcher.
    Cut,
}

/// A registered watcher of the v2 tree.
#[derive(Debug)]
pub struct V2Watch {
    /// Index of the v2 store when the watcher was registered.
    pub index: u64,
    /// The events that the watcher receives.
    pub events: V2Events,
}

impl V2Watch {
    /// Makes the watcher deliver `found`, a past event that the search of [`V2Registered::search`]
    /// has found. The watcher receives no further events after that one.
    #[must_use]
    pub fn responded(mut self, found: V2Delivery) -> Self {
        self.events.first = Some(found);
        self.events.live = None;
        self
    }
}

/// A newly registered watcher, with a search for past events if it needs one.
#[derive(Debug)]
pub struct V2Registered {
    /// The registered watcher.
    pub watch: V2Watch,
    /// Set if the watcher starts at an index whose event is no longer in memory. The caller must
    /// run this search over the events in the database. If the search finds an event, pass the
    /// event to [`V2Watch::responded`].
    pub search: Option<Search>,
}

/// The events that one watcher receives. Dropping this value removes the watcher.
#[derive(Debug)]
pub struct V2Events {
    first: Option<V2Delivery>,
    /// The channel for future events. `None` for a watcher that has received an event from the
    /// history.
    live: Option<EventReceiver>,
    stream: bool,
    is_over: bool,
    closing: watch::Receiver<bool>,
    _slot: Slot,
}

impl V2Events {
    /// Waits for the next event, or for the end of the watcher.
    pub async fn next(&mut self) -> V2Next {
        if self.is_over {
            return V2Next::End;
        }

        // If the history had a matching event, there is nothing to wait for.
        let next = match self.first.take() {
            Some(first) => Some(first),
            None => self.receive().await,
        };
        self.is_over = !self.stream || next.is_none();

        match next {
            Some(delivery) => V2Next::Event(delivery),
            None => V2Next::Cut,
        }
    }

    /// Returns whether no more events will come for this watcher.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.is_over
    }

    /// Waits for the next event from the `Apply` step. Returns `None` when no event can come
    /// anymore.
    async fn receive(&mut self) -> Option<V2Delivery> {
        let Self { live, closing, .. } = self;
        let received = async {
            match live {
                Some(live) => live.receive().await,
                // As in etcd, a watcher with `stream=true` that has received an event from the
                // history stays open, but receives no further events.
                None => std::future::pending().await,
            }
        };

        // Events that are already queued are delivered even if the server is stopping.
        tokio::select! {
            biased;
            received = received => received,
            _ = closing.wait_for(|closing| *closing) => None,
        }
    }
}

/// A guard that keeps one watcher counted in the member's statistics. Dropping the guard decrements
/// the count.
#[derive(Debug)]
pub struct Slot(Arc<AtomicUsize>);

impl Slot {
    /// Adds one to `count`.
    pub fn take(count: &Arc<AtomicUsize>) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(Arc::clone(count))
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A request to the `Apply` step to register a watcher.
pub struct V2Registration {
    pub(crate) watch: Watch,
    pub(crate) slot: Slot,
    pub(crate) reply: oneshot::Sender<Result<V2Registered, V2Error>>,
}

/// All watchers of this member's v2 tree.
pub struct V2Watchers {
    hub: Hub,
    lines: BTreeMap<WatcherId, EventSender>,
    backlog: Backlog,
    /// From this size of the backlog on, watchers read their events from the database.
    backlog_bytes_max: usize,
    leave: V2Leave,
    closing: watch::Receiver<bool>,
}

impl V2Watchers {
    /// Creates an empty registry of v2 watchers. `leave` is called when a watcher's connection
    /// closes. `closing` turns true when all watchers must end.
    #[must_use]
    pub fn new(leave: V2Leave, closing: watch::Receiver<bool>, memory: &MemoryBudget) -> Self {
        Self {
            hub: Hub::new(),
            lines: BTreeMap::new(),
            backlog: Backlog::default(),
            backlog_bytes_max: memory.watch_publish_bytes,
            leave,
            closing,
        }
    }

    /// Applies a new memory limit to the events from now on.
    pub(crate) fn resize(&mut self, memory: &MemoryBudget) {
        self.backlog_bytes_max = memory.watch_publish_bytes;
    }

    /// Registers a watcher at the current state of the v2 store. `oldest` is the index of the
    /// oldest event whose row is still in the database.
    ///
    /// # Errors
    /// Code 401 when events that the watcher asks for have been deleted.
    pub fn register(
        &mut self,
        store: &Store,
        oldest: u64,
        watch: &Watch,
    ) -> Result<V2Registered, V2Error> {
        // The slot gets a throwaway counter, so this watcher is not in the member's statistics.
        let slot = Slot(Arc::new(AtomicUsize::new(1)));
        self.register_in(store, oldest, watch, slot)
    }

    /// Like [`V2Watchers::register`], but sends the result to the client that asked.
    pub(crate) fn serve(&mut self, store: &Store, oldest: u64, order: V2Registration) {
        let V2Registration { watch, slot, reply } = order;
        let registered = self.register_in(store, oldest, &watch, slot);
        // If the client has disconnected, sending the reply fails. That drops the new watcher,
        // which removes it from the registry.
        drop(reply.send(registered));
    }

    fn register_in(
        &mut self,
        store: &Store,
        oldest: u64,
        watch: &Watch,
        slot: Slot,
    ) -> Result<V2Registered, V2Error> {
        let (first, live, search) = match self.hub.register(store, oldest, watch)? {
            Registered::Past(event) => (Some(self.offer(event).for_watcher(0)), None, None),
            Registered::Live(id) => (None, Some(self.connect(id)), None),
            // The watcher starts at an event that is only in the database, which the caller must
            // search. If no past event matches, the watcher needs the next new event. So it
            // collects new events while the search runs.
            Registered::Older(id, search) => (None, Some(self.connect(id)), Some(search)),
        };

        let events = V2Events {
            first,
            live,
            stream: watch.stream,
            is_over: false,
            closing: self.closing.clone(),
            _slot: slot,
        };
        Ok(V2Registered { watch: V2Watch { index: store.index(), events }, search })
    }

    fn offer(&self, event: Arc<Event>) -> Offer {
        let notice = self.backlog.add(event);
        Offer::new(notice, self.backlog.bytes() <= self.backlog_bytes_max)
    }

    fn connect(&mut self, id: WatcherId) -> EventReceiver {
        let (line, live) = line::connect(id, Arc::clone(&self.leave));
        self.lines.insert(id, line);
        live
    }

    /// Removes a watcher whose connection has closed.
    pub fn leave(&mut self, id: WatcherId) {
        self.hub.remove(id);
        self.lines.remove(&id);
    }

    /// Returns the number of watchers that wait for events.
    #[must_use]
    pub fn len(&self) -> usize {
        self.hub.len()
    }

    /// Returns whether there are no watchers that wait for events.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.hub.is_empty()
    }

    /// Sends the events of one log entry to their watchers. Each event comes with the paths of all
    /// v2 nodes that it removed.
    ///
    /// One entry can yield many events, for example when many keys expire, and the client cannot
    /// read any of them until this call sends them. So a watcher may exceed its usual limit of
    /// unread events by up to [`limits::V2_WATCHER_BURST_MAX`] before it is disconnected.
    pub fn notify<E: Into<Arc<Event>>>(
        &mut self,
        burst: impl IntoIterator<Item = (E, impl AsRef<[String]>)>,
    ) {
        let mut batch = Batch::default();
        for (position, (event, removed)) in burst.into_iter().enumerate() {
            // Nobody needs the remaining events: either there were no watchers, or the last watcher
            // was removed while the earlier events were delivered.
            if self.hub.is_empty() {
                break;
            }
            self.deliver(event.into(), removed.as_ref(), position, &mut batch);
        }
        batch.send();
    }

    /// Sends one event to its watchers, and disconnects those that have too many unread events.
    /// `position` is the number of earlier events from the same log entry or snapshot.
    fn deliver(
        &mut self,
        event: Arc<Event>,
        removed: &[String],
        position: usize,
        batch: &mut Batch,
    ) {
        let deliveries = self.hub.notify(&event, removed);
        if deliveries.is_empty() {
            return;
        }

        let mut offer = self.offer(event);
        for delivery in deliveries {
            let id = delivery.watcher;
            // One event can yield two deliveries for a watcher (see `Hub::notify`). If the watcher
            // had no room for the first, it was removed below, and has no line for the second.
            let Some(line) = self.lines.get(&id) else { continue };

            let has_room = line.has_room(position);
            if has_room {
                batch.add(line, offer.for_watcher(line.held_bytes()));
            }

            // The `Apply` step cannot wait for a slow client, and skipping the event would leave a
            // gap that the client cannot see. So the watcher is removed. It still receives the
            // events that are queued for it.
            if delivery.is_last || !has_room {
                self.leave(id);
            }
        }
    }

    /// Called after a received snapshot has replaced the state. Sends the watchers the events that
    /// this member skipped. If it cannot send them all, it disconnects the watchers that may have
    /// missed an event. `shape` and `index` describe the v2 store before the replacement. `now`,
    /// `overlay` and `view` belong to the state after the replacement.
    ///
    /// # Errors
    /// The rows of the skipped events cannot be read, or one of them is malformed. The watchers
    /// that may have missed an event are then not disconnected here.
    pub fn jumped(
        &mut self,
        (mut shape, index): (Shape, u64),
        now: &Store,
        overlay: &Overlay,
        view: Arc<dyn View>,
    ) -> Result<(), HistoryError> {
        let missed = index + 1..now.index() + 1;
        if self.hub.is_empty() || missed.is_empty() {
            return Ok(());
        }

        // Delivering the skipped events delays the `Apply` step, so their number is limited.
        let end = missed.end;
        if end - missed.start <= limits::V2_MISSED_EVENTS_MAX {
            // The watchers of a key must also be notified when a directory above the key is
            // deleted, but the stored event names only the directory. So the events are replayed on
            // the tree from before the snapshot (`shape`), which yields the removed paths.
            let mut position = 0;
            let mut batch = Batch::default();
            let stopped_at = EventRows::pin(overlay, view, missed).visit(|index, row| {
                let event = event_rows::decode(index, row)?;
                let removed = shape.follow(&event);
                self.deliver(Arc::new(event), &removed, position, &mut batch);
                position += 1;
                Some(())
            });
            batch.send();

            // `visit` stops at the first event that the database lacks, which happens if the stored
            // history does not reach back to the first skipped event. If it got to `end`, all
            // skipped events were delivered.
            if stopped_at? == end {
                return Ok(());
            }
        }

        // Some skipped events were not delivered, so a watcher might wait forever for a change that
        // has already happened. A disconnected client watches again, and gets either the event or
        // v2 error 401, which says that the event is no longer in the history (decision 0032).
        self.cut_waiting(now);
        Ok(())
    }

    /// Disconnects all watchers that may have missed an event because a snapshot skipped it.
    fn cut_waiting(&mut self, now: &Store) {
        let cut = self.hub.remove_outdated(now.index());
        tracing::warn!(
            watchers = cut.len(),
            "disconnected v2 watchers, because a snapshot skipped their events"
        );

        // Dropping its sender ends a watcher with `V2Next::Cut`.
        for id in cut {
            self.lines.remove(&id);
        }
    }
}

#[cfg(test)]
mod tests;
