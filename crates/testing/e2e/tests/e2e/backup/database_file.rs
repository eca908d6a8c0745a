//! Restores from `member/snap/db` instead of a snapshot.

use std::fs;

use e2e::Program::{self, OurEtcdctl, OurEtcdutl, Ours};
use e2e::{Cluster, Exit, Sandbox, Spec, TIMEOUT, eventually, v2};

use super::keys;

const DB: &str = "m.etcd/member/snap/db";
const RESTORE: &[&str] = &["snapshot", "restore", "--skip-hash-check"];

/// Leaves a member whose database has one key, and whose WAL has two more v3 keys and a v2 key.
fn member_with_lagging_database(sandbox: &Sandbox) -> Spec {
    let spec = sandbox.member_with_v2(Ours, "m");
    let mut etcd = spec.start();
    etcd.etcdctl().ok(&["put", "early", "v"]);
    etcd.terminate();
    let db = sandbox.directory.path().join(DB);
    let early = fs::read(&db).expect("read database");
    let mut etcd = spec.start();
    etcd.etcdctl().ok(&["put", "a", "v"]);
    etcd.etcdctl().ok(&["put", "b", "v"]);
    v2::put(etcd.client(), "late", "value=v");
    etcd.kill9();
    // Undoes any commit that happened before the kill.
    fs::write(&db, early).expect("write database");
    spec
}

#[track_caller]
fn stderr_of(sandbox: &Sandbox, tool: Program, command: &[&str], arguments: &[&str]) -> String {
    let done = sandbox.run(tool, &[command, arguments].concat());
    assert_eq!(done.exit, Exit::Code(0), "{done:?}");
    done.stderr
}

/// Starts a member from `data_dir`, and checks that it has all keys.
#[track_caller]
fn assert_complete(sandbox: &Sandbox, spec: &Spec, data_dir: &str) {
    let data_dir = sandbox.directory.path().join(data_dir);
    let mut etcd = spec.clone().set("data-dir", data_dir.to_string_lossy()).start();
    assert_eq!(keys(&etcd).1, 3);
    assert!(v2::exists(etcd.client(), "late"));
    etcd.terminate();
}

#[test]
fn a_restore_includes_the_writes_that_are_only_in_the_wal() {
    let sandbox = Sandbox::new("etcdutl-lagging-database");
    let spec = member_with_lagging_database(&sandbox);
    let root = sandbox.directory.path();
    let before = fs::read(root.join(DB)).unwrap();

    let stderr = stderr_of(&sandbox, OurEtcdutl, RESTORE, &[DB, "--data-dir=a/"]);
    assert_complete(&sandbox, &spec, "a");
    assert!(stderr.contains("included 3 requests from the WAL"), "{stderr}");
    assert!(!stderr.contains("warning"), "{stderr}");
    stderr_of(&sandbox, OurEtcdutl, &["recover", DB], &["--data-dir=b", "--name=m"]);
    assert_complete(&sandbox, &spec, "b");
    assert!(fs::read(root.join(DB)).unwrap() == before, "the source has changed");

    fs::rename(root.join("m.etcd/member"), root.join("old member")).unwrap();
    std::os::unix::fs::symlink("old member/snap/db", root.join("link")).unwrap();
    stderr_of(&sandbox, OurEtcdctl, RESTORE, &["link", "--data-dir=c"]);
    assert_complete(&sandbox, &spec, "c");
}

#[test]
fn reading_commands_include_the_writes_that_are_only_in_the_wal() {
    let sandbox = Sandbox::new("etcdutl-read-lagging");
    let spec = member_with_lagging_database(&sandbox);
    let read = || {
        let status = sandbox.run(OurEtcdutl, &["snapshot", "status", DB]).success();
        [
            status.split(", ").skip(1).take(2).collect::<Vec<_>>().join(" "),
            sandbox.run(OurEtcdutl, &["hashkv", DB]).success(),
            sandbox.run(OurEtcdctl, &["get", "b", "--from", DB]).success(),
        ]
    };

    let lagging = read();
    spec.start().terminate();
    assert_eq!(lagging, read());
    assert_eq!(lagging[0], "4 3", "revision and keys");
}

