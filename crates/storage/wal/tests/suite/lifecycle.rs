//! The life cycle of a log: creation, many segments, purge, and the errors that stop it.

use proptest::prelude::*;
use types::{LogIndex, Term};
use wal::{Options, Wal, WalError, WalSnapshot};

use crate::support::*;

#[test]
fn missing_and_empty_directories_hold_no_log() {
    let sim = fresh(1);
    assert!(!Wal::exists(&*sim.disk(), dir()).unwrap());
    sim.disk().create_dir_all(dir()).unwrap();
    assert!(!Wal::exists(&*sim.disk(), dir()).unwrap());
    drop(create(&sim, SMALL));
    assert!(Wal::exists(&*sim.disk(), dir()).unwrap());
}

#[test]
fn create_refuses_an_existing_wal_and_keeps_unrelated_files() {
    let sim = fresh(1);
    drop(create(&sim, SMALL));
    let again = Wal::create(sim.disk(), dir(), METADATA, SMALL);
    assert!(matches!(error_of(again), WalError::AlreadyExists { .. }));

    let sim = fresh(1);
    put_file(&sim.disk(), &dir().join("notes.txt"), b"mine");
    // mkfs.ext4 creates this directory in every file system.
    sim.disk().create_dir_all(&dir().join("lost+found")).unwrap();
    put_file(&sim.disk(), &dir().join("1.tmp"), b"left over");
    let first = "0000000000000000-0000000000000000.wal";
    put_file(&sim.disk(), &std::path::Path::new("/member/wal.tmp").join(first), b"left over");
    drop(create(&sim, SMALL));
    assert_eq!(list(&*sim.disk()), [first, "lost+found", "notes.txt"]);
    assert_eq!(content(&sim, &dir().join("notes.txt")), b"mine");
    assert_eq!(sim.disk().list(std::path::Path::new("/member")).unwrap(), ["wal"]);

    let sim = fresh(1);
    put_file(&sim.disk(), std::path::Path::new("/member/wal.tmp/photo"), b"mine");
    drop(create(&sim, SMALL));
    assert_eq!(sim.disk().list(std::path::Path::new("/member")).unwrap(), ["wal", "wal.tmp"]);
}

#[test]
fn one_flush_is_one_write_and_one_sync() {
    let sim = fresh(1);
    let mut wal = create(&sim, Options { segment_bytes: 1 << 20, no_sync: false });
    let before = sim.write_count();
    for index in 1..=100 {
        wal.append(&[entry(1, index, "value")], Some(&state(1, 1, index - 1))).unwrap();
    }
    assert_eq!(sim.write_count(), before);
    wal.flush(true).unwrap();
    assert_eq!(sim.write_count(), before + 2);
    wal.flush(true).unwrap();
    assert_eq!(sim.write_count(), before + 2);
    wal.append(&[], Some(&state(1, 1, 100))).unwrap();
    wal.flush(false).unwrap();
    assert_eq!(sim.write_count(), before + 3);
    wal.flush(true).unwrap();
    assert_eq!(sim.write_count(), before + 4);
}

/// Creates a log of entries 1 to `count`, a few hundred bytes each, flushed one by one.
fn filled(sim: &simdisk::SimDisk, count: u64) -> Wal {
    let mut wal = create(sim, SMALL);
    for index in 1..=count {
        wal.append(&[entry(1, index, vec![7; 300])], Some(&state(1, 1, index))).unwrap();
        wal.flush(true).unwrap();
    }
    wal
}

#[test]
fn full_segments_are_rotated_and_all_entries_are_read_back() {
    let sim = fresh(1);
    drop(filled(&sim, 30));
    let names = list(&*sim.disk());
    assert_eq!(names.len(), 6, "{names:?}");
    assert_eq!(names[1], "0000000000000001-0000000000000007.wal");
    for name in &names[..5] {
        let bytes = content(&sim, &dir().join(name));
        assert!((2048..2600).contains(&bytes.len()), "{}", bytes.len());
        let last = *frames(&bytes).last().unwrap();
        assert_eq!(bytes.len(), last + 24, "a complete segment ends with its last record");
    }
    assert_eq!(content(&sim, &dir().join(&names[5])).len(), 2048);
    let (_, replay) = open(&sim, SMALL).unwrap();
    assert_eq!(replay.entries.len(), 30);
    assert_eq!(replay.hard_state, state(1, 1, 30));
}

#[test]
fn opening_the_wal_removes_leftover_temporary_segments() {
    let sim = fresh(1);
    drop(filled(&sim, 3));
    put_file(&sim.disk(), &dir().join("0.tmp"), &[9; 3000]);
    put_file(&sim.disk(), &dir().join("1.tmp"), &[9; 3000]);
    drop(open(&sim, SMALL).unwrap());
    assert_eq!(list(&*sim.disk()).len(), 1);
}

