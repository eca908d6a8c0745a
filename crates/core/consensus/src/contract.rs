//! The inputs and effects of the driver: everything that goes in and comes out.
//!
//! Owns:       nothing; all values here are plain data.
//! Uses:       `types`, `proto::raftpb`.
//! Never:      behaviour.
//! Invariants: if one effect must wait for another, a field (`number`, `then`, `must_sync`) or the
//!             effect's documentation says so.
//! Source:     internals/raft-library.md 3.

use bytes::Bytes;
use proto::raftpb::{ConfChange, ConfState, Entry, HardState, Message, Snapshot, SnapshotMetadata};
use types::{LogIndex, NodeId, RequestId, Term, limits};

/// Settings that do not change while the member runs.
#[derive(Clone, Debug)]
pub struct Options {
    /// ID of this member; not 0.
    pub id: NodeId,
    /// Ticks without a leader before an election starts. Random jitter of up to the same number is
    /// added.
    pub election_ticks: usize,
    /// Ticks between heartbeats of a leader; less than `election_ticks`.
    pub heartbeat_ticks: usize,
    /// Whether a candidate first asks for pre-votes, which do not raise the term.
    pub pre_vote: bool,
    /// Seed of the election jitter and of the read contexts. It must differ between two starts of
    /// the same member, so that a late response to a read from before the restart matches no new
    /// read.
    pub seed: u64,
}

/// Limits for the log, in bytes. Each field links to the constant that holds its default. The
/// constant's documentation says what happens when the limit is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ByteLimits {
    /// [`limits::RAFT_LOG_MAX_BYTES`]. A compaction cuts the log to at most half of this limit, but
    /// never drops unapplied entries.
    pub log_bytes: u64,
    /// [`limits::RAFT_LOG_TAIL_BYTES`].
    pub tail_bytes: u64,
    /// [`limits::RAFT_BACKLOG_MAX_BYTES`].
    pub backlog_bytes: u64,
    /// [`limits::RAFT_INFLIGHT_MAX_BYTES`].
    pub in_flight_bytes: u64,
}

impl Default for ByteLimits {
    fn default() -> Self {
        Self {
            log_bytes: limits::RAFT_LOG_MAX_BYTES,
            tail_bytes: limits::RAFT_LOG_TAIL_BYTES,
            backlog_bytes: limits::RAFT_BACKLOG_MAX_BYTES,
            in_flight_bytes: limits::RAFT_INFLIGHT_MAX_BYTES,
        }
    }
}

/// The state that a member recovers from disk when it starts.
#[derive(Clone, Debug, Default)]
pub struct Recovered {
    /// The WAL snapshot record after which the log begins; index 0 when there is none.
    pub snapshot: SnapshotMetadata,
    /// The newest hard state in the WAL.
    pub hard_state: HardState,
    /// All entries after `snapshot`, without gaps.
    pub entries: Vec<Entry>,
    /// Index of the last entry whose changes are stored in the backend. The entry was durable in
    /// the WAL before the backend stored its changes.
    pub consistent_index: LogIndex,
}

/// Why a member cannot start from its recovered state.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StartError {
    /// The backend contains changes of entries that the log does not have: the log has lost
    /// acknowledged writes.
    #[error("log ends at {last}, below the consistent index {consistent_index} of the backend")]
    LogEndsBelowConsistentIndex {
        /// Last index of the log.
        last: LogIndex,
        /// Last index that the backend has applied.
        consistent_index: LogIndex,
    },
    /// The recorded commit index is higher than the last index of the log.
    #[error("log ends at {last}, below the recorded commit index {commit}")]
    LogEndsBelowCommit {
        /// Last index of the log.
        last: LogIndex,
        /// Commit index of the hard state.
        commit: LogIndex,
    },
    /// The first entry does not follow the snapshot, or an index is missing between two entries.
    #[error("log entry {found} where {expected} was expected")]
    LogGap {
        /// Index that the next entry should have.
        expected: LogIndex,
        /// Index that the next entry has.
        found: LogIndex,
    },
    /// An entry has a lower term than the entry before it.
    #[error("log entry {index} has term {term}, below its predecessor's {previous}")]
    TermFalls {
        /// Index of the entry with the lower term.
        index: LogIndex,
        /// Term of the entry at `index`.
        term: Term,
        /// Term of the entry before `index`.
        previous: Term,
    },
    /// raft-rs refuses the settings; the text is its error message.
    #[error("invalid raft options: {0}")]
    Options(String),
    /// The recorded configuration is not one that raft can run, or the index or term of the
    /// snapshot record is implausible.
    #[error("invalid configuration in the snapshot record: {0}")]
    ConfState(String),
}

