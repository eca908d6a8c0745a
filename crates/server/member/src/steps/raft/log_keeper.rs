//! Decides when the log is truncated, after which a follower that is behind needs a snapshot.
//!
//! Never:      reads a clock.
//! Invariants: the entries after a follower's snapshot stay in the log during the transfer and for
//!             a fixed time after it, unless they take too much room. Otherwise the follower would
//!             need another snapshot, and under steady load would never catch up.
//! Source:     internals/peer-protocol.md: etcd does not truncate the log during a transfer and for
//!             30 s after it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use types::{LogIndex, NodeId, limits};

/// Timeout for creating and sending a snapshot to a follower. After this time the log may be
/// truncated, even if the leader never learns how the transfer ended.
const TRANSFER_MAX: Duration = Duration::from_secs(900);
/// With a large database, sending a snapshot is expensive, and the log could be truncated before a
/// follower has restarted or installed a snapshot. So the log is kept for a lagging follower as
/// long as the snapshot that the follower would need is more than this many times the size of the
/// log.
const SNAPSHOT_TO_LOG: u64 = 16;
/// When the size of a snapshot is compared with that of the log (see [`SNAPSHOT_TO_LOG`]), a log
/// below this size is treated as if it had this size. So a database of up to 256 MiB (16 times 16
/// MiB), which is quick to send, never delays a truncation.
const SMALL_LOG_BYTES: u64 = 16 << 20;

/// How much of the log is kept.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Retention {
    /// How long a follower may take to fetch the rest of the log after it has received a snapshot.
    pub(crate) catch_up: Duration,
    /// Not every snapshot truncates the log. A snapshot does so if more than this many entries were
    /// added since the last snapshot that did, as in etcd, or if the log is larger than `bytes`.
    /// The other snapshots only shorten the log replay at the next start.
    pub(crate) entries: u64,
    pub(crate) bytes: u64,
}

/// Delays a requested truncation of the log while followers still need the entries.
#[derive(Debug, Default)]
pub(crate) struct LogKeeper {
    retention: Retention,
    /// Index of the last snapshot that was allowed to truncate the log; at first, the applied index
    /// at startup.
    truncating_snapshot: LogIndex,
    /// Whether the last snapshot was saved before the log had exceeded a limit in [`Retention`].
    /// That snapshot must not truncate the log.
    is_early: bool,
    /// For each follower that gets a snapshot: the time until which the log is kept for it.
    needed: BTreeMap<NodeId, Instant>,
    /// The follower for which a snapshot is being created.
    waiting: Option<NodeId>,
    /// The index up to which the log will be truncated once no follower needs it.
    put_off: Option<LogIndex>,
}

impl LogKeeper {
    pub(crate) fn new(retention: Retention, snapshot: LogIndex) -> Self {
        Self { retention, truncating_snapshot: snapshot, ..Self::default() }
    }

    /// Records that a snapshot for this follower is being created.
    pub(crate) fn wanted(&mut self, to: NodeId, now: Instant) {
        self.waiting = Some(to);
        self.sending(to, now);
    }

    /// Records that the snapshot for a follower has been created.
    pub(crate) fn made(&mut self, now: Instant) {
        if let Some(to) = self.waiting.take() {
            self.sent(to, now);
        }
    }

    /// Records that a snapshot is being sent to this follower.
    pub(crate) fn sending(&mut self, to: NodeId, now: Instant) {
        self.needed.insert(to, now + TRANSFER_MAX);
    }

    /// Records that sending a snapshot to this follower has ended, with or without success.
    pub(crate) fn sent(&mut self, to: NodeId, now: Instant) {
        self.needed.insert(to, now + self.retention.catch_up);
    }

    /// Records that a snapshot was saved while the log had `log_bytes`.
    pub(crate) fn saved(&mut self, index: LogIndex, log_bytes: u64) {
        let entries = index.0.saturating_sub(self.truncating_snapshot.0);
        self.is_early = entries <= self.retention.entries && log_bytes <= self.retention.bytes;
        if !self.is_early {
            self.truncating_snapshot = index;
        }
    }

    /// Requests that the log be truncated up to this index as soon as no follower needs the
    /// entries. The request is ignored if the log had not exceeded a limit in [`Retention`] when
    /// the last snapshot was saved.
    pub(crate) fn put_off(&mut self, index: LogIndex) {
        if !self.is_early {
            self.put_off = self.put_off.max(Some(index));
        }
    }

