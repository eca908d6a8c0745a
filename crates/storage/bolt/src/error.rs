//! The errors of the storage engine.
//!
//! Owns:       the error type of the crate.
//! Uses:       `thiserror`.
//! Never:      contains error messages for clients.
//! Invariants: one variant for each case that callers handle differently.

use std::io;
use std::path::PathBuf;

use thiserror::Error;

/// An error of the storage engine.
#[derive(Debug, Error)]
pub enum BoltError {
    /// A file operation failed.
    #[error("access database {}", path.display())]
    Io {
        /// The path of the database file or of its temporary file.
        path: PathBuf,
        /// The error that the file system returned.
        #[source]
        source: io::Error,
    },
    /// The file is not a valid bbolt database.
    #[error("database {} is corrupt at byte {offset}: expected {expected}, found {found}",
        file.display())]
    Corrupt {
        /// The path of the corrupt file.
        file: PathBuf,
        /// The position of the corruption in the file, in bytes.
        offset: u64,
        /// What a valid file contains at this position.
        expected: String,
        /// What the corrupt file contains at this position.
        found: String,
    },
    /// Another process has the database open, or this process has opened it twice.
    #[error("database is locked")]
    Locked,
    /// An earlier commit failed, so it is unknown which state is durable. The database must be
    /// opened again to find out.
    #[error("database engine failed and must be reopened")]
    Failed,
    /// A batch, a row or a page size breaks a rule of the file format. Nothing was committed.
    #[error("{what}: limit {limit}, found {found}")]
    Limit {
        /// Name of the rule that was broken.
        what: &'static str,
        /// The highest or lowest value that the rule allows; 0 for a rule about the order of keys.
        limit: u64,
        /// The value that broke the rule. For keys out of order, the position in the batch, or 0.
        found: u64,
    },
}

impl BoltError {
    /// Whether a write has failed because the file system or the user's disk quota has no room.
    pub(crate) fn is_disk_full(&self) -> bool {
        use io::ErrorKind::{QuotaExceeded, StorageFull};
        matches!(self, Self::Io { source, .. } if matches!(source.kind(), StorageFull | QuotaExceeded))
    }
}
