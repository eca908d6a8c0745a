//! Either program hands the lead over when it stops, wins an election by the
//! vote of the other, and returns nothing stale after a pause.

use e2e::membership::move_leader;
use e2e::v3::json::{number, text};
use e2e::{Cluster, Program, TIMEOUT, eventually};
use nix::sys::signal::Signal;

use super::{STEADY_LEADER, assert_equal_hashes, clients, id_of, put_after_election, start_with};

const GO: usize = 2;

for_releases!(a_leader_hands_over_before_it_stops);
for_releases!(go_and_etch_elect_each_other_after_a_leader_failure: go_35 = GoEtcd351, go_37 = GoEtcd37);

/// One member runs etch and one Go's etcd, so the leadership always passes between the two programs.
fn a_leader_hands_over_before_it_stops(go: Program) {
    let mut cluster = start_with("release-hand-over", &[Program::Ours, go], &[STEADY_LEADER]);
    for leader in [0, 1] {
        let members = cluster.connect_all();
        move_leader(&members, leader);
        members[1 - leader].put("k", "v");
        let next_term = number(&members[leader].status()["raftTerm"]) + 1;
        drop(members);
        let member = cluster.member_mut(leader);
        let _ = member.terminate();
        let (event, term) = match leader {
            0 => ("leader elected", format!(r#""term":"{next_term}""#)),
            _ => ("became follower", format!("at term {next_term}")),
        };
        let is_handed_over =
            member.log().lines().any(|it| it.contains(event) && it.contains(&term));
        assert!(is_handed_over, "m{leader} ended without a successor at term {next_term}");
        member.restart();
    }
    assert_equal_hashes(&cluster.connect_all());
}

fn go_and_etch_elect_each_other_after_a_leader_failure(go: Program) {
    let mut cluster = start_with("release-elections", &[Program::Ours, Program::Ours, go], &[]);
    win_by_vote(&mut cluster, GO, 1);
    win_by_vote(&mut cluster, 1, GO);
    let members = cluster.connect_all();
    for leader in [GO, 0] {
        move_leader(&members, leader);
        members[leader].put("seen", "before");
        cluster.member_mut(leader).signal(Signal::SIGSTOP);
        wait_new_leader(&cluster, leader);
        put_after_election(&members[1], "seen", "after");
        cluster.member_mut(leader).signal(Signal::SIGCONT);
        let read = eventually("a read", TIMEOUT, || {
            members[leader].call("kv/range", r#"{"key":`seen`}"#).get("kvs").cloned()
        });
        assert_eq!(text(&read[0]["value"]), "after");
    }
    assert_equal_hashes(&members);
}

/// Kills the leader m0 while `voter` lacks an entry, so that only `winner` can succeed it.
fn win_by_vote(cluster: &mut Cluster, winner: usize, voter: usize) {
    let members = cluster.connect_all();
    move_leader(&members, 0);
    cluster.member_mut(voter).kill9();
    members[winner].put("winner", winner.to_string());
    cluster.member_mut(0).kill9();
    cluster.member_mut(voter).restart();
    put_after_election(&members[winner], "k", "v");
    assert_eq!(members[winner].status()["leader"], id_of(&members[winner]));
    cluster.member_mut(0).restart();
    assert!(cluster.connect_all().iter().all(|it| it.get("winner") == winner.to_string()));
}

fn wait_new_leader(cluster: &Cluster, old: usize) {
    let others = clients(cluster, &[(old + 1) % 3, (old + 2) % 3]);
    eventually("a new leader", TIMEOUT, || {
        others.iter().any(|it| it.status()["leader"] == id_of(it)).then_some(())
    });
}

#[test]
fn go_initial_and_periodic_corruption_checks_accept_an_etch_member() {
    let mut cluster = start_with("release-corruption", &[Program::Ours, Program::GoEtcd351], &[]);
    cluster.connect(0).put("k", "v");
    let go = cluster.member_mut(1);
    let _ = go.terminate();
    let spec = go.spec().clone().set("experimental-initial-corrupt-check", "true");
    *go = spec.set("experimental-corrupt-check-time", "1s").start();
    assert!(go.log().contains("initial corruption checking passed"));
    let members = cluster.connect_all();
    move_leader(&members, 1);
    cluster.member(1).wait_log(r#"corruption check","number-of-peers-checked":1"#, TIMEOUT);
    assert!(members[1].ok("maintenance/alarm", "{}")["alarms"].is_null());
}
