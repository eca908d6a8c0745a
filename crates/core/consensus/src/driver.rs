//! The driver: feeds inputs to raft-rs and returns the results as effects.
//!
//! Owns:       the raft state of one member and everything between raft-rs and the caller.
//! Uses:       raft-rs, the other modules of this crate.
//! Never:      I/O, clock, threads, ambient randomness.
//! Invariants: those of the crate; a configuration change is answered with `ConfChangeApplied`
//!             before `Applied` reports its index; this member wins no election while its log is
//!             not durable.
//! Source:     raft-library.md 3 and 4.
//!
//! ```text
//!  step(Input) --> raft-rs --> Ready --> Persist --> (shell) --> step(Persisted)
//!                                 |----> Send         then: acks, votes
//!                                 `----> Apply --> (shell) --> step(ConfChangeApplied | Applied)
//! ```

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use proto::raftpb::{self, ConfChange, ConfState, Entry, Message, Snapshot};
use raft::eraftpb;
use raft::{RawNode, StateRole};
use types::{LogIndex, NodeId, RequestId, Term};

use crate::jitter::Jitter;
use crate::log::MemoryLog;
use crate::reads::ReadRounds;
use crate::translate;
use crate::{ByteLimits, Delays, Effect, Input, Options, Recovered, Role, StartError, Status};

mod acknowledged;
mod apply_queue;
mod client_requests;
mod deferred;
mod fetch;
mod flow;
mod install;
mod load;
mod network;
mod pacing;
mod read_quorum;
mod ready;
mod removed_leader;
mod start;
mod startup_check;
mod view;

/// The raft state machine of one member.
pub struct Driver {
    id: NodeId,
    node: RawNode<MemoryLog>,
    effects: Vec<Effect>,
    jitter: Jitter,
    timeout_ticks: usize,
    seen: Seen,
    reads: ReadRounds,
    /// The last term in which the unanswered reads were sent to raft again after the term's first
    /// commit.
    reads_term: u64,
    proposals: Vec<(RequestId, Bytes)>,
    /// Proposals that are valid only while this member leads the given term.
    leader_proposals: Vec<(Term, RequestId, Bytes)>,
    conf_changes: VecDeque<client_requests::Change>,
    writes: ready::Writes,
    apply: apply_queue::ApplyQueue,
    snapshots: install::Snapshots,
    /// Votes for this member that arrived before this member's log was durable.
    held_votes: Vec<eraftpb::Message>,
    /// Whether a configuration change removed this member.
    removed: bool,
    /// The member removed by the last configuration change that removed one. It may not know about
    /// its removal yet.
    last_removed: Option<u64>,
    /// Set after this member was removed while it led: the messages that it still has to send.
    removed_leader: Option<removed_leader::RemovedLeader>,
    /// Proposals from other members that arrived while no leader could accept them.
    held_proposals: removed_leader::HeldProposals,
    /// The term in which the leader asked this member to take over while it could not start an
    /// election yet.
    asked_to_lead: Option<u64>,
    /// The configuration change that must be applied before this member may decide that it is the
    /// only voter and skip the election timeout. At first this is the last change recovered as
    /// committed, later any change that removes a member. `None` once decided.
    sole_voter_change: Option<LogIndex>,
    pre_vote: bool,
    /// The last term in which this member stopped following its leader before the election timeout.
    gave_up_leader_in: u64,
    startup_check: startup_check::StartupCheck,
    acknowledged: BTreeMap<u64, acknowledged::Acknowledged>,
    limits: ByteLimits,
    /// The followers whose limit for appends in flight is lowered.
    far_behind: Vec<u64>,
    /// The followers with an unanswered [`Effect::Fetch`].
    fetching: BTreeSet<u64>,
    /// `None` while no message may be delayed.
    delays: Option<Delays>,
    now: Duration,
    is_stopping: bool,
    deferred: deferred::Deferred,
    pacing: pacing::Pacing,
    read_quorum: read_quorum::ReadQuorum,
}

/// Number of ticks after which an idle member without peers gets them, all at once.
const SOLE_QUIET_TICKS: usize = 100;

/// The values reported by the last [`Effect::Role`].
#[derive(Clone, Copy, PartialEq, Eq)]
struct Seen {
    term: u64,
    leader: u64,
    role: StateRole,
}

impl Driver {
    /// Starts a member from its recovered state.
    ///
    /// Committed entries after the snapshot are returned again by [`Effect::Apply`]. The caller
    /// skips those at or below its consistent index.
    ///
    /// # Errors
    ///
    /// When the recovered log is not usable; see [`StartError`].
    pub fn new(options: Options, recovered: Recovered) -> Result<Self, StartError> {
        start::start(&options, recovered)
    }

