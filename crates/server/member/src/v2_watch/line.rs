//! Sends events from the `Apply` step to the connection of a v2 watcher.
//!
//! Owns:       the events that were sent but not yet received by a connection.
//! Never:      waits; decides which watchers get an event.
//! Invariants: events arrive in order; events sent to a watcher before it is removed from the
//!             registry still arrive.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use types::limits;
use v2store::WatcherId;

use crate::v2_watch::notice::V2Delivery;

/// Limit for the unread events of one watcher, even if all of them come from one log entry.
const EVENTS_MAX: usize = limits::V2_WATCHER_EVENTS_MAX + limits::V2_WATCHER_BURST_MAX;

/// A function that removes a watcher from the registry of all v2 watchers ([`super::V2Watchers`]).
pub type V2Leave = Arc<dyn Fn(WatcherId) + Send + Sync>;

/// Number of the events that were sent to one watcher and not read yet, and the size of those among
/// them that are in memory.
#[derive(Default)]
struct Waiting {
    events: AtomicUsize,
    bytes: AtomicUsize,
}

/// The sending end of a watcher's channel, which the registry owns. The channel itself has no
/// limit, so call [`EventSender::has_room`] before sending.
pub(super) struct EventSender {
    sender: UnboundedSender<V2Delivery>,
    waiting: Arc<Waiting>,
}

impl EventSender {
    /// Returns whether one more event may be sent to the watcher. `position` is the number of
    /// earlier events from the same log entry. The client cannot have read those events yet,
    /// because a [`Batch`] sends all events of an entry together, after the last has been added. So
    /// the limit on the number of unread events is raised by `position`, up to [`EVENTS_MAX`].
    pub(super) fn has_room(&self, position: usize) -> bool {
        let events = self.waiting.events.load(Ordering::Relaxed);
        events < (limits::V2_WATCHER_EVENTS_MAX + position).min(EVENTS_MAX)
    }

    /// Returns the size of the unread events that are in memory.
    pub(super) fn held_bytes(&self) -> usize {
        self.waiting.bytes.load(Ordering::Relaxed)
    }
}

/// The receiving end of a watcher's channel, which the connection owns. Dropping it removes the
/// watcher from the registry.
pub(super) struct EventReceiver {
    id: WatcherId,
    receiver: UnboundedReceiver<V2Delivery>,
    waiting: Arc<Waiting>,
    leave: V2Leave,
}

impl EventReceiver {
    /// Returns the next event, or `None` once the registry has removed the watcher and all queued
    /// events have been read.
    pub(super) async fn receive(&mut self) -> Option<V2Delivery> {
        let delivery = self.receiver.recv().await?;
        self.waiting.events.fetch_sub(1, Ordering::Relaxed);
        self.waiting.bytes.fetch_sub(delivery.held_bytes(), Ordering::Relaxed);
        Some(delivery)
    }
}

impl std::fmt::Debug for EventReceiver {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("EventReceiver").field(&self.id).finish()
    }
}

impl Drop for EventReceiver {
    fn drop(&mut self) {
        // The sending end is gone if the registry has already removed the watcher. Then there is
        // nothing to do.
        if !self.receiver.is_closed() {
            (self.leave)(self.id);
        }
    }
}

/// Creates the channel for the events of one watcher.
pub(super) fn connect(id: WatcherId, leave: V2Leave) -> (EventSender, EventReceiver) {
    let (sender, receiver) = mpsc::unbounded_channel();
    let waiting = Arc::<Waiting>::default();
    let line = EventSender { sender, waiting: Arc::clone(&waiting) };
    (line, EventReceiver { id, receiver, waiting, leave })
}

/// Collects the events of one log entry for their watchers, and sends them all in [`Batch::send`].
/// So a connection is woken once for all its events.
#[derive(Default)]
pub(super) struct Batch(Vec<(UnboundedSender<V2Delivery>, V2Delivery)>);

impl Batch {
    /// Adds an event for one watcher.
    pub(super) fn add(&mut self, line: &EventSender, delivery: V2Delivery) {
        line.waiting.events.fetch_add(1, Ordering::Relaxed);
        line.waiting.bytes.fetch_add(delivery.held_bytes(), Ordering::Relaxed);
        self.0.push((line.sender.clone(), delivery));
    }

    /// Sends the events.
    pub(super) fn send(self) {
        for (sender, delivery) in self.0 {
            // Sending fails if the client has disconnected. That needs no handling here, because
            // dropping the receiver removes the watcher.
            drop(sender.send(delivery));
        }
    }
}
