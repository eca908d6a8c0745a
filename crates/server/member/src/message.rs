//! All messages between the steps of a member, and from the steps to the outside.
//!
//! ```text
//!             fetch
//!              ^ v
//!  peers <--> raft <--> log <--> snapshots <-- flush <--> compact
//!              ^ |       |                        ^           ^
//!   duties ----' '-----> apply <------------------+-----------'
//!                          |--> publish --> catch-up
//!                          '--> archive <--> bases
//! ```
//!
//! Invariants: the queues need no limits of their own. Raft limits the uncommitted and unapplied
//!             entries, and the number of watchers is limited too. Every other message is the
//!             response to an earlier message, belongs to a waiting client, or follows a finished
//!             request to the archive's store.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use apply::Frozen;
use backend::View;
use bytes::Bytes;
use consensus::Input;
use membership::Member;
use mvcc::HashReply;
use proto::raftpb::{self, ConfState, Entry, HardState, Snapshot};
use tokio::sync::oneshot;
use types::{EtcdError, LogIndex, NodeId, Op, RevKey, Revision, V2Error};
use v2store::{Search, WatcherId};
use wal::WalSnapshot;

use crate::receipt::Receipt;
use crate::shared::archiving::ChainReport;
use crate::v2_watch::V2Registration;
use crate::v2_watch::notice::V2Delivery;

/// A message with its receiver.
pub enum Message {
    /// To [`Raft`](crate::steps::Raft).
    Raft(ToRaft),
    /// To [`Log`](crate::steps::Log).
    Log(ToLog),
    /// To [`Fetch`](crate::steps::Fetch).
    Fetch(consensus::Fetch),
    /// To [`Apply`](crate::steps::Apply).
    Apply(ToApply),
    /// To [`Flush`](crate::steps::Flush).
    Flush(ToFlush),
    /// To [`Snapshots`](crate::steps::Snapshots).
    Snapshots(ToSnapshots),
    /// To [`Compact`](crate::steps::Compact).
    Compact(ToCompact),
    /// To [`Duties`](crate::steps::Duties).
    Duties(ToDuties),
    /// To [`Publish`](crate::steps::Publish): new events wait to be sent to watchers.
    Publish,
    /// To [`CatchUp`](crate::steps::CatchUp): a watcher is behind, or a stream has ended.
    CatchUp,
    /// To [`V2Search`](crate::steps::V2Search).
    V2Search(ToV2Search),
    /// To [`Scrub`](crate::steps::Scrub): the response to [`ToLog::Scrub`].
    Scrub(ToScrub),
    /// To [`Archive`](crate::steps::Archive).
    Archive(ToArchive),
    /// To [`Bases`](crate::steps::Bases).
    Bases(ToBases),
    /// To the transport.
    Peers(ToPeers),
    /// To the driver (the runtime or the simulation), which runs the query on behalf of the sending
    /// step, so that the step does not block.
    Ask(Query),
    /// To the driver: this member has applied its own removal from the cluster.
    Removed,
    /// To the driver: a file is corrupt. The member keeps running; a restart would repair it.
    Damaged,
}

/// A message to the step that runs raft.
pub enum ToRaft {
    /// An input for the consensus core.
    Input(Input),
    /// The log write with this sequence number is finished, and so are all earlier writes.
    Persisted(u64, Receipt),
    /// The entries up to `index` are applied.
    Applied {
        /// Index of the last applied entry.
        index: LogIndex,
        /// Whether raft must be woken for this message. Otherwise raft may read the message
        /// whenever it next runs.
        urgent: bool,
    },
    /// A snapshot to send to a follower, with its database and the positions at which this member's
    /// log skips terms (see [`types::TermJumps`]).
    Snapshot(Snapshot, Arc<dyn View>, types::TermJumps),
    /// Write the commit index to the log, then forward this snapshot record as
    /// [`ToLog::SnapshotRecord`]. The order matters, because startup ignores a record above the
    /// commit index in the log.
    SnapshotRecord(Box<WalSnapshot>),
    /// Propose an entry that clears lease checkpoints, which are the remaining times of leases as
    /// recorded in the log. The next leader would continue from a checkpoint, so a renewal of a
    /// lease is not confirmed until the lease's checkpoint is cleared.
    ClearCheckpoints,
    /// The member's memory limit has changed.
    Resize(consensus::ByteLimits),
}

