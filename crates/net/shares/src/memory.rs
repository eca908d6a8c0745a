//! Tells how much of the process's memory is free.
//!
//! *Promised* bytes are granted but not allocated yet. A client's *load* is how much of a resource
//! would be in use if all its holders behaved like that client.
//!
//! Invariants: a granted byte counts as promised until a measurement can include it.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A measurement is reused for this long, unless [`MEASURE_BYTES`] were allocated since.
const MEASURE_INTERVAL: Duration = Duration::from_millis(2);
const MEASURE_BYTES: usize = 256 << 10;
/// While more than half of the limit is in use, the allocator is told to return its freed memory to
/// the system, at most once in this interval.
const TRIM_INTERVAL: Duration = Duration::from_millis(50);

/// The last sixteenth of the limit is a reserve, which keeps the member alive while it serves one
/// very large request.
const RESERVE_DIVISOR: usize = 16;
/// Even the lightest client must leave an eighth of the limit unused.
const LOAD_MIN_DIVISOR: usize = 8;
/// The heaviest client must leave a third of the limit unused.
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

/// The budget that all uses of memory share. Sizes are in bytes.
pub struct Memory {
    limit: AtomicUsize,
    /// What requests and responses hold, in all pools. It becomes free when they have finished.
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
    /// `measure` returns the resident size of the process. If it cannot, a third of `limit` is
    /// assumed, and each grant counts in full until it is dropped.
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

    /// What a request within its pool's guarantee may allocate: all unused memory except the
    /// reserve.
    pub(crate) fn grantable(&self) -> usize {
        self.unused().saturating_sub(self.limit() / RESERVE_DIVISOR)
    }

    /// What a request could allocate at best if all others had finished.
    pub(crate) fn grantable_later(&self) -> usize {
        // A request reports its allocation only afterwards, so promised bytes may already be part
        // of the measured size. Adding them to that size could count them twice, and would reject
        // requests that fit.
        let (resident, promised) = self.usage();
        let used = if self.is_measured { resident } else { resident + promised };

        let kept = used.saturating_sub(self.in_transit.load(Ordering::Relaxed));
        self.limit().saturating_sub(kept + self.limit() / RESERVE_DIVISOR)
    }

    /// What a client may still allocate. The client must leave as much memory unused as its `load`,
    /// but at least an eighth and at most a third of the limit. So heavy clients stop at two thirds
    /// of the limit, and light clients at seven eighths. The rest is for uses that do not wait: the
    /// store, the log, and requests within a pool's guarantee.
    pub(crate) fn free(&self, load: usize) -> usize {
        let limit = self.limit();
        self.unused().saturating_sub(load.clamp(limit / LOAD_MIN_DIVISOR, limit / LOAD_MAX_DIVISOR))
    }

    /// The distance to the limit.
    pub(crate) fn unused(&self) -> usize {
        let (resident, promised) = self.usage();
        self.limit().saturating_sub(resident + promised)
    }

    /// Returns the resident and the promised bytes.
    fn usage(&self) -> (usize, usize) {
        let mut usage = self.usage.lock();
        let is_outdated = usage.allocated_since >= MEASURE_BYTES
            || usage.measured_at.elapsed() >= MEASURE_INTERVAL;
        if is_outdated {
            usage.resident = (self.measure)().unwrap_or(usage.resident);

            // Freed memory that the allocator keeps counts as resident, and would make requests
            // wait needlessly. But returning it costs page faults, so that is done only when
            // memory gets scarce.
            let is_half_used = usage.resident + usage.promised > self.limit() / 2;
            if is_half_used
                && usage.trimmed_at.elapsed() >= TRIM_INTERVAL
                && let Some(trim) = TRIM.get()
            {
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

    /// Counts bytes that were granted but are not allocated yet.
    pub(crate) fn promise(&self, bytes: usize) {
        self.usage.lock().promised += bytes;
    }

    /// Ends the promise of bytes that were allocated, or are no longer needed.
    pub(crate) fn settle(&self, bytes: usize) {
        let mut usage = self.usage.lock();
        usage.promised -= bytes;
        usage.allocated_since = usage.allocated_since.saturating_add(bytes);
    }
}
