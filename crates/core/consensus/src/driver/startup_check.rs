//! After each start, asks the other members about their logs before this member votes or becomes a
//! candidate.
//!
//! A data directory may be older than what its member has acknowledged: somebody restored an old
//! copy, or a disk lost writes that it had confirmed. The member cannot detect this alone, but the
//! others can: each committed entry that it had acknowledged is in the log of at least one other
//! member, and a candidate that it voted for is in the term of that vote or a later one. So the
//! member asks the others for their term and the end of their log. Until its own log is as up to
//! date as the best of these logs, it does not become a candidate and refuses its vote to
//! candidates with a worse log. It never votes in a term that another member had already reached.
//!
//! ```text
//!  start --> ask every voter --> all have answered, or an election timeout --> log as good as theirs --> done
//!              (requests for votes wait)           (votes only for the best logs)
//! ```
//!
//! A leader that receives the query discards what the asking member had acknowledged, and
//! determines its progress again (`driver::acknowledged`). Once a leader's reply or a heartbeat
//! proves that committed entries are missing, this member votes only for candidates that have them,
//! no matter how long the others do not reply.
//!
//! Owns:       the replies of the others; vote requests that arrived too early; which entries are
//!             missing.
//! Uses:       heartbeat responses without a term to carry queries and replies. Members running Go
//!             etcd drop or ignore them; this member waits for their reply for one election timeout
//!             at most.
//! Never:      reports entries as missing that were never committed.
//! Invariants: unless other members have lost data too, this member votes only for candidates that
//!             have every entry committed with its help before it started.
//! Source:     raft thesis 3.8 (persisted state), 3.6.3 (leader completeness); docs/decisions/0039.

use super::*;
use crate::admit;
use proto::raftpb::MessageType;

/// First bytes of a message's context, if the message is a query about logs or a reply to one.
/// A leader of etcd 3.7 takes the first eight bytes for the number of reads that the sender
/// confirms, so they must be zero.
const LOG_QUERY: &[u8; 16] = b"\0\0\0\0\0\0\0\0log end?";
const LOG_REPLY: &[u8; 16] = b"\0\0\0\0\0\0\0\0log end:";
/// Limit for the number of members whose replies are kept; larger than any real cluster.
const MEMBERS_MAX: usize = 64;
const SKIPPED_TERMS_MAX: u64 = 10_000;

/// The position of a log's last entry. Positions are ordered as raft compares the logs of
/// candidates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LogEnd {
    pub(super) term: Term,
    pub(super) index: LogIndex,
}

impl LogEnd {
    /// Takes the numbers from a message or from raft-rs.
    pub(super) fn new(term: u64, index: u64) -> Self {
        Self { term: Term(term), index: LogIndex(index) }
    }
}

/// The reply of another member.
struct LogReply {
    /// The other member's term and the end of its log when it first replied, or lower values if its
    /// log was truncated since then. The other member had all entries up to this position before
    /// this member started.
    term: Term,
    end: LogEnd,
    /// The tick at which the last message of the other member arrived.
    heard: usize,
}

/// Committed entries that this member had acknowledged but does not have.
struct Missing {
    /// The member that reported the missing entries.
    from: u64,
    /// The last missing entry. If a heartbeat reported it, its exact term is unknown and this is a
    /// lower bound.
    end: LogEnd,
    /// The term of the leader, if a heartbeat since the last tick has shown that the leader still
    /// relies on acknowledgements from before this member's restart.
    shown_in: Option<Term>,
    /// Ticks since the entries were found missing, or since the last attempt to depose a leader
    /// that relies on the old acknowledgements.
    ticks: usize,
}

/// What to do with a vote request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    /// Let raft decide.
    LetRaftDecide,
    /// Keep the request until all members have replied to the query about logs.
    Wait,
    /// Refuse the request, because another member has a better log.
    Refuse,
}

/// The queries about logs and the replies to them, for one process run of a member.
pub(super) struct StartupCheck {
    /// Random ID of this process run. It distinguishes replies to this run's queries from late
    /// replies to an earlier run.
    run_id: [u8; 8],
    /// Number of ticks to wait for members that do not reply to the query.
    timeout: usize,
    ticks: usize,
    /// Index of the entry that must be applied before this member knows the configuration.
    members_from: LogIndex,
    has_asked: bool,
    is_over: bool,
    /// Whether this member must stay passive, because it may not belong to this cluster.
    is_passive: bool,
    replies: BTreeMap<u64, LogReply>,
    /// Voters that are known only from the replies of other members.
    reported_voters: BTreeSet<u64>,
    /// The last vote request of each candidate, if it arrived before this member could decide about
    /// it.
    early_requests: BTreeMap<u64, eraftpb::Message>,
    missing: Option<Missing>,
    /// The end of a corrupt log that this member discarded. Kept until the new log reaches that
    /// position.
    given_up: Option<LogEnd>,
    /// A lower bound for the log of any leader, known from before the start.
    expected: LogEnd,
    skips_terms_when_admitted: bool,
}

