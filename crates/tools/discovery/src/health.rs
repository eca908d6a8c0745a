//! Runs the checks of an instance, and decides from their results whether it is healthy.

use std::time::{Duration, SystemTime};

use futures_util::future::join_all;
use registry::Status;
use tokio::time::{Instant, sleep_until};

use crate::check::Check;

/// The interval after the first check. It doubles until a check has passed, so that an instance
/// which starts quickly is found quickly.
const FIRST_INTERVAL: Duration = Duration::from_millis(50);
/// How many intervals an instance may take to start before it counts as failing.
const START_INTERVALS: u32 = 5;
/// Minimum number of intervals between reports of changed failure output. Each report is a write.
const OUTPUT_INTERVALS: u32 = 10;

/// The checks of one instance. It is healthy if all pass.
#[derive(Clone, Debug, PartialEq)]
pub struct Checks {
    /// The checks, which run concurrently.
    pub all: Vec<Check>,
    /// The time from one round to the next.
    pub interval: Duration,
    /// How many rounds in a row change the verdict.
    pub thresholds: Thresholds,
}

impl Checks {
    /// Checks the instance until the future is dropped, and reports each new verdict or output.
    pub(crate) async fn follow(&self, host: &str, port: u16, report: impl Fn(Result<(), Status>)) {
        let mut health = Health::new(self.thresholds);
        let mut interval = FIRST_INTERVAL.min(self.interval);
        let mut report_at = Instant::now() + self.interval * START_INTERVALS;
        let mut failing_since = None;
        loop {
            let began = Instant::now();
            let outcome = self.run(host, port).await;
            let has_changed = health.record(outcome.is_ok());
            match outcome {
                Ok(()) => {
                    interval = self.interval;
                    failing_since = failing_since.filter(|_| !health.is_healthy);
                    if has_changed {
                        report(Ok(()));
                    }
                }
                Err(reason) => {
                    let since_ms = *failing_since.get_or_insert_with(unix_ms);
                    if has_changed || (!health.is_healthy && began >= report_at) {
                        report_at = began + self.interval * OUTPUT_INTERVALS;
                        report(Err(Status { since_ms, reason }));
                    }
                }
            }
            sleep_until(began + interval).await;
            interval = (interval * 2).min(self.interval);
        }
    }

    /// Errors identify a check by its number, because its command line may contain a password.
    async fn run(&self, host: &str, port: u16) -> Result<(), String> {
        let outcomes = join_all(self.all.iter().map(|check| check.run(host, port))).await;
        (1..).zip(outcomes).try_for_each(|(number, outcome)| {
            outcome.map_err(|reason| {
                if self.all.len() > 1 { format!("check {number}: {reason}") } else { reason }
            })
        })
    }
}

pub(crate) fn unix_ms() -> i64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |time| time.as_millis().try_into().unwrap_or(0))
}

/// How many checks in a row have to agree before the verdict changes. Both are at least 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Thresholds {
    /// Checks that have to pass before an instance is healthy.
    pub rise: u32,
    /// Checks that have to fail before it is unhealthy.
    pub fall: u32,
}

/// The verdict about an instance. It begins as unhealthy.
#[derive(Clone, Copy, Debug)]
struct Health {
    thresholds: Thresholds,
    is_healthy: bool,
    /// Checks in a row that have contradicted the verdict.
    against: u32,
}

impl Health {
    /// The verdict before the first check.
    fn new(thresholds: Thresholds) -> Self {
        Self { thresholds, is_healthy: false, against: 0 }
    }

    /// Records the result of a check. Returns whether the verdict has changed to that result.
    fn record(&mut self, has_passed: bool) -> bool {
        self.against = if has_passed == self.is_healthy { 0 } else { self.against + 1 };
        let needed = if self.is_healthy { self.thresholds.fall } else { self.thresholds.rise };
        let has_changed = self.against >= needed.max(1);
        if has_changed {
            (self.is_healthy, self.against) = (has_passed, 0);
        }
        has_changed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn health_status_changes_only_after_enough_consecutive_checks() {
        for (rise, fall, checks, changes) in [
            (1, 1, "+-++--", "^v^.v."),
            (2, 3, "-+-++--+---++", "....^.....v.^"),
            (2, 2, "+-+-+-++-+-+-+", ".......^......"),
            (3, 1, "+++-++-+++", "..^v.....^"),
        ] {
            let mut health = Health::new(Thresholds { rise, fall });
            let shown = checks.chars().map(|check| match (health.record(check == '+'), check) {
                (false, _) => '.',
                (true, '+') => '^',
                (true, _) => 'v',
            });
            assert_eq!(shown.collect::<String>(), changes, "{checks}");
        }
    }
}
