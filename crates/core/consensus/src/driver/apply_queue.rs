//! The committed entries on their way to the caller.
//!
//! Invariants: each entry is released once, and stays within a window above the applied index.

use super::*;
use types::limits;

/// Committed entries that wait until they fit into the window above the applied index.
pub(super) struct ApplyQueue {
    entries: VecDeque<Entry>,
    applied: u64,
    released: u64,
    /// The last index that raft has passed on as both committed and durable on this member.
    durable: u64,
    /// The last entry that was queued before it was written, and the number of its write.
    unwritten: (u64, u64),
    /// Indexes of the configuration changes that were passed to the caller for applying, and that
    /// the caller has not accepted or refused yet.
    unanswered: BTreeSet<u64>,
}

impl ApplyQueue {
    /// Creates an empty queue for the entries after index `applied`.
    pub(super) fn new(applied: u64) -> Self {
        let (entries, unanswered, unwritten) = Default::default();
        Self { entries, applied, released: applied, durable: applied, unwritten, unanswered }
    }

    /// Queues a committed entry that is durable on this member, unless it was queued before.
    pub(super) fn queue(&mut self, entry: Entry) {
        self.durable = entry.index;
        if entry.index > self.unwritten.0 {
            self.entries.push_back(entry);
        }
    }

    /// Whether all entries before `index` were queued, and no others.
    pub(super) fn is_next(&self, index: u64) -> bool {
        index == self.durable.max(self.unwritten.0) + 1
    }

    /// Queues committed entries that the write with this number will make durable.
    pub(super) fn queue_unwritten(&mut self, number: u64, entries: &[Entry]) {
        self.entries.extend(entries.iter().cloned());
        self.unwritten = (entries.last().map_or(self.unwritten.0, |last| last.index), number);
    }

    pub(super) fn last_unwritten_number(&self) -> u64 {
        self.unwritten.1
    }

    /// Last index that is both applied and durable on this member.
    pub(super) fn settled(&self) -> u64 {
        self.applied.min(self.durable)
    }

    /// Last index that the caller has applied.
    pub(super) fn applied(&self) -> u64 {
        self.applied
    }

    /// Drops the entries that wait to be applied, because a snapshot will replace them.
    pub(super) fn replace_by_snapshot(&mut self) {
        self.entries.clear();
    }

    /// Continues after a snapshot, which contains everything up to `index`.
    pub(super) fn jump_to(&mut self, index: u64) {
        self.applied = index;
        self.released = self.released.max(index);
        self.durable = self.durable.max(index);
        self.unanswered.retain(|&unanswered| unanswered > index);
    }

    /// Records that the caller has accepted or refused the configuration change at `index`; returns
    /// false when no such answer was expected.
    pub(super) fn answered(&mut self, index: u64) -> bool {
        self.unanswered.remove(&index)
    }

    /// Whether the caller still has to accept or refuse a configuration change.
    pub(super) fn awaits_answer(&self) -> bool {
        !self.unanswered.is_empty()
    }

    pub(super) fn advance(&mut self, index: u64) {
        assert!(
            index <= self.released,
            "applied {index}, but only entries up to {} were released",
            self.released
        );
        if let Some(&first) = self.unanswered.first() {
            assert!(
                index < first,
                "applied {index} before the configuration change at {first} \
                was answered"
            );
        }
        self.applied = index;
    }

    /// Removes and returns the entries that fit into the window above the applied index.
    pub(super) fn release(&mut self) -> Vec<Entry> {
        let window_end = self.applied + limits::APPLIED_LAG_MAX;
        let count = self.entries.partition_point(|entry| entry.index <= window_end);
        let released: Vec<Entry> = self.entries.drain(..count).collect();
        for entry in &released {
            self.released = entry.index;
            if entry.entry_type != raftpb::EntryType::Normal {
                self.unanswered.insert(entry.index);
            }
        }
        released
    }
}
