//! Confirms for a read that the leader still leads, with as few messages as a quorum needs.
//!
//! Owns:       when each of raft's unconfirmed reads began; which followers answer first.
//! Invariants: a read index is used only if a quorum was in the leader's term, or an earlier one,
//!             after the read began; all followers are asked within [`PATIENCE`].
//! Source:     raft thesis 6.4; docs/decisions/0065.

use planted::Bug;
use raft::eraftpb::MessageType;

use super::*;

/// Time after which a leader asks all followers, if those that it asked first have not answered.
/// It is longer than a tick of the kernel, because a shorter timer costs more CPU time to set.
const PATIENCE: Duration = Duration::from_millis(5);
/// Where an answer usually takes longer, all followers are asked at once.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(1);
/// Limit for the read rounds of followers that a leader keeps. Further rounds are dropped, and the
/// followers send them again.
const PEER_READS_MAX: usize = 4096;

/// The rounds of heartbeats in the current term.
#[derive(Default)]
pub(super) struct ReadQuorum {
    /// When each round in raft's queue began, oldest first.
    began: VecDeque<Duration>,
    /// How many of the latest rounds went to only some followers.
    partial: usize,
    /// The followers that have answered a round before it ended, the latest first.
    fastest: Vec<u64>,
    /// Moving average of the time that a round takes.
    round_trip: Duration,
}

impl ReadQuorum {
    /// Returns when all followers must be asked.
    pub(super) fn deadline(&self) -> Option<Duration> {
        self.began.get(self.began.len() - self.partial).map(|began| *began + PATIENCE)
    }

    /// Forgets all but the latest `pending` rounds. Returns when the last forgotten one began.
    fn keep(&mut self, pending: usize) -> Option<Duration> {
        self.partial = self.partial.min(pending);
        self.began.drain(..self.began.len().saturating_sub(pending)).next_back()
    }
}

impl Driver {
    /// Handles another member's request for a read index.
    pub(super) fn receive_read(&mut self, mut request: eraftpb::Message) {
        request.term = 0;
        if !self.is_quorum_with(request.from) {
            if self.node.raft.pending_read_count() < PEER_READS_MAX {
                self.begin_round(request);
            }
            return;
        }
        // The follower drops this answer if it is in a later term by then. So by using it, the
        // follower confirms the term as it would by answering a heartbeat. That holds for its own
        // reads only, which is why it cannot count in a round: that would confirm earlier ones too.
        let raft = &mut self.node.raft;
        let mut answer = eraftpb::Message::default();
        answer.set_msg_type(MessageType::MsgReadIndexResp);
        (answer.from, answer.to, answer.term) = (self.id.0, request.from, raft.term);
        (answer.index, answer.entries) = (raft.raft_log.committed, request.entries);
        if Bug::FollowersReadIndex.is_on()
            && let Some(progress) = raft.prs().get(answer.to)
        {
            answer.index = answer.index.min(progress.matched);
        }
        raft.msgs.push(answer);
    }

    /// Whether this member leads, knows all that was committed, and is a quorum with `follower`.
    fn is_quorum_with(&self, follower: u64) -> bool {
        let raft = &self.node.raft;
        if !self.leads() || !raft.commit_to_current_term() {
            return false;
        }
        // A member that has restarted may have lost its term with its log. It counts again when it
        // has acknowledged an append.
        let is_known = raft.prs().get(follower).is_some_and(|progress| progress.matched > 0);
        let pair = [self.id.0, follower].into_iter().collect();
        is_known && raft.prs().has_quorum(&pair)
    }

    /// Passes a request for a read index to raft. If that starts a round of heartbeats, drops those
    /// to the followers that a quorum does not need.
    pub(super) fn begin_round(&mut self, request: eraftpb::Message) {
        let (queued, pending) = (self.node.raft.msgs.len(), self.node.raft.pending_read_count());
        self.deliver(request);
        let (raft, rounds) = (&mut self.node.raft, &mut self.read_quorum);
        if self.delays.is_none() || raft.pending_read_count() <= pending {
            return;
        }
        rounds.keep(pending);
        rounds.began.push_back(self.now);
        let voters = raft.prs().conf().voters().ids();
        rounds.fastest.retain(|id| voters.contains(*id));
        let asked = rounds.fastest.get(..voters.len() / 2);
        let Some(asked) = asked.filter(|_| rounds.round_trip <= ROUND_TRIP_MAX) else {
            rounds.partial = 0;
            return;
        };
        let mut position = 0;
        raft.msgs.retain(|message| {
            position += 1;
            position <= queued || asked.contains(&message.to)
        });
        rounds.partial += 1;
    }

    pub(super) fn receive_heartbeat_response(&mut self, response: eraftpb::Message) {
        let (raft, rounds) = (&self.node.raft, &mut self.read_quorum);
        if !rounds.began.is_empty()
            && raft.read_only.pending_read_index.contains_key(&response.context[..])
            && raft.prs().conf().voters().contains(response.from)
        {
            rounds.fastest.retain(|id| *id != response.from);
            rounds.fastest.insert(0, response.from);
        }
        self.deliver(response);
        let rounds = &mut self.read_quorum;
        if let Some(began) = rounds.keep(self.node.raft.pending_read_count()) {
            // A single slow answer must not make the network look wide.
            let took = self.now.saturating_sub(began).min(4 * ROUND_TRIP_MAX);
            rounds.round_trip = (7 * rounds.round_trip + took) / 8;
        }
    }

    /// Asks all followers if a round has waited too long for those that were asked.
    pub(super) fn widen_rounds(&mut self) {
        if self.read_quorum.deadline().is_some_and(|at| at <= self.now) {
            self.read_quorum.partial = 0;
            self.node.ping();
        }
    }
}
