//! The driver: feeds inputs to raft-rs and returns the results as effects.
//!
//! Owns:       the raft state of one member and everything between raft-rs and the caller.
//! Uses:       raft-rs through `node`, the other modules of this crate.
//! Never:      I/O, clock, threads, ambient randomness.
//! Invariants: those of the crate; a configuration change gets its `ConfChangeApplied`
//!             before `Applied` reports its index; this member wins no election while its log is
//!             not durable.
//! Source:     internals/raft-library.md 3 and 4.
//!
//! ```text
//!  step(Input) --> raft-rs --> Ready --> Persist --> (shell) --> step(Persisted)
//!                                 |----> Send         then: acks, votes
//!                                 `----> Apply --> (shell) --> step(ConfChangeApplied | Applied)
//! ```

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use proto::raftpb::{self, ConfChange, ConfState, Entry, Message, Snapshot};
use raft::eraftpb;
use types::{LogIndex, NodeId, RequestId, Term};

use crate::log::{LogEnd, MemoryLog};
use crate::node::Node;
use crate::reads::ReadRounds;
use crate::translate;
use crate::{ByteLimits, Effect, Input, Options, Recovered, Role, StartError, Status};
use role::{Leader, RoleState, Seen};

mod acknowledged;
mod apply_queue;
mod client_requests;
mod fetch;
mod flow;
mod install;
mod log_check;
mod network;
mod read_quorum;
mod ready;
mod removed_leader;
mod role;
mod start;
mod view;

/// The raft state machine of one member.
pub struct Driver {
    id: NodeId,
    node: Node,
    effects: Vec<Effect>,
    seen: Seen,
    role: RoleState,
    reads: ReadRounds,
    /// The last term in which the read index request for all pending reads was sent again. The
    /// previous leader may have dropped the request, so it is repeated once per term, as soon as an
    /// entry of that term is committed.
    reads_term: Term,
    proposals: Vec<(RequestId, Bytes)>,
    conf_changes: VecDeque<client_requests::Change>,
    writes: ready::Writes,
    apply: apply_queue::ApplyQueue,
    snapshots: install::Snapshots,
    /// Votes for this member that arrived before its log was durable. raft-rs panics if a new
    /// leader's log is not durable, so raft gets these votes only after the writes finish.
    held_votes: Vec<eraftpb::Message>,
    /// Whether a configuration change removed this member.
    removed: bool,
    /// The member that was most recently removed from the configuration. It might still act as the
    /// leader because it has not learned of its removal yet, so its appends, heartbeats and
    /// snapshots are dropped.
    last_removed: Option<NodeId>,
    /// Proposals from other members that arrived while no leader could accept them.
    held_proposals: removed_leader::HeldProposals,
    /// The term in which the leader tried to transfer its leadership to this member, while this
    /// member could not start an election yet. `lead_if_asked` starts the election later.
    asked_to_lead: Option<Term>,
    /// The index that must be applied before `campaign_if_sole_voter` checks whether this member is
    /// the only voter. A sole voter may skip the election timeout, but an outdated configuration
    /// could make a member wrongly take itself for the only voter. At startup, this is the index of
    /// the last committed configuration change; later, it is the index of the last removal of a
    /// member. `None` once the check has been made.
    sole_voter_change: Option<LogIndex>,
    pre_vote: bool,
    /// The last term in which `peer_exited` made this member stop following its leader before the
    /// election timeout. This may happen only once per term.
    gave_up_leader_in: Term,
    log_check: log_check::LogCheck,
    acknowledged: BTreeMap<NodeId, acknowledged::Acknowledged>,
    limits: ByteLimits,
}

/// When several voters notice at the same time that there is no leader, they start their elections
/// this many ticks apart, to avoid a split vote; see [`Driver::campaign_in_turn`].
const CAMPAIGN_TURN_TICKS: usize = 2;
/// Number of ticks that an idle member without peers may sleep through; see
/// [`Driver::quiet_ticks`].
const SOLE_QUIET_TICKS: usize = 100;

