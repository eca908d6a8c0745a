//! Decides when raft gets its ticks, and for which of them the step wakes.
//!
//! Never:      reads a clock.
//! Invariants: the ticks that a member catches up on after a delay never add up to an election
//!             timeout. So a member that was suspended first reads what its leader has sent.

use std::time::{Duration, Instant};

/// Maximum number of missed ticks that are delivered after a delay. If all missed ticks were
/// delivered, a follower would start an election before it has read the heartbeats that arrived
/// meanwhile.
const LATE_TICKS_MAX: u32 = 3;

/// Counts the ticks that are due to raft, including ticks that the `Raft` step has slept through.
pub(super) struct Ticker {
    length: Duration,
    next: Instant,
    /// Number of ticks, starting at `next`, that the step sleeps through.
    asleep_for: u32,
}

impl Ticker {
    pub(super) fn new(now: Instant, length: Duration) -> Self {
        Self { length, next: now + length, asleep_for: 0 }
    }

    /// Returns the time at which the `Raft` step must wake up. `quiet` is the number of upcoming
    /// ticks that raft allows to be delivered late.
    pub(super) fn plan_wake_up(&mut self, quiet: usize) -> Instant {
        // The wake-up may be late, which adds at most `LATE_TICKS_MAX` ticks. The sleep is shorter
        // by that many ticks, so that the total stays within `quiet` and starts no election.
        self.asleep_for = u32::try_from(quiet).unwrap_or(0).saturating_sub(LATE_TICKS_MAX);
        self.next + self.asleep_for * self.length
    }

    /// Returns how many ticks have passed during the sleep that `plan_wake_up` planned. The caller
    /// must deliver them to raft.
    pub(super) fn take_slept(&mut self, now: Instant) -> u32 {
        let most = std::mem::take(&mut self.asleep_for);
        self.take(now, most)
    }

    /// Returns how many ticks are due in addition to those from `take_slept`, at most
    /// `LATE_TICKS_MAX`. Any further missed ticks are dropped.
    pub(super) fn take_due(&mut self, now: Instant) -> u32 {
        let ticks = self.take(now, LATE_TICKS_MAX);
        if self.next <= now {
            self.next = now + self.length;
        }
        ticks
    }

    fn take(&mut self, now: Instant, most: u32) -> u32 {
        let mut ticks = 0;
        while self.next <= now && ticks < most {
            self.next += self.length;
            ticks += 1;
        }
        ticks
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ticker_sleeps_through_idle_ticks_and_caps_catch_up_ticks() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        // Quiet ticks, the planned and the real time of waking, and the ticks that follow.
        for (quiet, planned, woken, ticks) in [
            (0, 100, 100, (0, 1)),
            (0, 100, 5_000, (0, 3)),
            (9, 700, 250, (2, 0)),
            (9, 700, 700, (6, 1)),
            (9, 700, 5_000, (6, 3)),
        ] {
            let mut ticker = Ticker::new(start, Duration::from_millis(100));
            assert_eq!(ticker.plan_wake_up(quiet), at(planned));
            assert_eq!((ticker.take_slept(at(woken)), ticker.take_due(at(woken))), ticks);
            assert!(ticker.plan_wake_up(0) > at(woken));
        }
    }
}
