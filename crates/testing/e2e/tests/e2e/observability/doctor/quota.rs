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

#[test]
fn unused_space_in_the_pages_of_the_v2_history_does_not_count_either() {
    let mut cluster = Cluster::with_options("doctor-quota", &[Program::Ours], &[]);
    let address = cluster.member(0).client();

    // Events with this value leave about a sixth of each page unused.
    let form = format!("value={}", "v".repeat(640));
    for _ in 0..1_000 {
        v2::put(address, "k", &form);
    }

    // The size is first kept up to date by commits, and then found again by a start.
    for _ in 0..2 {
        let client = cluster.connect(0);
        client.compact(client.put("commit", "now")).expect("a compaction");
        client.ok("maintenance/defragment", "{}");
        let used: u64 = metrics::value(address, "etcd_server_quota_used_bytes");
        assert!(used < 64 << 10, "{used}");

        cluster.member_mut(0).kill9();
        cluster.member_mut(0).restart();
    }
}
