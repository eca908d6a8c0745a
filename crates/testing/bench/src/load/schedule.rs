//! Decides when requests are sent, and which of them count.
//!
//! Invariants: no side effects; the time is an argument, in ns since the start of the load. At a
//!             fixed rate, the time at which a request should be sent (its due time) depends only
//!             on its number, not on delays of earlier requests.

use std::time::Duration;

use super::options::Length;
use crate::numbers::{float, nanos, whole};

/// What a sender must do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// Send a request now. [`Ticket::due`] is the time from which its latency is measured.
    Send(Ticket),
    /// Wait until this time before the next request.
    Wait(u64),
    /// Stop, because the load is over.
    Over,
}

/// A request in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Ticket {
    /// When the request should have been sent. The latency of the request is measured from this
    /// time.
    pub(super) due: u64,
    /// Whether this request is one of those to count, if the load ends after a number of requests.
    /// If the load ends after a time, this is always true, and the time of the response decides
    /// whether the request counts.
    pub(super) counts: bool,
}

/// The schedule of a load.
#[derive(Clone, Debug)]
pub(super) struct Schedule {
    warm_up: u64,
    length: Length,
    /// The time between two requests in ns if the load has a fixed rate, or `None` otherwise.
    interval: Option<f64>,
    /// Number of requests sent so far, if the load has a fixed rate.
    paced: u64,
    /// Number of requests sent in the measured window so far.
    measured: u64,
}

impl Schedule {
    /// Creates a schedule. `rate` is in requests per second.
    pub(super) fn new(warm_up: Duration, length: Length, rate: Option<f64>) -> Self {
        let interval = rate.map(|rate| 1e9 / rate);
        Self { warm_up: nanos(warm_up), length, interval, paced: 0, measured: 0 }
    }

    /// Returns the start of the measured window, in ns since the start of the load.
    pub(super) fn warm_up(&self) -> u64 {
        self.warm_up
    }

    /// Returns the end of the measured window, in ns since the start of the load. If the load does
    /// not end after a time, returns `None`.
    pub(super) fn end(&self) -> Option<u64> {
        match self.length {
            Length::Time(length) => Some(self.warm_up + nanos(length)),
            Length::Requests(_) => None,
        }
    }

    /// Whether the load has a fixed rate.
    pub(super) fn is_paced(&self) -> bool {
        self.interval.is_some()
    }

    /// Returns what a sender without a request in progress must do at the time `now`.
    pub(super) fn next(&mut self, now: u64) -> Next {
        let due = self.due(now);
        let is_over = match self.length {
            Length::Time(_) => self.end().is_some_and(|end| due >= end),
            Length::Requests(requests) => due >= self.warm_up && self.measured >= requests,
        };
        if is_over {
            return Next::Over;
        }
        if due > now {
            return Next::Wait(due);
        }
        if self.interval.is_some() {
            self.paced += 1;
        }
        let is_measured = due >= self.warm_up;
        if is_measured {
            self.measured += 1;
        }
        let counts = is_measured || matches!(self.length, Length::Time(_));
        Next::Send(Ticket { due, counts })
    }

    /// Returns the time between two requests at a fixed rate, or zero if the load has no fixed
    /// rate.
    pub(super) fn interval(&self) -> Duration {
        Duration::from_nanos(self.due_at(1))
    }

    /// Returns when the request with this number should be sent, for a load with a fixed rate.
    pub(super) fn due_at(&self, number: u64) -> u64 {
        self.interval.map_or(0, |interval| whole(float(number) * interval))
    }

    /// Returns how many requests should have been sent by this time, for a load with a fixed rate.
    pub(super) fn paced_until(&self, now: u64) -> u64 {
        let due = self.interval.map_or(0, |interval| whole(float(now) / interval) + 1);
        due.min(self.paced_total())
    }

    /// Returns the total number of requests of a load with a fixed rate, including those in the
    /// warm-up.
    pub(super) fn paced_total(&self) -> u64 {
        let before =
            |time: u64| self.interval.map_or(0, |interval| whole((float(time) / interval).ceil()));
        match self.length {
            Length::Time(_) => before(self.end().unwrap_or(0)),
            Length::Requests(requests) => before(self.warm_up) + requests,
        }
    }

