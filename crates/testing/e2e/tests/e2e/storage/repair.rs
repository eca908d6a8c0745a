//! Tests members that fetch the content of corrupt files from their peers.

use std::io::Read as _;
use std::path::PathBuf;

use e2e::logs::assert_refused;
use e2e::{Acknowledged, Cluster, Etcd, Program, TIMEOUT, eventually, metrics};

use super::corruption;

const LOG: &str = "wal/0000000000000000-0000000000000000.wal";
const DATABASE: &str = "snap/db";
const COLD: &str = "a-value-that-nobody-reads";

/// Starts one of our members, and two others. The old log entries are in no member's memory.
fn start(label: &str, others: Program) -> (Cluster, Acknowledged) {
    let cluster = Cluster::start_with(label, &[Program::Ours, others, others], |_, spec| {
        if !spec.runs(Program::Ours) {
            return spec.set("enable-v2", "true");
        }
        spec.set("scrub-interval", "200ms")
            .set("snapshot-count", "50")
            .set("snapshot-catchup-entries", "5")
    });
    let mut acknowledged = Acknowledged::default();
    write_cold(&cluster, &mut acknowledged);
    (cluster, acknowledged)
}

fn write_cold(cluster: &Cluster, acknowledged: &mut Acknowledged) {
    let client = cluster.member(0).client();
    // The value has pages of its own, which later writes do not touch.
    let value = format!("{}{COLD}", "v".repeat(5_000));
    eventually("a write", TIMEOUT, || acknowledged.write(client, "3-cold", &value).then_some(()));
    acknowledged.write_some(client, "after", 30);
}

/// Changes a byte in each copy of the cold value in a file.
fn damage(member: &Etcd, file: &str) -> PathBuf {
    let path = member.spec().data_dir().join("member").join(file);
    let offsets = eventually("the value is stored", TIMEOUT, || {
        let mut bytes = Vec::new();
        std::fs::File::open(&path).ok()?.take(1 << 20).read_to_end(&mut bytes).ok()?;
        let copies = (0..).zip(bytes.windows(COLD.len())).filter(|(_, it)| *it == COLD.as_bytes());
        Some(copies.map(|(at, _)| at).collect::<Vec<u64>>()).filter(|it| !it.is_empty())
    });
    offsets.into_iter().for_each(|offset| corruption::flip(&path, offset));
    path
}

fn assert_repaired(member: &Etcd, acknowledged: &Acknowledged) {
    metrics::wait_for(member.client(), "\netcd_disk_repairs_total 1\n");
    member.wait_log("has recovered its lost log entries", TIMEOUT);
    acknowledged.assert_all_on(member.client());
}

fn repairs_at_the_start(label: &str, others: Program) {
    let (mut cluster, mut acknowledged) = start(label, others);
    for file in [LOG, DATABASE] {
        cluster.member_mut(0).terminate();
        let path = damage(cluster.member(0), file);
        let (exit, log) =
            cluster.specs()[0].clone().set("self-repair", "false").run_to_end(TIMEOUT);
        assert_refused(exit, &log, file);
        cluster.member_mut(0).restart();
        assert_repaired(cluster.member(0), &acknowledged);
        assert!(PathBuf::from(format!("{}.damaged", path.display())).exists());
    }
    // The repaired member is needed for the quorum.
    cluster.member_mut(1).terminate();
    write_cold(&cluster, &mut acknowledged);
}

#[test]
fn a_corrupt_wal_or_database_is_repaired_at_startup() {
    repairs_at_the_start("repair-start", Program::Ours);
}

#[cfg(feature = "real")]
#[test]
fn corrupt_files_are_repaired_from_go_members() {
    repairs_at_the_start("repair-go", Program::GoEtcd351);
}

#[test]
fn the_background_scrub_repairs_the_corrupt_database_of_a_running_leader() {
    let (mut cluster, acknowledged) = start("repair-scrub", Program::Ours);
    let leader = cluster.wait_leader(TIMEOUT);
    cluster.member(leader).wait_log("saved snapshot", TIMEOUT);
    damage(cluster.member(leader), DATABASE);
    assert_repaired(cluster.member(leader), &acknowledged);
    assert_eq!(cluster.member_mut(leader).exit(), None);
}

#[test]
fn a_corrupt_member_keeps_serving_while_the_quorum_needs_it() {
    let (mut cluster, mut acknowledged) = start("repair-waits", Program::Ours);
    cluster.member_mut(1).terminate();
    damage(cluster.member(0), LOG);
    cluster.member(0).wait_log("the repair waits", TIMEOUT);
    metrics::wait_for(cluster.member(0).client(), "\netcd_disk_damaged 1\n");
    write_cold(&cluster, &mut acknowledged);
    cluster.member_mut(1).restart();
    assert_repaired(cluster.member(0), &acknowledged);
}