    /// Returns the index up to which the log may be truncated now, if truncation was requested. If
    /// the log has grown too large (`log_bytes`), it is truncated even if a follower needs it.
    ///
    /// `snapshot_bytes` returns the size of the snapshot that a follower would need after a
    /// truncation up to an index, or 0 if none would need one.
    pub(crate) fn due(
        &mut self,
        now: Instant,
        log_bytes: u64,
        snapshot_bytes: impl FnOnce(LogIndex) -> u64,
    ) -> Option<LogIndex> {
        let index = self.put_off?;

        if log_bytes <= limits::RAFT_LOG_KEPT_MAX_BYTES {
            // A follower that gets a snapshot needs the entries after it. Without them it would
            // need another snapshot, and under steady load it would never catch up.
            self.needed.retain(|_, until| *until > now);
            if !self.needed.is_empty() {
                return None;
            }

            // A follower lacks these entries, and sending them is much cheaper than sending it the
            // database.
            if snapshot_bytes(index) > SNAPSHOT_TO_LOG * log_bytes.max(SMALL_LOG_BYTES) {
                return None;
            }
        }

        self.put_off.take()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CATCH_UP: Duration = Duration::from_secs(30);
    const RETENTION: Retention = Retention { catch_up: CATCH_UP, entries: 10, bytes: 1_000 };
    const BYTES_MAX: u64 = limits::RAFT_LOG_KEPT_MAX_BYTES;
    const INDEX: LogIndex = LogIndex(9);

    #[test]
    fn log_truncation_waits_for_followers_catching_up_from_a_snapshot() {
        let (mut keeper, start) = (LogKeeper::new(RETENTION, LogIndex(0)), Instant::now());
        let due = |keeper: &mut LogKeeper, at: Instant| keeper.due(at, 0, |_| 0);
        assert_eq!(due(&mut keeper, start), None);
        keeper.put_off(INDEX);
        assert_eq!(due(&mut keeper, start), Some(INDEX));
        assert_eq!(due(&mut keeper, start), None);

        keeper.wanted(NodeId(1), start);
        keeper.put_off(INDEX);
        assert_eq!(due(&mut keeper, start + TRANSFER_MAX / 2), None);
        keeper.made(start);
        keeper.sending(NodeId(1), start);
        keeper.sending(NodeId(2), start);
        keeper.sent(NodeId(2), start);
        assert_eq!(
            due(&mut keeper, start + CATCH_UP),
            None,
            "the other follower has not caught \
            up yet"
        );
        keeper.sent(NodeId(1), start);
        assert_eq!(due(&mut keeper, start + CATCH_UP), Some(INDEX));
    }

    #[test]
    fn a_snapshot_truncates_the_log_only_after_enough_entries_or_bytes() {
        let mut keeper = LogKeeper::new(RETENTION, LogIndex(5));
        for (index, bytes, truncates) in
            [(9, 0, false), (15, 1_000, false), (16, 0, true), (20, 0, false), (21, 1_001, true)]
        {
            keeper.saved(LogIndex(index), bytes);
            keeper.put_off(INDEX);
            assert_eq!(keeper.due(Instant::now(), bytes, |_| 0).is_some(), truncates, "{index}");
        }
    }

    #[test]
    fn the_log_is_kept_for_a_follower_whose_snapshot_would_be_much_larger() {
        for (log_mib, snapshot_mib, is_kept) in [
            (1, 256, false),
            (1, 257, true),
            (300, 16_000, true),
            (300, 4_000, false),
            (1_025, 99_000, false),
        ] {
            let mut keeper = LogKeeper::new(RETENTION, LogIndex(0));
            keeper.put_off(INDEX);
            let due = keeper.due(Instant::now(), log_mib << 20, |_| snapshot_mib << 20);
            assert_eq!(due.is_none(), is_kept, "{log_mib} and {snapshot_mib} MiB");
        }
    }

    #[test]
    fn an_oversized_log_is_truncated_even_during_a_snapshot_transfer() {
        let (mut keeper, start) = (LogKeeper::new(RETENTION, LogIndex(0)), Instant::now());
        keeper.sending(NodeId(1), start);
        keeper.put_off(INDEX);
        assert_eq!(keeper.due(start, BYTES_MAX, |_| 0), None);
        assert_eq!(keeper.due(start, BYTES_MAX + 1, |_| 0), Some(INDEX));
        keeper.put_off(INDEX);
        assert_eq!(keeper.due(start + TRANSFER_MAX, 0, |_| 0), Some(INDEX));
    }
}
