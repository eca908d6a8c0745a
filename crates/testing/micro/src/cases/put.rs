//! Measures writes: the complete path of a put through a member, and the index alone.

use std::hint::black_box;

use apply::{Reply, Response};
use bytes::Bytes;
use mvcc::{NoHistory, Store};
use prost::Message as _;
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{Compare, InternalRaftRequest, PutRequest, RequestOp, TxnRequest};
use types::LeaseId;

use crate::case::Run;
use crate::input::{self, Cycle, scattered};
use crate::member::Member;

/// Number of keys that the member has before the measurement.
const KEYS: u64 = 10_000;
/// Number of puts that arrive together.
pub(super) const BATCH: u64 = 64;
/// Number of requests that are prepared before the measurement.
const REQUESTS: u64 = 1_024;

fn requests() -> impl Iterator<Item = Bytes> {
    (0..REQUESTS).map(|turn| input::put(scattered(turn, KEYS), turn))
}

/// Puts that arrive one at a time, so that they share no work.
pub(super) fn one_by_one() -> Run {
    let mut member = Member::with_keys(KEYS);
    let mut requests = Cycle::of(requests());
    Box::new(move || assert!(!member.put(requests.next()).is_empty()))
}

/// Puts that arrive together: one message to raft, and one write to the log.
pub(super) fn batch() -> Run {
    let mut member = Member::with_keys(KEYS);
    let requests: Vec<Bytes> = requests().collect();
    let size = usize::try_from(BATCH).expect("a small number");
    let mut batches = Cycle::of(requests.chunks(size).map(<[Bytes]>::to_vec));
    Box::new(move || {
        let batch = batches.next();
        assert_eq!(member.puts(batch).len(), batch.len());
    })
}

/// Puts of keys that are greater than all existing ones. Creating the request is measured too.
pub(super) fn new_key() -> Run {
    let mut member = Member::with_keys(KEYS);
    let mut number = KEYS;
    Box::new(move || {
        number += 1;
        assert!(!member.put(&input::put(number, number)).is_empty());
    })
}

/// A transaction that puts a key if it exists.
pub(super) fn txn() -> Run {
    let mut member = Member::with_keys(KEYS);
    let mut requests = Cycle::of((0..REQUESTS).map(compare_and_put));
    Box::new(move || {
        let request = TxnRequest::decode(requests.next().clone()).expect("the request is whole");
        mvcc::check_txn(&request, 128).expect("and allowed");
        black_box(apply::txn_cost(&request));
        let request = InternalRaftRequest { txn: Some(request), ..InternalRaftRequest::default() };
        let applied = member.propose(vec![request]);
        let Some(Reply::V3(Ok(Response::Txn(reply)))) = &applied[0].reply else {
            panic!("not the reply to a transaction: {applied:?}");
        };
        assert!(reply.succeeded);
        black_box(reply);
    })
}

fn compare_and_put(turn: u64) -> Bytes {
    let key = input::key(scattered(turn, KEYS));
    let compare = Compare {
        result: CompareResult::Greater.into(),
        target: CompareTarget::Create.into(),
        key: key.clone(),
        target_union: Some(TargetUnion::CreateRevision(0)),
        ..Compare::default()
    };
    let put = PutRequest { key, value: input::value(turn), ..PutRequest::default() };
    let put = RequestOp { request: Some(Request::RequestPut(put)) };
    TxnRequest { compare: vec![compare], success: vec![put], failure: Vec::new() }
        .encode_to_vec()
        .into()
}

/// Puts an existing key directly into the store, without raft and the log.
pub(super) fn index_put() -> Run {
    let mut store = Store::new();
    let mut requests = Cycle::of((0..KEYS).map(|number| request(scattered(number, KEYS))));
    for _ in 0..KEYS {
        put(&mut store, requests.next());
    }
    Box::new(move || put(&mut store, requests.next()))
}

/// Puts a new key directly into the store, without raft and the log.
pub(super) fn index_insert() -> Run {
    let mut store = Store::new();
    for number in 0..KEYS {
        put(&mut store, &request(2 * number));
    }
    let mut turn = 0;
    Box::new(move || {
        turn += 1;
        // The first new keys lie between the existing keys, the later ones after them.
        let number = if turn < KEYS { 2 * scattered(turn, KEYS) + 1 } else { 2 * KEYS + turn };
        put(&mut store, &request(number));
    })
}

fn request(number: u64) -> PutRequest {
    PutRequest { key: input::key(number), value: input::value(number), ..PutRequest::default() }
}

fn put(store: &mut Store, request: &PutRequest) {
    let outcome = store.put(request, &|_: LeaseId| false, &NoHistory).expect("no value is read");
    let _ = black_box(outcome);
}
