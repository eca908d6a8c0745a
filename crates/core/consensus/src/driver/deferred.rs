//! Lets a follower apply entries that arrive as committed before it writes them. If a read has
//! fetched them, it writes them with its next entry.
//!
//! A quorum has such entries on its disks, so only the leader's bookkeeping waits for this write.
//!
//! Owns:       the write that was not passed to the caller yet.
//! Invariants: a write is deferred for at most [`DELAY_MAX`]; writes keep their order; nothing but
//!             the acknowledgement of its entries waits for a deferred write.
//! Source:     docs/decisions/0065.

use super::*;
use proto::raftpb::{EntryType, MessageType};

/// Longest time for which a write waits for the next one.
const DELAY_MAX: Duration = Duration::from_millis(5);
/// Limit for the entries that wait. More bytes cost more than a sync of their own.
const BYTES_MAX: usize = 64 * 1024;

#[derive(Default)]
pub(super) struct Deferred {
    /// The write, and when it is due.
    write: Option<(Effect, Duration)>,
    /// The highest index that a read of this member has had to wait for.
    read_index: u64,
}

impl Deferred {
    pub(super) fn deadline(&self) -> Option<Duration> {
        self.write.as_ref().map(|(_, until)| *until)
    }

    pub(super) fn note_read(&mut self, index: u64) {
        self.read_index = self.read_index.max(index);
    }
}

impl Driver {
    /// Passes a write to the caller together with the deferred one, or defers both.
    pub(super) fn persist(&mut self, mut write: Effect) {
        let Effect::Persist { number, entries, snapshot: None, then, .. } = &write else {
            self.end_deferral();
            return self.effects.push(write);
        };
        let is_read = self.is_read(entries);
        let applies_first =
            (is_read || entry_bytes(entries) < BYTES_MAX) && self.may_apply_first(entries, then);
        if applies_first {
            self.apply.queue_unwritten(*number, entries);
        }
        let mut until = self.now + DELAY_MAX;
        if let Some((earlier, due)) = self.deferred.write.take() {
            until = due;
            prepend(earlier, &mut write);
        }
        let is_small =
            matches!(&write, Effect::Persist { entries, .. } if entry_bytes(entries) < BYTES_MAX);
        if applies_first && is_read && is_small {
            self.deferred.write = Some((write, until));
        } else {
            self.effects.push(write);
        }
    }

    /// Whether the leader probably sent these entries because a read on this member needs them.
    fn is_read(&self, entries: &[Entry]) -> bool {
        self.reads.is_waiting()
            || entries.first().is_some_and(|first| first.index <= self.deferred.read_index)
    }

    fn may_apply_first(&self, entries: &[Entry], then: &[Message]) -> bool {
        let (Some(first), Some(last)) = (entries.first(), entries.last()) else { return false };
        last.index <= self.node.raft.raft_log.committed
            && self.apply.is_next(first.index)
            && self.delays.is_some()
            && !self.snapshots.is_installing()
            && self.writes.is_ballot_durable()
            && entries.iter().all(|entry| entry.entry_type == EntryType::Normal)
            && then.iter().all(is_acknowledgement)
    }

    /// Passes the deferred write to the caller.
    pub(super) fn end_deferral(&mut self) {
        self.effects.extend(self.deferred.write.take().map(|(write, _)| write));
    }

    pub(super) fn end_deferral_if_due(&mut self) {
        if self.deferred.deadline().is_some_and(|until| until <= self.now || self.is_stopping) {
            self.end_deferral();
        }
    }
}

/// Joins two writes. The later one overwrites no entry of the earlier one, which are committed.
fn prepend(earlier: Effect, later: &mut Effect) {
    if let Effect::Persist { entries: old, hard_state: old_state, then: answers, .. } = earlier
        && let Effect::Persist { entries, hard_state, must_sync, then, .. } = later
    {
        entries.splice(..0, old);
        (*hard_state, *must_sync) = (hard_state.or(old_state), true);
        if !then.iter().any(is_acknowledgement) {
            then.splice(..0, answers);
        }
    }
}

fn entry_bytes(entries: &[Entry]) -> usize {
    entries.iter().map(|entry| entry.data.len()).sum()
}

fn is_acknowledgement(message: &Message) -> bool {
    message.message_type == MessageType::AppResp && !message.reject
}
