//! Decides when the history of keys is compacted automatically, and up to which revision.
//!
//! Source:     Go's etcd.

use std::collections::VecDeque;
use std::time::Duration;

use types::Revision;

/// The longest time between two compactions with [`Retention::Period`].
const PERIOD_INTERVAL_MAX: Duration = Duration::from_secs(3600);
/// The time between two compactions with [`Retention::Revisions`].
const REVISIONS_INTERVAL: Duration = Duration::from_secs(300);
/// How many times the revision is recorded between two compactions with [`Retention::Period`].
const SAMPLES_PER_INTERVAL: u32 = 10;

/// How much history is kept: `--auto-compaction-mode` and `--auto-compaction-retention`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    /// Keep revisions for at least this long.
    Period(Duration),
    /// At least this many revisions.
    Revisions(i64),
}

/// The schedule of automatic compactions. Only the leader proposes them, but every member keeps a
/// schedule, so that a new leader continues without delay. Times are counted from the start of the
/// member.
#[derive(Clone, Debug)]
pub struct AutoCompaction {
    retention: Retention,
    /// For [`Retention::Period`]: which revision was current at which time, oldest first. The
    /// samples reach back one retention period.
    samples: VecDeque<(Duration, Revision)>,
    compacted_at: Duration,
}

impl AutoCompaction {
    /// Creates the schedule.
    #[must_use]
    pub fn new(retention: Retention) -> Self {
        Self { retention, samples: VecDeque::new(), compacted_at: Duration::ZERO }
    }

    /// Returns the revision to compact to if a compaction is due; it stays due until
    /// [`AutoCompaction::compacted`] is called. With [`Retention::Period`], this also records the
    /// current `revision` if a sample is due.
    pub fn due(&mut self, now: Duration, revision: Revision) -> Option<Revision> {
        let (interval, target) = match self.retention {
            Retention::Revisions(kept) => {
                (REVISIONS_INTERVAL, Revision(revision.0.saturating_sub(kept)))
            }
            Retention::Period(period) => {
                let interval = period.min(PERIOD_INTERVAL_MAX);
                let sample_interval = interval / SAMPLES_PER_INTERVAL;
                if self.samples.back().is_none_or(|(at, _)| now >= *at + sample_interval) {
                    self.samples.push_back((now, revision));
                }

                // Nothing is known to be old enough until the member has run for a whole period.
                let period_start = now.checked_sub(period)?;
                (interval, self.revision_at(period_start)?)
            }
        };

        // The target is zero or negative while the current revision does not exceed the number of
        // revisions to keep.
        let is_due = target > Revision::ZERO && now >= self.compacted_at + interval;
        is_due.then_some(target)
    }

    /// Returns the next time after `now` at which [`AutoCompaction::due`] must be called even if
    /// the revision stays the same.
    #[must_use]
    pub fn next_change(&self, now: Duration) -> Option<Duration> {
        let Retention::Period(period) = self.retention else {
            let due_at = self.compacted_at + REVISIONS_INTERVAL;
            return (due_at > now).then_some(due_at);
        };

        // Take the earliest of three times: when the next sample is due; when a sample becomes
        // older than the retention period, so that its revision may be compacted; and when the
        // interval since the last compaction ends. The oldest sample may already be older than the
        // retention period, so the second oldest sample is considered too.
        let interval = period.min(PERIOD_INTERVAL_MAX);
        let sample =
            self.samples.back().map_or(now, |(at, _)| *at) + interval / SAMPLES_PER_INTERVAL;
        let aged = self.samples.iter().take(2).map(|(at, _)| at.saturating_add(period));
        let later = aged.chain([self.compacted_at + interval]).filter(|at| *at > now);
        Some(later.fold(sample, Duration::min))
    }

    /// Records a compaction.
    pub fn compacted(&mut self, now: Duration) {
        self.compacted_at = now;
    }

    /// Returns the last revision that was recorded up to `time`, and forgets earlier ones. Returns
    /// `None` if even the first sample was taken after `time`.
    fn revision_at(&mut self, time: Duration) -> Option<Revision> {
        let last = self.samples.partition_point(|(at, _)| *at <= time).checked_sub(1)?;
        self.samples.drain(..last);
        self.samples.front().map(|(_, revision)| *revision)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The store gets one revision per minute. Each row has the minutes and revisions of the first
    /// three compactions.
    #[test]
    fn periodic_and_revision_retention_compact_at_the_expected_times() {
        let minutes = |count: i64| Duration::from_secs(count.unsigned_abs() * 60);
        for (retention, expected) in [
            (Retention::Period(minutes(10)), [(10, 1), (20, 11), (30, 21)]),
            (Retention::Period(minutes(180)), [(180, 1), (240, 61), (300, 121)]),
            (Retention::Revisions(2), [(5, 4), (10, 9), (15, 14)]),
            (Retention::Revisions(100), [(100, 1), (105, 6), (110, 11)]),
        ] {
            let mut schedule = AutoCompaction::new(retention);
            let compactions = (0..1000).filter_map(|minute| {
                let target = schedule.due(minutes(minute), Revision(minute + 1))?;
                schedule.compacted(minutes(minute));
                Some((minute, target.0))
            });
            assert_eq!(compactions.collect::<Vec<_>>()[..3], expected, "{retention:?}");
            assert!(schedule.samples.len() <= 32);
        }
    }

    #[test]
    fn waking_only_when_scheduled_gives_the_same_compactions_as_polling() {
        let period = |seconds| Retention::Period(Duration::from_secs(seconds));
        for retention in [period(600), period(4000), Retention::Revisions(2)] {
            let (mut polled, mut woken) =
                (AutoCompaction::new(retention), AutoCompaction::new(retention));
            let (mut next, mut calls) = (Some(Duration::ZERO), 0);
            for now in (0..10_000).map(Duration::from_secs) {
                let compact = |schedule: &mut AutoCompaction| {
                    schedule.due(now, Revision(9)).inspect(|_| schedule.compacted(now))
                };
                let mut found = None;
                if next.is_some_and(|next| next <= now) {
                    found = compact(&mut woken);
                    (next, calls) = (woken.next_change(now), calls + 1);
                }
                assert_eq!(found, compact(&mut polled), "{retention:?} at {now:?}");
            }
            assert!(calls < 200, "{retention:?}: {calls}");
        }
    }
}
