//! Tracks how long log writes take, and decides when a leader's disk is too slow to lead with.
//!
//! A leader sends entries to its followers while it is still writing them, so the followers can
//! commit them first. The time until that commit shows how fast the followers' disks write the same
//! entries. If their disks are slow too, no other leader would do better.
//!
//! Never:      reads a clock.
//! Source:     in etcd the raft loop waits for each write, so a leader with a slow disk misses its
//!             heartbeats and is replaced. Here raft continues, and must hand over by itself.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use types::LogIndex;

/// Lower limit for [`SlowLog::timeout`]. Even on a healthy disk, a write can take longer than a
/// very short election timeout.
const TIMEOUT_MIN: Duration = Duration::from_secs(1);
/// A write on the leader *lags* if it takes at least half of [`SlowLog::timeout`], and also this
/// many times as long as the followers took to commit the same entries. Even identical disks can
/// differ by a factor of two, because a write may first wait for the sync in progress.
const LAG_FACTOR: u32 = 4;
/// Regardless of [`LAG_FACTOR`], a write counts as lagging if it is still unfinished this many
/// times [`SlowLog::timeout`] after the followers have committed its entries.
const STUCK_TIMEOUTS: u32 = 10;
/// A leader transfers its leadership when consecutive lagging writes (see [`LAG_FACTOR`]) have
/// taken this many times [`SlowLog::timeout`] in total.
const LAG_TIMEOUTS: u32 = 2;
/// Time between two attempts to transfer the leadership, in multiples of [`SlowLog::timeout`].
/// Attempts must be rare, because a failed transfer blocks writes for an election timeout.
const RETRY_TIMEOUTS: u32 = 5;

/// Times this member's log writes, to detect that its disk is much slower than the disks of its
/// followers.
pub(super) struct SlowLog {
    /// The election timeout, but at least [`TIMEOUT_MIN`].
    timeout: Duration,
    pending: VecDeque<Write>,
    /// When the last finished write began, and when it finished.
    began: Instant,
    ended: Instant,
    /// The total time of the latest unbroken series of finished writes that lagged (see
    /// [`LAG_FACTOR`]). A write that does not lag resets it to zero.
    lagged: Duration,
    next_attempt: Instant,
}

struct Write {
    number: u64,
    last: LogIndex,
    began: Instant,
    /// How long after `began` the entries were committed; `None` until then.
    commit_time: Option<Duration>,
}

impl SlowLog {
    pub(super) fn new(election_timeout: Duration, now: Instant) -> Self {
        let timeout = election_timeout.max(TIMEOUT_MIN);
        Self {
            timeout,
            pending: VecDeque::new(),
            began: now,
            ended: now,
            lagged: Duration::ZERO,
            next_attempt: now,
        }
    }

    /// Records the start of a write of the entries up to `last`.
    pub(super) fn began(&mut self, number: u64, last: LogIndex, now: Instant) {
        self.pending.push_back(Write { number, last, began: now, commit_time: None });
    }

    /// Notes how long it took to commit each unfinished write whose entries the commit index
    /// `index` has just reached.
    pub(super) fn committed(&mut self, index: LogIndex, now: Instant) {
        let first = self.pending.partition_point(|write| write.commit_time.is_some());
        for write in self.pending.range_mut(first..).take_while(|write| write.last <= index) {
            write.commit_time = Some(now - write.began);
        }
    }

    /// Records that the write with this number and all earlier ones are durable.
    pub(super) fn ended(&mut self, number: u64, now: Instant) {
        let count = self.pending.partition_point(|write| write.number <= number);
        // Writes without entries are not in `pending`, so the count is 0 if only such writes ended.
        if count > 0 {
            self.lagged = self.lag(now);
            self.began = self.pending[0].began;
            self.ended = now;
            self.pending.drain(..count);
        }
    }

    /// Whether the last finished write or an unfinished write has taken at least half of `timeout`.
    /// If this member were the leader, a write that slow could count as lagging behind the
    /// followers' disks.
    pub(super) fn may_lag(&self, now: Instant) -> bool {
        let pending = self.pending.front().map_or(Duration::ZERO, |write| now - write.began);
        pending.max(self.ended - self.began) >= self.lag_min()
    }

    /// Whether a leader should transfer its leadership.
    pub(super) fn should_hand_over(&self, now: Instant) -> bool {
        now >= self.next_attempt && self.lag(now) >= LAG_TIMEOUTS * self.timeout
    }

