//! Messages from other members.
//!
//! Owns:       votes that are held back until they may be counted.
//! Uses:       `admit`, `translate`.
//! Never:      returns an error; unusable messages are dropped, as a network might do.
//! Invariants: a vote that could win an election is counted only when this member's log is durable.
//! Source:     raft-rs 0.7 `become_leader`, internals/raft-library.md 4 (traps 2 and 10).

use super::*;
use crate::admit::{self, Local};
use raft::eraftpb::MessageType;

/// Limit for the votes that wait until this member's log is durable. It is larger than any real
/// cluster; further votes are dropped.
const HELD_VOTES_MAX: usize = 64;

impl Driver {
    /// Checks a message from the network, and passes it to its handler unless it must be dropped
    /// or held back.
    pub(super) fn receive(&mut self, message: Message) {
        // Drop all messages while the WAL record of a received snapshot is being written. `drain`
        // takes no `Ready` from raft during that time.
        if self.snapshots.is_persisting() {
            return;
        }

        // Queries about logs and their replies (`log_check`) are not meant for raft. A member that
        // was restored from a snapshot handles no other message until a peer has confirmed that the
        // restored member may take part; see `become_passive`.
        if self.receive_log_message(&message) || self.is_passive() {
            return;
        }

        // raft-rs trusts its peers, and panics on some messages that break its assumptions.
        if !admit::admits(&self.local(), &message) {
            return self.learn_from_refused(&message);
        }

        if matches!(message.message_type, raftpb::MessageType::App | raftpb::MessageType::Snap) {
            if self.conflicts_with_committed(&message) {
                return;
            }
            // Unapplied entries cannot be dropped from memory, so a follower that applies too
            // slowly ignores further entries. The leader sends them again, as after a lost message.
            if !message.entries.is_empty() && self.is_apply_far_behind() {
                return;
            }
        }

        // A proposal is dropped if it holds a malformed configuration change or a `ConfChangeV2`.
        let Some(mut message) = translate::message_in(message) else { return };
        match message.get_msg_type() {
            // These requests belong to no term, and raft-rs panics if it forwards a proposal that
            // has a term.
            MessageType::MsgPropose | MessageType::MsgTransferLeader => message.term = 0,
            // Only one snapshot is installed at a time, so a second one is dropped. If the snapshot
            // being installed turns out to be too old, the leader sends another one.
            MessageType::MsgSnapshot if self.snapshots.is_installing() => return,
            // The leader transfers its leadership to this member, but this member is not allowed to
            // start an election yet. If this member is still checking its log for lost entries
            // after a restart, remember the request, so that `lead_if_asked` starts the election
            // later.
            MessageType::MsgTimeoutNow if !self.may_campaign() => {
                if !self.may_become_candidate() && Term(message.term) == self.node.term() {
                    self.asked_to_lead = Some(Term(message.term));
                }
                return;
            }
            // Messages from a removed leader are dropped. Otherwise this member would follow it
            // again, and wait for its heartbeats.
            MessageType::MsgAppend | MessageType::MsgHeartbeat | MessageType::MsgSnapshot
                if self.last_removed == Some(NodeId(message.from)) =>
            {
                return;
            }
            // This vote could win the election, and raft-rs panics if a new leader's log is not
            // durable.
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
                let term = Term(message.term);
                self.deliver(message);
                // Raft starts no election while a committed configuration change is not applied.
                // Remember the request for `lead_if_asked`.
                if self.node.follows() && term == self.node.term() {
                    self.asked_to_lead = Some(term);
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

    /// Passes an append to raft, and avoids sending a response where possible: if the append has no
    /// entries and only advances the commit index, the response tells the leader nothing new, and
    /// is dropped. If the leader does need a response, because an earlier acknowledgement was lost,
    /// it sends the append again. The second append does not advance the commit index, so its
    /// response is sent.
    fn receive_append(&mut self, message: eraftpb::Message) {
        let is_empty = message.entries.is_empty();
        let commit = self.node.committed();
        let mark = self.node.mark_outbox();
        self.deliver(message);

        // A leader or a removed leader has no leader of its own, and tracks no acknowledgements.
        let RoleState::Follower { acknowledged } = &mut self.role else { return };
        // Raft rejected the append or did not respond. A rejection must always reach the leader.
        let Some(index) = self.node.acknowledged_since(mark) else { return };
        // Only a response that acknowledges nothing new may be dropped.
        if index > *acknowledged {
            *acknowledged = index;
        } else if is_empty && self.node.committed() > commit {
            self.node.drop_messages_since(mark);
        }
    }

    /// Checks whether a message that `admit` refused proves that this member has lost entries. A
    /// heartbeat's commit index never exceeds what the receiver has acknowledged, so a commit index
    /// beyond the end of this member's log proves a loss.
    fn learn_from_refused(&mut self, message: &Message) {
        let local = self.local();
        if message.message_type == raftpb::MessageType::Heartbeat
            && admit::is_addressed(local.id, message)
            && admit::shows_gap(&local, message)
        {
            let end = LogEnd::new(message.term, message.commit);
            self.record_missing(NodeId(message.from), end, Some(Term(message.term)));
        }
    }

    /// Whether the leader's log differs from entries that this member knows to be committed. In
    /// that case the other members have lost these entries, and following the leader would destroy
    /// the last copy.
    fn conflicts_with_committed(&mut self, message: &Message) -> bool {
        let node = &self.node;
        let last = self.node.committed();

        // The message reveals which term the leader's log has at the index of each appended entry,
        // and at one more position, `anchor`: the last entry that the snapshot covers, or the entry
        // before the appended entries.
        let metadata = message.snapshot.as_ref().map(|snapshot| &snapshot.metadata);
        let snapshot = metadata.filter(|metadata| metadata.index > 0);
        let anchor = match snapshot {
            Some(snapshot) => LogEnd::new(snapshot.term, snapshot.index),
            None => LogEnd::new(message.log_term, message.index),
        };
        let entries = message.entries.iter().map(|entry| LogEnd::new(entry.term, entry.index));

        // Compare only up to the commit index. A leader may overwrite any later entry.
        let differs = |theirs: &LogEnd| match node.term_at(theirs.index) {
            // `term_at` returns 0 for a compacted entry, whose term is unknown. But terms never
            // decrease along a log, so the logs certainly differ if the leader's entry at this
            // index has a later term than this member's last entry.
            Term(0) => theirs.term > node.log_end().term,
            own => own != theirs.term,
        };
        let mut committed =
            std::iter::once(anchor).chain(entries).take_while(|theirs| theirs.index <= last);
        // A snapshot beyond the commit index has no entry to compare. But its message lists the
        // indexes at which the leader's log skips terms. If that log jumps from term 3 to term 9
        // at index 50, for example, it cannot contain this member's entry 60 of term 4.
        let is_excluded = snapshot.is_some()
            && types::TermJumps::decode(&message.context).excludes(last, node.term_at(last));
        let first = committed.find(differs).map(|theirs| theirs.index);
        let Some(first) = first.or(is_excluded.then_some(last)) else { return false };

        // The log of a deposed leader may differ without any loss, and raft ignores its messages.
        if Term(message.term) < node.term() {
            return false;
        }

        self.effects.push(Effect::CommittedConflict { leader: NodeId(message.from), first, last });
        true
    }

    /// Starts an election early after refusing a vote to a candidate whose log is behind. If that
    /// candidate needs this member's vote, it can never win, and the cluster would have no leader
    /// until this member's election timeout.
    pub(super) fn campaign_instead_of(&mut self, candidate: NodeId, end: LogEnd) {
        let is_vacant = self.node.follows() && self.node.leader().is_none();
        let is_ahead = end < self.node.log_end();
        if is_vacant && is_ahead && self.pre_vote && self.node.is_voter() {
            self.campaign_in_turn(candidate);
        }
    }

    /// Starts the election that the leader asked for earlier. The election could not start
    /// immediately in two cases: raft allows none while a committed configuration change is not
    /// applied, which is the normal case after the removal of a leader; and after each start, a
    /// member must wait for the other members' replies about their logs.
    pub(super) fn lead_if_asked(&mut self) {
        if !self.may_campaign() {
            return;
        }

        // The leader's request is valid only in the term in which it was made. The original
        // `MsgTimeoutNow` was not kept, so build the same message again for raft.
        // `take` clears the request even if it is outdated, so it is tried at most once.
        if self.asked_to_lead.take() == Some(self.node.term()) && self.node.follows() {
            let mut message = eraftpb::Message::default();
            message.set_msg_type(MessageType::MsgTimeoutNow);
            // This member may have forgotten its leader within the term. The sender is then 0,
            // which does no harm, because raft-rs starts the election whoever the sender is.
            message.from = self.node.leader().unwrap_or_default().0;
            message.to = self.id.0;
            message.term = self.node.term().0;
            self.deliver(message);
        }
    }

    /// Passes raft the votes that were held back while the log was being written, if the log is
    /// durable by now.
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
            term: self.node.term(),
            last_index: self.node.last_index(),
            leads: self.node.leads(),
        }
    }
}
