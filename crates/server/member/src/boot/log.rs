//! Finds the snapshot at which a member starts, and opens the log there.
//!
//! Invariants: the member starts at the newest snapshot that has both a `.snap` file and a record
//!             in the log at or below the commit index.
//! Source:     internals/disk-formats.md.

use std::sync::Arc;

use backend::UncheckedEngine;
use proto::raftpb::Snapshot;
use wal::snap::SnapStore;
use wal::{Replay, Wal, WalError};

use super::{
    BootError, ContradictionError, from_database, mismatch, newest_snapshot, start_of, wal_options,
};
use crate::options::Options;

/// The open log, its contents, and the snapshot that precedes them.
pub(super) struct OpenLog {
    pub(super) wal: Wal,
    pub(super) replay: Replay,
    pub(super) snapshot: Option<Snapshot>,
}

/// Opens the log. Also returns the database, which may have been replaced by one from a received
/// snapshot.
pub(super) fn open(
    options: &Options,
    snaps: &SnapStore,
    mut database: UncheckedEngine,
) -> Result<(OpenLog, UncheckedEngine), BootError> {
    if let Some(log) = open_at_newest_file(options, snaps)? {
        return Ok((log, database));
    }

    let disk = options.disk.as_ref();
    let dir = &options.paths.wal;
    let mut snapshot = newest_snapshot(disk, dir, snaps)?;

    // Newer releases of etcd leave snapshot records without a usable file. The file is then made
    // from the database, and the search is repeated to find it.
    if let Some(record) = from_database::record_without_tree(options, &database, snapshot.as_ref())?
    {
        database = from_database::supply_snapshot(options, snaps, database, record)?;
        snapshot = newest_snapshot(disk, dir, snaps)?;
    }

    let log = open_at(options, snapshot).map_err(|error| match error {
        // The segments at the start of the log are deleted, and no snapshot file replaces them.
        WalError::SegmentNotFound { .. } => mismatch(options, ContradictionError::BeginsLater),
        error => error.into(),
    })?;
    Ok((log, database))
}

/// Fast path that reads the log only once. It works if the newest `.snap` file matches the log's
/// newest snapshot record. Otherwise, and also for corrupt files, it returns `None`. The caller
/// then searches all snapshots, and reports any corruption.
fn open_at_newest_file(options: &Options, snaps: &SnapStore) -> Result<Option<OpenLog>, WalError> {
    let snapshot = match snaps.names()?.last().map(|name| snaps.load(name)) {
        Some(Ok(snapshot)) if !snapshot.data.is_empty() => Some(snapshot),
        // The newest file is corrupt, cannot be read, or has no v2 tree.
        Some(_) => return Ok(None),
        None => None,
    };

    let log = match open_at(options, snapshot) {
        Ok(log) => log,
        // The I/O error may be a failed sync. The caller's search would open and sync the log
        // again, and a sync that succeeds after a failed one does not prove that the data is
        // durable.
        Err(error @ (WalError::Io { .. } | WalError::NoSpace { .. })) => return Err(error),
        // For example, the log has no matching record of this snapshot, is corrupt, or is locked.
        // The caller's search reports the error if it occurs again.
        Err(_) => return Ok(None),
    };

    // The caller's search would choose another snapshot if the log has a newer snapshot record, or
    // if this snapshot is above the commit index. In those cases, the choice is left to the search.
    let Replay { snapshot, hard_state, newest_record, .. } = &log.replay;
    let is_newest = snapshot.index == newest_record.0;
    let is_committed = snapshot.index <= hard_state.commit;
    Ok((is_newest && is_committed).then_some(log))
}

fn open_at(options: &Options, snapshot: Option<Snapshot>) -> Result<OpenLog, WalError> {
    let disk = Arc::clone(&options.disk);
    let start = start_of(snapshot.as_ref());
    let memory_bytes = options.replay_memory_bytes();
    let (wal, replay) =
        Wal::open_within(disk, &options.paths.wal, start, wal_options(options), memory_bytes)?;
    if replay.repaired {
        tracing::warn!("cut a torn record off the end of the log; the file was copied to .broken");
    }
    Ok(OpenLog { wal, replay, snapshot })
}