    /// Records an attempt to transfer the leadership.
    pub(super) fn tried_transfer(&mut self, now: Instant) {
        self.next_attempt = now + RETRY_TIMEOUTS * self.timeout;
    }

    /// Returns the time below which a write never counts as lagging.
    fn lag_min(&self) -> Duration {
        self.timeout / 2
    }

    /// Returns the time spent on a pending write, without the part that overlaps earlier writes.
    fn waited(&self, write: &Write, now: Instant) -> Duration {
        now - write.began.max(self.ended)
    }

    /// Returns the total time of the current series of *lagging* writes, which are writes that take
    /// much longer here than the followers took to commit them (see [`LAG_FACTOR`]). Returns zero
    /// if no unfinished write lags.
    ///
    /// Any unfinished write counts, not only the oldest, because the oldest write may date from a
    /// time when the followers' disks were slow too.
    fn lag(&self, now: Instant) -> Duration {
        // Only a write that the followers have committed can be compared with their disks.
        let long = self.pending.iter().take_while(|write| now - write.began >= self.lag_min());
        let mut committed = long.map_while(|write| Some((write, write.commit_time?)));

        let limit = |time: Duration| (LAG_FACTOR * time).min(time + STUCK_TIMEOUTS * self.timeout);
        match committed.find(|(write, time)| now - write.began >= limit(*time)) {
            Some((write, _)) => self.lagged + self.waited(write, now),
            None => Duration::ZERO,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes an entry at each interval for 10 s, in groups whose syncs take the given times in
    /// turn. Returns when the leader tries to hand over. All times are in milliseconds.
    fn attempts(timeout: u64, interval: u64, syncs: &[u64], commit: u64) -> Vec<u64> {
        let start = Instant::now();
        let mut log = SlowLog::new(Duration::from_millis(timeout), start);
        let mut syncs = syncs.iter().cycle();
        let (mut syncing, mut attempts) = (None, Vec::new());
        for ms in (0..10_000).step_by(10) {
            let (now, number) = (start + Duration::from_millis(ms), ms / interval + 1);
            if let Some((number, _)) = syncing.take_if(|(_, end)| *end == ms) {
                log.ended(number, now);
            }
            if ms % interval == 0 {
                log.began(number, LogIndex(number), now);
            }
            if syncing.is_none() && !log.pending.is_empty() {
                syncing = Some((number, ms + syncs.next().unwrap()));
            }
            log.committed(LogIndex(ms.checked_sub(commit).map_or(0, |it| it / interval + 1)), now);
            if log.should_hand_over(now) {
                log.tried_transfer(now);
                attempts.push(ms);
            }
        }
        attempts
    }

    #[test]
    fn leadership_is_transferred_only_if_the_leaders_disk_stays_slower_than_followers() {
        for (case, timeout, interval, syncs, commit, expected) in [
            ("healthy", 1_000, 100, &[20][..], 10, &[][..]),
            ("slower, but usable", 1_000, 100, &[200], 10, &[]),
            ("slow", 1_000, 100, &[1_200], 10, &[2_000, 7_000]),
            ("stuck", 1_000, 100, &[60_000], 10, &[2_000, 7_000]),
            ("slow with rare writes", 1_000, 5_000, &[1_200], 10, &[5_800]),
            ("single stalls", 1_000, 100, &[1_500, 10, 10], 10, &[]),
            ("all slow", 1_000, 100, &[2_000], 2_000, &[]),
            ("all slow, the others less", 1_000, 100, &[2_000], 1_200, &[]),
            ("no quorum without it", 1_000, 100, &[60_000], 60_000, &[]),
            ("long timeout", 5_000, 100, &[1_200], 10, &[]),
            ("short timeout", 100, 100, &[200], 10, &[]),
        ] {
            assert_eq!(attempts(timeout, interval, syncs, commit), expected, "{case}");
        }
    }

    #[test]
    fn leadership_is_transferred_if_only_followers_recover_from_a_disk_stall() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        for (writes_go_on, expected) in [(true, 62), (false, 70)] {
            let mut log = SlowLog::new(Duration::from_secs(1), start);
            log.began(1, LogIndex(1), at(0));
            if writes_go_on {
                log.began(2, LogIndex(2), at(60));
            }
            log.committed(LogIndex(2), at(60));
            assert_eq!((60..300).find(|now| log.should_hand_over(at(*now))), Some(expected));
        }
    }
}
