//! The cheapest durable log: it overwrites blocks that exist, so a sync needs no journal.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;

use nix::fcntl::OFlag;

use crate::numbers::count;

/// Size of the file. The log starts again at its beginning when it is full.
const FILE_BYTES: usize = 4 << 20;
/// The unit of a write: every device accepts it for direct I/O.
const BLOCK_BYTES: usize = 4096;

/// A file to which records are written.
#[derive(Debug)]
pub(crate) struct Log {
    file: File,
    end: usize,
    /// The content of all writes, with room to align it.
    filler: Vec<u8>,
}

impl Log {
    /// Creates the file with all of its blocks.
    ///
    /// # Errors
    /// If it cannot be written.
    pub(crate) fn create(path: &Path) -> io::Result<Self> {
        let open = |flags: OFlag| {
            let mut options = File::options();
            options.write(true).create(true).truncate(true).custom_flags(flags.bits()).open(path)
        };
        // Direct I/O takes a tenth less CPU than the cache, but some file systems lack it.
        let file = open(OFlag::O_DIRECT).or_else(|_| open(OFlag::empty()))?;
        let mut log = Self { file, end: 0, filler: vec![1; FILE_BYTES + BLOCK_BYTES] };
        log.append(FILE_BYTES)?;
        Ok(log)
    }

    /// Writes the blocks that `bytes` more bytes touch, and syncs them.
    ///
    /// # Errors
    /// If the disk fails.
    pub(crate) fn append(&mut self, bytes: usize) -> io::Result<()> {
        let start = if self.end + bytes > FILE_BYTES { 0 } else { self.end };
        self.end = (start + bytes).min(FILE_BYTES);
        let first = start - start % BLOCK_BYTES;
        let aligned = &self.filler[self.filler.as_ptr().align_offset(BLOCK_BYTES)..];
        let blocks = &aligned[..self.end.next_multiple_of(BLOCK_BYTES) - first];
        self.file.write_all_at(blocks, count(first))?;
        self.file.sync_data()
    }
}
