//! Passes client requests to raft: proposals, configuration changes and reads.
//!
//! Owns:       the queues of proposals, configuration changes and reads.
//! Uses:       `node`.
//! Never:      retries a proposal. The driver either reports that a proposal is certainly not in
//!             the log, or leaves it to the caller to find out the outcome.
//! Invariants: the requests of all `Input::Propose` between two calls of `Driver::drain` become one
//!             message, and so do those of all `Input::ReadIndex`.
//! Source:     internals/peer-protocol.md, internals/raft-library.md 3 and 4 (trap 6).

use super::*;
use crate::RejectReason;
use raft::eraftpb::MessageType;

/// Limit for the proposals between two calls of `Driver::drain`; further proposals are rejected.
const PROPOSALS_MAX: usize = 65_536;
/// Limit for the configuration changes that wait for an earlier change to be applied; further
/// changes are rejected.
const CONF_CHANGES_MAX: usize = 64;

/// A configuration change that is not proposed yet. A leader proposes a change only after the
/// previous change is applied.
pub(super) enum Change {
    /// A configuration change from a client of this member.
    Own(RequestId, ConfChange),
    /// A configuration change forwarded by another member.
    Forwarded(Box<eraftpb::Message>),
}

impl Driver {
    pub(super) fn queue_proposals(&mut self, mut requests: Vec<(RequestId, Bytes)>) {
        let room = PROPOSALS_MAX.saturating_sub(self.proposals.len()).min(requests.len());
        let refused = requests.split_off(room);
        self.proposals.append(&mut requests);
        self.reject_proposals(refused, RejectReason::TooMany);
    }

    /// Queues proposals that only a leader may make. They have the same limit as client proposals,
    /// but are counted separately.
    pub(super) fn queue_as_leader(&mut self, term: Term, mut requests: Vec<(RequestId, Bytes)>) {
        let leader = match &mut self.role {
            RoleState::Leader(leader) if term == self.seen.term => leader,
            // This member does not lead, or it leads in another term than the caller assumed.
            _ => return self.reject_proposals(requests, RejectReason::NotLeading),
        };

        let room = PROPOSALS_MAX.saturating_sub(leader.proposals.len()).min(requests.len());
        let refused = requests.split_off(room);
        leader.proposals.append(&mut requests);
        self.reject_proposals(refused, RejectReason::TooMany);
    }

    pub(super) fn queue_conf_change(&mut self, request: RequestId, change: ConfChange) {
        // The ID 0 stands for "no member", so such a change could not change anything.
        if change.node_id == 0 {
            self.reject(vec![request], RejectReason::Invalid);
        } else if self.conf_changes.len() >= CONF_CHANGES_MAX {
            self.reject(vec![request], RejectReason::TooMany);
        } else {
            self.conf_changes.push_back(Change::Own(request, change));
        }
    }

    pub(super) fn queue_reads(&mut self, requests: Vec<RequestId>) {
        let dropped = self.reads.push(requests);
        if !dropped.is_empty() {
            self.effects.push(Effect::ReadDropped { requests: dropped });
        }
    }

    pub(super) fn flush_proposals(&mut self) {
        let of_clients = std::mem::take(&mut self.proposals);
        if self.is_backlog_full() {
            self.reject_proposals(of_clients, RejectReason::TooMany);
        } else {
            self.propose_normal(of_clients);
        }

        // The limit on unapplied bytes (`is_backlog_full`) is meant to throttle clients, so the
        // leader's own proposals, such as lease revocations and checkpoints, are exempt. They are
        // still subject to raft-rs's limit on uncommitted bytes.
        if let RoleState::Leader(leader) = &mut self.role {
            let own = std::mem::take(&mut leader.proposals);
            self.propose_normal(own);
        }
    }

    fn propose_normal(&mut self, proposals: Vec<(RequestId, Bytes)>) {
        if !proposals.is_empty() {
            let entry = |(id, data)| (id, translate::normal_entry(data));
            let (requests, entries) = proposals.into_iter().map(entry).unzip();
            self.propose(requests, entries);
        }
    }

