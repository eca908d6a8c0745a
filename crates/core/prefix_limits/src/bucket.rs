//! A token bucket that may go into debt.
//!
//! A write passes whenever the bucket has no debt, whatever its size. If a write had to wait for its
//! own size instead, small writes at other members would keep a large one waiting for ever.

use std::num::NonZeroU64;
use std::time::Duration;

/// A full bucket holds what the rate allows in this time.
const BURST: Duration = Duration::from_secs(1);
/// Debt beyond this time is forgiven, so that a write can always pass within a request's timeout.
const DEBT_MAX: Duration = Duration::from_secs(4);

/// The bucket of one rate. All its times count from one moment, which the caller chooses.
#[derive(Clone, Copy, Debug, Default)]
pub struct Bucket {
    /// When the bucket is full again.
    full_at: Duration,
}

impl Bucket {
    /// Charges a write that was made at the time `at`. That may be earlier than the previous charge.
    pub fn charge(&mut self, rate: NonZeroU64, bytes: u64, at: Duration) {
        let full_at = self.full_after(rate, bytes, at).min(at + BURST + DEBT_MAX);
        self.full_at = self.full_at.max(full_at);
    }

    /// Returns how long a write must wait, if `ahead_bytes` are charged before it.
    #[must_use]
    pub fn delay(&self, rate: NonZeroU64, ahead_bytes: u64, now: Duration) -> Duration {
        self.full_after(rate, ahead_bytes, now).saturating_sub(now + BURST)
    }

    fn full_after(&self, rate: NonZeroU64, bytes: u64, now: Duration) -> Duration {
        let nanos = bytes.saturating_mul(1_000_000_000) / rate;
        self.full_at.max(now) + Duration::from_nanos(nanos)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RATE: NonZeroU64 = NonZeroU64::new(1000).unwrap();

    #[test]
    fn a_writer_that_never_pauses_gets_the_rate_and_one_burst() {
        let (mut bucket, mut now, mut bytes) = (Bucket::default(), Duration::ZERO, 0);
        while now < Duration::from_secs(100) {
            bucket.charge(RATE, 100, now);
            bytes += 100;
            now += bucket.delay(RATE, 0, now);
        }
        assert_eq!(bytes, 101_000);
    }

    #[test]
    fn a_huge_write_passes_and_delays_the_next_only_for_seconds() {
        let mut bucket = Bucket::default();
        assert_eq!(bucket.delay(RATE, 0, Duration::ZERO), Duration::ZERO);
        bucket.charge(RATE, u64::MAX, Duration::ZERO);
        assert_eq!(bucket.delay(RATE, 0, Duration::ZERO), DEBT_MAX);
    }
}
