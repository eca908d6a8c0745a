//! Tests each write path on a full or read-only disk. A member must name the cause and exit with 1,
//! and still have all acknowledged writes once the disk is writable. These tests need root.

use std::path::Path;
use std::process::Command;

use e2e::logs::assert_refused;
use e2e::mount::{Mount, with_own_mounts};
use e2e::{
    Acknowledged, Cluster, Etcd, Exit, Finished, Program, Sandbox, Spec, TIMEOUT, eventually,
};

const NO_SPACE: &str = "No space left on device";
const READ_ONLY: &str = "Read-only file system";
/// Room for a database, but not for a log segment.
const SMALL: &str = "size=8m,nr_inodes=64";
/// Room for one segment, too.
const MEDIUM: &str = "size=200m,nr_inodes=64";
const LARGE: &str = "size=400m,nr_inodes=1000";

fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

/// Returns a member whose log is on the test's own disk, and all else on the returned mount.
fn beside_its_log(sandbox: &Sandbox) -> (Spec, Mount) {
    let spec = sandbox.single("m").set("wal-dir", text(&sandbox.directory.join("wal")));
    let mount = Mount::new(&sandbox.directory.join("small"), SMALL);
    (spec.set("data-dir", text(&mount.0.join("data"))), mount)
}

fn started(spec: &Spec) -> (Etcd, Acknowledged) {
    let (etcd, mut acknowledged) = (spec.start(), Acknowledged::default());
    acknowledged.write_some(etcd.client(), "before", 3);
    (etcd, acknowledged)
}

/// Writes values of this size until the member stops. Its final message must contain both strings.
#[track_caller]
fn write_until_stop(
    etcd: &mut Etcd,
    acknowledged: &mut Acknowledged,
    bytes: usize,
    texts: [&str; 2],
) {
    let value = "v".repeat(bytes);
    let exit = eventually("the member to stop", TIMEOUT, || {
        acknowledged.write(etcd.client(), &format!("3-{}", acknowledged.0.len()), &value);
        etcd.exit()
    });
    texts.iter().for_each(|text| assert_refused(exit, &etcd.log(), text));
}

#[track_caller]
fn assert_recovers(spec: &Spec, acknowledged: &mut Acknowledged) {
    let etcd = spec.start();
    acknowledged.write_some(etcd.client(), "after", 1);
    acknowledged.assert_all_on(etcd.client());
}

#[track_caller]
fn assert_found_no_room(done: &Finished) {
    assert!(done.exit != Exit::Code(0), "{done:?}");
    assert!(done.stderr.to_lowercase().contains(&NO_SPACE.to_lowercase()), "{done:?}");
}

#[test]
fn a_first_start_on_a_full_disk_can_be_retried() {
    for (options, cause) in [
        ("ro", READ_ONLY),
        ("size=4k", NO_SPACE),
        ("size=8m", NO_SPACE),
        ("nr_inodes=3", NO_SPACE),
        ("nr_inodes=5", NO_SPACE),
        ("nr_inodes=6", NO_SPACE),
    ] {
        let sandbox = Sandbox::new("first-start");
        let mount = Mount::new(&sandbox.directory.join("small"), &format!("{MEDIUM},{options}"));
        let spec = sandbox.single("m").set("data-dir", text(&mount.0.join("data")));
        let (exit, log) = spec.run_to_end(TIMEOUT);
        assert_refused(exit, &log, cause);
        mount.remount(&format!("rw,{LARGE}"));
        assert_recovers(&spec, &mut Acknowledged::default());
    }
}

#[test]
fn a_certificate_truncated_by_a_full_disk_is_regenerated() {
    let sandbox = Sandbox::new("full-auto-tls");
    let mount = Mount::new(&sandbox.directory.join("small"), "size=4k");
    let spec = sandbox.single("m").set("data-dir", text(&mount.0.join("data")));
    let plain = spec.setting("listen-client-urls").expect("a URL");
    let both = format!("{plain},{}", plain.replace("http:", "https:").replace("2379", "2381"));
    let spec = spec.set("listen-client-urls", both).set("auto-tls", "true");
    let (exit, log) = spec.run_to_end(TIMEOUT);
    assert_refused(exit, &log, "cert.pem: no space left on device");
    mount.remount("size=400m");
    assert_recovers(&spec, &mut Acknowledged::default());
}

#[test]
fn a_full_disk_during_a_database_commit_loses_no_data() {
    let sandbox = Sandbox::new("full-commit");
    let (spec, mount) = beside_its_log(&sandbox);
    let (mut etcd, mut acknowledged) = started(&spec);
    mount.fill();
    write_until_stop(&mut etcd, &mut acknowledged, 100_000, ["commit database", NO_SPACE]);
    mount.remount(LARGE);
    assert_recovers(&spec, &mut acknowledged);
}

#[test]
fn a_full_disk_while_writing_a_snap_file_loses_no_data() {
    let sandbox = Sandbox::new("full-snap");
    let (spec, mount) = beside_its_log(&sandbox);
    let spec = spec.set("snapshot-count", "30");
    let (mut etcd, mut acknowledged) = started(&spec);
    mount.use_up_inodes();
    write_until_stop(&mut etcd, &mut acknowledged, 1, ["save snapshot", NO_SPACE]);
    mount.remount(LARGE);
    assert_recovers(&spec, &mut acknowledged);
}

#[test]
fn a_full_disk_while_creating_a_wal_segment_loses_no_data() {
    let sandbox = Sandbox::new("full-log");
    let mount = Mount::new(&sandbox.directory.join("wal"), "size=72m");
    let spec = sandbox.single("m").set("wal-dir", text(&mount.0));
    let (mut etcd, mut acknowledged) = started(&spec);
    write_until_stop(&mut etcd, &mut acknowledged, 1_000_000, ["write log", NO_SPACE]);
    mount.remount(LARGE);
    assert_recovers(&spec, &mut acknowledged);
}

