//! A saved snapshot is restored by either tool, and started by either server.

use e2e::{Api, Cluster, Etcdctl, Program, Spec};

use super::contents::{self, Contents};
use super::{SHORT_LOG, start_settled, start_with, swap, v2, with_program};

for_releases!(go_and_etch_restore_and_serve_a_go_snapshot);

fn go_and_etch_restore_and_serve_a_go_snapshot(go: Program) {
    let mut cluster = start_settled("release-snapshot", go, 1);
    cluster.connect(0).put("k", "v");
    let file = save(&cluster, Program::OurEtcdctl);
    let spec = cluster.specs()[0].clone();
    cluster.member_mut(0).kill9();
    for tool in [Program::OurEtcdutl, tool_of(go)] {
        for server in [Program::Ours, go] {
            restore(tool, &file, &spec);
            let restored = with_program(&spec, server).start();
            let client = restored.connect();
            assert_eq!(client.get("k"), "v", "restored by {tool:?}, started by {server:?}");
            client.put("k", "new");
        }
    }
}

/// Go's tool copies all rows of a snapshot, including those of our v2 store. They belong to the old
/// cluster, so ours must ignore them.
#[test]
fn go_tools_inspect_and_restore_an_etch_snapshot() {
    let mut cluster = start_with("release-restored", &[Program::Ours], &SHORT_LOG);
    let before = contents::write(cluster.member(0), "old", true);
    let file = save(&cluster, Program::GoEtcdctl34);
    let status = |tool| {
        let status = Etcdctl::offline(tool).ok(&["snapshot", "status", &file, "-w", "json"]);
        // 3.4 counts rows instead of keys.
        ["hash", "revision", "totalSize"].map(|name| e2e::v3::json::parse(&status)[name].clone())
    };
    assert_eq!(status(Program::OurEtcdctl), status(Program::GoEtcdctl34));
    let member = cluster.member_mut(0);
    member.kill9();
    restore(Program::GoEtcdutl351, &file, member.spec());
    member.restart();
    assert_eq!(v2(member, "GET", "old", "").status, 404, "v2 keys are not part of a snapshot");
    assert_eq!(v2(member, "PUT", "_hidden", "value=new").status, 201);
    let after = Contents::of(member);
    assert_eq!((&after.history, &after.lease), (&before.history, &before.lease));
    assert_ne!(after.members[0]["ID"], before.members[0]["ID"]);
    swap(member, Program::GoEtcd351);
    assert_eq!(Contents::of(member), after);
}

/// Saves a snapshot of the only member, and returns its path.
fn save(cluster: &Cluster, tool: Program) -> String {
    let file = cluster.directory().join("saved.db").display().to_string();
    let saved = Etcdctl::new(tool, Api::V3, cluster.endpoints()).run(&["snapshot", "save", &file]);
    assert_eq!(saved.success(), format!("Snapshot saved at {file}\n"));
    file
}

/// Returns the program that restores snapshots for a release.
pub(super) fn tool_of(go: Program) -> Program {
    match go {
        Program::GoEtcd34 => Program::GoEtcdctl34,
        Program::GoEtcd351 => Program::GoEtcdutl351,
        _ => go,
    }
}

/// Replaces the directory of a member by that of a new cluster.
pub(super) fn restore(tool: Program, file: &str, spec: &Spec) {
    // The default token gives the restored cluster other IDs.
    let spec = spec.clone().unset("initial-cluster-token");
    match tool {
        Program::GoEtcd36 | Program::GoEtcd37 => spec.restore(tool, &["restore", file]),
        _ => spec.restore(tool, &["snapshot", "restore", file]),
    }
}
