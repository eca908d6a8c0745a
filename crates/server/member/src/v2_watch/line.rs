//! Sends events from the apply thread to the connection of a v2 watcher.
//!
//! Waking a runtime from another thread costs a system call, and there may be hundreds of long
//! polls. Therefore all events of a log entry that go to the same runtime are sent in one batch,
//! and the runtime distributes them to the connections.
//!
//! Owns:       the events that were sent but not yet received by a connection.
//! Uses:       `waker::RuntimeWaker`, to wake each runtime only once.
//! Never:      waits; decides which watchers get an event.
//! Invariants: events arrive in order; events sent to a watcher before it is removed from the
//!             registry still arrive.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use types::limits;
use v2store::WatcherId;

use crate::v2_watch::notice::V2Notice;
use crate::watch::waker::RuntimeWaker;

/// Limit for the unread events of one watcher, even if all of them come from one log entry.
const EVENTS_MAX: usize = limits::V2_WATCHER_EVENTS_MAX + limits::V2_WATCHER_BURST_MAX;

/// A function that removes a watcher from the registry.
pub type V2Leave = Arc<dyn Fn(WatcherId) + Send + Sync>;

/// Number and size of the events that were sent to one watcher and not read yet.
#[derive(Default)]
struct Waiting {
    events: AtomicUsize,
    bytes: AtomicUsize,
}

/// The end of a watcher's channel that the registry keeps to send events. The channel itself has no
/// limit, so call [`EventSender::has_room`] before sending.
pub(super) struct EventSender {
    sender: UnboundedSender<Arc<V2Notice>>,
    waiting: Arc<Waiting>,
    /// Wakes the runtime of the connection. With `None`, events are delivered directly.
    waker: Option<Arc<RuntimeWaker>>,
}

impl EventSender {
    /// Returns whether one more event may be sent to the watcher. `place` is the position of the
    /// event among the events of the same log entry. The earlier events of that entry do not count
    /// against the client, because it could not have read them yet.
    pub(super) fn has_room(&self, place: usize) -> bool {
        let events = self.waiting.events.load(Ordering::Relaxed);
        let bytes = self.waiting.bytes.load(Ordering::Relaxed);
        let is_small =
            events < limits::V2_WATCHER_EVENTS_SURE + place || bytes < limits::V2_WATCHER_BYTES_MAX;
        is_small && events < (limits::V2_WATCHER_EVENTS_MAX + place).min(EVENTS_MAX)
    }
}

/// The end of a watcher's channel that the connection keeps to receive events. Dropping it removes
/// the watcher from the registry.
pub(super) struct EventReceiver {
    id: WatcherId,
    receiver: UnboundedReceiver<Arc<V2Notice>>,
    waiting: Arc<Waiting>,
    leave: V2Leave,
}

impl EventReceiver {
    /// Returns the next event, or `None` when the registry has removed the watcher.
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

/// Creates the channel for the events of one watcher. `waker` wakes the runtime of the watcher's
/// connection.
pub(super) fn connect(
    id: WatcherId,
    waker: Option<Arc<RuntimeWaker>>,
    leave: V2Leave,
) -> (EventSender, EventReceiver) {
    let (sender, receiver) = mpsc::unbounded_channel();
    let waiting = Arc::<Waiting>::default();
    let line = EventSender { sender, waiting: Arc::clone(&waiting), waker };
    (line, EventReceiver { id, receiver, waiting, leave })
}

/// An event on its way to one watcher.
struct Delivery {
    notice: Arc<V2Notice>,
    sender: UnboundedSender<Arc<V2Notice>>,
    waiting: Arc<Waiting>,
}

impl Delivery {
    fn deliver(self) {
        // Sending fails if the client has disconnected. Its watcher is removed in any case.
        drop(self.sender.send(self.notice));
    }
}

/// The events of one log entry, grouped by the runtime that will receive them. Their sizes are
/// added to the watchers' unread bytes only after the last event of the entry, because no client
/// can read in between.
#[derive(Default)]
pub(super) struct Batches(Vec<(Option<Arc<RuntimeWaker>>, Vec<Delivery>)>);

impl Batches {
    /// Adds an event for one watcher.
    pub(super) fn add(&mut self, line: &EventSender, notice: &Arc<V2Notice>) {
        line.waiting.events.fetch_add(1, Ordering::Relaxed);
        let delivery = Delivery {
            notice: Arc::clone(notice),
            sender: line.sender.clone(),
            waiting: Arc::clone(&line.waiting),
        };
        let address = line.waker.as_ref().map(Arc::as_ptr);
        let known = self.0.iter_mut().find(|(waker, _)| waker.as_ref().map(Arc::as_ptr) == address);
        match known {
            Some((_, deliveries)) => deliveries.push(delivery),
            None => self.0.push((line.waker.clone(), vec![delivery])),
        }
    }

    /// Sends each runtime its batch of events.
    pub(super) fn send(self) {
        for (waker, deliveries) in self.0 {
            for delivery in &deliveries {
                delivery.waiting.bytes.fetch_add(delivery.notice.text_bytes(), Ordering::Relaxed);
            }
            let unpack = move || deliveries.into_iter().for_each(Delivery::deliver);
            match waker {
                Some(waker) => waker.send(Box::new(unpack)),
                None => unpack(),
            }
        }
    }
}
