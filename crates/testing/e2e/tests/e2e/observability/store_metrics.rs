//! Compares the metrics of our server with those of Go's server after the same requests.

use std::collections::BTreeMap;

use e2e::v3::typed::with_key;
use e2e::{Etcd, Program, Sandbox, TIMEOUT, eventually, metrics};
use proto::etcdserverpb::{CompactionRequest, CompactionResponse, DeleteRangeRequest};

/// Metrics of the store that dashboards and alerts use. The list contains only metrics whose values
/// depend on nothing but the requests.
const NAMES: &[&str] = &[
    "etcd_debugging_mvcc_compact_revision",
    "etcd_debugging_mvcc_current_revision",
    "etcd_debugging_mvcc_events_total",
    "etcd_debugging_mvcc_keys_total",
    "etcd_debugging_mvcc_slow_watcher_total",
    "etcd_debugging_mvcc_total_put_size_in_bytes",
    "etcd_debugging_mvcc_watch_stream_total",
    "etcd_debugging_mvcc_watcher_total",
    "etcd_mvcc_delete_total",
    "etcd_mvcc_put_total",
    "etcd_mvcc_txn_total",
    "etcd_server_has_leader",
    "etcd_server_is_leader",
    "etcd_server_is_learner",
    "etcd_server_quota_backend_bytes",
];

/// Reads the values of the compared metrics. `None` means that the server does not have a metric.
fn numbers(etcd: &Etcd) -> BTreeMap<&'static str, Option<f64>> {
    let text = metrics::page(etcd.client());
    let value = |name: &str| {
        let line = text.lines().find(|line| line.split(' ').next() == Some(name));
        // Large values of metrics may have an exponent, so each value is parsed as a float.
        line.and_then(|line| line.split(' ').nth(1)?.parse().ok())
    };
    NAMES.iter().map(|name| (*name, value(name))).collect()
}

/// Puts five keys, deletes three of them, and puts one of the deleted keys again.
fn load(etcd: &Etcd) {
    let client = etcd.connect();
    let put = |key: &str| {
        client.put(key, "v");
    };
    ["a", "b", "c", "d", "e", "a"].into_iter().for_each(put);
    let delete =
        DeleteRangeRequest { key: "a".into(), range_end: "d".into(), ..Default::default() };
    client.delete(&delete).expect("delete");
    put("b");
    client.range(&with_key("a")).expect("range");
}

fn compact(etcd: &Etcd) {
    let request = CompactionRequest { revision: 8, physical: true };
    let _: CompactionResponse =
        etcd.connect().unary("/etcdserverpb.KV/Compact", &request).expect("compact");
}

#[test]
fn store_metrics_match_those_of_a_go_server() {
    let sandbox = Sandbox::new("figures");
    let [mut go, mut ours] = [Program::GoEtcd351, Program::Ours].map(|program| {
        let name = format!("{program:?}").to_lowercase();
        sandbox.member(program, &name).start()
    });
    let same = |moment: &str, go: &Etcd, ours: &Etcd| {
        // Both servers update some metrics slightly after the response to a request.
        let mut last = Default::default();
        let found = e2e::until(TIMEOUT, || {
            last = (numbers(go), numbers(ours));
            (last.0 == last.1).then_some(())
        });
        assert_eq!(last.0, last.1, "{moment}");
        assert_eq!(found, Some(()));
    };
    same("at first", &go, &ours);
    for server in [&go, &ours] {
        load(server);
    }
    same("after puts and deletes", &go, &ours);
    assert_eq!(numbers(&ours)["etcd_debugging_mvcc_keys_total"], Some(3.0));
    for server in [&go, &ours] {
        compact(server);
    }
    same("after a compaction", &go, &ours);
    for server in [&mut go, &mut ours] {
        server.terminate();
        server.restart();
    }
    eventually("both healthy", TIMEOUT, || (go.is_healthy() && ours.is_healthy()).then_some(()));
    same("after a restart", &go, &ours);
}
