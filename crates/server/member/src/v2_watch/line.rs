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

use crate::v2_watch::notice::V2Notice;

/// Limit for the unread events of one watcher, even if all of them come from one log entry.
const EVENTS_MAX: usize = limits::V2_WATCHER_EVENTS_MAX + limits::V2_WATCHER_BURST_MAX;

/// A function that removes a watcher from the registry of all v2 watchers ([`super::V2Watchers`]).
pub type V2Leave = Arc<dyn Fn(WatcherId) + Send + Sync>;

/// Number and size of the events that were sent to one watcher and not read yet.
#[derive(Default)]
struct Waiting {
    events: AtomicUsize,
    bytes: AtomicUsize,
}

/// The sending end of a watcher's channel, which the registry owns. The channel itself has no
/// limit, so call [`EventSender::has_room`] before sending.
pub(super) struct EventSender {
    sender: UnboundedSender<Arc<V2Notice>>,
    waiting: Arc<Waiting>,
}

impl EventSender {
    /// Returns whether one more event may be sent to the watcher. `position` is the number of
    /// earlier events from the same log entry. The client cannot have read those events yet,
    /// because a [`Batch`] sends all events of an entry together, after the last has been added. So
    /// the limits on the number of unread events are raised by `position`, up to [`EVENTS_MAX`].
    pub(super) fn has_room(&self, position: usize) -> bool {
        let events = self.waiting.events.load(Ordering::Relaxed);
        let bytes = self.waiting.bytes.load(Ordering::Relaxed);

        // etcd queues 100 events of any size, so the size limit applies only beyond that number.
        let is_within_size = events < limits::V2_WATCHER_EVENTS_SURE + position
            || bytes < limits::V2_WATCHER_BYTES_MAX;
        let is_within_count = events < (limits::V2_WATCHER_EVENTS_MAX + position).min(EVENTS_MAX);
        is_within_size && is_within_count
    }
}

/// The receiving end of a watcher's channel, which the connection owns. Dropping it removes the
/// watcher from the registry.
pub(super) struct EventReceiver {
    id: WatcherId,
    receiver: UnboundedReceiver<Arc<V2Notice>>,
    waiting: Arc<Waiting>,
    leave: V2Leave,
}

impl EventReceiver {
    /// Returns the next event, or `None` once the registry has removed the watcher and all queued
    /// events have been read.
    pub(super) async fn receive(&mut self) -> Option<Arc<V2Notice>> {
        let notice = self.receiver.recv().await?;
        self.waiting.events.fetch_sub(1, Ordering::Relaxed);
        self.waiting.bytes.fetch_sub(notice.text_bytes(), Ordering::Relaxed);
        Some(notice)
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

/// An event on its way to one watcher.
struct Delivery {
    notice: Arc<V2Notice>,
    sender: UnboundedSender<Arc<V2Notice>>,
    waiting: Arc<Waiting>,
}

/// Collects the events of one log entry for their watchers, and sends them all in [`Batch::send`].
///
/// A client cannot read an event before it is sent. So the event's size counts towards the
/// watcher's limit of unread bytes only from `send` on. Otherwise one entry with many large events
/// could exceed the limit, and disconnect a client that reads promptly.
#[derive(Default)]
pub(super) struct Batch(Vec<Delivery>);

impl Batch {
    /// Adds an event for one watcher.
    pub(super) fn add(&mut self, line: &EventSender, notice: &Arc<V2Notice>) {
        line.waiting.events.fetch_add(1, Ordering::Relaxed);
        self.0.push(Delivery {
            notice: Arc::clone(notice),
            sender: line.sender.clone(),
            waiting: Arc::clone(&line.waiting),
        });
    }

    /// Sends the events.
    pub(super) fn send(self) {
        for Delivery { notice, sender, waiting } in self.0 {
            // Count the bytes before sending, because the receiver subtracts them on arrival.
            waiting.bytes.fetch_add(notice.text_bytes(), Ordering::Relaxed);
            // Sending fails if the client has disconnected. That needs no handling here, because
            // dropping the receiver removes the watcher.
            drop(sender.send(notice));
        }
    }
}
