//! Checks whether the log and the database of a member belong together.
//!
//! `--wal-dir` puts the log and the database in different directories. After somebody restores a
//! snapshot, the old log may still be in `--wal-dir`. Its entries would then be applied to the
//! restored data, which they were not written for.
//!
//! Owns:       the rules that detect a mismatch.
//! Uses:       the database, the replayed log, and the log that a restore created in the data
//!             directory.
//! Never:      refuses to start on mere suspicion. Every state that a crash, another version or a
//!             tool of etcd can leave is accepted, and so is an older copy of the database whose
//!             missing entries are in the log.
//! Source:     internals/disk-formats.md; docs/format/engine-rows.md.

use std::cmp::Ordering;
use std::ops::ControlFlow;
use std::path::PathBuf;

use backend::View;
use disk::Disk;
use proto::entry::{EntryPayload, decode_payload};
use proto::raftpb::{Entry, EntryType};
use types::{Bucket, LogIndex};
use wal::snap::SnapStore;
use wal::{Replay, Wal};

use super::error::{BootError, ContradictionError};
use super::{io, newest_snapshot, start_of};
use crate::options::Paths;

/// The path in the v2 tree under which user keys are stored.
const V2_KEYS: &str = "/1";

/// Returns the log directory inside the data directory, which is used without `--wal-dir`.
fn log_inside(paths: &Paths) -> PathBuf {
    paths.snap.with_file_name("wal")
}

/// Builds the error for a log and a database that do not belong together. The error's advice names
/// another log that may match the database, if there is one.
pub(super) fn refuse(disk: &dyn Disk, paths: &Paths, why: ContradictionError) -> BootError {
    let inside = log_inside(paths);
    // An error in looking for the other log is ignored, because it affects only the advice.
    let is_other = inside != paths.wal && Wal::exists(disk, &inside).unwrap_or(false);
    let advice = if is_other {
        let inside = inside.display();
        format!("the right log may be {inside}: move it to --wal-dir, or start without that flag")
    } else {
        "restore both from the same source, or move away the one that you do not need".to_owned()
    };
    BootError::Mismatch { log: paths.wal.clone(), database: paths.db(), why, advice }
}

/// The log and the database to compare.
pub(super) struct Pair<'a> {
    pub(super) disk: &'a dyn Disk,
    pub(super) paths: &'a Paths,
    pub(super) snaps: &'a SnapStore,
    pub(super) view: &'a dyn View,
    /// Index of the last entry applied to the database.
    pub(super) end: LogIndex,
    pub(super) log: &'a Replay,
}