impl Driver {
    /// Starts a member from its recovered state.
    ///
    /// Committed entries after the snapshot are returned again by [`Effect::Apply`]. The backend
    /// already has the changes of the entries at or below the consistent index, so the caller must
    /// not make those changes a second time.
    ///
    /// # Errors
    ///
    /// When the recovered state is not usable, or raft refuses the options; see [`StartError`].
    pub fn new(options: Options, recovered: Recovered) -> Result<Self, StartError> {
        start::start(&options, recovered)
    }

    /// Returns how many of the next ticks may be delivered late, so that the caller of an idle
    /// member need not wake up for each tick. The caller must deliver any overdue ticks before it
    /// passes another input.
    #[must_use]
    pub fn quiet_ticks(&self) -> usize {
        if self.node.leader().is_none() || !self.has_complete_log() {
            // Ticks drive the election, and the queries with which a restarted member checks its
            // log for lost entries (`log_check`). So no tick may be late.
            0
        } else if !self.node.leads() {
            // A follower needs a punctual tick only for its election timeout. The other work of a
            // tick, such as retrying a read, is useful only while messages arrive from the leader,
            // and each message makes the caller deliver the overdue ticks.
            self.node.ticks_before_timeout()
        } else if self.has_peers()
            || self.has_unrecorded_commit()
            || self.apply.applied() < self.last_index()
        {
            // A leader needs every tick for heartbeats, or while it has unfinished work.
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
            Input::SnapshotReady(snapshot) => self.snapshot_ready(snapshot),
            Input::SnapshotUnavailable => self.snapshot_unavailable(),
            Input::SnapshotSent { to, ok } => self.node.report_snapshot(to, ok),
            Input::Fetched(fetch, entries) => self.fetched(fetch, entries),
            Input::Unreachable(id) => self.node.report_unreachable(id),
            Input::PeerExited(id) => self.peer_exited(id),
            Input::TransferLeader(id) => self.node.transfer_leader(id),
            Input::Campaign => self.campaign(),
            Input::Compact(index) => self.compact(index),
            Input::Admitted => self.become_active(),
            Input::RecordCommit => self.writes.demand_commit(),
        }

        self.observe();
    }

    /// Returns the effects of all inputs since the last call, in order.
    pub fn drain(&mut self) -> Vec<Effect> {
        self.run_log_check();
        self.campaign_if_sole_voter();

        // Queued client requests are passed to raft only here, so that all requests since the last
        // `drain` share their network messages and one log write.
        self.flush_conf_changes();
        self.pass_on_held_proposals();
        self.flush_proposals();
        self.flush_reads();
        self.observe();
        self.confirm_reads();

        // Turn raft's work into effects. After a received snapshot, the next `Ready` waits until
        // the snapshot's log record is durable.
        while !self.snapshots.is_persisting() && self.node.has_ready() {
            self.handle_ready();
            self.observe();
        }

        // Add the effects that do not come directly from a `Ready`: write the commit index if it
        // cannot wait for the next write, pass committed entries on for applying, and request the
        // entries and snapshots that raft needed for followers but did not find in memory.
        self.record_commit();
        self.release_apply();
        self.ask_for_entries();
        self.ask_for_snapshot();

        std::mem::take(&mut self.effects)
    }

    /// Checks the invariants that hold after each [`Driver::drain`]. The cost is linear in the size
    /// of the in-memory log. Rules about individual effects are asserted where the effects are
    /// created.
    ///
    /// # Panics
    ///
    /// When an invariant is broken.
    pub fn check_invariants(&self) {
        assert_eq!(self.node.leads(), matches!(self.role, RoleState::Leader(_)));
        if let RoleState::Leader(leader) = &self.role {
            assert!(!self.removed, "a removed member leads");
            assert!(leader.proposals.is_empty(), "proposals were not passed to raft");
            leader.reads.check_invariants();
        }

        assert!(self.proposals.is_empty(), "proposals were not passed to raft");
        assert!(self.committed() <= self.last_index(), "a committed entry is missing");
        let evicted = self.node.log().last_evicted();
        assert!(
            evicted <= self.apply.applied() || self.snapshots.is_installing(),
            "entry {evicted} was evicted before it was applied"
        );

        self.node.log().check_invariants();
        self.writes.check_invariants();
        self.apply.check_invariants(self.committed());
        self.reads.check_invariants();
    }

