//! Confirms the leadership with a quorum for each read index request.
//!
//! A *round* is one heartbeat to every follower. The leader numbers its rounds, and followers send
//! the number back. raft-rs would use the context of the read request instead. But a request can
//! arrive twice, and then late responses to the first copy would confirm the second copy, along
//! with all requests queued before it.
//!
//! Owns:       the unconfirmed requests; the last round that each member has responded to.
//! Invariants: a read index is used only if a quorum was in the leader's term, or an earlier one,
//!             after the read began; no round number is used twice in a term.
//! Source:     raft thesis 6.4; docs/decisions/0065.

use super::*;

/// Limit for unconfirmed requests. Further ones are dropped, and their senders retry them.
const REQUESTS_MAX: usize = 4096;

/// The rounds of heartbeats in one term.
#[derive(Default)]
pub(super) struct ReadQuorum {
    /// Oldest first.
    requests: VecDeque<Request>,
    /// Number of the last round that was sent; the first has number 1.
    last_round: u64,
    /// The number of the last round that each member has responded to.
    responded: BTreeMap<NodeId, u64>,
}

struct Request {
    from: NodeId,
    context: Bytes,
    index: LogIndex,
    /// The first round that is sent after the request has arrived.
    round: u64,
}

impl ReadQuorum {
    pub(super) fn check_invariants(&self) {
        assert!(self.requests.iter().is_sorted_by_key(|it| (it.round, it.index)));
        assert!(self.requests.iter().all(|it| it.round <= self.last_round), "a round was not sent");
        assert!(self.responded.values().all(|round| *round <= self.last_round));
    }
}

impl Driver {
    /// Handles a request for a read index, from this member or another one.
    pub(super) fn receive_read(&mut self, mut message: eraftpb::Message) {
        // raft-rs panics if it forwards a read request that has a term.
        message.term = 0;

        let from = NodeId(message.from);
        let committed = self.committed();
        let is_quorum = self.is_quorum_with(from);
        let RoleState::Leader(leader) = &mut self.role else {
            // Raft forwards the request to the leader.
            return self.deliver(message);
        };

        // Earlier leaders may have committed any entry before the first one of this term.
        let index = committed.max(leader.first_index);
        let context = message.entries[0].data.clone();
        let request = Request { from, context, index, round: leader.reads.last_round + 1 };

        // If the leader and the sender form a quorum, as with three voters, no heartbeats are
        // needed. A follower that has moved to a later term drops the response. So if the follower
        // uses the response, both members were still in this term after the read began.
        let can_respond_at_once = is_quorum && index == committed;
        if can_respond_at_once {
            self.respond_to_read(request);
        } else if leader.reads.requests.len() < REQUESTS_MAX {
            // The request waits for the next round of heartbeats, and for its index to commit.
            leader.reads.requests.push_back(request);
        }
    }

    /// Whether this member and the sender of a request are a quorum.
    fn is_quorum_with(&self, sender: NodeId) -> bool {
        // A restarted member may have lost data, and with it the knowledge of a later term. Its
        // match index is reset then, and it counts again once it has acknowledged an append.
        let is_known =
            self.node.progress(sender).is_some_and(|progress| progress.matched > LogIndex(0));
        is_known && self.node.is_quorum([self.id, sender])
    }

    /// Counts a response to a numbered round of this term. Any other response goes to raft.
    pub(super) fn receive_heartbeat_response(&mut self, response: eraftpb::Message) {
        let from = NodeId(response.from);

        // Ordinary heartbeats have no context, so the responses to them have no round number.
        if let RoleState::Leader(Leader { reads, .. }) = &mut self.role
            && Term(response.term) == self.node.term()
            && let Ok(round) = response.context[..].try_into().map(u64::from_be_bytes)
            && round <= reads.last_round
            && self.node.has_member(from)
        {
            // Raft does not get this response, because it would send an append for each one. It
            // must still learn that the member is alive, or the leader could step down.
            self.node.mark_active(from);

            // Responses may arrive out of order.
            let responded = reads.responded.entry(from).or_default();
            *responded = round.max(*responded);
        } else {
            self.deliver(response);
        }
    }

    /// Starts one round for all new requests, and responds to those that are confirmed.
    pub(super) fn confirm_reads(&mut self) {
        let RoleState::Leader(Leader { reads, .. }) = &self.role else { return };
        if reads.requests.back().is_some_and(|last| last.round > reads.last_round) {
            self.start_round();
        }

        while let Some(request) = self.take_confirmed() {
            self.respond_to_read(request);
        }
    }

    /// Sends heartbeats with a new number if any request waits.
    pub(super) fn start_round(&mut self) {
        let RoleState::Leader(Leader { reads, .. }) = &mut self.role else { return };
        if reads.requests.is_empty() {
            return;
        }

        // The leader counts towards the quorum of its own round.
        reads.last_round += 1;
        reads.responded.retain(|id, _| self.node.has_member(*id));
        reads.responded.insert(self.id, reads.last_round);
        self.node.send_heartbeats(&reads.last_round.to_be_bytes());
    }

    /// Removes and returns the oldest request if it can be answered. Requests are sorted by round
    /// and index, so no later request can be answered before it.
    fn take_confirmed(&mut self) -> Option<Request> {
        let committed = self.committed();
        let RoleState::Leader(Leader { reads, .. }) = &mut self.role else { return None };

        // A new leader's read index is its first entry, which may not be committed yet.
        let oldest = reads.requests.front()?;
        if oldest.index > committed {
            return None;
        }

        // A response to a later round counts too, since that round also began after the request.
        let responded = reads.responded.iter().filter(|(_, round)| **round >= oldest.round);
        let is_confirmed = self.node.is_quorum(responded.map(|(id, _)| *id));
        if is_confirmed { reads.requests.pop_front() } else { None }
    }

    fn respond_to_read(&mut self, Request { from, context, index, .. }: Request) {
        // A follower takes the read index as a commit index.
        assert!(index <= self.committed(), "read index {index} is not committed");

        if from == self.id {
            return self.read_confirmed(&context, index);
        }
        self.node.send_read_index(from, index, context);
    }
}
