//! What a leader still does for the other members when it transfers its leadership or was removed.
//!
//! Owns:       the messages of a removed leader: the commit index for each member and the request
//!             to take over; proposals that arrive while there is no leader.
//! Uses:       the progress of the other members at the time of the removal.
//! Never:      sends proposals or acknowledgements of its own, because it no longer leads.
//! Invariants: a removed leader sends messages only in the term that it led, and only until a new
//!             leader is known; the commit index sent to a member never exceeds what that member
//!             has acknowledged; each proposal is forwarded at most once.
//! Source:     raft thesis 4.2.2 and 4.2.3; docs/decisions/0025.

use super::*;
use proto::raftpb::MessageType;

/// For this many ticks, a removed leader keeps asking the same voter to take over. Then it tries
/// the next voter. The first request often has no effect, because the receiver has not applied the
/// removal yet.
const TURN_TICKS: usize = 3;

/// Limit for the bytes in [`HeldProposals`], including a fixed overhead for each message. Further
/// proposals are dropped, as the network might do.
const HELD_BYTES_MAX: usize = 16 * 1024 * 1024;
const HELD_OVERHEAD_BYTES: usize = 1024;
/// Number of election timeouts for which forwarded proposals wait for a leader before they are
/// dropped; see [`HeldProposals::tick`].
const HELD_ELECTION_TIMEOUTS: usize = 3;

/// Proposals of other members that arrived while no leader could accept them: this member is
/// transferring its leadership, or knows no leader, for example right after such a transfer.
/// raft-rs would drop them silently, and their clients would wait until they time out.
#[derive(Default)]
pub(super) struct HeldProposals {
    messages: Vec<eraftpb::Message>,
    bytes: usize,
    ticks: usize,
}

impl HeldProposals {
    fn push(&mut self, message: eraftpb::Message) {
        let data = message.entries.iter().map(|entry| entry.data.len()).sum::<usize>();
        let bytes = self.bytes + data + HELD_OVERHEAD_BYTES;
        if bytes <= HELD_BYTES_MAX {
            self.bytes = bytes;
            self.messages.push(message);
        }
    }

    /// Counts a tick. After three election timeouts the proposals are dropped, because their
    /// clients have already received an error.
    pub(super) fn tick(&mut self, election_ticks: usize) {
        self.ticks += 1;
        if self.messages.is_empty() {
            self.ticks = 0;
        } else if self.ticks > HELD_ELECTION_TIMEOUTS * election_ticks {
            *self = Self::default();
        }
    }
}

/// What a removed leader still has to send to the other members.
pub(super) struct RemovedLeader {
    term: Term,
    commit: LogIndex,
    ticks: usize,
    /// The other members and the last log index known to be on each of them.
    others: Vec<(NodeId, LogIndex)>,
    /// The voters that may take over. Recently active voters come first, and within each group the
    /// voter with the most up-to-date log.
    successors: Vec<NodeId>,
}

impl RemovedLeader {
    fn message(&self, message_type: MessageType, from: NodeId, to: NodeId) -> Message {
        Message { message_type, from: from.0, to: to.0, term: self.term.0, ..Message::default() }
    }

    /// Returns a message that asks a voter to start an election at once. The recipient rotates
    /// through `successors`, every [`TURN_TICKS`] ticks.
    fn timeout_now(&self, from: NodeId) -> Option<Message> {
        // `successors` is never empty, because raft refuses to remove the last voter.
        let turn = (self.ticks / TURN_TICKS).checked_rem(self.successors.len())?;
        let to = self.successors.get(turn)?;
        Some(self.message(MessageType::TimeoutNow, from, *to))
    }

    /// Returns a heartbeat for each other member, from which the member can learn that the removal
    /// is committed.
    fn commit_notices(&self, from: NodeId) -> impl Iterator<Item = Message> {
        self.others.iter().map(move |&(to, matched)| {
            // A member takes a heartbeat's commit index without comparing logs, so the index must
            // not exceed what that member has acknowledged.
            let commit = self.commit.min(matched).0;
            Message { commit, ..self.message(MessageType::Heartbeat, from, to) }
        })
    }
}

