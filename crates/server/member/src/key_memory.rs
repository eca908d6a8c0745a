//! How much of a member's memory its keys may take.
//!
//! Source:     docs/decisions/0083-keys-have-a-memory-limit.md.

use crate::shared::Shared;

/// The memory that a member needs whatever its limit: its threads, its code and the tail of its log.
const BASE_BYTES: usize = 21 << 20;

/// The memory of the keys, and its two limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyMemory {
    /// See [`apply::Machine::key_bytes`].
    pub used_bytes: usize,
    /// From this size on, new keys are refused.
    pub limit_bytes: usize,
    /// From this size on, overwrites and new leases are refused too.
    pub overwrite_limit_bytes: usize,
}

impl KeyMemory {
    /// Returns the limits of a process that may use `memory_bytes`. The last quarter is for
    /// requests, for sorting the keys at a start, and for the rows of a large delete.
    #[inline]
    pub(crate) fn new(used_bytes: usize, memory_bytes: usize) -> Self {
        Self {
            used_bytes,
            limit_bytes: (memory_bytes / 3 * 2).saturating_sub(BASE_BYTES),
            overwrite_limit_bytes: (memory_bytes / 4 * 3).saturating_sub(BASE_BYTES),
        }
    }

    /// Whether new keys are refused.
    #[inline]
    #[must_use]
    pub fn is_full(self) -> bool {
        self.used_bytes >= self.limit_bytes
    }

    /// Whether overwrites are refused too.
    #[must_use]
    pub fn is_reserve_used_up(self) -> bool {
        self.used_bytes >= self.overwrite_limit_bytes
    }

    /// The used memory in percent of [`KeyMemory::limit_bytes`].
    #[must_use]
    pub fn percent(self) -> u64 {
        (self.used_bytes as u64 * 100).checked_div(self.limit_bytes as u64).unwrap_or(0)
    }
}

impl Shared {
    /// Returns the memory of the keys as of the last applied entry.
    #[inline]
    pub fn key_memory(&self) -> KeyMemory {
        KeyMemory::new(self.summary.key_bytes(), self.memory_limit_bytes())
    }
}
