//! Completes a member's database file from the WAL next to it.
//!
//! A write is acknowledged when it is in the WAL, and reaches the database file later. So the file
//! of a running or killed member lacks its last writes.
//!
//! Never:      locks or changes a file of the member, which may be running.

mod foreign;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use apply::Settings;
use bolt::Bolt;
use osdisk::OsDisk;
use proto::entry::{EntryPayload, decode_payload};
use proto::raftpb::{Entry, EntryType};
use types::{ClusterId, LogIndex};
use wal::{CleanStop, Wal};

use self::foreign::Relation;
use crate::past::{Past, Source};
use crate::replay::{Compacted, Replay, STORE_LIMITS};
use crate::restore::has_hash;
use crate::rows::{RecentPuts, Rows};
use crate::v2::is_v3;
use crate::{BackupError, database, tree};

/// Whether a database file lacks writes that its member may have acknowledged.
#[derive(Debug)]
pub enum Lag {
    /// The file is a snapshot, or has all writes of its WAL.
    None,
    /// The WAL has requests that the file lacks.
    Behind(Tail),
    /// The file has no WAL of its own next to it. It was copied out of its data directory or into
    /// another one, or its member has a separate WAL directory.
    NoWal,
}

/// The requests in a member's WAL that its database file lacks.
#[derive(Debug)]
pub struct Tail {
    /// The directory that contains `snap` and `wal`.
    pub member_dir: PathBuf,
    /// The number of requests.
    pub requests: usize,
    /// A summary of the requests that the member does not know to be committed.
    pub unconfirmed: Option<String>,
}

/// How far a database has got in its log.
struct Position {
    index: LogIndex,
    /// The cluster of the log; only etch records it in the database.
    cluster: Option<ClusterId>,
    puts: RecentPuts,
}

impl Lag {
    /// Compares a database file with its member's WAL. A path that is not a readable file has no
    /// lag; using it reports the error.
    ///
    /// # Errors
    /// The file is corrupt, or has a WAL that cannot be read or may be from another history.
    pub fn of(file: &Path) -> Result<Self, BackupError> {
        let is_database = |it: std::fs::Metadata| it.is_file() && !has_hash(it.len());
        if !std::fs::metadata(file).is_ok_and(is_database) {
            return Ok(Self::None);
        }

        // The file or its directory `snap` may be a symbolic link. So look for the WAL both from
        // the path as given and from the resolved path.
        let paths = [std::path::absolute(file), file.canonicalize()];
        let Some(member_dir) = paths.iter().flatten().find_map(|path| member_dir(path)) else {
            return Ok(Self::NoWal);
        };

        let position = Position::of(file)?;
        compare(member_dir, position).map_err(|error| match error {
            BackupError::DoubtfulWal { .. } => error,
            error => BackupError::UnusableWal { file: file.to_path_buf(), reason: Box::new(error) },
        })
    }
}

impl Tail {
    /// Copies the member's database `file` to `to`, and applies the requests that it lacks. The
    /// copy is not synced.
    ///
    /// # Errors
    /// The member's files cannot be read, or the copy cannot be written.
    pub fn complete(&self, file: &Path, to: &Path) -> Result<(), BackupError> {
        self.complete_on(&OsDisk, file, to)
    }

    /// Like [`Tail::complete`]. `disk` decides who owns the copy.
    pub(crate) fn complete_on(
        &self,
        disk: &dyn disk::Disk,
        file: &Path,
        to: &Path,
    ) -> Result<(), BackupError> {
        // A running member has gone on since the comparison. Its log is read again after the copy,
        // so that the log cannot be behind the copy.
        database::copy(disk, file, to)?;
        let (index, _) = Rows::open(disk, to)?.position()?;
        let past = read_log(&source(&self.member_dir), index)?;

        let options = bolt::Options { no_sync: true, ..bolt::Options::default() };
        let copy = Bolt::create_or_open(disk, to, options)?;
        let settings = tree::settings(past.metadata.node_id, past.metadata.cluster_id);
        let settings = Settings { store: STORE_LIMITS, ..settings };
        let mut replay =
            Replay::begin(copy, settings, tree::base(&past)?, None, Compacted::Pending)?;

        let flow = replay.apply_all(past.entries)?;
        assert!(flow.is_continue(), "a replay without a last revision ended early");
        replay.finish().map(drop)
    }
}

