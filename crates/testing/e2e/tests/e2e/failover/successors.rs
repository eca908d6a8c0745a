//! The member to which a stopping leader hands over.

use e2e::{Cluster, Program, TIMEOUT, eventually};
use nix::sys::signal::Signal;

use crate::membership::commands::listed;

#[test]
fn a_stopping_leader_does_not_hand_over_to_a_frozen_follower() {
    let mut cluster =
        Cluster::with_options("successors", &[Program::Ours; 3], &[("election-timeout", "2000")]);
    let (leader, frozen, healthy) = eventually("a leader that outlasts a restart", TIMEOUT, || {
        let leader = cluster.wait_leader(TIMEOUT);
        let (frozen, healthy) = ((leader + 1) % 3, (leader + 2) % 3);
        // The other follower then has the oldest connection.
        cluster.member_mut(healthy).terminate();
        cluster.member_mut(healthy).restart();
        (cluster.wait_leader(TIMEOUT) == leader).then_some((leader, frozen, healthy))
    });
    let id = listed(cluster.member(leader), &format!("m{healthy}")).remove(0);
    cluster.member_mut(frozen).signal(Signal::SIGSTOP);
    cluster.member_mut(leader).terminate();
    cluster.member_mut(frozen).kill9();
    let log = cluster.member(leader).log();
    let transfer = log.lines().rfind(|it| it.contains("leadership transfer starting"));
    assert!(transfer.is_some_and(|it| it.contains(&id)), "{id}: {transfer:?}");
}
