//! Tests a data directory on a file system that becomes full. Mounting that file system needs root.

use std::time::Duration;

use e2e::logs::assert_no_panic;
use e2e::mount::Mount;
use e2e::{Acknowledged, Cluster, Exit, Program, Sandbox, TIMEOUT, until};

/// Mount option with the size of the file system. There is room for one preallocated log segment of
/// 64 MB and a small database.
const SMALL: &str = "size=72m";
const LARGE: &str = "size=400m";
/// Size of each written value in bytes.
const VALUE_BYTES: usize = 100_000;

#[test]
fn a_full_disk_stops_the_member_and_loses_nothing() {
    let sandbox = Sandbox::new("disk-full");
    let mount = Mount::new(&sandbox.directory.join("small"), SMALL);
    let spec = sandbox.single("f").set("data-dir", mount.0.join("f.etcd").to_string_lossy());
    let mut etcd = spec.start();
    let mut acknowledged = Acknowledged::default();
    let value = "v".repeat(VALUE_BYTES);
    let mut number = 0;
    // The server stops when the disk has no room for more database pages or for the next log
    // segment.
    let exit = until(TIMEOUT, || {
        let api = if number % 4 == 0 { '2' } else { '3' };
        acknowledged.write(etcd.client(), &format!("{api}-{number}"), &value);
        number += 1;
        etcd.exit()
    });
    assert_eq!(exit, Some(Exit::Code(1)), "after {number} writes");
    let log = etcd.log();
    assert_no_panic(&log);
    let fatal = log.lines().find(|line| line.contains("\"level\":\"fatal\""));
    let fatal = fatal.unwrap_or_else(|| panic!("no fatal line in:\n{log}"));
    assert!(fatal.to_lowercase().contains("no space"), "{fatal}");
    assert!(acknowledged.0.len() > 20, "{} writes before the disk was full", acknowledged.0.len());

    // The server is started again while the disk is still full. It must not panic, whether it
    // refuses to start or runs until a write finds no room.
    let (exit, log) = start_in_vain(&spec);
    assert_no_panic(&log);
    assert!(matches!(exit, Exit::Code(0 | 1)), "{exit:?}\n{log}");

    mount.remount(LARGE);
    let mut etcd = spec.start();
    acknowledged.assert_all_on(etcd.client());
    acknowledged.write_some(etcd.client(), "after", 5);
    assert_eq!(etcd.terminate(), Exit::Signal(15));
    assert_no_panic(&etcd.log());
}

#[test]
fn a_cluster_continues_when_the_disk_of_one_member_is_full() {
    let mount_point = e2e::TempDir::new("disk-full-one");
    let mount = Mount::new(&mount_point.join("small"), SMALL);
    let small = mount.0.join("m2.etcd");
    let sandbox = |number, spec: e2e::Spec| match number {
        2 => spec.set("data-dir", small.to_string_lossy()),
        _ => spec,
    };
    let mut cluster = Cluster::start_with("disk-full-one", &[Program::Ours; 3], sandbox);
    let mut acknowledged = Acknowledged::default();
    let value = "v".repeat(VALUE_BYTES);
    let server = cluster.member(0).client();
    let mut number = 0;
    let exit = until(TIMEOUT, || {
        // The member whose disk is full may be the leader. If that member stops, the current write
        // may get no response.
        acknowledged.write(server, &format!("3-{number}"), &value);
        number += 1;
        cluster.member_mut(2).exit()
    });
    assert_eq!(exit, Some(Exit::Code(1)), "after {number} writes");
    let resumed = until(TIMEOUT, || acknowledged.write(server, "3-resumed", "yes").then_some(()));
    assert!(resumed.is_some(), "the others do not go on");
    mount.remount(LARGE);
    cluster.member_mut(2).restart();
    acknowledged.write_some(server, "after", 5);
    for member in cluster.members() {
        acknowledged.assert_all_on(member.client());
        assert_no_panic(&member.log());
    }
    drop(cluster);
    drop(mount);
}

/// Starts the server on the full disk. The server may refuse to start, or it may run until a write
/// finds no room.
fn start_in_vain(spec: &e2e::Spec) -> (Exit, String) {
    let mut etcd = spec.spawn();
    let exit = until(Duration::from_secs(10), || etcd.exit());
    let exit = exit.unwrap_or_else(|| {
        etcd.kill9();
        Exit::Code(0)
    });
    (exit, etcd.log())
}
