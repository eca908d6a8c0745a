//! Reads the facts that decide whether another release can take over a data directory.
//!
//! Never:      locks or changes a file, so the member may be running.
//! Source:     internals/mixed-versions.md.

use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use apply::Source as _;
use membership::{ClusterVersion, Membership, json, rows as member_rows};
use osdisk::OsDisk;
use prost::Message as _;
use proto::etcdserverpb::AlarmMember;
use proto::raftpb::Entry;
use types::{Bucket, ClusterId};

use crate::past::{Past, Source};
use crate::rows::Rows;
use crate::{BackupError, V2State, database, storage_version};

/// The state of a data directory.
#[derive(Clone, Debug)]
pub struct Inspection {
    /// The members and the cluster version.
    pub membership: Membership,
    /// The storage version, which exists from cluster version 3.6 on.
    pub storage_version: Option<ClusterVersion>,
    /// The target of a downgrade in progress.
    pub downgrade_target: Option<ClusterVersion>,
    /// The raised alarms.
    pub alarms: Vec<AlarmMember>,
    /// Whether there are v2 keys, users or roles.
    pub has_v2_data: bool,
    /// The entries that the member replays at startup.
    pub entries: Vec<Entry>,
}

/// Reads a data directory.
///
/// # Errors
/// Fails if there is no member in the directory, if its database or log is corrupt, or if the file
/// system fails. Before cluster version 3.6, the log's `.snap` file must be intact too.
pub fn inspect(data_dir: &Path, wal_dir: Option<&Path>) -> Result<Inspection, BackupError> {
    let source = Source::new(Arc::new(OsDisk), data_dir, wal_dir);
    let db = source.snap.join("db");
    // A missing database gets the same error, `stat …`, as in the other commands.
    std::fs::metadata(&db).map_err(BackupError::io("stat", &db))?;

    read(&source)
}

fn read(source: &Source) -> Result<Inspection, BackupError> {
    // All rows are read before the log, which can take so long that a running member overwrites
    // their pages.
    let db = source.snap.join("db");
    let stored =
        database::read_one_commit(&*source.disk, &db, |reader| read_rows(&Rows(reader.view())))?;

    // Only the databases of 3.6 and later have a storage version.
    let is_before_3_6 = stored.storage_version.is_none();
    let (membership, has_v2_data, entries) = match source.read(None) {
        Ok(past) if is_before_3_6 || past.has_v2_tree() => replay(past, &stored.membership)?,
        Err(error) if is_before_3_6 || error.is_disk_failure() => return Err(error),
        // etcd 3.8 writes no `.snap` files, and its snapshots have no v2 tree. Corrupt `.snap`
        // files end up here too. From 3.6 on, v2 data exists only if a write has raced with the
        // raise of the version, so none is assumed.
        Ok(_) | Err(_) => (stored.membership.clone(), false, source.entries_after_last_record()?),
    };

    Ok(Inspection { membership, has_v2_data, entries, ..stored })
}

/// Returns what the database alone tells, which excludes the v2 data and the log entries.
fn read_rows(rows: &Rows) -> Result<Inspection, BackupError> {
    let downgrade = rows.0.get(Bucket::Cluster.name(), b"downgrade")?;
    let mut alarms = Vec::new();
    rows.0.scan(Bucket::Alarm.name(), b"", &mut |key, _| {
        alarms.extend(AlarmMember::decode(key).ok());
        ControlFlow::Continue(())
    })?;

    Ok(Inspection {
        membership: membership_of(rows)?,
        storage_version: storage_version::row(rows)?,
        downgrade_target: downgrade.and_then(|row| json::downgrade_target(&row)),
        alarms,
        has_v2_data: false,
        entries: Vec::new(),
    })
}

/// Returns the members, whether there is v2 data, and the log entries. `stored` lists the members
/// according to the database, but a database of etcd 3.5 may list wrong members. So the log is
/// replayed, and the members are taken from the resulting v2 tree.
fn replay(
    mut past: Past,
    stored: &Membership,
) -> Result<(Membership, bool, Vec<Entry>), BackupError> {
    // An unknown kind of entry cannot be applied, so the replay ends before it. The caller still
    // gets all entries.
    let entries = past.entries.clone();
    let known = entries.iter().take_while(|entry| apply::is_known_entry(entry)).count();
    past.entries.truncate(known);
    let V2State { tree, membership, .. } = V2State::of(&past)?;
    let version = stored.version.or(membership.version);
    Ok((Membership { version, ..membership }, apply::has_v2_data(&tree), entries))
}

fn membership_of(rows: &Rows) -> Result<Membership, BackupError> {
    let mut found = Vec::new();
    for bucket in [Bucket::Members, Bucket::MembersRemoved, Bucket::Cluster] {
        let mut add = |key: &[u8], value: &[u8]| {
            if bucket != Bucket::Cluster || key == member_rows::CLUSTER_VERSION_KEY {
                found.push((bucket, key.to_vec(), value.to_vec()));
            }
            ControlFlow::Continue(())
        };
        rows.scan(bucket, b"", &mut add).map_err(apply::FatalError::from)?;
    }

    let malformed = |error: member_rows::RowError| apply::FatalError::BadRow {
        bucket: std::str::from_utf8(error.bucket.name()).unwrap_or("?"),
        reason: error.to_string(),
        key: error.key,
    };
    Ok(Membership::from_rows(ClusterId(0), found).map_err(malformed)?)
}

#[cfg(test)]
mod tests;
