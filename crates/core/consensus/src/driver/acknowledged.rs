//! Remembers which committed entries the other members have acknowledged, also after they restart
//! and after this member stops leading.
//!
//! Owns:       the last committed entry that each member has acknowledged.
//! Uses:       raft's progress.
//! Never:      keeps what a member acknowledged before its restart, once that member has sent its
//!             query (`driver::startup_check`).
//! Invariants: an entry reported to a member as acknowledged was acknowledged by that member.
//! Source:     docs/decisions/0039.

use super::startup_check::LogEnd;
use super::*;

/// What one other member has acknowledged to this member.
#[derive(Default)]
pub(super) struct Acknowledged {
    /// The last committed entry that the other member has acknowledged.
    committed: LogEnd,
    /// ID of the process run in which the other member last sent a query about logs.
    run_id: Option<[u8; 8]>,
}

impl Driver {
    /// While this member leads, records which committed entries each member has acknowledged.
    pub(super) fn remember_acknowledgements(&mut self) {
        if !self.leads() {
            return;
        }
        let raft = &self.node.raft;
        self.acknowledged.retain(|id, _| raft.prs().get(*id).is_some());
        for (&id, progress) in raft.prs().iter().filter(|(id, _)| **id != self.id.0) {
            let index = progress.matched.min(raft.raft_log.committed);
            let known = self.acknowledged.entry(id).or_default();
            if LogIndex(index) > known.committed.index
                && let Ok(term) = raft.raft_log.term(index)
            {
                known.committed = LogEnd::new(term, index);
            }
        }
    }

    /// Handles the restart of a member whose log ends at `index`: a leader stops counting on the
    /// member's earlier acknowledgements. Returns the last committed entry that the member had
    /// acknowledged.
    pub(super) fn forget_acknowledgements(
        &mut self,
        id: u64,
        run_id: [u8; 8],
        LogIndex(index): LogIndex,
    ) -> LogEnd {
        if self.node.raft.prs().get(id).is_none() {
            return LogEnd::default();
        }
        self.remember_acknowledgements();
        let known = self.acknowledged.entry(id).or_default();
        let is_new = known.run_id.replace(run_id) != Some(run_id);
        let committed = known.committed;
        let last = self.node.raft.raft_log.last_index();
        if is_new
            && self.leads()
            && let Some(progress) = self.node.raft.mut_prs().get_mut(id)
        {
            progress.matched = 0;
            if progress.state != raft::ProgressState::Snapshot {
                progress.become_probe();
                progress.next_idx = last.min(index) + 1;
            }
        }
        committed
    }
}
