//! After each start, asks the other members about their logs before this member votes or becomes a
//! candidate.
//!
//! A data directory may be older than what its member has acknowledged: somebody restored an old
//! copy, or a disk lost writes that it had confirmed. The member cannot detect this alone, but the
//! others can: each committed entry that it had acknowledged is in the log of at least one other
//! member, and a candidate that it voted for is in the term of that vote or a later one. So the
//! member asks the others for their term and the end of their log. Until its own log is as up to
//! date as the best of these logs, it does not become a candidate and refuses its vote to
//! candidates with a worse log. It casts no new vote in a term that another member had already
//! reached when that member first replied.
//!
//! ```text
//!  AwaitingReplies ----------------> CatchingUp -------------------> Done
//!               all voters have replied,        the log is as good as theirs
//!               or an election timeout
//! ```
//!
//! A leader that receives the query resets raft's progress for the asking member, and probes that
//! member's log again (`driver::acknowledged`). Once a leader's reply or a heartbeat proves that
//! committed entries are missing, this member votes only for candidates that have them, however
//! long the other members stay silent.
//!
//! Owns:       the replies of the others; vote requests that arrived too early; which entries are
//!             missing.
//! Uses:       `message` for queries and replies. Members running Go etcd do not reply; this
//!             member waits for them for one election timeout at most.
//! Never:      reports entries as missing that were never committed.
//! Invariants: unless other members have lost data too, this member votes only for candidates that
//!             have every entry committed with its help before it started.
//! Source:     raft thesis 3.8 (persisted state), 3.6.3 (leader completeness); docs/decisions/0039.

mod message;
mod missing;
mod votes;

use super::*;
use crate::admit;
pub(super) use message::RunId;
use message::{Kind, LogMessage};
use missing::Missing;

/// Limit for the number of members whose replies are kept; larger than any real cluster.
const MEMBERS_MAX: usize = 64;
/// Upper bound for the random number of terms by which [`Driver::skip_terms`] raises the term.
const SKIPPED_TERMS_MAX: u64 = 10_000;
/// A member that has not replied for this many election timeouts might never return. After that
/// time, this member no longer requires candidates, or itself, to match the silent member's log.
const SILENT_TIMEOUTS_MAX: usize = 2;

/// How far this member has come with checking, after its start, whether it has lost data. The phase
/// is computed on demand and not stored, because learning of another voter can take the check back
/// to the first phase.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Some voters have not reported their logs yet, so decisions on vote requests are postponed.
    AwaitingReplies,
    /// All voters have reported their logs, or the wait for them has ended. This member's own log
    /// may be behind. It votes only for candidates whose log is at least as up to date as the
    /// reported logs of all members that still reply.
    CatchingUp,
    /// This member's log has caught up with the reported logs. It still refuses its vote in a term
    /// that another member had already reached, and to a candidate that lacks entries which this
    /// member is known to have lost.
    Done,
}

/// The state of the query in which this member asks the other voters for their term and the end of
/// their log. The query is repeated once per tick until the check is finished.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Query {
    Due,
    Sent,
    Finished,
}

/// The term and the log position that another member has reported in its replies to this member's
/// queries.
struct PeerLog {
    /// The lowest term and the lowest log end that the other member has reported, normally those of
    /// its first reply.
    term: Term,
    end: LogEnd,
    /// The tick at which the other member's latest reply arrived.
    heard: usize,
}

