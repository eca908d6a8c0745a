//! The requests of simulated clients with their encoding, and the responses to them.
//!
//! Owns:       the types for requests and answers, and the encoding of requests as log entries.
//! Uses:       `proto`, and `apply` for the replies of members.
//! Never:      keeps state.
//! Invariants: every written value is unique, so the value in a response shows which write the
//!             client has read.

mod users;

use apply::{Reply, Response};
use bytes::Bytes;
use mvcc::kv::{KvView, Pair};
use mvcc::{History, OpReply, Store};
use prost::Message as _;
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request as OpRequest;
use proto::etcdserverpb::{
    CompactionRequest, Compare, DeleteRangeRequest, InternalRaftRequest, LeaseGrantRequest,
    LeaseRevokeRequest, PutRequest, RangeRequest, RequestHeader, RequestOp, TxnRequest,
};
use proto::v2_request::V2Request;
use types::{EtcdError, RequestId};

pub(crate) use users::{AuthChange, USER};

/// TTL in seconds of leases that must not expire. It is longer than any simulation run.
const LEASE_TTL: i64 = 100_000;
/// Leases with this ID or a higher one have a short TTL, so that they expire during a run.
pub(crate) const SHORT_LEASES: i64 = 1_000_000_000;
/// From this ID on, the TTL is just long enough for checkpoints.
pub(crate) const CHECKPOINTED_LEASES: i64 = 2_000_000_000;
/// From this ID on, leases are renewed on streams.
pub(crate) const STREAMED_LEASES: i64 = 3_000_000_000;
/// The keys of the clients that contend for the lock.
pub(crate) const LOCK_KEYS: std::ops::Range<u8> = 100..103;
/// It sorts before the other keys, so that no watcher sees the lock.
pub(crate) const LOCK_NAME: &str = "a-lock";

/// Returns the TTL of a lease in seconds.
pub(crate) fn lease_ttl(lease: i64) -> i64 {
    match lease {
        ..SHORT_LEASES => LEASE_TTL,
        SHORT_LEASES..CHECKPOINTED_LEASES => 1 + lease % 2,
        CHECKPOINTED_LEASES..STREAMED_LEASES => 14,
        STREAMED_LEASES.. => 30,
    }
}

/// A request of a simulated client. Keys are small numbers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Request {
    Put {
        key: u8,
        value: String,
        lease: i64,
    },
    Delete {
        key: u8,
    },
    /// Compare-and-swap: writes `value` if the current value of the key is `expected`, and
    /// otherwise reads the key.
    Swap {
        key: u8,
        expected: String,
        value: String,
    },
    /// A transaction that reads the key at the revision `at`, and writes it.
    ReadAndPut {
        key: u8,
        at: i64,
        value: String,
    },
    /// The holder of the lock writes key 0. If `is_fenced`, the write happens only if the key
    /// `lock` is still the one that was created at the revision `token`.
    LockedPut {
        lock: u8,
        token: i64,
        is_fenced: bool,
        value: String,
    },
    /// Waits until a key is the first in the queue of the lock.
    AwaitLock {
        key: u8,
    },
    Auth(AuthChange),
    /// A write to `key` by a user other than root.
    AsUser {
        key: u8,
        request: Box<Self>,
    },
    /// A read by that user.
    UserRead {
        key: u8,
        is_serializable: bool,
    },
    Defragment,
    Renew {
        lease: i64,
    },
    /// Reads a key at a past revision.
    ReadAt {
        key: u8,
        at: i64,
    },
    /// Saves the database, and reads a key from the saved file.
    BackupRead {
        key: u8,
    },
    Compact {
        revision: i64,
    },
    Grant {
        lease: i64,
    },
    Revoke {
        lease: i64,
    },
    V2Set {
        key: u8,
        value: String,
    },
    V2Swap {
        key: u8,
        expected: String,
        value: String,
    },
    V2Delete {
        key: u8,
    },
    /// Writes a v2 node with a TTL. Clients never read this node.
    V2Fading {
        key: u8,
        expiration: i64,
    },
    Read {
        key: u8,
    },
    /// Reads a key from the state of the member that receives the request. The value may be
    /// outdated.
    SerializableRead {
        key: u8,
    },
    V2Read {
        key: u8,
    },
}

