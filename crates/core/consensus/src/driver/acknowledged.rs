//! Remembers which committed entries the other members have acknowledged, also after they restart
//! and after this member stops leading.
//!
//! Owns:       the last committed entry that each member has acknowledged.
//! Uses:       raft's progress.
//! Never:      lowers what it has recorded for a member. When a member restarts, only raft's
//!             progress is reset. The record is sent to the restarted member, which compares it
//!             with its log to detect lost entries (`driver::log_check`).
//! Invariants: an entry reported to a member as acknowledged was acknowledged by that member.
//! Source:     docs/decisions/0039.

use super::log_check::RunId;
use super::*;

/// What one other member has acknowledged to this member.
#[derive(Default)]
pub(super) struct Acknowledged {
    /// The last committed entry that the other member has acknowledged.
    committed: LogEnd,
    /// The ID in the other member's latest log check query, which identifies that member's process.
    /// A query with a different ID shows that the member has restarted.
    run_id: Option<RunId>,
}

impl Driver {
    /// While this member leads, records which committed entries each member has acknowledged.
    pub(super) fn remember_acknowledgements(&mut self) {
        if !self.node.leads() {
            return;
        }

        self.acknowledged.retain(|id, _| self.node.has_member(*id));
        for (id, progress) in self.node.peers() {
            // Only committed entries are recorded. A later leader may overwrite an uncommitted
            // entry, so a member that no longer has an uncommitted entry has not necessarily lost
            // data.
            let index = progress.matched.min(self.node.committed());
            let known = self.acknowledged.entry(id).or_default();
            if index > known.committed.index {
                known.committed = LogEnd { term: self.node.term_at(index), index };
            }
        }
    }

    /// Handles the log check query of the restarted member `id`, whose log ends at `index`. The
    /// restarted member may have lost entries. So if this member leads, raft forgets how far the
    /// restarted member's log matched, and probes that log again.
    ///
    /// The record in `self.acknowledged` is kept. Returns that record: the last committed entry
    /// that the member had acknowledged, or index 0 if none is known.
    pub(super) fn forget_acknowledgements(
        &mut self,
        id: NodeId,
        run_id: RunId,
        index: LogIndex,
    ) -> LogEnd {
        // The asking member was removed, or this member has not applied its addition yet.
        if !self.node.has_member(id) {
            return LogEnd::default();
        }

        // Save the member's progress before it is reset below.
        self.remember_acknowledgements();

        // The restarted member repeats its query at every tick. Only the first query after each
        // restart resets the progress, because another reset would discard acknowledgements from
        // after the restart.
        let known = self.acknowledged.entry(id).or_default();
        // `replace` stores the ID of this run, so the next query of the same run is not new.
        let is_new_run = known.run_id.replace(run_id) != Some(run_id);
        if is_new_run && self.node.leads() {
            self.node.reset_progress(id, index);
        }

        known.committed
    }
}
