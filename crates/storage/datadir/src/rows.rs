//! Reads the rows of a database without a lock.
//!
//! Uses:       `bolt` for pages, `mvcc` to decode the rows of the bucket `key`.
//! Never:      writes.
//! Source:     internals/disk-formats.md; docs/format/engine-rows.md.

use std::ops::ControlFlow;
use std::path::Path;

use apply::{FatalError, StampRows, V2Position};
use archive::Origin;
use bolt::{UnlockedReader, View};
use bytes::Bytes;
use disk::Disk;
use mvcc::{HashReply, History, HistoryError, Store};
use osdisk::OsDisk;
use prost::Message as _;
use proto::mvccpb::KeyValue;
use proto::stamp::Stamp;
use types::{Bucket, ClusterId, LogIndex, Op, RevKey, Revision, Term};

use crate::BackupError;
use crate::restore::RAISE_DEFAULT;

pub(crate) const CONSISTENT_INDEX: &[u8] = b"consistent_index";
pub(crate) const TERM: &[u8] = b"term";
pub(crate) const SCHEDULED_COMPACT: &[u8] = b"scheduledCompactRev";
const FINISHED_COMPACT: &[u8] = b"finishedCompactRev";
/// Key of a row in the bucket `etchV2Meta`. When `archive restore` builds a database, it stores the
/// archive's highest revision there, because clients may have seen that revision.
pub(crate) const REVISION_SEEN: &[u8] = b"revisionSeen";
/// The highest revision that a server accepts in a database.
pub(crate) const REVISION_MAX: i64 = i64::MAX >> 1;
/// How far back [`Rows::recent_puts`] looks.
const RECENT_REVISIONS: i64 = 32;

/// A sample of the last writes in a database.
pub(crate) struct RecentPuts {
    /// The newest revision, which may have no put.
    pub(crate) revision: Revision,
    pub(crate) pairs: Vec<KeyValue>,
}

/// A read-only view of a database, as it was after one of its commits.
pub(crate) struct Rows(pub(crate) View);

impl Rows {
    pub(crate) fn open(disk: &dyn Disk, path: &Path) -> Result<Self, BackupError> {
        Ok(Self(UnlockedReader::open(disk, path)?.view()))
    }

    /// Index and term of the last entry that was applied to the database. The term is 0 in a
    /// database of etcd 3.4.
    pub(crate) fn position(&self) -> Result<(LogIndex, Term), BackupError> {
        Ok((
            LogIndex(self.number(Bucket::Meta, CONSISTENT_INDEX)?),
            Term(self.number(Bucket::Meta, TERM)?),
        ))
    }

    /// Reads a row that holds a big-endian number. Returns 0 if the row is missing, and also if it
    /// does not have exactly 8 bytes.
    fn number(&self, bucket: Bucket, key: &[u8]) -> Result<u64, BackupError> {
        let row = self.0.get(bucket.name(), key)?;
        Ok(row.and_then(|row| row.as_ref().try_into().ok()).map_or(0, u64::from_be_bytes))
    }

    /// Returns up to which log entry the v2 tree in the database is current, and to which cluster
    /// the tree belongs. `None` unless etch was the last to write the database.
    pub(crate) fn v2_position(&self) -> Result<Option<V2Position>, BackupError> {
        let position = self.position()?;
        let row = self.0.get(Bucket::V2Meta.name(), b"position")?;

        // If Go's etcd runs on this database, it applies further entries without updating the v2
        // rows or their position. So the v2 rows are current only if their position is that of the
        // last applied entry.
        let stored = row.and_then(|row| V2Position::parse(&row));
        Ok(stored.filter(|v2| (v2.index, v2.term) == position))
    }

    /// The newest revision of the key space. It is found by a binary search, without reading all
    /// rows.
    pub(crate) fn revision(&self) -> Result<Revision, BackupError> {
        // A compaction may have deleted the newest rows, so its revision is a lower bound. A key
        // space without rows is at revision 1.
        let compacted = self.compacted(FINISHED_COMPACT)?.max(self.compacted(SCHEDULED_COMPACT)?);
        let mut newest = compacted.unwrap_or_default().max(Revision(1));
        let mut highest = Revision(REVISION_MAX);
        while newest < highest {
            let middle = newest + (highest.0 - newest.0 + 1) / 2;
            match self.first_from(middle)? {
                Some(found) => newest = found,
                None => highest = middle - 1,
            }
        }
        Ok(newest)
    }

