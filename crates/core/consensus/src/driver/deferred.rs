//! Lets a follower apply entries that arrive as committed before it writes them. Under a steady
//! load, it writes them with its next entry.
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
pub(super) const DELAY_MAX: Duration = Duration::from_millis(50);
/// Limit for the entries that wait. More bytes cost more than a sync of their own.
const BYTES_MAX: usize = 64 * 1024;

#[derive(Default)]
pub(super) struct Deferred(Option<Held>);

/// One or more deferred log writes, merged into one.
struct Held {
    write: Effect,
    /// The number of the first write that was merged.
    first: u64,
    until: Duration,
}

impl Deferred {
    pub(super) fn deadline(&self) -> Option<Duration> {
        self.0.as_ref().map(|held| held.until)
    }

    /// Whether the write with this number is still deferred.
    pub(super) fn holds(&self, number: u64) -> bool {
        self.0.as_ref().is_some_and(|held| held.first <= number)
    }
}

impl Driver {
    /// Passes a write to the caller together with the deferred one, or defers both.
    pub(super) fn persist(&mut self, mut write: Effect) {
        let Effect::Persist { number, entries, snapshot: None, then, .. } = &write else {
            self.end_deferral();
            return self.effects.push(write);
        };
        let applies_first = self.may_apply_first(entries, then) && is_small(entries);
        if applies_first {
            self.apply.queue_unwritten(*number, entries);
        }
        let (mut first, mut until) = (*number, self.now + DELAY_MAX);
        if let Some(earlier) = self.deferred.0.take() {
            (first, until) = (earlier.first, earlier.until);
            prepend(earlier.write, &mut write);
        }
        if applies_first
            && self.pacing.is_steady()
            && matches!(&write, Effect::Persist { entries, .. } if is_small(entries))
        {
            self.deferred.0 = Some(Held { write, first, until });
        } else {
            self.effects.push(write);
        }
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
        self.effects.extend(self.deferred.0.take().map(|held| held.write));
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

fn is_small(entries: &[Entry]) -> bool {
    entries.iter().map(|entry| entry.data.len()).sum::<usize>() < BYTES_MAX
}

fn is_acknowledgement(message: &Message) -> bool {
    message.message_type == MessageType::AppResp && !message.reject
}
