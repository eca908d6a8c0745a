//! Reading ranges of entries from an open log.

use proto::raftpb::Entry;
use simdisk::SimDisk;
use types::{LogIndex, Term};
use wal::{Lookup, Options, Wal, WalError};

use crate::support::*;

fn read(
    lookup: &mut Lookup,
    sim: &SimDisk,
    (first, last): (u64, u64),
    settled: u64,
) -> Result<Vec<Entry>, WalError> {
    loop {
        if let Some(entries) = lookup.read(
            &*sim.disk(),
            dir(),
            (LogIndex(first)..=LogIndex(last), usize::MAX),
            Term(settled),
        )? {
            return Ok(entries);
        }
    }
}

/// Writes the entries of each `(term, first, last)` one by one, and returns the resulting log.
fn write(wal: &mut Wal, runs: &[(u64, u64, u64)], bytes: usize) -> Vec<Entry> {
    let mut log: Vec<Entry> = Vec::new();
    for (&(term, first, last), run) in runs.iter().zip(1_u8..) {
        log.retain(|entry| entry.index < first);
        for index in first..=last {
            log.push(entry(term, index, vec![run; bytes]));
            wal.append(&log[log.len() - 1..], Some(&state(term, 1, 0))).unwrap();
            wal.flush(true).unwrap();
        }
    }
    log
}

#[test]
fn a_range_lookup_returns_the_latest_version_of_overwritten_entries() {
    // The third run overwrites entries of its own term, as `--force-new-cluster` does. The fifth
    // replaces entries of a later term by those of an earlier one.
    let runs = [(1, 1, 12), (2, 5, 20), (2, 9, 11), (4, 12, 25), (3, 12, 16), (5, 17, 24)];
    let large = Options { segment_bytes: 3 << 20, ..SMALL };
    for (options, bytes, step) in [(SMALL, 200, 1), (large, 100_000, 11)] {
        let sim = fresh(1);
        let log = write(&mut create(&sim, options), &runs, bytes);
        let mut used = Lookup::default();
        for first in (1..=24).rev().step_by(step).chain((1..=24).step_by(step)) {
            for last in (first..=24).step_by(step + 2) {
                let expected = log.iter().filter(|it| (first..=last).contains(&it.index));
                let expected = Vec::from_iter(expected.cloned());
                for lookup in [&mut used, &mut Lookup::default()] {
                    let found = read(lookup, &sim, (first, last), 5).unwrap();
                    assert!(found == expected, "{first} to {last}");
                }
            }
        }
    }
}

#[test]
fn looking_up_entries_superseded_by_a_leader_snapshot_fails() {
    for (snapshot_term, is_replaced) in [(1, false), (2, true)] {
        let sim = fresh(1);
        let mut wal = create(&sim, SMALL);
        write(&mut wal, &[(1, 1, 20)], 20);
        wal.save_snapshot(&snapshot(20, snapshot_term)).unwrap();
        write(&mut wal, &[(2, 21, 25)], 20);
        assert_eq!(read(&mut Lookup::default(), &sim, (15, 22), 2).is_err(), is_replaced);
    }
}

#[test]
fn a_reused_lookup_finds_newly_appended_entries() {
    let (sim, mut lookup) = (fresh(1), Lookup::default());
    let mut wal = create(&sim, SMALL);
    for index in 1..40 {
        let term = 1 + index / 7;
        let written = write(&mut wal, &[(term, index, index)], 200);
        assert_eq!(read(&mut lookup, &sim, (index, index), term).unwrap(), written);
    }
}

#[test]
fn looking_up_purged_corrupt_or_missing_entries_fails() {
    let (sim, mut lookup) = (fresh(1), Lookup::default());
    let (mut wal, disk) = (create(&sim, SMALL), sim.disk());
    write(&mut wal, &[(1, 1, 30)], 200);
    wal.save_snapshot(&snapshot(50, 1)).unwrap();
    write(&mut wal, &[(1, 51, 55)], 200);
    assert_eq!(read(&mut lookup, &sim, (1, 30), 1).unwrap().len(), 30);
    assert_eq!(read(&mut lookup, &sim, (51, 55), 1).unwrap().len(), 5);
    assert!(read(&mut lookup, &sim, (29, 52), 1).is_err());
    assert!(read(&mut lookup, &sim, (55, 56), 1).is_err());

    let names = list(&*disk);
    assert_eq!(wal::segments_from(&*disk, dir(), LogIndex(1)).unwrap(), names.len());
    assert_eq!(wal::segments_from(&*disk, dir(), LogIndex(55)).unwrap(), 1);
    disk.remove_file(&dir().join(&names[0])).unwrap();
    assert!(read(&mut lookup, &sim, (1, 2), 1).is_err());
    assert_eq!(read(&mut lookup, &sim, (12, 30), 1).unwrap().len(), 19);
    let file = disk.open(&dir().join(&names[2]), disk::OpenMode::ReadWrite).unwrap();
    file.write_at(1_000, b"damage").unwrap();
    assert!(read(&mut lookup, &sim, (12, 30), 1).unwrap_err().is_damage());
}