#[test]
fn appending_at_an_existing_index_replaces_the_log_from_that_index() {
    let sim = fresh(1);
    let mut wal = filled(&sim, 10);
    wal.append(&[entry(2, 4, "new"), entry(2, 5, "new")], Some(&state(2, 0, 3))).unwrap();
    wal.flush(true).unwrap();
    drop(wal);
    let (_, replay) = open(&sim, SMALL).unwrap();
    let terms: Vec<_> = replay.entries.iter().map(|entry| entry.term).collect();
    assert_eq!(terms, [1, 1, 1, 2, 2]);
}

#[test]
fn opening_at_a_snapshot_replays_only_later_entries() {
    let sim = fresh(1);
    let mut wal = filled(&sim, 12);
    wal.save_snapshot(&snapshot(8, 1)).unwrap();
    wal.append(&[entry(1, 13, "x")], Some(&state(1, 1, 13))).unwrap();
    wal.flush(true).unwrap();
    drop(wal);
    let valid = Wal::valid_snapshots(&*sim.disk(), dir()).unwrap();
    assert_eq!(valid, [WalSnapshot::default(), snapshot(8, 1)]);
    let start = WalSnapshot { conf_state: None, ..snapshot(8, 1) };
    let (_wal, replay) = Wal::open(sim.disk(), dir(), start, SMALL).unwrap();
    assert_eq!(replay.snapshot, snapshot(8, 1));
    assert_eq!(replay.entries.first().map(|entry| entry.index), Some(9));
    assert_eq!(replay.entries.len(), 5);
}

/// A crash can keep the record of a received snapshot and lose its commit index. The member then
/// gets the entries instead, and the record becomes valid when they are committed.
#[test]
fn the_wal_opens_at_a_snapshot_recorded_in_an_earlier_segment() {
    let sim = fresh(1);
    let mut wal = filled(&sim, 2);
    wal.save_snapshot(&snapshot(20, 1)).unwrap();
    drop(wal);
    let (mut wal, _) = open(&sim, SMALL).unwrap();
    for index in 3..=22 {
        wal.append(&[entry(1, index, vec![7; 300])], Some(&state(1, 1, index))).unwrap();
        wal.flush(true).unwrap();
    }
    drop(wal);
    let read = Wal::read(&*sim.disk(), dir(), snapshot(20, 1)).unwrap();
    let (_wal, opened) = Wal::open(sim.disk(), dir(), snapshot(20, 1), SMALL).unwrap();
    for replay in [read, opened] {
        assert_eq!(Vec::from_iter(replay.entries.iter().map(|entry| entry.index)), [21, 22]);
    }
}

#[test]
fn opening_at_a_snapshot_with_the_wrong_index_or_term_fails() {
    let sim = fresh(1);
    let mut wal = filled(&sim, 12);
    wal.save_snapshot(&snapshot(8, 1)).unwrap();
    drop(wal);
    let open_at =
        |index, term| error_of(Wal::open(sim.disk(), dir(), snapshot(index, term), SMALL));
    assert!(matches!(open_at(7, 1), WalError::SnapshotNotFound { index: LogIndex(7), .. }));
    let error = open_at(8, 2);
    assert!(
        matches!(error, WalError::SnapshotMismatch { expected: Term(2), found: Term(1), .. }),
        "{error}"
    );
}

#[test]
fn snapshots_beyond_the_commit_are_not_valid() {
    let sim = fresh(1);
    let mut wal = create(&sim, SMALL);
    wal.append(&[entry(1, 1, "a"), entry(1, 2, "b")], Some(&state(1, 1, 1))).unwrap();
    wal.save_snapshot(&snapshot(2, 1)).unwrap();
    assert_eq!(Wal::valid_snapshots(&*sim.disk(), dir()).unwrap(), [WalSnapshot::default()]);
    wal.append(&[], Some(&state(1, 1, 2))).unwrap();
    wal.flush(false).unwrap();
    assert_eq!(Wal::valid_snapshots(&*sim.disk(), dir()).unwrap().len(), 2);
}

#[test]
fn saving_a_snapshot_record_without_a_conf_state_fails() {
    let sim = fresh(1);
    let mut wal = create(&sim, SMALL);
    let error = error_of(wal.save_snapshot(&WalSnapshot { index: 1, term: 1, conf_state: None }));
    assert!(matches!(error, WalError::SnapshotWithoutConfState { index: LogIndex(1) }));
    wal.flush(true).unwrap();
}

