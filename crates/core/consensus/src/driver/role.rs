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
        /// The highest index that this member has acknowledged to its current leader.
        /// `receive_append` uses it to recognise responses that acknowledge nothing new.
        acknowledged: LogIndex,
    },
    Leader(Leader),
    /// This member was removed while it led, and knows no successor yet.
    RemovedLeader(RemovedLeader),
}

/// State that only a leader has.
#[derive(Default)]
pub(super) struct Leader {
    /// Index of the empty entry that this leader appended when it was elected.
    pub(super) first_index: LogIndex,
    /// Proposals that must not be forwarded to another leader.
    pub(super) proposals: Vec<(RequestId, Bytes)>,
    pub(super) reads: ReadQuorum,
    /// The followers that lack more than `ByteLimits::in_flight_bytes` of entries, and may
    /// therefore leave fewer appends unacknowledged than the default.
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
    /// Checks whether the term, the leader or this member's role has changed in raft-rs. If so, it
    /// emits [`Effect::Role`] and resets the state that belongs to the role. Must be called after
    /// each call into raft-rs that may change any of the three.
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

        // raft-rs may have picked a new election timeout from the system's randomness even if
        // nothing changed. Restore the timeout from the seed, so that the driver stays
        // deterministic.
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
