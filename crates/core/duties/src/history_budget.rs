//! How much history fits under the quota, for `--compact-before-quota`.
//!
//! *Live data* is what no compaction can free. The *room* is the rest of the space, which history
//! may use. A *survey* is the scan of the database that estimates the live data.
//!
//! Invariants: `live <= target <= start <= hold <= quota`, so a write waits only while a compaction
//!             is due or other writes are in flight.
//! Source:     docs/decisions/0077-compact-before-quota.md.

/// If live data, which no compaction can free, takes this percentage of the quota or more, no
/// compaction is attempted. Each compaction would read the whole database, only to make room for a
/// few writes.
const FULL_PERCENT: u64 = 95;

/// If no member runs Go's etcd, the leader compacts when the database reaches this many quarters of
/// [`Space::ceiling_bytes`]. It compacts later if much of the data cannot be compacted.
const START_QUARTERS: u64 = 3;
/// If a member runs Go's etcd, the leader compacts when old revisions fill a third of the space
/// that live data leaves free. The safety margin is an estimate, because no member sees the size of
/// a Go member's database file.
const GO_START_DIVISOR: u64 = 3;
/// If a member runs Go's etcd, writes wait when the database has grown too far past the size at
/// which the leader compacts. The limit for that growth is a sixteenth of the space that live data
/// leaves free.
const GO_HOLD_DIVISOR: u64 = 16;
/// A compaction frees a fifth of the history that the database holds at `start_bytes`.
const FREED_DIVISOR: u64 = 5;

/// The space that a database may use.
#[derive(Clone, Copy, Debug)]
pub struct Space {
    /// The quota.
    pub quota_bytes: u64,
    /// The size under which the database must stay. It is the quota, or, while the `NOSPACE` alarm
    /// is raised, the lower size at which the alarm is disarmed.
    pub ceiling_bytes: u64,
    /// Whether any member runs Go's etcd. Such a member needs a larger safety margin: its quota
    /// also counts free pages, and it does not report how far its compaction lags.
    pub has_go_member: bool,
}

/// The database sizes at which a member compacts the history of keys, or delays writes, to stay
/// under its quota.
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
            // However large the live data is, old revisions may fill at least half of the remaining
            // space before a compaction starts.
            let half_of_room = room / 2;
            let start = (ceiling / 4 * START_QUARTERS).max(live_bytes + half_of_room);
            // While the compaction runs, writes may still use a third of the space between `start`
            // and the ceiling. After that they wait.
            let headroom_bytes = (ceiling - start) / 3;
            (start, start + headroom_bytes)
        };

        let target_bytes = start_bytes - (start_bytes - live_bytes) / FREED_DIVISOR;
        Some(Self { target_bytes, start_bytes, hold_bytes })
    }

    /// Returns the size at which a follower proposes a compaction itself. It is above
    /// `start_bytes`, so that the leader has the chance to compact first.
    #[must_use]
    pub fn follower_start_bytes(&self) -> u64 {
        self.start_bytes.midpoint(self.hold_bytes)
    }

    /// Returns how many bytes of history to free from a database of `size` bytes, or `None` if no
    /// compaction is needed.
    ///
    /// The caller has just scanned the database to estimate the live data. A database slightly
    /// under `start_bytes` is compacted too, because the next few writes would otherwise cause
    /// another scan.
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
