//! Messages from other members.
//!
//! Owns:       votes that are held back until they may be counted.
//! Uses:       `admit`, `translate`.
//! Never:      returns an error; unusable messages are dropped, as a network might do.
//! Invariants: a vote that could win an election is counted only when this member's log is durable.
//! Source:     raft-rs 0.7 `become_leader`, internals/raft-library.md 4 (traps 2 and 10).

use super::startup_check::LogEnd;
use super::*;
use crate::admit::{self, Local};
use raft::eraftpb::MessageType;

/// Limit for held votes, larger than any real cluster; further votes are dropped.
const HELD_VOTES_MAX: usize = 64;

impl Driver {
    pub(super) fn receive(&mut self, message: Message) {
        // While the record of a received snapshot is not durable, raft gets no messages.
        if self.snapshots.is_persisting() || self.take_log_query(&message) || self.is_passive() {
            return;
        }
        if !admit::admits(&self.local(), &message) {
            return self.learn_from_refused(&message);
        }
        if matches!(message.message_type, raftpb::MessageType::App | raftpb::MessageType::Snap)
            && (self.conflicts_with_committed(&message)
                || (!message.entries.is_empty() && self.is_apply_far_behind()))
        {
            return;
        }
        let Some(mut message) = translate::message_in(message) else { return };
        match message.get_msg_type() {
            MessageType::MsgPropose | MessageType::MsgTransferLeader => message.term = 0,
            // Only one snapshot is installed at a time, so a second one is dropped. If the snapshot
            // being installed turns out to be too old, the leader sends another one.
            MessageType::MsgSnapshot if self.snapshots.is_installing() => return,
            MessageType::MsgTimeoutNow if !self.may_campaign() => {
                if !self.may_become_candidate() && message.term == self.node.raft.term {
                    self.asked_to_lead = Some(Term(message.term));
                }
                return;
            }
            // Messages from a removed leader are dropped. Otherwise this member would follow it
            // again, and wait for its heartbeats.
            MessageType::MsgAppend | MessageType::MsgHeartbeat | MessageType::MsgSnapshot
                if self.last_removed == Some(message.from) =>
            {
                return;
            }
            MessageType::MsgRequestVoteResponse if !self.writes.is_log_durable() => {
                if self.held_votes.len() < HELD_VOTES_MAX {
                    self.held_votes.push(message);
                }
                return;
            }
            _ => {}
        }
        match message.get_msg_type() {
            MessageType::MsgTimeoutNow => {
                let term = message.term;
                self.deliver(message);
                if self.follows() && term == self.node.raft.term {
                    self.asked_to_lead = Some(Term(term));
                }
            }
            MessageType::MsgRequestVote | MessageType::MsgRequestPreVote => {
                self.receive_vote_request(message);
            }
            MessageType::MsgPropose => self.take_forwarded(message),
            MessageType::MsgAppend => self.receive_append(message),
            MessageType::MsgReadIndex => self.receive_read(message),
            MessageType::MsgHeartbeatResponse => self.receive_heartbeat_response(message),
            MessageType::MsgSnapshot => self.receive_snapshot(message),
            _ => self.deliver(message),
        }
    }

    /// Passes an append to raft. If the append only advances the commit index, the response is
    /// redundant and is dropped. A leader that is still waiting for an acknowledgement resends the
    /// append; that copy advances nothing, so it gets a response.
    fn receive_append(&mut self, message: eraftpb::Message) {
        let (is_empty, raft) = (message.entries.is_empty(), &self.node.raft);
        let (commit, queued) = (raft.raft_log.committed, raft.msgs.len());
        self.deliver(message);
        let RoleState::Follower { acknowledged } = &mut self.role else { return };
        let raft = &mut self.node.raft;
        let Some(response) = raft.msgs.get(queued).filter(|it| !it.reject) else { return };
        if LogIndex(response.index) > *acknowledged {
            *acknowledged = LogIndex(response.index);
        } else if is_empty && raft.raft_log.committed > commit {
            raft.msgs.truncate(queued);
        }
    }