/// The state of the check, made after each start, of whether this member has lost entries or votes.
/// The member asks the other voters about their logs, and compares the replies with its own log.
pub(super) struct LogCheck {
    run_id: RunId,
    /// Number of ticks to wait for members that do not reply to the query.
    timeout: usize,
    ticks: usize,
    /// Index of the entry that must be applied before this member knows the configuration.
    members_from: LogIndex,
    query: Query,
    /// Whether this member ignores raft messages and starts no election, because its data may not
    /// belong to this cluster; see [`Driver::become_passive`].
    is_passive: bool,
    replies: BTreeMap<NodeId, PeerLog>,
    /// Voters that are known only from the replies of other members.
    reported_voters: BTreeSet<NodeId>,
    /// The last vote request of each candidate, if it arrived before this member could decide about
    /// it.
    early_requests: BTreeMap<NodeId, eraftpb::Message>,
    missing: Option<Missing>,
    /// The last entry of a corrupt log that this member discarded in order to be repaired. The
    /// member may have acknowledged the discarded entries, so it refuses candidates whose log ends
    /// earlier. Cleared when the new log reaches this position.
    given_up: Option<LogEnd>,
    /// An entry that is known to be committed, from what the caller learned before raft started.
    /// Every leader must have this entry; see [`Driver::expect_entry`].
    expected: LogEnd,
    skips_terms_when_admitted: bool,
}

impl LogCheck {
    /// Starts the check. This member knows the configuration once the entry at `members_from` is
    /// applied.
    pub(super) fn new(options: &Options, members_from: LogIndex) -> Self {
        let run_id = crate::jitter::mix(options.seed ^ options.id.0.rotate_left(32));
        Self {
            run_id: RunId(run_id),
            timeout: options.election_ticks,
            ticks: 0,
            members_from,
            query: Query::Due,
            is_passive: false,
            replies: BTreeMap::new(),
            reported_voters: BTreeSet::new(),
            early_requests: BTreeMap::new(),
            missing: None,
            given_up: None,
            expected: LogEnd::default(),
            skips_terms_when_admitted: false,
        }
    }

    /// The end of the most up-to-date log among the members heard from recently. Members that have
    /// fallen silent are ignored, because they might never return.
    fn best(&self) -> LogEnd {
        let is_recent =
            |reply: &&PeerLog| reply.heard + SILENT_TIMEOUTS_MAX * self.timeout >= self.ticks;
        self.replies.values().filter(is_recent).map(|reply| reply.end).max().unwrap_or_default()
    }

    /// The highest term in which this member may have voted before it was started.
    fn last_term(&self) -> Term {
        self.replies.values().map(|response| response.term).max().unwrap_or_default()
    }

    fn note_voters(&mut self, voters: Vec<NodeId>) {
        self.reported_voters.extend(voters);
        while self.reported_voters.len() > MEMBERS_MAX {
            self.reported_voters.pop_last();
        }
    }

    fn note_log(&mut self, from: NodeId, term: Term, end: LogEnd) {
        if self.replies.len() >= MEMBERS_MAX && !self.replies.contains_key(&from) {
            return;
        }

        // The check has to cover only the entries that this member acknowledged, and the votes that
        // it cast, before its start. The peer's first reply already covers them; a higher term or a
        // longer log in a later reply arose after the start. So later replies may lower the stored
        // values, but never raise them.
        let heard = self.ticks;
        let response = self.replies.entry(from).or_insert(PeerLog { term, end, heard });
        response.term = response.term.min(term);
        response.end = response.end.min(end);
        response.heard = heard;
    }
}

impl Driver {
    /// Returns whether this member's log contains everything that it may have acknowledged before
    /// it was started, as far as the other members can tell.
    #[must_use]
    pub fn has_complete_log(&self) -> bool {
        let LogCheck { query, missing, given_up, expected, .. } = &self.log_check;
        *query == Query::Finished
            && missing.is_none()
            && given_up.is_none()
            && self.node.log_end() >= *expected
    }

    /// Tells a member that has just started that the entry with this term and index is committed.
    /// The member then votes for no candidate that lacks the entry, and does not campaign without
    /// it.
    pub fn expect_entry(&mut self, (term, index): (Term, LogIndex)) {
        self.log_check.expected = LogEnd { term, index };
    }

