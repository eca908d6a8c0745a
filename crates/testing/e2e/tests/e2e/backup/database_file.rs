//! Restores from `member/snap/db` instead of a snapshot.

use std::fs;
use std::process::Command;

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

/// Runs the suggested command in a shell, and checks that the new member has all keys.
#[track_caller]
fn follow_advice(sandbox: &Sandbox, stderr: &str, spec: &Spec, data_dir: &str) {
    assert!(stderr.contains("lacks the last 3 requests in its member's WAL"), "{stderr}");
    assert!(stderr.contains("recover creates a one-member cluster: run it once"), "{stderr}");
    assert!(!stderr.contains("may have failed"), "{stderr}");
    let advice = stderr.lines().find_map(|line| line.split_once("run: etcdutl ")).expect(stderr).1;
    let mut shell = Command::new("sh");
    shell.arg("-c").arg(format!("\"$0\" {advice}")).arg(OurEtcdutl.path());
    shell.current_dir(sandbox.directory.path());
    let done = e2e::etcdctl::run(shell, "", TIMEOUT);
    assert!(done.exit == Exit::Code(0) && !done.stderr.contains("warning"), "{done:?}");
    let data_dir = sandbox.directory.path().join(data_dir);
    let mut etcd = spec.clone().set("data-dir", data_dir.to_string_lossy()).start();
    assert_eq!(keys(&etcd).1, 3);
    assert!(v2::exists(etcd.client(), "late"));
    etcd.terminate();
}

#[test]
fn tools_print_a_working_recovery_command_if_the_database_lags_its_wal() {
    let sandbox = Sandbox::new("etcdutl-lagging-database");
    let spec = member_with_lagging_database(&sandbox);
    let stderr = stderr_of(&sandbox, OurEtcdutl, RESTORE, &[DB, "--data-dir=a/"]);
    follow_advice(&sandbox, &stderr, &spec, "a.recovered");
    let stderr = stderr_of(&sandbox, OurEtcdutl, &["recover", DB], &["--data-dir=b", "--name=m"]);
    assert!(stderr.ends_with(" --name m\n"), "{stderr}");
    follow_advice(&sandbox, &stderr, &spec, "b.recovered");
    let stderr = stderr_of(&sandbox, OurEtcdctl, &["history", "early"], &["--from", DB]);
    follow_advice(&sandbox, &stderr, &spec, "recovered.etcd");

    let root = sandbox.directory.path();
    fs::rename(root.join("m.etcd/member"), root.join("old member")).unwrap();
    std::os::unix::fs::symlink("old member/snap/db", root.join("link")).unwrap();
    let stderr = stderr_of(&sandbox, OurEtcdctl, RESTORE, &["link", "--data-dir=c"]);
    follow_advice(&sandbox, &stderr, &spec, "c.recovered");
}

#[test]
fn restore_warns_unless_the_wal_shows_that_the_database_is_complete() {
    let sandbox = Sandbox::new("etcdutl-complete-database");
    member_with_lagging_database(&sandbox).start().terminate();
    let restore = |dir| stderr_of(&sandbox, OurEtcdutl, RESTORE, &[DB, "--data-dir", dir]);
    let stderr = restore("complete");
    assert!(!stderr.contains("warning"), "{stderr}");

    let wal = sandbox.directory.path().join("m.etcd/member/wal");
    fs::write(wal.join("0000000000000000-0000000000000000.wal"), "corrupt").unwrap();
    let stderr = restore("corrupt");
    assert!(stderr.contains("may lack recent writes; cannot check its WAL"), "{stderr}");

    fs::remove_dir_all(wal).unwrap();
    let stderr = restore("missing");
    assert!(stderr.contains("use etcdutl recover DATA_DIR[=WAL_DIR]"), "{stderr}");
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
}
