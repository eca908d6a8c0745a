//! The inputs and outputs of the state machine, as plain values.
//!
//! Owns:       the data types shared by the state machine and its caller.
//! Uses:       `types`, `mvcc`, `v2store`, `membership`, `proto` for rows and replies.
//! Never:      contains behaviour.
//! Invariants: a `FatalError` is never shown to a client. A `Reply` is the same on every member,
//!             except for what depends on the member's own quota, memory limits or clock.
//! Source:     internals/peer-protocol.md.

use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use membership::{ClusterVersion, Member, Membership, MembershipError};
use mvcc::{DeleteReply, HistoryError, PutReply, RangeReply, TxnReply, UnreadReply};
use proto::etcdserverpb::AlarmMember;
use proto::raftpb;
use types::{
    Bucket, ClusterId, EtcdError, LeaseId, LogIndex, NodeId, Op, RequestId, Revision, Term, V2Error,
};
use v2store::HistoryLimits;

use crate::kind::RequestKind;

/// The rows of the database at one moment. The state machine reads them when it is restored.
pub trait Source {
    /// Returns the value of one row.
    ///
    /// # Errors
    /// The database cannot be read.
    fn get(&self, bucket: Bucket, key: &[u8]) -> Result<Option<Bytes>, HistoryError>;

    /// Calls `visit` for all rows of a bucket with keys at or above `from`, in ascending order,
    /// until `visit` returns `ControlFlow::Break`.
    ///
    /// # Errors
    /// The database cannot be read.
    #[expect(
        clippy::type_complexity,
        reason = "an alias would hide the signature from \
        implementors"
    )]
    fn scan(
        &self,
        bucket: Bucket,
        from: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), HistoryError>;

    /// Reads all rows of the bucket `key`. An implementation can read several parts of the bucket
    /// in parallel with [`crate::read_key_part`].
    ///
    /// # Errors
    /// The database cannot be read, or a row is malformed or out of order.
    fn read_keys(&self, limits: mvcc::Limits) -> Result<mvcc::Restorer, FatalError> {
        let scan = |add: &mut dyn FnMut(&[u8], &[u8])| {
            self.scan(Bucket::Key, b"", &mut |key, value| {
                add(key, value);
                ControlFlow::Continue(())
            })
        };
        crate::read_key_part(limits, 1, scan, || Ok(mvcc::Restorer::new(limits)))
    }
}

/// Settings of the state machine. Only `store` may change while the process runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// ID of this member.
    pub local: NodeId,
    /// ID of the cluster to which this member belongs.
    pub cluster_id: ClusterId,
    /// Value of `--max-learners`, which must be equal on all members.
    pub max_learners: usize,
    /// Quota for the v3 data in the database, in bytes. There is no quota if the value is zero or
    /// less.
    pub quota_bytes: i64,
    /// Election timeout in milliseconds, which determines the smallest TTL of leases
    /// (internals/peer-protocol.md).
    pub election_timeout_ms: u64,
    /// Limits for the v2 history of this member. Members may have different limits, because the
    /// history is not part of the replicated state.
    pub v2_history: HistoryLimits,
    /// Limits of the key-value store, which may differ between members.
    pub store: mvcc::Limits,
    /// The highest cluster version that this server supports. The member stops at a higher one.
    pub server_version: ClusterVersion,
    /// `--record-authors`: whether to store the time and author of each change.
    pub records_authors: bool,
}

impl Settings {
    /// Returns the smallest TTL of a lease in seconds: one and a half election timeouts, rounded
    /// up. With the default election timeout, this is 2.
    #[must_use]
    pub fn lease_ttl_min_seconds(&self) -> i64 {
        let ttl_min_ms = self.election_timeout_ms.saturating_mul(3) / 2;
        i64::try_from(ttl_min_ms.div_ceil(1_000)).unwrap_or(i64::MAX)
    }
}

/// The latest raft snapshot of this member. After a restart, the log is replayed from this snapshot
/// on.
#[derive(Clone, Debug, Default)]
pub struct SnapshotBase {
    /// Index of the snapshot. It is 0 when there is no snapshot, and the replay then starts with
    /// the first entry.
    pub index: LogIndex,
    /// Term of the snapshot.
    pub term: Term,
    /// The v2 tree in the snapshot; `None` if there is no snapshot, or if etcd 3.8 wrote the
    /// snapshot.
    pub v2: Option<v2store::Store>,
    /// The raft configuration of the snapshot. It comes from the snapshot's record in the WAL, or
    /// from the `.snap` file if the record has no configuration. It is empty when there is no
    /// snapshot.
    pub conf_state: raftpb::ConfState,
}

impl SnapshotBase {
    /// Decodes a raft snapshot.
    ///
    /// # Errors
    /// Its data is neither empty nor a v2 tree.
    pub fn of(snapshot: &raftpb::Snapshot) -> Result<Self, v2store::SnapshotError> {
        let raftpb::Snapshot { data, metadata } = snapshot;
        Ok(Self {
            index: LogIndex(metadata.index),
            term: Term(metadata.term),
            v2: (!data.is_empty()).then(|| v2store::Store::from_json(data)).transpose()?,
            conf_state: metadata.conf_state.clone(),
        })
    }
}

