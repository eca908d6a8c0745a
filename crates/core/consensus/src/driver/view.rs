//! Read access to the driver's state.
//!
//! Owns:       nothing.
//! Uses:       the driver's state, read only.
//! Never:      changes that state.
//! Invariants: lists ascend by ID.
//! Source:     raft-rs `Status`.

use super::*;

impl Driver {
    /// Returns the commit index.
    #[must_use]
    pub fn committed(&self) -> LogIndex {
        self.node.committed()
    }

    /// Returns the index of the last entry that was reported as applied.
    #[must_use]
    pub fn applied_index(&self) -> LogIndex {
        self.apply.applied()
    }

    /// Returns the index of the last entry in the log.
    #[must_use]
    pub fn last_index(&self) -> LogIndex {
        self.node.last_index()
    }

    /// Returns the state of the raft group as this member sees it.
    #[must_use]
    pub fn status(&self) -> Status {
        self.status_replacing(None)
    }

    /// Like [`Driver::status`], but reuses the allocation of an earlier status.
    #[must_use]
    pub fn status_replacing(&self, earlier: Option<Status>) -> Status {
        let mut progress = earlier.map(|status| status.progress).unwrap_or_default();
        progress.clear();
        if self.node.leads() {
            progress.extend(self.node.members());
            progress.sort_unstable_by_key(|&(id, _)| id);
        }

        Status {
            id: self.id,
            term: self.node.term(),
            vote: self.node.vote(),
            commit: self.node.committed(),
            commit_term: self.node.term_at(self.committed()),
            applied: self.apply.applied(),
            leader: self.node.leader(),
            role: self.node.role(),
            progress,
            transferee: self.node.transferee(),
            first_index: self.node.log().first(),
            last_index: self.node.last_index(),
            last_term: self.node.term_at(self.node.last_index()),
        }
    }

    /// Returns the current term if this member is the leader and the only voter, or else `None`.
    /// While the result is `Some`, no other member can commit anything. When a second voter is
    /// added, the result becomes `None` before [`Driver::drain`] returns any effect that could tell
    /// the new voter about its role.
    #[must_use]
    pub fn sole_term(&self) -> Option<Term> {
        (self.node.leads() && self.node.is_sole_voter()).then(|| self.node.term())
    }

    /// Returns whether the cluster has any other member, whether voter or learner.
    #[must_use]
    pub fn has_peers(&self) -> bool {
        self.node.peers().next().is_some()
    }

    /// Returns the size in bytes of the log since the last compaction, in memory or not.
    #[must_use]
    pub fn log_bytes(&self) -> u64 {
        self.node.log().bytes()
    }

    /// Returns the size in bytes of the entries in memory.
    #[must_use]
    pub fn log_memory_bytes(&self) -> u64 {
        self.node.log().bytes_after(self.node.log().last_evicted())
    }

    /// Returns the current configuration.
    #[must_use]
    pub fn conf_state(&self) -> ConfState {
        self.node.conf_state()
    }
}