impl Pair<'_> {
    /// Checks whether the log and the database contradict each other.
    ///
    /// # Errors
    /// [`BootError::Mismatch`], or a read error of the database.
    pub(super) fn check(&self) -> Result<(), BootError> {
        let why = if self.has_keys_from_elsewhere()? {
            ContradictionError::KeysFromElsewhere { database: self.end }
        } else if self.belongs_to_log_inside() {
            ContradictionError::OtherLog
        } else {
            return Ok(());
        };
        Err(refuse(self.disk, self.paths, why))
    }

    /// Whether the database has keys that no entry of the log has written. This can be determined
    /// only if the log still has the first entries of the cluster.
    fn has_keys_from_elsewhere(&self) -> Result<bool, BootError> {
        // This check is meant for a database that was restored from a backup. The applied index of
        // a restored database is never 0, because `etcdctl snapshot restore` marks the entries that
        // add the members as applied. So a database at index 0 needs no check.
        if self.end == LogIndex(0) {
            return Ok(false);
        }

        // The log can explain the database's keys in two ways. If it starts at a snapshot, the
        // entries before the snapshot may have written them. Otherwise one of its applied entries
        // may have written them.
        let starts_at_snapshot = self.log.snapshot.index > 0;
        let mut applied = self.log.entries.iter().take_while(|entry| entry.index <= self.end.0);
        if starts_at_snapshot || applied.any(may_write_keys) {
            return Ok(false);
        }

        let mut has_keys = false;
        self.view.scan(Bucket::Key, b"", &mut |_, _| {
            has_keys = true;
            ControlFlow::Break(())
        })?;
        Ok(has_keys && !self.follows_a_snapshot()?)
    }

    /// Whether the log has a snapshot record at or below the last entry applied to the database.
    /// The file of that snapshot may be lost, and the keys may come from entries before the
    /// snapshot.
    fn follows_a_snapshot(&self) -> Result<bool, BootError> {
        let snapshots = Wal::valid_snapshots(self.disk, &self.paths.wal)?;
        Ok(snapshots.iter().any(|snapshot| (1..=self.end.0).contains(&snapshot.index)))
    }

    /// Whether the database belongs to a second log, in `member/wal` of the data directory, and not
    /// to the log in `--wal-dir`. A restore leaves such a second log. The result is false if the
    /// log in `--wal-dir` may be a copy or a continuation of the second log.
    fn belongs_to_log_inside(&self) -> bool {
        let Some(inside) = self.read_log_inside() else { return false };
        let inside_end = inside.entries.last().map_or(inside.snapshot.index, |last| last.index);

        // An old log may have stayed in the data directory when `--wal-dir` was first set. The
        // database has then usually applied entries beyond the end of the old log, which shows that
        // the database does not belong to it.
        if self.end > LogIndex(inside_end) {
            return false;
        }

        match inside.snapshot.index.cmp(&self.log.snapshot.index) {
            // The log in `--wal-dir` lacks the newer snapshot of `inside`, so it is neither a copy
            // nor a continuation of `inside`.
            Ordering::Greater => true,
            // Both logs start at the same index, so their entries must be compared. But a restore
            // always writes a snapshot, so at index 0, `inside` does not come from a restore.
            Ordering::Equal => inside.snapshot.index > 0 && self.differs_from(&inside),
            // The log in `--wal-dir` has a newer snapshot, so it may be a continuation of `inside`.
            Ordering::Less => false,
        }
    }

    /// Reads the log inside the data directory. Returns `None` if that log is missing, cannot be
    /// read, or is the log in use.
    fn read_log_inside(&self) -> Option<Replay> {
        let dir = log_inside(self.paths);
        let read = || -> Result<Option<Replay>, BootError> {
            if dir == self.paths.wal || !Wal::exists(self.disk, &dir).map_err(io("list log"))? {
                return Ok(None);
            }
            let snapshot = newest_snapshot(self.disk, &dir, self.snaps)?;
            Ok(Some(Wal::read(self.disk, &dir, start_of(snapshot.as_ref()))?))
        };

        // A leftover log must not stop a member whose own files are intact.
        read().unwrap_or_else(|error| {
            tracing::warn!(
                other_log = %dir.display(),
                error = types::with_causes(&error),
                "failed to read a second log, so it is unknown whether the database belongs to it; \
                move it away if it is left over from before --wal-dir was set"
            );
            None
        })
    }

    /// Whether `other` is a different log and not a copy of the log in use. Two restores with the
    /// same members create logs that begin alike, so the logs are compared at the last entry that
    /// was applied to the database.
    fn differs_from(&self, other: &Replay) -> bool {
        // The database has applied no entry after the snapshot, so there is no entry to compare.
        if self.end == LogIndex(other.snapshot.index) {
            self.warn_of_another_restore(other);
            return false;
        }

        // An entry that was not committed may have been replaced later, so a difference in such an
        // entry proves nothing. If the log in use lacks the entry, it ends before the database
        // does. That is not reported here, but later, when raft is built from the log.
        let is_committed = self.end <= LogIndex(other.hard_state.commit);
        let in_own_log = self.last_entry(self.log);
        let in_other_log = self.last_entry(other);
        is_committed && in_own_log.is_some() && in_own_log != in_other_log
    }

    /// Logs a warning if the log in use may date from before the database was restored. It is only
    /// a warning, because two cases look the same. In the harmless case, the restored member was
    /// killed before its first commit to the database. In the harmful case, the database was
    /// restored a second time, and the log of the first restore is still in use.
    fn warn_of_another_restore(&self, other: &Replay) {
        if other.entries.is_empty() && self.log.entries.iter().any(may_write_keys) {
            tracing::warn!(
                log = %self.paths.wal.display(),
                other_log = %log_inside(self.paths).display(),
                "applying a log to a database that was just restored; if the log is from before \
                the restore, stop this member, restore the snapshot again and use the log that \
                the restore creates"
            );
        }
    }

    /// Returns the entry of `log` that was applied to the database last.
    fn last_entry<'a>(&self, log: &'a Replay) -> Option<&'a Entry> {
        log.entries.iter().find(|entry| entry.index == self.end.0)
    }
}

/// Whether `entry` may account for rows in the bucket `key`, which holds the v3 keys. If the
/// database has keys that no entry accounts for, the member refuses to start. So any doubt counts
/// as `true`.
///
/// A v2 request for a user key gives `true`, because `etcdctl migrate` turns v2 keys into v3 keys
/// by changing only the database, not the log. A v3 delete gives `true`, because its tombstones are
/// rows of that bucket too.
fn may_write_keys(entry: &Entry) -> bool {
    match decode_payload(&entry.data) {
        _ if entry.entry_type != EntryType::Normal => false,
        Ok(EntryPayload::Empty) => false,
        Ok(EntryPayload::V2(request)) => request.path.starts_with(V2_KEYS),
        Ok(EntryPayload::V3(request)) => {
            request.put.is_some() || request.txn.is_some() || request.delete_range.is_some()
        }
        // An entry that cannot be decoded counts as writing keys. Applying it later reports what is
        // wrong with it.
        Err(_) => true,
    }
}

#[cfg(test)]
mod tests;