    /// Returns when the next request should be sent.
    fn due(&self, now: u64) -> u64 {
        if self.is_paced() { self.due_at(self.paced) } else { now }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::tally::Tally;

    const SECOND: u64 = 1_000_000_000;

    fn schedule(warm_up: u64, length: Length, rate: Option<f64>) -> Schedule {
        Schedule::new(Duration::from_nanos(warm_up), length, rate)
    }

    #[test]
    fn a_closed_loop_sends_at_once_until_time_is_over() {
        let mut schedule = schedule(SECOND, Length::Time(Duration::from_secs(2)), None);
        for now in [0, 5, SECOND, 3 * SECOND - 1] {
            assert_eq!(schedule.next(now), Next::Send(Ticket { due: now, counts: true }));
        }
        assert_eq!(schedule.next(3 * SECOND), Next::Over);
    }

    #[test]
    fn a_number_of_requests_counts_from_the_end_of_the_warm_up() {
        let mut schedule = schedule(SECOND, Length::Requests(2), None);
        for now in [0, 1, 2, SECOND, SECOND + 9] {
            let counts = now >= SECOND;
            assert_eq!(schedule.next(now), Next::Send(Ticket { due: now, counts }));
        }
        assert_eq!(schedule.next(SECOND + 10), Next::Over);
    }

    #[test]
    fn at_a_fixed_rate_latency_starts_at_the_due_time() {
        // The load has 1000 requests per s and one sender. The server stalls from 0.1 s to 0.6 s,
        // and otherwise responds within 1 ms. So all but one of the requests that are due during
        // the stall are sent late.
        let millis = 1_000_000;
        let mut schedule = schedule(0, Length::Time(Duration::from_secs(1)), Some(1000.0));
        let (mut now, mut tally) = (0, Tally::new());
        tally.begin(0);
        let mut requests = 0;
        loop {
            match schedule.next(now) {
                Next::Send(ticket) => {
                    let stalled = (100 * millis..600 * millis).contains(&now);
                    now = if stalled { 600 * millis } else { now + millis / 10 };
                    tally.answered(ticket, now);
                    requests += 1;
                }
                Next::Wait(until) => now = until,
                Next::Over => break,
            }
        }
        assert_eq!(requests, 1000);
        let latency = tally.latency();
        assert!((latency.max_us - 500_000.0).abs() < 2000.0, "{latency:?}");
        // Half of all requests should have been sent during the stall. A closed loop sends no
        // requests during a stall, so its median would be only 100 us.
        assert!(latency.p50_us > 20_000.0, "{latency:?}");
        assert!(latency.p90_us > 350_000.0, "{latency:?}");
    }

    #[test]
    fn permits_are_added_when_requests_are_due() {
        let schedule = schedule(SECOND, Length::Time(Duration::from_secs(1)), Some(3.0));
        assert_eq!(schedule.paced_total(), 6);
        let until = [0, SECOND / 3 - 1, SECOND / 3 + 1, SECOND, 9 * SECOND];
        assert_eq!(until.map(|now| schedule.paced_until(now)), [1, 1, 2, 4, 6]);
        for number in 0..6 {
            assert_eq!(schedule.paced_until(schedule.due_at(number) + 1), number + 1);
        }
    }

    #[test]
    fn a_rate_can_be_combined_with_a_number_of_requests() {
        let mut schedule = schedule(SECOND / 2, Length::Requests(3), Some(4.0));
        let mut sent = Vec::new();
        let mut now = 0;
        loop {
            match schedule.next(now) {
                Next::Send(ticket) => sent.push(ticket.due),
                Next::Wait(until) => now = until,
                Next::Over => break,
            }
        }
        let quarter = SECOND / 4;
        assert_eq!(sent, [0, quarter, 2 * quarter, 3 * quarter, 4 * quarter]);
        assert_eq!(schedule.paced_total(), 5);
    }
}