    /// Accepts a proposal forwarded by another member. Configuration changes wait in the same queue
    /// as those of this member.
    pub(super) fn take_forwarded(&mut self, message: eraftpb::Message) {
        let is_change =
            message.entries.iter().any(|entry| entry.entry_type != eraftpb::EntryType::EntryNormal);

        if !is_change {
            // While too many bytes wait to be applied, the proposal is dropped without a response.
            // Its sender cannot tell this from a message that the network lost.
            if !self.is_backlog_full() {
                self.pass_on(message);
            }
        } else if self.conf_changes.len() < CONF_CHANGES_MAX {
            // If the queue is full, the change is dropped without a response too.
            self.conf_changes.push_back(Change::Forwarded(Box::new(message)));
        }
    }

    /// Proposes the queued configuration changes. A leader waits until the previous change is
    /// applied, because raft-rs would otherwise silently replace the next change with an empty
    /// entry.
    pub(super) fn flush_conf_changes(&mut self) {
        while !(self.node.leads() && self.node.has_pending_conf_change()) {
            match self.conf_changes.pop_front() {
                None => return,
                Some(Change::Forwarded(message)) => self.pass_on(*message),
                Some(Change::Own(request, change)) => {
                    match translate::conf_change_entry(change.encode()) {
                        Some(entry) => self.propose(vec![request], vec![entry]),
                        // `None` means that the bytes do not decode. That is not expected, because
                        // they come straight from `encode`.
                        None => self.reject(vec![request], RejectReason::Invalid),
                    }
                }
            }
        }
    }

    fn propose(&mut self, requests: Vec<RequestId>, entries: Vec<eraftpb::Entry>) {
        if self.removed {
            return self.reject(requests, RejectReason::Removed);
        }
        if self.node.leader().is_none() {
            return self.reject(requests, RejectReason::NoLeader);
        }

        let mut message = eraftpb::Message::default();
        message.set_msg_type(MessageType::MsgPropose);
        message.from = self.id.0;
        message.entries = entries.into();

        // raft-rs returns the same error for every dropped proposal, so the reason is derived from
        // its state.
        let refusal = if self.is_transferring_leadership() {
            RejectReason::TransferringLeadership
        } else {
            RejectReason::Dropped
        };
        if self.node.step(message).is_err() {
            self.reject(requests, refusal);
        }
    }

    pub(super) fn reject_proposals(
        &mut self,
        proposals: Vec<(RequestId, Bytes)>,
        reason: RejectReason,
    ) {
        self.reject(proposals.into_iter().map(|(id, _)| id).collect(), reason);
    }

    fn reject(&mut self, requests: Vec<RequestId>, reason: RejectReason) {
        if !requests.is_empty() {
            self.effects.push(Effect::Rejected { requests, reason });
        }
    }

    /// Sends one read index request for the queued reads. Once per term, as soon as an entry of
    /// that term is committed, the request covers all pending reads, because the previous leader
    /// may have dropped them.
    pub(super) fn flush_reads(&mut self) {
        let can_respond = self.node.leader().is_some() && self.node.has_committed_in_term();
        let context = if can_respond && self.reads_term != self.node.term() {
            self.reads_term = self.node.term();
            self.reads.retry()
        } else {
            self.reads.start()
        };

        if let Some(context) = context {
            self.send_read(context);
        }
    }

    pub(super) fn send_read(&mut self, context: [u8; 8]) {
        let mut request = eraftpb::Message::default();
        request.set_msg_type(MessageType::MsgReadIndex);
        request.entries = vec![translate::normal_entry(context.to_vec().into())].into();
        request.from = self.id.0;

        self.receive_read(request);
    }

    pub(super) fn read_confirmed(&mut self, context: &[u8], index: LogIndex) {
        let requests = self.reads.respond(context);
        if !requests.is_empty() {
            self.effects.push(Effect::ReadReady { requests, index });
        }
    }
}
