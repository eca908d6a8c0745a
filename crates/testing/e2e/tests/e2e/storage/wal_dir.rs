//! Tests `--wal-dir`, which puts the raft log into a separate directory. A log that belongs to the
//! database must be accepted, even after a kill at any time. A log from before a restore must be
//! refused.

use std::path::Path;

use e2e::etcd::STOP_TIMEOUT;
use e2e::tempdir::copy_tree;
use e2e::{Addresses, Api, Etcd, Etcdctl, Exit, Program, Sandbox, Spec, TempDir};

/// Number of keys written before the snapshot, and number of keys written after the snapshot.
const BEFORE: usize = 5;
const AFTER: usize = 10;

struct Site {
    directory: TempDir,
    spec: Spec,
    _addresses: Addresses,
}

fn put_keys(etcd: &Etcd, count: usize) {
    let client = etcd.connect();
    for number in 0..count {
        client.put(format!("{number}"), "");
    }
}

impl Site {
    /// Starts a member with a separate log directory, saves a snapshot and makes further writes.
    fn new(program: Program) -> Self {
        let (addresses, directory) = (Addresses::new(), TempDir::new("restored"));
        let spec = Etcd::builder(program).member("m0", addresses.claim(), directory.path());
        let wal_dir = directory.join("wal");
        let spec = spec.set("wal-dir", wal_dir.to_string_lossy());
        let mut etcd = spec.start();
        put_keys(&etcd, BEFORE);
        let file = directory.join("snapshot");
        let client = Etcdctl::new(Program::GoEtcdctl34, Api::V3, vec![etcd.client_url()]);
        client.ok(&["snapshot", "save", &file.to_string_lossy()]);
        put_keys(&etcd, AFTER);
        assert_eq!(etcd.connect().revision(), 16);
        etcd.terminate();
        Self { directory, spec, _addresses: addresses }
    }

    /// Restores the snapshot to a new data directory. The separate log directory is not changed, so
    /// it still has the log from before the restore.
    fn restore(&self, tool: Program, name: &str) -> Spec {
        let data_dir = self.directory.join(name);
        let spec =
            self.spec.clone().program(Program::Ours).set("data-dir", data_dir.to_string_lossy());
        let file = self.directory.join("snapshot").display().to_string();
        let mut arguments = vec!["snapshot", "restore", &file];
        if tool == Program::OurEtcdutl {
            arguments.push("--bump-revision=0");
        }
        spec.restore(tool, &arguments);
        spec
    }
}

#[track_caller]
fn assert_refused(spec: &Spec, paths: [&Path; 2]) {
    let (exit, log) = spec.run_to_end(STOP_TIMEOUT);
    assert_eq!(exit, Exit::Code(1), "{log}");
    let last = log.lines().last().unwrap_or_default();
    assert!(last.contains("do not belong together") && !last.contains("discovery"), "{last}");
    for path in paths {
        assert!(last.contains(&*path.to_string_lossy()), "{last}");
    }
}

#[test]
fn a_restored_database_is_refused_with_a_wal_from_before_the_restore() {
    for program in [Program::Ours, Program::GoEtcd34, Program::GoEtcd351] {
        let site = Site::new(program);
        let old_log = site.directory.join("wal");
        for tool in [Program::GoEtcdctl34, Program::GoEtcdutl351, Program::OurEtcdutl] {
            let name = format!("{program:?}-{tool:?}");
            let spec = site.restore(tool, &name);
            let database = site.directory.join(&name).join("member/snap/db");
            assert_refused(&spec, [&old_log, &database]);
            // The refused start must not have changed anything. Without `--wal-dir`, the server
            // uses the restored log, which is in the data directory.
            let own = spec.clone().unset("wal-dir");
            let mut etcd = own.start();
            assert_eq!(etcd.connect().revision(), 6, "{name}");
            put_keys(&etcd, 1);
            etcd.kill_and_restart();
            assert_eq!(etcd.connect().revision(), 7, "{name}");
            etcd.terminate();
            // After the server has used the restored database, it must still refuse the log from
            // before the restore.
            assert_refused(&spec, [&old_log, &database]);
        }
        // The log from before the restore still works with the database from before the restore.
        let old = site.spec.clone().program(Program::Ours).start();
        assert_eq!(old.connect().revision(), 16);
    }
}

/// Number of puts before each kill. Some of these numbers are too small to cause a raft snapshot,
/// others are large enough.
const PUTS: [usize; 5] = [0, 1, 7, 30, 120];

/// The log was copied from the data directory to a separate directory. The original log is still in
/// the data directory, and the server must ignore it.
#[test]
fn a_wal_moved_to_wal_dir_is_recovered_after_each_crash() {
    for program in [Program::Ours, Program::GoEtcd34, Program::GoEtcd351] {
        let sandbox = Sandbox::new("moved");
        let spec = sandbox.member(program, "m0");
        let inside = spec.set("snapshot-count", "20");
        let mut etcd = inside.start();
        put_keys(&etcd, 3);
        etcd.kill9();
        let (data_dir, wal_dir) = (inside.data_dir(), sandbox.directory.join("wal"));
        copy_tree(&data_dir.join("member/wal"), &wal_dir);
        let apart = inside.set("wal-dir", wal_dir.to_string_lossy());
        for puts in PUTS {
            let mut etcd = apart.start();
            put_keys(&etcd, puts);
            let expected = etcd.connect().revision();
            etcd.kill9();
            let [data_copy, wal_copy] =
                ["data-copy", "wal-copy"].map(|name| sandbox.directory.join(name));
            copy_tree(&data_dir, &data_copy);
            copy_tree(&wal_dir, &wal_copy);
            let copy = apart.clone().program(Program::Ours);
            let copy = copy.set("data-dir", data_copy.to_string_lossy());
            let mut ours = copy.set("wal-dir", wal_copy.to_string_lossy()).start();
            assert_eq!(ours.connect().revision(), expected, "{program:?} after {puts} puts");
            ours.terminate();
            for copy in [data_copy, wal_copy] {
                std::fs::remove_dir_all(copy).expect("remove a copy");
            }
        }
    }
}
