//! How records reach the device on different file systems.

use disk::WriteProfile;
use simdisk::{FileSystem, SimDisk};
use wal::Options;

use crate::support::*;

const OPTIONS: Options = Options { segment_bytes: 4 << 20, no_sync: false };

/// Writes synced entries, with a restart in the middle. Returns the disk and the records' size.
fn written(kind: FileSystem, count: u64, entry_bytes: usize) -> (SimDisk, u64) {
    let sim = fresh(1);
    sim.set_file_system(kind);
    let mut wal = create(&sim, OPTIONS);
    for index in 1..=count {
        if index == count / 2 {
            drop(wal);
            wal = open(&sim, OPTIONS).unwrap().0;
        }
        let data = vec![index.to_le_bytes()[0] | 1; entry_bytes];
        wal.append(&[entry(1, index, data)], None).unwrap();
        wal.flush(true).unwrap();
    }
    (sim, wal.tail_bytes())
}

#[test]
fn write_sizes_adapt_to_the_file_system_but_wal_contents_stay_identical() {
    // Logical and physical sector size, journal, entry size, and the bytes written as a percentage
    // of the records. Buffered writes add 5 %, 512-byte blocks 12 %, and 4096-byte blocks 97 %.
    let cases = [
        (Some(512), Some(512), false, 4200, 110..=113),
        (Some(512), Some(4096), false, 4200, 190..=200),
        (Some(4096), Some(4096), false, 4200, 190..=200),
        // Direct writes would be accepted, but do not help.
        (Some(512), None, false, 4200, 105..=106),
        (Some(512), Some(16_384), false, 4200, 105..=106),
        (Some(512), Some(0), false, 4200, 105..=106),
        // Direct writes are rejected on opening, or on writing.
        (None, Some(512), false, 4200, 105..=106),
        (Some(1 << 16), Some(512), false, 4200, 105..=106),
        (Some(512), Some(512), true, 4200, 210..=260),
        (None, None, true, 4200, 200..=250),
        // Only the head of the log is followed by zeros.
        (Some(512), Some(512), true, 300_000, 100..=130),
    ];
    for (logical_sector_bytes, direct_block_bytes, is_journaled, entry_bytes, percent) in cases {
        let profile = WriteProfile { direct_block_bytes, is_journaled };
        let kind = FileSystem { logical_sector_bytes, profile };
        let count = 2_000_000 / entry_bytes as u64;
        let (sim, bytes) = written(kind, count, entry_bytes);
        let found = sim.written_bytes() * 100 / bytes;
        assert!(percent.contains(&found), "{kind:?}: {found} %");
        sim.crash();
        let plain = FileSystem { logical_sector_bytes: None, profile: WriteProfile::default() };
        let expected = written(plain, count, entry_bytes).0.snapshot_files();
        assert!(sim.snapshot_files() == expected, "{kind:?}");
    }
}
