//! Builds the v2 tree of a member, from its snapshot and log or from its database.
//!
//! Owns:       nothing.
//! Uses:       `replay`.
//! Never:      applies v3 requests that change v3 data. Either `apply` is told that the database
//!             already contains their effects, or it gets empty entries instead of them.
//! Invariants: the tree equals the member's own tree at the same index, including its event history
//!             and indexes.
//! Source:     docs/format/engine-rows.md ("an entry at or below `consistent_index`").

use std::ops::ControlFlow;

use apply::{Frozen, Machine, Settings, SnapshotBase, V2Position};
use bytes::Bytes;
use membership::{ClusterVersion, Member, Membership};
use mvcc::{HistoryError, NoHistory};
use proto::raftpb::Entry;
use types::{Bucket, ClusterId, LogIndex, NodeId, Op, Term};
use v2store::HistoryLimits;

use crate::BackupError;
use crate::past::Past;
use crate::replay::apply_entry;
use crate::rows::{CONSISTENT_INDEX, Rows, TERM};
use crate::v2::{PLACEHOLDER_NAME, is_v3};

/// A cluster version above all real ones, so that the entries of every release are accepted.
const ANY_VERSION: u16 = 999;
/// Election timeout, which `apply` needs in its settings. It only affects leases.
const ELECTION_TIMEOUT_MS: u64 = 1_000;

/// The v2 tree of a member.
#[derive(Clone, Debug)]
pub struct V2State {
    /// The v2 tree.
    pub tree: v2store::Store,
    /// The members of the cluster.
    pub(crate) membership: Membership,
    pub(crate) local: NodeId,
}

impl V2State {
    /// Returns the v2 tree after the last log entry.
    ///
    /// # Errors
    /// Fails if the v2 tree in the snapshot is corrupt, or if an entry cannot be applied.
    pub fn of(past: &Past) -> Result<Self, BackupError> {
        let state = end_state(past)?;
        Ok(Self { tree: state.v2, membership: state.membership, local: past.metadata.node_id })
    }

    /// The member to which the directory belongs.
    #[must_use]
    pub fn owner(&self) -> Owner<'_> {
        let members = &self.membership.members;
        let is_placeholder = |member: &Member| member.name == PLACEHOLDER_NAME;
        match members.get(&self.local) {
            Some(local) if members.len() == 1 => Owner::Alone(local),
            // No member has the ID in the log's metadata, and there is no member except a backup's
            // placeholder.
            None if members.values().all(is_placeholder) => Owner::Backup,
            // The cluster has several members, or the directory's own member is not among the
            // members, for example because it was removed. In the second case, the number can be 1.
            _ => Owner::OneOf(members.len()),
        }
    }

    /// The version that the members have agreed on.
    #[must_use]
    pub fn cluster_version(&self) -> Option<ClusterVersion> {
        self.membership.version
    }
}

/// The member to which a data directory belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner<'a> {
    /// The directory belongs to the only member of a cluster.
    Alone(&'a Member),
    /// The directory belongs to no member yet: it is a backup, from which `--force-new-cluster`
    /// makes a cluster.
    Backup,
    /// The directory belongs to one of several members, or to a former member. The field is the
    /// number of members in the cluster.
    OneOf(usize),
}

/// Reads the v2 tree from a database. `None` if the database has no v2 tree, or if the tree is
/// outdated because Go's etcd has written to the database without updating it.
pub(crate) fn of_rows(rows: &Rows) -> Result<Option<v2store::Store>, BackupError> {
    let Some(V2Position { cluster_id, index, term, .. }) = rows.v2_position()? else {
        return Ok(None);
    };

    let base = SnapshotBase { index, term, ..SnapshotBase::default() };
    let settings = settings(NodeId(0), cluster_id);
    let (machine, _) = Machine::restore(&V2Rows(rows), settings, base)?;
    // `freeze` returns `None` only while entries remain to be replayed. There are none, because
    // `base` is at the database's own position.
    Ok(machine.freeze().map(|state| state.v2))
}

/// Replays the log on top of its snapshot, and returns the v2 tree and the members after the last
/// entry. The result has no v3 data.
///
/// The replay takes its first members from the snapshot's v2 tree. If the snapshot has no tree (see
/// [`Past::has_v2_tree`]), the replay starts without members.
pub(crate) fn end_state(past: &Past) -> Result<Frozen, BackupError> {
    // `Position` pretends to be a database to which the whole log is already applied. The state
    // machine therefore skips the v3 requests, as after a restart, and applies only the changes to
    // the v2 tree and the members.
    let index = past.last_index();
    let term = past.last_term();
    let wal::Metadata { node_id: local, cluster_id } = past.metadata;
    let (mut machine, _) =
        Machine::restore(&Position { index, term }, settings(local, cluster_id), base(past)?)?;

    for entry in &past.entries {
        drop(apply_entry(&mut machine, entry, &NoHistory)?);
    }

    // `freeze` returns `None` only if the replay has not reached `index`. It has, because `index`
    // is the index of the last entry above.
    machine.freeze().ok_or_else(|| past.apart_from(index))
}