    /// Checks whether a refused message proves that acknowledged entries are missing.
    fn learn_from_refused(&mut self, message: &Message) {
        let local = self.local();
        if message.message_type == raftpb::MessageType::Heartbeat
            && admit::is_addressed(local.id, message)
            && admit::shows_gap(&local, message)
        {
            let end = LogEnd::new(message.term, message.commit);
            self.record_missing(message.from, end, Some(Term(message.term)));
        }
    }

    /// Whether the leader's log differs from entries that this member knows to be committed. In
    /// that case the other members have lost these entries, and following the leader would destroy
    /// the last copy.
    fn conflicts_with_committed(&mut self, message: &Message) -> bool {
        let (raft, log) = (&self.node.raft, &self.node.raft.raft_log);
        let snapshot = message.snapshot.as_ref().map(|it| &it.metadata).filter(|it| it.index > 0);
        let anchor = std::iter::once(
            snapshot.map_or((message.index, message.log_term), |it| (it.index, it.term)),
        );
        let entries = message.entries.iter().map(|entry| (entry.index, entry.term));
        let differs = |&(index, term): &(u64, u64)| {
            match log.term(index) {
                // A compacted entry has no later term than the entries after it.
                Ok(0) | Err(_) => term > log.last_term(),
                Ok(own) => own != term,
            }
        };
        let committed = anchor.chain(entries).take_while(|&(index, _)| index <= log.committed);
        // A snapshot beyond the commit index shows a difference only through its term jumps.
        let excluded = snapshot.and_then(|_| {
            let term = Term(log.term(log.committed).ok()?);
            let jumps = types::TermJumps::decode(&message.context);
            jumps.excludes(LogIndex(log.committed), term).then_some(log.committed)
        });
        let first = committed.into_iter().find(differs).map(|it| it.0).or(excluded);
        let Some(first) = first.filter(|_| message.term >= raft.term) else { return false };
        self.effects.push(Effect::CommittedConflict {
            leader: NodeId(message.from),
            first: LogIndex(first),
            last: LogIndex(log.committed),
        });
        true
    }

    /// Becomes a candidate soon after refusing a vote to a candidate with a shorter log. If only
    /// these two voters are left, the one with the shorter log can never win, and both would wait
    /// for an election timeout.
    pub(super) fn campaign_instead_of(&mut self, candidate: u64, end: LogEnd) {
        let raft = &self.node.raft;
        let is_vacant = self.follows() && raft.leader_id == raft::INVALID_ID;
        let is_ahead = end < self.log_end();
        if is_vacant && is_ahead && self.pre_vote && raft.promotable() {
            self.campaign_in_turn(NodeId(candidate));
        }
    }

    /// Starts the election that the leader asked for earlier. The election could not start
    /// immediately in two cases: raft allows none while a committed configuration change is not
    /// applied, which is the normal case after the removal of a leader; and a member that was just
    /// started first waits for the other members' replies about their logs.
    pub(super) fn lead_if_asked(&mut self) {
        if !self.may_campaign() {
            return;
        }
        if self.asked_to_lead.take() == Some(self.term()) && self.follows() {
            let mut message = eraftpb::Message::default();
            message.set_msg_type(MessageType::MsgTimeoutNow);
            (message.from, message.to) = (self.node.raft.leader_id, self.id.0);
            message.term = self.node.raft.term;
            self.deliver(message);
        }
    }

    fn follows(&self) -> bool {
        self.node.raft.state == StateRole::Follower
    }

    /// Counts the held votes, now that the log is durable.
    pub(super) fn deliver_held_votes(&mut self) {
        if self.writes.is_log_durable() {
            for vote in std::mem::take(&mut self.held_votes) {
                self.deliver(vote);
            }
        }
    }

    pub(super) fn deliver(&mut self, message: eraftpb::Message) {
        // An error means that the sender is unknown or its proposal was refused. To the sender both
        // look like a lost message.
        let _ = self.node.step(message);
        self.observe();
    }

    fn local(&self) -> Local {
        Local {
            id: self.id.0,
            term: self.term(),
            last_index: LogIndex(self.node.raft.raft_log.last_index()),
            leads: self.leads(),
        }
    }
}
