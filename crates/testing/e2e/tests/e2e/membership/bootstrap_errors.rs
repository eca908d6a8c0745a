//! Members that cannot form or join the cluster that their flags describe.

use e2e::logs::{assert_no_panic, assert_refused};
use e2e::{Acknowledged, Cluster, Exit, Program, Sandbox, http, until};

use crate::configuration::startup_errors::REFUSAL;

/// Users may set `--force-new-cluster` in the unit files of all members. A new cluster must then
/// still form as usual.
#[test]
fn force_new_cluster_does_not_split_a_new_cluster() {
    let force = |_: usize, spec: e2e::Spec| spec.set("force-new-cluster", "true");
    let cluster = Cluster::start_with("forced-empty", &[Program::Ours; 3], force);
    let members = http::get(cluster.member(1).client(), "/v2/members").expect("members").body;
    assert_eq!(members.matches("peerURLs").count(), 3, "{members}");
}

#[test]
fn members_with_different_cluster_tokens_reject_each_other() {
    let programs = [Program::Ours; 2];
    let token =
        |number, spec: e2e::Spec| spec.set("initial-cluster-token", format!("token-{number}"));
    let mut cluster = Cluster::describe("wrong-cluster", &programs, token);
    cluster.spawn_all();
    for member in cluster.members() {
        member.wait_log("cluster ID mismatch", REFUSAL);
        assert!(!member.is_healthy());
    }
    for member in cluster.members_mut() {
        assert_eq!(member.terminate(), Exit::Signal(15));
        assert_no_panic(&member.log());
    }
}

#[test]
fn joining_fails_if_the_cluster_is_unreachable_or_lists_other_members() {
    let sandbox = Sandbox::new("join");
    let nobody = sandbox.single("alone").set("initial-cluster-state", "existing");
    let (exit, log) = nobody.run_to_end(REFUSAL);
    assert_refused(exit, &log, "cannot fetch cluster info from peer urls");

    let running = sandbox.single("running").start();
    let joiner = sandbox.single("joiner");
    let both = format!(
        "{},{}",
        running.spec().setting("initial-cluster").expect("set"),
        joiner.setting("initial-cluster").expect("set")
    );
    let joiner = joiner.set("initial-cluster", both).set("initial-cluster-state", "existing");
    let (exit, log) = joiner.run_to_end(REFUSAL);
    assert_refused(exit, &log, "member count is unequal");
}

#[test]
fn a_member_that_lost_its_directory_is_refused() {
    let mut cluster = Cluster::start("emptied", Program::Ours, 3);
    let mut acknowledged = Acknowledged::default();
    acknowledged.write_some(cluster.member(0).client(), "before", 5);
    // The test kills a follower. If it killed the leader, the result of a write that was forwarded
    // to the leader would be unknown.
    let leader = cluster.wait_leader(REFUSAL);
    let (victim, other) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.member_mut(victim).kill9();
    let spec = cluster.member(victim).spec().clone();
    std::fs::remove_dir_all(spec.data_dir()).expect("remove data directory");
    acknowledged.write_some(cluster.member(leader).client(), "meanwhile", 5);
    for state in ["new", "existing"] {
        let (exit, log) = spec.clone().set("initial-cluster-state", state).run_to_end(REFUSAL);
        assert_refused(exit, &log, "has already been bootstrapped");
    }
    acknowledged.write_some(cluster.member(other).client(), "after", 5);
    for number in [leader, other] {
        acknowledged.assert_all_on(cluster.member(number).client());
        assert_no_panic(&cluster.member(number).log());
    }
}

#[test]
fn a_member_without_a_quorum_stays_unhealthy_and_can_be_stopped() {
    let cluster = Cluster::describe("no-quorum", &[Program::Ours; 3], |_, spec| spec);
    let mut etcd = cluster.specs()[0].spawn();
    let health = until(REFUSAL, || http::get(etcd.peer(), "/version").ok());
    assert_eq!(health.expect("the peer port answers").status, 200);
    assert!(!etcd.is_healthy());
    assert_eq!(etcd.terminate(), Exit::Signal(15));
    assert_no_panic(&etcd.log());
}
