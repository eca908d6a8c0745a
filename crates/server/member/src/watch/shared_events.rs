//! The events of one response, shared by all watchers that get the same ones.

use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use mvcc::Event;

/// Events that are copied and encoded once, however many watchers get them. Cloning is cheap.
#[derive(Clone, Debug)]
pub struct SharedEvents(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    events: Vec<Event>,
    bytes: usize,
    /// The encodings without and with previous pairs.
    encoded: [OnceLock<Box<[u8]>>; 2],
}

impl SharedEvents {
    /// Copies the events. Their pairs are shared.
    #[must_use]
    pub fn new(events: &[&Event]) -> Self {
        let bytes = events.iter().map(|event| event.bytes()).sum();
        let events = events.iter().map(|event| (*event).clone()).collect();
        Self(Arc::new(Inner { events, bytes, encoded: Default::default() }))
    }

    /// Returns the encoding of the events. Only the first caller for each value of `prev_kv` runs
    /// `encode`.
    pub fn encoded(&self, prev_kv: bool, encode: impl FnOnce(&[Event]) -> Vec<u8>) -> &[u8] {
        self.0.encoded[usize::from(prev_kv)].get_or_init(|| encode(self).into())
    }

    /// The size of the events in bytes, without their encodings.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.0.bytes
    }

    /// Whether both are the same allocation.
    pub(super) fn is_shared_with(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// Whether these are copies of `others`. No bytes are compared: each change has its own pair.
    pub(super) fn are_copies_of(&self, others: &[&Event]) -> bool {
        let is_copy = |(event, other): (&Event, &&Event)| {
            Arc::ptr_eq(&event.kv, &other.kv) && event.prev.is_some() == other.prev.is_some()
        };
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
