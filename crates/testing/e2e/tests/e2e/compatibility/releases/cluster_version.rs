//! Lowering the cluster version beside members of Go's etcd.

use e2e::Program;

use super::{join, start_with, wait_cluster_version};

#[test]
fn cancelling_a_downgrade_through_a_go_member_restores_the_version() {
    let mut cluster = start_with("release-cancel", &[Program::Ours], &[]);
    let etch = cluster.connect(0);
    etch.ok("etch/raise-version", r#"{"version":"3.7"}"#);
    join(&mut cluster, 0, Program::GoEtcd37);
    etch.ok("maintenance/downgrade", r#"{"action":"ENABLE","version":"3.6"}"#);
    wait_cluster_version(cluster.member(1), "3.6");
    cluster.connect(1).ok("maintenance/downgrade", r#"{"action":"CANCEL"}"#);
    wait_cluster_version(cluster.member(1), "3.7");
}

#[test]
fn a_go_3_5_member_joins_after_a_downgrade_and_prevents_further_downgrades() {
    let mut cluster = start_with("release-lowered", &[Program::Ours], &[]);
    let etch = cluster.connect(0);
    etch.ok("etch/raise-version", r#"{"version":"3.6"}"#);
    etch.ok("maintenance/downgrade", r#"{"action":"ENABLE","version":"3.5"}"#);
    let validate = || etch.call("maintenance/downgrade", r#"{"version":"3.4"}"#);
    e2e::eventually("the downgrade to end", e2e::TIMEOUT, || validate().get("version").map(drop));
    join(&mut cluster, 0, Program::GoEtcd351);
    assert!(validate()["message"].to_string().contains("would exit"));
}
