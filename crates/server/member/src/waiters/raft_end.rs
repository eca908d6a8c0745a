//! What the `Raft` step tells the waiting requests.

use std::sync::Arc;
use std::time::Instant;

use types::{EtcdError, LogIndex, NodeId, RequestId};

use super::WaiterTables;

/// The `Raft` step's handle to the tables of waiting requests. Through it, the step reports their
/// progress and their failures.
pub(crate) struct RaftEnd(pub(super) Arc<WaiterTables>);

impl RaftEnd {
    /// Records that raft has taken these proposals out of its inbox.
    pub(crate) fn taken(&self, ids: impl Iterator<Item = RequestId>) {
        let now = self.0.clock.now();
        let mut tables = self.0.lock();
        for id in ids {
            // A proposal is missing if its client has given up, or if it has failed meanwhile.
            if let Some(proposal) = tables.proposals.get_mut(&id) {
                proposal.taken = Some(now);
            }
        }
    }

    /// Records the start of a log write with the indexes of its first and last entry.
    pub(crate) fn write_began(&self, number: u64, indexes: (LogIndex, LogIndex)) {
        self.0.lock().timeline.write_began(number, indexes, self.0.clock.now());
    }

    /// Records that all log writes up to `number` are durable.
    pub(crate) fn write_ended(&self, number: u64, now: Instant) {
        self.0.lock().timeline.write_ended(number, now);
    }

    /// Records that the entries up to `index` are passed to apply.
    pub(crate) fn committed(&self, index: LogIndex) {
        self.0.lock().timeline.committed(index, self.0.clock.now());
    }

    /// Called when raft has confirmed that `index` is recent enough for these reads. They are
    /// completed once the entry at `index` is applied.
    pub(crate) fn reads_ready(&self, ids: Vec<RequestId>, index: LogIndex) {
        self.0.park_reads(ids, index);
    }

    /// Completes proposals that raft has not put into the log.
    pub(crate) fn reject(&self, ids: &[RequestId], error: EtcdError) {
        self.0.reject(ids, error);
    }

    /// Completes reads for which raft cannot confirm the commit index.
    pub(crate) fn reads_failed(&self, ids: &[RequestId], error: EtcdError) {
        self.0.fail_reads(ids, error);
    }

    /// Records a new leader. If `process_ended` has reported that the process of `leader` had
    /// exited, the report no longer holds, and is forgotten.
    pub(crate) fn leader_found(&self, leader: NodeId) {
        let mut tables = self.0.lock();
        tables.leader = Some(leader);
        if tables.exited_leader == Some(leader) {
            tables.exited_leader = None;
        }
    }

    /// Records that the process of the member `id` has exited, if that member is the last known
    /// leader. `ApplyEnd::term_began` later fails the proposals that were lost with it.
    pub(crate) fn process_ended(&self, id: NodeId) {
        let mut tables = self.0.lock();
        if tables.leader == Some(id) {
            tables.exited_leader = Some(id);
        }
    }

    /// Called three election timeouts after the leader changed or was lost. `leader` is the current
    /// leader, if there is one.
    ///
    /// A proposal that was forwarded to a former leader, or made in an earlier term, is probably
    /// lost if it is still not applied. Its client is told that the outcome is unknown, and the
    /// proposal is never repeated. A proposal that this member made as the leader is in its log, so
    /// it keeps waiting until this member has applied the first entry of a later term.
    pub(crate) fn leader_settled(&self, leader: Option<NodeId>) {
        let mut tables = self.0.lock();
        let local = self.0.local;
        let term = tables.term;
        tables.fail_where(EtcdError::TimeoutDueToLeaderFail, |proposal| {
            let is_forwarded = proposal.leader != local;
            let is_from_earlier_term = proposal.term < term;
            is_from_earlier_term || (is_forwarded && Some(proposal.leader) != leader)
        });
    }
}
