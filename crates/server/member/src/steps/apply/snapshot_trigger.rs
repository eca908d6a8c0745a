//! Decides when a snapshot is due.

use types::{LogIndex, limits};

/// The log must grow by at least `log_bytes_max` divided by this number before its size alone makes
/// a raft snapshot due.
const LOG_PARTS: u64 = 8;
/// A raft snapshot writes the whole v2 tree. So the log may grow by this many times the size of the
/// last `.snap` file before its size makes the next snapshot due. [`LOG_PARTS`] and `log_bytes_max`
/// set the lower and upper limits for that growth.
const LOG_PER_TREE: u64 = 4;
/// The memory that an entry takes at a start, apart from its data.
const ENTRY_BYTES: u64 = 200;

/// Decides when to take the next raft snapshot, based on how much the log has grown since the last
/// snapshot.
#[derive(Default)]
pub(super) struct SnapshotTrigger {
    /// Number of applied entries between two snapshots.
    every: u64,
    /// Growth of the log in bytes after which a snapshot is due, however large the v2 tree is.
    log_bytes_max: u64,
    last: LogIndex,
    /// Size of the last `.snap` file that this member wrote.
    last_bytes: u64,
    is_running: bool,
    is_demanded: bool,
    /// The last known size of the log, and by how much it has grown since the last snapshot began.
    log_bytes: u64,
    grown_bytes: u64,
}

impl SnapshotTrigger {
    pub(super) fn new(every: u64, log_bytes_max: u64, last: LogIndex) -> Self {
        Self { every, log_bytes_max, last, ..Self::default() }
    }

    /// Returns whether a snapshot must begin, and if so records it as running. At startup, a member
    /// reads all entries since the last snapshot into memory. To limit that cost, a snapshot is due
    /// when enough entries or bytes have been added to the log.
    pub(super) fn begin(&mut self, applied: LogIndex, log_bytes: u64) -> bool {
        let since = applied.0.saturating_sub(self.last.0);
        // `--snapshot-count` cannot be 0. `max(1)` protects the division if `every` was set to 0 in
        // code.
        let is_due = since > self.every
            && is_worth_it(self.last_bytes, log_bytes, since / self.every.max(1));

        // Truncation shrinks the log, so only its increases are added up.
        self.grown_bytes += log_bytes.saturating_sub(self.log_bytes);
        self.log_bytes = log_bytes;

        // A snapshot writes the whole v2 tree, so a larger tree waits for more growth.
        let least = self.log_bytes_max / LOG_PARTS;
        let most = self.log_bytes_max;
        let is_large = self.grown_bytes > (LOG_PER_TREE * self.last_bytes).clamp(least, most);

        // Tiny entries take several times their size in memory.
        let is_long = since.saturating_mul(ENTRY_BYTES) > most;

        let begins = (is_due || is_large || is_long || self.is_demanded) && !self.is_running;
        if begins {
            self.is_running = true;
            self.is_demanded = false;
            self.grown_bytes = 0;
        }
        begins
    }

    /// Makes the next snapshot due, however few entries it covers.
    pub(super) fn demand(&mut self) {
        self.is_demanded = true;
    }

    /// Whether a demanded snapshot has not begun yet, because another snapshot was running.
    pub(super) fn is_demanded(&self) -> bool {
        self.is_demanded
    }

    pub(super) fn ended(&mut self, index: LogIndex, bytes: u64) {
        self.is_running = false;
        self.last_bytes = bytes;
        self.advance(index);
    }

    /// Records that a snapshot covers the log up to `index`, for example a snapshot received from
    /// the leader. Only later entries count towards the next snapshot.
    pub(super) fn advance(&mut self, index: LogIndex) {
        self.last = self.last.max(index);
    }
}

/// Whether the log has grown enough since the last snapshot to justify writing the whole v2 tree
/// again. A small tree is always worth writing. A large tree is written once the log is as large as
/// the tree, or after [`limits::SNAP_DELAY_MAX`] intervals of `--snapshot-count` entries. `times`
/// is the number of such intervals since the last snapshot (decision 0066).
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
        let mut trigger = SnapshotTrigger::new(10, 8_000, LogIndex(5));
        assert!(!trigger.begin(LogIndex(15), 0) && trigger.begin(LogIndex(16), 0));
        assert!(!trigger.begin(LogIndex(40), 0));
        trigger.advance(LogIndex(50));
        trigger.ended(LogIndex(16), 0);
        assert!(!trigger.begin(LogIndex(60), 0) && trigger.begin(LogIndex(61), 0));
    }

    #[test]
    fn the_log_bytes_between_snapshots_scale_with_the_v2_store_size() {
        for (tree_bytes, due_after) in [(0, 1_000), (500, 2_000), (1 << 20, 8_000)] {
            let mut trigger = SnapshotTrigger::new(10, 8_000, LogIndex(0));
            assert!(trigger.begin(LogIndex(1), 5_000));
            trigger.ended(LogIndex(1), tree_bytes);
            // The log was truncated in between.
            assert!(!trigger.begin(LogIndex(2), 100));
            assert!(!trigger.begin(LogIndex(3), 100 + due_after));
            assert!(trigger.begin(LogIndex(4), 101 + due_after));
        }
    }

    #[test]
    fn many_tiny_entries_make_a_snapshot_due_whatever_the_count_is() {
        let mut trigger = SnapshotTrigger::new(u64::MAX, 8_000, LogIndex(0));
        assert!(!trigger.begin(LogIndex(40), 0) && trigger.begin(LogIndex(41), 0));
    }

    #[test]
    fn snapshotting_a_large_v2_store_waits_for_equal_log_growth() {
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
