//! Tells how much of the process's memory is free.
//!
//! *Promised* bytes are granted but not allocated yet. A client's *load* is how much of a resource
//! would be in use if all holders of the resource behaved like that client.
//!
//! Invariants: a granted byte stays in the `promised` total until a measurement can include it.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A measurement is reused for this long, unless [`MEASURE_BYTES`] were allocated after it was
/// taken.
const MEASURE_INTERVAL: Duration = Duration::from_millis(2);
const MEASURE_BYTES: usize = 256 << 10;
/// While more than half of the limit is in use, the allocator is told to return its freed memory to
/// the system, at most once in this interval.
const TRIM_INTERVAL: Duration = Duration::from_millis(50);

/// The last sixteenth of the limit is a reserve, which keeps the member alive while it serves one
/// very large request.
const RESERVE_DIVISOR: usize = 16;
/// Beyond its pool's guaranteed capacity, even a client that holds very little must leave an eighth
/// of the memory limit unused. See [`Memory::free`].
const LOAD_MIN_DIVISOR: usize = 8;
/// A client that holds a lot must leave more of the memory limit unused, but at most a third.
const LOAD_MAX_DIVISOR: usize = 3;
/// If the process cannot be measured, a third of the limit is assumed to be resident.
const ASSUMED_RESIDENT_DIVISOR: usize = 3;

/// The load for which [`Memory::free`] returns the most.
pub(crate) const LIGHTEST_LOAD: usize = 0;
/// The load for which [`Memory::free`] returns the least.
pub(crate) const HEAVIEST_LOAD: usize = usize::MAX;

static TRIM: OnceLock<fn()> = OnceLock::new();

/// Sets the function that makes the process's allocator return its freed memory at once. An
/// allocator can keep several times what is in use.
pub fn set_trim(trim: fn()) {
    TRIM.get_or_init(|| trim);
}

/// Makes the allocator return freed memory, including what it keeps for the calling thread. Does
/// nothing unless [`set_trim`] was called.
pub fn trim() {
    if let Some(trim) = TRIM.get() {
        trim();
    }
}

/// The budget that all uses of memory share. Sizes are in bytes.
pub struct Memory {
    limit: AtomicUsize,
    /// The bytes that requests and responses hold, summed over all pools. Unlike the memory of
    /// watchers, these bytes are expected to become free soon.
    pub(crate) in_transit: AtomicUsize,
    measure: Box<dyn Fn() -> Option<usize> + Send + Sync>,
    pub(crate) is_measured: bool,
    usage: Mutex<Usage>,
}

struct Usage {
    resident: usize,
    measured_at: Instant,
    trimmed_at: Instant,
    allocated_since: usize,
    promised: usize,
}

impl Memory {
    /// Creates a budget of `limit` bytes. `measure` returns the resident size of the process, or
    /// `None` if that is unknown. Without measurements, a third of `limit` is assumed to be
    /// resident, and each grant counts in full on top of that until it is dropped.
    pub fn new(limit: usize, measure: impl Fn() -> Option<usize> + Send + Sync + 'static) -> Self {
        let first = measure();
        let resident = first.unwrap_or(limit / ASSUMED_RESIDENT_DIVISOR);
        let measured_at = Instant::now();
        let usage = Mutex::new(Usage {
            resident,
            measured_at,
            trimmed_at: measured_at,
            allocated_since: 0,
            promised: 0,
        });

        Self {
            limit: limit.into(),
            in_transit: 0.into(),
            measure: Box::new(measure),
            is_measured: first.is_some(),
            usage,
        }
    }

    pub(crate) fn limit(&self) -> usize {
        self.limit.load(Ordering::Relaxed)
    }

    pub(crate) fn set_limit(&self, bytes: usize) {
        self.limit.store(bytes, Ordering::Relaxed);
    }

    /// Returns the bytes that a request may allocate if its pool's guaranteed capacity covers it:
    /// all unused memory except a reserve of a sixteenth of the limit.
    pub(crate) fn grantable(&self) -> usize {
        self.unused().saturating_sub(self.limit() / RESERVE_DIVISOR)
    }

    /// Returns the most bytes that a request could allocate once all other requests had finished.
    pub(crate) fn grantable_later(&self) -> usize {
        // `promised` counts the bytes that were granted but are not reported as allocated yet. A
        // request reports an allocation only after making it, so the measured size may include some
        // of these bytes already. Counting them twice would reject requests that fit.
        let (resident, promised) = self.usage();
        let used = if self.is_measured { resident } else { resident + promised };

        let kept = used.saturating_sub(self.in_transit.load(Ordering::Relaxed));
        self.limit().saturating_sub(kept + self.limit() / RESERVE_DIVISOR)
    }

    /// Returns the bytes that a client may still allocate. Its `load` is the memory that its pool
    /// would use if all clients of the pool held as much as this client.
    ///
    /// The client must leave as much memory unused as its `load`, but at least an eighth and at
    /// most a third of the limit. So clients that hold a lot stop at two thirds of the limit, and
    /// clients that hold little at seven eighths. The rest is for uses that do not wait: the store,
    /// the log, and requests within a pool's guaranteed capacity.
    pub(crate) fn free(&self, load: usize) -> usize {
        let limit = self.limit();
        self.unused().saturating_sub(load.clamp(limit / LOAD_MIN_DIVISOR, limit / LOAD_MAX_DIVISOR))
    }

    /// Returns the bytes below the limit that are neither resident nor granted for allocation.
    pub(crate) fn unused(&self) -> usize {
        let (resident, promised) = self.usage();
        self.limit().saturating_sub(resident + promised)
    }

    /// Returns the resident size of the process, and the bytes that were granted but are not
    /// allocated yet.
    fn usage(&self) -> (usize, usize) {
        let mut usage = self.usage.lock();
        let is_outdated = usage.allocated_since >= MEASURE_BYTES
            || usage.measured_at.elapsed() >= MEASURE_INTERVAL;
        // If a measurement fails, `resident` keeps its value: the last measured size, or the
        // assumed size if the process was never measured.
        if is_outdated {
            usage.resident = (self.measure)().unwrap_or(usage.resident);

            // The resident size includes freed memory that the allocator keeps, which would make
            // requests wait needlessly. But returning that memory costs page faults, so that is
            // done only when memory gets scarce.
            let is_half_used = usage.resident + usage.promised > self.limit() / 2;
            if is_half_used && usage.trimmed_at.elapsed() >= TRIM_INTERVAL {
                trim();
                usage.trimmed_at = Instant::now();
                usage.resident = (self.measure)().unwrap_or(usage.resident);
            }

            usage.measured_at = Instant::now();
            usage.allocated_since = 0;
        }

        (usage.resident, usage.promised)
    }

    #[cfg(test)]
    pub(crate) fn promised(&self) -> usize {
        self.usage.lock().promised
    }

    /// Adds to the `promised` total the bytes that were granted but are not allocated yet.
    pub(crate) fn promise(&self, bytes: usize) {
        self.usage.lock().promised += bytes;
    }

    /// Reverses [`Memory::promise`] for bytes that have been allocated, or are no longer needed.
    pub(crate) fn settle(&self, bytes: usize) {
        let mut usage = self.usage.lock();
        usage.promised -= bytes;
        usage.allocated_since = usage.allocated_since.saturating_add(bytes);
    }
}
