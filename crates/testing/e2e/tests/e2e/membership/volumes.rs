//! Old, copied, moved and corrupt data directories.

use std::fs;

use e2e::tempdir::copy_tree;
use e2e::{Cluster, Etcd, Program, Spec, TIMEOUT, eventually, http};

use super::automatic::{assert_whole, automatic, respawn, start, wait_readyz, wipe};
use super::commands::{assert_works, etcdctl, metric, restart_as};

pub(super) fn back_up(member: &mut Etcd) {
    member.terminate();
    copy_tree(&member.spec().data_dir(), &member.spec().data_dir().with_extension("old"));
    member.restart();
}

/// Gives a stopped member the backup of `source`.
pub(super) fn put_back(source: &Spec, member: &Spec) {
    drop(fs::remove_dir_all(member.data_dir()));
    copy_tree(&source.data_dir().with_extension("old"), &member.data_dir());
}

/// Reads the suggested value of `flag` from `/readyz` of member `number`, and restarts all with it.
#[track_caller]
pub(super) fn follow_advice(cluster: &mut Cluster, number: usize, flag: &str) {
    let value = advice_after(cluster.member(number), &format!("--{flag}="));
    restart_all_with(cluster, flag, &value);
}

/// Waits until `/readyz` has `text`, and returns the value that follows it.
#[track_caller]
pub(super) fn advice_after(member: &Etcd, text: &str) -> String {
    let advice = wait_readyz(member, text);
    let rest = advice.split_once(text).expect("the text").1;
    rest.split([' ', '.', '\n']).next().expect("a value").to_owned()
}

pub(super) fn restart_all_with(cluster: &mut Cluster, flag: &str, value: &str) {
    cluster.members_mut().iter_mut().for_each(Etcd::kill9);
    for member in cluster.members_mut() {
        *member = member.spec().clone().set(flag, value).spawn();
    }
}

#[track_caller]
pub(super) fn assert_serves_nobody(member: &Etcd, reason: &str) {
    wait_readyz(member, reason);
    assert_eq!(http::get(member.client(), "/v2/keys").expect("a response").status, 503);
}

/// Counts the streams that the members have accepted.
fn streams(cluster: &Cluster) -> Vec<usize> {
    assert_works(cluster.members());
    let count = |it: &Etcd| it.log().matches("established TCP streaming connection").count();
    cluster.members().iter().map(count).collect()
}

/// Starts one member, backs it up, and grows to three. The first keeps its short list.
fn grown(label: &str) -> Cluster {
    let mut cluster = Cluster::describe(label, &[Program::Ours; 3], |_, spec| automatic(spec));
    let specs = cluster.specs().to_vec();
    let list = format!("m0={}", specs[0].setting("listen-peer-urls").expect("a URL"));
    let alone = specs[0].clone().set("initial-cluster", list);
    back_up(&mut alone.start());
    cluster.spawn_all();
    restart_as(&mut cluster, 0, &alone);
    cluster.members().iter().for_each(|it| drop(wait_readyz(it, "ok")));
    etcdctl(cluster.member(0), "put kept yes");
    assert_whole(&cluster, "");
    cluster
}

#[test]
fn a_cluster_started_from_copied_volumes_does_not_affect_the_original() {
    let mut original = start("drill", 3, |spec| spec);
    etcdctl(original.member(0), "put kept yes");
    assert_whole(&original, "");
    original.members_mut().iter_mut().for_each(back_up);
    let mut drill = Cluster::describe("drill-copy", &[Program::Ours; 3], |_, spec| {
        automatic(spec).set("initial-cluster-token", "drill")
    });
    original.specs().iter().zip(drill.specs()).for_each(|(from, to)| put_back(from, to));
    let before = etcdctl(original.member(0), "member list");
    // Not even the copy of a member that is down may take its place.
    original.member_mut(2).terminate();
    drill.spawn_all();
    drill.members().iter().for_each(|it| assert_serves_nobody(it, "copied or moved"));
    follow_advice(&mut drill, 0, "recover-from");
    assert_whole(&drill, "");
    etcdctl(drill.member(0), "put kept drill");
    original.member_mut(2).restart();
    assert_whole(&original, "");
    assert_eq!(etcdctl(original.member(0), "member list"), before);
}

#[test]
fn a_copied_volume_cannot_join_while_the_original_runs() {
    for state in ["auto", "new"] {
        let mut cluster = start("copy", 3, |spec| spec.set("initial-cluster-state", state));
        back_up(cluster.member_mut(0));
        let source = cluster.specs()[0].clone();
        let moved = source
            .clone()
            .member("copy", cluster.addresses().claim(), cluster.directory().path())
            .set("name", "m0")
            .set("initial-cluster", source.setting("initial-cluster").expect("a list"));
        let url = source.setting("listen-peer-urls").expect("a URL");
        for copy in [moved.clone(), moved.clone().set("initial-advertise-peer-urls", url)] {
            put_back(&source, &copy);
            assert_serves_nobody(&copy.spawn(), "is a copy");
        }
        let before = streams(&cluster);
        let forced =
            moved.set("initial-cluster-state", "new").set("force-new-cluster", "true").start();
        assert!(!forced.log().contains("added peer"));
        assert_eq!(streams(&cluster), before);
    }
}