    /// Raises the term of a member that has just started by a random amount.
    ///
    /// Suppose that a majority of the members starts from old copies of their data. They could
    /// elect a leader in a term that the cluster has already used, and write different entries with
    /// the same term and index as the original entries. Raft could not tell the two logs apart. A
    /// random jump makes the reuse of a term unlikely.
    pub fn skip_terms(&mut self) {
        // A member that was restored from a snapshot must not take part in raft until a peer has
        // confirmed that it may (`Input::Admitted`). The caller recognises a restored member by its
        // term, which is still the bootstrap term. Raising the term would hide the restore, so it
        // is postponed until `Input::Admitted`.
        if self.node.term() > Term::BOOTSTRAP || !self.has_peers() {
            self.raise_term();
        } else {
            self.log_check.skips_terms_when_admitted = true;
        }
    }

    fn raise_term(&mut self) {
        let count = self.log_check.run_id.0 % SKIPPED_TERMS_MAX;
        self.node.become_follower(Term(self.node.term().0 + 1 + count));
    }

    /// Tells a member that has just started that it has discarded a corrupt log, which ended at
    /// `term` and `index`, in a cluster of `voters`. The member may have acknowledged the discarded
    /// entries, so it votes as if it still had the old log.
    pub fn recall_log(&mut self, term: Term, index: LogIndex, voters: &[NodeId]) {
        self.log_check.given_up = Some(LogEnd { term, index });
        self.log_check.reported_voters.extend(voters.iter().take(MEMBERS_MAX));
    }

    /// Whether this member may become a candidate: its log is up to date, and there is no risk that
    /// this member has already voted in the next term.
    pub(super) fn may_become_candidate(&self) -> bool {
        self.has_complete_log()
            && !self.is_passive()
            && self.node.term() >= self.log_check.last_term()
    }

    /// Makes this member ignore all messages except queries about logs and their replies, and start
    /// no election, until [`Input::Admitted`].
    ///
    /// This is for a member that was restored from a snapshot. If the other members were not
    /// restored with it, its log is not an older state of their log, but comparing terms and
    /// indexes would not reveal the difference.
    pub fn become_passive(&mut self) {
        self.log_check.is_passive = true;
    }

    pub(super) fn become_active(&mut self) {
        self.log_check.is_passive = false;
        if std::mem::take(&mut self.log_check.skips_terms_when_admitted) {
            self.raise_term();
        }
    }

    pub(super) fn is_passive(&self) -> bool {
        self.log_check.is_passive
    }

    /// All known voters except this member; `None` while the configuration is unknown.
    fn other_voters(&self) -> Option<BTreeSet<NodeId>> {
        let voters = self.node.voters();
        // A joining member has no configuration until it applies one from the leader. A restarted
        // member may have an outdated one until it has applied its last committed change again.
        let knows_none = voters.is_empty() && self.log_check.reported_voters.is_empty();
        if knows_none || self.apply.applied() < self.log_check.members_from {
            return None;
        }

        // This member's own configuration may be outdated, so the reported voters count too.
        let known = voters.into_iter().chain(self.log_check.reported_voters.iter().copied());
        Some(known.filter(|&id| id != self.id).collect())
    }

    /// Counts a tick, and repeats the query until the check is finished.
    pub(super) fn tick_log_check(&mut self) {
        self.log_check.ticks += 1;
        if self.log_check.query == Query::Sent {
            self.log_check.query = Query::Due;
        }
        self.run_log_check();

        if self.is_passive() {
            return;
        }
        self.depose_leader_if_outdated();

        // This member may have voted, and lost the record of its vote, in any term that the other
        // members had reached before it was started. It may campaign only in a later term, so it
        // moves up to the highest reported term.
        let last_term = self.log_check.last_term();
        let has_no_leader = self.node.leader().is_none();
        if self.phase() == Phase::Done && has_no_leader && self.node.term() < last_term {
            self.node.become_follower(last_term);
        }
    }

