//! Failures of the disk at startup and afterwards.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use backend::Overlay;
use membership::{ClusterVersion, Member};
use prost::Message as _;
use simdisk::{Access, SimDisk};
use types::{ClusterId, NodeId, Op};

use super::*;
use crate::Tuning;
use crate::steps::fixture;

/// Creates the files of a member, as its first start does.
fn bootstrap(sim: &SimDisk) -> (Options, Booted) {
    let paths = disk::Paths::new("/".as_ref(), None);
    let options = Options::alone(sim.disk(), paths, ClusterVersion::new(3, 5));
    let members = vec![Member { id: NodeId(1), ..Member::default() }];
    let data = BootstrapData { local: NodeId(1), cluster_id: ClusterId(1), members };
    let booted = open(&options, Some(&data)).unwrap();
    (options, booted)
}

#[test]
fn a_failed_sync_of_the_log_is_not_retried() {
    for kind in [io::ErrorKind::Other, io::ErrorKind::StorageFull] {
        let sim = SimDisk::new(1);
        let (mut options, _) = bootstrap(&sim);

        let has_failed = AtomicBool::new(false);
        options.disk = sim.intercepted(move |access, path| {
            let is_log = path.extension().is_some_and(|extension| extension == "wal");
            if access == Access::Sync && is_log && !has_failed.swap(true, Ordering::Relaxed) {
                return Err(kind.into());
            }
            Ok(())
        });
        assert!(open(&options, None).is_err(), "{kind}");
    }
}

#[test]
fn a_restored_member_knows_its_origin_while_reads_fail() {
    let sim = SimDisk::new(1);
    let (_, mut booted) = bootstrap(&sim);
    // A small row would be in the root page, which stays in memory.
    let term_jumps = vec![0; 8192];
    let origin = archive::Origin { cluster: 1, source: 2, term_jumps, ..Default::default() };
    let (bucket, key) = archive::Origin::ROW;
    let mut rows = Overlay::new();
    rows.extend([Op::put(bucket, key, origin.encode_to_vec())]);
    booted.engine.commit(&rows.begin_flush().to_first_batch()).unwrap();
    drop(booted);

    let is_failing = Arc::new(AtomicBool::new(false));
    let fails = Arc::clone(&is_failing);
    let disk = sim.intercepted(move |_, _| {
        if fails.load(Ordering::Relaxed) { Err(io::ErrorKind::Other.into()) } else { Ok(()) }
    });
    let (_, steps) = fixture::start(Tuning::default(), |options| options.disk = disk);

    is_failing.store(true, Ordering::Relaxed);
    assert_eq!(steps.shared.state.origin(), Some(origin));
}
