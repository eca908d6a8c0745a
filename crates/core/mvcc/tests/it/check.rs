//! Tests of the static checks.

use bytes::Bytes;
use mvcc::{check_delete, check_put, check_range, check_txn};
use prost::Message as _;
use proto::entry::{EntryPayload, decode_payload};
use proto::etcdserverpb::{
    Compare, InternalRaftRequest, PutRequest, RangeRequest, RequestHeader, RequestOp, TxnRequest,
};
use types::EtcdError::{
    self, DuplicateKey, EmptyKey, InvalidSortOption, KeyNotFound, LeaseProvided, TooManyOps,
    ValueProvided,
};

use types::limits::TXN_DEPTH_MAX;

use crate::rows::{delete, delete_op, put, put_op, range, range_op, success, txn_op};

#[test]
fn range_put_and_delete_requests_are_validated() {
    let sort =
        |order, target| RangeRequest { sort_order: order, sort_target: target, ..range("k", "") };
    assert_eq!(check_range(&range("", "z")), Err(EmptyKey));
    assert_eq!(check_range(&sort(2, 4)), Ok(()));
    assert_eq!(check_range(&sort(3, 0)), Ok(()));
    assert_eq!(check_range(&sort(0, -1)), Err(InvalidSortOption));
    assert_eq!(check_delete(&delete("", "")), Err(EmptyKey));
    assert_eq!(check_delete(&delete("k", "")), Ok(()));
    let keep_value = |value| PutRequest { ignore_value: true, ..put("k", value) };
    let keep_lease = |lease| PutRequest { ignore_lease: true, lease, ..put("k", "v") };
    assert_eq!(check_put(&put("", "v")), Err(EmptyKey));
    assert_eq!(check_put(&keep_value("v")), Err(ValueProvided));
    assert_eq!(check_put(&keep_value("")), Ok(()));
    assert_eq!(check_put(&keep_lease(1)), Err(LeaseProvided));
    assert_eq!(check_put(&keep_lease(0)), Ok(()));
}

#[test]
fn operations_of_a_txn_are_checked_in_order() {
    let compare = |key: &'static str| Compare { key: Bytes::from(key), ..Compare::default() };
    let txn = |compares: &[&'static str], then: &[RequestOp], other: &[RequestOp]| TxnRequest {
        compare: compares.iter().map(|key| compare(key)).collect(),
        success: then.to_vec(),
        failure: other.to_vec(),
    };
    let bad_sort = |mut op: RequestOp| {
        if let Some(proto::etcdserverpb::request_op::Request::RequestRange(range)) = &mut op.request
        {
            range.sort_target = 9;
        }
        op
    };
    let empty = RequestOp { request: None };
    let unsorted = bad_sort(range_op("k", ""));
    let rows = [
        (txn(&["a"], &[put_op("k", "v")], &[range_op("k", "")]), Ok(())),
        (txn(&["a", ""], std::slice::from_ref(&empty), &[]), Err(EmptyKey)),
        (txn(&[], &[empty.clone(), put_op("", "")], &[]), Err(KeyNotFound)),
        (txn(&[], &[put_op("", ""), empty.clone()], &[]), Err(EmptyKey)),
        (txn(&[], &[], std::slice::from_ref(&unsorted)), Err(InvalidSortOption)),
        (txn(&[], &[put_op("", "")], &[unsorted]), Err(EmptyKey)),
        (txn(&[], &[put_op("k", ""), put_op("k", ""), empty.clone()], &[]), Err(KeyNotFound)),
        (txn(&[], &[txn_op(txn(&[""], &[], &[]))], &[]), Err(EmptyKey)),
        (txn(&[], &[], &[txn_op(success(vec![empty]))]), Err(KeyNotFound)),
    ];
    for (txn, expected) in rows {
        assert_eq!(check_txn(&txn, 128), expected, "{txn:?}");
    }
}

#[test]
fn nested_operations_count_towards_the_limit() {
    let ranges = |len| vec![range_op("k", ""); len];
    let nested = |outer: usize, inner| {
        let mut ops = ranges(outer - 1);
        ops.push(txn_op(success(ranges(inner))));
        success(ops)
    };
    assert_eq!(check_txn(&success(ranges(128)), 128), Ok(()));
    assert_eq!(check_txn(&success(ranges(129)), 128), Err(TooManyOps));
    let failure = TxnRequest { failure: ranges(129), ..TxnRequest::default() };
    assert_eq!(check_txn(&failure, 128), Err(TooManyOps));
    let compare = vec![Compare { key: Bytes::from("k"), ..Compare::default() }; 129];
    assert_eq!(check_txn(&TxnRequest { compare, ..failure }, 128), Err(TooManyOps));
    assert_eq!(check_txn(&nested(127, 1), 128), Ok(()));
    assert_eq!(check_txn(&nested(127, 3), 128), Err(TooManyOps));
    assert_eq!(check_txn(&nested(128, 0), 128), Ok(()));
    assert_eq!(check_txn(&nested(128, 1), 128), Err(TooManyOps));
}

