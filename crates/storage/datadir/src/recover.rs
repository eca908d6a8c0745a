//! `recover`: makes a cluster of one member from what is left of a cluster that lost its majority.
//!
//! ```text
//! directories, saved databases -> Found (what each holds) -> the longest log -> Recovery -> a new data directory
//! ```
//!
//! Owns:       the new directory.
//! Uses:       the code of `backup` and `snapshot restore`.
//! Never:      changes a source. The database of each source directory is locked, so that its
//!             member cannot start meanwhile. (The fallback of [`Found::salvage`] takes no lock.)
//! Invariants: those of the module `staging`: a server never starts from an incomplete directory.
//! Source:     raft thesis 3.6.1 (which of two logs is more up to date); decision 0035.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bolt::Bolt;
use disk::{BlockFile, Disk, LockKind, OpenMode, Paths};
use types::{LogIndex, Revision, Term};
use wal::Metadata;

use crate::past::Source;
use crate::replay::{Compacted, Replay};
use crate::restore::{self, Restored, has_hash};
use crate::rows::Rows;
use crate::staging::StagedDirectory;
use crate::v2::{Backup, NewCluster, draw_identity, is_v3};
use crate::{BackupError, V2State, database, tree};

/// A summary of one data directory or saved database from which a cluster could be recovered.
/// [`longest`] compares these summaries to choose the best source.
pub struct Found {
    /// The data directory, or the file with the saved database.
    pub path: PathBuf,
    wal_dir: Option<PathBuf>,
    /// Name of the member, or its ID if it has no name. `None` for a saved database.
    pub member: Option<String>,
    /// Term of the last entry. 0 if unknown, because etcd 3.4 does not store it in the database.
    pub term: Term,
    /// Index of the last entry.
    pub last_index: LogIndex,
    /// Index of the last entry that was known to be committed.
    pub commit_index: LogIndex,
    /// The newest revision in the database.
    pub revision: Revision,
    /// Number of keys in the database.
    pub keys: usize,
    /// Whether the log contains writes that are not in the database yet.
    pub is_behind: bool,
    /// Holds the database lock, so that the member cannot start.
    _lock: Option<Arc<dyn BlockFile>>,
}

impl Found {
    /// Reads a data directory or a saved database.
    ///
    /// # Errors
    /// Fails if the path is neither, if it is corrupt, or if its member is running.
    pub fn read(
        disk: &Arc<dyn Disk>,
        path: &Path,
        wal_dir: Option<&Path>,
    ) -> Result<Self, BackupError> {
        if disk.list(path).is_ok() {
            return Self::read_directory(disk, path, wal_dir);
        }

        // The path cannot be listed: it is a file, or missing, or a directory that cannot be read.
        // It is taken for a saved database, and opening or reading it reports the other two cases.
        // A saved database contains only applied entries, so its last entry is committed.
        drop(disk.open(path, OpenMode::Read).map_err(BackupError::io("open", path))?);
        let (index, term, revision, keys) = read_database(disk.as_ref(), path)?;
        Ok(Self {
            path: path.to_path_buf(),
            wal_dir: None,
            member: None,
            term,
            last_index: index,
            commit_index: index,
            revision,
            keys,
            is_behind: false,
            _lock: None,
        })
    }

    /// Like [`Found::read`], for a data directory whose log may be corrupt. If the directory cannot
    /// be read as a whole, or if its log ends before the database's last entry, only the database
    /// file is read, like a saved database. Reading only the database takes no lock, so it does not
    /// detect a running member.
    ///
    /// # Errors
    /// The database is missing or corrupt, or the file system fails.
    pub fn salvage(disk: &Arc<dyn Disk>, path: &Path) -> Result<Self, BackupError> {
        match Self::read(disk, path, None) {
            // `commit_index` is at least the index of the database's last entry. A log that ends
            // before that entry lacks committed entries.
            Ok(found) if found.last_index >= found.commit_index => Ok(found),
            // The log may be intact, and its writes must not be given up.
            Err(error) if error.is_disk_failure() => Err(error),
            Ok(_) | Err(_) => Self::read(disk, &source_at(disk, path, None).snap.join("db"), None),
        }
    }

