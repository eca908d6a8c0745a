//! The adapter around raft-rs: the only code that can reach the library's node.
//!
//! This file uses the library as intended. Its children `election`, `progress` and `outbox` also
//! change the library's state directly, and each such method says what it assumes about raft-rs.
//! Check those assumptions before an upgrade.
//!
//! Owns:       raft-rs's node with the in-memory log; the election timeout.
//! Uses:       raft-rs 0.7, `log`, `jitter`, `translate`.
//! Never:      hands out a reference to the library's state; calls `advance` or `advance_append`,
//!             which count this member's own entries as durable at once.
//! Invariants: the term never decreases.
//! Source:     internals/raft-library.md, whose section "Traps" explains the preconditions.

mod election;
mod outbox;
mod progress;

use proto::raftpb::{ConfState, HardState};
use raft::{Config, RawNode, ReadOnlyOption, Ready, StateRole, eraftpb};
use types::{LogIndex, NodeId, Term, limits};

use crate::jitter::Jitter;
use crate::log::{LogEnd, MemoryLog};
use crate::{Options, Role, StartError, translate};

/// One member's instance of raft-rs.
pub(crate) struct Node {
    raw: RawNode<MemoryLog>,
    jitter: Jitter,
    /// The current election timeout, including its jitter.
    timeout_ticks: usize,
}

impl Node {
    /// Starts a follower that has applied none of the entries in `log`.
    pub(crate) fn new(options: &Options, log: MemoryLog) -> Result<Self, StartError> {
        let config = Config {
            id: options.id.0,
            election_tick: options.election_ticks,
            heartbeat_tick: options.heartbeat_ticks,
            applied: log.first().0 - 1,
            max_size_per_msg: limits::RAFT_MESSAGE_SIZE_MAX_BYTES,
            max_inflight_msgs: limits::RAFT_INFLIGHT_MAX,
            check_quorum: true,
            pre_vote: options.pre_vote,
            read_only_option: ReadOnlyOption::Safe,
            max_uncommitted_size: limits::RAFT_BACKLOG_MAX_BYTES,
            max_committed_size_per_ready: limits::RAFT_COMMITTED_PER_READY_MAX_BYTES,
            ..Config::default()
        };
        config.validate().map_err(|error| StartError::Options(error.to_string()))?;

        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let raw = RawNode::new(&config, log, &logger)
            .map_err(|error| StartError::ConfState(error.to_string()))?;

        // raft-rs has drawn an election timeout from the system's randomness; replace it.
        let mut jitter = Jitter::new(options.id, options.seed, options.election_ticks);
        let mut node = Self { raw, timeout_ticks: jitter.draw(), jitter };
        node.enforce_election_timeout();
        Ok(node)
    }

    /// Processes a message. A message from the network must have passed `admit`. Fails for a
    /// response from an unknown member, and for a refused proposal.
    pub(crate) fn step(&mut self, message: eraftpb::Message) -> raft::Result<()> {
        self.raw.step(message)
    }
}

/// Term and role.
impl Node {
    pub(crate) fn term(&self) -> Term {
        Term(self.raw.raft.term)
    }

    /// The candidate that this member voted for in this term; 0 for none.
    pub(crate) fn vote(&self) -> NodeId {
        NodeId(self.raw.raft.vote)
    }

    pub(crate) fn hard_state(&self) -> HardState {
        translate::hard_state_out(&self.raw.raft.hard_state())
    }

    pub(crate) fn leader(&self) -> Option<NodeId> {
        let id = self.raw.raft.leader_id;
        (id != raft::INVALID_ID).then_some(NodeId(id))
    }

    pub(crate) fn role(&self) -> Role {
        match self.raw.raft.state {
            StateRole::Follower => Role::Follower,
            StateRole::PreCandidate => Role::PreCandidate,
            StateRole::Candidate => Role::Candidate,
            StateRole::Leader => Role::Leader,
        }
    }

    pub(crate) fn leads(&self) -> bool {
        self.raw.raft.state == StateRole::Leader
    }

    pub(crate) fn follows(&self) -> bool {
        self.raw.raft.state == StateRole::Follower
    }
}

/// The log, including the entries that raft-rs has appended but not yet returned in a `Ready`.
impl Node {
    pub(crate) fn first_index(&self) -> LogIndex {
        LogIndex(self.raw.raft.raft_log.first_index())
    }

