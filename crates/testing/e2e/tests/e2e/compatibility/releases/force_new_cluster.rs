//! `--force-new-cluster` on the directories of three members of ours.

use e2e::membership::move_leader;
use e2e::{Cluster, Etcd, Program, TIMEOUT, eventually};

use super::contents::{self, Contents};
use super::{SHORT_LOG, STEADY_LEADER, etcdutl, on_copy, start_with, v2};

#[test]
fn force_new_cluster_keeps_the_data_of_one_surviving_member() {
    let mut cluster = start_with("release-forced", &[Program::Ours; 3], &SHORT_LOG);
    let written = contents::write(cluster.member(0), "three", true);
    // These reads are linearizable, so every member knows that all entries are committed.
    let all: Vec<Contents> = cluster.members().iter().map(Contents::of).collect();
    assert!(all.iter().all(|it| *it == written), "{all:?}");
    let _ = cluster.member_mut(2).terminate();
    // Go's `--force-new-cluster` drops the entries after the commit index in the log, which a
    // member writes when it stops or with its next entry. The entry below must reach both remaining
    // members, and changes no contents. The stop may have caused an election.
    let client = cluster.connect(0);
    eventually("a further entry", TIMEOUT, || {
        client.call("lease/grant", r#"{"TTL":9000}"#).get("ID").cloned()
    });
    cluster.members_mut().iter_mut().for_each(Etcd::kill9);
    for (number, contents) in all.into_iter().enumerate() {
        let expected = contents.alone(&format!("m{number}"));
        for program in [Program::Ours, Program::GoEtcd351, Program::GoEtcd34] {
            let spec = on_copy(cluster.member(number), program);
            let mut member = spec.clone().set("force-new-cluster", "true").start();
            assert_eq!(Contents::of(&member), expected, "{program:?}");
            member.connect().put("alone", "yes");
            assert_eq!(v2(&member, "PUT", "alone", "value=yes").status, 201);
            if program == Program::Ours {
                let after = Contents::of(&member);
                member.kill9();
                assert_eq!(Contents::of(&spec.start()), after, "a later start needs no flag");
            }
        }
    }
}

#[test]
fn force_new_cluster_drops_an_uncommitted_delete_after_a_clean_stop() {
    let mut cluster = with_uncommitted_delete();
    let member = cluster.member_mut(0);
    member.terminate();
    assert!(has_key(&force(member, Program::GoEtcd351)));
    assert!(has_key(&force(member, Program::Ours)));
    restart_without_quorum_and_stop(member);
    assert!(has_key(&force(member, Program::Ours)));

    let source = member.spec().data_dir().display().to_string();
    let backup = format!("{source}.backup");
    let result = etcdutl(&["backup", "--data-dir", &source, "--backup-dir", &backup]);
    assert_eq!(result.exit, e2e::Exit::Code(0), "{}", result.stderr);
    let restored = member.spec().clone().set("data-dir", backup).set("force-new-cluster", "true");
    assert!(has_key(&restored.start()));
}

/// The files do not show whether the killed member has acknowledged the delete.
#[test]
fn force_new_cluster_applies_an_uncommitted_delete_after_a_crash_and_warns() {
    let assert_kept = |forced: Etcd| {
        assert!(!has_key(&forced));
        let is_warning =
            |line: &str| line.contains("no clean stop") && line.contains("1 DeleteRange");
        forced.wait_log("ready to serve client requests", TIMEOUT);
        assert!(forced.log().lines().any(is_warning));
    };
    let mut cluster = with_uncommitted_delete();
    let member = cluster.member_mut(0);
    member.kill9();
    assert_kept(force(member, Program::Ours));
    restart_without_quorum_and_stop(member);
    assert_kept(force(member, Program::Ours));
}

/// Returns a cluster in which only m0 runs, and a delete of the key `k` has timed out there.
fn with_uncommitted_delete() -> Cluster {
    let mut cluster = start_with("release-tail", &[Program::Ours; 2], &[STEADY_LEADER]);
    let members = cluster.connect_all();
    move_leader(&members, 0);
    members[0].put("k", "v");
    cluster.member_mut(1).kill9();
    assert!(members[0].call("kv/deleterange", r#"{"key":`k`}"#)["header"].is_null());
    cluster
}

fn restart_without_quorum_and_stop(member: &mut Etcd) {
    *member = member.spec().spawn();
    eventually("the peer port", TIMEOUT, || e2e::http::get(member.peer(), "/version").ok());
    member.terminate();
}

fn force(member: &Etcd, program: Program) -> Etcd {
    on_copy(member, program).unset(STEADY_LEADER.0).set("force-new-cluster", "true").start()
}

fn has_key(member: &Etcd) -> bool {
    member.connect().ok("kv/range", r#"{"key":`k`}"#)["kvs"].is_array()
}
