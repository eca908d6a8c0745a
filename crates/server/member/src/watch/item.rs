//! The responses of a watch stream, and their sizes.

use mvcc::watch::Refusal;
use types::Revision;

use super::SharedEvents;

/// The fixed overhead in bytes that is added to the size of a response's events when the response
/// is counted against a queue's limits.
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
    /// A watcher ended, because the events of one revision cannot fit into the member's memory.
    TooLarge {
        /// ID of the watcher.
        id: i64,
        /// The revision of the last event that could not be sent.
        revision: Revision,
        /// The size of the response that could not be sent, in bytes.
        bytes: usize,
    },
    /// Events for a watcher, in order. The events of one revision are never split between two
    /// responses.
    Events {
        /// ID of the watcher.
        id: i64,
        /// The revision for the header of the response.
        revision: Revision,
        /// The events.
        events: SharedEvents,
    },
    /// Tells the client that it has received all events up to `revision`.
    Progress {
        /// ID of the watcher; `None` when the response applies to all watchers of the stream.
        id: Option<i64>,
        /// The revision up to which all events have been sent.
        revision: Revision,
    },
}

/// Describes a response that is too large to be sent without a memory reservation. The task that
/// reads the watch stream must reserve memory for the response before it can receive it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LargeEvents {
    /// ID of the watcher.
    pub id: i64,
    /// The revision of the last event.
    pub revision: Revision,
    /// The approximate size of the response.
    pub bytes: usize,
}

impl WatchItem {
    /// Returns the number of events in this response.
    #[must_use]
    pub fn event_count(&self) -> usize {
        if let Self::Events { events, .. } = self { events.len() } else { 0 }
    }

    /// Returns the ID of the watcher whose last response this is, if any.
    #[must_use]
    pub fn ended_watcher(&self) -> Option<i64> {
        match self {
            Self::Canceled { id, .. } | Self::Compacted { id, .. } | Self::TooLarge { id, .. } => {
                Some(*id)
            }
            Self::Created { .. }
            | Self::Refused { .. }
            | Self::Events { .. }
            | Self::Progress { .. } => None,
        }
    }

    /// The size in bytes of the previous pairs (`prev_kv`) that must be read from the database
    /// before this response is sent.
    #[must_use]
    pub fn bytes_on_disk(&self) -> usize {
        if let Self::Events { events, .. } = self { events.bytes_on_disk() } else { 0 }
    }

    /// The memory that this response takes while it is sent.
    pub(super) fn response_bytes(&self) -> usize {
        self.bytes() + self.bytes_on_disk()
    }

    /// Returns the watcher, last revision and size of this response, as needed to reserve memory
    /// for it. Returns `None` if the response has no events.
    pub(super) fn as_large(&self) -> Option<LargeEvents> {
        let Self::Events { id, events, .. } = self else { return None };
        let (_, revision) = events.revisions();
        Some(LargeEvents { id: *id, revision, bytes: self.response_bytes() })
    }

    /// The memory that this response takes while it is queued.
    pub(super) fn bytes(&self) -> usize {
        let events = match self {
            Self::Events { events, .. } => events.bytes(),
            _ => 0,
        };
        ITEM_BYTES + events
    }

    /// The memory that this response adds to a queue in which it is next to `neighbour`. The result
    /// is 0 if both responses share one allocation of events, which is then counted only once.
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