impl StartupCheck {
    /// Starts the check. This member knows the configuration once the entry at `members_from` is
    /// applied.
    pub(super) fn new(options: &Options, members_from: LogIndex) -> Self {
        let run_id = crate::jitter::mix(options.seed ^ options.id.0.rotate_left(32));
        Self {
            run_id: run_id.to_be_bytes(),
            timeout: options.election_ticks,
            ticks: 0,
            members_from,
            has_asked: false,
            is_over: false,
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

    /// The end of the best log among the members heard from recently. Other members are ignored,
    /// because they may never return.
    fn best(&self) -> LogEnd {
        let is_there = |response: &&LogReply| response.heard + 2 * self.timeout >= self.ticks;
        self.replies
            .values()
            .filter(is_there)
            .map(|response| response.end)
            .max()
            .unwrap_or_default()
    }

    /// The highest term in which this member may have voted before it was started.
    fn last_term(&self) -> Term {
        self.replies.values().map(|response| response.term).max().unwrap_or_default()
    }

    fn note(&mut self, from: u64, term: Term, end: LogEnd) {
        if self.replies.len() >= MEMBERS_MAX && !self.replies.contains_key(&from) {
            return;
        }
        let heard = self.ticks;
        let response = self.replies.entry(from).or_insert(LogReply { term, end, heard });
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
        let StartupCheck { is_over, missing, given_up, expected, .. } = &self.startup_check;
        *is_over && missing.is_none() && given_up.is_none() && self.log_end() >= *expected
    }

    /// Tells a member that has just started that this entry is committed. It helps to elect nobody
    /// who lacks it.
    pub fn expect_entry(&mut self, (term, index): (Term, LogIndex)) {
        self.startup_check.expected = LogEnd { term, index };
    }

    /// Raises the term of a member that has just started by a random amount. If a majority with old
    /// data used a term a second time, raft would take its entries for those of the first time.
    pub fn skip_terms(&mut self) {
        // Term 1 marks a restored member that is not admitted yet.
        if self.term().0 > 1 {
            self.raise_term();
        } else {
            self.startup_check.skips_terms_when_admitted = true;
        }
    }

    fn raise_term(&mut self) {
        let count = u64::from_be_bytes(self.startup_check.run_id) % SKIPPED_TERMS_MAX;
        self.node.raft.become_follower(self.term().0 + 1 + count, raft::INVALID_ID);
    }

    /// Tells a member that has just started that it once had a log up to this entry, in a cluster
    /// of `voters`. It votes as if it still had that log.
    pub fn recall_log(&mut self, term: Term, index: LogIndex, voters: &[u64]) {
        self.startup_check.given_up = Some(LogEnd { term, index });
        self.startup_check.reported_voters.extend(voters.iter().take(MEMBERS_MAX));
    }

    /// Whether this member may become a candidate: its log is up to date, and it cannot already
    /// have voted in the next term.
    pub(super) fn may_become_candidate(&self) -> bool {
        self.has_complete_log()
            && !self.is_passive()
            && self.term() >= self.startup_check.last_term()
    }

    /// Makes this member ignore all messages and send none until [`Input::Admitted`]. Its data may
    /// come from another cluster history, which the log alone does not show.
    pub fn become_passive(&mut self) {
        self.startup_check.is_passive = true;
    }

    pub(super) fn become_active(&mut self) {
        self.startup_check.is_passive = false;
        if std::mem::take(&mut self.startup_check.skips_terms_when_admitted) {
            self.raise_term();
        }
    }

    pub(super) fn is_passive(&self) -> bool {
        self.startup_check.is_passive
    }

    pub(super) fn log_end(&self) -> LogEnd {
        let log = &self.node.raft.raft_log;
        LogEnd::new(log.last_term(), log.last_index())
    }

    /// All known voters except this member; `None` while the configuration is unknown.
    fn other_voters(&self) -> Option<BTreeSet<u64>> {
        let voters = self.node.raft.prs().conf().voters().ids();
        let knows_none = voters.is_empty() && self.startup_check.reported_voters.is_empty();
        if knows_none || self.apply.applied() < self.startup_check.members_from {
            return None;
        }
        let known = voters.iter().chain(self.startup_check.reported_voters.iter().copied());
        Some(known.filter(|&id| id != self.id.0).collect())
    }

    /// Counts a tick, and repeats the query until the check is finished.
    pub(super) fn tick_startup_check(&mut self) {
        self.startup_check.ticks += 1;
        self.startup_check.has_asked = false;
        self.run_startup_check();
        if self.is_passive() {
            return;
        }
        self.depose_leader_if_outdated();
        // This member must not vote or become a candidate in a term that the other members had
        // already reached before it was started.
        let last_term = self.startup_check.last_term();
        let raft = &mut self.node.raft;
        let has_no_leader = raft.leader_id == raft::INVALID_ID;
        if self.startup_check.is_over && has_no_leader && Term(raft.term) < last_term {
            raft.become_follower(last_term.0, raft::INVALID_ID);
        }
    }

    /// Sends the query about logs if necessary, and ends the check when the replies allow it.
    pub(super) fn run_startup_check(&mut self) {
        self.report_regained();
        if self.startup_check.is_over {
            return;
        }
        let has_enough_replies = self.has_enough_replies();
        if has_enough_replies && (self.leads() || self.log_end() >= self.startup_check.best()) {
            self.startup_check.is_over = true;
            self.lead_if_asked();
        } else if !self.startup_check.has_asked
            && let Some(others) = self.other_voters()
        {
            self.startup_check.has_asked = true;
            let queries = others.into_iter().take(MEMBERS_MAX).map(|to| self.log_query(to));
            let queries = queries.collect();
            self.effects.push(Effect::Send(queries));
        }
        if has_enough_replies {
            for request in std::mem::take(&mut self.startup_check.early_requests).into_values() {
                self.receive_vote_request(request);
            }
        }
    }

    /// Whether all voters have replied, or the time to wait for the others has passed.
    fn has_enough_replies(&self) -> bool {
        let has_responded = |id: &u64| self.startup_check.replies.contains_key(id);
        self.startup_check.ticks >= self.startup_check.timeout
            || self.other_voters().is_some_and(|others| others.iter().all(has_responded))
    }

    fn log_query(&self, to: u64) -> Message {
        let context = [&LOG_QUERY[..], &self.startup_check.run_id].concat().into();
        Message { context, ..self.log_end_message(to) }
    }

    /// A message that carries the end of this member's log and that raft ignores.
    fn log_end_message(&self, to: u64) -> Message {
        let end = self.log_end();
        Message {
            message_type: MessageType::HeartbeatResp,
            from: self.id.0,
            to,
            log_term: end.term.0,
            index: end.index.0,
            reject_hint: self.node.raft.term,
            ..Message::default()
        }
    }

    /// Handles a query about logs or a reply to one; returns false for any other message.
    pub(super) fn take_log_query(&mut self, message: &Message) -> bool {
        let is_log_end_message =
            message.message_type == MessageType::HeartbeatResp && message.term == 0;
        let Some((kind, rest)) = message.context.split_first_chunk::<16>() else { return false };
        let Some((run_id, voters)) = rest.split_first_chunk::<8>() else { return false };
        if !is_log_end_message || !admit::is_addressed(self.id.0, message) {
            return false;
        }
        match kind {
            LOG_QUERY => self.respond(message, *run_id),
            LOG_REPLY if *run_id == self.startup_check.run_id => self.take_reply(message, voters),
            _ => {}
        }
        true
    }

    fn respond(&mut self, log_query: &Message, run_id: [u8; 8]) {
        // Do not report a better log if this member cannot become leader: the asking member would
        // wait for it forever. During a replay, it is not yet known whether this member can lead.
        let asked_from = LogEnd::new(log_query.log_term, log_query.index);
        let cannot_lead = self.other_voters().is_some() && !self.node.raft.promotable();
        if cannot_lead && self.log_end() > asked_from {
            return;
        }
        let to = log_query.from;
        let acknowledged = self.forget_acknowledgements(to, run_id, asked_from.index);
        let voters: BTreeSet<u64> = self.node.raft.prs().conf().voters().ids().iter().collect();
        let mut context = [&LOG_REPLY[..], &run_id, &acknowledged.term.0.to_be_bytes()].concat();
        context.extend(voters.into_iter().take(MEMBERS_MAX).flat_map(u64::to_be_bytes));
        let commit = acknowledged.index.0;
        let response = Message { commit, context: context.into(), ..self.log_end_message(to) };
        self.effects.push(Effect::Send(vec![response]));
    }

    fn take_reply(&mut self, message: &Message, content: &[u8]) {
        let mut numbers = content.as_chunks::<8>().0.iter().map(|bytes| u64::from_be_bytes(*bytes));
        let acknowledged = LogEnd::new(numbers.next().unwrap_or(0), message.commit);
        self.startup_check.reported_voters.extend(numbers.filter(|&id| id != 0).take(MEMBERS_MAX));
        while self.startup_check.reported_voters.len() > MEMBERS_MAX {
            self.startup_check.reported_voters.pop_last();
        }
        let end = LogEnd::new(message.log_term, message.index);
        self.startup_check.note(message.from, Term(message.reject_hint), end);
        self.record_missing(message.from, acknowledged, None);
        self.run_startup_check();
    }

    /// Records that this member had acknowledged the committed entry at `end`, if its log no longer
    /// contains that entry.
    pub(super) fn record_missing(&mut self, from: u64, end: LogEnd, shown_in: Option<Term>) {
        if self.log_end() >= end {
            return;
        }
        let before = self.startup_check.missing.take();
        let known = before.as_ref().map_or(LogIndex(0), |missing| missing.end.index);
        let ticks = before.as_ref().map_or(0, |missing| missing.ticks);
        self.startup_check.missing = Some(match before {
            // A heartbeat does not contain the exact term of the missing entry, so the earlier
            // record is kept.
            Some(missing) if shown_in.is_some() && end.index <= known => {
                Missing { shown_in, ..missing }
            }
            _ => Missing { from, end, shown_in, ticks },
        });
        if end.index > known {
            let first = end.index.min(self.log_end().index.next());
            self.effects.push(Effect::LostEntries { first, last: end.index });
        }
    }

    /// Reports the missing entries as received again once the log contains them.
    fn report_regained(&mut self) {
        let own = self.log_end();
        let missing = self.startup_check.missing.take_if(|missing| missing.end <= own);
        let given_up = self.startup_check.given_up.take_if(|end| *end <= own);
        if let Some(end) = given_up.or(missing.map(|missing| missing.end)) {
            self.effects.push(Effect::RegainedEntries { last: end.index });
        }
    }

    /// Passes a vote request to raft, keeps it until this member can decide about it, or changes it
    /// so that raft refuses it.
    pub(super) fn receive_vote_request(&mut self, mut request: eraftpb::Message) {
        let (candidate, end) = (request.from, LogEnd::new(request.log_term, request.index));
        self.ask_if_unknown(candidate);
        match self.verdict(&request, end) {
            Verdict::LetRaftDecide => {}
            Verdict::Wait => {
                if self.startup_check.early_requests.len() < MEMBERS_MAX {
                    self.startup_check.early_requests.insert(candidate, request);
                }
                return;
            }
            // raft-rs grants its vote to any log that is not worse than its own, so the request is
            // changed to claim an empty log. If this member's own log is empty, that does not work,
            // and the request is dropped.
            Verdict::Refuse if self.log_end() == LogEnd::default() => return,
            Verdict::Refuse => (request.log_term, request.index) = (0, 0),
        }
        self.deliver(request);
        self.campaign_instead_of(candidate, end);
    }

    /// Restarts the check with an unknown candidate if no other member has replied. This member's
    /// data may be so old that all the members it knows have been replaced.
    fn ask_if_unknown(&mut self, candidate: u64) {
        let is_unknown =
            |known: BTreeSet<u64>| known.len() < MEMBERS_MAX && !known.contains(&candidate);
        let is_alone = self.startup_check.replies.is_empty() && self.seen.leader.is_none();
        if is_alone && self.other_voters().is_some_and(is_unknown) {
            let check = &mut self.startup_check;
            check.reported_voters.insert(candidate);
            (check.ticks, check.has_asked, check.is_over) = (0, false, false);
        }
    }

    fn verdict(&self, request: &eraftpb::Message, end: LogEnd) -> Verdict {
        let startup_check = &self.startup_check;
        let raft = &self.node.raft;
        let is_repeated = raft.term == request.term && raft.vote == request.from;
        if is_repeated || self.leads() {
            return Verdict::LetRaftDecide;
        }
        if end < startup_check.expected.max(startup_check.given_up.unwrap_or_default()) {
            return Verdict::Refuse;
        }
        if let Some(missing) = &startup_check.missing
            && missing.from != request.from
            && end < missing.end
        {
            return Verdict::Refuse;
        }
        if !startup_check.is_over && !self.has_enough_replies() {
            return Verdict::Wait;
        }
        let is_worse = !startup_check.is_over && end < startup_check.best();
        if is_worse || Term(request.term) <= startup_check.last_term() {
            return Verdict::Refuse;
        }
        Verdict::LetRaftDecide
    }

    /// Makes a leader that does not understand queries about logs step down, by moving to the next
    /// term. The leader elected after that determines this member's progress anew.
    fn depose_leader_if_outdated(&mut self) {
        let Some(missing) = &mut self.startup_check.missing else { return };
        missing.ticks += 1;
        // Such heartbeats stop once the leader discards the acknowledgements from before this
        // member's restart, even if resending the missing entries takes a long time.
        let Some(leads_in) = missing.shown_in.take() else { return };
        if missing.ticks > self.startup_check.timeout && Term(self.node.raft.term) <= leads_in {
            missing.ticks = 0;
            self.node.raft.become_follower(leads_in.0 + 1, raft::INVALID_ID);
        }
    }
}
