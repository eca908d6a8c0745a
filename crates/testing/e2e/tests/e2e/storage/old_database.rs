//! Tests a data directory whose database is older than its raft snapshots.

use e2e::etcd::STOP_TIMEOUT;
use e2e::{Exit, Sandbox, TIMEOUT, eventually, http};

#[test]
fn a_database_older_than_the_raft_snapshot_is_reported() {
    let sandbox = Sandbox::new("old-database");
    let spec = sandbox.single("m");
    let spec = spec.set("snapshot-count", "10");
    let mut etcd = spec.start();
    etcd.terminate();
    let snap = spec.data_dir().join("member/snap");
    let copy = sandbox.directory.join("yesterday");
    std::fs::copy(snap.join("db"), &copy).expect("copy the database");
    etcd.restart();
    for number in 0..40 {
        http::form(etcd.client(), "PUT", &format!("/v2/keys/{number}"), "value=v").expect("PUT");
    }
    eventually("a snapshot", TIMEOUT, || {
        let mut files = std::fs::read_dir(&snap).ok()?.filter_map(Result::ok);
        files.any(|file| file.file_name().to_string_lossy().ends_with(".snap")).then_some(())
    });
    etcd.terminate();
    std::fs::copy(&copy, snap.join("db")).expect("put it back");
    let (exit, log) = spec.run_to_end(STOP_TIMEOUT);
    assert_eq!(exit, Exit::Code(1), "{log}");
    let last = log.lines().last().unwrap_or_default();
    for text in
        ["etcd cannot start", "the database ends at entry", &*snap.join("db").to_string_lossy()]
    {
        assert!(last.contains(text), "no {text:?} in {last}");
    }
    assert!(!log.contains("discovery"), "{log}");
}
