//! Restores and recoveries with automatic membership, after which some member has other data.

use std::path::{Path, PathBuf};

use e2e::tempdir::copy_tree;
use e2e::{Cluster, Etcd, Program, TIMEOUT, eventually, http};
use nix::sys::signal::Signal;

use super::automatic::{assert_whole, respawn, start, wait_readyz, wipe};
use super::commands::{assert_works, etcdctl, metric};
use super::volumes::{
    advice_after, assert_serves_nobody, follow_advice, put_back, restart_all_with,
};

fn save_snapshot(cluster: &Cluster, name: &str) -> PathBuf {
    let file = cluster.directory().path().join(name);
    cluster.wait_applied();
    etcdctl(cluster.member(0), &format!("snapshot save {}", file.display()));
    file
}

fn restore(member: &Etcd, file: &Path) {
    member.spec().restore(Program::OurEtcdutl, &["snapshot", "restore", &file.to_string_lossy()]);
}

/// Kills a leader that has no quorum, after it has appended writes that it cannot commit.
fn kill_with_uncommitted_writes(leader: &mut Etcd) {
    const WRITES: u32 = 20;
    let address = leader.client();
    std::thread::scope(|scope| {
        for _ in 0..WRITES {
            scope.spawn(move || {
                http::request(address, "POST", "/v3/kv/put", &[], r#"{"key":"eA=="}"#)
            });
        }
        eventually("pending writes", TIMEOUT, || {
            let are_pending = metric(leader, "etcd_server_proposals_pending")? >= WRITES.into();
            (are_pending || metric(leader, "etcd_server_has_leader")? == 0.0).then_some(())
        });
        leader.kill9();
    });
}

#[test]
fn the_uncommitted_entries_of_a_recovered_leader_do_not_count_as_a_members_writes() {
    let mut cluster = start("old-leader", 3, |spec| spec);
    let leader = cluster.wait_leader(TIMEOUT);
    let followers = [(leader + 1) % 3, (leader + 2) % 3];
    followers.iter().for_each(|it| cluster.member_mut(*it).kill9());
    kill_with_uncommitted_writes(cluster.member_mut(leader));

    // The new leader's write gets an index that the old one has used too.
    followers.iter().for_each(|it| respawn(cluster.member_mut(*it)));
    followers.iter().for_each(|it| drop(wait_readyz(cluster.member(*it), "ok")));
    let witness = cluster.specs()[followers[0]].clone();
    etcdctl(cluster.member(followers[0]), "put kept yes");
    cluster.member_mut(followers[0]).terminate();
    copy_tree(&witness.data_dir(), &witness.data_dir().with_extension("old"));

    followers.iter().for_each(|it| wipe(cluster.member_mut(*it)));
    cluster.members_mut().iter_mut().for_each(respawn);
    follow_advice(&mut cluster, leader, "recover-from");
    cluster.members().iter().for_each(|it| drop(wait_readyz(it, "ok")));

    cluster.member_mut(followers[0]).kill9();
    put_back(&witness, &witness);
    respawn(cluster.member_mut(followers[0]));
    assert_serves_nobody(cluster.member(followers[0]), "different histories");
}

#[test]
fn a_restored_majority_starts_beside_a_member_with_later_writes() {
    let mut cluster = start("left-out", 3, |spec| spec);
    etcdctl(cluster.member(0), "put kept yes");
    let file = save_snapshot(&cluster, "snapshot.db");
    etcdctl(cluster.member(2), "put kept no");
    cluster.members_mut().iter_mut().for_each(|it| _ = it.terminate());

    respawn(cluster.member_mut(2));
    wait_readyz(cluster.member(2), "waiting for a leader");
    cluster.members()[..2].iter().for_each(|it| restore(it, &file));
    cluster.members_mut()[..2].iter_mut().for_each(respawn);
    assert_works(&cluster.members()[..2]);
    assert_serves_nobody(cluster.member(2), "different histories");
}

#[test]
fn members_that_were_restored_from_different_snapshots_do_not_serve_together() {
    let mut cluster = start("two-snapshots", 3, |spec| spec);
    etcdctl(cluster.member(0), "put kept no");
    let earlier = save_snapshot(&cluster, "earlier.db");
    etcdctl(cluster.member(0), "put kept yes");
    let later = save_snapshot(&cluster, "later.db");
    cluster.members_mut().iter_mut().for_each(Etcd::kill9);
    for (member, file) in cluster.members().iter().zip([&earlier, &later, &later]) {
        restore(member, file);
    }

    cluster.members_mut()[1..].iter_mut().for_each(respawn);
    assert_works(&cluster.members()[1..]);
    respawn(cluster.member_mut(0));
    let id =
        advice_after(cluster.member(0), "To keep the data of m1, m2, restart with --set-aside=");
    assert_works(&cluster.members()[1..]);

    restart_all_with(&mut cluster, "set-aside", &id);
    assert_whole(&cluster, "");
}

#[test]
fn a_member_from_another_snapshot_stops_if_the_others_have_started_while_it_was_paused() {
    let mut cluster = start("two-snapshots-paused", 3, |spec| spec);
    let earlier = save_snapshot(&cluster, "earlier.db");
    // Both snapshots have the same revision.
    etcdctl(cluster.member(0), "lease grant 1000");
    let later = save_snapshot(&cluster, "later.db");
    cluster.members_mut().iter_mut().for_each(Etcd::kill9);
    for (member, file) in cluster.members().iter().zip([&earlier, &later, &later]) {
        restore(member, file);
    }

    respawn(cluster.member_mut(0));
    wait_readyz(cluster.member(0), "waiting for a leader");
    cluster.member_mut(0).signal(Signal::SIGSTOP);
    cluster.members_mut()[1..].iter_mut().for_each(respawn);
    assert_works(&cluster.members()[1..]);

    cluster.member_mut(0).signal(Signal::SIGCONT);
    assert_serves_nobody(cluster.member(0), "different histories");
    assert_works(&cluster.members()[1..]);
}
