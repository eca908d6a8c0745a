//! Counts the writes to the block device that holds a directory.
//!
//! The per-process counter `write_bytes` counts a whole large cache page for each changed block,
//! and misses the file system's journal. The device's counters are exact, but include all writers.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use nix::sys::stat::{major, minor};

use crate::probe;

/// The unit of sizes in /sys/block, whatever the device.
const SECTOR_BYTES: u64 = 512;

/// The counters of a device at one time, or their growth.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Written {
    /// Bytes that the device has received.
    pub(super) bytes: u64,
    /// Flushes of the device's cache. A device without a volatile cache gets none.
    pub(super) flushes: u64,
    /// Bytes that processes other than the servers and this one have written, to any device.
    pub(super) foreign_bytes: u64,
}

impl Written {
    /// Reads the counters, or returns `None` if the directory is not on a block device.
    pub(super) fn read(directory: &Path, servers: &[u32]) -> Option<Self> {
        let id = std::fs::metadata(directory).ok()?.dev();
        let device = format!("/sys/dev/block/{}:{}", major(id), minor(id));
        let read = |path: String| parse(&std::fs::read_to_string(path).ok()?);
        let (bytes, flushes) = read(format!("{device}/stat"))?;
        // The flushes of a partition are counted for its disk.
        let flushes = read(format!("{device}/../stat")).map_or(flushes, |(_, flushes)| flushes);
        Some(Self { bytes, flushes, foreign_bytes: foreign_bytes(servers) })
    }

    /// Returns the growth since an earlier reading.
    pub(super) fn since(self, earlier: Self) -> Self {
        Self {
            bytes: self.bytes.saturating_sub(earlier.bytes),
            flushes: self.flushes.saturating_sub(earlier.flushes),
            foreign_bytes: self.foreign_bytes.saturating_sub(earlier.foreign_bytes),
        }
    }
}

/// Returns the written bytes and the flushes in a device's file `stat`.
fn parse(stat: &str) -> Option<(u64, u64)> {
    let field = |at| stat.split_whitespace().nth(at)?.parse::<u64>().ok();
    Some((field(6)? * SECTOR_BYTES, field(15)?))
}

fn foreign_bytes(servers: &[u32]) -> u64 {
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let others = pids.filter(|pid| *pid != std::process::id() && !servers.contains(pid));
    others.filter_map(|pid| probe::total(&[pid], "io", "write_bytes:").ok()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_and_flushes_are_read_from_stat() {
        assert_eq!(parse("  1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17\n"), Some((7 * 512, 16)));
        assert_eq!(parse("1 2 3 4 5 6 7 8 9 10 11"), None);
        assert_eq!(Written::read(Path::new("/proc"), &[]), None);
    }
}