    /// Lets a leader hold messages back, and a follower writes. From now on the caller must report
    /// [`Input::Time`] before other inputs, drain at each [`Driver::deadline`], and heed
    /// [`Driver::write_before_store`].
    pub fn allow_delays(&mut self, delays: Delays) {
        self.delays = Some(delays);
    }

    /// Returns the [`Input::Time`] at which a message or a write that is held back is due.
    #[must_use]
    pub fn deadline(&self) -> Option<Duration> {
        let all = [self.pacing.deadline(), self.read_quorum.deadline(), self.deferred.deadline()];
        all.into_iter().flatten().min()
    }

    /// Returns the number of the last write whose entries are applied without waiting for it, or 0.
    /// The caller must not store what it has applied before that write is durable.
    #[must_use]
    pub fn write_before_store(&self) -> u64 {
        self.apply.last_unwritten_number()
    }

    /// Returns how many of the next ticks need not be on time. The caller must make up for those
    /// that are due before it passes any other input.
    #[must_use]
    pub fn quiet_ticks(&self) -> usize {
        let raft = &self.node.raft;
        if raft.leader_id == raft::INVALID_ID || !self.has_complete_log() {
            0
        } else if !self.leads() {
            // What else a tick does, such as repeating a read, is of use only while messages of the
            // leader arrive.
            self.timeout_ticks.saturating_sub(raft.election_elapsed + 1)
        } else if self.has_peers()
            || self.has_unrecorded_commit()
            || self.apply.applied() < raft.raft_log.last_index()
        {
            0
        } else {
            SOLE_QUIET_TICKS
        }
    }

    /// Processes one input. The resulting effects are returned by the next [`Driver::drain`].
    ///
    /// # Panics
    ///
    /// When an invariant of raft is broken, or the caller violates the order that [`Input`]
    /// describes. Continuing would endanger acknowledged data.
    pub fn step(&mut self, input: Input) {
        match input {
            Input::Tick => self.tick(),
            Input::Time(now) => return self.now = now,
            Input::Message(message) => self.receive(message),
            Input::Propose(requests) => self.queue_proposals(requests),
            Input::ProposeAsLeader { term, requests } => self.queue_as_leader(term, requests),
            Input::ProposeConfChange(request, change) => self.queue_conf_change(request, change),
            Input::ReadIndex(requests) => self.queue_reads(requests),
            Input::CancelReads => self.reads.cancel(),
            Input::Persisted(number) => self.persisted(number),
            Input::Applied(index) => self.applied(index),
            Input::ConfChangeApplied { index, change } => self.conf_change_applied(index, change),
            Input::SnapshotInstalled(metadata) => self.snapshot_installed(&metadata),
            Input::SnapshotInstallFailed => self.snapshots.install_failed(),
            Input::SnapshotReady(snapshot) => self.snapshot_ready(snapshot),
            Input::SnapshotUnavailable => self.snapshot_unavailable(),
            Input::SnapshotSent { to, ok } => self.snapshot_sent(to, ok),
            Input::Fetched(fetch, entries) => self.fetched(fetch, entries),
            Input::Unreachable(id) => self.node.report_unreachable(id.0),
            Input::PeerExited(id) => self.peer_exited(id),
            Input::TransferLeader(id) => self.transfer_leader(id),
            Input::Campaign => self.campaign(),
            Input::Compact(index) => self.compact(index),
            Input::Admitted => self.become_active(),
            Input::RecordCommit => self.writes.demand_commit(),
            Input::Stop => {
                self.is_stopping = true;
                self.writes.demand_commit();
            }
        }
        self.observe();
    }

    /// Returns the effects of all inputs since the last call, in order.
    pub fn drain(&mut self) -> Vec<Effect> {
        self.run_startup_check();
        self.campaign_if_sole_voter();
        self.flush_conf_changes();
        self.pass_on_held_proposals();
        self.flush_proposals();
        self.flush_leader_proposals();
        self.flush_reads();
        self.observe();
        self.widen_rounds();
        self.release_held();
        while !self.snapshots.is_persisting() && self.node.has_ready() {
            self.handle_ready();
            self.observe();
            self.release_held();
        }
        self.record_commit();
        self.end_deferral_if_due();
        self.release_apply();
        self.ask_for_entries();
        self.ask_for_snapshot();
        std::mem::take(&mut self.effects)
    }