/// The response that a simulated client receives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ClientResponse {
    Put {
        revision: i64,
    },
    Deleted {
        revision: i64,
        count: i64,
    },
    Swapped {
        revision: i64,
        seen: Option<Option<String>>,
    },
    ReadAndPut {
        revision: i64,
        seen: Option<String>,
    },
    /// At `revision`, the client held the lock with a key that was created at `token`.
    Locked {
        revision: i64,
        token: i64,
    },
    Done,
    Compacted,
    Granted,
    Revoked,
    V2 {
        index: u64,
        previous: Option<String>,
    },
    V2Failed {
        code: u16,
        index: u64,
    },
    Read {
        revision: i64,
        value: Option<String>,
    },
    V2Read {
        index: u64,
        value: Option<String>,
    },
    Failed(EtcdError),
    /// A response of a type that does not fit the request.
    Strange,
}

impl Request {
    /// Returns the request encoded as a log entry. The result is empty for reads, which are not in
    /// the log.
    pub(crate) fn encode(&self, id: RequestId) -> Bytes {
        match self.to_v2() {
            Some(request) => V2Request { id: id.0, ..request }.encode(),
            None => {
                let user = if let Self::AsUser { .. } = self { USER } else { users::ROOT };
                let header = Some(RequestHeader {
                    id: id.0,
                    username: user.into(),
                    auth_revision: u64::MAX,
                });
                InternalRaftRequest { header, ..self.to_v3(id) }.encode_to_vec().into()
            }
        }
    }

    fn to_v3(&self, id: RequestId) -> InternalRaftRequest {
        let mut request = InternalRaftRequest::default();
        match self {
            Self::Put { key, value, lease } => request.put = Some(put(*key, value, *lease)),
            Self::Delete { key } => {
                // Rotates through the forms of delete that a member may execute in steps.
                let (key, prev_kv) = (v3_key(*key), !id.0.is_multiple_of(3));
                let delete = DeleteRangeRequest { key, prev_kv, ..DeleteRangeRequest::default() };
                if id.0 % 3 == 2 {
                    let delete = RequestOp { request: Some(OpRequest::RequestDeleteRange(delete)) };
                    request.txn = Some(TxnRequest { success: vec![delete], ..Default::default() });
                } else {
                    request.delete_range = Some(delete);
                }
            }
            Self::Swap { key, expected, value } => {
                let expected = TargetUnion::Value(Bytes::copy_from_slice(expected.as_bytes()));
                let compare = equal(*key, CompareTarget::Value, expected);
                request.txn = Some(put_if(Some(compare), *key, value));
            }
            Self::LockedPut { lock, token, is_fenced, value } => {
                let fence =
                    equal(*lock, CompareTarget::Create, TargetUnion::CreateRevision(*token));
                request.txn = Some(put_if(is_fenced.then_some(fence), 0, value));
            }
            Self::ReadAndPut { key, at, value } => {
                let read = OpRequest::RequestRange(RangeRequest { revision: *at, ..range(*key) });
                let txn = request.txn.insert(put_if(None, *key, value));
                txn.success.insert(0, RequestOp { request: Some(read) });
            }
            Self::Auth(change) => return change.to_request(),
            Self::AsUser { request, .. } => return request.to_v3(id),
            Self::Compact { revision } => {
                request.compaction =
                    Some(CompactionRequest { revision: *revision, physical: false });
            }
            Self::Grant { lease } => {
                request.lease_grant =
                    Some(LeaseGrantRequest { ttl: lease_ttl(*lease), id: *lease });
            }
            Self::Revoke { lease } => {
                request.lease_revoke = Some(LeaseRevokeRequest { id: *lease });
            }
            _ => {}
        }
        request
    }

    fn to_v2(&self) -> Option<V2Request> {
        let base = |method: &str, path: String| V2Request {
            method: method.to_owned(),
            path,
            ..V2Request::default()
        };
        Some(match self {
            Self::V2Set { key, value } => {
                V2Request { val: value.clone(), ..base("PUT", v2_path(*key)) }
            }
            Self::V2Swap { key, expected, value } => V2Request {
                val: value.clone(),
                prev_value: expected.clone(),
                ..base("PUT", v2_path(*key))
            },
            Self::V2Delete { key } => base("DELETE", v2_path(*key)),
            Self::V2Fading { key, expiration } => V2Request {
                val: if refreshes(*expiration) { String::new() } else { "fading".to_owned() },
                refresh: refreshes(*expiration).then_some(true),
                prev_exist: refreshes(*expiration).then_some(true),
                expiration: *expiration,
                ..base("PUT", format!("/1/fading/{key}"))
            },
            _ => return None,
        })
    }
}

/// Returns whether a write to a v2 node with a TTL changes only the TTL. This is true for every
/// third write.
fn refreshes(expiration: i64) -> bool {
    expiration / 1_000 % 3 == 0
}

