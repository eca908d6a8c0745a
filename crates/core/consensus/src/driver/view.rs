//! Read access to the driver's state.
//!
//! Owns:       nothing.
//! Uses:       the driver's state, read only.
//! Never:      changes that state.
//! Invariants: lists ascend by ID.
//! Source:     raft-rs `Status`.

use super::*;
use crate::{ProgressState, ProgressStatus};

impl Driver {
    /// Returns the commit index.
    #[must_use]
    pub fn committed(&self) -> LogIndex {
        LogIndex(self.node.raft.raft_log.committed)
    }

    /// Returns the index of the last entry that was reported as applied.
    #[must_use]
    pub fn applied_index(&self) -> LogIndex {
        self.apply.applied()
    }

    /// Returns the index of the last entry in the log.
    #[must_use]
    pub fn last_index(&self) -> LogIndex {
        LogIndex(self.node.raft.raft_log.last_index())
    }

    /// Returns the state of the raft group as this member sees it.
    #[must_use]
    pub fn status(&self) -> Status {
        self.status_replacing(None)
    }

    /// Like [`Driver::status`], but reuses the allocation of an earlier status.
    #[must_use]
    pub fn status_replacing(&self, earlier: Option<Status>) -> Status {
        let raft = &self.node.raft;
        let mut progress = earlier.map(|status| status.progress).unwrap_or_default();
        progress.clear();
        if self.leads() {
            progress.extend(raft.prs().iter().map(|(&id, it)| (NodeId(id), progress_status(it))));
            progress.sort_unstable_by_key(|&(id, _)| id);
        }
        Status {
            id: self.id,
            term: Term(raft.term),
            vote: NodeId(raft.vote),
            commit: LogIndex(raft.raft_log.committed),
            commit_term: Term(raft.raft_log.term(self.committed().0).unwrap_or(0)),
            applied: self.apply.applied(),
            leader: leader(raft.leader_id),
            role: role(raft.state),
            progress,
            transferee: raft.lead_transferee.map(NodeId),
            first_index: LogIndex(self.node.store().first()),
            last_index: LogIndex(raft.raft_log.last_index()),
        }
    }

    /// Returns the term that this member leads as the only voter, or `None`. While it returns a
    /// term, no other member can commit anything. It returns `None` before any effect that could
    /// tell another member that it has become a voter.
    #[must_use]
    pub fn sole_term(&self) -> Option<Term> {
        (self.leads() && self.is_sole_voter()).then(|| self.term())
    }

    /// Returns whether there are other members, voters or learners.
    #[must_use]
    pub fn has_peers(&self) -> bool {
        self.node.raft.prs().iter().any(|(&id, _)| id != self.id.0)
    }

    /// Returns the size in bytes of the log since the last compaction, in memory or not.
    #[must_use]
    pub fn log_bytes(&self) -> u64 {
        self.node.store().bytes()
    }

    /// Returns the size in bytes of the entries in memory.
    #[must_use]
    pub fn log_memory_bytes(&self) -> u64 {
        self.node.store().bytes_after(self.node.store().last_evicted())
    }

    /// Returns the current configuration.
    #[must_use]
    pub fn conf_state(&self) -> ConfState {
        translate::conf_state_out(&self.node.raft.prs().conf().to_conf_state())
    }
}

fn progress_status(progress: &raft::Progress) -> ProgressStatus {
    ProgressStatus {
        matched: LogIndex(progress.matched),
        next: LogIndex(progress.next_idx),
        state: match progress.state {
            raft::ProgressState::Probe => ProgressState::Probe,
            raft::ProgressState::Replicate => ProgressState::Replicate,
            raft::ProgressState::Snapshot => ProgressState::Snapshot,
        },
        recent_active: progress.recent_active,
    }
}

/// Converts the role from raft-rs.
pub(super) fn role(state: StateRole) -> Role {
    match state {
        StateRole::Follower => Role::Follower,
        StateRole::PreCandidate => Role::PreCandidate,
        StateRole::Candidate => Role::Candidate,
        StateRole::Leader => Role::Leader,
    }
}

/// Translates raft's ID of the leader.
pub(super) fn leader(id: u64) -> Option<NodeId> {
    (id != raft::INVALID_ID).then_some(NodeId(id))
}
