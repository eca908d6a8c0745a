//! Recognises a database file that was put beside the WAL of another history.
//!
//! A cluster that was bootstrapped again has the same IDs, indexes and terms, and Go's files have no
//! history mark. So the file's recent puts are looked up in the log.

use proto::entry::{EntryPayload, decode_payload};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{InternalRaftRequest, PutRequest, TxnRequest};
use proto::mvccpb::KeyValue;
use types::LogIndex;

use crate::past::Past;
use crate::rows::RecentPuts;

/// How a log relates to a database file.
pub(super) enum Relation {
    /// Nothing suggests another history.
    Own,
    /// The file lacks the puts of the log. They are from another history, or were all refused.
    Doubtful,
    Foreign,
}

/// Compares the log with a file that ends at `index`, and whose last revisions have these `puts`.
pub(super) fn relate(past: &Past, index: LogIndex, puts: &RecentPuts) -> Relation {
    let applied = past.entries.iter().take_while(|entry| entry.index <= index.0);
    let requests = applied.filter_map(|entry| match decode_payload(&entry.data) {
        Ok(EntryPayload::V3(request)) => Some(request),
        _ => None,
    });

    let mut unlogged = Vec::from_iter(&puts.pairs);
    let mut has_plain_put = false;
    for request in requests {
        unlogged.retain(|pair| !may_have_written(&request, pair));
        has_plain_put |= request.put.as_ref().is_some_and(is_unconditional);
    }

    // A log without a snapshot has every put of its history.
    if past.snapshot.is_none() && !unlogged.is_empty() {
        return Relation::Foreign;
    }

    // The newest put may be older than the snapshot, but only if the later ones were refused, for
    // lack of space or permission.
    let lacks_newest = unlogged.iter().any(|pair| pair.mod_revision == puts.revision.0);
    if lacks_newest && has_plain_put { Relation::Doubtful } else { Relation::Own }
}

fn is_unconditional(put: &PutRequest) -> bool {
    put.lease == 0 && !put.ignore_value && !put.ignore_lease
}

fn may_have_written(request: &InternalRaftRequest, pair: &KeyValue) -> bool {
    request.put.as_ref().is_some_and(|put| is_put_of(put, pair))
        || request.txn.as_ref().is_some_and(|txn| has_put_of(txn, pair))
}

fn has_put_of(txn: &TxnRequest, pair: &KeyValue) -> bool {
    txn.success.iter().chain(&txn.failure).any(|operation| match &operation.request {
        Some(Request::RequestPut(put)) => is_put_of(put, pair),
        Some(Request::RequestTxn(nested)) => has_put_of(nested, pair),
        _ => false,
    })
}

fn is_put_of(put: &PutRequest, pair: &KeyValue) -> bool {
    put.key == pair.key && (put.ignore_value || put.value == pair.value)
}
