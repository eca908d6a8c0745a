//! Under a leader of the other program, members catch up from a snapshot, join,
//! change their URLs and leave.

use e2e::membership::move_leader;
use e2e::{Cluster, Program, TIMEOUT};
use serde_json::{Value, json};

use super::contents::{self, Contents};
use super::{
    SHORT_LOG, STEADY_LEADER, add_learner, add_member, clients, has_v2, id_of, promote, start_with,
};

const GO: usize = 2;
/// The numbers of the members that join.
const NEW_GO: usize = 3;
const NEW_OURS: usize = 4;
const LEARNER: usize = 5;

for_releases!(members_catch_up_join_and_leave_in_a_mixed_cluster: go_35 = GoEtcd351, go_37 = GoEtcd37);

fn members_catch_up_join_and_leave_in_a_mixed_cluster(go: Program) {
    let options = [SHORT_LOG[0], SHORT_LOG[1], STEADY_LEADER];
    let mut cluster = start_with("release-members", &[Program::Ours, Program::Ours, go], &options);
    catch_up(&mut cluster, has_v2(go));

    remove(&mut cluster, 1, GO);
    let (_, spec) = add_member(&mut cluster, 1, go, false);
    cluster.join(&spec).wait_ready(TIMEOUT);
    assert!(cluster.member(NEW_GO).log().contains("applying snapshot"));
    assert_same(&cluster, &[0, 1, NEW_GO]);

    move_leader(&clients(&cluster, &[0, 1, NEW_GO]), 2);
    remove(&mut cluster, NEW_GO, 1);
    let (id, spec) = add_learner(&mut cluster, 0, Program::Ours);
    assert!(assert_same(&cluster, &[0, NEW_GO]).to_string().contains("isLearner"));
    cluster.join(&spec);
    promote(&mut cluster, NEW_GO, &id);
    let voters = [0, NEW_GO, NEW_OURS];
    contents::write(cluster.member(NEW_GO), "joined", has_v2(go));
    assert!(!assert_same(&cluster, &voters).to_string().contains("isLearner"));

    let members = clients(&cluster, &voters);
    move_leader(&members, 0);
    let (id, spec) = add_learner(&mut cluster, NEW_GO, go);
    cluster.join(&spec).wait_log("ready to serve client requests", TIMEOUT);
    let urls = [2380, 2381].map(|port| format!("http://{}:{port}", cluster.hosts()[LEARNER]));
    members[0].ok("cluster/member/update", json!({"ID": id, "peerURLs": urls}));
    assert!(assert_same(&cluster, &voters).to_string().contains(&urls[1]));
    remove(&mut cluster, NEW_GO, LEARNER);
    assert_same(&cluster, &voters);
}

/// Lets a member of each program miss so many writes that it needs a snapshot from the other.
fn catch_up(cluster: &mut Cluster, with_v2: bool) {
    move_leader(&cluster.connect_all(), 0);
    let _ = cluster.member_mut(1).terminate();
    contents::write(cluster.member(0), "missed-by-ours", with_v2);
    assert_same(cluster, &[0, GO]);
    // After a start, every release has forgotten the log before its last snapshot.
    let _ = cluster.member_mut(GO).terminate();
    cluster.member_mut(GO).restart();
    move_leader(&clients(cluster, &[0, GO]), 1);
    cluster.member_mut(1).restart();
    cluster.member(1).wait_log("installing snapshot", TIMEOUT);
    assert_same(cluster, &[0, 1, GO]);

    move_leader(&cluster.connect_all(), 0);
    let _ = cluster.member_mut(GO).terminate();
    contents::write(cluster.member(0), "missed-by-go", with_v2);
    cluster.member_mut(GO).restart();
    cluster.member(GO).wait_log("applying snapshot", TIMEOUT);
    assert_same(cluster, &[0, 1, GO]);
}

/// Removes a member through another. It must end by itself.
#[track_caller]
fn remove(cluster: &mut Cluster, through: usize, gone: usize) {
    let id = id_of(&cluster.connect(gone));
    let request = json!({ "ID": id });
    let left = cluster.connect(through).ok("cluster/member/remove", request);
    assert!(!left["members"].to_string().contains(&id.to_string()), "{left}");

    let member = cluster.member_mut(gone);
    if member.spec().runs(Program::Ours) {
        member.assert_leaves(TIMEOUT);
    } else {
        member.wait_exit(TIMEOUT);
    }
}

/// Asserts that these members have the same contents, and returns their list of members.
#[track_caller]
fn assert_same(cluster: &Cluster, numbers: &[usize]) -> Value {
    let first = Contents::of(cluster.member(numbers[0]));
    for number in &numbers[1..] {
        assert_eq!(Contents::of(cluster.member(*number)), first, "m{number}");
    }
    first.members
}