/// A message to the step that writes the log.
pub enum ToLog {
    /// Write what raft has asked for.
    Write(LogWrite),
    /// Write the record of a snapshot; the response is [`ToSnapshots::Recorded`].
    SnapshotRecord(WalSnapshot),
    /// Segments that end before this index may be deleted.
    Release(LogIndex),
    /// The background scan for corruption (the *scrub*) asks for a reader of the records written so
    /// far; the response is [`Message::Scrub`].
    Scrub,
}

/// One write to the log that raft has requested with `Effect::Persist`.
pub struct LogWrite {
    pub(crate) number: u64,
    pub(crate) entries: Vec<Entry>,
    pub(crate) hard_state: Option<HardState>,
    /// A snapshot from the leader.
    pub(crate) received: Option<Box<Snapshot>>,
    pub(crate) must_sync: bool,
    /// Messages to peers that must wait until the write is durable.
    pub(crate) then: Vec<raftpb::Message>,
}

/// Rows of the key-value history: the revision, whether it is a deletion, and the key.
pub type HistoryRows = Vec<(RevKey, bool, Bytes)>;

/// A message to the step that changes the replicated state.
pub enum ToApply {
    /// Work on the replicated state. Jobs are done in the order of their arrival.
    Job(ApplyJob),
    /// The raft configuration that results from the configuration change at this log index.
    ConfState(LogIndex, Box<ConfState>),
    /// The response to [`ToFlush::Replace`]: the first view of the new database.
    Replaced(Arc<dyn View>),
    /// A database commit has taken over the applied rows that were waiting in memory (the
    /// *overlay*). If applying was paused because too many rows were waiting, it can continue.
    RoomMade,
    /// The `Snapshots` step begins to write its copy of the v2 tree, which has this v2 index, as JSON.
    TreeHeld(u64),
    /// The `Snapshots` step has dropped its copy of the v2 tree.
    TreeReleased,
    /// A snapshot has finished, with this index and this size of the v2 tree in bytes.
    SnapshotSaved(LogIndex, u64),
    /// The connection of this v2 watcher has closed.
    V2Leave(WatcherId),
    /// The member's memory limit has changed. The number limits the memory that holds the current
    /// values of keys, in bytes.
    Resize(Box<crate::MemoryBudget>, usize),
}

/// Work on the replicated state.
pub enum ApplyJob {
    /// Apply committed entries.
    Entries(std::vec::IntoIter<Entry>, Receipt),
    /// Install a received snapshot. Its file and its record in the log are durable.
    Install(Box<Snapshot>, Receipt),
    /// Delete whichever of these rows the compaction at this revision removes. The operations make
    /// the matching changes to the *stamps*, the rows that record the time and author of each
    /// change. The response is [`ToCompact::Continue`].
    CompactRows(HistoryRows, Vec<Op>, Revision, Generation),
    /// Record that the compaction at this revision is finished; the response is
    /// [`ToCompact::Continue`].
    CompactFinish(Revision, Generation),
    /// Register watchers of the v2 tree.
    V2Watch(Vec<V2Registration>),
}

/// A message to the step that writes the database.
pub enum ToFlush {
    /// Commit without waiting for the interval.
    Hurry,
    /// The urgency of the next commit has been raised in the shared state, so the commit may be due
    /// earlier than planned.
    Changed,
    /// Commit everything applied so far, and pass the state or the database as of that commit to
    /// the receiver that [`CaptureFor`] names.
    Capture(CaptureFor),
    /// Replace the database with the one received for the snapshot at this index. Nothing is
    /// committed until [`ToFlush::Resume`], because the old state would end up in the new file.
    Replace(LogIndex),
    /// Follows [`ToFlush::Replace`]: the in-memory state has been restored from the new database,
    /// so commits may continue.
    Resume,
    /// Shrink the file as far as possible, then notify the client.
    Defragment(oneshot::Sender<Defragmented>),
    /// Fill half-empty pages, so that fewer pages are in use, then notify the sender.
    Pack(oneshot::Sender<Defragmented>),
}

