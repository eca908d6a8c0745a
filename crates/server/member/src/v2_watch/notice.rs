//! A v2 event on its way to watchers.
//!
//! A client that does not read would keep its unread events in memory for as long as it likes. So
//! only a limited size of events waits in memory. For the others, the watcher gets just the index,
//! and its connection reads the event from the database when the client is ready for it.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use types::limits;
use v2store::{Event, json};

use crate::clock::{Clock as _, SystemClock};

/// An event for one watcher.
#[derive(Clone, Debug)]
pub enum V2Delivery {
    /// The event, which other watchers may share.
    InMemory(Arc<V2Notice>),
    /// The event must be read from the database.
    OnDisk(V2EventRow),
}

impl V2Delivery {
    /// Returns the size of the keys and values that this delivery keeps in memory.
    pub(super) fn held_bytes(&self) -> usize {
        match self {
            Self::InMemory(notice) => notice.text_bytes,
            Self::OnDisk(_) => 0,
        }
    }

    /// Returns the most memory that is needed to send the event.
    #[must_use]
    pub fn bytes_to_send(&self) -> usize {
        match self {
            Self::InMemory(notice) => match notice.body.get() {
                Some(body) => body.len(),
                None => json::event_bytes_max(&notice.event),
            },
            Self::OnDisk(row) => row.bytes_to_send,
        }
    }
}

/// Decides for each watcher of one event whether the event waits for it in memory.
pub(super) struct Offer {
    notice: Arc<V2Notice>,
    /// Whether the event fits into the memory that all watchers share.
    fits: bool,
    /// The position in the database. Estimating its JSON size scans the values, so this is computed
    /// only once a watcher has to read the event from there.
    row: Option<V2EventRow>,
}

impl Offer {
    pub(super) fn new(notice: Arc<V2Notice>, fits: bool) -> Self {
        Self { notice, fits, row: None }
    }

    /// Returns the delivery for a watcher whose unread events already keep `held_bytes` in memory.
    pub(super) fn for_watcher(&mut self, held_bytes: usize) -> V2Delivery {
        // Stalled clients can occupy the shared memory for ever. That must not send the small
        // events of prompt clients through the database.
        let is_small = held_bytes + self.notice.text_bytes <= limits::V2_WATCHER_BYTES_SURE;
        if self.fits || is_small {
            return V2Delivery::InMemory(Arc::clone(&self.notice));
        }

        V2Delivery::OnDisk(*self.row.get_or_insert_with(|| V2EventRow::of(&self.notice.event)))
    }
}

/// A v2 event in memory. Its JSON body is created only once, by the first watcher that needs it.
#[derive(Debug)]
pub struct V2Notice {
    event: Arc<Event>,
    body: OnceLock<Bytes>,
    text_bytes: usize,
    /// The backlog whose size includes this event. Dropping the notice subtracts the event again.
    backlog: Option<Backlog>,
}

impl V2Notice {
    pub(crate) fn new(event: Arc<Event>) -> Self {
        Self { text_bytes: event.text_bytes(), event, body: OnceLock::new(), backlog: None }
    }

    /// Returns the event.
    #[must_use]
    pub fn event(&self) -> &Event {
        &self.event
    }

    /// Returns the event as a line of JSON.
    #[must_use]
    pub fn body(&self) -> Bytes {
        let make = || Bytes::from(json::event_body(&self.event, SystemClock.unix_ns()));
        self.body.get_or_init(make).clone()
    }
}

impl Drop for V2Notice {
    fn drop(&mut self) {
        if let Some(Backlog(bytes)) = &self.backlog {
            bytes.fetch_sub(self.text_bytes, Ordering::Relaxed);
        }
    }
}

/// The size of the keys and values of all events that wait in memory for watchers. An event counts
/// once, however many watchers share it.
#[derive(Clone, Debug, Default)]
pub(super) struct Backlog(Arc<AtomicUsize>);

impl Backlog {
    /// Counts the event for as long as the returned notice exists.
    pub(super) fn add(&self, event: Arc<Event>) -> Arc<V2Notice> {
        let mut notice = V2Notice::new(event);
        self.0.fetch_add(notice.text_bytes, Ordering::Relaxed);
        notice.backlog = Some(self.clone());
        Arc::new(notice)
    }

    pub(super) fn bytes(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
}

/// The position of a v2 event in the database.
#[derive(Clone, Copy, Debug)]
pub struct V2EventRow {
    pub(super) index: u64,
    bytes_to_send: usize,
}

impl V2EventRow {
    fn of(event: &Event) -> Self {
        // The decoded event exists beside its JSON while that is written.
        let bytes_to_send = event.text_bytes() + json::event_bytes_max(event);
        Self { index: event.node.modified_index, bytes_to_send }
    }
}
