//! One write of a plan.

use bytes::Bytes;
use etch_client::mvccpb::KeyValue;

/// The put or delete of one key, with the state in which the plan has found that key.
#[derive(Clone, PartialEq, prost::Message)]
pub(in crate::v3) struct Step {
    #[prost(bytes = "bytes", tag = "1")]
    pub(in crate::v3) key: Bytes,
    /// The value to write; `None` to delete the key.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub(in crate::v3) value: Option<Bytes>,
    #[prost(int64, tag = "3")]
    pub(in crate::v3) lease: i64,
    /// The key's mod revision when the plan was made, or 0 if the key did not exist.
    #[prost(int64, tag = "4")]
    pub(in crate::v3) seen: i64,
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
    pub(in crate::v3) fn bytes(&self) -> usize {
        2 * self.key.len() + self.value.as_ref().map_or(0, Bytes::len)
    }
}
