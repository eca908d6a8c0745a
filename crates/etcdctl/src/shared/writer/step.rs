//! One write of a plan.

use bytes::Bytes;
use etch_client::mvccpb::KeyValue;

/// The put or delete of one key, with the state in which the plan has found that key.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Step {
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) key: Bytes,
    /// The value to write; `None` to delete the key.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub(crate) value: Option<Bytes>,
    #[prost(int64, tag = "3")]
    pub(crate) lease: i64,
    /// The key's mod revision when the plan was made, or 0 if the key did not exist.
    #[prost(int64, tag = "4")]
    pub(crate) seen: i64,
}

impl Step {
    /// Whether the key is as the plan has found it.
    pub(super) fn has_seen(&self, stored: Option<&KeyValue>) -> bool {
        stored.map_or(0, |stored| stored.mod_revision) == self.seen
    }

    /// Whether the key is as the step leaves it.
    pub(super) fn is_done(&self, stored: Option<&KeyValue>) -> bool {
        stored.map(|stored| (&stored.value, stored.lease))
            == self.value.as_ref().map(|value| (value, self.lease))
    }

    /// Returns roughly how many bytes the step adds to a transaction, which names the key twice.
    pub(crate) fn bytes(&self) -> usize {
        2 * self.key.len() + self.value.as_ref().map_or(0, Bytes::len)
    }
}
