//! Tells from the pauses between appends how soon the next one will come.
//!
//! Source:     docs/decisions/0065.

use std::num::NonZeroU32;
use std::time::Duration;

/// Appends follow each other at a certain pace, and have done so for a while.
pub(super) struct Load {
    /// The load lasts while the average pause is no longer than this.
    usual_max: Duration,
    /// A longer pause interrupts it. Also the upper limit of the average, so that a long idle time is
    /// soon forgotten.
    pause_max: Duration,
    usual: Duration,
    last_append: Duration,
    lasts: bool,
}

impl Load {
    /// Starts as after a long idle time.
    pub(super) const fn new(usual_max: Duration, pause_max: Duration) -> Self {
        Self { usual_max, pause_max, usual: pause_max, last_append: Duration::ZERO, lasts: false }
    }

    /// Records that entries were appended. The average is over about `pauses` pauses.
    pub(super) fn note_append(&mut self, now: Duration, pauses: NonZeroU32) {
        let pause = now.saturating_sub(std::mem::replace(&mut self.last_append, now));
        self.usual = (((pauses.get() - 1) * self.usual + pause) / pauses.get()).min(self.pause_max);
        self.lasts = self.usual <= self.usual_max && pause <= self.pause_max;
    }

    /// Whether the last append was part of this load.
    pub(super) fn lasts(&self) -> bool {
        self.lasts
    }
}
