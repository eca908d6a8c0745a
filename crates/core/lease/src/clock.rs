//! The clock by which the leader counts down the TTLs of leases.
//!
//! Source:     docs/decisions/0010-lease-expiry.md.

/// A leader that has leases must advance its [`LeaseClock`] at least this often, in milliseconds.
pub const READ_INTERVAL_MS: u64 = 250;
/// The longest gap between two calls of [`LeaseClock::advance`] that is added to the clock, in
/// milliseconds. A longer gap means that the process did not run, for example because it was
/// suspended.
const GAP_MAX_MS: u64 = 2 * READ_INTERVAL_MS;

/// The clock by which leases expire. It shows the milliseconds since the start of a term, minus the
/// periods in which the leader was stalled, because clients may have been unable to renew during
/// those periods. The clock never runs faster than real time, so it can delay an expiry but never
/// make a lease expire early.
#[derive(Clone, Copy, Debug)]
pub struct LeaseClock {
    real_ms: u64,
    now_ms: u64,
}

impl LeaseClock {
    /// Returns a clock that shows 0 at the monotonic time `real_ms`.
    #[must_use]
    pub fn start(real_ms: u64) -> Self {
        Self { real_ms, now_ms: 0 }
    }

    /// Adds the time since the last call, given the current monotonic time `real_ms`. Adds nothing
    /// if the gap is so long that the process cannot have been running, or if `was_stalled` is
    /// set, which means that log entries were waiting but none was being applied.
    pub fn advance(&mut self, real_ms: u64, was_stalled: bool) {
        let gap_ms = real_ms.saturating_sub(self.real_ms);
        self.real_ms += gap_ms;

        // Clients may have been unable to renew during a stall, so that time must not count against
        // their leases.
        if !was_stalled && gap_ms <= GAP_MAX_MS {
            self.now_ms += gap_ms;
        }
    }

    /// Returns the time as of the last [`LeaseClock::advance`].
    #[must_use]
    pub fn now_ms(&self) -> u64 {
        self.now_ms
    }
}
