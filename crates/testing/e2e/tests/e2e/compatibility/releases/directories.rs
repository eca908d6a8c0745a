//! Data directories pass between the programs, and `check upgrade` knows when
//! they cannot.

use e2e::etcd::STOP_TIMEOUT;
use e2e::{Etcd, Exit, Program, TIMEOUT};
use serde_json::{Value, json};

use super::contents::{self, Contents};
use super::{
    SHORT_LOG, add_learner, assert_equal_hashes, etcdutl, has_v2, join, name_of, on_copy,
    start_settled, start_with, swap, v2, wait_cluster_version, with_program,
};

for_releases!(a_go_directory_used_by_etch_can_still_be_upgraded);

fn a_go_directory_used_by_etch_can_still_be_upgraded(go: Program) {
    let mut cluster = start_settled("release-directory", go, 1);
    let guest = cluster.connect(0);
    guest.ok("lease/grant", r#"{"ID":7,"TTL":600}"#);
    guest.ok("kv/put", r#"{"key":`k`,"value":`v`,"lease":7}"#);
    let (learner, _) = add_learner(&mut cluster, 0, go);
    guest.ok(
        "maintenance/alarm",
        json!({"action": "ACTIVATE", "memberID": learner, "alarm": "NOSPACE"}),
    );
    if has_v2(go) {
        assert_eq!(v2(cluster.member(0), "PUT", "old", "value=kept").status, 201);
    }
    drop(guest.enable_auth());
    drop(guest);
    let member = cluster.member_mut(0);
    let expected = seen_by_root(member);
    let next = match go {
        Program::GoEtcd34 => Some(Program::GoEtcd351),
        Program::GoEtcd351 => Some(Program::GoEtcd36),
        Program::GoEtcd36 => Some(Program::GoEtcd37),
        _ => None,
    };
    for program in [Program::Ours, go, Program::Ours].into_iter().chain(next) {
        if has_v2(go) && !has_v2(program) {
            assert_eq!(v2(member, "DELETE", "old", "").status, 200);
            migrate(member, program);
        }
        let _ = member.terminate();
        assert_eq!(obstacles(member, program), "");
        // The alarm makes the member unhealthy.
        *member = with_program(member.spec(), program).spawn();
        member.wait_log("ready to serve client requests", TIMEOUT);
        assert_eq!(seen_by_root(member), expected, "{program:?}");
        if has_v2(go) && has_v2(program) {
            assert!(v2(member, "GET", "old", "").body.contains("kept"), "{program:?}");
        }
    }
}

/// Returns what a client sees of keys, leases, members, alarms and users.
fn seen_by_root(member: &Etcd) -> Value {
    let root = member.connect().login("root");
    json!([
        root.ok("kv/range", r#"{"key":`k`}"#)["kvs"],
        root.ok("lease/timetolive", r#"{"ID":7,"keys":true}"#)["keys"],
        root.ok("cluster/member/list", "{}")["members"],
        root.ok("maintenance/alarm", "{}")["alarms"],
        root.ok("auth/role/get", r#"{"role":"root"}"#)["perm"].is_array(),
    ])
}

/// Returns the obstacles that `check upgrade` names for the directory of a member.
#[track_caller]
fn obstacles(member: &Etcd, program: Program) -> String {
    let directory = member.spec().setting("data-dir").expect("a directory");
    let checked = etcdutl(&["check", "upgrade", directory, "--to", name_of(program)]);
    let found: String = checked.stdout.lines().filter(|it| it.starts_with("obstacle: ")).collect();
    assert_eq!(checked.exit, Exit::Code(i32::from(!found.is_empty())), "{checked:?}");
    found
}

fn run_migrate(member: &Etcd, program: Program) -> e2e::Finished {
    let directory = member.spec().setting("data-dir").expect("a directory");
    etcdutl(&["migrate", "--data-dir", directory, "--target-version", name_of(program)])
}

/// Stops a member whose log has entries that `program` cannot apply, and does what the check says.
#[track_caller]
fn migrate(member: &mut Etcd, program: Program) {
    let _ = member.terminate();
    assert!(obstacles(member, program).contains("etcdutl migrate"));
    let _ = run_migrate(member, program).success();
}

#[test]
fn go_3_7_accepts_an_etch_directory_without_v2_keys() {
    let mut cluster = start_with("release-founded", &[Program::Ours], &[]);
    let member = cluster.member_mut(0);
    member.connect().put("k", "v");
    assert_eq!(v2(member, "PUT", "old", "value=1").status, 201);
    let checked = etcdutl(&["check", "upgrade", &member.client_url(), "--to", "3.7"]);
    assert!(checked.exit == Exit::Code(1) && checked.stdout.contains("v2-to-v3"), "{checked:?}");
    let _ = member.terminate();
    assert!(obstacles(member, Program::GoEtcd37).contains("v2-to-v3"));
    assert!(run_migrate(member, Program::GoEtcd37).stderr.contains("v2 keys"));

    member.restart();
    assert_eq!(v2(member, "DELETE", "old", "").status, 200);
    migrate(member, Program::GoEtcd37);
    for program in [Program::GoEtcd37, Program::Ours] {
        swap(member, program);
        assert_eq!(member.connect().get("k"), "v");
    }
}

/// Only a leader of 3.5 raises the cluster version to 3.5. Ours keeps it, and takes v2 writes.
#[test]
fn go_3_4_refuses_a_directory_whose_cluster_version_rose_to_3_5() {
    const REFUSAL: &str = "cluster cannot be downgraded (current version: 3.4.23 is lower than \
                           determined cluster version: 3.5)";
    let mut cluster = start_with("release-raised", &[Program::Ours], &SHORT_LOG);
    let member = cluster.member_mut(0);
    contents::write(member, "before", true);
    wait_cluster_version(member, "3.4");
    for program in [Program::GoEtcd351, Program::Ours] {
        swap(member, program);
        wait_cluster_version(member, "3.5");
    }
    let expected = contents::write(member, "after", true);
    member.kill9();
    for is_forced in ["false", "true"] {
        let spec = on_copy(member, Program::GoEtcd34).set("force-new-cluster", is_forced);
        let (exit, log) = spec.run_to_end(STOP_TIMEOUT);
        assert!(exit != Exit::Code(0) && log.contains(REFUSAL), "{exit:?}: {log}");
    }
    let go = on_copy(member, Program::GoEtcd351).set("force-new-cluster", "true").start();
    assert_eq!(Contents::of(&go), expected);
    wait_cluster_version(&go, "3.5");
}

/// Apart from its `.snap` files, a directory of 3.7 is like one of 3.8.
#[test]
fn etch_starts_from_a_go_directory_without_snap_files() {
    let mut cluster = start_settled("release-no-snap", Program::GoEtcd37, 1);
    let first = cluster.member_mut(0);
    let _ = first.terminate();
    *first = first.spec().clone().set("snapshot-count", "20").start();
    let client = first.connect();
    while !first.log().contains("saved snapshot to disk") {
        client.put("k", "v");
    }
    // The last snapshot record does not know this member.
    join(&mut cluster, 0, Program::Ours);
    let first = cluster.member_mut(0);
    let _ = first.terminate();
    for file in std::fs::read_dir(first.spec().data_dir().join("member/snap")).unwrap() {
        let path = file.unwrap().path();
        if path.extension().is_some_and(|extension| extension == "snap") {
            std::fs::remove_file(path).unwrap();
        }
    }
    assert_eq!(obstacles(first, Program::Ours), "");
    swap(first, Program::Ours);
    first.wait_log("took the members from the database", TIMEOUT);
    let members = cluster.connect_all();
    e2e::membership::move_leader(&members, 0);
    members[0].put("k", "new");
    assert_eq!(members[1].get("k"), "new");
    assert_equal_hashes(&members);
}
