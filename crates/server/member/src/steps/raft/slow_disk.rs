//! Tracks how long log writes take.
//!
//! Never:      reads a clock.
//! Source:     in etcd the raft loop waits for each write, so a leader whose disk hangs sends no
//!             heartbeats and is replaced. Here raft continues, and must transfer the
//!             leadership itself.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// A leader transfers its leadership when log writes are pending but none has finished for this
/// many election timeouts, at least for [`STUCK_MIN`].
const STUCK_ELECTION_TIMEOUTS: u32 = 5;
const STUCK_MIN: Duration = Duration::from_secs(5);
/// Log writes count as slow when some are pending but none has finished for one election timeout,
/// at least for this time.
const SLOW_MIN: Duration = Duration::from_secs(1);

/// The log writes that the step `Log` has not finished yet.
#[derive(Debug, Default)]
pub(crate) struct SlowLog {
    under_way: VecDeque<(u64, Instant)>,
    /// When the last log write finished.
    ended: Option<Instant>,
    /// When this member last tried to transfer its leadership.
    tried_transfer: Option<Instant>,
}

impl SlowLog {
    /// Records the start of a log write.
    pub(crate) fn began(&mut self, number: u64, now: Instant) {
        self.under_way.push_back((number, now));
    }

    /// Records that the log write with this number and all earlier ones are durable.
    pub(crate) fn ended(&mut self, number: u64, now: Instant) {
        self.ended = Some(now);
        while self.under_way.front().is_some_and(|(first, _)| *first <= number) {
            self.under_way.pop_front();
        }
    }

    /// Returns for how long log writes have been pending without any of them finishing.
    pub(crate) fn waits(&self, now: Instant) -> Duration {
        let since =
            self.under_way.front().map(|(_, began)| self.ended.map_or(*began, |it| it.max(*began)));
        since.map_or(Duration::ZERO, |since| now.saturating_duration_since(since))
    }

    /// Whether log writes are so slow that lease renewals through other members may be waiting for
    /// the disk.
    pub(crate) fn is_slow(&self, now: Instant, election_timeout: Duration) -> bool {
        self.waits(now) >= election_timeout.max(SLOW_MIN)
    }

    /// Whether log writes are so slow that a leader should transfer its leadership.
    pub(crate) fn is_stuck(&self, now: Instant, election_timeout: Duration) -> bool {
        let timeout = STUCK_MIN.max(STUCK_ELECTION_TIMEOUTS * election_timeout);
        self.waits(now) >= timeout
            && self.tried_transfer.is_none_or(|last| now.saturating_duration_since(last) >= timeout)
    }

    /// Records an attempt to transfer the leadership. The next attempt is made only after the same
    /// timeout has passed again.
    pub(crate) fn tried_transfer(&mut self, now: Instant) {
        self.tried_transfer = Some(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_that_does_not_end_is_noticed() {
        let (mut log, start) = (SlowLog::default(), Instant::now());
        let at = |seconds: u64| start + Duration::from_secs(seconds);
        let timeout = Duration::from_secs(1);
        log.began(1, at(0));
        log.began(2, at(3));
        log.ended(1, at(4));
        assert!(!log.is_slow(at(4), timeout), "the disk is busy, but writes finish");
        assert!(log.is_slow(at(5), timeout));
        assert!(!log.is_stuck(at(8), timeout) && log.is_stuck(at(9), timeout));
        log.tried_transfer(at(9));
        assert!(!log.is_stuck(at(13), timeout) && log.is_stuck(at(14), timeout));
        log.ended(5, at(15));
        assert!(!log.is_slow(at(20), timeout) && !log.is_stuck(at(20), timeout));
    }
}