impl Driver {
    /// Whether this member leads and is transferring its leadership.
    pub(super) fn is_transferring_leadership(&self) -> bool {
        self.node.leads() && self.node.transferee().is_some()
    }

    /// Passes a proposal of another member to raft, which appends it or forwards it to the leader.
    /// While there is no leader, the proposal is held until there is one.
    pub(super) fn pass_on(&mut self, mut proposal: eraftpb::Message) {
        // The member that forwarded this proposal reports an error to its client when the next term
        // begins. If this removed member still passed the proposal on to the next leader, the
        // client could get an error for a write that succeeded.
        if self.removed {
            return;
        }

        // The proposal gets this member's ID as its sender. The original sender may have been
        // removed meanwhile. Go's etcd would then respond with status 403, which tells this member
        // that it was removed itself.
        proposal.from = self.id.0;
        if self.is_between_leaders() {
            self.held_proposals.push(proposal);
        } else {
            self.deliver(proposal);
        }
    }

    /// Passes the held proposals of other members to raft once there is a leader.
    pub(super) fn pass_on_held_proposals(&mut self) {
        if !self.held_proposals.messages.is_empty() && !self.is_between_leaders() {
            for proposal in std::mem::take(&mut self.held_proposals).messages {
                self.pass_on(proposal);
            }
        }
    }

    fn is_between_leaders(&self) -> bool {
        self.is_transferring_leadership() || self.node.leader().is_none()
    }

    /// Makes this leader step down because it was removed from the configuration.
    ///
    /// Without this, raft-rs would let the removed leader continue, and panic at the next
    /// acknowledgement.
    pub(super) fn step_down_after_removal(&mut self) {
        // Rank the successors: members that responded recently first, then by their log.
        let mut known: Vec<_> = self.node.peers().collect();
        known.sort_by_key(|&(id, progress)| {
            (std::cmp::Reverse((progress.recent_active, progress.matched)), id)
        });
        let voters = self.node.voters();
        let removed_leader = RemovedLeader {
            term: self.node.term(),
            commit: self.node.committed(),
            ticks: 0,
            others: known.iter().map(|&(id, progress)| (id, progress.matched)).collect(),
            successors: known.iter().map(|&(id, _)| id).filter(|id| voters.contains(id)).collect(),
        };

        // Stepping down resets raft's progress, so the progress had to be copied first.
        self.node.become_follower(removed_leader.term);

        // Ask a successor to take over right away. If the successor has not yet learned that the
        // removal is committed, it can campaign at once, and then commits the removal itself as the
        // leader. Once it knows of the commit, it must apply the removal before it can campaign.
        if let Some(timeout_now) = removed_leader.timeout_now(self.id) {
            self.effects.push(Effect::Send(vec![timeout_now]));
        }

        // `observe` sets `self.role` to follower, so it must run before `self.role` is set below.
        self.observe();
        self.role = RoleState::RemovedLeader(removed_leader);
    }

    /// Sends the messages of a removed leader again at every tick: if they were lost, no other
    /// member would learn of the removal.
    pub(super) fn notify_of_removal(&mut self) {
        let RoleState::RemovedLeader(removed_leader) = &mut self.role else { return };
        removed_leader.ticks += 1;

        // The request to take over is sent before the commit index: if a member already knows the
        // commit index, it ignores the request until it has applied the removal.
        let messages = removed_leader
            .timeout_now(self.id)
            .into_iter()
            .chain(removed_leader.commit_notices(self.id))
            .collect();
        self.effects.push(Effect::Send(messages));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proposals_are_held_for_three_election_timeouts() {
        let mut held = HeldProposals::default();
        held.tick(10);
        held.push(eraftpb::Message::default());
        for tick in 1..=31 {
            held.tick(10);
            assert_eq!(held.messages.is_empty(), tick == 31);
        }
    }
}
