//! Either program forwards lease requests to a leader of the other, and revokes
//! the leases that were granted under it.

use e2e::membership::move_leader;
use e2e::{Client, Cluster, Program, TIMEOUT, eventually, metrics};
use nix::sys::signal::Signal;

use super::{
    STEADY_LEADER, assert_equal_hashes, id_of, on_copy, start_settled, start_with, swap,
    with_program,
};

const LONG_TTL: i64 = 120;
/// Long enough for a transfer of the leadership, after which the TTL begins again.
const SHORT_TTL: i64 = 5;
const UNKNOWN: i64 = 4711;

for_releases!(leases_are_renewed_and_revoked_in_a_mixed_cluster: go_35 = GoEtcd351, go_37 = GoEtcd37);

fn leases_are_renewed_and_revoked_in_a_mixed_cluster(go: Program) {
    let cluster = start_with("release-leases", &[Program::Ours, go], &[STEADY_LEADER]);
    let members = cluster.connect_all();
    move_leader(&members, 0);
    for (old, new) in [(0, 1), (1, 0)] {
        let follower = cluster.connect(new);
        assert_forwarded(&cluster, &follower, old);
        let id = follower.grant_with_id(0, SHORT_TTL).expect("a lease").id;
        follower.put_with_lease("expiring/k", id).expect("a key");
        move_leader(&members, new);
        assert_eq!(follower.count_local("expiring"), Ok(1));
        eventually("the revoke", TIMEOUT, || {
            (follower.count_local("expiring") == Ok(0)).then_some(())
        });
        assert_eq!(members[new].status()["leader"], id_of(&members[new]));
    }
    assert_equal_hashes(&members);
}

#[test]
fn go_renews_a_lease_in_full_after_etch_has_written_a_checkpoint() {
    const TTL: i64 = 20;
    let mut cluster = start_settled("release-checkpoint", Program::GoEtcd37, 1);
    let member = cluster.member_mut(0);
    swap(member, Program::Ours);
    let id = member.connect().grant_with_id(0, TTL).expect("a lease").id;
    metrics::wait_for(member.client(), r#"op="LeaseCheckpoint""#);

    // After a kill, Go may find the checkpoint in the log. After a clean stop, it has only the
    // database to go by.
    member.kill9();
    let killed = on_copy(member, Program::GoEtcd37);
    member.restart();
    member.terminate();
    for spec in [killed, on_copy(member, Program::GoEtcd37)] {
        let go = spec.start();
        let client = go.connect();
        assert_eq!(client.renew(id), TTL);
        let left = client.time_to_live(id).expect("the time to live").ttl;
        assert!(left > TTL / 2 + 1, "{left} s are left after a renewal");
    }
}

#[test]
fn etch_ignores_its_checkpoint_after_a_go_leader_has_renewed_the_lease() {
    const TTL: i64 = 40;
    let mut cluster = start_with("release-outdated", &[Program::Ours; 2], &[STEADY_LEADER]);
    move_leader(&cluster.connect_all(), 1);
    let id = cluster.connect(1).grant_with_id(0, TTL).expect("a lease").id;
    metrics::wait_for(cluster.member(0).client(), r#"op="LeaseCheckpoint""#);

    // Go gets a head start in the election, because an etch leader would clear the checkpoint.
    cluster.member_mut(0).signal(Signal::SIGSTOP);
    let go = cluster.member_mut(1);
    go.kill9();
    *go = with_program(go.spec(), Program::GoEtcd351).spawn();
    go.wait_log("is starting a new election", TIMEOUT);
    cluster.member_mut(0).signal(Signal::SIGCONT);
    cluster.member_mut(1).wait_ready(TIMEOUT);

    let members = cluster.connect_all();
    move_leader(&members, 1);
    assert_eq!(members[1].renew(id), TTL);
    move_leader(&members, 0);
    let left = members[0].time_to_live(id).expect("the time to live").ttl;
    assert!(left > TTL / 2 + 1, "{left} s are left after a renewal");
}

#[test]
fn a_checkpoint_that_was_stored_under_other_settings_is_gone_before_go_returns() {
    const TTL: i64 = 20;
    let mut cluster = start_settled("release-stored", Program::GoEtcd37, 1);
    let member = cluster.member_mut(0);
    let usual = with_program(member.spec(), Program::Ours);
    member.terminate();
    *member = usual.clone().set("feature-gates", "LeaseCheckpoint=true").start();
    let id = member.connect().grant_with_id(0, TTL).expect("a lease").id;

    // The first entry stores the checkpoint, and the second must clear it.
    for next in [usual.clone(), with_program(&usual, Program::GoEtcd37)] {
        metrics::wait_for(member.client(), r#"op="LeaseCheckpoint""#);
        member.terminate();
        *member = next.start();
    }

    let client = member.connect();
    assert_eq!(client.renew(id), TTL);
    let left = client.time_to_live(id).expect("the time to live").ttl;
    assert!(left > TTL / 2 + 1, "{left} s are left after a renewal");
}

#[test]
fn etch_ignores_a_stored_checkpoint_that_go_3_5_has_left_in_place() {
    const TTL: i64 = 20;
    let options = [("experimental-enable-lease-checkpoint", "true")];
    let mut cluster = start_with("release-stored-lowered", &[Program::Ours], &options);
    let member = cluster.member_mut(0);
    let client = member.connect();
    client.ok("etch/raise-version", r#"{"version":"3.6"}"#);
    let id = client.grant_with_id(0, TTL).expect("a lease").id;
    metrics::wait_for(member.client(), r#"op="LeaseCheckpoint""#);
    client.ok("maintenance/downgrade", r#"{"action":"ENABLE","version":"3.5"}"#);

    swap(member, Program::GoEtcd351);
    assert_eq!(member.connect().renew(id), TTL);
    swap(member, Program::Ours);
    let left = member.connect().time_to_live(id).expect("the time to live").ttl;
    assert!(left > TTL / 2 + 1, "{left} s are left after a renewal");
}

fn assert_forwarded(cluster: &Cluster, follower: &Client, leader: usize) {
    let id = follower.grant_with_id(0, LONG_TTL).expect("a lease").id;
    follower.put_with_lease("kept", id).expect("a key");
    let before = renewals(cluster, leader);
    assert_eq!(follower.renew(id), LONG_TTL);
    assert_eq!(renewals(cluster, leader), before + 1, "m{leader} has renewed it");
    let received = follower.time_to_live(id).expect("the time to live");
    assert!((LONG_TTL - 30..=LONG_TTL).contains(&received.ttl), "{received:?}");
    assert_eq!(
        (received.id, received.granted_ttl, received.keys),
        (id, LONG_TTL, vec!["kept".into()])
    );
    assert_eq!(follower.renew(UNKNOWN), 0);
    assert_eq!(follower.time_to_live(UNKNOWN).expect("no error").ttl, -1);
}

/// Returns how many leases a member has renewed as the leader.
fn renewals(cluster: &Cluster, member: usize) -> u64 {
    metrics::value(cluster.member(member).client(), "etcd_debugging_lease_renewed_total")
}
