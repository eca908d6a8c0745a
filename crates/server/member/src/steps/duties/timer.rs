//! The interval between runs of a duty.

use std::time::{Duration, Instant};

/// The shortest interval of a timer. A command-line flag may ask for less, but the duty would then
/// run almost continuously and keep its thread busy.
const PAUSE_MIN: Duration = Duration::from_millis(1);

/// A timer that fires when a fixed interval has passed since it was last started.
pub(super) struct Timer {
    pause: Duration,
    ends: Instant,
}

impl Timer {
    pub(super) fn start(pause: Duration, now: Instant) -> Self {
        let pause = pause.max(PAUSE_MIN);
        Self { pause, ends: now + pause }
    }

    pub(super) fn restart(&mut self, now: Instant) {
        self.ends = now + self.pause;
    }

    /// Returns whether the interval has elapsed, and if so, starts the next one.
    pub(super) fn fires(&mut self, now: Instant) -> bool {
        let is_over = now >= self.ends;
        if is_over {
            self.restart(now);
        }
        is_over
    }

    pub(super) fn ends(&self) -> Instant {
        self.ends
    }
}
