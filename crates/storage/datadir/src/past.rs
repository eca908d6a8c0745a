//! Reads the snapshot and the log of a member, which may be running.
//!
//! Owns:       nothing.
//! Uses:       `wal`.
//! Never:      locks, repairs or renames a file.
//! Invariants: the entries follow the snapshot without a gap. They reach at least to the last entry
//!             that this member has acknowledged. The last entries might not have reached a quorum,
//!             so their clients might not have a response yet.
//! Source:     internals/disk-formats.md; etcdctl 3.4.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use disk::Disk;
use proto::raftpb::{Entry, Snapshot};
use types::{LogIndex, Term};
use wal::snap::SnapStore;
use wal::{Wal, WalSnapshot};

use crate::BackupError;

/// Number of attempts to read the files of a running member. An attempt can fail because the member
/// deletes old files, or because it is in the middle of writing a record.
const ATTEMPTS: usize = 8;
/// Interval between attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// The directories of a member.
#[derive(Clone)]
pub(crate) struct Source {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) snap: PathBuf,
    pub(crate) wal: PathBuf,
}

/// The newest snapshot and the log entries after it.
#[derive(Clone, Debug)]
pub struct Past {
    /// The newest snapshot; `None` if the log still begins with the first entry of the cluster.
    pub(crate) snapshot: Option<Snapshot>,
    pub(crate) entries: Vec<Entry>,
    /// The highest term that the member knew.
    pub(crate) term: Term,
    /// Index of the last entry that the member knew to be committed.
    pub(crate) commit: LogIndex,
    pub(crate) metadata: wal::Metadata,
}

impl Source {
    pub(crate) fn new(disk: Arc<dyn Disk>, data_dir: &Path, wal_dir: Option<&Path>) -> Self {
        let disk::Paths { snap, wal } = disk::Paths::new(data_dir, wal_dir);
        Self { disk, snap, wal }
    }

    /// Like [`Source::new`], but `dir` is not the data directory. It is the data directory's
    /// subdirectory `member`, which may have been renamed.
    pub(crate) fn in_member_dir(disk: Arc<dyn Disk>, dir: &Path, wal_dir: Option<&Path>) -> Self {
        let wal = wal_dir.map_or_else(|| dir.join("wal"), Path::to_path_buf);
        Self { disk, snap: dir.join("snap"), wal }
    }

    /// Reads snapshot and log. If `at_most` is given, snapshots with a higher index are ignored.
    pub(crate) fn read(&self, at_most: Option<LogIndex>) -> Result<Past, BackupError> {
        // A missing or unreadable directory is reported at once and by name, without the retries
        // below.
        for dir in [&self.snap, &self.wal] {
            drop(self.disk.list(dir).map_err(BackupError::io("open", dir))?);
        }

        // A running member may delete a file or be in the middle of writing a record. So a WAL
        // error is returned only if the last attempt fails too.
        let mut attempt = 1;
        loop {
            match self.try_read(at_most) {
                Err(BackupError::Wal(_)) if attempt < ATTEMPTS => attempt += 1,
                result => return result,
            }
            std::thread::sleep(RETRY_INTERVAL);
        }
    }

    /// Reads the entries after the last committed snapshot record in the WAL, whether or not that
    /// snapshot has a `.snap` file. If there is no such record, reads the log from its beginning.
    pub(crate) fn entries_after_last_record(&self) -> Result<Vec<Entry>, BackupError> {
        let record = Wal::valid_snapshots(self.disk.as_ref(), &self.wal)?.pop().unwrap_or_default();
        Ok(Wal::read(self.disk.as_ref(), &self.wal, record)?.entries)
    }

    fn try_read(&self, at_most: Option<LogIndex>) -> Result<Past, BackupError> {
        let disk = self.disk.as_ref();

        // A `.snap` file is usable only if the WAL has a record of that snapshot, at or below the
        // commit index.
        let mut valid = Wal::valid_snapshots(disk, &self.wal)?;
        valid.retain(|snapshot| at_most.is_none_or(|index| snapshot.index <= index.0));
        let snapshot = SnapStore::new(Arc::clone(&self.disk), &self.snap).find_newest(&valid)?;

        let start = snapshot.as_ref().map_or_else(WalSnapshot::default, |snapshot| WalSnapshot {
            index: snapshot.metadata.index,
            term: snapshot.metadata.term,
            conf_state: None,
        });
        let replay = Wal::read(disk, &self.wal, start)?;

        // The WAL stores entries before the hard state that comes with them. If a write was cut
        // short between the two, the last entry can have a higher term than the hard state.
        let last_term = replay.entries.last().map_or(0, |entry| entry.term);
        Ok(Past {
            snapshot,
            term: Term(replay.hard_state.term.max(last_term)),
            commit: LogIndex(replay.hard_state.commit),
            entries: replay.entries,
            metadata: replay.metadata,
        })
    }
}

impl Past {
    /// Reads the data directory of a member without changing or locking it. The member may be
    /// running.
    ///
    /// # Errors
    /// Fails if there is no member in the directory, or if its files are corrupt.
    pub fn read(
        disk: Arc<dyn Disk>,
        data_dir: &Path,
        wal_dir: Option<&Path>,
    ) -> Result<Self, BackupError> {
        Source::new(disk, data_dir, wal_dir).read(None)
    }

    /// Index and term of the snapshot; zeros if there is none.
    pub(crate) fn start(&self) -> (LogIndex, Term) {
        self.snapshot
            .as_ref()
            .map(|snapshot| (LogIndex(snapshot.metadata.index), Term(snapshot.metadata.term)))
            .unwrap_or_default()
    }

    /// Whether the v2 tree before the first of the entries is known. Without a snapshot, the tree
    /// starts empty. A snapshot has the tree as its data, unless that data is empty.
    pub(crate) fn has_v2_tree(&self) -> bool {
        self.snapshot.as_ref().is_none_or(|snapshot| !snapshot.data.is_empty())
    }

    /// Index of the last entry.
    #[must_use]
    pub fn last_index(&self) -> LogIndex {
        let (start_index, _) = self.start();
        self.entries.last().map_or(start_index, |entry| LogIndex(entry.index))
    }

    /// Term of the last entry.
    pub(crate) fn last_term(&self) -> Term {
        let (_, start_term) = self.start();
        self.entries.last().map_or(start_term, |entry| Term(entry.term))
    }

    /// The error for a database whose log position does not match the snapshot and the log.
    pub(crate) fn apart_from(&self, database: LogIndex) -> BackupError {
        let (first, _) = self.start();
        BackupError::Apart { database, first, last: self.last_index() }
    }

    /// Term of the entry at an index; `None` if the log does not contain it.
    pub(crate) fn term_at(&self, index: LogIndex) -> Option<Term> {
        let (start, term) = self.start();
        if index == start {
            return Some(term);
        }

        // The entries follow the snapshot without a gap, so the index gives the position.
        let position = usize::try_from(index.0.checked_sub(start.0)?.checked_sub(1)?).ok()?;
        self.entries.get(position).map(|entry| Term(entry.term))
    }
}
