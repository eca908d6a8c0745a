//! Checks that a member never loses its term, its vote or its log. They must be durable before the
//! member answers other members.
//!
//! Source:     Raft paper 5.2 (one vote in a term) and figure 2 "Persistent state on all servers".

use std::collections::BTreeMap;

use proto::raftpb::{Message, MessageType};
use types::NodeId;

use super::Verdict;
use super::log_book::Book;
use crate::Violation;
use crate::members::LogOnDisk;

/// The terms and votes that members have sent to other members.
#[derive(Debug, Default)]
pub(super) struct Persistence {
    /// The highest raft term that each member has sent.
    terms: BTreeMap<NodeId, u64>,
    /// The candidate for which a member has voted, by member and term.
    votes: BTreeMap<(NodeId, u64), u64>,
    /// For each member whose disk was replaced with an outdated copy: the last term for which the
    /// vote of the member may be missing in the copy.
    forgotten: BTreeMap<NodeId, u64>,
}

impl Persistence {
    pub(super) fn sent(&mut self, message: &Message) -> Verdict {
        let id = NodeId(message.from);
        let is_bound = !matches!(
            message.message_type,
            MessageType::PreVote
                | MessageType::PreVoteResp
                | MessageType::Prop
                | MessageType::ReadIndex
                | MessageType::TransferLeader
        );
        if is_bound {
            let term = self.terms.entry(id).or_default();
            *term = (*term).max(message.term);
        }
        match message.message_type {
            MessageType::Vote => self.voted(id, message.term, message.from),
            MessageType::VoteResp if !message.reject => self.voted(id, message.term, message.to),
            _ => Ok(()),
        }
    }

    /// Records that a member's term, and its vote if there is one, have become durable.
    pub(super) fn synced(&mut self, id: NodeId, term: u64, vote: u64) -> Verdict {
        let known = self.terms.entry(id).or_default();
        *known = (*known).max(term);
        if vote == 0 { Ok(()) } else { self.voted(id, term, vote) }
    }

    fn voted(&mut self, id: NodeId, term: u64, candidate: u64) -> Verdict {
        let known = *self.votes.entry((id, term)).or_insert(candidate);
        if known == candidate {
            return Ok(());
        }
        let stood_alone = known == id.0 && !self.has_other_votes(id, term);
        if stood_alone && self.may_have_forgotten(id, term) {
            self.votes.insert((id, term), candidate);
            return Ok(());
        }
        let detail = format!("{id} voted for {known:x} and {candidate:x} in term {term}");
        Err(Violation::new("one vote in a term", detail))
    }

    /// Returns whether any other member voted for member `id` in this term.
    fn has_other_votes(&self, id: NodeId, term: u64) -> bool {
        self.votes.iter().any(|(&(voter, voted_in), &candidate)| {
            voter != id && voted_in == term && candidate == id.0
        })
    }

    /// Returns whether a member's vote in this term may be missing in the outdated copy of its
    /// disk.
    fn may_have_forgotten(&self, id: NodeId, term: u64) -> bool {
        self.forgotten.get(&id).is_some_and(|last| term <= *last)
    }

    /// Records that the disk of a member was replaced with an outdated copy. The member must still
    /// not vote again in a term in which it has voted. The only exception is a vote for itself that
    /// no other member knows of.
    pub(super) fn disk_replaced(&mut self, id: NodeId) {
        let told = self.terms.remove(&id).unwrap_or(0);
        let forgotten = self.forgotten.entry(id).or_default();
        *forgotten = told.max(*forgotten);
    }

    pub(super) fn restarted(&mut self, id: NodeId, term: u64, vote: u64) -> Verdict {
        let told = self.terms.get(&id).copied().unwrap_or(0);
        if term < told {
            let detail = format!("{id} starts in term {term} after it was in {told}");
            return Err(Violation::new("persistence of the term", detail));
        }
        let may_forget = vote == 0 && self.may_have_forgotten(id, term);
        match self.votes.get(&(id, term)) {
            Some(candidate) if *candidate != vote && !may_forget => {
                let detail =
                    format!("{id} starts with vote {vote:x} in term {term}, was {candidate:x}");
                Err(Violation::new("persistence of the vote", detail))
            }
            _ => Ok(()),
        }
    }
}

/// Checks that a restarted member finds all synced log entries again, unless a later leader has
/// replaced them.
pub(super) fn check_log(id: NodeId, durable: &Book, found: &LogOnDisk) -> Verdict {
    let last_term = found.entries.last().map_or(found.snapshot.1, |entry| entry.1);
    for (index, (term, fingerprint)) in durable.entries.range(found.snapshot.0 + 1..) {
        let offset = usize::try_from(index - found.snapshot.0 - 1).unwrap_or(usize::MAX);
        let is_same = found.entries.get(offset) == Some(&(*index, *term, *fingerprint));
        if !is_same && last_term <= *term {
            let detail = format!("{id} lost entry {index} of term {term} from its disk");
            return Err(Violation::new("persistence of the log", detail));
        }
    }
    let last = found.snapshot.0 + found.entries.len() as u64;
    if last < durable.snapshot.0 {
        let detail = format!("{id} lost the snapshot at {} from its disk", durable.snapshot.0);
        return Err(Violation::new("persistence of the log", detail));
    }
    Ok(())
}
