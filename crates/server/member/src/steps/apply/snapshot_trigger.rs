//! Decides when a snapshot is due.

use types::{LogIndex, limits};

/// What is known about the last snapshot.
#[derive(Default)]
pub(super) struct SnapshotTrigger {
    /// Number of applied entries between two snapshots.
    every: u64,
    /// Size of the log in memory above which a snapshot is due earlier.
    log_bytes_max: u64,
    last: LogIndex,
    /// Size of the last `.snap` file that this member wrote.
    last_bytes: u64,
    is_running: bool,
    is_demanded: bool,
    /// The smallest size that the log in memory has had since the last snapshot began.
    least_log_bytes: u64,
}

impl SnapshotTrigger {
    pub(super) fn new(every: u64, log_bytes_max: u64, last: LogIndex) -> Self {
        Self { every, log_bytes_max, last, ..Self::default() }
    }

    /// Returns whether a snapshot must begin: none is running, and enough entries were applied or
    /// the log in memory has grown too large.
    pub(super) fn begin(&mut self, applied: LogIndex, log_bytes: u64) -> bool {
        let since = applied.0.saturating_sub(self.last.0);
        let is_due = since > self.every
            && is_worth_it(self.last_bytes, log_bytes, since / self.every.max(1));
        // A snapshot may be unable to shrink the log for a while, for example because a follower
        // needs the entries. So another snapshot starts only when the log has grown further.
        self.least_log_bytes = self.least_log_bytes.min(log_bytes);
        let is_large = log_bytes > self.log_bytes_max
            && log_bytes - self.least_log_bytes > self.log_bytes_max / 4;
        let begins = (is_due || is_large || self.is_demanded) && !self.is_running;
        if begins {
            (self.is_running, self.is_demanded, self.least_log_bytes) = (true, false, log_bytes);
        }
        begins
    }

    /// Makes the next snapshot due, however few entries it covers.
    pub(super) fn demand(&mut self) {
        self.is_demanded = true;
    }

    pub(super) fn ended(&mut self, index: LogIndex, bytes: u64) {
        (self.is_running, self.last_bytes) = (false, bytes);
        self.advance(index);
    }

    /// Counts the entries from `index` on, as after an installed snapshot.
    pub(super) fn advance(&mut self, index: LogIndex) {
        self.last = self.last.max(index);
    }
}

/// Whether the log has grown enough since the last snapshot to justify writing the whole v2 tree
/// again. For a large tree this is the case when the log is as large as the tree, or after `times`
/// times the usual number of entries (decision 0038).
fn is_worth_it(snap_bytes: u64, log_bytes: u64, times: u64) -> bool {
    snap_bytes <= limits::SNAP_LIGHT_BYTES
        || log_bytes >= snap_bytes
        || times >= limits::SNAP_DELAY_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_snapshot_runs_at_a_time() {
        let mut trigger = SnapshotTrigger::new(10, 1_000, LogIndex(5));
        assert!(!trigger.begin(LogIndex(15), 0) && trigger.begin(LogIndex(16), 0));
        assert!(!trigger.begin(LogIndex(40), 0));
        trigger.advance(LogIndex(50));
        trigger.ended(LogIndex(16), 0);
        assert!(!trigger.begin(LogIndex(60), 0) && trigger.begin(LogIndex(61), 0));
    }

    #[test]
    fn a_log_that_stays_large_must_grow_before_the_next_snapshot() {
        let large = 1_001;
        let mut trigger = SnapshotTrigger::new(10, 1_000, LogIndex(0));
        assert!(trigger.begin(LogIndex(1), large));
        trigger.ended(LogIndex(1), 0);
        assert!(!trigger.begin(LogIndex(2), large + 1) && trigger.begin(LogIndex(3), 2 * large));
    }

    #[test]
    fn large_trees_are_written_as_the_log_grows() {
        let large = 40 << 20;
        assert!(is_worth_it(limits::SNAP_LIGHT_BYTES, 0, 1), "small trees are written every time");
        assert!(!is_worth_it(large, large - 1, 1));
        assert!(is_worth_it(large, large, 1));
        assert!(
            is_worth_it(large, 0, limits::SNAP_DELAY_MAX),
            "but the write is not delayed \
            without limit"
        );
    }
}
