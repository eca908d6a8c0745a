//! `doctor` and the console show the share of the quota that the member enforces.

use e2e::v3::json::number;
use e2e::{Cluster, Program, TIMEOUT, eventually, metrics, v2};

const QUOTA_BYTES: u64 = 2_000_000;

#[test]
fn the_v2_history_does_not_count_towards_the_quota() {
    let options = [("quota-backend-bytes", &*QUOTA_BYTES.to_string())];
    let cluster = Cluster::with_options("doctor-quota", &[Program::Ours], &options);
    let (client, address) = (cluster.connect(0), cluster.member(0).client());
    let form = format!("value={}", "v".repeat(50_000));
    for _ in 0..60 {
        v2::put(address, "k", &form);
    }
    let is_over = || (number(&client.status()["dbSizeInUse"]) > QUOTA_BYTES).then_some(());
    eventually("a database beyond the quota", TIMEOUT, is_over);

    client.put("still", "works");
    let report = cluster.etcdctl().ok(&["doctor"]);
    assert!(report.starts_with("healthy"), "{report}");
    let shown = number(&client.ok("etch/members", "{}")["members"][0]["used_bytes"]);
    let exported: u64 = metrics::value(address, "etcd_server_quota_used_bytes");
    assert!(shown.max(exported) < QUOTA_BYTES / 2, "{shown}, {exported}");
}
