//! Summarizes, checks and completes a file written by `snapshot save`, which is a database followed
//! by its SHA-256.
//!
//! Source:     internals/disk-formats.md; what etcdutl 3.7 prints.

use std::ops::ControlFlow;
use std::path::Path;

use aws_lc_rs::digest::{self, SHA256};
use disk::{BlockFile, Disk, OpenMode};
use osdisk::OsDisk;
use types::{Bucket, RevKey, Revision};

use crate::error::BackupError;
use crate::restore::{HASH_BYTES, SECTOR_BYTES};
use crate::rows::Rows;

/// Size in bytes of one read.
const CHUNK_BYTES: usize = 1 << 20;

/// Completes a snapshot file: truncates the file to its first `length` bytes, which contain the
/// database, appends the SHA-256 of those bytes, and syncs the file.
pub(crate) fn append_hash(disk: &dyn Disk, path: &Path, length: u64) -> Result<(), BackupError> {
    assert!(
        crate::restore::has_hash(length + HASH_BYTES),
        "no reader would find a checksum at {length}"
    );
    let written = disk.open(path, OpenMode::ReadWrite).and_then(|file| {
        file.set_len(length)?;
        file.write_at(length, &hash(file.as_ref(), length)?)?;
        file.sync_data()
    });
    written.map_err(BackupError::io("write", path))
}

/// Compares a file with the checksum at its end, if it has one.
pub(crate) fn check_hash(disk: &dyn Disk, path: &Path) -> Result<(), BackupError> {
    let unreadable = || BackupError::io("read", path);
    let file = disk.open(path, OpenMode::Read).map_err(unreadable())?;
    let length = file.len().map_err(unreadable())?;

    // Only the length shows whether there is a checksum. A snapshot that was cut at the end of a
    // sector looks like a plain database here; opening it shows whether pages are missing.
    if length.is_multiple_of(SECTOR_BYTES) {
        return Ok(());
    }
    if !crate::restore::has_hash(length) {
        return Err(BackupError::WrongLength { path: path.to_path_buf(), bytes: length });
    }

    let database_len = length - HASH_BYTES;
    let mut expected = [0; 32];
    file.read_exact_at(database_len, &mut expected).map_err(unreadable())?;
    let found = hash(file.as_ref(), database_len).map_err(unreadable())?;
    if found == expected { Ok(()) } else { Err(BackupError::WrongHash { expected, found }) }
}

fn hash(file: &dyn BlockFile, length: u64) -> std::io::Result<[u8; 32]> {
    let mut sum = digest::Context::new(&SHA256);
    let mut buffer = vec![0; CHUNK_BYTES];
    for offset in (0..length).step_by(CHUNK_BYTES) {
        // A remainder that does not fit into `usize` is longer than a chunk.
        let size = usize::try_from(length - offset).unwrap_or(CHUNK_BYTES).min(CHUNK_BYTES);
        let chunk = &mut buffer[..size];
        file.read_exact_at(offset, chunk)?;
        sum.update(chunk);
    }
    Ok(finish_hash(sum))
}

pub(crate) fn finish_hash(sum: digest::Context) -> [u8; 32] {
    sum.finish().as_ref().try_into().expect("SHA-256 has 32 bytes")
}

/// What a snapshot file holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SnapshotSummary {
    /// CRC-32C over all buckets: the name of each bucket, then its keys and values.
    pub hash: u32,
    /// The newest revision of the key space.
    pub revision: Revision,
    /// Number of v3 keys at the newest revision.
    pub keys: usize,
    /// Size of the database without the checksum.
    pub bytes: u64,
}

impl SnapshotSummary {
    /// Fails if the path does not exist.
    ///
    /// # Errors
    /// Returns the file system error.
    pub fn require_file(path: &Path) -> Result<(), BackupError> {
        std::fs::metadata(path).map(drop).map_err(BackupError::io("stat", path))
    }

    /// Reads and summarizes a whole snapshot file.
    ///
    /// # Errors
    /// Fails if the file cannot be read, is corrupt, or does not match its checksum. A file
    /// without a checksum is accepted.
    pub fn read(path: &Path) -> Result<Self, BackupError> {
        Self::require_file(path)?;
        let rows = Rows::open(&OsDisk, path)?;
        check_hash(&OsDisk, path)?;
        let view = &rows.0;
        view.check()?;

        let keys = rows.store()?.key_count();
        let mut summary = Self { keys, bytes: view.len(), ..Self::default() };
        for bucket in view.buckets()? {
            let is_key_space = *bucket == *Bucket::Key.name();
            let mut hash = crc32c::crc32c_append(summary.hash, &bucket);
            view.scan(&bucket, b"", &mut |key, value| {
                hash = crc32c::crc32c_append(crc32c::crc32c_append(hash, key), value);

                // The rows of the key space are ordered by revision, so the last row has the
                // newest.
                if is_key_space && let Some((key, _)) = RevKey::parse(key) {
                    summary.revision = key.main;
                }
                ControlFlow::Continue(())
            })?;
            summary.hash = hash;
        }
        Ok(summary)
    }
}
