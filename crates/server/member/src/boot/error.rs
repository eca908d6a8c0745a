//! Startup errors.

use std::path::PathBuf;

use backend::EngineError;
use types::LogIndex;
use wal::WalError;

/// Why a member cannot start from its files.
#[derive(Debug, thiserror::Error)]
pub enum BootError {
    /// The log or a snapshot file cannot be used.
    #[error(transparent)]
    Wal(#[from] WalError),
    /// The database cannot be used.
    #[error("open database")]
    Engine(#[from] EngineError),
    /// The replicated state cannot be restored.
    #[error("restore state")]
    State(#[from] apply::FatalError),
    /// Raft cannot start, because the entries read from the log contradict each other.
    #[error("start raft")]
    Raft(#[from] consensus::StartError),
    /// Another process uses the data directory.
    #[error("cannot open database {path}: another process has locked it")]
    InUse {
        /// The file that the other process has locked.
        path: PathBuf,
    },
    /// The log and the database of the member do not belong together. For example, the database was
    /// restored from a backup, and the old log was left in place.
    #[error("the log in {log} and the database {database} do not belong together: {why}; {advice}")]
    Mismatch {
        /// The directory of the log.
        log: PathBuf,
        /// The database file.
        database: PathBuf,
        /// The contradiction between the log and the database.
        why: ContradictionError,
        /// Advice for the operator on how to solve the problem.
        advice: String,
    },
    /// `--force-new-cluster` would create a cluster from incomplete data.
    #[error(
        "this member has set corrupt files aside and has not fetched their content yet; use \
         --force-new-cluster on another member"
    )]
    UnderRepair,
    /// A snapshot file contains a v2 tree that cannot be read.
    #[error("v2 tree of snapshot {index}: {reason}")]
    BadTree {
        /// Index of the snapshot.
        index: LogIndex,
        /// Why the v2 tree cannot be read.
        reason: String,
    },
    /// A directory is missing and cannot be created.
    #[error("create directory {path}")]
    Directory {
        /// The directory.
        path: PathBuf,
        /// The file system error.
        source: std::io::Error,
    },
    /// A file operation failed.
    #[error("{operation}")]
    Io {
        /// What the member tried to do when the error occurred.
        operation: &'static str,
        /// The file system error.
        source: std::io::Error,
    },
    /// The data directory has no log, and no [`super::BootstrapData`] was given from which to
    /// create one.
    #[error("no log in {path} and no cluster to bootstrap")]
    NoBootstrapData {
        /// The directory in which the log was expected.
        path: PathBuf,
    },
}

impl BootError {
    /// If the error means that files are corrupt, missing or mismatched, returns a description of
    /// the problem without the advice for the operator. Returns `None` for other errors, which may
    /// be transient and are no reason to replace the files.
    #[must_use]
    pub fn damage(&self) -> Option<String> {
        let is_damage = match self {
            Self::Mismatch { why, .. } => return Some(why.to_string()),
            Self::NoBootstrapData { .. } => return Some("there is no log".to_owned()),
            Self::Wal(
                WalError::SegmentNotFound { .. }
                | WalError::SnapshotMismatch { .. }
                | WalError::MetadataConflict { .. },
            ) => true,
            Self::Wal(error) => error.is_damage(),
            Self::Io { source, .. } => source.kind() == std::io::ErrorKind::InvalidData,
            Self::Engine(error) => error.is_damage(),
            // Besides `Raft` and `BadTree`, this arm gets `InUse`, `UnderRepair`, `Directory` and
            // `State`. These four do not count as damage, not even a `State` error for a row whose
            // value cannot be parsed.
            _ => matches!(self, Self::Raft(_) | Self::BadTree { .. }),
        };
        is_damage.then(|| types::with_causes(self))
    }
}

/// How the log and the database of a member contradict each other.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ContradictionError {
    /// The database has data, but the log directory has no log.
    #[error("there is no log, and the database has data up to entry {database}")]
    NoLog {
        /// Index of the last entry applied to the database.
        database: LogIndex,
    },
    /// The beginning of the log was deleted, and the snapshot files that replace it are missing.
    #[error("no snapshot file next to the database covers the entries before the start of the log")]
    BeginsLater,
    /// The last entry applied to the database is older than the snapshot at which the log begins.
    #[error(
        "the database ends at entry {database}, before snapshot {snapshot} of the log, and there is \
         no {} to take its place",
        received.display()
    )]
    OlderThanSnapshot {
        /// Index of the last entry applied to the database.
        database: LogIndex,
        /// Index of the snapshot at which the log begins.
        snapshot: LogIndex,
        /// Where the received database would be if a crash had interrupted the snapshot's
        /// installation.
        received: PathBuf,
    },
    /// The database has keys that were not written by any entry of the log.
    #[error(
        "the database has keys, but the log writes none up to entry {database}, where the \
        database ends"
    )]
    KeysFromElsewhere {
        /// Index of the last entry applied to the database.
        database: LogIndex,
    },
    /// The log in `--wal-dir` does not match the database, but another log inside the data
    /// directory does.
    #[error("the database was created with a different log")]
    OtherLog,
}
