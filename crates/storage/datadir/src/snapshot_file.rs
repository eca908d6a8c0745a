//! Summarizes a file of `snapshot save`, which is a database followed by its SHA-256.
//!
//! Source:     disk-formats.md 8; what etcdctl 3.4.23 and etcdutl 3.5.1 print.

use std::ops::ControlFlow;
use std::path::Path;

use bolt::Onlooker;
use osdisk::OsDisk;
use types::{Bucket, RevKey, Revision};

use crate::error::BackupError;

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
    /// Returns the error of the file system.
    pub fn require_file(path: &Path) -> Result<(), BackupError> {
        std::fs::metadata(path).map(drop).map_err(BackupError::io("stat", path))
    }

    /// Reads and summarizes a whole snapshot file.
    ///
    /// # Errors
    /// Fails if the file is missing or is not a database.
    pub fn read(path: &Path) -> Result<Self, BackupError> {
        Self::require_file(path)?;
        let view = Onlooker::open(&OsDisk, path)?.view();
        let mut summary = Self { bytes: view.len(), ..Self::default() };
        for bucket in view.buckets()? {
            let is_key_space = *bucket == *Bucket::Key.name();
            let mut hash = crc32c::crc32c_append(summary.hash, &bucket);
            view.scan(&bucket, b"", &mut |key, value| {
                hash = crc32c::crc32c_append(crc32c::crc32c_append(hash, key), value);
                summary.rows += 1;
                if let Some((key, _)) = RevKey::parse(key).filter(|_| is_key_space) {
                    summary.revision = key.main;
                }
                ControlFlow::Continue(())
            })?;
            summary.hash = hash;
        }
        Ok(summary)
    }
}
