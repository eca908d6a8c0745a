//! Changes to the messages that raft-rs has queued for the next `Ready`.
//!
//! Assumes that, between two `Ready`s, raft-rs does nothing to this queue but append to it, and
//! does not change queued messages (`batch_append` is off).

use bytes::Bytes;
use raft::eraftpb::{Message, MessageType};
use types::{LogIndex, NodeId};

use super::Node;
use crate::translate;

/// A position in raft-rs's queue of outgoing messages, used to find the messages that were queued
/// later. Valid until the next `Ready`.
#[derive(Clone, Copy)]
pub(crate) struct Mark(usize);

impl Node {
    /// The position of the next message that is queued.
    pub(crate) fn mark_outbox(&self) -> Mark {
        Mark(self.raw.raft.msgs.len())
    }

    /// Returns the index that this member acknowledges in its response to an append, or `None` if
    /// it rejected the append or did not respond. `mark` must have been taken right before raft
    /// processed the append. Assumes that an append causes at most one message, its response.
    pub(crate) fn acknowledged_since(&self, mark: Mark) -> Option<LogIndex> {
        let response = self.raw.raft.msgs.get(mark.0)?;
        (!response.reject).then_some(LogIndex(response.index))
    }

    /// Drops the messages that were queued after `mark`, as the network might.
    pub(crate) fn drop_messages_since(&mut self, mark: Mark) {
        self.raw.raft.msgs.truncate(mark.0);
    }

    /// Sends each follower a heartbeat that carries the bytes `context`, which the follower copies
    /// into its response. Assumes that `ping` queues only heartbeats, and that raft-rs has no
    /// pending read of its own, whose context this would overwrite.
    pub(crate) fn send_heartbeats(&mut self, context: &[u8]) {
        let Mark(first) = self.mark_outbox();
        self.raw.ping();
        for heartbeat in &mut self.raw.raft.msgs[first..] {
            heartbeat.context = Bytes::copy_from_slice(context);
        }
    }

    /// Responds to a follower's read request. Assumes that the queue keeps its order, so that the
    /// response follows the appends made before it.
    pub(crate) fn send_read_index(&mut self, to: NodeId, index: LogIndex, context: Bytes) {
        let response = Message {
            msg_type: MessageType::MsgReadIndexResp,
            from: self.raw.raft.id,
            to: to.0,
            term: self.term().0,
            index: index.0,
            entries: vec![translate::normal_entry(context)].into(),
            ..Message::default()
        };
        self.raw.raft.msgs.push(response);
    }
}
