//! Errors of the write-ahead log and of raft snapshot files.

use std::io;
use std::path::{Path, PathBuf};

use types::{LogIndex, Term};

/// Why an operation on the write-ahead log or on a raft snapshot file failed.
#[derive(Debug, thiserror::Error)]
pub enum WalError {
    /// The file system refused an operation.
    #[error("{operation} {}", path.display())]
    Io {
        /// The operation, as a verb phrase.
        operation: &'static str,
        /// File or directory.
        path: PathBuf,
        /// The file system error.
        source: io::Error,
    },
    /// The file system is full, or a quota is used up.
    #[error("{operation} {}: no space left", path.display())]
    NoSpace {
        /// The operation, as a verb phrase.
        operation: &'static str,
        /// File or directory.
        path: PathBuf,
        /// The file system error.
        source: io::Error,
    },
    /// A file contains invalid data.
    #[error("{} is corrupt at offset {offset}: expected {expected}, found {found}", file.display())]
    Corrupt {
        /// The corrupt file.
        file: PathBuf,
        /// Offset of the corrupt record or field.
        offset: u64,
        /// The expected content.
        expected: String,
        /// The content that was found.
        found: String,
    },
    /// Another process uses the log.
    #[error("{} is locked by another process", path.display())]
    Locked {
        /// The locked segment.
        path: PathBuf,
    },
    /// The directory already contains a log.
    #[error("{} already holds a log", dir.display())]
    AlreadyExists {
        /// The directory.
        dir: PathBuf,
    },
    /// No segment starts at or before the requested index, or a lookup did not find that entry.
    #[error("{} has no segment that covers index {index}", dir.display())]
    SegmentNotFound {
        /// The directory.
        dir: PathBuf,
        /// The requested index.
        index: LogIndex,
    },
    /// A segment is missing between two other segments.
    #[error("{} lacks segments between sequence {after} and {found}", dir.display())]
    SequenceGap {
        /// The directory.
        dir: PathBuf,
        /// Sequence number before the gap.
        after: u64,
        /// Sequence number after the gap.
        found: u64,
    },
    /// The log has no record of the snapshot at which reading should start.
    #[error("{} has no record of the snapshot at index {index}", dir.display())]
    SnapshotNotFound {
        /// The directory.
        dir: PathBuf,
        /// Index of the snapshot.
        index: LogIndex,
    },
    /// The log has a record of the snapshot, but with another term.
    #[error("snapshot at index {index} has term {found} in {}, not {expected}", dir.display())]
    SnapshotMismatch {
        /// The directory.
        dir: PathBuf,
        /// Index of the snapshot.
        index: LogIndex,
        /// The term that the caller expects.
        expected: Term,
        /// The term in the log.
        found: Term,
    },
    /// Two segments belong to different members or clusters.
    #[error("{} at offset {offset} belongs to another member or cluster", file.display())]
    MetadataConflict {
        /// The later of the two segments.
        file: PathBuf,
        /// Offset of the metadata record in `file`.
        offset: u64,
    },
    /// A snapshot record was to be written without the cluster configuration, which etcd requires
    /// since 3.5.
    #[error("snapshot record at index {index} lacks its configuration")]
    SnapshotWithoutConfState {
        /// Index of the snapshot.
        index: LogIndex,
    },
    /// An earlier write or sync failed, so the log can no longer be used.
    #[error("log in {} failed earlier", dir.display())]
    Failed {
        /// The directory.
        dir: PathBuf,
    },
}

impl WalError {
    /// Whether the error means that the log's data is corrupt or partly missing, as opposed to, for
    /// example, an I/O error or a lock held by another process.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        matches!(
            self,
            Self::Corrupt { .. } | Self::SequenceGap { .. } | Self::SnapshotNotFound { .. }
        )
    }

    /// Whether the file system has failed, so that the error says nothing about the log's content.
    /// A file that is missing or too short is not such a failure.
    #[must_use]
    pub fn is_disk_failure(&self) -> bool {
        match self {
            Self::Io { source, .. } | Self::NoSpace { source, .. } => disk::is_failure(source),
            _ => false,
        }
    }

    /// Converts an error of the file system to the matching variant.
    #[must_use]
    pub fn io(operation: &'static str, path: &Path, source: io::Error) -> Self {
        let path = path.to_path_buf();
        match source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                Self::NoSpace { operation, path, source }
            }
            _ => Self::Io { operation, path, source },
        }
    }

    /// Builds the error for corruption at an offset.
    pub(crate) fn corrupt(
        file: &Path,
        offset: u64,
        expected: impl Into<String>,
        found: impl Into<String>,
    ) -> Self {
        let expected = expected.into();
        let found = found.into();
        Self::Corrupt { file: file.to_path_buf(), offset, expected, found }
    }
}