/// The work that [`crate::Machine::restore`] leaves to its caller: messages to log, rows to write,
/// and a compaction to resume.
#[derive(Debug, Default)]
pub struct Restored {
    /// Messages about the restore for the operator, one line each.
    pub notes: Vec<String>,
    /// Rows that must be written before the rows of any log entry, in one batch with
    /// [`crate::Machine::meta_ops`]. Otherwise a crash could leave a mixture of old and new rows
    /// that looks valid.
    pub ops: Vec<Op>,
    /// Revision of a compaction that was scheduled but has not deleted all its rows. The deletion
    /// must continue.
    pub resume_compaction: Option<Revision>,
}

/// The result of applying one log entry.
#[derive(Debug, Default)]
#[must_use]
pub struct Applied {
    /// Index of the entry.
    pub index: LogIndex,
    /// Term of the entry.
    pub term: Term,
    /// ID of the request that waits for the result; 0 if none does.
    pub request_id: RequestId,
    /// The kind of request that the entry contained; `None` for replayed entries, empty entries and
    /// configuration changes.
    pub kind: Option<RequestKind>,
    /// The reply for the request that waits for the result; `None` for replayed and empty entries.
    pub reply: Option<Reply>,
    /// Revision of the key-value store after the entry.
    pub revision: Revision,
    /// Rows changed by the entry. They must be written together with the result of
    /// [`crate::Machine::meta_ops`] for the same entry.
    pub ops: Vec<Op>,
    /// The changes of v3 keys, for watchers. All of them were made at [`Applied::revision`].
    pub events: Vec<mvcc::Event>,
    /// Number of keys that were deleted with their lease.
    pub revoked_keys: u64,
    /// Number of keys that the entry has deleted, but whose tombstones are still to be written by
    /// [`crate::Machine::delete_step`].
    pub deferred_keys: usize,
    /// Changes of the v2 tree, including changes of the members that are stored there.
    pub v2_events: Vec<Arc<v2store::Event>>,
    /// For each element of `v2_events`, the paths of all nodes that it removed (see
    /// `v2store::Applied`).
    pub v2_removed: Vec<Vec<String>>,
    /// Actions that this member must take because of the entry.
    pub local: Vec<Local>,
}

/// The reply to the request that proposed an entry.
#[derive(Debug)]
pub enum Reply {
    /// Reply to a v3 request.
    V3(Result<Response, EtcdError>),
    /// Reply to a v2 request. The event and the error are boxed, because they would make every
    /// `Reply` large.
    V2(Result<Box<v2store::Event>, Box<V2Error>>),
    /// Reply to a membership change: the members after the change.
    Members(Result<Vec<Member>, MembershipError>),
}

/// The response to a v3 request, without its header.
#[derive(Debug)]
pub enum Response {
    /// Response to a range request that went through the log.
    Range(RangeReply),
    /// Response to a put.
    Put(PutReply),
    /// Response to a delete range request.
    DeleteRange(DeleteReply),
    /// Response to a transaction.
    Txn(TxnReply),
    /// A response to a range, put, delete or transaction that still lacks its key-value pairs.
    /// The member that serves the client must read the pairs before it sends the response.
    Unread(Box<UnreadReply>),
    /// Response to a compaction. The compacted rows are deleted later.
    Compaction,
    /// Response to a lease grant.
    LeaseGrant {
        /// ID of the granted lease.
        id: LeaseId,
        /// Granted time to live in seconds.
        ttl: i64,
    },
    /// Response to a lease revoke.
    LeaseRevoke,
    /// Response to a lease checkpoint.
    LeaseCheckpoint,
    /// Response to an alarm request: the alarms that were listed, raised or disarmed.
    Alarm(Vec<AlarmMember>),
    /// Response to a login. It holds the log index of the login's entry, which becomes part of the
    /// client's auth token.
    LoggedIn(LogIndex),
    /// Response without any fields.
    Empty,
}

