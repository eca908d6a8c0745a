//! Passes received messages to the node.

use proto::raftpb::{Message, MessageType};

use crate::api::{PeerApi, StepError};
use crate::counters::PeerCounters;

/// Passes a message that was received on a stream to the node. The sender does not learn whether
/// the node accepted the message.
pub(crate) fn from_stream(api: &dyn PeerApi, counters: &PeerCounters, message: Message) {
    counters.received_messages.add(1);
    counters.follower.answered(&message);
    if message.message_type == MessageType::Snap {
        // A snapshot message on a stream comes without its database, so the node could never
        // install the snapshot.
        counters.receive_failures.add(1);
        tracing::warn!("dropped a snapshot message that came without its database");
        return;
    }
    match api.raft_message(message) {
        Ok(()) => {}
        Err(StepError::Busy) => counters.dropped_incoming.add(1),
        Err(error) => {
            counters.receive_failures.add(1);
            tracing::debug!(%error, "message of a stream was not processed");
        }
    }
}