/// The member runs, and has taken snapshots. Its file is not older than the newest of them.
#[cfg(feature = "real")]
#[test]
fn the_file_of_a_running_member_of_any_release_is_restored_completely() {
    use Program::{GoEtcd34, GoEtcd37, GoEtcd351};

    let sandbox = Sandbox::new("etcdutl-running");
    for program in [Ours, GoEtcd34, GoEtcd351, GoEtcd37] {
        let name = format!("{program:?}");
        let spec = sandbox.member(program, &name).set("snapshot-count", "10");
        let mut etcd = spec.set("backend-batch-interval", "1h").start();
        let client = etcd.connect();
        for number in 0..25 {
            client.put(format!("k{number}"), "v");
        }

        let db = format!("{name}.etcd/member/snap/db");
        let data_dir = sandbox.directory.join(format!("{name}.restored")).display().to_string();
        stderr_of(&sandbox, OurEtcdutl, RESTORE, &[&db, "--data-dir", &data_dir]);
        etcd.kill9();
        let restored = sandbox.member(Ours, "restored").set("data-dir", data_dir).start();
        assert_eq!(keys(&restored), (26 + super::RAISED_BY, 25), "{name}");
    }
}

#[test]
fn a_restore_fails_on_a_corrupt_wal_and_warns_of_a_missing_one() {
    let sandbox = Sandbox::new("etcdutl-complete-database");
    member_with_lagging_database(&sandbox).start().terminate();
    let restore = |file, dir| stderr_of(&sandbox, OurEtcdutl, RESTORE, &[file, "--data-dir", dir]);
    let stderr = restore(DB, "complete");
    assert!(!stderr.contains("WAL"), "{stderr}");

    let root = sandbox.directory.path();
    let segment = root.join("m.etcd/member/wal/0000000000000000-0000000000000000.wal");
    fs::write(segment, "corrupt").unwrap();
    let refused = sandbox.run(OurEtcdutl, &[RESTORE, &[DB, "--data-dir=corrupt"]].concat());
    assert_eq!(refused.exit, Exit::Code(1), "{refused:?}");
    assert!(refused.stderr.contains("copy the file to another directory"), "{refused:?}");
    assert!(!root.join("corrupt").exists());

    fs::copy(root.join(DB), root.join("lone.db")).unwrap();
    let stderr = restore("lone.db", "lone");
    assert!(stderr.contains("use etcdutl recover DATA_DIR[=WAL_DIR]"), "{stderr}");
}

#[test]
fn a_backup_beside_the_wal_of_another_history_is_restored_alone() {
    let sandbox = Sandbox::new("etcdutl-foreign-wal");
    let spec = sandbox.member(Ours, "m");
    let db = sandbox.directory.path().join(DB);
    let run_with = |keys: &[&str]| {
        let mut etcd = spec.start();
        keys.iter().for_each(|key| drop(etcd.etcdctl().ok(&["put", key, "v"])));
        etcd.terminate();
    };
    run_with(&["old", "b"]);
    let backup = fs::read(&db).unwrap();
    fs::remove_dir_all(spec.data_dir()).unwrap();
    run_with(&["a", "b", "c", "d"]);
    fs::write(&db, backup).unwrap();

    let status = sandbox.run(OurEtcdutl, &["snapshot", "status", DB]);
    assert!(status.stderr.contains("may lack recent writes"), "{status:?}");
    stderr_of(&sandbox, OurEtcdutl, RESTORE, &[DB, "--data-dir=restored"]);
    let data_dir = sandbox.directory.join("restored").display().to_string();
    assert_eq!(keys(&spec.set("data-dir", data_dir).start()).1, 2);
}

