//! Detects whether raft has missed its ticks, for example because the process was suspended. The
//! other members may have elected a new leader during such a delay, while this member still
//! believes that it leads. Without a delay, this member can trust its own view of its role.
//!
//! Owns:       the time of raft's last tick, and how often it was delayed.
//! Never:      sends requests to other members; `requests::renewals` asks them when the raft
//!             thread was delayed.
//! Invariants: after a delay, this member does not trust its role until other members have
//!             confirmed it.
//! Source:     etcd's `ensureLeadership` (its issue 15247).

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// If more than this many tick intervals pass without a tick, raft counts as delayed. By then the
/// other members may be about to elect a new leader.
const MISSED_TICKS_MAX: u32 = 3;

/// Detects that raft has missed its ticks, for example because the process was suspended. After
/// such a delay (a *stall*), this member may believe that it leads although it has been replaced.
#[derive(Debug)]
pub(crate) struct StallDetector {
    origin: Instant,
    last_ms: AtomicU64,
    /// How often raft was delayed.
    stalls: AtomicU64,
    /// The value of `stalls` when other members last confirmed the role of this member.
    confirmed: AtomicU64,
}

impl StallDetector {
    pub(crate) fn new(origin: Instant) -> Self {
        let zero = || AtomicU64::new(0);
        Self { origin, last_ms: zero(), stalls: zero(), confirmed: zero() }
    }

    /// Called by raft at every tick. Returns whether more than [`MISSED_TICKS_MAX`] tick intervals
    /// have passed without a tick.
    pub(crate) fn record_tick(&self, now: Instant, tick: Duration) -> bool {
        let now_ms = self.millis(now);
        let is_late = is_late(self.last_ms.load(Ordering::Acquire), now_ms, tick);

        // Count the delay before storing the time of this tick. In the other order, another thread
        // could see a recent tick and no counted delay, and wrongly trust that this member leads.
        if is_late {
            self.stalls.fetch_add(1, Ordering::AcqRel);
        }
        self.last_ms.store(now_ms, Ordering::Release);
        is_late
    }

    /// Records that raft is idle and skips the ticks up to `last` on purpose, so that those ticks
    /// do not count as a delay.
    pub(crate) fn excuse_until(&self, last: Instant) {
        self.last_ms.fetch_max(self.millis(last), Ordering::AcqRel);
    }

    /// Returns `None` if raft has had no delay since a quorum last confirmed this member as the
    /// leader. Otherwise returns the number of delays so far. The caller must then ask a quorum,
    /// and on success pass that number to [`StallDetector::confirm`].
    pub(crate) fn unconfirmed_stalls(&self, now: Instant, tick: Duration) -> Option<u64> {
        // A delay is counted only at the next tick, so a delay that still lasts is detected here.
        let is_silent = is_late(self.last_ms.load(Ordering::Acquire), self.millis(now), tick);

        // Read in the opposite order of `record_tick`. A thread that sees the time of a late tick
        // then also sees that its delay was counted.
        let stalls = self.stalls.load(Ordering::Acquire);
        let is_confirmed = self.confirmed.load(Ordering::Acquire) >= stalls;
        (is_silent || !is_confirmed).then_some(stalls)
    }

    /// Records that a quorum has confirmed this member as the leader. Pass the value that
    /// [`StallDetector::unconfirmed_stalls`] returned before the quorum was asked, so that any
    /// later delay still needs its own confirmation.
    pub(crate) fn confirm(&self, unconfirmed_stalls: u64) {
        self.confirmed.fetch_max(unconfirmed_stalls, Ordering::AcqRel);
    }

    fn millis(&self, now: Instant) -> u64 {
        let since = now.saturating_duration_since(self.origin);
        u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
    }
}

fn is_late(before_ms: u64, now_ms: u64, tick: Duration) -> bool {
    let allowed = u64::try_from((tick * MISSED_TICKS_MAX).as_millis()).unwrap_or(u64::MAX);
    now_ms.saturating_sub(before_ms) > allowed
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use super::*;

    const TICK: Duration = Duration::from_millis(100);

    #[test]
    fn a_long_gap_between_ticks_requires_reconfirming_the_raft_role() {
        let stall_detector = StallDetector::new(Instant::now());
        let at = |ms: u64| stall_detector.origin + Duration::from_millis(ms);
        assert!(!stall_detector.record_tick(at(100), TICK));
        assert_eq!(stall_detector.unconfirmed_stalls(at(400), TICK), None);
        assert_eq!(stall_detector.unconfirmed_stalls(at(401), TICK), Some(0), "silent now");
        assert!(stall_detector.record_tick(at(900), TICK));
        assert_eq!(
            stall_detector.unconfirmed_stalls(at(900), TICK),
            Some(1),
            "the thread runs again, but the role may \
            have changed meanwhile"
        );
        stall_detector.confirm(0);
        assert_eq!(stall_detector.unconfirmed_stalls(at(1_000), TICK), Some(1));
        stall_detector.confirm(1);
        assert_eq!(stall_detector.unconfirmed_stalls(at(1_000), TICK), None);
        assert!(stall_detector.record_tick(at(1_500), TICK));
        assert_eq!(stall_detector.unconfirmed_stalls(at(1_500), TICK), Some(2));
    }

    /// Neither thread waits for the other. The reader follows the writer through the detectors.
    #[test]
    fn a_stall_is_seen_while_the_late_tick_is_being_recorded() {
        let origin = Instant::now();
        let late = origin + 100 * TICK;
        let detectors: Vec<_> = (0..1_000_000).map(|_| StallDetector::new(origin)).collect();
        let current = AtomicUsize::new(0);

        std::thread::scope(|scope| {
            scope.spawn(|| {
                for detector in &detectors {
                    detector.record_tick(late, TICK);
                    current.fetch_add(1, Ordering::Relaxed);
                }
            });
            while let Some(detector) = detectors.get(current.load(Ordering::Relaxed)) {
                assert!(detector.unconfirmed_stalls(late, TICK).is_some(), "the role is trusted");
            }
        });
    }
}
