//! Tests that overwritten values leave the database and its copies, as Kubernetes expects of the
//! procedure that turns on encryption.

use std::path::Path;
use std::process::Command;

use e2e::Program::{OurEtcdutl, Ours};
use e2e::Sandbox;
use serde_json::json;

const SECRET: &str = "plain-text-secret";

fn secrets_in(file: &Path) -> usize {
    let bytes = std::fs::read(file).expect("read the file");
    bytes.windows(SECRET.len()).filter(|window| *window == SECRET.as_bytes()).count()
}

/// Returns the content of a file, followed by its SHA-256.
fn with_checksum(file: &Path) -> Vec<u8> {
    let output = Command::new("sha256sum").arg(file).output().expect("run sha256sum");
    let digits = String::from_utf8_lossy(&output.stdout);
    let sum =
        (0..64).step_by(2).map(|at| u8::from_str_radix(&digits[at..at + 2], 16).expect("hex"));
    std::fs::read(file).expect("read the file").into_iter().chain(sum).collect()
}

#[test]
fn compacted_values_are_in_no_copy_and_leave_the_database_with_a_defragmentation() {
    let sandbox = Sandbox::new("secrets");
    let mut etcd = sandbox.member(Ours, "m").set("backend-batch-limit", "10").start();
    let (client, directory) = (etcd.connect(), sandbox.directory.path());
    for number in 0..100 {
        client.put(format!("secrets/{number}"), format!("{SECRET:x<900}"));
        (0..3).for_each(|other| _ = client.put(format!("pods/{number}/{other}"), vec![1; 2000]));
    }
    (0..100).for_each(|number| _ = client.put(format!("secrets/{number}"), vec![2; 950]));
    client.ok("kv/compaction", json!({"revision": client.revision(), "physical": true}));

    let database = etcd.spec().data_dir().join("member/snap/db");
    assert!(secrets_in(&database) > 0, "the unused pages still have them");
    let snapshot = directory.join("snapshot.db");
    etcd.etcdctl().ok(&["snapshot", "save", &snapshot.to_string_lossy()]);
    assert_eq!(secrets_in(&snapshot), 0);

    etcd.terminate();
    let _report = sandbox
        .run(OurEtcdutl, &["backup", "--data-dir=m.etcd", "--backup-dir=copy", "--with-v3"])
        .success();
    assert_eq!(secrets_in(&directory.join("copy/member/snap/db")), 0);

    // Go's etcd saves its unused pages as they are.
    std::fs::write(&snapshot, with_checksum(&database)).expect("write a snapshot");
    let restore = ["snapshot", "restore", "snapshot.db", "--data-dir=restored"];
    let _report = sandbox.run(OurEtcdutl, &restore).success();
    assert_eq!(secrets_in(&directory.join("restored/member/snap/db")), 0);

    etcd.restart();
    etcd.etcdctl().ok(&["defrag"]);
    assert_eq!(secrets_in(&database), 0);
    assert_eq!(etcd.connect().count("secrets/"), Ok(100));
}
