//! Records when entries were written and committed, so that a request can tell where its time went.
//! Times are kept per batch of entries, until the batch is applied. No decision depends on them.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use types::LogIndex;

/// Maximum number of log writes, and of batches of committed entries, whose times are kept. The
/// time of a write or batch beyond this limit is reported as time spent waiting for the quorum.
const BATCHES_MAX: usize = 8192;

/// The times at which a request passed each stage from raft to apply. If the client gave up, the
/// stages that the request never reached have the time at which the client gave up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StageTimes {
    /// When raft took the request.
    pub taken: Instant,
    /// How long this member's log took to write the entry.
    pub log_write: Duration,
    /// When a quorum was known to have responded.
    pub committed: Instant,
    /// When the entry was applied.
    pub applied: Instant,
}

impl StageTimes {
    /// Returns the stage times of a request that raft has not yet taken from its inbox.
    #[must_use]
    pub fn not_taken(now: Instant) -> Self {
        Self { taken: now, log_write: Duration::ZERO, committed: now, applied: now }
    }
}

struct Write {
    number: u64,
    first_index: LogIndex,
    last_index: LogIndex,
    began: Instant,
    ended: Option<Instant>,
}

struct Commit {
    last_index: LogIndex,
    at: Instant,
    log_write: Duration,
}

/// The times of the log writes whose entries are not committed yet, and of the batches of committed
/// entries that are not applied yet.
#[derive(Default)]
pub(super) struct Timeline {
    writes: VecDeque<Write>,
    commits: VecDeque<Commit>,
}

impl Timeline {
    pub(super) fn write_began(
        &mut self,
        number: u64,
        indexes: (LogIndex, LogIndex),
        began: Instant,
    ) {
        let (first_index, last_index) = indexes;

        // A new leader may overwrite entries. The writes of the replaced entries are forgotten.
        while self.writes.back().is_some_and(|write| write.last_index >= first_index) {
            self.writes.pop_back();
        }

        if self.writes.len() < BATCHES_MAX {
            self.writes.push_back(Write { number, first_index, last_index, began, ended: None });
        }
    }

    /// Records that all writes up to `number` are durable.
    pub(super) fn write_ended(&mut self, number: u64, now: Instant) {
        let open = self.writes.iter_mut().rev().take_while(|write| write.ended.is_none());
        open.filter(|write| write.number <= number).for_each(|write| write.ended = Some(now));
    }

    pub(super) fn committed(&mut self, last_index: LogIndex, at: Instant) {
        // The newly committed entries may span several log writes, and the slowest write counts as
        // their write time. A quorum of other members may commit entries before this member's write
        // has ended. In that case, the write is timed only up to the commit.
        let mut log_write = Duration::ZERO;
        while let Some(write) = self.writes.front().filter(|write| write.first_index <= last_index)
        {
            log_write = log_write.max(write.ended.unwrap_or(at) - write.began);
            // The rest of this write belongs to a later commit.
            if write.last_index > last_index {
                break;
            }
            self.writes.pop_front();
        }

        if self.commits.len() < BATCHES_MAX {
            self.commits.push_back(Commit { last_index, at, log_write });
        }
    }

    pub(super) fn applied(&mut self, index: LogIndex) {
        while self.commits.front().is_some_and(|commit| commit.last_index <= index) {
            self.commits.pop_front();
        }
    }

    /// Returns the stage times of a proposal. Times are kept per batch of committed entries, and
    /// the oldest batch that is not applied yet supplies them. If the proposal has just been
    /// applied, it belongs to that batch. If its client has given up instead, the proposal was
    /// waiting for that batch to be applied.
    pub(super) fn passage(&self, taken: Instant, now: Instant) -> StageTimes {
        let (committed, log_write) = match self.commits.front() {
            Some(commit) => (commit.at, commit.log_write),
            None => {
                // No committed batch waits for apply, so the time went into this member's
                // unfinished log write, if there is one, and otherwise into waiting for the quorum.
                let open = self.writes.iter().find(|write| write.ended.is_none());
                (now, open.map_or(Duration::ZERO, |write| now - write.began))
            }
        };
        StageTimes { taken, log_write, committed, applied: now }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::{Clock as _, SystemClock};

    #[test]
    fn waiting_time_is_attributed_to_the_log_write_or_the_quorum() {
        let start = SystemClock.now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let seen = |timeline: &Timeline, now| {
            let passage = timeline.passage(start, at(now));
            (passage.log_write.as_secs(), (passage.committed - start).as_secs())
        };
        let mut timeline = Timeline::default();
        timeline.write_began(1, (LogIndex(5), LogIndex(9)), at(0));
        timeline.write_began(2, (LogIndex(5), LogIndex(6)), at(1));
        assert_eq!(seen(&timeline, 3), (2, 3), "the disk hangs");
        timeline.write_ended(2, at(4));
        assert_eq!(seen(&timeline, 9), (0, 9), "the quorum is missing");
        timeline.committed(LogIndex(5), at(10));
        timeline.committed(LogIndex(6), at(11));
        assert_eq!(seen(&timeline, 20), (3, 10));
        timeline.applied(LogIndex(5));
        assert_eq!(seen(&timeline, 20), (3, 11));
        timeline.applied(LogIndex(6));
        assert!(timeline.writes.is_empty() && timeline.commits.is_empty());
    }
}
