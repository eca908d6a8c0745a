//! The common calls of the v3 API, with typed requests and responses.

#![expect(clippy::missing_errors_doc, reason = "all calls fail as `Client::unary` does")]

use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use proto::StoredKeyValue;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest,
    PutResponse, RangeRequest, RangeResponse, RequestOp, ResponseHeader, TxnRequest, TxnResponse,
    WatchCreateRequest, WatchRequest, WatchResponse, request_op,
};
use proto::mvccpb::KeyValue;

use crate::Client;
use crate::v3::{CallError, Received, Stream};

/// The path of the watch stream.
pub const WATCH: &str = "/etcdserverpb.Watch/Watch";
/// The path of the stream of lease renewals.
pub const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
/// The path of `Put`.
pub const PUT: &str = "/etcdserverpb.KV/Put";
/// Maximum number of operations in a transaction.
pub const TXN_OPS: usize = 128;

impl Client {
    /// Puts a key, which must succeed. Returns the revision of the write.
    #[track_caller]
    pub fn put(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> i64 {
        self.try_put(key, value).expect("put")
    }

    /// Puts a key. Returns the revision of the write.
    pub fn try_put(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
    ) -> Result<i64, CallError> {
        let [key, value] = [key.as_ref(), value.as_ref()].map(Bytes::copy_from_slice);
        let request = PutRequest { key, value, ..PutRequest::default() };
        Ok(revision(&self.unary::<PutResponse>(PUT, &request)?.header))
    }

    /// Puts many keys in one transaction. Returns the revision of the transaction.
    pub fn put_all(&self, puts: Vec<PutRequest>) -> Result<i64, CallError> {
        let op = |put| RequestOp { request: Some(request_op::Request::RequestPut(put)) };
        let request =
            TxnRequest { success: puts.into_iter().map(op).collect(), ..TxnRequest::default() };
        Ok(revision(&self.txn(&request)?.header))
    }

    /// Returns the value of a key, or an empty string if it is missing. The read must succeed.
    #[track_caller]
    pub fn get(&self, key: &str) -> String {
        let found = self.range(&with_key(key)).expect("get").kvs.first().map(pair);
        String::from_utf8_lossy(&found.unwrap_or_default().value).into_owned()
    }

    /// Reads a range of keys.
    pub fn range(&self, request: &RangeRequest) -> Result<RangeResponse, CallError> {
        self.unary("/etcdserverpb.KV/Range", request)
    }

    /// Returns all key-value pairs with a prefix. The read must succeed.
    #[track_caller]
    pub fn list(&self, prefix: &str) -> Vec<KeyValue> {
        self.range(&with_prefix(prefix)).expect("range").kvs.iter().map(pair).collect()
    }

    /// Counts the keys with a prefix, in a linearizable read.
    pub fn count(&self, prefix: &str) -> Result<i64, CallError> {
        Ok(self.range(&RangeRequest { count_only: true, ..with_prefix(prefix) })?.count)
    }

    /// Returns the current revision, from a linearizable read that must succeed.
    #[track_caller]
    pub fn revision(&self) -> i64 {
        revision(&self.range(&with_key("none")).expect("range").header)
    }

    /// Deletes a range of keys.
    pub fn delete(&self, request: &DeleteRangeRequest) -> Result<DeleteRangeResponse, CallError> {
        self.unary("/etcdserverpb.KV/DeleteRange", request)
    }

    /// Executes a transaction.
    pub fn txn(&self, request: &TxnRequest) -> Result<TxnResponse, CallError> {
        self.unary("/etcdserverpb.KV/Txn", request)
    }

    /// Starts a compaction, without waiting until the old revisions have left the database.
    pub fn compact(&self, revision: i64) -> Result<(), CallError> {
        let request = CompactionRequest { revision, physical: false };
        self.unary::<CompactionResponse>("/etcdserverpb.KV/Compact", &request).map(drop)
    }

    /// Opens a watch stream with one watcher, and waits until the server has created that watcher.
    #[track_caller]
    pub fn watch(
        &self,
        key: impl Into<Bytes>,
        end: impl Into<Bytes>,
        start_revision: i64,
    ) -> Stream {
        let mut stream = self.stream(WATCH, &[]);
        stream.send(&create(key, end, start_revision));
        let created: WatchResponse = stream.next();
        assert!(created.created && !created.canceled, "{created:?}");
        stream
    }
}

/// Returns the request to read one key.
pub fn with_key(key: &str) -> RangeRequest {
    RangeRequest { key: key.to_owned().into(), ..RangeRequest::default() }
}

/// Returns the request to read all keys with a prefix, which may be empty.
pub fn with_prefix(prefix: &str) -> RangeRequest {
    let first = if prefix.is_empty() { "\0" } else { prefix };
    RangeRequest { range_end: prefix_end(prefix.as_bytes()).into(), ..with_key(first) }
}

/// Returns the request to create a watcher of the keys from `key` to `end`.
pub fn create(key: impl Into<Bytes>, end: impl Into<Bytes>, start_revision: i64) -> WatchRequest {
    let create = WatchCreateRequest {
        key: key.into(),
        range_end: end.into(),
        start_revision,
        ..WatchCreateRequest::default()
    };
    WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }
}

/// Reads the next watch response with events, and returns their key-value pairs. Deletions have no
/// value.
#[track_caller]
pub fn events(stream: &mut Stream) -> Vec<KeyValue> {
    let response: WatchResponse = stream.next();
    assert!(!response.canceled && !response.created, "{response:?}");
    response.events.iter().map(|event| pair(event.kv.as_ref().expect("a pair"))).collect()
}

/// Returns the next response on a watch stream, or `None` if no response arrives within `timeout`.
#[track_caller]
pub fn response_within(stream: &mut Stream, timeout: Duration) -> Option<WatchResponse> {
    match stream.receive(timeout) {
        Received::Message(bytes) => Some(WatchResponse::decode(bytes).expect("a response")),
        Received::Timeout => None,
        Received::End(end) => panic!("the stream ended: {end:?}"),
    }
}

/// Decodes a key-value pair of a response.
pub fn pair(stored: &StoredKeyValue) -> KeyValue {
    KeyValue::decode(&stored.0[..]).expect("a pair")
}

/// Returns the revision in the header of a response.
pub fn revision(header: &Option<ResponseHeader>) -> i64 {
    header.as_ref().expect("a header").revision
}

/// Returns the first key after all keys that begin with `prefix`. If no such key exists, returns a
/// zero byte, which stands for the end of all keys.
pub fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < 0xff {
            end.push(last + 1);
            return end;
        }
    }
    vec![0]
}
