//! `migrate`: changes the row that names the storage format of a database, which etcd 3.6 and later
//! check. If the log has entries that the target release cannot apply, `migrate` also writes a raft
//! snapshot that covers those entries, so that the release does not replay them.
//!
//! Owns:       the row `meta/storageVersion`.
//! Invariants: a database is not converted for a release that cannot read the log, unless the user
//!             forces it.
//! Source:     internals/disk-formats.md; etcd `server/storage/schema`.

use std::path::Path;
use std::sync::Arc;

use bolt::{Bolt, BoltError};
use disk::Paths;
use membership::{ClusterVersion, Release};
use proto::entry::{EntryPayload, decode_payload};
use proto::raftpb::{Entry, EntryType, HardState, Snapshot, SnapshotMetadata};
use types::{Bucket, LogIndex, Op, Term};
use wal::snap::SnapStore;
use wal::{Wal, WalSnapshot};

use crate::past::{Past, Source};
use crate::rows::Rows;
use crate::{BackupError, database, disk_for_member, tree};

/// The oldest release whose format is supported.
pub const OLDEST: ClusterVersion = ClusterVersion::V3_5;
/// The newest release whose format is supported.
const NEWEST: ClusterVersion = ClusterVersion::V3_7;
/// The first release that writes the row with the storage format.
const FIRST_WITH_ROW: ClusterVersion = ClusterVersion::V3_6;

const STORAGE_VERSION: &[u8] = b"storageVersion";

/// The reason why a database cannot be converted to the format of another release.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MigrationError {
    /// The database has neither a storage version nor the raft term of its last entry, as is the
    /// case with etcd 3.4.
    #[error("cannot detect storage schema version: missing term information")]
    Undetected,
    /// The storage format of the requested release is unknown.
    #[error("cannot create migration plan: version \"{0}\" is not supported")]
    Unsupported(ClusterVersion),
    /// The log contains requests that the requested release does not know.
    #[error(
        "cannot downgrade storage, WAL contains newer entries, as the target version ({target}) is lower than the \
         version ({needed}) detected from WAL logs"
    )]
    NewerEntries {
        /// The requested release.
        target: ClusterVersion,
        /// The oldest release that can read the log.
        needed: ClusterVersion,
    },
    /// The requested release has no v2 store.
    #[error(
        "this release cannot keep the v2 keys, users or roles; copy the keys with v2-to-v3, then delete all of them"
    )]
    V2Data,
    /// The log has an entry that the requested release cannot apply. A raft snapshot would keep the
    /// release from replaying the entry. But a snapshot must not cover this entry, because the
    /// entry is not applied to the database yet.
    #[error(
        "the target release cannot apply entry {0}, which the member has not applied yet; start the member, then stop it with SIGTERM"
    )]
    NotApplied(LogIndex),
}

/// Converts the database in a data directory to the storage format of a release. Returns the
/// release whose format it had before.
///
/// # Errors
/// Fails if the files cannot be read or written, or for the reasons in [`MigrationError`].
/// `is_forced` overrides all of these reasons except [`MigrationError::Undetected`].
pub fn migrate(
    data_dir: &Path,
    target: ClusterVersion,
    is_forced: bool,
) -> Result<ClusterVersion, BackupError> {
    let disk = disk_for_member(data_dir);
    let db = Paths::new(data_dir, None).db();

    // `create_or_open` would create a missing database, so check first that it exists.
    std::fs::metadata(&db).map_err(BackupError::io("stat", &db))?;
    let mut database = match Bolt::create_or_open(disk.as_ref(), &db, bolt::Options::default()) {
        Err(BoltError::Locked) => return Err(BackupError::InUse { path: db }),
        opened => opened?,
    };

    let rows = Rows(database.view());
    let current = detect(&rows)?;
    let source = Source::new(disk, data_dir, None);
    let (applied, _) = rows.position()?;
    drop(rows);

    // The target release replays the log when it starts, so it must be able to apply the entries
    // too. `is_forced` overrides only a `MigrationError`, not an error in reading or writing files.
    let prepared = source.read(Some(applied)).and_then(|past| {
        check(&past, current, target)?;
        hide_harmful_entries(&source, past, applied, target)
    });
    match prepared {
        // The first failed check has ended the preparation, so no snapshot was written. The log
        // may then still have entries that the target release cannot apply.
        Err(BackupError::Migration(_)) if is_forced => {}
        prepared => prepared?,
    }

    if current == target {
        return Ok(current);
    }

    // Releases before 3.6 do not write the row `storageVersion`, so their format is marked by
    // deleting the row.
    let row = match target < FIRST_WITH_ROW {
        true => Op::delete(Bucket::Meta, STORAGE_VERSION),
        false => Op::put(Bucket::Meta, STORAGE_VERSION, target.to_string()),
    };
    database.commit(&database::batch(vec![row]))?;
    Ok(current)
}