    fn read_directory(
        disk: &Arc<dyn Disk>,
        path: &Path,
        wal_dir: Option<&Path>,
    ) -> Result<Self, BackupError> {
        let source = source_at(disk, path, wal_dir);
        let db = source.snap.join("db");

        // A directory without a database counts as one whose database has applied no entry. With
        // the index 0, all its snapshots are ignored below, so its log must begin at the first
        // entry.
        let is_there = disk.exists(&db).map_err(BackupError::io("stat", &db))?;
        let lock = if is_there { Some(lock(disk.as_ref(), &db)?) } else { None };
        let (index, _, revision, keys) =
            if is_there { read_database(disk.as_ref(), &db)? } else { Default::default() };

        // Reading of the log starts at the chosen snapshot. A snapshot that is newer than the
        // database would skip entries that the database lacks, so such snapshots are ignored.
        let past = source.read(Some(index))?;
        let is_log_empty = past.last_index() == LogIndex(0);
        if is_log_empty {
            return Err(BackupError::NothingLogged { path: source.wal });
        }

        let state = V2State::of(&past)?;
        let name = state.membership.members.get(&state.local).map(|member| member.name.clone());
        let name = name.filter(|name| !name.is_empty());

        Ok(Self {
            path: path.to_path_buf(),
            wal_dir: wal_dir.map(Path::to_path_buf),
            member: Some(name.unwrap_or_else(|| state.local.to_string())),
            term: past.last_term(),
            last_index: past.last_index(),
            commit_index: past.commit.max(index),
            revision,
            keys,
            is_behind: past.entries.iter().any(|entry| entry.index > index.0 && is_v3(entry)),
            _lock: lock,
        })
    }
}

/// Returns where the snapshots and the WAL of `dir` are. `dir` is either a data directory, or its
/// subdirectory `member`, which may have been renamed.
fn source_at(disk: &Arc<dyn Disk>, dir: &Path, wal_dir: Option<&Path>) -> Source {
    let has = |name| disk.exists(&dir.join(name)).unwrap_or(false);
    if has("snap") && !has("member") {
        Source::in_member_dir(Arc::clone(disk), dir, wal_dir)
    } else {
        Source::new(Arc::clone(disk), dir, wal_dir)
    }
}

/// Takes the database lock. Fails if a member is running, because a running member holds this lock.
fn lock(disk: &dyn Disk, db: &Path) -> Result<Arc<dyn BlockFile>, BackupError> {
    let file = disk.open(db, OpenMode::Read).map_err(BackupError::io("open", db))?;
    let is_free = file.try_lock(LockKind::Flock).map_err(BackupError::io("flock", db))?;
    if is_free { Ok(file) } else { Err(BackupError::InUse { path: db.to_path_buf() }) }
}

/// Returns index and term of the last applied entry, the revision, and the number of keys.
fn read_database(
    disk: &dyn Disk,
    path: &Path,
) -> Result<(LogIndex, Term, Revision, usize), BackupError> {
    let rows = Rows::open(disk, path)?;
    let (index, term) = rows.position()?;
    let store = rows.store()?;
    Ok((index, term, store.current_revision(), store.key_count()))
}

/// Returns the index in `found` of the source with the most up-to-date log. As in raft, the higher
/// last term wins, then the higher last index. A source without a known term counts as having the
/// highest term in `found`. If two sources are equal, a data directory wins over a saved database,
/// because the directory also has the v2 keys that other releases of etcd keep outside the
/// database.
#[must_use]
pub fn longest(found: &[Found]) -> Option<usize> {
    let highest = found.iter().map(|source| source.term).max()?;
    let rank = |position: &usize| {
        let source = &found[*position];
        let term = if source.term == Term(0) { highest } else { source.term };
        let is_directory = source.member.is_some();
        (term, source.last_index, is_directory, std::cmp::Reverse(*position))
    };
    (0..found.len()).max_by_key(rank)
}

/// A new data directory that is being written. Dropping this before [`Recovery::finish`] deletes
/// what has been written.
pub struct Recovery {
    disk: Arc<dyn Disk>,
    staged: StagedDirectory,
    is_finished: bool,
    /// The IDs of the new member and cluster. [`Recovery::begin`] picks them at random, and the
    /// caller may replace them before [`Recovery::write`].
    pub identity: Metadata,
}

