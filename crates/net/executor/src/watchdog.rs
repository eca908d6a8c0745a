//! Decides when the watchdog's timer is set.
//!
//! Setting it at each wake-up and clearing it at each sleep costs two system calls. While short
//! wake-ups follow each other closely, it is only moved ahead now and then instead.
//!
//! Never:      reads a clock or touches the timer.
//! Invariants: while a worker is active, the timer fires within [`FIRST_CHECK_LATEST`]; while none
//!             is, it fires at most once.

use std::time::{Duration, Instant};

use crate::{CHECK_INTERVAL, FIRST_CHECK, FIRST_CHECK_LATEST};

/// The timer may run during a sleep of up to this length without firing.
const SLEEP_MAX: Duration = Duration::from_millis(10);
/// Number of short wake-ups and sleeps in a row after which the timer is left running during sleeps.
const SHORT_ROUNDS_MIN: u32 = 32;

/// What to do with the timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Setting {
    /// Fire after this time, and then every [`CHECK_INTERVAL`].
    Start(Duration),
    Stop,
}

/// The state of the timer, and the recent rhythm of the workers.
pub(crate) struct Watchdog {
    /// Whether a worker is active, and since when that has been so.
    is_active: bool,
    since: Instant,
    fires_at: Option<Instant>,
    short_rounds: u32,
}

impl Watchdog {
    /// Starts with a stopped timer and no active worker.
    pub(crate) fn new(now: Instant) -> Self {
        Self { is_active: false, since: now, fires_at: None, short_rounds: 0 }
    }

    pub(crate) fn is_active(&self) -> bool {
        self.is_active
    }

    /// Records that the first worker has become active, or that the last one no longer is.
    pub(crate) fn toggle(&mut self, now: Instant) -> Option<Setting> {
        let lasted = now.saturating_duration_since(std::mem::replace(&mut self.since, now));
        self.is_active = !self.is_active;
        if lasted >= if self.is_active { SLEEP_MAX } else { FIRST_CHECK } {
            self.short_rounds = 0;
        }
        if self.is_active {
            let is_in_time = self.fires_at.is_some_and(|at| at > now);
            return (!is_in_time).then(|| self.start(now, FIRST_CHECK));
        }
        self.short_rounds = self.short_rounds.saturating_add(1);
        if self.short_rounds <= SHORT_ROUNDS_MIN {
            return Some(self.stop());
        }
        let outlasts_sleep = self.fires_at.is_some_and(|at| at >= now + SLEEP_MAX);
        (!outlasts_sleep).then(|| self.start(now, FIRST_CHECK_LATEST))
    }

    /// Records that the timer has fired.
    pub(crate) fn fired(&mut self, now: Instant) -> Option<Setting> {
        (self.short_rounds, self.fires_at) = (0, Some(now + CHECK_INTERVAL));
        (!self.is_active).then(|| self.stop())
    }

    fn start(&mut self, now: Instant, delay: Duration) -> Setting {
        self.fires_at = Some(now + delay);
        Setting::Start(delay)
    }

    fn stop(&mut self) -> Setting {
        self.fires_at = None;
        Setting::Stop
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A watchdog with a timer that does what it is told.
    struct Timed {
        watchdog: Watchdog,
        now: Instant,
        due: Option<Instant>,
        settings: u32,
    }

    impl Timed {
        fn new() -> Self {
            let now = Instant::now();
            Self { watchdog: Watchdog::new(now), now, due: None, settings: 0 }
        }

        fn obey(&mut self, setting: Option<Setting>) {
            self.settings += u32::from(setting.is_some());
            match setting {
                Some(Setting::Start(delay)) => self.due = Some(self.now + delay),
                Some(Setting::Stop) => self.due = None,
                None => {}
            }
        }

        /// Switches between awake and asleep, and stays so for `micros`. Returns when the timer
        /// fired, counted from the switch.
        fn toggle(&mut self, micros: u64) -> Vec<Duration> {
            let setting = self.watchdog.toggle(self.now);
            self.obey(setting);
            let (began, end) = (self.now, self.now + Duration::from_micros(micros));
            let mut checks = Vec::new();
            while let Some(due) = self.due.filter(|due| *due <= end) {
                (self.now, self.due) = (due, Some(due + CHECK_INTERVAL));
                checks.push(due - began);
                let setting = self.watchdog.fired(due);
                self.obey(setting);
            }
            self.now = end;
            checks
        }

        /// Simulates `count` requests. Each wakes the worker three times and ends with a pause.
        fn requests(&mut self, count: u32, pause_micros: u64) {
            for micros in (0..count).flat_map(|_| [100, 100, 100, 100, 100, pause_micros]) {
                assert_eq!(self.toggle(micros), []);
            }
        }
    }

    #[test]
    fn the_timer_is_set_once_for_a_request_only_under_a_lasting_load() {
        for (pause_micros, settings) in [(33_000, 6), (3_000, 1), (9_000, 1)] {
            let mut timed = Timed::new();
            timed.requests(20, pause_micros);
            timed.settings = 0;
            timed.requests(10, pause_micros);
            assert_eq!(timed.settings, 10 * settings, "{pause_micros}");
        }
    }

    #[test]
    fn a_long_task_is_seen_in_time_and_a_long_sleep_is_disturbed_once_at_most() {
        for requests in 0..20 {
            let mut timed = Timed::new();
            timed.requests(requests, 1_000);
            let checks = timed.toggle(50_000);
            assert!(checks[0] <= FIRST_CHECK_LATEST && checks[1] == checks[0] + CHECK_INTERVAL);
            assert_eq!((timed.toggle(1_000), timed.toggle(50_000)[0]), (vec![], FIRST_CHECK));
            timed.toggle(1_000);
            timed.requests(requests, 1_000);
            timed.toggle(100);
            assert!(timed.toggle(1_000_000).len() <= 1 && timed.due.is_none());
        }
    }
}
