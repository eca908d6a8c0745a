//! How much of a member's memory its keys may take.
//!
//! Source:     docs/decisions/0083-keys-have-a-memory-limit.md.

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
    /// Returns the limits of a process that may use `memory_bytes`.
    ///
    /// Values give way to keys, but the allocator cannot always reuse their memory for keys. So a
    /// quarter of the memory may stay occupied. The rest is for requests, starts and large deletes.
    #[inline]
    pub(crate) fn new(used_bytes: usize, memory_bytes: usize) -> Self {
        let limit_bytes = memory_bytes / 2;
        let reserve_bytes = memory_bytes / 16;
        Self { used_bytes, limit_bytes, overwrite_limit_bytes: limit_bytes + reserve_bytes }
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