/// Besides the v2 tree, the database stores a history of v2 changes: their events, and who made
/// each change (its author). Returns the row changes that extend that history with the log's v2
/// requests that the history does not contain yet.
pub(crate) fn history_rows(rows: &Rows, past: &Past) -> Result<Vec<Op>, BackupError> {
    let wal::Metadata { node_id, cluster_id } = past.metadata;
    let (mut machine, restored) =
        Machine::restore(rows, settings(node_id, cluster_id), base(past)?)?;

    // The caller copies the unapplied v3 requests into the new cluster's log, and the server
    // applies them when it starts. They must not be applied here too. Each is replaced by an empty
    // entry, because the state machine requires consecutive indexes.
    let mut ops = restored.ops;
    for entry in &past.entries {
        let data = if is_v3(entry) { Bytes::new() } else { entry.data.clone() };
        ops.extend(apply_entry(&mut machine, &Entry { data, ..entry.clone() }, &NoHistory)?.ops);
    }

    ops.extend(machine.meta_ops());
    ops.retain(|op| matches!(op.bucket, Bucket::V2Events | Bucket::V2Meta | Bucket::Authors));
    Ok(ops)
}

/// Returns the row changes that store `tree` in the database, marked as the v2 tree of the new
/// cluster `cluster_id` at the given log position. A server that finds another cluster or position
/// there rebuilds the tree, and drops the stored history of v2 changes (events and authors).
pub(crate) fn adopt(
    rows: &Rows,
    tree: &v2store::Store,
    cluster_id: ClusterId,
    (index, term): (LogIndex, Term),
) -> Result<Vec<Op>, BackupError> {
    let mut ops = rows.deletions(&[Bucket::V2])?;
    ops.extend(tree.rows().into_iter().map(|(path, row)| Op::put(Bucket::V2, path, row)));
    ops.push(V2Position { cluster_id, index, term, v2_index: tree.index() }.to_op());
    Ok(ops)
}

pub(crate) fn settings(local: NodeId, cluster_id: ClusterId) -> Settings {
    Settings {
        records_authors: true,
        local,
        cluster_id,
        max_learners: usize::MAX,
        quota_bytes: 0,
        store: mvcc::Limits::NONE,
        election_timeout_ms: ELECTION_TIMEOUT_MS,
        v2_history: HistoryLimits::UNLIMITED,
        server_version: ClusterVersion::new(ANY_VERSION, 0),
    }
}

/// Returns the state from which the log is replayed: that of the snapshot, or an empty state.
pub(crate) fn base(past: &Past) -> Result<SnapshotBase, BackupError> {
    let Some(snapshot) = &past.snapshot else { return Ok(SnapshotBase::default()) };
    let index = snapshot.metadata.index;
    SnapshotBase::of(snapshot)
        .map_err(|error| BackupError::BadTree { index: LogIndex(index), reason: error.to_string() })
}

/// Stands in for a database of which only the log position is known.
struct Position {
    index: LogIndex,
    term: Term,
}

impl apply::Source for Position {
    fn get(&self, bucket: Bucket, key: &[u8]) -> Result<Option<Bytes>, HistoryError> {
        let number = match (bucket, key) {
            (Bucket::Meta, CONSISTENT_INDEX) => self.index.0,
            (Bucket::Meta, TERM) => self.term.0,
            _ => return Ok(None),
        };
        Ok(Some(Bytes::copy_from_slice(&number.to_be_bytes())))
    }

    fn scan(
        &self,
        _bucket: Bucket,
        _from: &[u8],
        _visit: &mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), HistoryError> {
        Ok(())
    }
}

/// Gives access to the v2 rows of a database and hides all others.
struct V2Rows<'a>(&'a Rows);

impl V2Rows<'_> {
    fn has(bucket: Bucket, key: &[u8]) -> bool {
        match bucket {
            Bucket::V2 | Bucket::V2Events | Bucket::V2Meta => true,
            Bucket::Meta => [CONSISTENT_INDEX, TERM].contains(&key),
            _ => false,
        }
    }
}

impl apply::Source for V2Rows<'_> {
    fn get(&self, bucket: Bucket, key: &[u8]) -> Result<Option<Bytes>, HistoryError> {
        if Self::has(bucket, key) { self.0.get(bucket, key) } else { Ok(None) }
    }

    fn scan(
        &self,
        bucket: Bucket,
        from: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), HistoryError> {
        if Self::has(bucket, b"") {
            return apply::Source::scan(self.0, bucket, from, visit);
        }
        Ok(())
    }
}
