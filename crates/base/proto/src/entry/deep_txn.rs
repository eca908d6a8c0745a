//! Decodes transactions that exceed prost's fixed limit of 100 nested messages.
//!
//! etch refuses such requests, but a Go member proposes them, and every member must apply what is
//! committed.

use bytes::Bytes;
use prost::Message;
use prost::encoding::{self, DecodeContext};

use crate::etcdserverpb::request_op::Request;
use crate::etcdserverpb::{InternalRaftRequest, RequestOp, TxnRequest};

/// Maximum depth of nested transactions; it protects the stack. With the default `--max-txn-ops`,
/// Go accepts 129 levels.
const DEPTH_MAX: usize = 256;

const REQUEST_TXN: u32 = 6;
const TXN_SUCCESS: u32 = 2;
const TXN_FAILURE: u32 = 3;
const OP_TXN: u32 = 4;

/// Returns `None` if the request is malformed or nested deeper than [`DEPTH_MAX`].
#[cold]
pub(super) fn decode(data: Bytes) -> Option<Box<InternalRaftRequest>> {
    let mut request = Box::<InternalRaftRequest>::default();
    for (_, txn) in merge_except(&mut request, data, &[REQUEST_TXN])? {
        request.txn = Some(decode_txn(txn, DEPTH_MAX)?);
    }
    Some(request)
}

fn decode_txn(data: Bytes, levels: usize) -> Option<TxnRequest> {
    let levels = levels.checked_sub(1)?;
    let mut txn = TxnRequest::default();
    for (field, data) in merge_except(&mut txn, data, &[TXN_SUCCESS, TXN_FAILURE])? {
        let mut op = RequestOp::default();
        for (_, nested) in merge_except(&mut op, data, &[OP_TXN])? {
            op.request = Some(Request::RequestTxn(decode_txn(nested, levels)?));
        }
        let branch = if field == TXN_SUCCESS { &mut txn.success } else { &mut txn.failure };
        branch.push(op);
    }
    Some(txn)
}

/// Decodes `data` into `message`, except for the `skipped` fields, which it returns still encoded.
fn merge_except(
    message: &mut impl Message,
    mut data: Bytes,
    skipped: &[u32],
) -> Option<Vec<(u32, Bytes)>> {
    let mut encoded = Vec::new();
    while !data.is_empty() {
        let (field, wire_type) = encoding::decode_key(&mut data).ok()?;
        let context = DecodeContext::default();
        if skipped.contains(&field) {
            let mut content = Bytes::new();
            encoding::bytes::merge(wire_type, &mut content, &mut data, context).ok()?;
            encoded.push((field, content));
        } else {
            message.merge_field(field, wire_type, &mut data, context).ok()?;
        }
    }
    Some(encoded)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::{EntryPayload, decode_payload};
    use crate::etcdserverpb::{Compare, PutRequest};

    fn nested(depth: usize) -> InternalRaftRequest {
        let ops = |request| vec![RequestOp { request: Some(request) }];
        let txn = (1..depth).fold(TxnRequest::default(), |inner, level| {
            let mut branches =
                [Request::RequestTxn(inner), Request::RequestPut(PutRequest::default())];
            branches.rotate_left(level % 2);
            let [success, failure] = branches.map(ops);
            TxnRequest { compare: vec![Compare::default()], success, failure }
        });
        InternalRaftRequest { id: 7, txn: Some(txn), ..Default::default() }
    }

    #[test]
    fn transactions_are_decoded_up_to_the_maximum_depth() {
        for request in [49, 51, DEPTH_MAX].map(nested) {
            let data = Bytes::from(request.encode_to_vec());
            assert_eq!(decode_payload(&data), Ok(EntryPayload::V3(request.into())));
            assert!(decode_payload(&data.slice(..data.len() - 1)).is_err());
        }
        assert!(decode_payload(&nested(DEPTH_MAX + 1).encode_to_vec().into()).is_err());
    }
}