impl Recovery {
    /// Starts writing a data directory. The directory must be missing or empty.
    ///
    /// # Errors
    /// Fails if the directory is not empty or cannot be created.
    pub fn begin(disk: &Arc<dyn Disk>, data_dir: &Path) -> Result<Self, BackupError> {
        let staged = StagedDirectory::begin(disk, data_dir, None)?;
        Ok(Self { disk: Arc::clone(disk), staged, is_finished: false, identity: draw_identity() })
    }

    /// Copies a source into the directory, for a cluster whose only member has these peer URLs.
    ///
    /// # Errors
    /// Fails if the source cannot be read or the copy cannot be written.
    pub fn write(
        &self,
        from: &Found,
        name: &str,
        peer_urls: &[String],
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<(), BackupError> {
        let cluster = NewCluster::new(self.identity, name.to_owned(), peer_urls.to_vec());

        // A data directory is copied like a backup, with its v3 data and its whole log.
        if from.member.is_some() {
            let source = source_at(&self.disk, &from.path, from.wal_dir.as_deref());
            let backup = Backup {
                disk: &self.disk,
                paths: &self.staged.unfinished,
                cluster,
                keeps_whole_log: true,
            };
            let with_v3 = true;
            return backup.make(&source, with_v3, &mut |_| {}).map(drop);
        }

        // A saved database is restored. It may be a plain copy of `member/snap/db`, which has no
        // checksum. Its revision is raised in a separate step, by `Recovery::raise`.
        let file = self.disk.open(&from.path, OpenMode::Read);
        let len = file.and_then(|file| file.len()).map_err(BackupError::io("stat", &from.path))?;
        let options = restore::Options {
            file: from.path.clone(),
            data_dir: PathBuf::new(),
            wal_dir: None,
            skip_hash_check: !has_hash(len),
            raise_by: 0,
            unix_ms: 0,
        };
        let initial_members = cluster.initial_members();
        restore::restore(&self.disk, &self.staged.unfinished, &options, &initial_members, progress)
            .map(drop)
    }

    /// Raises the revision of the new database, so that the new cluster does not reuse revisions
    /// that clients have already seen. `unix_ms` is recorded as the time of the new revision.
    ///
    /// Log entries that the database lacks are applied first. Their transactions may compare
    /// revisions, and could have other results after the revision has been raised.
    ///
    /// # Errors
    /// Fails if the revision would exceed the maximum, or if the database cannot be changed.
    pub fn raise(&self, by: i64, unix_ms: u64) -> Result<Restored, BackupError> {
        self.catch_up()?;

        let db = self.staged.unfinished.db();
        let mut database = Bolt::create_or_open(self.disk.as_ref(), &db, bolt::Options::default())?;
        let rows = Rows(database.view());
        let revision = rows.revision()?;
        let (raised, changes) = rows.raise(by, unix_ms)?;
        drop(rows);

        database.commit(&database::batch(changes))?;
        Ok(Restored { revision, raised })
    }

    /// Applies the log entries that the database lacks, as a server does when it starts. The
    /// commits are not synced here; the file is synced when the caller opens it again.
    fn catch_up(&self) -> Result<(), BackupError> {
        let Paths { snap, wal } = self.staged.unfinished.clone();
        let past = Source { disk: Arc::clone(&self.disk), snap, wal }.read(None)?;

        let options = bolt::Options { no_sync: true, ..bolt::Options::default() };
        let file = Bolt::create_or_open(self.disk.as_ref(), &self.staged.unfinished.db(), options)?;
        let settings = tree::settings(past.metadata.node_id, past.metadata.cluster_id);
        let mut replay =
            Replay::begin(file, settings, tree::base(&past)?, None, Compacted::Pending)?;

        // If the source was a saved database, the new log has no entries after its snapshot, so
        // there is nothing to apply.
        if !past.entries.is_empty() {
            let flow = replay.apply_all(past.entries)?;
            assert!(flow.is_continue(), "a replay without a last revision ended early");
            replay.finish()?;
        }
        Ok(())
    }

    /// Renames the directory to its final name.
    ///
    /// # Errors
    /// Returns the file system error.
    pub fn finish(mut self) -> Result<(), BackupError> {
        self.staged.finish()?;
        self.is_finished = true;
        Ok(())
    }
}

impl Drop for Recovery {
    fn drop(&mut self) {
        if !self.is_finished {
            self.staged.discard();
        }
    }
}

#[cfg(test)]
mod tests;