    /// Returns a put of each of the last revisions.
    pub(crate) fn recent_puts(&self) -> Result<RecentPuts, BackupError> {
        let revision = self.revision()?;
        let first = Revision(revision.0 - RECENT_REVISIONS).max(Revision(1));

        let mut pairs = Vec::<KeyValue>::new();
        self.0.scan(Bucket::Key.name(), &RevKey::new(first, 0).to_live(), &mut |_, value| {
            // Neither a tombstone nor the row of a restore has a version.
            let pair = KeyValue::decode(value).ok().filter(|pair| pair.version > 0);
            let last = pairs.last().map(|pair| pair.mod_revision);
            pairs.extend(pair.filter(|pair| Some(pair.mod_revision) != last));
            ControlFlow::Continue(())
        })?;
        Ok(RecentPuts { revision, pairs })
    }

    /// Returns the lowest stored revision that is at least `revision`. `None` if there is no row
    /// from there on, and also if the key of the first such row is malformed.
    fn first_from(&self, revision: Revision) -> Result<Option<Revision>, BackupError> {
        let mut first = None;
        let from = RevKey::new(revision, 0).to_live();
        self.0.scan(Bucket::Key.name(), &from, &mut |key, _| {
            first = RevKey::parse(key).map(|(revision, _)| revision.main);
            ControlFlow::Break(())
        })?;
        Ok(first)
    }

    /// Reads the revision of a compaction from the row `key` of the bucket `meta`. `None` if the
    /// row is missing, as it is before the first compaction, or malformed.
    fn compacted(&self, key: &[u8]) -> Result<Option<Revision>, BackupError> {
        let row = self.0.get(Bucket::Meta.name(), key)?;
        Ok(row.and_then(|row| RevKey::parse(&row)).map(|(revision, _)| revision.main))
    }

    /// Prepares raising the database's revision by `by`, so that a restored cluster does not reuse
    /// revisions that clients have already seen. Returns the new revision and the rows to write.
    ///
    /// The rows also mark all earlier revisions as compacted, so that watchers and caches notice
    /// the restore and read all keys again. `unix_ms` is recorded as the time of the new revision,
    /// so that a lookup by time can find the state before the new cluster's first write.
    pub(crate) fn raise(
        &self,
        mut by: i64,
        unix_ms: u64,
    ) -> Result<(Revision, Vec<Op>), BackupError> {
        // `archive restore` can build a database for a past moment, and clients may have seen much
        // later revisions. The default amount is therefore increased to get past the archive's
        // highest revision. Any other amount is used unchanged.
        let revision = self.revision()?;
        if by == RAISE_DEFAULT {
            by = crate::restore::raise_past(revision, self.number(Bucket::V2Meta, REVISION_SEEN)?);
        }
        let raised = revision.0.checked_add(by).filter(|raised| *raised <= REVISION_MAX);
        let raised = raised.ok_or(BackupError::RevisionTooHigh { revision, by })?;

        // At its start, a server takes the current revision from the newest row of the bucket
        // `key`. So a row with an empty value is enough to set the revision.
        let key = RevKey::new(Revision(raised), 0).to_live().to_vec();
        let mut rows = vec![
            Op::put(Bucket::Key, key.clone(), Bytes::new()),
            Op::put(Bucket::Meta, SCHEDULED_COMPACT, key),
        ];

        // The database records the time and the author of each revision in a *stamp*. The raised
        // revision gets a stamp with an empty author, because no client wrote it.
        let stamps = authors::Log::restore(
            &StampRows(self),
            revision.0.cast_unsigned(),
            None,
            &mut Vec::new(),
        );
        let mut stamps = stamps.map_err(FatalError::from)?;
        stamps.push_v3(raised.cast_unsigned(), Stamp { unix_ms, author: &[] }, &mut rows);
        rows.extend(stamps.open_rows());

        Ok((Revision(raised), rows))
    }

    /// Returns the *fingerprint* of a snapshot that is being restored: a hash of the `raised`
    /// revision, the lease IDs, the alarms, the auth settings and the v2 `tree`.
    ///
    /// Members compare their fingerprints to notice that they were restored from different
    /// snapshots. Snapshots that several members take of an idle cluster have the same fingerprint.
    /// The result is never 0, which stands for "no fingerprint".
    pub(crate) fn fingerprint(
        &self,
        raised: Revision,
        tree: &v2store::Store,
    ) -> Result<u64, BackupError> {
        let mut hash = crc32c::crc32c(&raised.0.to_be_bytes());

        // Only the keys of the lease and alarm rows are hashed. A lease's value contains its
        // remaining time, which changes even while the cluster is idle.
        for bucket in [Bucket::Lease, Bucket::Alarm] {
            self.0.scan(bucket.name(), b"", &mut |key, _| {
                hash = crc32c::crc32c_append(hash, key);
                ControlFlow::Continue(())
            })?;
        }
        self.0.scan(Bucket::Auth.name(), b"", &mut |_, value| {
            hash = crc32c::crc32c_append(hash, value);
            ControlFlow::Continue(())
        })?;

        // The v2 namespace `/0` describes the members, not the users' data, so it is left out. The
        // v2 index, which counts the changes of the tree, rises whenever a member starts, even in
        // an idle cluster. So the index is hashed only if users have v2 keys (under `/1`), because
        // their clients can then see the index.
        for (path, row) in tree.rows().iter().filter(|(path, _)| !path.starts_with("/0")) {
            hash = crc32c::crc32c_append(crc32c::crc32c_append(hash, path.as_bytes()), row);
        }
        let has_v2_keys = tree.has_children("/1");
        if has_v2_keys {
            hash = crc32c::crc32c_append(hash, &tree.index().to_be_bytes());
        }

        Ok(u64::from(hash) + 1)
    }