impl Position {
    fn of(file: &Path) -> Result<Self, BackupError> {
        database::read_one_commit(&OsDisk, file, |reader| {
            let rows = Rows(reader.view());
            let (index, _) = rows.position()?;
            let cluster = rows.v2_position()?.map(|it| it.cluster_id);
            Ok(Self { index, cluster, puts: rows.recent_puts()? })
        })
    }
}

fn member_dir(file: &Path) -> Option<&Path> {
    // Any other file in `snap`, such as an old copy, is not the database that the WAL continues.
    let dir = Some(file).filter(|file| file.ends_with("snap/db"))?.parent()?.parent()?;

    // If the WAL directory cannot be listed, assume that there is a WAL. `compare` then fails to
    // read it, and the error reaches the user.
    Wal::exists(&OsDisk, &dir.join("wal")).unwrap_or(true).then_some(dir)
}

fn source(member_dir: &Path) -> Source {
    Source::in_member_dir(Arc::new(OsDisk), member_dir, None)
}

fn compare(member_dir: &Path, position: Position) -> Result<Lag, BackupError> {
    let Position { index, cluster, puts } = position;
    let source = source(member_dir);
    let past = match read_log(&source, index) {
        Ok(past) => past,
        // Only a replay needs the `.snap` files and the log before the database's last entry.
        Err(_) if has_no_later_write(&source, index) => return Ok(Lag::None),
        Err(error) => return Err(error),
    };

    // An old log stays in the data directory when a member is given a `--wal-dir`, and operators
    // put a backup in the place of the file. Replaying such a log would mix two histories.
    let relation = foreign::relate(&past, index, &puts);
    let is_foreign = cluster.is_some_and(|cluster| cluster != past.metadata.cluster_id)
        || past.last_index() < index
        || matches!(relation, Relation::Foreign);
    if is_foreign {
        return Ok(Lag::NoWal);
    }

    // Go's files have no v2 keys at all, so they also lack the earlier v2 writes.
    let is_from_go = cluster.is_none();
    let is_missing = |entry: &&Entry| {
        is_write(entry) && (entry.index > index.0 || (is_from_go && !is_v3(entry)))
    };
    let missing: Vec<_> = past.entries.iter().filter(is_missing).cloned().collect();
    let lacks_tree = is_from_go && tree::base(&past)?.v2.as_ref().is_some_and(apply::has_v2_data);
    if missing.is_empty() && !lacks_tree {
        return Ok(Lag::None);
    }
    if matches!(relation, Relation::Doubtful) {
        return Err(BackupError::DoubtfulWal { member_dir: member_dir.into() });
    }

    let committed = missing.partition_point(|entry| entry.index <= past.commit.max(index).0);
    Ok(Lag::Behind(Tail {
        member_dir: member_dir.into(),
        requests: missing.len(),
        unconfirmed: apply::summarize_requests(&missing[committed..]),
    }))
}

/// Reads the log of a database that ends at `index`, up to the last entry that the member may have
/// acknowledged.
fn read_log(source: &Source, index: LogIndex) -> Result<Past, BackupError> {
    let mut past = source.read(Some(index))?;
    let commit = past.commit.max(index);
    CleanStop::split_off_unacknowledged(&OsDisk, &source.wal, &mut past.entries, commit);
    Ok(past)
}

/// Whether the WAL alone proves that no write follows the entry `index`.
fn has_no_later_write(source: &Source, index: LogIndex) -> bool {
    let Ok(entries) = source.entries_after_last_record() else { return false };
    let reaches_back = entries.first().is_some_and(|first| first.index <= index.0 + 1);
    reaches_back && !entries.iter().any(|entry| entry.index > index.0 && is_write(entry))
}

/// Whether an entry is a write of either API. v2 writes under `/0/` do not count: they describe the
/// old cluster, which a restore replaces anyway.
fn is_write(entry: &Entry) -> bool {
    let Ok(EntryPayload::V2(request)) = decode_payload(&entry.data) else { return is_v3(entry) };
    entry.entry_type == EntryType::Normal
        && matches!(request.method.as_str(), "PUT" | "POST" | "DELETE")
        && !request.path.starts_with("/0/")
}
