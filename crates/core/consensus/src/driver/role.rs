//! The state that lasts only as long as the term, the leader and the role stay the same.
//!
//! Invariants: the state is [`RoleState::Leader`] exactly while raft-rs leads.

use super::read_quorum::ReadQuorum;
use super::removed_leader::RemovedLeader;
use super::*;
use crate::RejectReason;

/// The driver's state for its current role.
pub(super) enum RoleState {
    /// A follower, a learner or a candidate.
    Follower {
        /// The highest index that it has acknowledged to its leader.
        acknowledged: LogIndex,
    },
    Leader(Leader),
    /// This member was removed while it led, and knows no successor yet.
    RemovedLeader(RemovedLeader),
}

/// State that only a leader has.
#[derive(Default)]
pub(super) struct Leader {
    /// Index of the empty entry that begins its term.
    pub(super) first_index: LogIndex,
    /// Proposals that must not be forwarded to another leader.
    pub(super) proposals: Vec<(RequestId, Bytes)>,
    pub(super) reads: ReadQuorum,
    /// The followers whose limit for appends in flight is lowered.
    pub(super) far_behind: Vec<NodeId>,
    /// The followers with a pending [`Effect::Fetch`].
    pub(super) fetching: BTreeSet<NodeId>,
}

/// The values reported by the last [`Effect::Role`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Seen {
    pub(super) term: Term,
    pub(super) leader: Option<NodeId>,
    pub(super) role: Role,
}

impl Driver {
    /// Handles a change of the term, the leader or the role in raft-rs. Must be called after each
    /// call that may cause one.
    pub(super) fn observe(&mut self) {
        let term = self.node.term();
        let leader = self.node.leader();
        let role = self.node.role();
        let before = std::mem::replace(&mut self.seen, Seen { term, leader, role });

        if before != self.seen {
            self.node.draw_election_timeout();
            // A leader that is elected again counts as lost too: between its terms, it may have
            // dropped forwarded proposals.
            let lost_leader =
                before.leader.is_some() && (before.leader, before.term) != (leader, term);
            self.effects.push(Effect::Role { term, leader, role, lost_leader });
            self.begin_role();
        }

        // raft-rs may have drawn a timeout from the system's randomness even if nothing changed.
        self.node.enforce_election_timeout();
    }

    fn begin_role(&mut self) {
        let role = if self.node.leads() {
            assert!(self.writes.is_log_durable(), "won an election with a log that is not durable");
            RoleState::Leader(Leader { first_index: self.last_index(), ..Leader::default() })
        } else {
            RoleState::Follower { acknowledged: LogIndex(0) }
        };

        // Proposals that were made for a leader's term must not reach a later leader.
        if let RoleState::Leader(former) = std::mem::replace(&mut self.role, role) {
            self.reject_proposals(former.proposals, RejectReason::NotLeading);
        }
    }
}
