//! Restores and recoveries with automatic membership, after which some member has other data.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use e2e::tempdir::copy_tree;
use e2e::{Cluster, Etcd, Etcdctl, Program, TIMEOUT, eventually, http};
use nix::sys::signal::Signal;

use super::automatic::{assert_whole, automatic, respawn, start, wait_readyz, wipe};
use super::commands::{assert_works, etcdctl, metric};
use super::volumes::{
    advice_after, assert_serves_nobody, back_up, follow_advice, put_back, restart_all_with,
};
use crate::observability::doctor;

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

    // It has taken no entry of the others: its log still ends with the restore's three.
    cluster.member_mut(0).kill9();
    let data_dir = cluster.member(0).spec().data_dir().display().to_string();
    let table = Etcdctl::offline(Program::OurEtcdutl).ok(&["recover", &data_dir]);
    let row = table.lines().find(|line| line.contains(&data_dir)).expect("a row");
    let cells: Vec<_> = row.split('|').map(str::trim).collect();
    assert_eq!(cells[4], "3", "{table}");
}

fn put_v2_key(member: &Etcd) {
    let created = http::form(member.client(), "PUT", "/v2/keys/k", "value=v");
    assert_eq!(created.expect("a response").status, 201);
}

fn raise_alarm(member: &Etcd) {
    let alarm = r#"{"action":"ACTIVATE","memberID":1,"alarm":"NOSPACE"}"#;
    member.connect().ok("maintenance/alarm", alarm);
}

/// Restores member 0 from a snapshot after a change, and the others from one before it.
fn restore_around(cluster: &mut Cluster, change: fn(&Etcd)) {
    let earlier = save_snapshot(cluster, "earlier.db");
    change(cluster.member(0));
    let later = save_snapshot(cluster, "later.db");

    cluster.members_mut().iter_mut().for_each(Etcd::kill9);
    for (member, file) in cluster.members().iter().zip([&later, &earlier, &earlier]) {
        restore(member, file);
    }
}

#[test]
fn snapshots_with_the_same_revision_can_be_different_histories() {
    for change in [put_v2_key, raise_alarm] {
        let mut cluster = start("two-snapshots-v2", 3, |spec| spec);
        restore_around(&mut cluster, change);

        cluster.members_mut().iter_mut().for_each(respawn);
        assert_serves_nobody(cluster.member(0), "different histories");
        assert_works(&cluster.members()[1..]);
    }
}

#[test]
fn doctor_reports_different_snapshots_without_automatic_membership() {
    let mut cluster = Cluster::start("two-snapshots-plain", Program::Ours, 3);
    restore_around(&mut cluster, put_v2_key);

    cluster.members_mut().iter_mut().for_each(respawn);
    doctor::expect(&cluster.endpoints(), &[], 2, &["different-snapshots"]);
}

#[test]
fn each_member_may_be_restored_from_its_own_snapshot_of_an_idle_cluster() {
    let mut cluster = start("own-snapshots", 3, |spec| spec);
    etcdctl(cluster.member(0), "put kept yes");

    // A restart adds entries to the log and raises the v2 index, but changes no user's data.
    let mut files = Vec::new();
    for number in 0..3 {
        cluster.member_mut(number).terminate();
        respawn(cluster.member_mut(number));
        wait_readyz(cluster.member(number), "ok");
        cluster.wait_applied();
        let file = cluster.directory().path().join(format!("{number}.db"));
        etcdctl(cluster.member(number), &format!("snapshot save {}", file.display()));
        files.push(file);
    }
    cluster.members_mut().iter_mut().for_each(Etcd::kill9);
    cluster.members().iter().zip(&files).for_each(|(member, file)| restore(member, file));

    cluster.members_mut().iter_mut().for_each(respawn);
    assert_whole(&cluster, "");
    doctor::expect(&cluster.endpoints(), &[], 0, &[]);
}

/// Restores all members from a new snapshot, and waits until they serve.
fn restore_all(cluster: &mut Cluster, name: &str) {
    let file = save_snapshot(cluster, name);
    cluster.members_mut().iter_mut().for_each(Etcd::kill9);
    cluster.members().iter().for_each(|member| restore(member, &file));
    cluster.members_mut().iter_mut().for_each(respawn);
    assert_works(cluster.members());
}

/// Stops the members in `numbers`, and restores them with this token.
fn restore_with_token(cluster: &mut Cluster, numbers: Range<usize>, name: &str, token: &str) {
    let file = cluster.directory().path().join(name).display().to_string();
    for member in &mut cluster.members_mut()[numbers] {
        member.kill9();
        let spec = member.spec().clone().set("initial-cluster-token", token);
        spec.restore(Program::OurEtcdutl, &["snapshot", "restore", &file]);
    }
}