    /// If `cluster`, to which this database belongs, was created by restoring a snapshot, returns
    /// the [fingerprint](Self::fingerprint) that the restore recorded. Otherwise returns 0.
    pub(crate) fn restored_fingerprint(&self, cluster: ClusterId) -> Result<u64, BackupError> {
        let (bucket, key) = Origin::ROW;
        let origin = self.0.get(bucket.name(), key)?.and_then(|row| Origin::parse(&row, cluster));
        Ok(origin.map_or(0, |origin| origin.fingerprint))
    }

    /// Returns changes that delete all rows of these buckets.
    pub(crate) fn deletions(&self, buckets: &[Bucket]) -> Result<Vec<Op>, BackupError> {
        let mut rows = Vec::new();
        for bucket in buckets {
            self.0.scan(bucket.name(), b"", &mut |key, _| {
                rows.push(Op::delete(*bucket, Bytes::copy_from_slice(key)));
                ControlFlow::Continue(())
            })?;
        }
        Ok(rows)
    }

    /// Builds the key space without keeping values in memory.
    pub(crate) fn store(&self) -> Result<Store, BackupError> {
        let finished = self.compacted(FINISHED_COMPACT)?;
        let scheduled = self.compacted(SCHEDULED_COMPACT)?;
        let without_values = mvcc::Limits { memory_bytes: 0, ..mvcc::Limits::NONE };
        let restorer = apply::Source::read_keys(self, without_values)?;
        Ok(restorer.finish(finished, scheduled).map_err(FatalError::from)?.store)
    }
}

/// Returns the hash of all keys up to a revision; 0 means the newest revision. Members compare this
/// hash to check that they have the same keys.
///
/// # Errors
/// Fails if the file cannot be read or is not a database, or if the revision is compacted or in the
/// future.
pub fn hash_kv(path: &Path, revision: Revision) -> Result<HashReply, BackupError> {
    std::fs::metadata(path).map_err(BackupError::io("stat", path))?;
    let rows = Rows::open(&OsDisk, path)?;
    let hash = rows.store()?.hash_kv(revision, &rows).map_err(FatalError::from)?;
    hash.map_err(BackupError::Revision)
}

/// Returns whether v3 auth is on in a data directory. A backup of v2 may have no database.
///
/// # Errors
/// Fails if the database cannot be read.
pub fn is_v3_auth_on(data_dir: &Path) -> Result<bool, BackupError> {
    let path = disk::Paths::new(data_dir, None).db();
    if !path.try_exists().map_err(BackupError::io("stat", &path))? {
        return Ok(false);
    }

    let row = Rows::open(&OsDisk, &path)?.0.get(Bucket::Auth.name(), b"authEnabled")?;
    Ok(row.is_some_and(|row| *row == [1]))
}

fn unreadable(error: bolt::BoltError) -> HistoryError {
    HistoryError(types::with_causes(&error))
}

impl apply::Source for Rows {
    fn get(&self, bucket: Bucket, key: &[u8]) -> Result<Option<Bytes>, HistoryError> {
        self.0.get(bucket.name(), key).map_err(unreadable)
    }

    fn scan(
        &self,
        bucket: Bucket,
        from: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), HistoryError> {
        self.0.scan(bucket.name(), from, visit).map_err(unreadable)
    }
}

impl History for Rows {
    fn value(&self, revision: RevKey) -> Result<Option<Bytes>, HistoryError> {
        self.0.get(Bucket::Key.name(), &revision.to_live()).map_err(unreadable)
    }

    fn scan(
        &self,
        from: RevKey,
        visit: &mut dyn FnMut(RevKey, bool, &Bytes) -> ControlFlow<()>,
    ) -> Result<(), HistoryError> {
        let mut malformed = None;
        let mut each = |key: &[u8], value: &[u8]| match RevKey::parse(key) {
            Some((revision, is_tombstone)) => {
                visit(revision, is_tombstone, &Bytes::copy_from_slice(value))
            }
            None => {
                malformed = Some(format!("{key:?} is not a revision"));
                ControlFlow::Break(())
            }
        };
        self.0.scan(Bucket::Key.name(), &from.to_live(), &mut each).map_err(unreadable)?;

        match malformed {
            Some(message) => Err(HistoryError(message)),
            None => Ok(()),
        }
    }
}
