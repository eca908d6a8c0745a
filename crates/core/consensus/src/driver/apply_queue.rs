//! The committed entries on their way to the caller.
//!
//! Invariants: each entry is released to the caller at most once, and only when its index is at
//!             most `APPLIED_LAG_MAX` above the applied index. That range is the *window*.

use super::*;
use types::limits;

/// Committed entries that wait to be passed to the caller for applying. An entry waits while its
/// index is more than `APPLIED_LAG_MAX` above the applied index.
pub(super) struct ApplyQueue {
    entries: VecDeque<Entry>,
    applied: LogIndex,
    /// Index of the last entry that was passed to the caller for applying.
    released: LogIndex,
    /// Indexes of the configuration changes that were passed to the caller for applying, and that
    /// the caller has not accepted or refused yet.
    outstanding: BTreeSet<LogIndex>,
}

impl ApplyQueue {
    /// Creates an empty queue for the entries after index `applied`.
    pub(super) fn new(applied: LogIndex) -> Self {
        Self { entries: VecDeque::new(), applied, released: applied, outstanding: BTreeSet::new() }
    }

    /// Queues a committed entry that is durable on this member.
    pub(super) fn queue(&mut self, entry: Entry) {
        self.entries.push_back(entry);
    }

    /// Last index that the caller has applied.
    pub(super) fn applied(&self) -> LogIndex {
        self.applied
    }

    /// Drops the entries that wait to be applied, because a snapshot will replace them.
    pub(super) fn replace_by_snapshot(&mut self) {
        self.entries.clear();
    }

    /// Continues after a snapshot, which contains everything up to `index`.
    pub(super) fn jump_to(&mut self, index: LogIndex) {
        self.applied = index;
        self.released = self.released.max(index);
        self.outstanding.retain(|&outstanding| outstanding > index);
    }

    /// Records that the caller has accepted or refused the configuration change at `index`. Returns
    /// false if no configuration change at `index` was waiting for the caller's decision.
    pub(super) fn responded(&mut self, index: LogIndex) -> bool {
        self.outstanding.remove(&index)
    }

    /// Whether the caller still has to accept or refuse a configuration change.
    pub(super) fn awaits_response(&self) -> bool {
        !self.outstanding.is_empty()
    }

    /// Records that the caller has applied all entries up to and including `index`.
    pub(super) fn advance(&mut self, index: LogIndex) {
        assert!(
            index <= self.released,
            "applied {index}, but only entries up to {} were released",
            self.released
        );
        if let Some(&first) = self.outstanding.first() {
            assert!(
                index < first,
                "applied {index} before the configuration change at {first} \
                was decided"
            );
        }

        self.applied = index;
    }

    /// Removes and returns the entries whose index is at most `APPLIED_LAG_MAX` above the applied
    /// index. The caller must apply them next.
    pub(super) fn release(&mut self) -> Vec<Entry> {
        let window_end = self.applied.0 + limits::APPLIED_LAG_MAX;
        let count = self.entries.partition_point(|entry| entry.index <= window_end);
        let released: Vec<Entry> = self.entries.drain(..count).collect();

        for entry in &released {
            self.released = self.released.next();
            assert_eq!(
                LogIndex(entry.index),
                self.released,
                "entries are applied once and in order"
            );
            // The caller must accept or refuse a configuration change before it reports the
            // change as applied.
            if entry.entry_type != raftpb::EntryType::Normal {
                self.outstanding.insert(self.released);
            }
        }

        released
    }

    pub(super) fn check_invariants(&self, committed: LogIndex) {
        assert!(self.applied <= self.released);
        assert!(self.released <= committed, "entry {} is not committed", self.released);
        assert!(self.released.0 - self.applied.0 <= limits::APPLIED_LAG_MAX);
        assert!(self.outstanding.iter().all(|index| *index > self.applied));
    }
}
