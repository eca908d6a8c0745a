//! A v2 event on its way to watchers.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use v2store::{Event, json};

use crate::clock::{Clock as _, SystemClock};

/// A v2 event that is sent to watchers. Its JSON body is created only once, by the first watcher
/// that needs it.
#[derive(Debug)]
pub struct V2Notice {
    event: Arc<Event>,
    body: OnceLock<Bytes>,
}

impl V2Notice {
    pub(crate) fn new(event: Arc<Event>) -> Self {
        Self { event, body: OnceLock::new() }
    }

    /// Returns the event.
    #[must_use]
    pub fn event(&self) -> &Event {
        &self.event
    }

    /// Returns the size in bytes of the event's keys and values.
    pub(crate) fn text_bytes(&self) -> usize {
        let nodes = std::iter::once(&self.event.node).chain(&self.event.prev_node);
        nodes.map(|node| node.key.len() + node.value.as_ref().map_or(0, |value| value.len())).sum()
    }

    /// Returns the event as a line of JSON.
    #[must_use]
    pub fn body(&self) -> Bytes {
        let make = || Bytes::from(json::event_body(&self.event, SystemClock.unix_ns()));
        self.body.get_or_init(make).clone()
    }
}
