//! Slows writes down while a compaction makes room for them.
//!
//! Writes wait once the database reaches `hold_bytes`. The space from there up to the quota is *the
//! reserve*, which waiting writes may use at a limited rate. A [`Reservation`] is something else:
//! it counts any admitted write as in flight.
//!
//! Source:     docs/decisions/0077-compact-before-quota.md.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio::sync::{Mutex, MutexGuard};

/// The size of uncommitted rows is multiplied by this factor to estimate their size in the
/// database, whose pages can take that many times the space.
const PAGE_FACTOR: u64 = 2;
/// The size of writes that are admitted but not finished (*in flight*) is multiplied by this
/// factor, to leave room for the writes that the other members admit at the same time.
const IN_FLIGHT_FACTOR: u64 = 6;
/// The *reserve* is the space between the size at which writes start to wait and the quota. Waiting
/// writes are admitted at the rate that would use up the whole reserve in this time.
const RESERVE_TIME: Duration = Duration::from_secs(30);
/// A write that takes space from the reserve delays the next such write by at most this time.
const DELAY_MAX: Duration = Duration::from_secs(1);
/// A write whose remaining delay is at most this long passes at once, because a timer could not
/// measure so short a wait.
const DELAY_MIN: Duration = Duration::from_millis(20);

/// Delays writes while the database is close to its quota, so that a compaction can make room
/// first. Writes are admitted in their order of arrival.
///
/// `hold_bytes` is the database size above which writes wait. It starts at 0, so every write is
/// treated as above that size until the `Duties` step has first set it.
#[derive(Default)]
pub struct Gate {
    hold_bytes: AtomicU64,
    in_flight_bytes: Arc<AtomicU64>,
    wanted_bytes: AtomicU64,
    /// Waiting writes queue up on this lock, which is granted in order of arrival. Its value is the
    /// earliest time at which [`Turn::take_from_reserve`] may admit another write.
    queue: Mutex<Option<Instant>>,
}

/// Held by the write at the front of the [`Gate`]'s queue. Dropping it lets the next write move up.
pub struct Turn<'a> {
    gate: &'a Gate,
    bytes: u64,
    reserve_used_until: MutexGuard<'a, Option<Instant>>,
}

/// Held by an admitted write. Until it is dropped, the [`Gate`] counts the write's size when it
/// decides whether further writes fit.
#[must_use]
pub struct Reservation {
    in_flight_bytes: Arc<AtomicU64>,
    bytes: u64,
}

impl Gate {
    /// Admits a write without queueing, if no other write waits and the database stays within the
    /// size at which writes wait. `sizes` is as in [`Gate::reserve`].
    pub fn pass(&self, bytes: u64, sizes: (u64, u64)) -> Option<Reservation> {
        let limit = self.hold_bytes.load(Ordering::Relaxed);
        if self.wanted_bytes() == 0 { self.reserve(bytes, sizes, limit) } else { None }
    }

    /// Waits until the earlier writes are admitted or cancelled.
    pub async fn turn(&self, bytes: u64) -> Turn<'_> {
        let reserve_used_until = self.queue.lock().await;
        self.wanted_bytes.store(bytes, Ordering::Relaxed);
        Turn { gate: self, bytes, reserve_used_until }
    }

    /// Admits a write of `bytes` if the database would stay within `limit`. `used` is the current
    /// size of the database, and `uncommitted` is the size of the applied rows that the database
    /// does not have yet.
    pub fn reserve(
        &self,
        bytes: u64,
        (used, uncommitted): (u64, u64),
        limit: u64,
    ) -> Option<Reservation> {
        let size = used + uncommitted * PAGE_FACTOR + bytes;
        let add = |in_flight| {
            let fits = size + in_flight * IN_FLIGHT_FACTOR <= limit;
            fits.then_some(in_flight + bytes)
        };
        self.in_flight_bytes.try_update(Ordering::Relaxed, Ordering::Relaxed, add).ok()?;
        Some(Reservation { in_flight_bytes: Arc::clone(&self.in_flight_bytes), bytes })
    }

    /// Sets the size above which writes wait; with `None`, they never do.
    pub(crate) fn hold_at(&self, bytes: Option<u64>) {
        self.hold_bytes.store(bytes.unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Whether the gate lets all writes pass. It does so while live data fills the quota, because a
    /// compaction cannot make room then.
    pub(crate) fn is_lifted(&self) -> bool {
        self.hold_bytes.load(Ordering::Relaxed) == u64::MAX
    }

    /// Returns the size of the first waiting write, or 0.
    pub(crate) fn wanted_bytes(&self) -> u64 {
        self.wanted_bytes.load(Ordering::Relaxed)
    }
}

impl Turn<'_> {
    /// Like [`Gate::reserve`], with the size at which writes wait as the limit.
    #[must_use]
    pub fn reserve(&self, sizes: (u64, u64)) -> Option<Reservation> {
        self.gate.reserve(self.bytes, sizes, self.gate.hold_bytes.load(Ordering::Relaxed))
    }

    /// Admits a write although the database has reached the size at which writes wait, if the write
    /// still fits into the quota with a margin. The space between that size and the quota is the
    /// *reserve*, which writes may use only at a limited rate.
    ///
    /// Blocking every write until the compaction ends would be wrong for two reasons. The
    /// compaction may take longer than the clients' timeouts. And the tombstones of the latest
    /// delete can be compacted only after another write, so their space would not be freed.
    #[must_use]
    pub fn take_from_reserve(
        &mut self,
        sizes: (u64, u64),
        quota_bytes: u64,
        now: Instant,
    ) -> Option<Reservation> {
        // Each write that uses the reserve delays the next one. If that delay is not over yet, this
        // write must wait.
        let start = self.reserve_used_until.map_or(now, |until| until.max(now));
        if start > now + DELAY_MIN {
            return None;
        }

        // The other members may admit similar writes at the same time, so leave room for them.
        let limit = quota_bytes.saturating_sub(self.bytes * IN_FLIGHT_FACTOR);
        let reservation = self.gate.reserve(self.bytes, sizes, limit)?;

        // The delay is proportional to the size: a write that takes 1 % of the reserve delays the
        // next one by 1 % of `RESERVE_TIME`, which is 300 ms. The reserve can be empty, for example
        // while half-empty pages are being rewritten and `hold_bytes` equals the quota. `max(1)`
        // then prevents a division by zero.
        let reserve_bytes =
            quota_bytes.saturating_sub(self.gate.hold_bytes.load(Ordering::Relaxed));
        let nanos =
            RESERVE_TIME.as_nanos() * u128::from(self.bytes) / u128::from(reserve_bytes.max(1));
        let delay = u64::try_from(nanos).map_or(DELAY_MAX, Duration::from_nanos);
        *self.reserve_used_until = Some(start + delay.min(DELAY_MAX));
        Some(reservation)
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.gate.wanted_bytes.store(0, Ordering::Relaxed);
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.in_flight_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