/// How a defragmentation has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum Defragmented {
    /// Everything that was asked for is done.
    Completely,
    /// The disk was too full to erase the unused pages, so they may still hold old values.
    WithoutErasing,
}

impl Defragmented {
    /// What the operator is told about [`Defragmented::WithoutErasing`].
    pub const NOT_ERASED: &str = "the database was defragmented, but the disk is too full to erase \
                                  old values from its file; free some space and defragment again";
}

/// Who has asked for a commit to the database with [`ToFlush::Capture`], and gets its result.
pub enum CaptureFor {
    /// A snapshot file is to be written; the response is [`ToSnapshots::Save`].
    SnapFile,
    /// A follower needs a snapshot; the response is [`ToSnapshots::ForFollower`].
    Follower,
    /// A compaction waits for the commit; the response is [`ToCompact::Continue`].
    Compaction,
    /// A client downloads a backup of the database.
    Backup(oneshot::Sender<Arc<dyn View>>),
    /// A full copy of the database (a *base*) is to be uploaded to the archive.
    Archive(oneshot::Sender<Captured>),
}

/// A copy of the replicated state as of a database commit, and a view of the database right after
/// that commit.
pub type Captured = (Box<Frozen>, Arc<dyn View>);

/// A message to the step that makes snapshots.
pub enum ToSnapshots {
    /// Write a snapshot of this state, which the database has committed.
    Save(Box<Frozen>),
    /// The record of the snapshot is durable in the log.
    Recorded,
    /// Make a snapshot of this state and database; the response is [`ToRaft::Snapshot`].
    ForFollower(Box<Frozen>, Arc<dyn View>),
    /// A snapshot with this index was installed, so older snapshots are useless.
    Installed(LogIndex),
}

/// The number of snapshots that have replaced the database since this member started.
///
/// Each job of a compaction carries this number, and apply skips a job that was made for an earlier
/// database. The new database may still have older rows of a key. If the job deleted the key's
/// tombstone before those rows, the key would come back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Generation(pub u64);

/// A message to the step that deletes compacted rows.
pub enum ToCompact {
    /// A compaction at this revision was applied.
    Schedule(Revision),
    /// An unfinished compaction was found at startup or in a snapshot. It may have deleted rows
    /// already.
    Resume(Revision),
    /// A snapshot has replaced the database. The compaction in progress begins again.
    Replaced(Generation),
    /// The `Apply` or `Flush` step has finished what the compaction asked of it, so the compaction
    /// can go on.
    Continue,
}

/// A message to the step that does the background work.
pub enum ToDuties {
    /// With `--compact-before-quota`: check whether history must be compacted to stay within the
    /// quota. Sent when the database's size has been measured anew, and while a write waits for
    /// space.
    CheckSpace,
    /// The role of this member has changed.
    RoleChanged,
    /// Only wakes the step: one of its proposals or queries has completed, the state has changed
    /// while it slept, or a server without data has asked to join the cluster.
    Responded,
    /// Compare this member's data with its peers' data. The member stops if there is a mismatch and
    /// no majority agrees with this member's data. Otherwise the sender is notified.
    CheckHashes(oneshot::Sender<()>),
}

/// A message to the step that archives entries.
pub enum ToArchive {
    /// Only wakes the step: entries wait to be archived, a response to one of its queries has
    /// arrived, the leader has changed, or a competing history has appeared.
    Wake,
    /// This member has finished uploading another *base*, a full copy of the database.
    BaseWritten,
}

