//! Decides when the next commit begins.
//!
//! Source:     docs/decisions/0067-write-less.md.

use std::time::{Duration, Instant};

use crate::options::tuning::Tuning;
use crate::shared::state::Urgency;

/// Tracks when the next commit to the database is due, if any change waits for a commit.
pub(super) struct Schedule {
    interval: Duration,
    pause: Duration,
    /// When the last commit took its rows.
    began: Instant,
    /// When the last commit, or the last attempt at one, ended.
    ended: Instant,
    due: Option<Instant>,
}

impl Schedule {
    /// The first commit comes soon, because it creates the buckets and measures the database.
    pub(super) fn new(tuning: &Tuning, now: Instant) -> Self {
        let interval = tuning.flush_interval;
        let pause = tuning.flush_pause.min(interval);
        Self { interval, pause, began: now, ended: now, due: now.checked_add(pause) }
    }

    /// Moves the next commit to an earlier time if `urgency` asks for that.
    pub(super) fn plan(&mut self, urgency: Urgency, now: Instant) {
        let wanted = match urgency {
            Urgency::None => None,
            // A change may wait at most `interval` for its commit. A change that is reported right
            // after a commit may have been applied while that commit ran, so its waiting time
            // counts from the start of that commit.
            Urgency::Later if !self.has_paused(now) => self.began.checked_add(self.interval),
            Urgency::Later => now.checked_add(self.interval),
            Urgency::Soon => self.ended.checked_add(self.pause),
            Urgency::Now => Some(now),
        };
        self.due = self.due.into_iter().chain(wanted).min();
    }

    pub(super) fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Returns whether a commit is due. If so, records that the commit begins now, and clears the
    /// due time.
    pub(super) fn begin(&mut self, now: Instant) -> bool {
        let is_due = self.due.take_if(|due| *due <= now).is_some();
        if is_due {
            self.began = now;
        }
        is_due
    }

    pub(super) fn end(&mut self, now: Instant) {
        self.ended = now;
    }

    /// Whether at least [`Tuning::flush_pause`] has passed since the last commit ended. A shorter
    /// `flush_interval` replaces that time.
    pub(super) fn has_paused(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.ended) >= self.pause
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_urgent_flush_request_sets_the_next_commit_time() {
        use Urgency::{Later, Now, Soon};
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        // The last commit ran from 700 to 1,000.
        type Changes<'a> = &'a [(Urgency, u64)];
        let cases: [(Changes<'_>, Option<u64>); 8] = [
            (&[], None),
            (&[(Urgency::None, 1_010)], None),
            (&[(Later, 2_000), (Later, 2_500)], Some(2_900)),
            (&[(Later, 1_000)], Some(1_600)),
            (&[(Later, 1_010), (Soon, 1_020)], Some(1_100)),
            (&[(Soon, 1_020), (Later, 1_030)], Some(1_100)),
            (&[(Later, 1_010), (Soon, 3_000)], Some(1_100)),
            (&[(Soon, 1_020), (Now, 1_030)], Some(1_030)),
        ];
        for (requests, expected) in cases {
            let mut schedule = Schedule::new(&Tuning::default(), start);
            assert!(!schedule.begin(at(99)) && schedule.begin(at(700)));
            schedule.end(at(1_000));
            requests.iter().for_each(|(urgency, millis)| schedule.plan(*urgency, at(*millis)));
            assert_eq!(schedule.due(), expected.map(at), "{requests:?}");
        }
    }
}
