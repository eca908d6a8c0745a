//! How records reach the device on different file systems.

use disk::FirstWriteCost::{Journal, Marking, Nothing};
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
fn the_file_is_the_same_everywhere_and_zeros_are_written_only_where_they_gain() {
    // Block size, cost of a first write, size of an entry, and the bytes written in percent of
    // the records.
    let cases = [
        (None, Nothing, 4200, 105..=106),
        (Some(512), Nothing, 4200, 110..=113),
        (Some(512), Marking, 4200, 110..=113),
        (Some(4096), Nothing, 4200, 190..=200),
        // Both sizes are refused at the first write.
        (Some(1 << 16), Nothing, 4200, 105..=106),
        (Some(512), Journal, 4200, 210..=260),
        (None, Journal, 4200, 200..=250),
        // Only the head of the log is followed by zeros.
        (Some(512), Journal, 300_000, 100..=130),
    ];
    for (direct_block_bytes, first_write_cost, entry_bytes, percent) in cases {
        let kind = FileSystem { direct_block_bytes, first_write_cost };
        let count = 2_000_000 / entry_bytes as u64;
        let (sim, bytes) = written(kind, count, entry_bytes);
        let found = sim.written_bytes() * 100 / bytes;
        assert!(percent.contains(&found), "{kind:?}: {found} %");
        sim.crash();
        let plain = FileSystem { direct_block_bytes: None, first_write_cost: Nothing };
        let expected = written(plain, count, entry_bytes).0.snapshot_files();
        assert!(sim.snapshot_files() == expected, "{kind:?}");
    }
}
