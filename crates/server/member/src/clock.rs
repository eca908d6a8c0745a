//! The time as a member sees it.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// A monotonic clock and a wall clock.
pub trait Clock: Send + Sync {
    /// Returns the monotonic time.
    fn now(&self) -> Instant;

    /// Returns the wall-clock time since the Unix epoch. It may jump in both directions.
    fn since_epoch(&self) -> Duration;

    /// Returns the wall-clock time in milliseconds.
    fn unix_ms(&self) -> u64 {
        millis(self.since_epoch())
    }

    /// Returns the wall-clock time in nanoseconds.
    fn unix_ns(&self) -> i64 {
        i64::try_from(self.since_epoch().as_nanos()).unwrap_or(i64::MAX)
    }
}

/// The clocks of the operating system.
pub struct SystemClock;

impl Clock for SystemClock {
    fn now(&self) -> Instant {
        Instant::now()
    }

    fn since_epoch(&self) -> Duration {
        SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
    }
}

/// Counts monotonic milliseconds since its start. The core crates read no clock, and take the time
/// as such a number.
pub(crate) struct Stopwatch {
    clock: Arc<dyn Clock>,
    origin: Instant,
}

impl Stopwatch {
    pub(crate) fn start(clock: Arc<dyn Clock>) -> Self {
        Self { origin: clock.now(), clock }
    }

    pub(crate) fn now_ms(&self) -> u64 {
        millis(self.clock.now() - self.origin)
    }
}

pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
