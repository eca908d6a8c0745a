//! The events of one response, shared by all watchers that get the same ones.

use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use mvcc::kv::KvView;
use mvcc::{Event, PairRef};
use types::Revision;

/// Events that are copied and encoded once, however many watchers get them. Cloning is cheap.
#[derive(Clone, Debug)]
pub struct SharedEvents(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    events: Vec<Event>,
    bytes: usize,
    bytes_on_disk: usize,
    encoded: OnceLock<Bytes>,
}

impl SharedEvents {
    /// Copies the events. Each event's previous key-value pair is included only if `prev_kv` is
    /// set. The bytes of the pairs are shared, not copied.
    #[must_use]
    pub fn new(events: &[&Event], prev_kv: bool) -> Self {
        let copy = |event: &&Event| Event {
            kind: event.kind,
            key: event.key.clone(),
            kv: event.kv.clone(),
            prev: if prev_kv { event.previous().cloned() } else { None },
        };
        let events: Vec<Event> = events.iter().map(copy).collect();

        let previous = events.iter().filter_map(|event| event.prev.as_ref());
        let bytes_on_disk =
            previous.filter(|pair| pair.in_memory().is_none()).map(PairRef::size).sum();
        let bytes = events.iter().map(Event::bytes).sum();
        Self(Arc::new(Inner { events, bytes, bytes_on_disk, encoded: OnceLock::new() }))
    }

    /// Returns the encoding of the events. Only the first caller runs `encode`.
    pub fn encoded(&self, encode: impl FnOnce(&[Event]) -> Vec<u8>) -> &Bytes {
        self.0.encoded.get_or_init(|| encode(self).into())
    }

    /// The size of the events in memory, in bytes and without their encoding.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.0.bytes
    }

    /// The size in bytes of the previous pairs that must be read from the database before the
    /// events are sent.
    #[must_use]
    pub fn bytes_on_disk(&self) -> usize {
        self.0.bytes_on_disk
    }

    /// The revisions of the first and the last event. The fallback to 0 is not reached for events
    /// from the store, which sends neither an empty list nor a malformed pair.
    pub(super) fn revisions(&self) -> (Revision, Revision) {
        let revision = |event: Option<&Event>| {
            let pair = event.and_then(|event| KvView::parse(&event.kv).ok());
            pair.map_or(Revision::ZERO, |pair| pair.mod_revision)
        };
        (revision(self.first()), revision(self.last()))
    }

    /// Whether both are the same allocation.
    pub(super) fn is_shared_with(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// Whether `self` holds copies of exactly the events in `others`. Both must come from the same
    /// revision, or from the same chunk of past events. Comparing pointers is then enough, because
    /// each event's key-value pair has its own allocation, which the copies share.
    pub(super) fn are_copies_of(&self, others: &[&Event]) -> bool {
        let is_copy = |(event, other): (&Event, &&Event)| Arc::ptr_eq(&event.kv, &other.kv);
        self.len() == others.len() && self.iter().zip(others).all(is_copy)
    }
}

impl Deref for SharedEvents {
    type Target = [Event];

    fn deref(&self) -> &[Event] {
        &self.0.events
    }
}

impl PartialEq for SharedEvents {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for SharedEvents {}
