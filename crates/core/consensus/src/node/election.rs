//! The election timer, and changes of the leader or the term that no message causes.
//!
//! Assumes that a voter that does not lead campaigns in the tick in which `election_elapsed`
//! reaches the timeout, and that each message from its leader resets that counter.

use types::{NodeId, Term};

use super::Node;

impl Node {
    /// Counts a tick, which may start an election. As with [`Self::campaign`], raft-rs panics if
    /// this member wins the election with a log that is not durable.
    pub(crate) fn tick(&mut self) {
        self.raw.tick();

        // At the election timeout, a voter forgets its silent leader because it becomes a
        // candidate. A learner never becomes a candidate, so its leader must be cleared here.
        if !self.is_voter() && self.raw.raft.election_elapsed >= self.timeout_ticks {
            self.forget_leader();
        }
    }

    /// Counts a tick while no election may start. The timer stops one tick short of the timeout, so
    /// the first ordinary tick starts the election. Assumes that on a member that does not lead,
    /// raft-rs's tick does nothing but run this timer.
    pub(crate) fn tick_without_election(&mut self) {
        if self.ticks_before_timeout() == 0 {
            // The leader has been silent for the whole timeout. raft-rs may ignore vote requests
            // while it knows a leader, so clear the leader to let this member vote.
            self.forget_leader();
        }

        let elapsed = &mut self.raw.raft.election_elapsed;
        *elapsed = (*elapsed + 1).min(self.timeout_ticks - 1);
    }

    /// How many more ticks can pass without starting an election.
    pub(crate) fn ticks_before_timeout(&self) -> usize {
        self.timeout_ticks.saturating_sub(self.raw.raft.election_elapsed + 1)
    }

    /// Advances the timer of a follower, so that it times out within `ticks`.
    pub(crate) fn time_out_within(&mut self, ticks: usize) {
        let elapsed = &mut self.raw.raft.election_elapsed;
        *elapsed = (*elapsed).max(self.timeout_ticks.saturating_sub(ticks));
    }

    /// The election timeout without jitter.
    pub(crate) fn election_ticks(&self) -> usize {
        self.raw.raft.election_timeout()
    }

    /// Picks a new random election timeout from the seed. [`Self::enforce_election_timeout`] passes
    /// it to raft-rs.
    pub(crate) fn draw_election_timeout(&mut self) {
        self.timeout_ticks = self.jitter.draw();
    }

    /// Sets raft-rs's election timeout to the value that was derived from the seed. Any call into
    /// raft-rs may pick a new timeout from the system's randomness, which would make the driver
    /// nondeterministic. Assumes that raft-rs does not read its own random value before the next
    /// tick.
    pub(crate) fn enforce_election_timeout(&mut self) {
        self.raw.raft.set_randomized_election_timeout(self.timeout_ticks);
    }

    /// Starts an election. raft-rs panics if this member wins it with a log that is not durable.
    pub(crate) fn campaign(&mut self) {
        // The only possible error is a dropped proposal, and an election is not a proposal.
        let _ = self.raw.campaign();
    }

    /// Stops following the leader, but keeps the term, the vote and the election timer. Assumes
    /// that raft-rs stops ignoring vote requests once it knows no leader, and that the leader's
    /// next message restores `leader_id`.
    pub(crate) fn forget_leader(&mut self) {
        self.raw.raft.leader_id = raft::INVALID_ID;
    }

    /// Becomes a follower without a leader. Assumes that the vote is kept if the term is the same,
    /// and that the next `Ready` persists a new term.
    pub(crate) fn become_follower(&mut self, term: Term) {
        assert!(term >= self.term(), "the term falls from {} to {term}", self.term());
        self.raw.raft.become_follower(term.0, raft::INVALID_ID);
    }

    /// Begins a leadership transfer, during which raft-rs drops proposals.
    pub(crate) fn transfer_leader(&mut self, to: NodeId) {
        // raft-rs puts the target into the request's `from` field. When a follower forwards the
        // request, it replaces a `from` of 0 with its own ID, and would become the target itself.
        if to.0 != raft::INVALID_ID {
            self.raw.transfer_leader(to.0);
        }
    }

    /// The member to which the leadership is being transferred.
    pub(crate) fn transferee(&self) -> Option<NodeId> {
        self.raw.raft.lead_transferee.map(NodeId)
    }
}
