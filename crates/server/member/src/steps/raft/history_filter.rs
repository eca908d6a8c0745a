//! Keeps raft from mixing two histories that have the same member and cluster IDs.
//!
//! The IDs follow from the flags. So if a majority loses its data and starts as `new` again, raft
//! would take a returning old member for a member of the new cluster. Therefore the first leader
//! adds a random mark to its first request, and each raft message names the sender's mark.
//!
//! Owns:       the mark in this member's log; which peers have none.
//! Invariants: all marks that one history commits are equal. Apart from adding marks, it only drops
//!             messages, which the network may do too.
//! Source:     docs/decisions/0039.

use std::collections::BTreeSet;

use consensus::{Driver, Effect, Input};
use membership::Membership;
use proto::history::{Claim, Mark};
use proto::raftpb::{Message, MessageType};
use types::{LogIndex, NodeId, Term};

use crate::history_mark::{LogMark, claim, is_request};
use crate::steps::handles::RaftHandles;

/// What to do with a peer's message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Accept,
    Ignore,
    /// Ignore it too. The sender leads another history, which therefore has a quorum.
    RivalLeads,
}

/// Marks this member's history, and compares it with the histories of its peers.
pub(super) struct HistoryFilter {
    log: LogMark,
    /// The peers whose last message said that they could have a mark, but have none.
    unmarked: BTreeSet<NodeId>,
    /// The peers with another history that have been named in the log.
    reported: BTreeSet<NodeId>,
}

impl HistoryFilter {
    pub(super) fn new(log: LogMark) -> Self {
        Self { log, unmarked: BTreeSet::new(), reported: BTreeSet::new() }
    }

    /// Decides whether a peer's message may reach raft.
    pub(super) fn incoming(
        &mut self,
        shared: &RaftHandles,
        driver: &Driver,
        message: &Message,
    ) -> Verdict {
        use MessageType::{App, Heartbeat, PreVote, Snap, Vote};

        let from = NodeId(message.from);
        let membership = shared.summary.membership();
        let own = self.claim(shared.local, from, &membership);
        let is_from_leader = matches!(message.message_type, App | Heartbeat | Snap);

        if own.contradicts(message.claim) {
            self.report(from, &membership);
            return if is_from_leader { Verdict::RivalLeads } else { Verdict::Ignore };
        }
        self.note_peer(message, &membership);

        let is_accepted = match (own, message.claim) {
            // One of two different marks is not committed. Its entry may be from a deposed leader
            // of this history, or from a history that is just beginning. So the leader of the
            // committed mark may replace that entry, but the two members elect nobody together.
            (Claim::Logged(ours), Claim::Committed { mark, .. }) if ours != mark => is_from_leader,
            (Claim::Committed { mark, .. }, Claim::Logged(theirs)) if theirs != mark => {
                !is_from_leader && shared.raft.view().is_leader
            }
            // Go's etcd claims nothing. A candidate that has never run in this cluster should not
            // know a later term than this member. That does happen if this member has missed the
            // candidate's first start and an election, but then the other voters can elect it.
            (Claim::Committed { is_receiver_new: true, .. }, Claim::Absent)
                if matches!(message.message_type, PreVote | Vote)
                    && Term(message.log_term) > driver.status().last_term =>
            {
                self.report(from, &membership);
                false
            }
            _ => true,
        };
        if is_accepted { Verdict::Accept } else { Verdict::Ignore }
    }

    /// Adds a mark to the first request in the input of a leader, if a mark is due.
    pub(super) fn mark_proposal(&mut self, shared: &RaftHandles, input: &mut Input) {
        let request = match input {
            Input::Propose(requests) | Input::ProposeAsLeader { requests, .. } => {
                requests.first_mut().map(|(_, data)| data)
            }
            Input::Message(message) if message.message_type == MessageType::Prop => {
                let entry = message.entries.iter_mut().find(|entry| is_request(entry));
                entry.map(|entry| &mut entry.data)
            }
            _ => None,
        };

        if let Some(request) = request
            && shared.raft.view().is_leader
            && let Some(mark) = self.due_mark(shared)
        {
            *request = mark.append_to(request);
            self.unmarked.clear();
        }
    }

    /// Follows the log through the effects of one `Driver::drain`, and adds this member's claim to
    /// the messages among them.
    pub(super) fn outgoing(
        &mut self,
        shared: &RaftHandles,
        committed: LogIndex,
        effects: &mut [Effect],
    ) {
        // A leader sends entries before it writes them, so the log is updated first.
        for effect in &*effects {
            if let Effect::Persist { entries, snapshot, .. } = effect {
                self.log.append(snapshot.as_ref().map(|it| Term(it.term)), entries);
            }
        }
        self.log.commit(committed, shared.summary.mark());

        for effect in effects {
            let messages = match effect {
                Effect::Send(messages) | Effect::Persist { then: messages, .. } => messages,
                Effect::SendSnapshot(message) => std::slice::from_mut(message),
                _ => continue,
            };
            for message in messages {
                let membership = shared.summary.membership();
                message.claim = self.claim(shared.local, NodeId(message.to), &membership);
            }
        }
    }

    fn claim(&self, local: NodeId, peer: NodeId, membership: &Membership) -> Claim {
        match (self.log.committed, self.log.logged) {
            (None, Some((_, mark))) => Claim::Logged(mark),
            (committed, _) => claim(committed, local, peer, membership),
        }
    }

    /// Returns the mark that a leader's next request must carry.
    fn due_mark(&self, shared: &RaftHandles) -> Option<Mark> {
        // Repeat the mark for a peer that has missed it, for example while it ran Go's etcd.
        if let Some(mark) = self.log.committed {
            return (!self.unmarked.is_empty()).then_some(mark);
        }
        if self.log.logged.is_some() {
            return None;
        }

        // If the cluster has had requests, this member may have missed the mark. A second mark
        // would split the cluster, so every peer must first confirm that it has none.
        let is_unmarked = |id| id == &shared.local || self.unmarked.contains(id);
        let is_first = self.log.first_request.is_none()
            || shared.summary.membership().members.keys().all(is_unmarked);
        is_first.then(|| Mark::new(shared.options.seed))
    }

    fn note_peer(&mut self, message: &Message, membership: &Membership) {
        let from = NodeId(message.from);

        // A forwarded proposal has the ID of its first sender, and the claim of its last.
        if message.message_type == MessageType::Prop {
            return;
        }

        if matches!(message.claim, Claim::Unmarked { .. }) && membership.members.contains_key(&from)
        {
            self.unmarked.insert(from);
        } else {
            self.unmarked.remove(&from);
        }
    }

    fn report(&mut self, peer: NodeId, membership: &Membership) {
        if membership.members.contains_key(&peer) && self.reported.insert(peer) {
            tracing::warn!(
                %peer,
                "ignoring a peer whose data seems to be from another cluster with the same IDs"
            );
        }
    }
}
