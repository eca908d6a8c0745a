//! Decides which vote requests reach raft, given what the log check has found.

use super::*;

/// What to do with a vote request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    /// Let raft decide.
    LetRaftDecide,
    /// Keep the request until all voters have replied to the query about logs, or the wait ends.
    Wait,
    /// Refuse the request: the candidate may lack committed entries, or this member may already
    /// have voted in that term.
    Refuse,
}

impl Driver {
    /// Passes a vote request to raft, keeps it until this member can decide about it, or changes it
    /// so that raft refuses it.
    pub(in crate::driver) fn receive_vote_request(&mut self, mut request: eraftpb::Message) {
        let candidate = NodeId(request.from);
        let end = LogEnd::new(request.log_term, request.index);
        self.ask_if_unknown(candidate);

        match self.verdict(candidate, Term(request.term), end) {
            Verdict::LetRaftDecide => {}
            Verdict::Wait => {
                if self.log_check.early_requests.len() < MEMBERS_MAX {
                    self.log_check.early_requests.insert(candidate, request);
                }
                return;
            }
            // raft-rs grants its vote to any log that is not worse than its own, so the request is
            // changed to claim an empty log. If this member's own log is empty, that does not work,
            // and the request is dropped.
            Verdict::Refuse if self.node.log_end() == LogEnd::default() => return,
            Verdict::Refuse => {
                request.log_term = 0;
                request.index = 0;
            }
        }

        self.deliver(request);
        self.campaign_instead_of(candidate, end);
    }

    /// Restarts the log check if an unknown candidate asks for a vote while this member has no
    /// leader and no reply to its queries. This member's data may be so old that all the members it
    /// knows have been replaced. The candidate is therefore added to the members that are asked
    /// about their logs.
    fn ask_if_unknown(&mut self, candidate: NodeId) {
        let is_unknown =
            |known: BTreeSet<NodeId>| known.len() < MEMBERS_MAX && !known.contains(&candidate);
        let is_alone = self.log_check.replies.is_empty() && self.seen.leader.is_none();
        if is_alone && self.other_voters().is_some_and(is_unknown) {
            let check = &mut self.log_check;
            check.reported_voters.insert(candidate);
            check.ticks = 0;
            check.query = Query::Due;
        }
    }

    fn verdict(&self, candidate: NodeId, term: Term, end: LogEnd) -> Verdict {
        let log_check = &self.log_check;

        // Raft prefers a later last term to a longer log. But a log that ends before this member's
        // commit index lacks committed entries, so its terms are from another history.
        if end.index < self.node.committed() {
            return Verdict::Refuse;
        }

        // Two cases are safe even after a loss of data. If this member has already voted for the
        // candidate in this term, the same vote again changes nothing. If this member leads, it was
        // elected after its start, and has every entry that was committed up to its term. So raft's
        // own comparison of the logs is enough.
        let is_repeated = self.node.term() == term && self.node.vote() == candidate;
        if is_repeated || self.node.leads() {
            return Verdict::LetRaftDecide;
        }

        // The candidate lacks an entry that is known to be committed, or that this member had
        // before it discarded its corrupt log.
        if end < log_check.expected.max(log_check.given_up.unwrap_or_default()) {
            return Verdict::Refuse;
        }

        // The candidate may lack committed entries that this member has lost. The member that
        // reported the loss has those entries. That member is exempt from this check, because the
        // term in `missing.end` may be only an upper bound, which even that member's log does not
        // reach.
        if let Some(missing) = &log_check.missing
            && missing.from != candidate
            && end < missing.end
        {
            return Verdict::Refuse;
        }

        match self.phase() {
            Phase::AwaitingReplies => Verdict::Wait,
            // Another member has reported a more up-to-date log than the candidate's. That log may
            // hold committed entries that this member acknowledged and then lost.
            Phase::CatchingUp if end < log_check.best() => Verdict::Refuse,
            // Another member had already reached the candidate's term. This member may have voted
            // in that term before its start, and lost the record of the vote.
            Phase::CatchingUp | Phase::Done if term <= log_check.last_term() => Verdict::Refuse,
            Phase::CatchingUp | Phase::Done => Verdict::LetRaftDecide,
        }
    }
}