#[test]
fn segment_names_continue_from_the_index_of_a_received_snapshot() {
    let sim = fresh(1);
    let mut wal = filled(&sim, 2);
    wal.save_snapshot(&snapshot(500, 3)).unwrap();
    wal.append(&[entry(3, 501, vec![1; 2000])], Some(&state(3, 0, 500))).unwrap();
    wal.flush(true).unwrap();
    drop(wal);
    assert_eq!(list(&*sim.disk())[1], "0000000000000001-00000000000001f6.wal");
    let (_, replay) = Wal::open(sim.disk(), dir(), snapshot(500, 3), SMALL).unwrap();
    assert_eq!(replay.entries.len(), 1);
}

#[test]
fn entries_superseded_by_a_received_snapshot_are_not_replayed() {
    let sim = fresh(1);
    let mut wal = filled(&sim, 10);
    wal.save_snapshot(&snapshot(5, 2)).unwrap();
    wal.append(&[], Some(&state(2, 0, 5))).unwrap();
    wal.flush(true).unwrap();
    drop(wal);
    let (mut wal, replay) = Wal::open(sim.disk(), dir(), snapshot(5, 2), SMALL).unwrap();
    assert_eq!(replay.entries, []);
    wal.append(&[entry(2, 6, "new")], Some(&state(2, 0, 6))).unwrap();
    wal.flush(true).unwrap();
    drop(wal);
    let (_, replay) = Wal::open(sim.disk(), dir(), snapshot(5, 2), SMALL).unwrap();
    assert_eq!(replay.entries.len(), 1);
}

#[test]
fn opening_an_already_open_wal_fails_with_a_lock_error() {
    let sim = fresh(1);
    let wal = filled(&sim, 3);
    assert!(matches!(error_of(open(&sim, SMALL)), WalError::Locked { .. }));
    assert_eq!(Wal::valid_snapshots(&*sim.disk(), dir()).unwrap().len(), 1);
    drop(wal);
    drop(open(&sim, SMALL).unwrap());
}

#[test]
fn purge_removes_only_released_segments() {
    let sim = fresh(1);
    let mut wal = filled(&sim, 30);
    let disk = sim.disk();
    assert_eq!(wal::purge(&*disk, dir(), 2, drop).unwrap(), Vec::<String>::new());
    // Segments start at 0, 7, 13, 19, 25, 31; the one that starts at 19 is kept.
    wal.release_to(LogIndex(20)).unwrap();
    let removed = wal::purge(&*disk, dir(), 2, drop).unwrap();
    assert_eq!(removed.len(), 3, "{removed:?}");
    assert_eq!(list(&*disk)[0], "0000000000000003-0000000000000013.wal");
    wal.release_to(LogIndex(1000)).unwrap();
    assert_eq!(wal::purge(&*disk, dir(), 0, drop).unwrap().len(), 2);
    assert_eq!(list(&*disk).len(), 1);
    wal.append(&[entry(1, 31, "x")], None).unwrap();
    wal.flush(true).unwrap();
    drop(wal);
    let error = error_of(open(&sim, SMALL));
    assert!(matches!(error, WalError::SegmentNotFound { index: LogIndex(0), .. }), "{error}");
}

#[test]
fn a_missing_segment_is_reported_as_a_sequence_gap() {
    let sim = fresh(1);
    drop(filled(&sim, 30));
    sim.disk().remove_file(&segment(2, 13)).unwrap();
    let error = error_of(open(&sim, SMALL));
    assert!(matches!(error, WalError::SequenceGap { after: 1, found: 3, .. }), "{error}");
    assert!(Wal::valid_snapshots(&*sim.disk(), dir()).is_err());
}

#[test]
fn a_full_disk_error_names_the_file_and_later_writes_fail() {
    let sim = fresh(1);
    let mut wal = create(&sim, SMALL);
    sim.set_space_limit(3000);
    wal.append(&[entry(1, 1, vec![1; 2000])], None).unwrap();
    let error = error_of(wal.flush(true));
    assert!(error.to_string().starts_with("preallocate wal segment /member/wal/0.tmp"), "{error}");
    assert!(matches!(error, WalError::NoSpace { .. }));
    assert!(matches!(error_of(wal.flush(true)), WalError::Failed { .. }));
    assert!(matches!(error_of(wal.append(&[], None)), WalError::Failed { .. }));
    assert!(matches!(error_of(wal.release_to(LogIndex(1))), WalError::Failed { .. }));
    assert!(matches!(error_of(wal.save_snapshot(&snapshot(1, 1))), WalError::Failed { .. }));
    drop(wal);
    sim.set_space_limit(u64::MAX);
    // The entry was durable before the creation of the next segment failed.
    assert_eq!(open(&sim, SMALL).unwrap().1.entries.len(), 1);
}

