//! Metric types: counters, histograms and their bucket bounds.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// A counter or gauge.
#[derive(Debug, Default)]
pub struct Count(AtomicU64);

impl Count {
    /// Returns the current value.
    #[must_use]
    pub fn value(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Increases the value.
    #[inline]
    pub fn add(&self, by: u64) {
        self.0.fetch_add(by, Ordering::Relaxed);
    }

    /// Replaces the value.
    pub fn set(&self, value: u64) {
        self.0.store(value, Ordering::Relaxed);
    }
}

/// The upper bounds of a histogram's buckets. There are `COUNT` bounds, and each is twice the
/// previous one.
pub trait Bounds {
    /// The smallest bound.
    const FIRST: Duration;
    /// Number of bounds in the histogram.
    const COUNT: usize;
}

/// Bounds for disk operations: 1 ms to 8 s.
#[derive(Debug, Default)]
pub struct DiskBounds;

impl Bounds for DiskBounds {
    const FIRST: Duration = Duration::from_millis(1);
    const COUNT: usize = 14;
}

/// Bounds for applying an entry: 0.1 ms to 52 s.
#[derive(Debug, Default)]
pub struct ApplyBounds;

impl Bounds for ApplyBounds {
    const FIRST: Duration = Duration::from_micros(100);
    const COUNT: usize = 20;
}

/// Bounds for hashing the key-value history: 10 ms to 164 s.
#[derive(Debug, Default)]
pub struct HashBounds;

impl Bounds for HashBounds {
    const FIRST: Duration = Duration::from_millis(10);
    const COUNT: usize = 15;
}

/// Bounds for reading the whole database: 10 ms to 11 minutes.
#[derive(Debug, Default)]
pub struct SnapshotBounds;

impl Bounds for SnapshotBounds {
    const FIRST: Duration = Duration::from_millis(10);
    const COUNT: usize = 17;
}

/// Bounds for a defragmentation: 100 ms to 7 minutes.
#[derive(Debug, Default)]
pub struct DefragmentBounds;

impl Bounds for DefragmentBounds {
    const FIRST: Duration = Duration::from_millis(100);
    const COUNT: usize = 13;
}

/// Bounds for storing a received database: 100 ms to 51 s.
#[derive(Debug, Default)]
pub struct DatabaseBounds;

impl Bounds for DatabaseBounds {
    const FIRST: Duration = Duration::from_millis(100);
    const COUNT: usize = 10;
}

/// Bounds for the pauses that a compaction causes in the database: 1 ms to 4 s.
#[derive(Debug, Default)]
pub struct PauseBounds;

impl Bounds for PauseBounds {
    const FIRST: Duration = Duration::from_millis(1);
    const COUNT: usize = 13;
}

/// Bounds for the pauses that a compaction causes in the index: 0.5 ms to 4 s.
#[derive(Debug, Default)]
pub struct IndexPauseBounds;

impl Bounds for IndexPauseBounds {
    const FIRST: Duration = Duration::from_micros(500);
    const COUNT: usize = 14;
}

/// Bounds for a whole compaction: 100 ms to 14 minutes.
#[derive(Debug, Default)]
pub struct CompactionBounds;

impl Bounds for CompactionBounds {
    const FIRST: Duration = Duration::from_millis(100);
    const COUNT: usize = 14;
}

/// Bounds for the times to live of leases: 1 s to 97 days.
#[derive(Debug, Default)]
pub struct TtlBounds;

impl Bounds for TtlBounds {
    const FIRST: Duration = Duration::from_secs(1);
    const COUNT: usize = 24;
}

/// Largest number of bounds that a histogram may have.
const BOUNDS_MAX: usize = 24;

/// A histogram of durations.
#[derive(Debug, Default)]
pub struct Times<B> {
    buckets: [Count; BOUNDS_MAX],
    count: Count,
    sum_micros: Count,
    bounds: std::marker::PhantomData<B>,
}

impl<B: Bounds> Times<B> {
    /// Returns each bound with the number of recorded durations at or below it.
    #[must_use]
    pub fn cumulative(&self) -> Vec<(Duration, u64)> {
        let mut bound = B::FIRST;
        let mut sum = 0;
        let entry = |bucket: &Count| {
            sum += bucket.value();
            let entry = (bound, sum);
            bound *= 2;
            entry
        };
        self.buckets.iter().take(B::COUNT).map(entry).collect()
    }

    /// Returns the number of recorded durations and their sum.
    #[must_use]
    pub fn total(&self) -> (u64, Duration) {
        (self.count.value(), Duration::from_micros(self.sum_micros.value()))
    }

    /// Counts one duration.
    pub fn observe(&self, time: Duration) {
        // Only one bucket is incremented; `cumulative` adds up the buckets. A duration above the
        // last bound shows only in the total.
        let mut bound = B::FIRST;
        for bucket in self.buckets.iter().take(B::COUNT) {
            if time <= bound {
                bucket.add(1);
                break;
            }
            bound *= 2;
        }

        self.count.add(1);
        self.sum_micros.add(u64::try_from(time.as_micros()).unwrap_or(u64::MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duration_histogram_buckets_are_cumulative() {
        let times = Times::<DiskBounds>::default();
        for millis in [0, 1, 2, 3, 8192, 8193] {
            times.observe(Duration::from_millis(millis));
        }
        let counts: Vec<u64> = times.cumulative().iter().map(|(_, count)| *count).collect();
        assert_eq!(counts, [2, 3, 4, 4, 4, 4, 4, 4, 4, 4, 4, 4, 4, 5]);
        assert_eq!(times.cumulative()[13].0, Duration::from_millis(8192));
        assert_eq!(times.total(), (6, Duration::from_millis(16_391)));
    }
}
