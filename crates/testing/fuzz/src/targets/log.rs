//! Segments of the log, and `.snap` files.

use std::path::Path;

use proto::raftpb::HardState;
use simdisk::SimDisk;
use wal::snap::{SnapStore, encode_file};
use wal::{Metadata, Options, Wal, WalSnapshot};

use super::disk_with;
use super::peers::{entry, snapshot};
use crate::fields::{part, parts, uint};

const DIR: &str = "/wal";
const SEGMENT: &str = "/wal/0000000000000000-0000000000000000.wal";
const STATE: HardState = HardState { term: 2, vote: 1, commit: 2 };

pub(super) fn segments() -> Vec<Vec<u8>> {
    let sim = SimDisk::new(0);
    let options = Options { segment_bytes: 600, no_sync: true };
    let mut wal = Wal::create(sim.disk(), Path::new(DIR), Metadata::default(), options)
        .expect("the disk is empty");
    let append = |index| {
        wal.append(&[entry(index), entry(index + 1)], Some(&STATE))
            .and_then(|()| wal.flush(true))
            .expect("the disk has no faults");
        sim.snapshot_files()[Path::new(SEGMENT)].clone()
    };
    [1, 2, 4].map(append).into()
}

/// Opens the log, which repairs a torn end, and writes to it.
pub(super) fn read_segment(input: &[u8]) -> Option<()> {
    let (disk, dir) = (disk_with(Path::new(SEGMENT), input), Path::new(DIR));
    let start = Wal::valid_snapshots(&*disk, dir).ok()?.pop().unwrap_or_default();
    // The segment is full, so the write starts the next one.
    let options = Options { segment_bytes: 128, no_sync: true };
    let (mut wal, replay) = Wal::open(disk.clone(), dir, start.clone(), options).ok()?;
    let again = Wal::read(&*disk, dir, start).expect("a repaired log can be read");
    assert_eq!((again.entries, again.hard_state), (replay.entries, replay.hard_state));
    wal.append(&[], Some(&STATE)).and_then(|()| wal.flush(true)).ok()
}

pub(super) fn records() -> Vec<Vec<u8>> {
    let conf_state = Some(snapshot().metadata.conf_state);
    let records = [
        part(4, b""),
        part(1, &Metadata::default().encode()),
        part(5, &WalSnapshot::default().encode()),
        part(2, &entry(1).encode()),
        part(2, &entry(2).encode()),
        part(3, &STATE.encode()),
        part(5, &WalSnapshot { index: 1, term: 2, conf_state }.encode()),
    ];
    vec![records.concat(), records[..6].concat()]
}

/// Each field of the input becomes a record with a correct checksum. Its number is the type.
pub(super) fn read_records(input: &[u8]) -> Option<()> {
    let (mut segment, mut crc) = (Vec::new(), 0);
    for (kind, data) in parts(input) {
        crc = crc32c::crc32c_append(crc, data);
        let record = [uint(1, kind.into()), uint(2, crc.into()), part(3, data)].concat();
        let len = record.len() as u64;
        let padding = len.wrapping_neg() % 8;
        let field = if padding == 0 { len } else { len | (0x80 | padding) << 56 };
        segment.extend(field.to_le_bytes());
        segment.extend(record);
        segment.resize(segment.len().next_multiple_of(8), 0);
    }
    read_segment(&segment)
}

pub(super) fn snap_files() -> Vec<Vec<u8>> {
    vec![encode_file(&snapshot()).concat()]
}

/// Loads the file as it is, and with a corrected checksum if that fails.
pub(super) fn read_snap_file(input: &[u8]) -> Option<()> {
    let load = |file: &[u8]| {
        SnapStore::new(disk_with(Path::new("/a.snap"), file), Path::new("/")).load("a.snap").ok()
    };
    let snapshot = load(input).or_else(|| {
        let (_, data) = parts(input).last()?;
        load(&[uint(1, crc32c::crc32c(data).into()), part(2, data)].concat())
    })?;
    assert_eq!(load(&encode_file(&snapshot).concat()), Some(snapshot));
    Some(())
}