pub(crate) fn v3_key(key: u8) -> Bytes {
    let prefix = if LOCK_KEYS.contains(&key) { LOCK_NAME } else { "key" };
    Bytes::from(format!("{prefix}/{key}"))
}

pub(crate) fn v2_path(key: u8) -> String {
    format!("/1/keys/{key}")
}

/// Returns a v3 range request for one key.
pub(crate) fn range(key: u8) -> RangeRequest {
    RangeRequest { key: v3_key(key), ..RangeRequest::default() }
}

fn put(key: u8, value: &str, lease: i64) -> PutRequest {
    PutRequest {
        key: v3_key(key),
        value: Bytes::copy_from_slice(value.as_bytes()),
        lease,
        ..PutRequest::default()
    }
}

fn equal(key: u8, target: CompareTarget, expected: TargetUnion) -> Compare {
    Compare {
        result: CompareResult::Equal.into(),
        target: target.into(),
        key: v3_key(key),
        range_end: Bytes::new(),
        target_union: Some(expected),
    }
}

/// Returns a transaction that writes a key if the condition holds, and otherwise reads it.
fn put_if(compare: Option<Compare>, key: u8, value: &str) -> TxnRequest {
    let op = |request| RequestOp { request: Some(request) };
    TxnRequest {
        compare: compare.into_iter().collect(),
        success: vec![op(OpRequest::RequestPut(put(key, value, 0)))],
        failure: vec![op(OpRequest::RequestRange(range(key)))],
    }
}

/// Returns the value of the first key-value pair, if there is one.
pub(crate) fn value_of(kvs: &[Pair]) -> Option<String> {
    let view = KvView::parse(kvs.first()?).ok()?;
    Some(String::from_utf8_lossy(view.value).into_owned())
}

/// Returns the value of a v2 node, if it has one.
pub(crate) fn text_of(node: &v2store::NodeView) -> Option<String> {
    node.value.as_deref().map(str::to_owned)
}

/// Converts the reply of a member to a response for a client, with the pairs that it has left unread.
pub(crate) fn response_of(reply: &Reply, store: &Store, rows: &dyn History) -> ClientResponse {
    match reply {
        Reply::V3(Ok(Response::Unread(unread))) => match unread.clone().read_at_once(store, rows) {
            Ok(Ok(reply)) => v3_response(&reply.into()),
            // A snapshot has replaced the rows, or the disk has failed.
            Ok(Err(_)) | Err(_) => ClientResponse::Failed(EtcdError::Timeout),
        },
        Reply::V3(Ok(response)) => v3_response(response),
        Reply::V3(Err(error)) => ClientResponse::Failed(*error),
        Reply::V2(Ok(event)) => ClientResponse::V2 {
            index: event.node.modified_index,
            previous: event.prev_node.as_ref().and_then(text_of),
        },
        Reply::V2(Err(error)) => {
            ClientResponse::V2Failed { code: error.code.number(), index: error.index }
        }
        Reply::Members(_) => ClientResponse::Strange,
    }
}

fn v3_response(response: &Response) -> ClientResponse {
    match response {
        Response::Put(reply) => ClientResponse::Put { revision: reply.revision.0 },
        Response::DeleteRange(reply) => {
            ClientResponse::Deleted { revision: reply.revision.0, count: reply.deleted }
        }
        Response::Txn(reply) => {
            let seen = match reply.responses.as_slice() {
                [OpReply::Put(_)] if reply.succeeded => None,
                [OpReply::Range(range)] if !reply.succeeded => Some(value_of(&range.kvs)),
                [OpReply::Range(range), OpReply::Put(_)] => {
                    return ClientResponse::ReadAndPut {
                        revision: reply.revision.0,
                        seen: value_of(&range.kvs),
                    };
                }
                [OpReply::DeleteRange(delete)]
                    if usize::try_from(delete.deleted) == Ok(delete.prev_kvs.len()) =>
                {
                    return ClientResponse::Deleted {
                        revision: reply.revision.0,
                        count: delete.deleted,
                    };
                }
                _ => return ClientResponse::Strange,
            };
            ClientResponse::Swapped { revision: reply.revision.0, seen }
        }
        Response::Empty => ClientResponse::Done,
        Response::Compaction => ClientResponse::Compacted,
        Response::LeaseGrant { .. } => ClientResponse::Granted,
        Response::LeaseRevoke => ClientResponse::Revoked,
        _ => ClientResponse::Strange,
    }
}
