//! Holds writes back while a compaction makes room for them.
//!
//! Source:     docs/decisions/0077-compact-before-quota.md.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::{Mutex, MutexGuard};

/// Rows can take this many times their size in pages.
const PAGE_FACTOR: u64 = 2;
/// Writes in flight count this many times, because the other members admit writes too.
const IN_FLIGHT_FACTOR: u64 = 6;

/// Admits writes in their order of arrival. It is closed until the duties have first run.
#[derive(Default)]
pub struct Gate {
    hold_bytes: AtomicU64,
    in_flight_bytes: Arc<AtomicU64>,
    wanted_bytes: AtomicU64,
    queue: Mutex<()>,
}

/// The position of the write that is admitted next.
pub struct Turn<'a> {
    gate: &'a Gate,
    bytes: u64,
    _first: MutexGuard<'a, ()>,
}

/// Counts a write as in flight until it is dropped.
#[must_use]
pub struct Reservation {
    in_flight_bytes: Arc<AtomicU64>,
    bytes: u64,
}

impl Gate {
    /// Like [`Turn::reserve`] without queueing; `None` if another write waits.
    pub fn pass(&self, bytes: u64, sizes: (u64, u64)) -> Option<Reservation> {
        let limit = self.hold_bytes.load(Ordering::Relaxed);
        if self.wanted_bytes() == 0 { self.reserve(bytes, sizes, limit) } else { None }
    }

    /// Waits until the earlier writes are admitted or cancelled.
    pub async fn turn(&self, bytes: u64) -> Turn<'_> {
        let first = self.queue.lock().await;
        self.wanted_bytes.store(bytes, Ordering::Relaxed);
        Turn { gate: self, bytes, _first: first }
    }

    /// Admits a write if the database would stay within `limit`. The database has `used` bytes, and
    /// rows of `uncommitted` bytes wait for it.
    pub fn reserve(
        &self,
        bytes: u64,
        (used, uncommitted): (u64, u64),
        limit: u64,
    ) -> Option<Reservation> {
        let size = used + uncommitted * PAGE_FACTOR + bytes;
        let add = |others| (size + others * IN_FLIGHT_FACTOR <= limit).then_some(others + bytes);
        self.in_flight_bytes.fetch_update(Ordering::Relaxed, Ordering::Relaxed, add).ok()?;
        Some(Reservation { in_flight_bytes: Arc::clone(&self.in_flight_bytes), bytes })
    }

    /// Sets the size above which writes wait; with `None`, they never do.
    pub(crate) fn hold_at(&self, bytes: Option<u64>) {
        self.hold_bytes.store(bytes.unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Whether the gate lets all writes pass. It does so while live data fills the quota.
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
