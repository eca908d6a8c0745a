//! Detects a sustained rate of appends, from a moving average of the pauses between them.
//!
//! Source:     docs/decisions/0065.

use std::num::NonZeroU32;
use std::time::Duration;

/// Tracks whether appends have been arriving at a given rate or faster.
pub(super) struct Load {
    /// The load lasts while the average pause is no longer than this.
    usual_max: Duration,
    /// A single pause longer than this interrupts the load. The average is also capped at this value,
    /// so that a long idle time is soon forgotten.
    pause_max: Duration,
    usual: Duration,
    last_append: Duration,
    lasts: bool,
}

impl Load {
    /// Creates a tracker that has seen no load yet.
    pub(super) const fn new(usual_max: Duration, pause_max: Duration) -> Self {
        Self { usual_max, pause_max, usual: pause_max, last_append: Duration::ZERO, lasts: false }
    }

    /// Records that entries were appended. The average is over about `pauses` pauses.
    pub(super) fn note_append(&mut self, now: Duration, pauses: NonZeroU32) {
        let pause = now.saturating_sub(std::mem::replace(&mut self.last_append, now));
        self.usual = (((pauses.get() - 1) * self.usual + pause) / pauses.get()).min(self.pause_max);
        self.lasts = self.usual <= self.usual_max && pause <= self.pause_max;
    }

    /// Whether the rate was reached at the time of the last append.
    pub(super) fn lasts(&self) -> bool {
        self.lasts
    }
}