    pub(crate) fn last_index(&self) -> LogIndex {
        LogIndex(self.raw.raft.raft_log.last_index())
    }

    pub(crate) fn log_end(&self) -> LogEnd {
        LogEnd { term: Term(self.raw.raft.raft_log.last_term()), index: self.last_index() }
    }

    /// The term of an entry; 0 if `index` is before the last compacted entry, or beyond the end of
    /// the log.
    pub(crate) fn term_at(&self, index: LogIndex) -> Term {
        Term(self.raw.raft.raft_log.term(index.0).unwrap_or(0))
    }

    pub(crate) fn committed(&self) -> LogIndex {
        LogIndex(self.raw.raft.raft_log.committed)
    }

    pub(crate) fn has_committed_in_term(&self) -> bool {
        self.raw.raft.commit_to_current_term()
    }

    /// Whether the next `Ready` has entries to write.
    pub(crate) fn has_unstable_entries(&self) -> bool {
        !self.raw.raft.raft_log.unstable_entries().is_empty()
    }

    /// The index of a snapshot that raft has accepted, but not yet returned in a `Ready`.
    pub(crate) fn unstable_snapshot(&self) -> Option<LogIndex> {
        self.raw.raft.snap().map(|snapshot| LogIndex(snapshot.get_metadata().index))
    }
}

/// The configuration.
impl Node {
    pub(crate) fn conf_state(&self) -> ConfState {
        translate::conf_state_out(&self.raw.raft.prs().conf().to_conf_state())
    }

    /// The voters, ascending by ID. etcd does not use joint consensus, so there is only one set of
    /// voters.
    pub(crate) fn voters(&self) -> Vec<NodeId> {
        self.conf_state().voters.into_iter().map(NodeId).collect()
    }

    /// Whether `id` is a voter or a learner.
    pub(crate) fn has_member(&self, id: NodeId) -> bool {
        self.raw.raft.prs().get(id.0).is_some()
    }

    pub(crate) fn is_voter(&self) -> bool {
        self.raw.raft.promotable()
    }

    /// Whether this member is the only voter, so that it wins an election immediately.
    pub(crate) fn is_sole_voter(&self) -> bool {
        self.is_voter() && self.raw.raft.prs().is_singleton()
    }

    /// Whether these members include a majority of the voters.
    pub(crate) fn is_quorum(&self, ids: impl IntoIterator<Item = NodeId>) -> bool {
        self.raw.raft.prs().has_quorum(&ids.into_iter().map(|id| id.0).collect())
    }

    /// Whether this leader's log may hold a configuration change that is not applied.
    pub(crate) fn has_pending_conf_change(&self) -> bool {
        self.raw.raft.has_pending_conf()
    }

    /// Applies a committed configuration change to raft. Must be called before any later entry is
    /// reported as applied. Fails if no voter would remain.
    pub(crate) fn apply_conf_change(&mut self, change: &eraftpb::ConfChange) -> raft::Result<()> {
        self.raw.apply_conf_change(change).map(drop)
    }
}

/// The steps of processing a `Ready`, in the order in which the driver calls them.
impl Node {
    pub(crate) fn has_ready(&self) -> bool {
        self.raw.has_ready()
    }

    /// Takes the pending work. No message may be processed until [`Self::finish_ready`].
    pub(crate) fn ready(&mut self) -> Ready {
        self.raw.ready()
    }

    /// The log as of the last `Ready`.
    pub(crate) fn log(&self) -> &MemoryLog {
        self.raw.store()
    }

    pub(crate) fn log_mut(&mut self) -> &mut MemoryLog {
        self.raw.mut_store()
    }

    /// Ends a `Ready`. Its entries must be in [`Self::log`], but need not be durable.
    pub(crate) fn finish_ready(&mut self, ready: Ready) {
        self.raw.advance_append_async(ready);
    }

    /// Reports that each `Ready` up to this number is durable.
    pub(crate) fn report_persisted(&mut self, number: u64) {
        self.raw.on_persist_ready(number);
    }

    /// Reports the applied index, which must be committed and reported as durable.
    pub(crate) fn report_applied(&mut self, index: LogIndex) {
        self.raw.advance_apply_to(index.0);
    }
}