    /// Sends the query about logs if necessary, and ends the check when the replies allow it.
    pub(super) fn run_log_check(&mut self) {
        self.report_regained();
        match self.phase() {
            Phase::AwaitingReplies => self.send_query_if_due(),
            Phase::CatchingUp => {
                // Once this log is as good as every reported log, raft's own rule for votes
                // protects the committed entries. Until then, repeated queries show which members
                // are still alive.
                if self.node.leads() || self.node.log_end() >= self.log_check.best() {
                    self.log_check.query = Query::Finished;
                    self.lead_if_asked();
                } else {
                    self.send_query_if_due();
                }

                // Enough replies have arrived to decide about the vote requests that have waited.
                for request in std::mem::take(&mut self.log_check.early_requests).into_values() {
                    self.receive_vote_request(request);
                }
            }
            Phase::Done => {}
        }
    }

    fn phase(&self) -> Phase {
        match self.log_check.query {
            Query::Finished => Phase::Done,
            Query::Due | Query::Sent if self.has_enough_replies() => Phase::CatchingUp,
            Query::Due | Query::Sent => Phase::AwaitingReplies,
        }
    }

    /// Whether all voters have replied, or the time to wait for the others has passed.
    fn has_enough_replies(&self) -> bool {
        let has_responded = |id: &NodeId| self.log_check.replies.contains_key(id);
        self.log_check.ticks >= self.log_check.timeout
            || self.other_voters().is_some_and(|others| others.iter().all(has_responded))
    }

    fn send_query_if_due(&mut self) {
        if self.log_check.query == Query::Due
            && let Some(others) = self.other_voters()
        {
            self.log_check.query = Query::Sent;
            let query = self.log_message(self.log_check.run_id, Kind::Query);
            let queries = others.into_iter().take(MEMBERS_MAX).map(|to| query.encode(to));
            self.effects.push(Effect::Send(queries.collect()));
        }
    }

    fn log_message(&self, run_id: RunId, kind: Kind) -> LogMessage {
        LogMessage { from: self.id, term: self.node.term(), end: self.node.log_end(), run_id, kind }
    }

    /// Handles a query about logs or a reply to one; returns false for any other message.
    pub(super) fn receive_log_message(&mut self, message: &Message) -> bool {
        let Some(decoded) = LogMessage::decode(message) else { return false };
        if !admit::is_addressed(self.id.0, message) {
            // `receive` goes on to `admit::admits`, which makes the same check and refuses the
            // message.
            return false;
        }

        let LogMessage { from, term, end, run_id, kind } = decoded;
        match kind {
            Kind::Query => self.reply(from, run_id, end),
            // The reply answers a query from before this member's last restart. It may be older
            // than entries that this member acknowledged, or votes that it cast, after that query.
            Kind::Reply { .. } if run_id != self.log_check.run_id => {}
            Kind::Reply { acknowledged, voters } => {
                self.log_check.note_voters(voters);
                self.log_check.note_log(from, term, end);

                // The peer reports the last committed entry that this member had acknowledged to
                // it. If this member's log ends earlier, this member has lost entries. The argument
                // `None` says that the evidence is a reply, and not a leader's heartbeat.
                self.record_missing(from, acknowledged, None);
                self.run_log_check();
            }
        }
        true
    }

    fn reply(&mut self, to: NodeId, run_id: RunId, their_end: LogEnd) {
        // The asking member refuses every candidate whose log is behind the most up-to-date
        // reported log. A learner or a removed member cannot become a candidate. If it reported a
        // log that is ahead of all voters' logs, the asking member would refuse everybody. So a
        // non-voter stays silent if its log is ahead of the asking member's log. A member that is
        // still replaying its configuration changes does not know yet whether it is a voter, and
        // replies.
        let cannot_lead = self.other_voters().is_some() && !self.node.is_voter();
        if cannot_lead && self.node.log_end() > their_end {
            return;
        }

        let acknowledged = self.forget_acknowledgements(to, run_id, their_end.index);
        let kind = Kind::Reply { acknowledged, voters: self.node.voters() };
        let reply = self.log_message(run_id, kind).encode(to);
        self.effects.push(Effect::Send(vec![reply]));
    }
}