/// The log nests each request one level deeper than the client does. Every accepted transaction
/// must still be readable from the log.
#[test]
fn nesting_is_limited_to_what_the_log_can_decode() {
    let nested = |levels: usize| {
        (1..levels).fold(success(vec![put_op("k", "v")]), |txn, _| success(vec![txn_op(txn)]))
    };
    assert_eq!(check_txn(&nested(TXN_DEPTH_MAX + 1), 128), Err(TooManyOps));
    let deepest = nested(TXN_DEPTH_MAX);
    assert_eq!(check_txn(&deepest, 128), Ok(()));
    let header = Some(RequestHeader { id: 1, ..RequestHeader::default() });
    let request =
        InternalRaftRequest { header, txn: Some(deepest), ..InternalRaftRequest::default() };
    let read = decode_payload(&request.encode_to_vec().into());
    assert_eq!(read, Ok(EntryPayload::V3(Box::new(request))));
}

/// Checks one list of operations against etcd's result.
fn check_list(ops: Vec<RequestOp>, expected: Result<(), EtcdError>) {
    assert_eq!(check_txn(&success(ops.clone()), 128), expected, "{ops:?}");
    let failure = TxnRequest { failure: ops, ..TxnRequest::default() };
    assert_eq!(check_txn(&failure, 128), expected);
}

#[test]
fn a_txn_branch_cannot_put_a_key_it_also_puts_or_deletes() {
    let duplicate = Err(DuplicateKey);
    check_list(vec![put_op("k", "1"), put_op("k", "2")], duplicate);
    check_list(vec![put_op("k", "1"), put_op("l", "2")], Ok(()));
    check_list(vec![put_op("k", "1"), delete_op("k", "")], duplicate);
    check_list(vec![delete_op("k", ""), put_op("k", "1")], duplicate);
    check_list(vec![delete_op("a", "k"), put_op("k", "1")], Ok(()));
    check_list(vec![delete_op("a", "k\0"), put_op("k", "1")], duplicate);
    check_list(vec![delete_op("c", "e"), delete_op("a", "c"), put_op("c", "1")], duplicate);
    check_list(vec![delete_op("a", "c"), delete_op("e", "g"), put_op("d", "1")], Ok(()));
    check_list(
        vec![delete_op("c", "d"), delete_op("a", "z"), delete_op("f", "g"), put_op("x", "")],
        duplicate,
    );
    check_list(vec![delete_op("a", "z"), delete_op("b", ""), delete_op("a", "z")], Ok(()));
    check_list(vec![range_op("k", ""), put_op("k", "1"), range_op("k", "")], Ok(()));
    let both = TxnRequest {
        success: vec![put_op("k", "1")],
        failure: vec![put_op("k", "2")],
        ..TxnRequest::default()
    };
    assert_eq!(check_txn(&both, 128), Ok(()));
}

/// When a transaction is checked for keys that are changed twice, a delete of all keys from a given
/// one on counts as an empty range, as in etcd 3.4.23.
#[test]
fn open_ended_deletes_do_not_conflict_with_puts() {
    check_list(vec![put_op("b", "1"), delete_op("a", "\0")], Ok(()));
    check_list(vec![delete_op("b", "\0"), put_op("b", "1")], Ok(()));
    check_list(vec![put_op("z", "1"), delete_op("z", "b")], Ok(()));
}

#[test]
fn duplicate_key_writes_are_detected_across_nested_transactions() {
    let nested = |ops| txn_op(success(ops));
    let branches =
        |then, other| txn_op(TxnRequest { success: then, failure: other, ..TxnRequest::default() });
    let duplicate = Err(DuplicateKey);
    check_list(vec![nested(vec![put_op("k", "")]), put_op("k", "")], duplicate);
    check_list(vec![put_op("k", ""), nested(vec![delete_op("a", "z")])], duplicate);
    check_list(vec![nested(vec![put_op("k", "")]), delete_op("k", "")], duplicate);
    check_list(vec![nested(vec![nested(vec![put_op("k", "")])]), put_op("k", "")], duplicate);
    check_list(vec![branches(vec![put_op("k", "")], vec![put_op("k", "")])], Ok(()));
    check_list(vec![branches(vec![put_op("k", "")], vec![delete_op("k", "")])], Ok(()));
    let put_in_both = branches(vec![put_op("k", "")], vec![put_op("k", "")]);
    check_list(vec![put_in_both.clone(), put_in_both], duplicate);
    let one_each =
        [branches(vec![put_op("k", "")], vec![]), branches(vec![], vec![put_op("k", "")])];
    check_list(one_each.to_vec(), duplicate);
    // The order of nested transactions in a list matters (internals/api-quirks.md).
    let (puts, deletes) = (nested(vec![put_op("k", "")]), nested(vec![delete_op("k", "")]));
    check_list(vec![puts.clone(), deletes.clone()], Ok(()));
    check_list(vec![deletes, puts], duplicate);
}
