//! The responses of a watch stream, and their sizes.

use mvcc::watch::Refusal;
use types::Revision;

use super::SharedEvents;

/// Bytes that a response counts towards the limits in addition to its events.
pub(super) const ITEM_BYTES: usize = 128;

/// One response on a watch stream, not encoded yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchItem {
    /// A watcher was created.
    Created {
        /// ID of the watcher.
        id: i64,
        /// Current revision of the key-value store.
        revision: Revision,
    },
    /// The server refused to create a watcher.
    Refused {
        /// The reason for the refusal.
        refusal: Refusal,
        /// Current revision of the key-value store.
        revision: Revision,
    },
    /// A watcher was canceled because the client requested it.
    Canceled {
        /// ID of the watcher.
        id: i64,
        /// Current revision of the key-value store.
        revision: Revision,
    },
    /// A watcher ended, because revisions that it needs were compacted.
    Compacted {
        /// ID of the watcher.
        id: i64,
        /// The oldest revision that was not compacted.
        compact_revision: Revision,
    },
    /// Events for a watcher, in order. The events of one revision are never split between two
    /// responses.
    Events {
        /// ID of the watcher.
        id: i64,
        /// Whether the client has requested the previous key-value pairs.
        prev_kv: bool,
        /// The revision for the header of the response.
        revision: Revision,
        /// The events.
        events: SharedEvents,
    },
    /// Tells the client that it has received all events up to `revision`.
    Progress {
        /// ID of the watcher; `None` when the response is about all watchers of the stream.
        id: Option<i64>,
        /// The revision up to which all events have been sent.
        revision: Revision,
    },
}

impl WatchItem {
    /// Returns the number of events in this response.
    #[must_use]
    pub fn event_count(&self) -> usize {
        if let Self::Events { events, .. } = self { events.len() } else { 0 }
    }

    pub(super) fn bytes(&self) -> usize {
        let events = match self {
            Self::Events { events, .. } => events.bytes(),
            _ => 0,
        };
        ITEM_BYTES + events
    }

    /// The memory that this response adds to that of its neighbour in a queue.
    pub(super) fn bytes_beside(&self, neighbour: Option<&Self>) -> usize {
        match (self, neighbour) {
            (Self::Events { events, .. }, Some(Self::Events { events: others, .. }))
                if events.is_shared_with(others) =>
            {
                0
            }
            _ => self.bytes(),
        }
    }
}
