//! What the `Apply` step tells the waiting requests.

use std::sync::Arc;

use types::{EtcdError, LogIndex, NodeId, RequestId, Term};

use super::{Deliveries, Outcome, WaiterTables};

/// The `Apply` step's handle to the tables of waiting requests. Through it, the step reports what
/// it has applied.
pub(crate) struct ApplyEnd(pub(super) Arc<WaiterTables>);

impl ApplyEnd {
    /// Completes the given proposals with their outcomes.
    pub(crate) fn settle(&self, outcomes: Vec<(RequestId, Outcome)>) {
        if outcomes.is_empty() {
            return;
        }

        let mut tables = self.0.lock();
        let mut responses = Deliveries::default();
        tables.take_proposals(outcomes, self.0.clock.now(), &mut responses);
        responses.give(tables);
    }

    /// Records that all entries up to `index` are applied, and completes the proposals in
    /// `outcomes` and the reads that waited for this index.
    pub(crate) fn applied(&self, index: LogIndex, outcomes: Vec<(RequestId, Outcome)>) {
        let mut tables = self.0.lock();
        let mut responses = Deliveries::default();
        let now = self.0.clock.now();

        // Completing a proposal looks up in `timeline` when its entry was written and committed. So
        // the proposals are completed before `timeline` drops the times of applied entries.
        tables.take_proposals(outcomes, now, &mut responses);
        tables.timeline.applied(index);

        tables.applied = index;
        tables.take_parked(now, &mut responses);
        responses.give(tables);
    }

    /// Records that the removal of another member was applied.
    pub(crate) fn member_removed(&self, id: NodeId) {
        self.0.lock().removed = Some(id);
    }

    /// Called when the first entry of `term` is applied. Fails the proposals that were lost with a
    /// former leader.
    ///
    /// At this point, this member has applied every entry from earlier terms that the new leader
    /// has. If a proposal was sent to a leader that has exited or was removed, and is still not
    /// applied, it fails now, with its outcome unknown. A former leader that is still running
    /// forwards late proposals to the new leader, so those proposals are likely to be applied. They
    /// keep waiting until `RaftEnd::leader_settled`.
    pub(crate) fn term_began(&self, term: Term) {
        let mut tables = self.0.lock();
        tables.term = tables.term.max(term);

        let gone = [tables.exited_leader, tables.removed];
        tables.fail_where(EtcdError::TimeoutDueToLeaderFail, |proposal| {
            proposal.term < term && gone.contains(&Some(proposal.leader))
        });
    }

    /// Called when this member has installed a snapshot in place of entries that it never received.
    /// It cannot know the results of these entries, so the outcome of all waiting proposals is
    /// unknown.
    pub(crate) fn overtaken(&self) {
        self.0.lock().fail_where(EtcdError::TimeoutDueToConnectionLost, |_| true);
    }
}