/// Returns the version in the row `meta/storageVersion`; `None` if the row is missing or malformed.
pub(crate) fn row(rows: &Rows) -> Result<Option<ClusterVersion>, BackupError> {
    let row = rows.0.get(Bucket::Meta.name(), STORAGE_VERSION)?;
    Ok(row.and_then(|row| ClusterVersion::parse(std::str::from_utf8(&row).ok()?)))
}

/// Returns the release whose storage format a database has.
fn detect(rows: &Rows) -> Result<ClusterVersion, BackupError> {
    if let Some(version) = row(rows)? {
        return Ok(version);
    }

    // A database without the row `storageVersion` is from a release before 3.6, and a malformed row
    // is treated like a missing row. etcd 3.5 stores the term of the last applied entry, and etcd
    // 3.4 does not.
    match rows.position()? {
        (_, Term(0)) => Err(MigrationError::Undetected.into()),
        _ => Ok(OLDEST),
    }
}

/// Fails if either format is too new, or if a downgrade leaves entries that `target` cannot read.
fn check(past: &Past, current: ClusterVersion, target: ClusterVersion) -> Result<(), BackupError> {
    if let Some(unknown) = [target, current].into_iter().find(|version| *version > NEWEST) {
        return Err(MigrationError::Unsupported(unknown).into());
    }

    // The log is checked only for a downgrade.
    if target >= current {
        return Ok(());
    }

    let needed = past.entries.iter().filter_map(needed_release).max();
    match needed.filter(|needed| target < *needed) {
        Some(needed) => Err(MigrationError::NewerEntries { target, needed }.into()),
        None => Ok(()),
    }
}

/// Writes a snapshot at `applied`, the index of the last applied entry, if `target` would otherwise
/// replay an entry that it cannot apply.
fn hide_harmful_entries(
    source: &Source,
    mut past: Past,
    applied: LogIndex,
    target: ClusterVersion,
) -> Result<(), BackupError> {
    let release = Release::Go([target.major, target.minor, 0]);
    let would_lose_v2_data =
        past.has_v2_tree() && !release.has_v2() && apply::has_v2_data(&tree::end_state(&past)?.v2);
    if would_lose_v2_data {
        return Err(MigrationError::V2Data.into());
    }

    // A member replays only the entries after its newest snapshot, so a snapshot keeps `target`
    // from seeing earlier entries. But the snapshot may cover only entries that are already applied
    // to the database, or their changes would be lost.
    match past.entries.iter().rfind(|entry| !release.can_apply(entry)) {
        None => return Ok(()),
        Some(last) if last.index > applied.0 => {
            return Err(MigrationError::NotApplied(LogIndex(last.index)).into());
        }
        Some(_) => {}
    }

    // The snapshot needs the v2 tree and the members as they were at `applied`. The term is missing
    // if the log ends before `applied`, which means that the log does not belong to this database.
    let term = past.term_at(applied).ok_or_else(|| past.apart_from(applied))?;
    past.entries.retain(|entry| entry.index <= applied.0);
    assert_eq!(past.last_index(), applied, "the snapshot would have the tree of another index");
    let state = tree::end_state(&past)?;
    let conf_state = state.membership.conf_state();

    let (start_index, start_term) = past.start();
    let start = WalSnapshot { index: start_index.0, term: start_term.0, conf_state: None };
    let (mut log, replay) =
        Wal::open(Arc::clone(&source.disk), &source.wal, start, wal::Options::default())?;

    // The `.snap` file is written first, so that the log never names a snapshot that does not
    // exist.
    let metadata =
        SnapshotMetadata { conf_state: conf_state.clone(), index: applied.0, term: term.0 };
    let snapshot = Snapshot { data: state.v2.to_json().into(), metadata };
    SnapStore::new(Arc::clone(&source.disk), &source.snap).save(&snapshot)?;

    // A member that starts up ignores a snapshot record above the log's commit index, and the
    // stored commit index may lag behind `applied`. So the commit index is raised first.
    log.append(
        &[],
        Some(&HardState { commit: replay.hard_state.commit.max(applied.0), ..replay.hard_state }),
    )?;
    let record = WalSnapshot { index: applied.0, term: term.0, conf_state: Some(conf_state) };
    Ok(log.save_snapshot(&record)?)
}

/// Returns the oldest release that can read an entry, if the entry is a `downgrade_version_test`
/// request. That is the version which the request names, but at least 3.6. The result is `None` for
/// every other entry, including a malformed one; [`hide_harmful_entries`] handles the other entries
/// that a release cannot apply.
fn needed_release(entry: &Entry) -> Option<ClusterVersion> {
    if entry.entry_type != EntryType::Normal {
        return None;
    }
    let EntryPayload::V3(request) = decode_payload(&entry.data).ok()? else { return None };
    let tested = ClusterVersion::parse(&request.downgrade_version_test?.ver);
    Some(tested.map_or(FIRST_WITH_ROW, |version| version.max(FIRST_WITH_ROW)))
}
