//! Gives a history its mark, and adds this member's claim to each raft message.
//!
//! Owns:       the mark in this member's log; what the peers have said about theirs.
//! Invariants: all marks that one history commits are equal.
//! Source:     docs/decisions/0039.

use std::collections::BTreeSet;

use consensus::{Effect, Input};
use membership::Membership;
use proto::history::{Claim, Mark};
use proto::raftpb::{Message, MessageType};
use types::{LogIndex, NodeId, Term};

use crate::history_mark::{LogMark, claim, is_request};
use crate::steps::handles::RaftHandles;

/// Knows this member's mark, and when a request must carry it.
pub(super) struct Marker {
    log: LogMark,
    /// The peers whose last message said that they could have a mark, but have none.
    unmarked: BTreeSet<NodeId>,
    /// The committed mark of a peer whose messages raft gets.
    heard: Option<Mark>,
}

impl Marker {
    pub(super) fn new(log: LogMark) -> Self {
        Self { log, unmarked: BTreeSet::new(), heard: None }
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

    /// Returns what this member says about its history to `peer`.
    pub(super) fn claim(&self, local: NodeId, peer: NodeId, membership: &Membership) -> Claim {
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

        // A cluster without a request is new, whatever mark a returning old member claims.
        let random = Mark::new(shared.options.seed);
        if self.log.first_request.is_none() {
            return Some(random);
        }

        // This member may have missed the mark. A second one would split the cluster, so a new mark
        // needs every peer to confirm that it has none.
        let is_unmarked = |id| id == &shared.local || self.unmarked.contains(id);
        let is_first = shared.summary.membership().members.keys().all(is_unmarked);
        self.heard.or(is_first.then_some(random))
    }

    /// Records the claim in a message that raft will get.
    pub(super) fn note_peer(&mut self, message: &Message, membership: &Membership) {
        let from = NodeId(message.from);

        // A forwarded proposal has the ID of its first sender, and the claim of its last.
        if message.message_type == MessageType::Prop {
            return;
        }

        if let Claim::Committed { mark, is_receiver_new: false } = message.claim {
            self.heard = Some(mark);
        }

        if matches!(message.claim, Claim::Unmarked { .. }) && membership.members.contains_key(&from)
        {
            self.unmarked.insert(from);
        } else {
            self.unmarked.remove(&from);
        }
    }
}
