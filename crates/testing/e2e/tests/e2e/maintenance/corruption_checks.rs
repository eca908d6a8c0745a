//! Members whose data differs although their files are valid, as after a bug.

use std::ops::ControlFlow;

use e2e::logs::assert_refused;
use e2e::v3::json::parse;
use e2e::{Acknowledged, Cluster, Program, Spec, TIMEOUT, eventually};

use crate::membership::commands::{assert_works, etcdctl, listed};

/// Starts three members, stops the last one, and changes a value in its database.
fn diverged(label: &str, settings: &[(&str, &str)]) -> Cluster {
    let mut cluster = Cluster::with_options(label, &[Program::Ours; 3], settings);
    assert_works(cluster.members());
    cluster.member_mut(2).terminate();
    assert_eq!(etcdctl(cluster.member(0), "alarm list"), "");
    change_rows(&cluster, |value| Some([&value[..value.len() - 1], b"!"].concat()));
    cluster
}

/// Replaces or deletes each row of the last member's `key` bucket.
fn change_rows(cluster: &Cluster, new_value: fn(&[u8]) -> Option<Vec<u8>>) {
    let path = cluster.specs()[2].data_dir().join("member/snap/db");
    let mut database =
        bolt::Bolt::create_or_open(&osdisk::OsDisk, &path, Default::default()).expect("open");
    let mut rows = Vec::new();
    let mut change = |key: &[u8], value: &[u8]| {
        rows.push((key.to_vec().into(), new_value(value).map(Into::into)));
        ControlFlow::Continue(())
    };
    database.view().scan(b"key", b"", &mut change).expect("scan");
    database.commit(&bolt::SortedBatch { buckets: vec![("key".into(), rows)] }).expect("commit");
}

fn assert_last_is_blamed(cluster: &Cluster) {
    let first = cluster.member(0);
    let alarms = eventually("an alarm", TIMEOUT, || {
        Some(etcdctl(first, "alarm list")).filter(|it| !it.is_empty())
    });
    let id = u64::from_str_radix(&listed(first, "m2")[0], 16).expect("an ID");
    assert_eq!(alarms.trim(), format!("memberID:{id} alarm:CORRUPT"));
    assert!(!Acknowledged::default().write(first.client(), "3-refused", "v"));
}

#[test]
fn the_initial_corruption_check_stops_only_the_diverged_member() {
    let mut cluster = diverged("hash-initial", &[("feature-gates", "InitialCorruptCheck=true")]);
    let (exit, log) = cluster.specs()[2].run_to_end(TIMEOUT);
    assert_refused(exit, &log, "found data inconsistency with peers");
    *cluster.member_mut(2) = cluster.specs()[2].clone().unset("feature-gates").start();
    cluster.member_mut(0).terminate();
    cluster.member_mut(0).restart();
}

#[test]
fn the_periodic_check_raises_an_alarm_for_a_diverged_member() {
    let mut cluster = diverged("hash-regular", &[("corrupt-check-time", "200ms")]);
    *cluster.member_mut(2) = cluster.specs()[2].spawn();
    assert_last_is_blamed(&cluster);
}

#[test]
fn the_compaction_hash_check_raises_an_alarm_for_a_diverged_member() {
    let settings =
        [("feature-gates", "CompactHashCheck=true"), ("compact-hash-check-time", "200ms")];
    let mut cluster = diverged("hash-compaction", &settings);
    cluster.member_mut(2).restart();
    etcdctl(cluster.member(0), "compaction 2");
    assert_last_is_blamed(&cluster);
}

/// Such a member skips the hash comparison with Go members, but must still compare with etch
/// members.
#[test]
fn corruption_checks_detect_a_member_that_lost_all_keys() {
    let adjust = |_, spec: Spec| spec.set("corrupt-check-time", "200ms");
    let mut cluster = Cluster::start_with("hash-empty", &[Program::Ours; 3], adjust);
    let put = parse(&etcdctl(cluster.member(2), "put k v -w json"));
    etcdctl(cluster.member(2), &format!("compaction --physical {}", put["header"]["revision"]));
    cluster.member_mut(2).terminate();
    change_rows(&cluster, |_| None);
    let checking = cluster.specs()[2].clone().set("feature-gates", "InitialCorruptCheck=true");
    let (exit, log) = checking.run_to_end(TIMEOUT);
    assert_refused(exit, &log, "found data inconsistency with peers");
    *cluster.member_mut(2) = cluster.specs()[2].spawn();
    assert_last_is_blamed(&cluster);
}
