//! How much memory the log and the queues of a member may hold.
//!
//! Source:     docs/decisions/0071-fair-shares.md.

use consensus::ByteLimits;
use types::limits;

use crate::key_memory::KeyMemory;

/// Lower bound on the assumed memory size, so that the largest requests still fit.
const MEMORY_MIN_BYTES: u64 = 128 << 20;

/// Unapplied entries may take 1/8 of the memory, and so may waiting proposals.
const BACKLOG_DIVISOR: u64 = 8;
/// The appends that a follower has not acknowledged may take 1/32 of the memory.
const IN_FLIGHT_DIVISOR: u64 = 32;
/// Sorting the rows of the database, at a start or for a received snapshot, may take 1/8 of the
/// memory.
const SORT_DIVISOR: usize = 8;
/// The part of that share which is left to the allocator, because it cannot return all freed rows.
const SORT_RESERVE_BYTES: usize = 8 << 20;
/// The entries after the last snapshot may take 1/8 of the memory. Only a large v2 tree lets them
/// grow that far.
const REPLAY_DIVISOR: u64 = 8;
/// The events of one revision may always take 1/16 of the memory, and more if more is free.
const REVISION_DIVISOR: usize = 16;
/// Each buffer of rows or watch events may take 1/64 of the memory.
const BUFFER_DIVISOR: u64 = 64;

/// The memory limits of a member's log, queues and buffers, in bytes. The limits for unapplied
/// entries, for unacknowledged appends and for each buffer are fractions of the process's memory.
/// Each is capped by a constant in `types::limits`, which documents what happens at the limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryBudget {
    /// The memory that the whole process may use, including what it needs to serve clients.
    pub total_bytes: usize,
    /// The limits of the consensus core.
    pub raft: ByteLimits,
    /// Limit for the applied changes that are not in the database file yet; at most
    /// [`limits::OVERLAY_BYTES_MAX`].
    pub overlay_bytes: usize,
    /// Limit for the applied revisions that wait to be sent to watchers, and likewise for v2 events;
    /// at most [`limits::WATCH_PUBLISH_BYTES`].
    pub watch_publish_bytes: usize,
    /// Limit for the latest revisions that are kept in memory while a watcher is behind; at most
    /// [`limits::WATCH_RECENT_BYTES`].
    pub watch_recent_bytes: usize,
}

impl MemoryBudget {
    /// By default, values may use the memory limit divided by this number. The rest is for the
    /// index, the log, requests and the page cache, from which further values are read.
    pub const VALUES_DIVISOR: usize = 4;

    /// Returns the limits for a process that may use this many bytes.
    #[must_use]
    pub fn of(memory_bytes: u64) -> Self {
        let memory = memory_bytes.max(MEMORY_MIN_BYTES);
        let share = |divisor: u64, most: usize| {
            usize::try_from(memory / divisor).map_or(most, |bytes| bytes.min(most))
        };

        let most = ByteLimits::default();
        Self {
            total_bytes: share(1, usize::MAX),
            raft: ByteLimits {
                backlog_bytes: most.backlog_bytes.min(memory / BACKLOG_DIVISOR),
                in_flight_bytes: most.in_flight_bytes.min(memory / IN_FLIGHT_DIVISOR),
                ..most
            },
            overlay_bytes: share(BUFFER_DIVISOR, limits::OVERLAY_BYTES_MAX),
            watch_publish_bytes: share(BUFFER_DIVISOR, limits::WATCH_PUBLISH_BYTES),
            watch_recent_bytes: share(BUFFER_DIVISOR, limits::WATCH_RECENT_BYTES),
        }
    }

    /// Applies a soft memory limit, such as `GOMEMLIMIT`: shrinks the caches and buffers to the
    /// sizes that a process with `bytes` of memory would get. The limits at which requests are
    /// rejected do not change.
    #[must_use]
    pub fn with_soft_limit(self, bytes: u64) -> Self {
        let soft = Self::of(bytes.min(self.total_bytes as u64));
        Self { total_bytes: self.total_bytes, raft: self.raft, ..soft }
    }

    /// Returns the limits of a key-value store that may hold `value_bytes` of values.
    #[must_use]
    pub fn store_limits(&self, value_bytes: usize, keys_at_once: usize) -> mvcc::Limits {
        let sort_bytes = (self.total_bytes / SORT_DIVISOR).saturating_sub(SORT_RESERVE_BYTES);
        // An operator who asks for more values than the default knows that the keys leave room.
        let is_raised = value_bytes > self.total_bytes / Self::VALUES_DIVISOR;

        mvcc::Limits {
            memory_bytes: value_bytes,
            total_bytes: KeyMemory::new(0, self.total_bytes).overwrite_limit_bytes,
            sort_bytes,
            restored_bytes: if is_raised { usize::MAX } else { sort_bytes },
            keys_at_once,
        }
    }

    /// Returns the most that the log may grow between two snapshots. A start holds these entries
    /// while it loads the keys.
    #[must_use]
    pub fn replayed_bytes(&self) -> u64 {
        self.raft.log_bytes.min(self.total_bytes as u64 / REPLAY_DIVISOR)
    }

    /// Returns the memory that the events of one revision may take even if none is free.
    #[must_use]
    pub fn revision_bytes(&self) -> usize {
        self.total_bytes / REVISION_DIVISOR
    }

    /// Returns the limit for the proposals waiting to enter the log.
    #[must_use]
    pub fn proposal_bytes(&self) -> usize {
        usize::try_from(self.raft.backlog_bytes).unwrap_or(usize::MAX)
    }
}

/// The limits with plenty of memory.
impl Default for MemoryBudget {
    fn default() -> Self {
        Self::of(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_scale_with_memory_between_128_mib_and_4_gib() {
        assert_eq!(
            MemoryBudget::of(4 << 30),
            MemoryBudget { total_bytes: 4 << 30, ..Default::default() }
        );
        assert_eq!(MemoryBudget::of(0), MemoryBudget::of(128 << 20));
        let small = MemoryBudget::of(256 << 20);
        assert_eq!((small.raft.backlog_bytes, small.overlay_bytes), (32 << 20, 4 << 20));
        assert!(MemoryBudget::of(0).proposal_bytes() > limits::V2_FORM_MAX_BYTES);
    }

    #[test]
    fn a_soft_limit_shrinks_only_what_causes_no_rejection() {
        let (large, small) = (MemoryBudget::of(4 << 30), MemoryBudget::of(256 << 20));
        let soft = large.with_soft_limit(256 << 20);
        assert_eq!((soft.total_bytes, soft.raft), (large.total_bytes, large.raft));
        assert_eq!(soft.overlay_bytes, small.overlay_bytes);
        assert_eq!(small.with_soft_limit(4 << 30), small);
    }
}