#[test]
fn a_member_rejoins_with_a_volume_from_before_the_cluster_grew() {
    let mut cluster = grown("grown");
    let (spec, short_list) = (cluster.specs()[0].clone(), cluster.member(0).spec().clone());
    cluster.member_mut(0).kill9();
    put_back(&spec, &spec);
    *cluster.member_mut(0) = spec.spawn();
    assert_whole(&cluster, "");
    assert!(spec.data_dir().join("auto/retired-1").exists());
    // Without its log too, it finds the members that it does not list.
    cluster.member_mut(0).terminate();
    fs::remove_dir_all(spec.data_dir().join("member/wal")).expect("remove");
    *cluster.member_mut(0) = short_list.spawn();
    assert_whole(&cluster, "");
}

#[test]
fn a_member_with_a_diverged_volume_stops_serving_when_its_peers_return() {
    let mut cluster = grown("forked");
    cluster.members_mut().iter_mut().for_each(Etcd::kill9);
    put_back(&cluster.specs()[0], &cluster.specs()[0]);
    cluster.member_mut(0).restart();
    etcdctl(cluster.member(0), "put kept no");
    cluster.members_mut()[1..].iter_mut().for_each(respawn);
    assert_serves_nobody(cluster.member(0), "different histories");
    let with_whole_list = cluster.specs()[0].clone();
    restart_as(&mut cluster, 0, &with_whole_list);
    follow_advice(&mut cluster, 0, "set-aside");
    assert_whole(&cluster, "");
}

#[test]
fn a_volume_that_has_continued_alone_is_kept_even_if_it_restarts_before_it_meets_its_peers() {
    let mut cluster = grown("forked-unseen");
    cluster.members_mut().iter_mut().for_each(Etcd::kill9);
    put_back(&cluster.specs()[0], &cluster.specs()[0]);
    cluster.member_mut(0).restart();
    etcdctl(cluster.member(0), "put kept no");
    cluster.member_mut(0).terminate();

    cluster.members_mut()[1..].iter_mut().for_each(respawn);
    assert_works(&cluster.members()[1..]);
    *cluster.member_mut(0) = cluster.specs()[0].spawn();
    assert_serves_nobody(cluster.member(0), "different histories");
}

#[test]
fn a_majority_started_from_old_volumes_does_not_overwrite_a_newer_member() {
    let mut cluster = start("overtaken", 3, |spec| {
        spec.set("snapshot-count", "5").set("snapshot-catchup-entries", "1")
    });
    cluster.members_mut()[..2].iter_mut().for_each(back_up);
    etcdctl(cluster.member(2), "put kept yes");
    cluster.members_mut().iter_mut().rev().for_each(|it| _ = it.terminate());
    cluster.specs()[..2].iter().for_each(|spec| put_back(spec, spec));
    // After the second start, only the database still tells where the logs have diverged.
    for _ in 0..2 {
        cluster.members_mut()[..2].iter_mut().for_each(Etcd::kill9);
        cluster.members_mut()[..2].iter_mut().for_each(respawn);
        wait_readyz(cluster.member(0), "ok");
        (0..20).for_each(|_| drop(etcdctl(cluster.member(0), "put kept no")));
    }
    respawn(cluster.member_mut(2));
    assert_serves_nobody(cluster.member(2), "different histories");
}

#[test]
fn members_with_volumes_from_before_a_recovery_refuse_to_serve() {
    let mut cluster = start("revived", 3, |spec| spec);
    cluster.members_mut()[..2].iter_mut().for_each(back_up);
    cluster.members_mut()[..2].iter_mut().for_each(wipe);
    cluster.members_mut()[..2].iter_mut().for_each(respawn);
    follow_advice(&mut cluster, 2, "recover-from");
    etcdctl(cluster.member(2), "put kept yes");
    assert_whole(&cluster, "");
    cluster.members_mut()[..2].iter_mut().for_each(Etcd::kill9);
    cluster.specs()[..2].iter().for_each(|spec| put_back(spec, spec));
    // While m2 still reports a leader, the old volumes would make way for its cluster.
    eventually("no leader", TIMEOUT, || {
        metric(cluster.member(2), "etcd_server_has_leader").filter(|it| *it == 0.0)
    });
    cluster.members_mut()[..2].iter_mut().for_each(respawn);
    assert_serves_nobody(cluster.member(0), "To keep that of m0, m1");
    assert_serves_nobody(cluster.member(1), "different histories");
    follow_advice(&mut cluster, 0, "set-aside");
    follow_advice(&mut cluster, 2, "recover-from");
    assert_whole(&cluster, "");
}