    /// Whether raft may start an election. raft-rs panics if the log of a new leader is not
    /// durable. Before an election, it also reads the committed entries after its applied index,
    /// and panics if they are gone. They can be gone while a snapshot is being installed.
    fn may_campaign(&self) -> bool {
        let log_is_durable = self.writes.is_log_durable() && !self.node.has_unstable_entries();
        // Only a sole voter needs a durable log before the election starts, because it wins
        // immediately. Any other candidate keeps the votes that it receives in `held_votes` until
        // its log is durable.
        !self.snapshots.is_installing()
            && (log_is_durable || !self.node.is_sole_voter())
            && self.may_become_candidate()
    }

    fn tick(&mut self) {
        self.tick_log_check();
        self.remember_acknowledgements();

        // A tick can start an election, but this member is not always allowed to campaign. If it
        // must not campaign because its data may be outdated (`log_check`), the election timer
        // still runs, so that this member forgets a silent leader and can vote for another member.
        // If the only reason is a snapshot installation or a pending write, the timer stands still.
        if self.node.leads() || self.may_campaign() {
            self.node.tick();
        } else if !self.may_become_candidate() {
            self.node.tick_without_election();
        }
        self.observe();

        // Reads that are still unconfirmed get new heartbeats, in case the last ones were lost.
        self.start_round();

        self.notify_of_removal();
        self.held_proposals.tick(self.node.election_ticks());

        // A read request or its response may have been lost.
        if let Some(context) = self.reads.tick() {
            self.send_read(context);
        }
    }

    fn campaign(&mut self) {
        // raft-rs itself would start the election even on a learner or a removed member.
        if self.node.is_voter() && self.may_campaign() {
            self.node.campaign();
        }
    }

    /// Starts an election as soon as this member knows that it is the only voter: there is no other
    /// leader to wait for.
    fn campaign_if_sole_voter(&mut self) {
        let is_known = |last_change: LogIndex| last_change <= self.apply.applied();
        if !self.sole_voter_change.is_some_and(is_known) || !self.may_campaign() {
            return;
        }

        self.sole_voter_change = None;
        if self.node.is_sole_voter() && self.seen.leader.is_none() {
            self.campaign();
            self.observe();
        }
    }

    /// Handles a hint that the member `id` has exited or was removed. If `id` is the leader, this
    /// member stops following it, and asks for pre-votes without waiting for the election timeout.
    ///
    /// Followers that got the same hint grant the pre-votes. If the hint is wrong, followers that
    /// still receive the leader's heartbeats refuse, and the next heartbeat makes this member
    /// follow the leader again. This member acts on at most one hint per term, so that wrong hints
    /// cannot cause repeated elections.
    fn peer_exited(&mut self, id: NodeId) {
        let was_leader = self.node.follows() && self.node.leader() == Some(id);
        // The hint may be wrong. Without pre-votes, the election would raise the term and depose a
        // working leader.
        let may_act =
            self.pre_vote && self.node.is_voter() && self.gave_up_leader_in < self.node.term();
        if !was_leader || !may_act {
            return;
        }

        self.gave_up_leader_in = self.node.term();
        self.node.forget_leader();
        self.campaign_in_turn(id);
    }

    /// Shortens the election timer, because there is no leader and the member `other` cannot become
    /// the next leader. All voters notice the lack of a leader at about the same time, and two
    /// candidates in the same tick would split the votes. Therefore the voters except `other` ask
    /// for pre-votes in the order of their IDs, two ticks apart.
    fn campaign_in_turn(&mut self, other: NodeId) {
        // `observe` picks a new random election timeout when the leader has changed. It must run
        // first, because the timer is set relative to that timeout.
        self.observe();

        let earlier = self.node.voters().into_iter().filter(|&id| id < self.id && id != other);
        self.node.time_out_within(1 + CAMPAIGN_TURN_TICKS * earlier.count());
    }
}
