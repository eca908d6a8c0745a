//! Responses that contain keys and values. The server has other types for them, which keep each
//! key-value pair encoded as it is stored; a client needs the decoded fields.
//!
//! Source:     etcd's v3 API.

use super::etcdserverpb::ResponseHeader;
use super::mvccpb::{KeyValue, event::EventType};

/// Response to a range request.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RangeResponse {
    /// IDs of the cluster and the member, revision, and raft term.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The key-value pairs; empty if only the count was requested.
    #[prost(message, repeated, tag = "2")]
    pub kvs: Vec<KeyValue>,
    /// Whether the range contains more keys than the limit allowed the server to return.
    #[prost(bool, tag = "3")]
    pub more: bool,
    /// Number of keys in the range.
    #[prost(int64, tag = "4")]
    pub count: i64,
}

/// Response to a put.
#[derive(Clone, PartialEq, prost::Message)]
pub struct PutResponse {
    /// IDs of the cluster and the member, revision, and raft term.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The previous key-value pair, if it was requested.
    #[prost(message, optional, tag = "2")]
    pub prev_kv: Option<KeyValue>,
}

/// Response to a deletion.
#[derive(Clone, PartialEq, prost::Message)]
pub struct DeleteRangeResponse {
    /// IDs of the cluster and the member, revision, and raft term.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// Number of deleted keys.
    #[prost(int64, tag = "2")]
    pub deleted: i64,
    /// The deleted key-value pairs, if they were requested.
    #[prost(message, repeated, tag = "3")]
    pub prev_kvs: Vec<KeyValue>,
}

/// Response to a transaction.
#[derive(Clone, PartialEq, prost::Message)]
pub struct TxnResponse {
    /// IDs of the cluster and the member, revision, and raft term.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// Whether all comparisons succeeded.
    #[prost(bool, tag = "2")]
    pub succeeded: bool,
    /// One response for each operation that was executed.
    #[prost(message, repeated, tag = "3")]
    pub responses: Vec<ResponseOp>,
}

/// Response to one operation of a transaction.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ResponseOp {
    /// The response. Its type depends on the operation.
    #[prost(oneof = "response_op::Response", tags = "1, 2, 3, 4")]
    pub response: Option<response_op::Response>,
}

/// The types of responses in a transaction.
pub mod response_op {
    /// The response to an operation, with the type of that operation.
    #[derive(Clone, PartialEq, prost::Oneof)]
    pub enum Response {
        /// Response to a range request.
        #[prost(message, tag = "1")]
        Range(super::RangeResponse),
        /// Response to a put.
        #[prost(message, tag = "2")]
        Put(super::PutResponse),
        /// Response to a deletion.
        #[prost(message, tag = "3")]
        DeleteRange(super::DeleteRangeResponse),
        /// Response to a nested transaction.
        #[prost(message, tag = "4")]
        Txn(super::TxnResponse),
    }
}

/// A change of a key.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Event {
    /// Whether the key was written or deleted.
    #[prost(enumeration = "EventType", tag = "1")]
    pub r#type: i32,
    /// The key-value pair after the change. For a deleted key, only the key and the revision are
    /// set.
    #[prost(message, optional, tag = "2")]
    pub kv: Option<KeyValue>,
    /// The key-value pair before the change, if it was requested.
    #[prost(message, optional, tag = "3")]
    pub prev_kv: Option<KeyValue>,
}

/// A message about a watch: it contains events, reports the progress, or says that the watch was created or cancelled.
#[derive(Clone, PartialEq, prost::Message)]
pub struct WatchResponse {
    /// IDs of the cluster and the member, revision, and raft term.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// ID of the watch on its stream.
    #[prost(int64, tag = "2")]
    pub watch_id: i64,
    /// Whether the watch was just created.
    #[prost(bool, tag = "3")]
    pub created: bool,
    /// Whether the watch was cancelled.
    #[prost(bool, tag = "4")]
    pub canceled: bool,
    /// If the requested start revision is compacted, the oldest revision from which a watch can start.
    #[prost(int64, tag = "5")]
    pub compact_revision: i64,
    /// The reason why the watch was cancelled.
    #[prost(string, tag = "6")]
    pub cancel_reason: String,
    /// Whether the next response continues this response, because the events were too large for one message.
    #[prost(bool, tag = "7")]
    pub fragment: bool,
    /// The events, in the order of their revisions.
    #[prost(message, repeated, tag = "11")]
    pub events: Vec<Event>,
}

impl WatchResponse {
    /// Whether this response only reports the progress of the watch.
    #[must_use]
    pub fn is_progress(&self) -> bool {
        self.events.is_empty() && !self.created && !self.canceled && self.compact_revision == 0
    }
}