/// Everything that can happen to a member.
#[derive(Clone, Debug)]
pub enum Input {
    /// One heartbeat interval has passed.
    Tick,
    /// A message from another member has arrived.
    Message(Message),
    /// Append the given client requests to the log. All requests between two calls of
    /// `Driver::drain` are sent as one message.
    Propose(Vec<(RequestId, Bytes)>),
    /// Append these requests to the log, but only if this member is the leader of `term`. Such
    /// requests are never forwarded to another leader; if this member does not lead, they are
    /// rejected with [`RejectReason::NotLeading`].
    ProposeAsLeader {
        /// The term that this member must lead.
        term: Term,
        /// The requests.
        requests: Vec<(RequestId, Bytes)>,
    },
    /// Append a configuration change to the log.
    ProposeConfChange(RequestId, ConfChange),
    /// Find the index at which the given reads are linearizable. All reads between two calls of
    /// `Driver::drain` share one round of heartbeats.
    ReadIndex(Vec<RequestId>),
    /// Forget all pending reads, because their clients have disconnected.
    CancelReads,
    /// The write of the [`Effect::Persist`] with this number is durable, and so are all earlier
    /// writes.
    Persisted(u64),
    /// All entries up to and including the given index have been applied.
    Applied(LogIndex),
    /// The caller has checked a committed configuration change against etcd's membership rules, and
    /// has accepted or refused the change. The driver responds with [`Effect::ConfState`]. The
    /// caller must send this input before an [`Input::Applied`] at or above the index of the
    /// change.
    ConfChangeApplied {
        /// Index of the log entry with the configuration change.
        index: LogIndex,
        /// The configuration change, or `None` when the membership rules refused it.
        change: Option<ConfChange>,
    },
    /// The snapshot of [`Effect::InstallSnapshot`] has durably replaced the state of this member.
    SnapshotInstalled(SnapshotMetadata),
    /// The snapshot requested by [`Effect::WantSnapshot`]. If the next `Driver::drain` returns no
    /// [`Effect::SendSnapshot`], the follower does not need the snapshot any more.
    SnapshotReady(Snapshot),
    /// The snapshot requested by [`Effect::WantSnapshot`] could not be created. The driver requests
    /// it again if the follower still needs it.
    SnapshotUnavailable,
    /// The transfer of an [`Effect::SendSnapshot`] has ended.
    SnapshotSent {
        /// The member to which the snapshot was sent.
        to: NodeId,
        /// Whether the receiver confirmed the snapshot.
        ok: bool,
    },
    /// The entries requested by an [`Effect::Fetch`]. If they could not be read, the list is empty
    /// and the follower gets a snapshot instead.
    Fetched(Fetch, Vec<Entry>),
    /// Messages to the given member may have been lost.
    Unreachable(NodeId),
    /// A connection to the given member closed and new connections are refused: the member's
    /// process has most likely ended. This is a hint and may be wrong; see docs/decisions/0025.
    PeerExited(NodeId),
    /// Transfer the leadership to the given member.
    TransferLeader(NodeId),
    /// Start an election now.
    Campaign,
    /// Drop the log up to and including the given index, or further if the rest would exceed half
    /// of [`ByteLimits::log_bytes`]. Entries that are not applied yet are always kept.
    Compact(LogIndex),
    /// A peer has confirmed that this member, which was restored from a snapshot, may take part in
    /// the cluster. The member starts to process raft messages; see
    /// [`crate::Driver::become_passive`].
    Admitted,
    /// Write the commit index to the log now, unless it is already recorded. Normally a new commit
    /// index waits for the next write, except when it commits a configuration change.
    RecordCommit,
}

