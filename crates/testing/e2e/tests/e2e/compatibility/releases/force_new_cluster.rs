//! `--force-new-cluster`: what it keeps, and when it is ignored.

use e2e::membership::move_leader;
use e2e::{Cluster, Etcd, Program, TIMEOUT, eventually};
use serde_json::json;

use super::contents::{self, Contents};
use super::{SHORT_LOG, STEADY_LEADER, etcdutl, on_copy, start_with, v2};

const FORCE: (&str, &str) = ("force-new-cluster", "true");
const IGNORED: &str = "ignoring --force-new-cluster";
const WAITING: &str = "--force-new-cluster may be left over";

#[test]
fn a_leftover_force_flag_evicts_only_members_that_are_gone() {
    // The member waits for 15 election timeouts.
    let options = [FORCE, ("election-timeout", "200"), ("heartbeat-interval", "20")];
    let mut cluster = start_with("force-leftover", &[Program::Ours], &options);
    cluster.member_mut(0).kill_and_restart();
    let mut list = cluster.specs()[0].setting("initial-cluster").expect("a list").to_owned();
    for number in 1..3 {
        let (peer, spec) = cluster.describe_joiner(Program::Ours);
        cluster.connect(number - 1).ok("cluster/member/add", json!({"peerURLs": [peer]}));
        list += &format!(",m{number}={peer}");
        eventually("m0 to list the member", TIMEOUT, || {
            e2e::http::get(cluster.member(0).peer(), "/members")
                .ok()?
                .body
                .contains(&peer)
                .then_some(())
        });
        cluster.join(&spec.set("initial-cluster", &list)).wait_ready(TIMEOUT);
    }

    cluster.member_mut(0).kill9();
    let other = cluster.connect(1);
    eventually("a write without m0", TIMEOUT, || other.try_put("k", "v").ok());
    cluster.member_mut(0).restart();
    assert_eq!(member_count(cluster.member(0)), 3);
    assert_eq!(cluster.connect(0).get("k"), "v");
    cluster.member(0).wait_log(IGNORED, TIMEOUT);

    cluster.members_mut().iter_mut().for_each(Etcd::kill9);
    cluster.member_mut(0).restart();
    assert_eq!(member_count(cluster.member(0)), 1);
    assert_eq!(cluster.connect(0).get("k"), "v");
}

#[test]
fn a_leftover_force_flag_survives_a_restart_of_the_whole_cluster() {
    for flagged in [1, 3] {
        let force = |number, spec: e2e::Spec| spec.set(FORCE.0, (number < flagged).to_string());
        let mut cluster = Cluster::start_with("force-outage", &[Program::Ours; 3], force);
        cluster.members_mut().iter_mut().for_each(Etcd::kill9);

        // The member with the flag is the first to return.
        let first = cluster.member_mut(0);
        *first = first.spec().spawn();
        eventually("m0 to wait or serve", TIMEOUT, || {
            (first.log().contains(WAITING) || first.is_healthy()).then_some(())
        });
        for member in &mut cluster.members_mut()[1..] {
            *member = member.spec().spawn();
        }

        for member in cluster.members_mut() {
            member.wait_ready(TIMEOUT);
            assert_eq!(member_count(member), 3, "{flagged} with the flag");
        }
    }
}

/// Go's etcd leaves no record of the flag.
#[test]
fn a_force_flag_may_be_left_over_at_the_first_start_after_a_migration() {
    let mut cluster = start_with("force-migrated", &[Program::GoEtcd37; 3], &[]);
    cluster.members_mut().iter_mut().for_each(Etcd::kill9);

    let mut first = cluster.specs()[0].clone().program(Program::Ours).set_all(&[FORCE]).spawn();
    first.wait_log(WAITING, TIMEOUT);
    cluster.member_mut(1).restart();
    first.wait_ready(TIMEOUT);
    assert_eq!(member_count(&first), 3);
}

#[test]
fn force_new_cluster_does_not_evict_the_second_of_two_members() {
    for other in [Program::Ours, Program::GoEtcd34, Program::GoEtcd37] {
        let mut cluster = start_with("force-pair", &[Program::Ours, other], &[]);
        let member = cluster.member_mut(0);
        member.kill9();
        *member = member.spec().clone().set_all(&[FORCE]).start();
        assert_eq!(member_count(member), 2, "{other:?}");
    }
}

/// A recovery does not wait, and is not held up by a survivor that cannot make a quorum.
#[test]
fn a_new_force_flag_takes_effect_at_once_without_a_quorum() {
    let mut cluster = start_with("force-minority", &[Program::Ours; 4], &[]);
    for number in [0, 2, 3] {
        cluster.member_mut(number).kill9();
    }

    let forced = cluster.specs()[0].clone().set_all(&[FORCE]).start();
    assert_eq!(member_count(&forced), 1);
    assert!(!forced.log().contains(WAITING));
}

fn member_count(member: &Etcd) -> usize {
    let list = member.connect().ok("cluster/member/list", "{}");
    list["members"].as_array().expect("members").len()
}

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
