//! Recognises a database file that was put beside the WAL of another history.
//!
//! A cluster that was bootstrapped again has the same IDs, indexes and terms, and Go's files have no
//! history mark. So the file's newest put is looked up in the log.

use proto::entry::{EntryPayload, decode_payload};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{InternalRaftRequest, PutRequest, TxnRequest};
use proto::mvccpb::KeyValue;
use types::LogIndex;

use crate::past::Past;

/// Whether the log up to `index` should have the put that wrote `newest`, but does not.
pub(super) fn lacks_put(past: &Past, index: LogIndex, newest: &KeyValue) -> bool {
    let applied = past.entries.iter().take_while(|entry| entry.index <= index.0);
    let requests = applied.filter_map(|entry| match decode_payload(&entry.data) {
        Ok(EntryPayload::V3(request)) => Some(request),
        _ => None,
    });

    // The put may be older than the snapshot with which the log begins, unless the log has a later
    // one. A transaction is no such proof, because its comparison may have failed.
    let mut must_have_put = past.snapshot.is_none();
    for request in requests {
        if may_have_written(&request, newest) {
            return false;
        }
        must_have_put |= request.put.as_ref().is_some_and(cannot_fail);
    }
    must_have_put
}

fn cannot_fail(put: &PutRequest) -> bool {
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
