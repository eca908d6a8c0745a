//! Joins the fragments into which a member splits a large watch response.
//!
//! Invariants: the events of one revision are returned together, because a watch can resume only at
//!             the start of a revision.

use prost::Message as _;

use crate::v3::{Event, WatchResponse};

/// Once the buffered fragments reach this size, their complete revisions are returned early.
const FRAGMENTS_MAX_BYTES: usize = 8 << 20;

/// The events received so far from a fragmented response.
#[derive(Default)]
pub(super) struct Fragments {
    events: Vec<Event>,
    bytes: usize,
}

impl Fragments {
    /// Adds a response or a fragment. Returns `None` while there is nothing to return yet.
    pub(super) fn assemble(&mut self, mut response: WatchResponse) -> Option<WatchResponse> {
        if response.fragment {
            self.bytes += response.encoded_len();
        }
        self.events.append(&mut response.events);

        // The last part of a response has `fragment` unset, and completes all revisions.
        let mut incomplete = Vec::new();
        if response.fragment {
            if self.bytes < FRAGMENTS_MAX_BYTES {
                return None;
            }
            incomplete = self.split_off_last_revision()?;
        }

        self.bytes = incomplete.iter().map(Event::encoded_len).sum();
        let events = std::mem::replace(&mut self.events, incomplete);
        Some(WatchResponse { events, fragment: false, ..response })
    }

    /// Removes the events of the last revision, which the next fragment may continue. Returns
    /// `None`, and removes nothing, if there is no earlier revision.
    fn split_off_last_revision(&mut self) -> Option<Vec<Event>> {
        let revision = |event: &Event| event.kv.as_ref().map(|pair| pair.mod_revision);
        let last = revision(self.events.last()?);
        let complete = self.events.partition_point(|event| revision(event) < last);
        if complete == 0 {
            return None;
        }
        Some(self.events.split_off(complete))
    }
}
