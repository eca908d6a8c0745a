//! Passes received messages to the member.

use proto::raftpb::{Message, MessageType};

use crate::api::{PeerApi, StepError};
use crate::stats::PeerStats;

/// Passes a message that was received on a stream to the member. The sender does not learn whether
/// the member accepted the message.
pub(crate) fn from_stream(api: &dyn PeerApi, stats: &PeerStats, message: Message) {
    stats.received_messages.add(1);
    stats.follower.responded(&message);

    if message.message_type == MessageType::Snap {
        // A snapshot message on a stream comes without its database, so the member could never
        // install the snapshot.
        stats.receive_failures.add(1);
        tracing::warn!("dropped a snapshot message that came without its database");
        return;
    }

    match api.raft_message(message) {
        Ok(()) => {}
        Err(StepError::Busy) => stats.dropped_incoming.add(1),
        Err(error) => {
            stats.receive_failures.add(1);
            tracing::debug!(%error, "failed to process a stream message");
        }
    }
}
