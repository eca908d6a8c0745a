//! How much history fits under the quota, for `--compact-before-quota`.
//!
//! *Live data* is what no compaction can free. The *room* is the rest of the space, which history
//! may use. A *survey* is the scan of the database that estimates the live data.
//!
//! Invariants: `live <= target <= start <= hold <= quota`, so a write waits only while a compaction
//!             is due or other writes are in flight.
//! Source:     docs/decisions/0077-compact-before-quota.md.

/// If live data takes this percentage of the quota or more, no compaction is attempted: each one
/// would read the whole database, only to make room for a few writes.
const FULL_PERCENT: u64 = 95;

/// Without a Go member, the leader compacts at three quarters of the ceiling, or later if the
/// live data is large.
const START_QUARTERS: u64 = 3;
/// With a Go member, the leader compacts once history fills a third of the room. The
/// margin is an estimate, because no member sees the size of a Go member's file.
const GO_START_DIVISOR: u64 = 3;
/// With a Go member, writes wait once history fills a further sixteenth of the room.
const GO_HOLD_DIVISOR: u64 = 16;
/// A compaction frees a fifth of the history that the database holds at `start_bytes`.
const FREED_DIVISOR: u64 = 5;

/// The space that a database may use.
#[derive(Clone, Copy, Debug)]
pub struct Space {
    /// The quota.
    pub quota_bytes: u64,
    /// The size under which writes are accepted: the quota, or less while an alarm is raised.
    pub ceiling_bytes: u64,
    /// Whether a member runs Go's etcd. Its quota also counts free pages, and nothing tells us how
    /// far its compaction lags.
    pub has_go_member: bool,
}

/// The database sizes at which a member acts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryBudget {
    /// The size that a compaction aims for.
    pub target_bytes: u64,
    /// The size at which the leader compacts.
    pub start_bytes: u64,
    /// The size above which writes wait.
    pub hold_bytes: u64,
}

impl HistoryBudget {
    /// Computes the budget for a database with `live_bytes` of live data. Returns `None` if the
    /// live data leaves too little room for compactions to help.
    #[must_use]
    pub fn new(space: Space, live_bytes: u64) -> Option<Self> {
        let ceiling = space.ceiling_bytes;
        if live_bytes >= ceiling.min(space.quota_bytes / 100 * FULL_PERCENT) {
            return None;
        }

        let room = ceiling - live_bytes;
        let (start_bytes, hold_bytes) = if space.has_go_member {
            let start = live_bytes + room / GO_START_DIVISOR;
            (start, start + room / GO_HOLD_DIVISOR)
        } else {
            // However large the live data is, history gets at least half of the room.
            let half_of_room = room / 2;
            let start = (ceiling / 4 * START_QUARTERS).max(live_bytes + half_of_room);
            // Writes continue for a third of the remaining space while the compaction runs.
            let headroom_bytes = (ceiling - start) / 3;
            (start, start + headroom_bytes)
        };

        let target_bytes = start_bytes - (start_bytes - live_bytes) / FREED_DIVISOR;
        Some(Self { target_bytes, start_bytes, hold_bytes })
    }

    /// Returns the size at which a follower compacts, because the leader has not.
    #[must_use]
    pub fn follower_start_bytes(&self) -> u64 {
        self.start_bytes.midpoint(self.hold_bytes)
    }

    /// Returns how many bytes of history to free after a survey, or `None` if no compaction is
    /// needed. A database slightly under `start_bytes` is compacted too, because the next few
    /// writes would otherwise cause another survey.
    #[must_use]
    pub fn excess_bytes(&self, size: u64) -> Option<u64> {
        let threshold_bytes = self.target_bytes.midpoint(self.start_bytes);
        (size > threshold_bytes).then(|| size - self.target_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_history_budget_is_a_share_of_the_quota_unused_by_live_data() {
        for (ceiling_bytes, has_go_member, live, expected) in [
            (1000, false, 0, Some([600, 750, 833])),
            (1000, false, 500, Some([700, 750, 833])),
            (1000, false, 900, Some([940, 950, 966])),
            (1000, false, 950, None),
            (1000, false, u64::MAX, None),
            (900, false, 880, Some([888, 890, 893])),
            (900, false, 900, None),
            (1000, true, 0, Some([267, 333, 395])),
            (1000, true, 700, Some([780, 800, 818])),
        ] {
            let space = Space { quota_bytes: 1000, ceiling_bytes, has_go_member };
            let budget = HistoryBudget::new(space, live);
            assert_eq!(budget.map(|it| [it.target_bytes, it.start_bytes, it.hold_bytes]), expected);
            assert_eq!(budget.and_then(|it| it.excess_bytes(live)), None);
        }
    }
}