/// The defragmentation moves pages within the file, so it helps when the disk is nearly full.
#[test]
fn defragmentation_succeeds_on_a_disk_without_free_inodes() {
    let sandbox = Sandbox::new("full-defrag");
    let (spec, mount) = beside_its_log(&sandbox);
    let (mut etcd, mut acknowledged) = started(&spec);
    mount.use_up_inodes();
    assert!(etcd.etcdctl().ok(&["defrag"]).contains("Finished"));
    etcd.kill9();
    mount.remount(LARGE);
    assert_recovers(&spec, &mut acknowledged);
}

#[test]
fn a_full_disk_while_receiving_a_snapshot_loses_no_data() {
    let sandbox = Sandbox::new("full-received");
    let mount = Mount::new(&sandbox.directory.join("small"), SMALL);
    let mut cluster = Cluster::start_with("full-received", &[Program::Ours; 3], |number, spec| {
        let spec = spec.set("snapshot-count", "10").set("snapshot-catchup-entries", "1");
        if number < 2 {
            return spec;
        }
        spec.set("data-dir", text(&mount.0.join("data")))
            .set("wal-dir", text(&sandbox.directory.join("wal")))
    });
    cluster.member_mut(2).terminate();
    let (server, mut acknowledged) = (cluster.member(0).client(), Acknowledged::default());
    for number in 0..12 {
        assert!(acknowledged.write(server, &format!("3-{number}"), &"v".repeat(1_000_000)));
    }
    acknowledged.write_some(server, "small", 10);
    // Without a restart, the leader might still have the entries in memory.
    cluster.members_mut()[..2].iter_mut().for_each(Etcd::kill9);
    cluster.spawn_all();
    cluster.member(2).wait_log(NO_SPACE, TIMEOUT);
    mount.remount(LARGE);
    cluster.member_mut(2).wait_ready(TIMEOUT);
    acknowledged.assert_all_on(cluster.member(2).client());
}

#[test]
fn a_full_disk_for_log_output_does_not_stop_the_member() {
    let sandbox = Sandbox::new("full-messages");
    let mount = Mount::new(&sandbox.directory.join("small"), SMALL);
    mount.fill();
    std::fs::write(mount.0.join("etcd.log"), "").expect("an empty file");
    let spec = sandbox.single("m").set("log-outputs", text(&mount.0.join("etcd.log")));
    let (mut etcd, acknowledged) = started(&spec);
    acknowledged.assert_all_on(etcd.client());
    mount.remount(LARGE);
    assert_eq!(etcd.terminate(), Exit::Signal(15));
    let log = std::fs::read_to_string(mount.0.join("etcd.log")).expect("the log");
    assert!(log.contains("shutting down"), "{log}");
}

#[test]
fn snapshot_save_and_restore_leave_no_partial_files_on_a_full_disk() {
    let sandbox = Sandbox::new("full-tools");
    let (etcd, mut acknowledged) = started(&sandbox.single("m"));
    let mount = Mount::new(&sandbox.directory.join("small"), "size=8k");
    let (backup, restored) = (text(&sandbox.directory.join("backup")), text(&mount.0.join("data")));
    let assert_fails = |done: Finished| {
        assert_found_no_room(&done);
        let left: Vec<_> = std::fs::read_dir(&mount.0).expect("list").collect();
        assert!(left.is_empty(), "{left:?}");
    };
    assert_fails(etcd.etcdctl().run(&["snapshot", "save", &text(&mount.0.join("backup"))]));
    etcd.etcdctl().ok(&["snapshot", "save", &backup]);
    let restore = || {
        let mut command = Command::new(Program::OurEtcdutl.path());
        command.args(["snapshot", "restore", &backup, "--data-dir", &restored]);
        e2e::etcdctl::run(command, "", TIMEOUT)
    };
    assert_fails(restore());
    mount.remount("size=400m");
    let _ = restore().success();
    acknowledged.0.retain(|key, _| key.starts_with('3'));
    assert_recovers(&sandbox.single("restored").set("data-dir", &restored), &mut acknowledged);
}

#[test]
fn offline_defragmentation_on_a_full_disk_keeps_the_database() {
    let sandbox = Sandbox::new("full-offline");
    let (spec, mount) = beside_its_log(&sandbox);
    let (mut etcd, mut acknowledged) = started(&spec);
    etcd.terminate();
    mount.fill();
    let mut command = Command::new(Program::OurEtcdutl.path());
    command.args(["defrag", "--data-dir"]).arg(spec.data_dir());
    assert_found_no_room(&e2e::etcdctl::run(command, "", TIMEOUT));
    mount.remount(LARGE);
    assert_recovers(&spec, &mut acknowledged);
}

/// After an error of its device, ext4 turns read-only under the processes that use it.
#[test]
fn a_disk_that_turns_read_only_loses_no_data() {
    // A copy of the mount in the namespace of another test would keep it read-only.
    with_own_mounts(|| {
        let sandbox = Sandbox::new("read-only");
        let path = sandbox.directory.join("disk");
        let mount = Mount::ext4(&path);
        let spec = sandbox.single("m").set("data-dir", text(&path.join("data")));
        let (mut etcd, mut acknowledged) = started(&spec);
        mount.remount("abort");
        write_until_stop(
            &mut etcd,
            &mut acknowledged,
            1,
            ["stopped after a fatal error", READ_ONLY],
        );
        let (exit, log) = spec.run_to_end(TIMEOUT);
        assert_refused(exit, &log, READ_ONLY);
        drop(mount);
        let _mount = Mount::ext4(&path);
        assert_recovers(&spec, &mut acknowledged);
    });
}
