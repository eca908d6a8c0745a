//! Confirms the leadership with a quorum for each read index request.
//!
//! A *round* is one heartbeat to every follower. The leader numbers its rounds, and followers send
//! the number back. raft-rs would instead put the read request's own ID (its *context*) into the
//! heartbeats. But a request can arrive twice. Late responses to the heartbeats for the first copy
//! would then confirm the second copy, and all requests queued before it, although the leader may
//! have been deposed in between.
//!
//! Owns:       the unconfirmed requests; the last round that each member has responded to.
//! Invariants: a read index is used only if a quorum was in the leader's term, or an earlier one,
//!             after the read began; no round number is used twice in a term.
//! Source:     raft thesis 6.4; docs/decisions/0064.

use super::*;

/// Limit for the read index requests that wait for a quorum. Further requests are dropped, and
/// their senders retry them.
const REQUESTS_MAX: usize = 4096;

/// The read index requests that wait until a quorum confirms that this member still leads. For that
/// confirmation, the leader sends a numbered heartbeat to every follower (a *round*), and the
/// followers send the number back. The numbering restarts in each term.
#[derive(Default)]
pub(super) struct ReadQuorum {
    /// The waiting requests, oldest first.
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
    /// Number of the first round of heartbeats that is sent after this request arrived. Only
    /// responses to that round or a later round confirm the request.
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

        // A new leader's commit index may be too low: earlier leaders may have committed any entry
        // before this leader's first entry. So the read index is at least the index of that first
        // entry.
        let index = committed.max(leader.first_index);
        // `entries[0]` exists: `admit` requires it in requests from other members, and `send_read`
        // always adds it.
        let context = message.entries[0].data.clone();
        let request = Request { from, context, index, round: leader.reads.last_round + 1 };

        // If the leader and the sender form a quorum, as with three voters, no heartbeats are
        // needed. A follower that has moved to a later term drops the response. So if the follower
        // uses the response, a quorum was still in this term after the read began, and no later
        // leader can have committed a write before the read.
        let can_respond_at_once = is_quorum && index == committed;
        if can_respond_at_once {
            self.respond_to_read(request);
        } else if leader.reads.requests.len() < REQUESTS_MAX {
            // The request waits for the next round of heartbeats, and for its index to commit. If
            // the queue is full, the request is dropped instead, and its sender repeats it.
            leader.reads.requests.push_back(request);
        }
    }

    /// Whether this member and the sender of a request are a quorum.
    fn is_quorum_with(&self, sender: NodeId) -> bool {
        // A restarted sender may have lost data, and may have forgotten that it has already voted
        // in a later term. The leader sets a restarted member's match index to 0. The sender counts
        // towards a quorum again only after it has acknowledged an append.
        let is_known =
            self.node.progress(sender).is_some_and(|progress| progress.matched > LogIndex(0));
        is_known && self.node.is_quorum([self.id, sender])
    }

    /// Handles a heartbeat response. If it answers a numbered heartbeat that this leader sent in
    /// this term to confirm reads, it counts towards the quorum for those reads. Any other response
    /// goes to raft.
    pub(super) fn receive_heartbeat_response(&mut self, response: eraftpb::Message) {
        let from = NodeId(response.from);

        // Ordinary heartbeats have no context, so the responses to them have no round number.
        if let RoleState::Leader(Leader { reads, .. }) = &mut self.role
            && Term(response.term) == self.node.term()
            && let Ok(round) = response.context[..].try_into().map(u64::from_be_bytes)
            && round <= reads.last_round
            && self.node.has_member(from)
        {
            // Raft does not get this response, because raft answers each heartbeat response of a
            // lagging follower with an append. Raft must still learn that the member is alive, or
            // the leader could step down for lack of a quorum.
            self.node.mark_active(from);

            // Responses may arrive out of order.
            let responded = reads.responded.entry(from).or_default();
            *responded = round.max(*responded);
        } else {
            // Besides responses to ordinary heartbeats, these cases confirm no read: this member no
            // longer leads, the response is from another term or from a removed member, or its
            // round was never sent.
            self.deliver(response);
        }
    }

    /// Sends one round of heartbeats for all read index requests that arrived since the last round.
    /// Then responds to the requests for which a quorum has confirmed this member's leadership.
    pub(super) fn confirm_reads(&mut self) {
        let RoleState::Leader(Leader { reads, .. }) = &self.role else { return };
        if reads.requests.back().is_some_and(|last| last.round > reads.last_round) {
            self.start_round();
        }

        while let Some(request) = self.take_confirmed() {
            self.respond_to_read(request);
        }
    }

    /// Sends every follower a heartbeat with a new round number, if any read index request waits
    /// for confirmation.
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

        // A new leader's read index is its first entry, which might not be committed yet.
        let oldest = reads.requests.front()?;
        if oldest.index > committed {
            return None;
        }

        // A response to a later round counts too, because that round also began after the request.
        let responded = reads.responded.iter().filter(|(_, round)| **round >= oldest.round);
        let is_confirmed = self.node.is_quorum(responded.map(|(id, _)| *id));
        if is_confirmed { reads.requests.pop_front() } else { None }
    }

    fn respond_to_read(&mut self, Request { from, context, index, .. }: Request) {
        // A follower may advance its commit index to the read index in the response, so the read
        // index must be committed.
        assert!(index <= self.committed(), "read index {index} is not committed");

        if from == self.id {
            return self.read_confirmed(&context, index);
        }
        self.node.send_read_index(from, index, context);
    }
}