/// An action that this member must take after applying an entry. It is not part of the replicated
/// state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Local {
    /// A member was added. The transport must connect to it, unless it is this member.
    MemberAdded(Member),
    /// A member was removed.
    MemberRemoved(NodeId),
    /// Peer URLs, learner state, name or client URLs of a member changed.
    MemberUpdated(Member),
    /// This member was removed from the cluster and must stop.
    SelfRemoved,
    /// The entry exceeded the quota of this member, so the member must propose a NOSPACE alarm for
    /// itself.
    ProposeNoSpaceAlarm,
    /// A compaction up to this revision was accepted. The compacted rows must not be deleted until
    /// the rows of this entry are durable in the database.
    CompactionScheduled(Revision),
    /// A lease was granted. If this member is the leader, it starts counting down the lease's TTL.
    LeaseGranted {
        /// ID of the lease.
        id: LeaseId,
        /// Time to live of the lease in seconds.
        ttl_seconds: i64,
    },
    /// A lease was revoked.
    LeaseRevoked(LeaseId),
    /// The checkpoint of a lease (its remaining time, as recorded in the log) was set or cleared.
    LeaseCheckpointed {
        /// The lease.
        id: LeaseId,
        /// Its remaining time; 0 clears the checkpoint.
        remaining_seconds: i64,
    },
    /// An empty entry was applied. A new leader appends an empty entry at the start of its term.
    /// Once it has applied that entry, it has applied all entries of earlier terms and knows all
    /// leases, so it can start counting down their TTLs.
    FirstEntryOfTerm,
    /// The cluster version was set.
    ClusterVersionSet(ClusterVersion),
    /// The cluster version has changed, and the etcd release of the new version would stop if it
    /// replayed certain earlier log entries. For example, etcd 3.7 stops at a v2 request. The
    /// member must take a raft snapshot soon, so that a restart no longer replays those entries.
    LogOutdated,
    /// The set of alarms changed.
    AlarmsChanged,
    /// A request to raise or to disarm this alarm was applied, whether or not it changed anything.
    AlarmRequested(AlarmMember),
    /// A user has logged in, and this member must accept the token.
    LoggedIn {
        /// Name of the user.
        user: String,
        /// The random part of the simple token.
        secret: String,
    },
    /// Users or roles changed, or auth was switched on or off.
    AuthChanged {
        /// The user whose tokens are no longer valid.
        logged_out: Option<String>,
    },
}

/// The decision whether a configuration change takes effect. It is made before raft gets the
/// change.
#[derive(Clone, Debug)]
#[must_use]
pub struct ConfDecision {
    /// The change to pass to raft; `None` when the configuration stays the same.
    pub change: Option<raftpb::ConfChange>,
    pub(crate) request_id: RequestId,
    pub(crate) outcome: Result<membership::Change, MembershipError>,
}

/// A copy of the replicated state at one index. It is cheap to create, and applying further entries
/// does not change it.
#[derive(Clone, Debug)]
pub struct Frozen {
    /// Index of the last applied entry.
    pub index: LogIndex,
    /// Term of the last applied entry.
    pub term: Term,
    /// Revision of the key-value store.
    pub revision: Revision,
    /// The indexes at which the term in the log rises by more than one. They help to identify a log
    /// whose entries are compacted: the receiver of a snapshot uses them to check that the snapshot
    /// continues the receiver's own log.
    pub term_jumps: types::TermJumps,
    /// The v2 tree, which also contains the members.
    pub v2: v2store::Store,
    /// The configuration of raft.
    pub conf_state: raftpb::ConfState,
    /// The members of the cluster.
    pub membership: Membership,
}

/// The reason why this member cannot continue: a failure of the member itself or of a committed
/// entry. The process must stop.
#[derive(Debug, thiserror::Error)]
pub enum FatalError {
    /// The database cannot be read, or it contains rows that no etcd version writes.
    #[error("read database: {0}")]
    History(#[from] HistoryError),
    /// A row of the database has an unreadable value.
    #[error("row {key} of bucket {bucket}: {reason}")]
    BadRow {
        /// Name of the bucket that contains the row.
        bucket: &'static str,
        /// Key of the row, in printable form.
        key: String,
        /// The expected value, and the value that was found.
        reason: String,
    },
    /// The log contains a committed entry of a form that no etcd version writes.
    #[error("apply entry {index}: {reason}")]
    BadEntry {
        /// Index of the entry.
        index: LogIndex,
        /// What is wrong with the entry.
        reason: String,
    },
    /// The log contains a committed entry that this version does not support.
    #[error("apply entry {index}: {kind} is not supported yet")]
    Unsupported {
        /// Index of the entry.
        index: LogIndex,
        /// The kind of the entry.
        kind: &'static str,
    },
    /// The cluster version is higher than this server supports.
    #[error(
        "invalid downgrade; server version is lower than determined cluster version \
         (current-server-version: {server}, determined-cluster-version: {cluster})"
    )]
    ClusterVersionTooHigh {
        /// Version of the cluster.
        cluster: ClusterVersion,
        /// Version of this server.
        server: ClusterVersion,
    },
    /// An entry does not have the index that follows the last applied one.
    #[error("apply entry {found}: expected entry {expected}")]
    OutOfOrder {
        /// The index that the entry should have.
        expected: LogIndex,
        /// The index that the entry has.
        found: LogIndex,
    },
    /// The database is older than the raft snapshot.
    #[error("database file (index {database}) does not match with snapshot (index {snapshot})")]
    BehindSnapshot {
        /// Index of the last entry in the database.
        database: LogIndex,
        /// Index of the snapshot.
        snapshot: LogIndex,
    },
    /// The v2 tree in the raft snapshot has no valid members.
    #[error("read members of the raft snapshot: {reason}")]
    BadSnapshot {
        /// What is wrong with the members in the snapshot.
        reason: String,
    },
}
