//! Remembers which clients were held back lately.

use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use shares::{Counts, Recording, Shares};
use tokio::time::Instant;

/// An event is remembered for one to two periods.
const PERIOD: Duration = Duration::from_secs(7);
/// Nothing older is reported, even if the process was suspended.
const AGE_MAX: Duration = Duration::from_secs(15);
/// Further clients of a period are omitted.
const ROWS_MAX: usize = 200;

pub(crate) struct RecentlyHeldBack {
    shares: Arc<Shares>,
    state: Mutex<(Recording, Periods)>,
}

/// The start and the counts of the current period and the previous one.
struct Periods([(Instant, Counts); 2]);

impl RecentlyHeldBack {
    pub(crate) fn start(handle: &runtime::Handle) -> Arc<Self> {
        let shares = Arc::clone(handle.shares());
        let state = Mutex::new((shares.record(), Periods::new(Instant::now())));
        let recent = Arc::new(Self { shares, state });
        let rotating = rotate(Arc::downgrade(&recent));
        handle.executor().spawn(executor::Priority::Normal, rotating).detach();
        recent
    }

    /// Returns the counts of the last 7 to 15 s.
    pub(super) fn counts(&self) -> Counts {
        let (recording, periods) = &mut *self.state.lock().unwrap_or_else(PoisonError::into_inner);
        periods.add(std::mem::replace(recording, self.shares.record()).finish(), Instant::now())
    }
}

async fn rotate(recent: Weak<RecentlyHeldBack>) {
    while let Some(end) = recent.upgrade().map(|recent| {
        recent.counts();
        recent.state.lock().unwrap_or_else(PoisonError::into_inner).1.end()
    }) {
        tokio::time::sleep_until(end).await;
    }
}

impl Periods {
    fn new(now: Instant) -> Self {
        Self([(now, Counts::new()), (now, Counts::new())])
    }

    fn end(&self) -> Instant {
        self.0[0].0 + PERIOD
    }

    /// Adds what has happened since the last call, and returns the sum of the recent periods.
    fn add(&mut self, new: Counts, now: Instant) -> Counts {
        merge(&mut self.0[0].1, new);
        if now >= self.end() {
            self.0[1] = std::mem::replace(&mut self.0[0], (now, Counts::new()));
        }
        let mut sum = Counts::new();
        for (_, counts) in self.0.iter().filter(|(start, _)| now - *start <= AGE_MAX) {
            merge(&mut sum, counts.clone());
        }
        sum
    }
}

fn merge(sum: &mut Counts, counts: Counts) {
    for (case, count) in counts {
        if sum.len() < ROWS_MAX || sum.contains_key(&case) {
            *sum.entry(case).or_default() += count;
        }
    }
}

#[cfg(test)]
mod tests {
    use shares::{HeldBack, Outcome, Resource};

    use super::*;

    #[test]
    fn an_event_is_reported_only_while_it_is_recent() {
        let case = HeldBack {
            address: String::new(),
            user: String::new(),
            resource: Resource::Writes,
            outcome: Outcome::Delayed,
        };
        let start = Instant::now();
        let mut periods = Periods::new(start);
        // The events that are seen after the long gap may be old.
        for (second, new, sum) in
            [(1, 1, 1), (7, 0, 1), (13, 2, 3), (14, 0, 2), (21, 0, 0), (99, 5, 0)]
        {
            let counts =
                periods.add([(case.clone(), new)].into(), start + Duration::from_secs(second));
            assert_eq!(counts.values().sum::<u64>(), sum, "at {second} s");
        }
    }
}