/// Everything that the driver asks its caller to do.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub enum Effect {
    /// Send the given messages immediately, without waiting for a write.
    Send(Vec<Message>),
    /// Write to the log. Effects of this kind must be executed in order.
    Persist {
        /// The number to report with [`Input::Persisted`] when the write is durable. Numbers rise,
        /// but may skip values.
        number: u64,
        /// Entries to append. They replace all existing entries at or above the index of the first
        /// new entry.
        entries: Vec<Entry>,
        /// The hard state to write; `None` when it has not changed since the last write.
        hard_state: Option<HardState>,
        /// The snapshot after which the log now begins. It belongs to the
        /// [`Effect::InstallSnapshot`] right before this effect.
        snapshot: Option<SnapshotMetadata>,
        /// Whether the write must be on stable storage before [`Input::Persisted`].
        must_sync: bool,
        /// Messages to send only after the write is durable.
        then: Vec<Message>,
    },
    /// Apply these entries, in order. They are committed, and durable in this member's log. The
    /// data of a configuration change has etcd's encoding, not that of raft-rs.
    Apply(Vec<Entry>),
    /// Replace the state of this member with this snapshot, whose database file has already been
    /// received. The next [`Effect::Persist`] of the same `drain` holds the snapshot record for the
    /// log.
    ///
    /// The caller must keep this order, so that the member can recover from a crash at any point:
    /// write the `.snap` file, execute that `Persist`, wait until it is durable, replace the state,
    /// report [`Input::SnapshotInstalled`]. Until that report, no [`Effect::Apply`] is returned.
    /// Messages and log writes continue as soon as the record is durable, so that the leader does
    /// not mistake a long installation for a crash.
    InstallSnapshot(Snapshot),
    /// The configuration in force after an [`Input::ConfChangeApplied`].
    ConfState {
        /// Index of the configuration change entry.
        index: LogIndex,
        /// The configuration.
        conf_state: ConfState,
    },
    /// The reads in `requests` are linearizable once the entry at `index` is applied.
    ReadReady {
        /// The reads.
        requests: Vec<RequestId>,
        /// The index that must be applied before the reads are completed.
        index: LogIndex,
    },
    /// The reads in `requests` were refused because too many reads are waiting.
    ReadDropped {
        /// The reads.
        requests: Vec<RequestId>,
    },
    /// The proposals in `requests` were not appended to the log and never will be.
    Rejected {
        /// The proposals.
        requests: Vec<RequestId>,
        /// Why the proposals were rejected.
        reason: RejectReason,
    },
    /// The term, the leader or this member's role has changed.
    Role {
        /// The current term.
        term: Term,
        /// The current leader, if one is known.
        leader: Option<NodeId>,
        /// The current role of this member.
        role: Role,
        /// Whether a known leader was lost, replaced, or elected again in a later term. Proposals
        /// that were forwarded to that leader may be lost.
        lost_leader: bool,
    },
    /// A follower needs entries that are no longer in memory. Read them from the WAL, and respond
    /// with [`Input::Fetched`]. Until the response, the driver requests no other entries for the
    /// same follower in this term.
    Fetch(Fetch),
    /// A follower needs entries that the log no longer has. Create a snapshot of the applied state
    /// and respond with [`Input::SnapshotReady`] or [`Input::SnapshotUnavailable`].
    WantSnapshot {
        /// The follower that needs the snapshot.
        to: NodeId,
    },
    /// Send this message together with the database that belongs to its snapshot, then report
    /// [`Input::SnapshotSent`].
    SendSnapshot(Message),
    /// Committed entries that this member had acknowledged are missing from its log: its data
    /// directory is an older copy, or a disk lost writes. The leader sends the entries again. Until
    /// then this member votes only for candidates that have them.
    LostEntries {
        /// Index of the first missing entry.
        first: LogIndex,
        /// Index of the last entry known to be missing.
        last: LogIndex,
    },
    /// The entries reported by the last [`Effect::LostEntries`] have been received again, or the
    /// log has reached the position given to [`crate::Driver::recall_log`].
    RegainedEntries {
        /// Index of the last entry that was received again.
        last: LogIndex,
    },
    /// The leader's log differs from entries that this member knows to be committed, so a majority
    /// of the members has lost them. This member must stop and keep its files unchanged: they may
    /// hold the only copy.
    CommittedConflict {
        /// The leader whose log differs.
        leader: NodeId,
        /// The first entry that differs.
        first: LogIndex,
        /// The last entry that this member knows to be committed.
        last: LogIndex,
    },
}