#[test]
fn full_disk_at_creation_leaves_no_log() {
    let sim = fresh(1);
    sim.set_space_limit(1000);
    let error = error_of(Wal::create(sim.disk(), dir(), METADATA, SMALL));
    assert!(matches!(error, WalError::NoSpace { .. }), "{error}");
    assert!(!Wal::exists(&*sim.disk(), dir()).unwrap());
    sim.set_space_limit(u64::MAX);
    drop(create(&sim, SMALL));
}

#[test]
fn failed_sync_is_never_retried() {
    let sim = fresh(1);
    let mut wal = create(&sim, SMALL);
    wal.append(&[entry(1, 1, "x")], None).unwrap();
    sim.fail_sync(true);
    let error = error_of(wal.flush(true));
    assert!(error.to_string().starts_with("sync wal segment /member/wal/0000"), "{error}");
    sim.fail_sync(false);
    let before = sim.write_count();
    assert!(matches!(error_of(wal.flush(true)), WalError::Failed { .. }));
    assert_eq!(sim.write_count(), before);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// For any sizes and grouping, all appended records are read back.
    #[test]
    fn appended_entries_are_read_back_at_any_segment_size(
        sizes in prop::collection::vec((0_usize..700, any::<bool>()), 1..40),
        segment_bytes in 100_u64..3000,
    ) {
        let options = Options { segment_bytes, no_sync: false };
        let sim = fresh(1);
        let mut wal = create(&sim, options);
        let mut entries = Vec::new();
        for (index, (size, flush)) in (1..).zip(sizes) {
            entries.push(entry(1, index, vec![0x5a; size]));
            wal.append(&entries[entries.len() - 1..], None).unwrap();
            if flush {
                wal.flush(index % 2 == 0).unwrap();
            }
        }
        wal.flush(true).unwrap();
        drop(wal);
        let (_, replay) = open(&sim, options).unwrap();
        prop_assert_eq!(replay.entries, entries);
        prop_assert!(!replay.repaired);
    }
}

#[test]
fn reading_a_wal_in_use_does_not_modify_its_files() {
    let sim = fresh(1);
    let mut wal = create(&sim, SMALL);
    for index in 1..=60 {
        wal.append(&[entry(1, index, "x".repeat(80))], Some(&state(1, 1, index))).unwrap();
        wal.flush(true).unwrap();
    }
    let end = wal.tail_bytes();
    wal.append(&[entry(1, 61, "y".repeat(1_500))], None).unwrap();
    wal.flush(true).unwrap();
    let tail = list(&*sim.disk()).pop().unwrap();
    let file = sim.disk().open(&dir().join(tail), disk::OpenMode::ReadWrite).unwrap();
    file.write_at(end.next_multiple_of(512), &[0; 512]).unwrap();
    let before = sim.snapshot_files();
    let replay = Wal::read(&*sim.disk(), dir(), WalSnapshot::default()).unwrap();
    assert_eq!((replay.entries.len(), replay.hard_state.commit), (60, 60));
    assert!(!replay.repaired);
    assert_eq!(sim.snapshot_files(), before);
}

/// The replaced entries can have the higher term: their leader was deposed before it replicated them.
#[test]
fn entries_truncated_before_a_snapshot_do_not_reappear_on_replay() {
    let sim = fresh(1);
    let mut wal = create(&sim, SMALL);
    wal.append(&[1, 2, 3].map(|index| entry(3, index, "replaced")), None).unwrap();
    wal.append(&[1, 2].map(|index| entry(2, index, "kept")), Some(&state(4, 0, 2))).unwrap();
    wal.save_snapshot(&snapshot(2, 2)).unwrap();
    assert_eq!(Wal::read(&*sim.disk(), dir(), snapshot(2, 2)).unwrap().entries, []);
}

#[test]
fn entries_beyond_the_memory_are_replayed_alike() {
    let sim = fresh(1);
    let mut wal = create(&sim, SMALL);
    // The second leader overwrites entries that are in a temporary file by then.
    for (term, indexes) in [(1, 1..40), (2, 10..50)] {
        for index in indexes {
            let data = format!("{term}/{index};").repeat(usize::try_from(index % 7).unwrap());
            wal.append(&[entry(term, index, data)], None).unwrap();
            wal.flush(true).unwrap();
        }
    }
    drop(wal);
    let expected = open(&sim, SMALL).unwrap().1;
    let files = list(&*sim.disk());

    for memory_bytes in [0, 1, 50, 300] {
        let start = WalSnapshot::default();
        let (_, replay) = Wal::open_within(sim.disk(), dir(), start, SMALL, memory_bytes).unwrap();
        assert_eq!(replay, expected);
        assert_eq!(list(&*sim.disk()), files);
    }
}