#[test]
fn a_snapshot_of_an_earlier_restore_with_the_same_ids_does_not_cover_later_writes() {
    // The cluster is restored from a snapshot of itself, or from the same snapshot again.
    for name in ["second.db", "first.db"] {
        let mut cluster = start("same-ids", 3, |spec| spec);
        restore_all(&mut cluster, "first.db");

        // The second snapshot gets a higher index than any write after the next restore.
        (0..20).for_each(|_| _ = cluster.connect(0).put("kept", "no"));
        save_snapshot(&cluster, "second.db");
        restore_with_token(&mut cluster, 0..3, name, "same-ids");
        cluster.members_mut().iter_mut().for_each(respawn);
        assert_works(cluster.members());
        etcdctl(cluster.member(2), "put later yes");

        cluster.member_mut(2).kill9();
        restore_with_token(&mut cluster, 0..2, "second.db", "other");
        cluster.members_mut().iter_mut().for_each(respawn);
        assert_works(&cluster.members()[..2]);
        assert_serves_nobody(cluster.member(2), "different histories");
    }
}

#[test]
fn an_earlier_restore_can_be_repeated_one_member_at_a_time() {
    let mut cluster = start("going-back", 3, |spec| spec);
    etcdctl(cluster.member(0), "put kept yes");
    restore_all(&mut cluster, "first.db");
    etcdctl(cluster.member(0), "put kept no");
    restore_all(&mut cluster, "second.db");

    for number in 0..3 {
        restore_with_token(&mut cluster, number..number + 1, "first.db", "going-back");
        respawn(cluster.member_mut(number));
        if number == 0 {
            assert_serves_nobody(cluster.member(0), "different histories");
        }
    }
    assert_whole(&cluster, "");
}

#[test]
fn a_restore_that_repeats_the_ids_of_a_manual_bootstrap_leaves_the_third_member_out() {
    let mut cluster = Cluster::start("manual-ids", Program::Ours, 3);
    let file = save_snapshot(&cluster, "snapshot.db");
    etcdctl(cluster.member(2), "put later yes");
    cluster.members_mut().iter_mut().for_each(Etcd::kill9);
    cluster.members()[..2].iter().for_each(|member| restore(member, &file));

    for member in cluster.members_mut() {
        *member = automatic(member.spec().clone()).spawn();
    }
    assert_works(&cluster.members()[..2]);
    assert_serves_nobody(cluster.member(2), "different histories");
}

/// Rolls members 0 and 1 back and lets them continue, so that the log of member 2 contradicts theirs.
fn diverge(cluster: &mut Cluster) {
    cluster.members_mut()[..2].iter_mut().for_each(back_up);
    assert_works(cluster.members());
    for _ in 0..3 {
        etcdctl(cluster.member(2), "put kept yes");
    }
    cluster.members_mut().iter_mut().for_each(|it| _ = it.terminate());

    for member in &mut cluster.members_mut()[..2] {
        put_back(member.spec(), member.spec());
        respawn(member);
    }
    assert_works(&cluster.members()[..2]);
    respawn(cluster.member_mut(2));
    assert_serves_nobody(cluster.member(2), "different histories");
}

#[test]
fn a_conflict_ends_when_a_restored_directory_with_the_same_id_is_moved_into_place() {
    let mut cluster = start("conflict-replaced", 3, |spec| spec);
    restore_all(&mut cluster, "first.db");
    diverge(&mut cluster);

    etcdctl(cluster.member(0), "put kept yes");
    let file = cluster.directory().path().join("second.db").display().to_string();
    etcdctl(cluster.member(0), &format!("snapshot save {file}"));
    cluster.members_mut().iter_mut().for_each(Etcd::kill9);
    for spec in cluster.members().iter().map(Etcd::spec) {
        let staging = spec.data_dir().with_extension("restored");
        let elsewhere = spec.clone().set("data-dir", staging.display().to_string());
        elsewhere.restore(Program::OurEtcdutl, &["snapshot", "restore", &file]);
        fs::remove_dir_all(spec.data_dir().join("member")).expect("remove the old data");
        fs::rename(staging.join("member"), spec.data_dir().join("member")).expect("move the data");
    }

    cluster.members_mut().iter_mut().for_each(respawn);
    assert_whole(&cluster, "");
}

#[test]
fn a_diverged_member_whose_rivals_are_gone_names_a_remedy_that_needs_no_quorum() {
    let mut cluster = start("rivals-gone", 3, |spec| spec);
    diverge(&mut cluster);
    cluster.members_mut()[..2].iter_mut().for_each(Etcd::kill9);
    wait_readyz(cluster.member(2), "run `etcdutl recover` on m2");
}