    /// Replaces the random election timeout of raft-rs with one derived from the seed in the
    /// options, and reports role changes.
    fn observe(&mut self) {
        let raft = &self.node.raft;
        let now = Seen { term: raft.term, leader: raft.leader_id, role: raft.state };
        if now != self.seen {
            let before = std::mem::replace(&mut self.seen, now);
            self.timeout_ticks = self.jitter.draw();
            (self.pacing, self.read_quorum) = Default::default();
            self.effects.push(Effect::Role {
                term: Term(now.term),
                leader: view::leader(now.leader),
                role: view::role(now.role),
                lost_leader: before.leader != 0
                    && (before.leader, before.term) != (now.leader, now.term),
            });
        }
        // raft-rs may draw a new timeout at any time, not only when the role changes.
        self.node.raft.set_randomized_election_timeout(self.timeout_ticks);
    }

    fn leads(&self) -> bool {
        self.node.raft.state == StateRole::Leader
    }

    /// Whether this member is the only voter, so that it wins an election immediately.
    fn is_sole_voter(&self) -> bool {
        self.node.raft.promotable() && self.node.raft.prs().is_singleton()
    }

    /// Whether raft may start an election. raft-rs asserts that the log of a new leader is durable
    /// and that everything up to its applied index can be read.
    fn may_campaign(&self) -> bool {
        let log_is_durable =
            self.writes.is_log_durable() && self.node.raft.raft_log.unstable_entries().is_empty();
        !self.snapshots.is_installing()
            && (log_is_durable || !self.is_sole_voter())
            && self.may_become_candidate()
    }

    fn tick(&mut self) {
        self.tick_startup_check();
        self.remember_acknowledgements();
        if self.leads() || self.may_campaign() {
            self.node.tick();
        } else if !self.may_become_candidate() {
            // The election timer keeps running while elections are not allowed, so that the
            // election starts as soon as it is allowed.
            let raft = &mut self.node.raft;
            let last = self.timeout_ticks.saturating_sub(1);
            if raft.election_elapsed >= last {
                // A member that still believes in a leader ignores all candidates.
                raft.leader_id = raft::INVALID_ID;
            }
            raft.election_elapsed = (raft.election_elapsed + 1).min(last);
        }
        self.notify_of_removal();
        self.held_proposals.tick(self.node.raft.election_timeout());
        if let Some(context) = self.reads.tick() {
            self.send_read(context);
        }
    }

    fn campaign(&mut self) {
        if self.node.raft.promotable() && self.may_campaign() {
            // The only possible error is a dropped proposal, and starting an election is not a
            // proposal.
            let _ = self.node.campaign();
        }
    }

    /// Starts an election as soon as this member knows that it is the only voter: there is no other
    /// leader to wait for.
    fn campaign_if_sole_voter(&mut self) {
        let is_known = |last_change: LogIndex| last_change.0 <= self.apply.applied();
        if !self.sole_voter_change.is_some_and(is_known) || !self.may_campaign() {
            return;
        }
        self.sole_voter_change = None;
        if self.is_sole_voter() && self.seen.leader == raft::INVALID_ID {
            self.campaign();
            self.observe();
        }
    }

    /// Stops following a leader whose process has exited, and asks for pre-votes without waiting
    /// for the election timeout. Followers that also noticed the exit grant the pre-votes. A
    /// follower that still receives heartbeats from the leader refuses, and the leader's next
    /// heartbeat makes this member follow it again. This happens at most once per term, so that
    /// wrong hints cannot cause repeated elections.
    fn peer_exited(&mut self, id: NodeId) {
        let raft = &mut self.node.raft;
        let follows_it = raft.state == StateRole::Follower && raft.leader_id == id.0;
        let may_act = self.pre_vote && raft.promotable() && self.gave_up_leader_in < raft.term;
        if id.0 == raft::INVALID_ID || !follows_it || !may_act {
            return;
        }
        self.gave_up_leader_in = raft.term;
        raft.leader_id = raft::INVALID_ID;
        self.campaign_in_turn(id);
    }

    /// Asks for pre-votes before the election timeout. Called when there is no leader and the
    /// member `other` cannot become the next leader. All members notice this at about the same
    /// time, and two candidates in the same tick would split the votes. Therefore the voters take
    /// turns by ID, two ticks apart.
    fn campaign_in_turn(&mut self, other: NodeId) {
        self.observe();
        let voters = self.node.raft.prs().conf().voters().ids();
        let earlier = voters.iter().filter(|&id| id < self.id.0 && id != other.0).count();
        let elapsed = self.timeout_ticks.saturating_sub(1 + 2 * earlier);
        self.node.raft.election_elapsed = self.node.raft.election_elapsed.max(elapsed);
    }

    fn transfer_leader(&mut self, id: NodeId) {
        if id.0 != 0 {
            self.node.transfer_leader(id.0);
        }
    }
}
