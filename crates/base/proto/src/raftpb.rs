//! raft's messages, entries and states in etcd's encoding.
//!
//! Owns:       the types. Their encodings are in the module `codec`.
//! Uses:       `bytes`.
//! Never:      uses the types of raft-rs (crate `consensus` converts them); implements raft.
//! Invariants: decoded values contain only known enum values; decoding never panics.
//! Source:     internals/peer-protocol.md; docs/format/raftpb.md.

pub mod wire;

pub(crate) mod codec;
mod error;
#[cfg(test)]
mod tests;

pub use error::DecodeError;

use bytes::Bytes;

use crate::history::Claim;

/// The kind of a log entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EntryType {
    /// A request, or the empty entry with which a leader begins its term.
    #[default]
    Normal,
    /// A [`ConfChange`] in etcd's encoding.
    ConfChange,
    /// A `ConfChangeV2` of raft; etcd never proposes one.
    ConfChangeV2,
}

/// An entry of the raft log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entry {
    /// The kind of the entry; protobuf field 1.
    pub entry_type: EntryType,
    /// The leader's term when the entry was added to the log; protobuf field 2.
    pub term: u64,
    /// The position of the entry in the log; protobuf field 3.
    pub index: u64,
    /// The contents of the entry, always passed on unchanged; protobuf field 4.
    pub data: Bytes,
}

/// The voters and learners of a cluster configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfState {
    /// IDs of the voters, ascending; protobuf field 1.
    pub voters: Vec<u64>,
    /// IDs of the learners, ascending; protobuf field 2.
    pub learners: Vec<u64>,
    /// The voters before the change. Used only in a joint configuration, which etcd never enters;
    /// protobuf field 3.
    pub voters_outgoing: Vec<u64>,
    /// Voters that become learners. Used only in a joint configuration, which etcd never enters;
    /// protobuf field 4.
    pub learners_next: Vec<u64>,
    /// Whether raft leaves a joint configuration by itself; etcd never enters one. Protobuf field
    /// 5.
    pub auto_leave: bool,
}

/// The log position of a snapshot, and the cluster configuration at that position.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotMetadata {
    /// The cluster configuration at the snapshot's position; protobuf field 1.
    pub conf_state: ConfState,
    /// The index of the last log entry that the snapshot includes; protobuf field 2.
    pub index: u64,
    /// The term of the last log entry that the snapshot includes; protobuf field 3.
    pub term: u64,
}

/// A raft snapshot: the v2 store as JSON, and its log position.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Snapshot {
    /// The v2 store as JSON; protobuf field 1.
    pub data: Bytes,
    /// The log position and the cluster configuration; protobuf field 2.
    pub metadata: SnapshotMetadata,
}

/// The raft state that must survive a restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HardState {
    /// The member's current term; protobuf field 1.
    pub term: u64,
    /// The ID of the candidate that got this member's vote in the term, or 0 for none; protobuf
    /// field 2.
    pub vote: u64,
    /// The index of the last log entry known to be committed; protobuf field 3.
    pub commit: u64,
}

impl HardState {
    /// Whether all fields have their initial values.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// The types of raft messages that members send to each other. Types that etcd uses only within a
/// process are not included.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(u8)]
#[expect(missing_docs, reason = "the names are raft's")]
pub enum MessageType {
    Prop = 2,
    App = 3,
    AppResp = 4,
    Vote = 5,
    VoteResp = 6,
    Snap = 7,
    #[default]
    Heartbeat = 8,
    HeartbeatResp = 9,
    TransferLeader = 13,
    TimeoutNow = 14,
    ReadIndex = 15,
    ReadIndexResp = 16,
    PreVote = 17,
    PreVoteResp = 18,
}

/// A raft message. The meaning of some fields depends on the message type.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    /// The type of the message; protobuf field 1.
    pub message_type: MessageType,
    /// The ID of the receiving member; protobuf field 2.
    pub to: u64,
    /// The ID of the sending member; protobuf field 3.
    pub from: u64,
    /// The raft term to which the message belongs; protobuf field 4.
    pub term: u64,
    /// The term of a log entry, in most messages of the entry at `index`; protobuf field 5.
    pub log_term: u64,
    /// A log index; protobuf field 6.
    pub index: u64,
    /// Log entries for the receiver; protobuf field 7.
    pub entries: Vec<Entry>,
    /// The index up to which the raft log is known to be committed; protobuf field 8.
    pub commit: u64,
    /// The snapshot in a [`MessageType::Snap`], ignored in other messages; protobuf field 9.
    pub snapshot: Option<Snapshot>,
    /// Whether the sender rejects the receiver's request; protobuf field 10.
    pub reject: bool,
    /// In the rejection of an append, the highest index at which the logs of sender and receiver may
    /// agree; protobuf field 11.
    pub reject_hint: u64,
    /// Additional data, such as the ID of a read request; protobuf field 12.
    pub context: Bytes,
    /// What the sender says about its history; protobuf field 2001, which only etch has.
    pub claim: Claim,
}

/// The kind of a change of the cluster configuration, with etcd's numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ConfChangeType {
    /// Number 0: adds a voter or promotes a learner.
    #[default]
    AddNode,
    /// Number 1: removes a member.
    RemoveNode,
    /// Number 2: changes the peer URLs of a member; raft ignores this change.
    UpdateNode,
    /// Number 3: adds a learner.
    AddLearnerNode,
}

/// A change of the cluster configuration, as stored in the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfChange {
    /// The request ID that the proposer has chosen; protobuf field 1.
    pub id: u64,
    /// The kind of the change; protobuf field 2.
    pub change_type: ConfChangeType,
    /// The ID of the member that is added, removed or changed; protobuf field 3.
    pub node_id: u64,
    /// The member as JSON; protobuf field 4.
    pub context: Bytes,
}