/// A request to read applied entries from the WAL, because a follower needs them and they are no
/// longer in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fetch {
    /// The follower.
    pub to: NodeId,
    /// Index of the first entry.
    pub first: LogIndex,
    /// Index of the last entry.
    pub last: LogIndex,
    /// Tells the reader of the WAL where it may stop. A later record can overwrite an entry, so
    /// finding the requested indexes is not enough. This is the term of the last applied entry:
    /// once the reader sees an entry of this term at or after `last`, no later record overwrites
    /// the requested entries.
    pub settled: Term,
}

/// Why a proposal was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RejectReason {
    /// No leader is known.
    NoLeader,
    /// This member does not lead the term for which the proposal was made.
    NotLeading,
    /// This member is transferring its leadership; the next leader will accept proposals.
    TransferringLeadership,
    /// The leader refuses proposals for now, because too many bytes are uncommitted.
    Dropped,
    /// This member has been removed from the configuration.
    Removed,
    /// The queue of proposals or of configuration changes is full, or the entries that are not
    /// applied yet exceed [`ByteLimits::backlog_bytes`].
    TooMany,
    /// The configuration change is malformed: its member ID is 0. The membership rules are checked
    /// only later, when a change is applied.
    Invalid,
}

/// Role of a member in its term.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// Accepts entries from the leader.
    #[default]
    Follower,
    /// Asks the other members for pre-votes, to learn whether it would win an election.
    PreCandidate,
    /// Asks for votes.
    Candidate,
    /// Replicates the log to the other members.
    Leader,
}

/// What a leader knows about another member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProgressStatus {
    /// Last index known to be in the member's log.
    pub matched: LogIndex,
    /// Index of the next entry to send to the member.
    pub next: LogIndex,
    /// How entries are sent to the member.
    pub state: ProgressState,
    /// Whether a message from the member has arrived recently.
    pub recent_active: bool,
}

/// How a leader sends entries to another member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProgressState {
    /// One message at a time, until the leader finds where the two logs agree.
    Probe,
    /// Several messages at once, without waiting for each acknowledgement.
    Replicate,
    /// The member is receiving a snapshot.
    Snapshot,
}

/// The state of the raft group as this member sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// ID of this member.
    pub id: NodeId,
    /// Current term.
    pub term: Term,
    /// The member that this member voted for in this term; 0 for none.
    pub vote: NodeId,
    /// Commit index.
    pub commit: LogIndex,
    /// Term of the entry at `commit`; 0 if unknown.
    pub commit_term: Term,
    /// Applied index, as last reported by [`Input::Applied`].
    pub applied: LogIndex,
    /// The leader, if one is known.
    pub leader: Option<NodeId>,
    /// This member's role.
    pub role: Role,
    /// Progress of every member, including this one, ascending by ID. Empty unless this member
    /// leads.
    pub progress: Vec<(NodeId, ProgressStatus)>,
    /// The member to which the leadership is being transferred.
    pub transferee: Option<NodeId>,
    /// Index of the first log entry that a follower can get without a snapshot.
    pub first_index: LogIndex,
    /// Last index of the log.
    pub last_index: LogIndex,
    /// Term of the entry at `last_index`; 0 if unknown.
    pub last_term: Term,
}