/// Refused puts are in the WAL, but not in the file, like the puts of another history.
#[test]
fn a_wal_with_refused_puts_is_not_dropped() {
    let sandbox = Sandbox::new("etcdutl-refused-puts");
    let spec = sandbox.member(Ours, "m").set("snapshot-count", "5");
    let spec = spec.set("quota-backend-bytes", "1000000").set("quota-alarm", "manual");
    let mut etcd = spec.start();
    let client = etcd.connect();
    let value = "v".repeat(400_000);
    let stored = (0..20).filter(|it| client.try_put(format!("k{it}"), &value).is_ok()).count();
    assert!((1..20).contains(&stored), "{stored} puts fit");
    eventually("the alarm", TIMEOUT, || client.try_put("k0", "v").err());
    for _ in 0..13 {
        client.try_put("small", "v").expect_err("the alarm is raised");
    }
    etcd.terminate();

    let db = sandbox.directory.path().join(DB);
    let early = fs::read(&db).unwrap();
    let mut etcd = spec.set("snapshot-count", "1000").spawn();
    // A member with an alarm is not healthy.
    etcd.wait_log("published local member", TIMEOUT);
    etcd.etcdctl().ok(&["del", "k0"]);
    etcd.kill9();
    fs::write(&db, early).unwrap();

    // The restore may leave the choice to the operator, but must not bring the key back.
    let restore = sandbox.run(OurEtcdutl, &[RESTORE, &[DB, "--data-dir=new.etcd"]].concat());
    if restore.exit != Exit::Code(0) {
        assert!(restore.stderr.contains("use etcdutl recover DATA_DIR"), "{restore:?}");
        stderr_of(&sandbox, OurEtcdutl, &["recover", "m.etcd"], &["--data-dir=new.etcd"]);
    }
    let restored = sandbox.member(Ours, "new").spawn();
    restored.wait_log("published local member", TIMEOUT);
    assert_eq!(restored.etcdctl().ok(&["get", "k0"]), "");
}

#[cfg(feature = "real")]
#[test]
fn the_v2_keys_of_a_stopped_go_member_are_restored() {
    let sandbox = Sandbox::new("etcdutl-go-v2");
    let mut etcd = sandbox.member_with_v2(Program::GoEtcd34, "m").start();
    v2::put(etcd.client(), "early", "value=v");
    etcd.connect().put("late", "v");
    etcd.terminate();

    stderr_of(&sandbox, OurEtcdutl, RESTORE, &[DB, "--data-dir=restored.etcd"]);
    assert!(v2::exists(sandbox.member_with_v2(Ours, "restored").start().client(), "early"));
}

#[test]
fn an_uncommitted_delete_in_the_wal_is_reported() {
    let sandbox = Sandbox::new("etcdutl-uncommitted");
    let options = [("election-timeout", "5000")];
    let mut cluster = Cluster::with_options("etcdutl-uncommitted-pair", &[Ours; 2], &options);
    let leader = cluster.wait_leader(TIMEOUT);
    let clients = cluster.connect_all();
    cluster.member_mut(1 - leader).kill9();
    let _delete = clients[leader].open("kv/deleterange", r#"{"key":`k`}"#);
    let db = cluster.member(leader).spec().data_dir().join("member/snap/db");
    let mut attempt = 0;
    eventually("the delete to reach the WAL", TIMEOUT, || {
        attempt += 1;
        let arguments = [&*db.to_string_lossy(), &format!("--data-dir={attempt}")];
        let stderr = sandbox.run(OurEtcdutl, &[RESTORE, &arguments].concat()).stderr;
        stderr.contains("may have failed for their clients: 1 DeleteRange").then_some(())
    });

    // A clean stop records that the delete was never acknowledged.
    cluster.member_mut(leader).terminate();
    let arguments = [&*db.to_string_lossy(), "--data-dir=stopped"];
    let stderr = stderr_of(&sandbox, OurEtcdutl, RESTORE, &arguments);
    assert!(!stderr.contains("WAL"), "{stderr}");
}
