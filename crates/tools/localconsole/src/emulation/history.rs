//! The methods that read one key at past revisions: `History` and `Decode`.
//!
//! Never:      watches from an old revision, for which Go's etcd loads all later changes of all keys.

use std::time::{Duration, Instant};

use bytes::Bytes;
use etch_client::etcdserverpb::request_op::Request;
use etch_client::etcdserverpb::{RangeRequest, RequestOp, TxnRequest};
use etch_client::response_op::Response;
use etch_client::{Client, Status};
use kubernetes::Stored;
use proto::etch as pb;

use super::{Store, TXN_OPS_MAX};
use crate::Result;

const CHANGES_MAX: usize = 100;
/// A page ends after this time, or when it has tried this many revisions that lack the key.
const BUDGET: Duration = Duration::from_secs(3);
const ABSENT_REVISIONS_MAX: i64 = 5000;

/// Walks back from each value to the one before. A deleted key leaves no such link, so the revisions
/// at which it is absent are tried one by one.
pub(super) async fn history(
    store: &Store,
    request: pb::HistoryRequest,
) -> Result<pb::HistoryResponse> {
    let (client, key) = (&store.client, &request.key);
    let current = store.revision;
    let oldest = oldest_revision(client, key, current).await?;
    let mut at = if request.before > 0 { current.min(request.before - 1) } else { current };
    let (began, mut absent, mut changes) = (Instant::now(), 0, Vec::new());
    while at >= oldest {
        if changes.len() == CHANGES_MAX
            || absent >= ABSENT_REVISIONS_MAX
            || began.elapsed() > BUDGET
        {
            return Ok(pb::HistoryResponse { changes, next: at + 1 });
        }
        if let Some(pair) = client.range(lookup(key, at)).await?.kvs.first() {
            let revision = pair.mod_revision.max(oldest);
            changes.push(pb::KeyChange {
                revision,
                is_delete: false,
                is_compacted: pair.mod_revision < oldest,
                is_uncertain: false,
            });
            at = revision - 1;
        } else if at == oldest {
            break;
        } else {
            let (revision, exists) = look_back(client, key, at, oldest).await?;
            if exists {
                changes.push(pb::KeyChange {
                    revision: revision + 1,
                    is_delete: true,
                    is_compacted: false,
                    is_uncertain: false,
                });
            }
            absent += at - revision;
            at = revision;
        }
    }
    Ok(pb::HistoryResponse { changes, next: 0 })
}

/// Probes as many revisions before `at` as fit in one transaction. Returns `(revision, true)` for
/// the newest one that has the key, or else `(oldest probed, false)`.
async fn look_back(client: &Client, key: &Bytes, at: i64, oldest: i64) -> Result<(i64, bool)> {
    let mut count = TXN_OPS_MAX.min(at - oldest);
    loop {
        let revisions = (at - count..at).rev();
        let operation = |revision| RequestOp {
            request: Some(Request::RequestRange(RangeRequest {
                count_only: true,
                ..lookup(key, revision)
            })),
        };
        let success = revisions.clone().map(operation).collect();
        match client.txn(TxnRequest { success, ..TxnRequest::default() }).await {
            Err(error) if error.is_too_large() && count > 1 => count /= 2,
            response => {
                let found = revisions.zip(response?.responses).find(
                    |(_, it)| matches!(&it.response, Some(Response::Range(range)) if range.count > 0),
                );
                return Ok(found.map_or((at - count, false), |(revision, _)| (revision, true)));
            }
        }
    }
}

/// Finds the oldest revision that is not compacted, by bisection.
async fn oldest_revision(client: &Client, key: &Bytes, current: i64) -> Result<i64> {
    let (mut compacted, mut readable, mut tried) = (0, current.max(1), 1);
    while tried > compacted {
        match client.range(RangeRequest { count_only: true, ..lookup(key, tried) }).await {
            Ok(_) => readable = tried,
            Err(error) if error.is_compacted() => compacted = tried,
            Err(error) => return Err(error),
        }
        tried = i64::midpoint(compacted, readable);
    }
    Ok(readable)
}

/// Past revisions do not change, so reading them needs no quorum.
fn lookup(key: &Bytes, revision: i64) -> RangeRequest {
    RangeRequest {
        key: key.clone(),
        revision,
        keys_only: true,
        serializable: true,
        ..RangeRequest::default()
    }
}

pub(super) async fn decode(
    store: &Store,
    request: pb::DecodeRequest,
) -> Result<pb::DecodeResponse> {
    let pb::DecodeRequest { key, revision } = request;
    let range = RangeRequest { key, revision, serializable: true, ..Default::default() };
    let pair = store.client.range(range).await?.kvs.pop();
    let pair = pair.ok_or_else(|| Status::invalid_argument("etcdserver: key not found"))?;
    let mut response = pb::DecodeResponse::default();
    match kubernetes::read(&pair.value) {
        Stored::Object(object) => response.yaml = kubernetes::yaml(&object),
        Stored::Encrypted { provider, key } => {
            response.encrypted_with = format!("{provider}:{key}")
        }
        Stored::Damaged(reason) => reason.clone_into(&mut response.damage),
        Stored::Text(_) | Stored::Bytes => {}
    }
    Ok(response)
}