/// A message to the step that uploads *bases*, which are full copies of the database, to the
/// archive.
pub enum ToBases {
    /// Only wakes the step: a client has requested a base, or the database commit that the step has
    /// asked for with [`CaptureFor::Archive`] is done.
    Wake,
    /// The `Archive` step reports a change in its knowledge of the *chain*: a base and the archived
    /// entries after it, which a restore needs without gaps.
    Chain(ChainReport),
    /// The `Archive` step has uploaded a *segment* (a batch of log entries), or has chosen where in
    /// the archive it appends them. Enough new entries make a new base due, but this message does
    /// not wake the receiving step. That step notices when it next runs on its timer, which limits
    /// how often heavy writing causes a base.
    Appended {
        /// The last index that the segments cover.
        index: LogIndex,
        /// The size of the new entries before compression.
        entry_bytes: u64,
    },
}

/// A query that would block a step, so the driver (the runtime or the simulation) runs it. The
/// driver sends the response through the query's `oneshot::Sender`, or drops the `Sender` if there
/// is no response. In both cases the asking step is woken, for example with
/// [`ToDuties::Responded`].
pub enum Query {
    /// The version that a peer announces.
    Version(Peer, oneshot::Sender<String>),
    /// The members that a peer knows.
    Members(Peer, oneshot::Sender<Vec<Member>>),
    /// The hash of a peer's key-value history up to a revision.
    Hash(Peer, Revision, oneshot::Sender<HashReply>),
    /// The hash that this member would report to a peer for its latest revision.
    OwnHash(oneshot::Sender<Result<HashReply, EtcdError>>),
    /// Whether the transport is connected to a member.
    IsConnected(NodeId, oneshot::Sender<bool>),
    /// Which server listens at these peer URLs. A query about this member is answered locally.
    Presence(Peer, oneshot::Sender<joining::Presence>),
    /// A peer's archiving status.
    Archive(Peer, oneshot::Sender<PeerArchive>),
}

/// A peer's archiving status.
#[derive(Clone, Copy, Debug, Default)]
pub struct PeerArchive {
    /// Whether the peer tries to write the archive, but cannot.
    pub is_failing: bool,
    /// The *history* to which the peer appends, that is, which of the archive's sequences of log
    /// entries it continues.
    pub history: Option<archive::HistoryId>,
    /// The peer's wall clock, in milliseconds since the Unix epoch.
    pub unix_ms: u64,
}

/// The member that a [`Query`] goes to.
pub struct Peer {
    /// Its ID.
    pub id: NodeId,
    /// Its peer URLs, which are tried in order.
    pub urls: Vec<String>,
    /// Request timeout for each URL.
    pub timeout: Duration,
}

/// A search of the past v2 events on behalf of a new watcher, and the channel for its result: the
/// first matching event, if there is one.
pub type ToV2Search = (Search, oneshot::Sender<Result<Option<V2Delivery>, V2Error>>);

/// A reader with which the background scan for corruption checks the part of the log written so
/// far.
pub type ToScrub = Box<wal::Scrubber>;

/// A message to the transport.
pub enum ToPeers {
    /// Send raft messages.
    Send(Vec<raftpb::Message>),
    /// Send a snapshot with its database; the response is `Input::SnapshotSent`.
    Snapshot(Box<raftpb::Message>, Arc<dyn View>),
    /// Connect to a new peer at these URLs.
    Add(NodeId, Vec<String>),
    /// A peer has these URLs now.
    Update(NodeId, Vec<String>),
    /// Disconnect from a removed peer.
    Remove(NodeId),
    /// Replace all peers.
    Replace(BTreeMap<NodeId, Vec<String>>),
}

impl From<Input> for Message {
    fn from(input: Input) -> Self {
        Self::Raft(ToRaft::Input(input))
    }
}

impl From<ApplyJob> for Message {
    fn from(job: ApplyJob) -> Self {
        Self::Apply(ToApply::Job(job))
    }
}

impl From<CaptureFor> for Message {
    fn from(purpose: CaptureFor) -> Self {
        Self::Flush(ToFlush::Capture(purpose))
    }
}
