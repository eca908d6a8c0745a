//! Means and percentiles of the durations between two readings of some histograms.

use std::time::Duration;

use runtime::stats::{Bounds as _, DiskBounds, Times};

/// The content of histograms, added up.
#[derive(Clone, Copy, Default)]
pub(super) struct Durations {
    pub(super) count: u64,
    sum: Duration,
    /// The number of durations up to each bound.
    cumulative: [u64; DiskBounds::COUNT],
}

impl Durations {
    pub(super) fn of<'a>(histograms: impl IntoIterator<Item = &'a Times<DiskBounds>>) -> Self {
        let mut all = Self::default();
        for times in histograms {
            let (count, sum) = times.total();
            if count == 0 {
                continue;
            }

            all.count += count;
            all.sum += sum;
            for (total, (_, count)) in all.cumulative.iter_mut().zip(times.cumulative()) {
                *total += count;
            }
        }
        all
    }

    /// Returns what was added after the reading `before`.
    pub(super) fn since(&self, before: &Self) -> Self {
        let added = |at: usize| self.cumulative[at].saturating_sub(before.cumulative[at]);
        Self {
            count: self.count.saturating_sub(before.count),
            sum: self.sum.saturating_sub(before.sum),
            cumulative: std::array::from_fn(added),
        }
    }

    /// Returns the mean, or 0 without durations.
    pub(super) fn mean_ms(&self) -> f32 {
        millis(self.sum) / self.count.max(1) as f32
    }

    /// Estimates the `share` quantile, where `share` is below 1. Returns 0 if there are no samples.
    pub(super) fn percentile_ms(&self, share: f32) -> f32 {
        if self.count <= 1 {
            return self.mean_ms();
        }

        // Most durations may be far below the first bound, so cap the estimate: the durations above
        // the percentile cannot add up to more than the sum.
        let possible_ms = millis(self.sum) / (self.count as f32 * (1.0 - share)).max(1.0);
        self.interpolate_ms(share).min(possible_ms)
    }

    /// Assumes that the durations of a bucket are spread evenly over it.
    fn interpolate_ms(&self, share: f32) -> f32 {
        // The count and the buckets are not read atomically. So a count above the buckets' total
        // need not mean a duration beyond the last bound. Such a duration can exist only if the sum
        // exceeds that bound.
        let last_bound = DiskBounds::FIRST * (1 << (DiskBounds::COUNT - 1));
        let in_buckets = self.cumulative[DiskBounds::COUNT - 1];
        let count = if self.sum > last_bound { self.count } else { in_buckets };
        let rank = share * count as f32;

        // Find the bucket that holds the duration of this rank. Each bound is twice the previous.
        let mut from_ms = 0.0;
        let mut until_ms = millis(DiskBounds::FIRST);
        let mut below = 0.0;
        for up_to in self.cumulative.map(|count| count as f32) {
            if up_to >= rank {
                return from_ms + (until_ms - from_ms) * (rank - below) / (up_to - below).max(1.0);
            }
            from_ms = until_ms;
            until_ms *= 2.0;
            below = up_to;
        }

        // The duration is beyond the last bound, so that bound is the best estimate.
        from_ms
    }
}

fn millis(time: Duration) -> f32 {
    time.as_secs_f32() * 1000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_cover_only_durations_recorded_since_the_previous_sample() {
        // Each case has numbers of durations in microseconds, and the two percentiles in ms.
        let cases: [(&[_], [f32; 2]); 6] = [
            (&[], [0.0, 0.0]),
            (&[(1, 300)], [0.3, 0.3]),
            (&[(100, 3000)], [3.0, 3.98]),
            (&[(100, 50)], [0.1, 0.99]),
            (&[(98, 1500), (2, 100_000)], [1.51, 96.0]),
            (&[(4, 20_000_000)], [8192.0, 8192.0]),
        ];
        let times = Times::<DiskBounds>::default();
        for (added, expected) in cases {
            let before = Durations::of([&times]);
            for (count, micros) in added {
                (0..*count).for_each(|_| times.observe(Duration::from_micros(*micros)));
            }
            let durations = Durations::of([&times]).since(&before);
            let found = [0.5, 0.99].map(|share| durations.percentile_ms(share));
            let is_near = found.iter().zip(expected).all(|(found, it)| (found - it).abs() < 0.01);
            assert!(is_near, "{added:?}: {found:?}");
        }
    }
}
