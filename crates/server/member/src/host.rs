//! What the steps need from the driver that runs them.

use apply::{Applied, Machine};
use consensus::Effect;
use mvcc::History;
use proto::raftpb::Entry;

use crate::message::Message;

/// The environment that a member runs in.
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
    /// The log writes up to this number are finished.
    Synced(u64),
    /// An entry was applied, producing this result, this state and these rows.
    Applied(&'a Entry, &'a Applied, &'a Machine, &'a dyn History),
    /// A snapshot's state replaces the current one. Includes the notes from restoring it.
    Installed(&'a Machine, &'a [String]),
}
