//! What the steps of a member (its parts in [`crate::steps`]) need from the code that runs them,
//! which is either the server's runtime or the simulation.

use apply::{Applied, Machine};
use consensus::Effect;
use mvcc::History;
use proto::raftpb::Entry;

use crate::message::Message;

/// The environment that runs a member's [steps](crate::steps) and delivers their messages: the
/// server's runtime, or the simulation.
pub trait Host: Send + Sync {
    /// Queues a message without waiting. Each step receives its messages in the order of sending.
    fn send(&self, message: Message);

    /// Returns the free memory in bytes, which limits the queues of watch streams. At 0, long
    /// queues drop events, and their watchers read them from history later.
    fn free_memory(&self) -> usize {
        usize::MAX
    }

    /// Shows the host what a step does, so that the simulation can check it.
    fn observe(&self, _: Observed<'_>) {}
}

/// Something that happens within a step.
#[derive(Clone, Copy)]
pub enum Observed<'a> {
    /// An effect of raft is about to be executed.
    Effect(&'a Effect),
    /// The log write with this sequence number is finished, and so are all earlier writes.
    Synced(u64),
    /// An entry was applied, producing this result, this state and these rows.
    Applied(&'a Entry, &'a Applied, &'a Machine, &'a dyn History),
    /// The state from a received snapshot replaces the current state. The strings are the messages
    /// for the operator that restoring the state has produced.
    Installed(&'a Machine, &'a [String]),
}
