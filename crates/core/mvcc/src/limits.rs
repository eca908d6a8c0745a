//! Limits on a store's memory and on the work done in one step. They never affect results, so they
//! may differ between members.

/// A `KeyValue` message above this size in bytes counts as large. Its value stays in memory only
/// within [`Limits::bulk_bytes`].
const LARGE_BYTES: usize = 4096;
/// The memory limit divided by this is reserved for new small values.
const SMALL_RESERVE_DIVISOR: usize = 4;
/// The memory that an index of any size leaves. With none at all, even the shortest values would be
/// dropped, which saves no memory.
const LEFT_MIN_BYTES: usize = 1 << 20;

/// The [`weight`] of a key grows by one for each this many bytes of its length.
const WEIGHT_BYTES: usize = 512;

/// Returns how many keys a key counts as in a delete, which makes several copies of it.
#[inline]
pub(crate) fn weight(key: &[u8]) -> usize {
    1 + key.len() / WEIGHT_BYTES
}

/// Returns a predicate for `take_while` that accepts keys up to a total [`weight`] of `weight_max`.
/// It always accepts the first key, or a step could make no progress.
pub(crate) fn within_weight(weight_max: usize) -> impl FnMut(&[u8]) -> bool {
    let mut total = 0_usize;
    move |key| {
        let is_first = total == 0;
        total += weight(key);
        is_first || total <= weight_max
    }
}

/// The limits of one store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The memory budget for the current `KeyValue` messages of all keys, in bytes. As long as the
    /// messages take more than this, newly written values are kept only in the database, and older
    /// values are dropped from memory.
    pub memory_bytes: usize,
    /// The memory for the [index](crate::Store::index_bytes) and the messages together. A large
    /// index leaves the messages less than `memory_bytes`.
    pub total_bytes: usize,
    /// The memory that a [restore](crate::Restorer) may use to sort rows, in addition to the index
    /// that it builds. With less memory, a restore is slower.
    pub sort_bytes: usize,
    /// The most bytes of key-value pairs that a start keeps in memory. A start cannot know how
    /// large the index will become, and the allocator may not return values that are dropped later.
    pub restored_bytes: usize,
    /// A request that deletes more keys than this is normally carried out in steps of this many
    /// keys; see [`Store::delete_step`](crate::Store::delete_step). A long key counts as several.
    ///
    /// The same number limits, roughly, how many keys the range operations of a writing transaction
    /// visit in total while the transaction is applied. The remaining keys are [read
    /// afterwards](crate::Unread), and only for the reply.
    pub keys_at_once: usize,
}

impl Limits {
    /// All values stay in memory, and each delete is complete at once.
    pub const NONE: Self = Self {
        memory_bytes: usize::MAX,
        total_bytes: usize::MAX,
        sort_bytes: usize::MAX,
        restored_bytes: usize::MAX,
        keys_at_once: usize::MAX,
    };

    /// Returns the limits that remain beside an index of `index_bytes`.
    #[inline]
    pub(crate) fn beside_index(self, index_bytes: usize) -> Self {
        let left = self.total_bytes.saturating_sub(index_bytes).max(LEFT_MIN_BYTES);
        Self { memory_bytes: self.memory_bytes.min(left), ..self }
    }

    /// Three quarters of [`Limits::memory_bytes`]. Large values, and all values loaded at startup,
    /// stay in memory only up to this limit. The last quarter is reserved for newly written small
    /// values, which benefit most from being in memory.
    #[must_use]
    pub fn bulk_bytes(self) -> usize {
        self.memory_bytes - self.memory_bytes / SMALL_RESERVE_DIVISOR
    }

    /// Returns how many bytes of key-value pairs a start may keep in memory.
    pub(crate) fn restore_bytes(self) -> usize {
        self.bulk_bytes().min(self.restored_bytes)
    }

    /// Whether the value of a new pair of `len` bytes may stay in memory. `held_bytes` is the size
    /// of all current pairs, including the new one.
    pub(crate) fn keeps(self, len: usize, held_bytes: usize) -> bool {
        let bytes_max = if len > LARGE_BYTES { self.bulk_bytes() } else { self.memory_bytes };
        held_bytes <= bytes_max
    }
}
