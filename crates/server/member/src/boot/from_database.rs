//! Creates a snapshot file for a data directory that has no usable one. A `.snap` file normally
//! holds the v2 tree, which includes the members. But etcd 3.8 writes no such files, and sends
//! snapshots without a v2 tree. The index and the members are then taken from the database.
//!
//! Source: internals/mixed-versions.md.

use std::sync::Arc;

use apply::{Machine, SnapshotBase};
use backend::UncheckedEngine;
use proto::raftpb::{HardState, Snapshot, SnapshotMetadata};
use types::{Bucket, LogIndex, Term};
use wal::snap::SnapStore;
use wal::{Wal, WalSnapshot};

use super::{BootError, catch_up_database, consistent_index, settings_of, wal_options};
use crate::options::Options;
use crate::shared::history::ViewSource;
use crate::tree_json::tree_json;

/// The row of the bucket `meta` that etcd writes since 3.6.
const STORAGE_VERSION: &[u8] = b"storageVersion";

/// Returns the log's newest snapshot record if a `.snap` file must be created for it. That is the
/// case if the record has no file with a v2 tree, and the member rows of the database are reliable
/// enough to replace the tree. `newest` is the newest snapshot that has a file.
pub(super) fn record_without_tree(
    options: &Options,
    database: &UncheckedEngine,
    newest: Option<&Snapshot>,
) -> Result<Option<WalSnapshot>, BootError> {
    // Before etcd 3.6, the member rows of the database can be wrong, and only the v2 tree is
    // reliable. Two things show that the database is from 3.6 or later: its `storageVersion` row,
    // or a snapshot file without a tree, which only a later release sends.
    let is_from_3_6_or_later = database.view().get(Bucket::Meta, STORAGE_VERSION)?.is_some();
    let has_file_without_tree = newest.is_some_and(|snapshot| snapshot.data.is_empty());
    let has_exact_members = is_from_3_6_or_later || has_file_without_tree;
    if !has_exact_members {
        return Ok(None);
    }

    // If the newest snapshot file has a v2 tree, the member can start from that file, so only the
    // records after it need a look. Otherwise any record may be the one that needs a file.
    let usable_file = newest.filter(|snapshot| !snapshot.data.is_empty());
    let from = usable_file.map_or(0, |snapshot| snapshot.metadata.index);

    let disk = options.disk.as_ref();
    let dir = &options.paths.wal;
    let mut records = Wal::valid_snapshots_from(disk, dir, LogIndex(from))?;
    // The result is empty if no segment covers `from`. Then the whole log is searched.
    if records.is_empty() {
        records = Wal::valid_snapshots(disk, dir)?;
    }
    Ok(records.into_iter().filter(|record| record.index > from).max_by_key(|record| record.index))
}

/// Writes a snapshot file for the last entry that was applied to the database. That entry is at or
/// after the index of `record`, the snapshot record that lacks a usable file. Returns the database,
/// which may have been replaced by the database of a received snapshot.
pub(super) fn supply_snapshot(
    options: &Options,
    snaps: &SnapStore,
    database: UncheckedEngine,
    record: WalSnapshot,
) -> Result<UncheckedEngine, BootError> {
    let disk = Arc::clone(&options.disk);
    let (mut wal, log) = Wal::open(disk, &options.paths.wal, record.clone(), wal_options(options))?;
    let database = catch_up_database(options, snaps, database, LogIndex(record.index))?;

    // The snapshot needs the term of the database's last entry. That entry is either in the log, or
    // it is the entry of `record` itself.
    let view = database.view();
    let LogIndex(index) = consistent_index(view.as_ref())?;
    let entry = log.entries.iter().find(|entry| entry.index == index);
    let term = entry.map(|entry| entry.term).or((index == record.index).then_some(record.term));
    // If the entry is in neither place, the log ends before the database does. No snapshot is
    // written here, and a later step of startup refuses these files and reports why.
    let Some(term) = term else { return Ok(database) };

    let source = ViewSource { view: view.as_ref(), threads: options.start_threads };
    let base = SnapshotBase { index: LogIndex(index), term: Term(term), ..SnapshotBase::default() };
    let (machine, _) = Machine::restore(&source, settings_of(options, log.metadata), base)?;
    let conf_state = machine.membership().conf_state();
    let metadata = SnapshotMetadata { conf_state: conf_state.clone(), index, term };
    snaps.save(&Snapshot { data: tree_json(machine.v2(), options)?, metadata })?;

    // Startup uses a snapshot file only if the log has its record, and ignores a record above the
    // commit index. A snapshot after `record` therefore needs a new record and a new commit index.
    if index > record.index {
        let commit = log.hard_state.commit.max(index);
        wal.append(&[], Some(&HardState { commit, ..log.hard_state }))?;
        wal.save_snapshot(&WalSnapshot { index, term, conf_state: Some(conf_state) })?;
    }

    tracing::info!(index, "the log's snapshot has no v2 tree; took the members from the database");
    Ok(database)
}
