//! Downgrades, with our member as the leader and as a follower.

use e2e::membership::move_leader;
use e2e::{Cluster, Program, TIMEOUT, eventually, http};
use serde_json::json;

use super::{assert_equal_hashes, name_of, start_settled, swap, v2, wait_cluster_version};

const OURS: usize = 0;
const GO: usize = 1;

/// Starts a downgrade of a cluster with one member of ours and one of `from`.
fn begin(from: Program, to: Program, leader: usize) -> Cluster {
    let mut cluster = start_settled("release-downgrade", from, 2);
    swap(cluster.member_mut(OURS), Program::Ours);
    let members = cluster.connect_all();
    move_leader(&members, leader);
    let request = |action, version| json!({"action": action, "version": version});
    for member in &members {
        let refused = member.call("maintenance/downgrade", request("VALIDATE", "3.3"));
        assert_eq!(refused["message"], "etcdserver: invalid downgrade target version");
        member.ok("maintenance/downgrade", request("VALIDATE", name_of(to)));
    }
    members[OURS].ok("maintenance/downgrade", request("ENABLE", name_of(to)));
    cluster.members().iter().for_each(|member| wait_cluster_version(member, name_of(to)));
    assert!(is_downgrading(&cluster));

    let repeated = members[OURS].call("maintenance/downgrade", request("ENABLE", name_of(to)));
    assert_eq!(repeated["message"], "etcdserver: cluster has a downgrade job in progress");
    let expected = json!({"enabled": true, "targetVersion": format!("{}.0", name_of(to))});
    assert_eq!(members[OURS].status()["downgradeInfo"], expected);
    cluster
}

fn is_downgrading(cluster: &Cluster) -> bool {
    http::get(cluster.member(OURS).peer(), "/downgrade/enabled").expect("a reply").body != "false"
}

fn finish(from: Program, to: Program, leader: usize) -> Cluster {
    let mut cluster = begin(from, to, leader);
    cluster.member(GO).wait_log("The server is ready to downgrade", TIMEOUT);
    swap(cluster.member_mut(GO), to);
    // Go's 3.5.1 cannot end a downgrade, so ours leads.
    move_leader(&cluster.connect_all(), OURS);
    eventually("the downgrade to end", TIMEOUT, || (!is_downgrading(&cluster)).then_some(()));
    cluster
}

#[test]
fn an_etch_leader_downgrades_from_3_7_to_3_6() {
    let mut cluster = finish(Program::GoEtcd37, Program::GoEtcd36, OURS);
    swap(cluster.member_mut(OURS), Program::GoEtcd36);
    let members = cluster.connect_all();
    members[OURS].put("k", "v");
    assert_equal_hashes(&members);
}

#[test]
fn v2_writes_work_after_a_go_leader_downgrades_to_3_5() {
    let cluster = finish(Program::GoEtcd36, Program::GoEtcd351, GO);
    assert_eq!(v2(cluster.member(OURS), "PUT", "a", "value=1").status, 201);
}

#[test]
fn go_and_etch_can_both_cancel_a_downgrade() {
    for (leader, through) in [(OURS, GO), (GO, OURS)] {
        let cluster = begin(Program::GoEtcd37, Program::GoEtcd36, leader);
        cluster.connect_all()[through].ok("maintenance/downgrade", r#"{"action":"CANCEL"}"#);
        assert!(!is_downgrading(&cluster));
    }
}
