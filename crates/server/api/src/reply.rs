//! Converts replies of the v3 store to API messages. Stored key-value pairs are passed on
//! unchanged.

use apply::Response;
use mvcc::{DeleteReply, OpReply, PutReply, RangeReply, TxnReply};
use proto::StoredKeyValue;
use proto::etcdserverpb::response_op::Response as Op;
use proto::etcdserverpb::{
    DeleteRangeResponse, PutResponse, RangeResponse, ResponseHeader, ResponseOp, TxnResponse,
};
use runtime::Handle;
use types::error::GrpcCode;
use types::{Revision, Term};

use crate::error::Error;

/// Creates the header of a response that refers to this revision.
pub(crate) fn header(handle: &Handle, revision: Revision, term: Term) -> ResponseHeader {
    ResponseHeader {
        cluster_id: handle.cluster_id().0,
        member_id: handle.local().0,
        revision: revision.0,
        raft_term: term.0,
    }
}

pub(crate) fn range(header: ResponseHeader, reply: RangeReply) -> RangeResponse {
    RangeResponse {
        header: Some(header),
        kvs: reply.kvs.into_iter().map(StoredKeyValue).collect(),
        more: reply.more,
        count: reply.count,
    }
}

pub(crate) fn put(header: ResponseHeader, reply: PutReply) -> PutResponse {
    PutResponse { header: Some(header), prev_kv: reply.prev_kv.map(StoredKeyValue) }
}

pub(crate) fn delete(header: ResponseHeader, reply: DeleteReply) -> DeleteRangeResponse {
    DeleteRangeResponse {
        header: Some(header),
        deleted: reply.deleted,
        prev_kvs: reply.prev_kvs.into_iter().map(StoredKeyValue).collect(),
    }
}

pub(crate) fn txn(header: ResponseHeader, reply: TxnReply) -> TxnResponse {
    TxnResponse {
        header: Some(header),
        succeeded: reply.succeeded,
        responses: reply.responses.into_iter().map(op).collect(),
    }
}

/// Converts the reply to one operation of a transaction. Its header has only a revision.
fn op(reply: OpReply) -> ResponseOp {
    let response = match reply {
        OpReply::Range(reply) => Op::ResponseRange(range(inner_header(reply.revision), reply)),
        OpReply::Put(reply) => Op::ResponsePut(put(inner_header(reply.revision), reply)),
        OpReply::DeleteRange(reply) => {
            Op::ResponseDeleteRange(delete(inner_header(reply.revision), reply))
        }
        OpReply::Txn(reply) => Op::ResponseTxn(txn(inner_header(reply.revision), reply)),
    };
    ResponseOp { response: Some(response) }
}

fn inner_header(revision: Revision) -> ResponseHeader {
    ResponseHeader { revision: revision.0, ..ResponseHeader::default() }
}

/// The error for a reply whose type does not match the request, which is a server bug.
pub(crate) fn mismatch(response: &Response) -> Error {
    // Only the name of the variant is reported, without the keys and values in it.
    let debug = format!("{response:?}");
    let variant = debug.split('(').next().unwrap_or("");
    Error::new(GrpcCode::Internal, format!("unexpected result of apply: {variant}"))
}
