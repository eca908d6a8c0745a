//! Unusually deep and unusually slow transactions in a mixed cluster.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use e2e::membership::move_leader;
use e2e::{Client, Program, SetAtEnd, TIMEOUT, eventually};
use prost::Message as _;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{PutRequest, RangeRequest, RequestOp, TxnRequest, range_request};

use super::{STEADY_LEADER, assert_equal_hashes, start_with};

#[test]
fn a_deeply_nested_transaction_from_go_is_applied() {
    let options = [STEADY_LEADER, ("max-txn-ops", "256")];
    let cluster = start_with("release-deep", &[Program::Ours, Program::GoEtcd351], &options);
    let nested = (1..256).fold(put("deep"), |inner, _| Request::RequestTxn(txn([inner])));
    assert!(send(&cluster.connect(1), &txn([nested])));
    let members = cluster.connect_all();
    assert_eq!(members[0].get("deep"), "v");
    assert_equal_hashes(&members);
}

/// Next to Go 3.7 the leader inspects forwarded proposals. That must not wait for apply.
#[test]
fn a_slow_transaction_does_not_depose_the_leader() {
    /// Longer than any randomized election timeout.
    const SLOW: Duration = Duration::from_millis(6500);
    let programs = [Program::Ours, Program::Ours, Program::GoEtcd37];
    let cluster =
        start_with("release-slow", &programs, &[STEADY_LEADER, ("max-txn-ops", "100000")]);
    let members = cluster.connect_all();
    let leader = cluster.connect(0).with_timeout(TIMEOUT);
    for batch in 0..10 {
        assert!(send(&leader, &txn((0..1000).map(|key| put(&format!("k/{batch}/{key}"))))));
    }
    move_leader(&members, 0);
    let term = members[0].status()["raftTerm"].take();
    let go = cluster.connect(2).with_timeout(Duration::from_millis(200));
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _stop = SetAtEnd(&is_done);
        scope.spawn(|| {
            eventually("the slow transaction", 5 * TIMEOUT, || {
                send(&go, &txn([put("forwarded")]));
                is_done.load(Ordering::Relaxed).then_some(())
            });
        });
        // The speed of machines and builds varies, so the transaction grows until it is slow.
        let is_slow = |scans| {
            let began = Instant::now();
            send(&leader, &txn(std::iter::repeat_n(scan(), scans).chain([put("slow")])));
            began.elapsed() >= SLOW
        };
        assert!((4..=16).any(|exponent| is_slow(1 << exponent)), "no transaction was slow");
    });
    assert_eq!(members[2].status()["raftTerm"], term);
}

/// Returns whether the transaction was acknowledged.
fn send(client: &Client, txn: &TxnRequest) -> bool {
    client.unary_bytes("/etcdserverpb.KV/Txn", &[], txn.encode_to_vec().into()).is_ok()
}

fn txn(requests: impl IntoIterator<Item = Request>) -> TxnRequest {
    let success = requests.into_iter().map(|it| RequestOp { request: Some(it) }).collect();
    TxnRequest { success, ..Default::default() }
}

fn put(key: &str) -> Request {
    let key = key.to_owned().into();
    Request::RequestPut(PutRequest { key, value: "v".into(), ..Default::default() })
}

/// Reads all keys and returns one.
fn scan() -> Request {
    Request::RequestRange(RangeRequest {
        key: "k".into(),
        range_end: "l".into(),
        limit: 1,
        sort_target: range_request::SortTarget::Value.into(),
        sort_order: range_request::SortOrder::Descend.into(),
        ..Default::default()
    })
}
