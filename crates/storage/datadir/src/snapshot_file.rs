//! Summarizes, checks and completes a file written by `snapshot save`, which is a database followed
//! by its SHA-256.
//!
//! Source:     internals/disk-formats.md; what etcdctl 3.4.23 and etcdutl 3.5.1 print.

use std::ops::ControlFlow;
use std::path::Path;

use aws_lc_rs::digest::{self, SHA256};
use bolt::UnlockedReader;
use disk::{BlockFile, Disk, OpenMode};
use osdisk::OsDisk;
use types::{Bucket, RevKey, Revision};

use crate::error::BackupError;
use crate::restore::HASH_BYTES;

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
    let read = disk.open(path, OpenMode::Read).and_then(|file| {
        let length = file.len()?;
        // Only the length shows whether there is a checksum. So besides a plain database, a
        // snapshot file that has lost its end usually passes here unchecked.
        if !crate::restore::has_hash(length) {
            return Ok(None);
        }

        let database_len = length - HASH_BYTES;
        let mut expected = [0; 32];
        file.read_exact_at(database_len, &mut expected)?;
        Ok(Some((expected, hash(file.as_ref(), database_len)?)))
    });

    match read.map_err(BackupError::io("read", path))? {
        Some((expected, found)) if expected != found => {
            Err(BackupError::WrongHash { expected, found })
        }
        // The checksum matches, or the file has none.
        _ => Ok(()),
    }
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
    /// Number of rows in all buckets. etcd calls this the number of keys.
    pub rows: u64,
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
    /// Fails if the file cannot be read or is not a database. The checksum at the end of the file
    /// is not verified.
    pub fn read(path: &Path) -> Result<Self, BackupError> {
        Self::require_file(path)?;
        let view = UnlockedReader::open(&OsDisk, path)?.view();

        let mut summary = Self { bytes: view.len(), ..Self::default() };
        for bucket in view.buckets()? {
            let is_key_space = *bucket == *Bucket::Key.name();
            let mut hash = crc32c::crc32c_append(summary.hash, &bucket);
            view.scan(&bucket, b"", &mut |key, value| {
                hash = crc32c::crc32c_append(crc32c::crc32c_append(hash, key), value);
                summary.rows += 1;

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
