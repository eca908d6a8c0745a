//! The records of a history, and their conversion to the simulation's types.

use bytes::Bytes;

use crate::oracle::WatchedEvent;
use crate::requests::{ClientResponse, Request, v3_key};

/// Something that a client did or saw.
#[derive(Clone, Debug)]
pub enum Record {
    /// A request is about to be sent. Without a later record, its outcome is unknown.
    Sent {
        /// A number above those of all earlier requests.
        id: u64,
        /// The request.
        call: Call,
    },
    /// A response has arrived.
    Responded {
        /// The number of the request.
        id: u64,
        /// The response.
        reply: Reply,
    },
    /// An error has arrived which promises that the request has no effect.
    Refused {
        /// The number of the request.
        id: u64,
    },
    /// A watcher begins to follow all v3 keys, with their previous values.
    Watching {
        /// A number that the watcher keeps when it reconnects.
        watcher: u64,
        /// The first revision that it wants.
        from: i64,
    },
    /// A watcher has received events.
    Watched {
        /// The number of the watcher.
        watcher: u64,
        /// The events of one response.
        changes: Vec<Change>,
    },
    /// A member has answered `HashKV`. All members must be compacted equally far.
    Hashed {
        /// The ID of the member.
        member: u64,
        /// The last revision in the hash.
        revision: i64,
        /// The hash.
        hash: u32,
    },
}

/// A request for one key.
#[derive(Clone, Debug)]
pub struct Call {
    /// The number of the key, below 100.
    pub key: u8,
    /// What is done with the key.
    pub action: Action,
}

/// What a request does. No two requests may write the same value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Writes this value.
    Put(String),
    /// Deletes the key.
    Delete,
    /// A transaction that writes the key if it has the expected value, and otherwise reads it.
    Swap {
        /// The value that the key must have.
        expected: String,
        /// The new value.
        value: String,
    },
    /// A linearizable read.
    Read,
    /// A read that may be outdated.
    SerializableRead,
    /// Writes this value to a v2 key.
    V2Set(String),
    /// A v2 read with `quorum=true`.
    V2Read,
}

/// A response to any request.
#[derive(Clone, Debug)]
pub struct Reply {
    /// The revision or v2 index of the store after the request.
    pub revision: i64,
    /// Whether the request has changed the key.
    pub has_written: bool,
    /// What was read, or what a v2 write has replaced.
    pub found: Option<Found>,
}

/// A stored value.
#[derive(Clone, Debug)]
pub struct Found {
    /// The value.
    pub value: String,
    /// The revision or v2 index at which it was written.
    pub revision: i64,
}

/// An event of a v3 watcher.
#[derive(Clone, Debug)]
pub struct Change {
    /// The revision of the change.
    pub revision: i64,
    /// The name of the key.
    pub key: Bytes,
    /// The new value; `None` for a delete.
    pub value: Option<String>,
    /// The value before the change.
    pub previous: Option<String>,
}

/// Returns the name that clients must use for the v3 key with this number.
#[must_use]
pub fn key_name(key: u8) -> Bytes {
    v3_key(key)
}

impl Call {
    pub(super) fn request(&self) -> Request {
        let key = self.key;
        match self.action.clone() {
            Action::Put(value) => Request::Put { key, value, lease: 0 },
            Action::Delete => Request::Delete { key },
            Action::Swap { expected, value } => Request::Swap { key, expected, value },
            Action::Read => Request::Read { key },
            Action::SerializableRead => Request::SerializableRead { key },
            Action::V2Set(value) => Request::V2Set { key, value },
            Action::V2Read => Request::V2Read { key },
        }
    }

    pub(super) fn respond(&self, reply: &Reply) -> ClientResponse {
        let (revision, index) = (reply.revision, reply.revision.cast_unsigned());
        let value = reply.found.as_ref().map(|found| found.value.clone());
        match self.action {
            Action::Put(_) => ClientResponse::Put { revision },
            Action::Delete => ClientResponse::Deleted { revision, count: reply.has_written.into() },
            Action::Swap { .. } => {
                ClientResponse::Swapped { revision, seen: (!reply.has_written).then_some(value) }
            }
            Action::Read | Action::SerializableRead => ClientResponse::Read { revision, value },
            Action::V2Set(_) => ClientResponse::V2 { index, previous: value },
            Action::V2Read => ClientResponse::V2Read { index, value },
        }
    }
}

impl Action {
    /// Returns the value that the request tries to write.
    #[must_use]
    pub fn value(&self) -> Option<&str> {
        match self {
            Self::Put(value) | Self::Swap { value, .. } | Self::V2Set(value) => Some(value),
            Self::Delete | Self::Read | Self::SerializableRead | Self::V2Read => None,
        }
    }
}

impl Change {
    pub(super) fn event(&self) -> WatchedEvent {
        let Self { revision, key, value, previous } = self.clone();
        WatchedEvent { revision, key, value, previous }
    }
}