#[test]
fn a_member_that_lost_its_wal_rejoins_or_recovers_from_its_database() {
    for count in [3, 1] {
        let mut cluster = start("no-log", count, |spec| spec);
        etcdctl(cluster.member(0), "put kept yes");
        for is_truncated in [false, true] {
            cluster.member_mut(0).terminate();
            for entry in
                fs::read_dir(cluster.specs()[0].data_dir().join("member/wal")).expect("list")
            {
                let path = entry.expect("an entry").path();
                if is_truncated { fs::write(path, "") } else { fs::remove_file(path) }
                    .expect("damage");
            }
            respawn(cluster.member_mut(0));
            if count == 1 {
                follow_advice(&mut cluster, 0, "recover-from");
            }
            assert_whole(&cluster, "");
        }
    }
}

#[test]
fn a_retired_member_does_not_rejoin_if_unlisted_or_forbidden() {
    let mut cluster = start("retired", 3, |spec| spec.set("strict-reconfig-check", "false"));
    etcdctl(cluster.member(0), "member retire m1 m2");
    let list = format!("m0=http://{}", cluster.member(0).peer());
    for (number, flag, value) in
        [(1, "initial-cluster", &*list), (2, "rejoin-after-removal", "false")]
    {
        let spec = cluster.specs()[number].clone().set(flag, value);
        restart_as(&mut cluster, number, &spec);
        assert_serves_nobody(cluster.member(number), &format!("--{flag} to join"));
        cluster.member_mut(number).kill9();
        fs::remove_dir_all(spec.data_dir().join("member/wal")).expect("remove");
        respawn(cluster.member_mut(number));
        assert_serves_nobody(cluster.member(number), &format!("--{flag} to join"));
    }
    assert_eq!(etcdctl(cluster.member(0), "member list").lines().count(), 1);
}

#[test]
fn a_standby_stops_serving_if_its_only_voter_is_rolled_back() {
    let mut cluster = start("standby", 2, |spec| {
        let is_standby = spec.setting("name") == Some("m1");
        spec.set("learner-serves-clients", is_standby.to_string())
    });
    back_up(cluster.member_mut(0));
    etcdctl(cluster.member(0), "put kept yes");
    assert_whole(&cluster, "");
    cluster.member_mut(0).terminate();
    put_back(&cluster.specs()[0], &cluster.specs()[0]);
    respawn(cluster.member_mut(0));
    assert_serves_nobody(cluster.member(1), "different histories");
}

#[test]
fn a_member_can_change_its_address_and_its_old_copy_cannot_rejoin() {
    let mut cluster = start("moving", 3, |spec| spec);
    etcdctl(cluster.member(0), "put kept yes");
    back_up(cluster.member_mut(2));
    let (old, directory) = (cluster.specs()[2].clone(), cluster.directory().path().to_owned());
    let moved = old.clone().member("m2", cluster.addresses().claim(), &directory);
    restart_as(&mut cluster, 2, &moved);
    cluster.member(2).wait_log("announced new peer URLs", TIMEOUT);
    assert_whole(&cluster, "");
    let copy = old.clone().member("copy", cluster.hosts()[2], &directory);
    put_back(&old, &copy);
    for state in ["auto", "existing"] {
        assert_serves_nobody(
            &copy.clone().set("initial-cluster-state", state).spawn(),
            "is a copy",
        );
    }
}

#[test]
fn a_member_left_out_of_a_second_restore_is_detected_as_diverged() {
    let mut cluster = start("restored", 3, |spec| spec);
    let file = cluster.directory().path().join("snapshot.db");
    for count in [3, 2] {
        assert_works(cluster.members());
        etcdctl(cluster.member(0), &format!("snapshot save {}", file.display()));
        // Without a write that the snapshot lacks, the member that is left out would simply rejoin.
        etcdctl(cluster.member(2), "put after-the-snapshot yes");
        for member in cluster.members_mut() {
            member.terminate();
        }
        for member in &mut cluster.members_mut()[..count] {
            fs::remove_dir_all(member.spec().data_dir()).expect("remove");
            let flags = ["name", "data-dir", "initial-cluster", "initial-advertise-peer-urls"];
            let flags =
                flags.map(|it| format!("--{it}={}", member.spec().setting(it).expect("a value")));
            etcdctl(member, &format!("snapshot restore {} {}", file.display(), flags.join(" ")));
            respawn(member);
        }
    }
    assert_works(&cluster.members()[..2]);
    respawn(cluster.member_mut(2));
    let conflicts = |it: &Etcd| it.log().contains("different histories");
    eventually("a conflict", TIMEOUT, || cluster.members().iter().any(conflicts).then_some(()));
}

#[test]
fn the_remedy_for_a_cloned_volume_spares_the_member_that_it_was_taken_from() {
    let mut cluster = start("cloned", 3, |spec| spec);
    etcdctl(cluster.member(0), "put kept yes");
    assert_whole(&cluster, "");
    back_up(cluster.member_mut(1));
    cluster.member_mut(0).kill9();
    put_back(&cluster.specs()[1], &cluster.specs()[0]);
    respawn(cluster.member_mut(0));

    follow_advice(&mut cluster, 0, "set-aside");
    assert_whole(&cluster, "");
    assert!(!cluster.specs()[1].data_dir().join("auto/retired-1").exists());
}
