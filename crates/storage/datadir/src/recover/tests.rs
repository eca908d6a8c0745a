//! Recovers clusters from stopped members on a simulated disk.

use std::collections::BTreeMap;

use disk::Paths;
use membership::ClusterVersion;
use runtime::boot;
use simdisk::SimDisk;
use types::{LogIndex, Term};

use super::*;
use crate::v2::tests::{Running, failing_under};

fn found(term: u64, last_index: u64, member: Option<&str>) -> Found {
    Found {
        path: PathBuf::new(),
        wal_dir: None,
        member: member.map(str::to_owned),
        term: Term(term),
        last_index: LogIndex(last_index),
        commit_index: LogIndex(last_index),
        revision: Revision(1),
        keys: 0,
        is_behind: false,
        _lock: None,
    }
}

#[test]
fn recovery_picks_the_log_with_the_highest_term_then_index() {
    let m = Some("m");
    for (sources, expected) in [
        (vec![], None),
        (vec![found(2, 90, m), found(3, 10, m)], Some(1)),
        (vec![found(3, 11, m), found(3, 10, m), found(2, 99, m)], Some(0)),
        // etcd 3.4 stores no term in the database.
        (vec![found(3, 10, m), found(0, 9, None)], Some(0)),
        (vec![found(3, 10, m), found(0, 11, None)], Some(1)),
        (vec![found(3, 10, None), found(3, 10, m), found(3, 10, m)], Some(1)),
    ] {
        assert_eq!(longest(&sources), expected);
    }
}

fn files(sim: &SimDisk) -> BTreeMap<PathBuf, Vec<u8>> {
    sim.snapshot_files().into_iter().filter(|(path, _)| path.starts_with("/d")).collect()
}

#[test]
fn recovery_from_a_running_members_directory_is_refused() {
    let member = Running::start();
    let refused = Found::read(&member.sim.disk(), Path::new("/d"), None).err().unwrap();
    assert_eq!(refused.to_string(), "/d/member/snap/db is in use: stop its member first");
}

#[test]
fn a_recovered_cluster_has_all_data() {
    for is_flushed in [false, true] {
        let mut member = Running::start();
        member.v3_put();
        member.v2_put("/1/late", "2");
        if is_flushed {
            member.flush();
        }
        let sim = member.stop();
        let (disk, before) = (sim.disk(), files(&sim));
        let source = Found::read(&disk, Path::new("/d"), None).unwrap();
        assert_eq!((source.member.as_deref(), source.term), (Some("m"), Term(2)));
        assert_eq!((source.last_index, source.is_behind), (LogIndex(6), !is_flushed));

        let recovery = Recovery::begin(&disk, Path::new("/new")).unwrap();
        let urls = ["http://new:2380".to_owned()];
        recovery.write(&source, "n", &urls, &mut |_, _| {}).unwrap();
        let expected =
            Restored { revision: Revision(1 + i64::from(!is_flushed)), raised: Revision(8) };
        let by = expected.raised.0 - expected.revision.0;
        assert_eq!(recovery.raise(by, 1).unwrap(), expected);
        recovery.finish().unwrap();
        assert!(files(&sim) == before);
        assert_eq!(disk.list(Path::new("/new")).unwrap(), ["member"]);

        let paths = Paths::new(Path::new("/new"), None);
        let options = runtime::Options::alone(sim.disk(), paths, ClusterVersion::new(3, 4));
        let booted = boot::open(&options, None).unwrap();
        let members: Vec<_> = booted.machine.membership().members.values().cloned().collect();
        let [only] = &members[..] else { panic!("{members:?}") };
        assert_eq!((only.name.as_str(), &only.peer_urls[..]), ("n", &urls[..]));
        assert_eq!(only.id, booted.metadata.node_id);
        let store = booted.machine.store();
        assert_eq!((store.current_revision().0, store.latest(b"k").is_some()), (8, !is_flushed));
        let key = booted.machine.v2().get("/1/late", false, false).unwrap();
        assert_eq!(key.node.value.as_deref(), Some("2"));
    }
}

#[test]
fn a_recovery_records_a_term_jump_that_only_the_log_has() {
    let mut member = Running::start();
    member.flush();
    member.begin_term(40);
    let sim = member.stop();
    let disk = sim.disk();

    let source = Found::read(&disk, Path::new("/d"), None).unwrap();
    let recovery = Recovery::begin(&disk, Path::new("/new")).unwrap();
    recovery.write(&source, "n", &["http://new:2380".to_owned()], &mut |_, _| {}).unwrap();
    recovery.finish().unwrap();

    let recovered = Source::new(sim.disk(), Path::new("/new"), None);
    let cluster = recovered.read(None).unwrap().metadata.cluster_id;
    let rows = Rows::open(&*disk, &recovered.snap.join("db")).unwrap();
    let (bucket, key) = archive::Origin::ROW;
    let row = rows.0.get(bucket.name(), key).unwrap().unwrap();

    let mut expected = types::TermJumps::default();
    expected.record(source.last_index, Term(2), Term(40));
    assert_eq!(archive::Origin::parse(&row, cluster).unwrap().term_jumps, expected.encode());
}

#[test]
fn a_failed_recovery_leaves_no_data_directory() {
    let sim = Running::start().stop();
    let disk = sim.disk();
    drop(Recovery::begin(&disk, Path::new("/new")).unwrap());
    assert!(!disk.exists(Path::new("/new")).unwrap());
    let refused = Recovery::begin(&disk, Path::new("/d")).err().unwrap().to_string();
    assert_eq!(refused, "data-dir \"/d\" not empty or could not be read");
}

#[test]
fn a_salvage_gives_up_a_missing_log_but_not_a_log_that_it_fails_to_read() {
    let mut member = Running::start();
    member.flush();
    member.v3_put();
    let sim = member.stop();
    let salvaged = |disk| Found::salvage(&disk, Path::new("/d")).map(|found| found.last_index);
    assert_eq!(salvaged(sim.disk()).unwrap(), LogIndex(5));

    assert!(salvaged(failing_under(&sim, "/d/member/wal")).is_err());

    sim.disk().remove_dir_all(Path::new("/d/member/wal")).unwrap();
    assert_eq!(salvaged(sim.disk()).unwrap(), LogIndex(4));
}
