//! Errors of commands that read or write the files of a member. Where etcd's tools have a message
//! for an error, the same message is used.

use std::io;
use std::path::{Path, PathBuf};

use backend::EngineError;
use bolt::BoltError;
use types::{EtcdError, LogIndex, Revision};
use wal::WalError;

/// An error from a command that works on files.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// A file or directory cannot be used.
    #[error("{operation} {}: {}", path.display(), reason_of(source))]
    Io {
        /// The system call that failed, as Go names it.
        operation: &'static str,
        /// The file or directory that cannot be used.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The directory for the backup cannot be made.
    #[error("failed creating backup snapshot dir {}: {reason}", path.display())]
    Destination {
        /// The directory for the backup.
        path: PathBuf,
        /// What is wrong with the directory.
        reason: String,
    },
    /// The log directory of the backup already contains a log.
    #[error("file already exists")]
    LogExists,
    /// A log or a snapshot file cannot be read from the source or written to the backup.
    #[error("{}", types::with_causes(.0))]
    Wal(#[from] WalError),
    /// A database cannot be read or written.
    #[error("{}", types::with_causes(.0))]
    Bolt(#[from] BoltError),
    /// The storage engine cannot open, read or write a database.
    #[error("{}", types::with_causes(.0))]
    Engine(#[from] EngineError),
    /// A log entry cannot be applied.
    #[error("{}", types::with_causes(.0))]
    State(#[from] apply::FatalError),
    /// An archive cannot be read.
    #[error(transparent)]
    Archive(#[from] archive::Error),
    /// The copy of the database in an archive has rows in a bucket that this version does not know.
    #[error("the archive contains bucket {0}, which requires a newer version of etch")]
    UnknownBucket(String),
    /// The v2 tree in a snapshot file cannot be read.
    #[error("v2 tree of snapshot {index}: {reason}")]
    BadTree {
        /// Index of the snapshot.
        index: LogIndex,
        /// What is wrong with the tree.
        reason: String,
    },
    /// The new data directory already exists and is not empty, or it cannot be read.
    #[error("data-dir {:?} not empty or could not be read", path.display().to_string())]
    NotEmpty {
        /// The data directory.
        path: PathBuf,
    },
    /// The new log directory is not empty.
    #[error("wal-dir {:?} exists", path.display().to_string())]
    WalDirExists {
        /// The log directory.
        path: PathBuf,
    },
    /// A snapshot file has no checksum. A plain copy of `member/snap/db` has none, for example.
    #[error("snapshot missing hash but --skip-hash-check=false")]
    MissingHash,
    /// A snapshot file is corrupt.
    #[error("expected sha256 {}, got {}", numbers(expected), numbers(found))]
    WrongHash {
        /// The checksum at the end of the file.
        expected: [u8; 32],
        /// The checksum computed from the file's contents.
        found: [u8; 32],
    },
    /// The length of a file is neither that of a database, nor that of a database with a checksum.
    #[error("{} is incomplete or corrupt: no snapshot is {bytes} bytes long", path.display())]
    WrongLength {
        /// The file.
        path: PathBuf,
        /// Its length.
        bytes: u64,
    },
    /// The WAL next to a member's database file cannot be read from the file's last entry on.
    #[error("{} may lack recent writes, and its WAL cannot be read: {reason}", file.display())]
    UnusableWal {
        /// The database file.
        file: PathBuf,
        /// What is wrong with the WAL.
        reason: Box<Self>,
    },
    /// It is unknown whether the WAL next to a database file belongs to that file.
    #[error(
        "the database in {} lacks puts that its WAL has before the database's last entry: either \
         they were refused, or the database was replaced",
        member_dir.display()
    )]
    DoubtfulWal {
        /// The directory that contains `snap` and `wal`.
        member_dir: PathBuf,
    },
    /// The requested revision is compacted or in the future.
    #[error("{}", .0.to_string().trim_start_matches("etcdserver: "))]
    Revision(EtcdError),
    /// The revision cannot be raised by the requested number, because it would exceed the maximum.
    #[error("revision {revision} cannot be raised by {by}")]
    RevisionTooHigh {
        /// The newest revision in the database.
        revision: Revision,
        /// The number by which the revision was to be raised.
        by: i64,
    },
    /// A member is running in the data directory.
    #[error("{} is in use: stop its member first", path.display())]
    InUse {
        /// The database of the running member.
        path: PathBuf,
    },
    /// The database cannot be converted to the storage format of the requested release.
    #[error(transparent)]
    Migration(#[from] crate::storage_version::MigrationError),
    /// The log has no entries yet.
    #[error("the log in {} has no entries: its member never started", path.display())]
    NothingLogged {
        /// The log directory.
        path: PathBuf,
    },
    /// A running member changes its database faster than the database can be copied.
    #[error(
        "{} changes faster than it can be copied; stop the member, or use `etcdctl snapshot save`",
        path.display()
    )]
    TooBusy {
        /// The database of the running member.
        path: PathBuf,
    },
    /// The database and the log do not belong together. For example, the log does not contain the
    /// last entry that was applied to the database.
    #[error(
        "the member's database (index {database}) and log (index {first} to {last}) do not line \
         up; start it once, then try again"
    )]
    Apart {
        /// Consistent index of the database.
        database: LogIndex,
        /// Index at which the log begins.
        first: LogIndex,
        /// Index of the last log entry.
        last: LogIndex,
    },
}

impl BackupError {
    pub(crate) fn io(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_path_buf();
        move |source| Self::Io { operation, path, source }
    }

    /// Whether the file system has failed while a directory, a log or a snapshot file was read.
    /// The files may then be intact.
    pub(crate) fn is_disk_failure(&self) -> bool {
        match self {
            Self::Io { source, .. } => disk::is_failure(source),
            Self::Wal(error) => error.is_disk_failure(),
            _ => false,
        }
    }
}

/// Formats bytes like Go, for example `[1 2 3]`.
fn numbers(bytes: &[u8]) -> String {
    let numbers: Vec<String> = bytes.iter().map(u8::to_string).collect();
    format!("[{}]", numbers.join(" "))
}

/// Go's message for a file system error: in lower case and without the error number.
#[must_use]
pub fn reason_of(error: &io::Error) -> String {
    let text = error.to_string();
    let text = text.split(" (os error").next().unwrap_or_default();
    let mut letters = text.chars();
    letters.next().map(|first| first.to_lowercase().chain(letters).collect()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_system_errors_are_formatted_like_go() {
        let error = io::Error::from_raw_os_error(2);
        let error = BackupError::io("open", Path::new("nope/member/snap"))(error);
        assert_eq!(error.to_string(), "open nope/member/snap: no such file or directory");
    }
}
