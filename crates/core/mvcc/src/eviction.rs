//! Drops values from memory as the keys grow, so that both together stay within the budget.
//!
//! Owns:       the position of the sweep through the index.
//! Uses:       `store`, `key_entry`.
//! Never:      changes a result. Every current pair has a row, from which its value can be read.
//! Source:     docs/decisions/0050-values-beyond-the-memory-budget.md.

use std::ops::Bound;

use crate::key_entry::KeyEntry;
use crate::limits::Limits;
use crate::store::Store;
use crate::tree::Wanted;

/// A sweep that begins in the middle of the index has seen every key once it has reached the end
/// twice.
const ENDS_PER_SWEEP: u8 = 2;

/// The progress of the search for values to drop.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sweep {
    /// The last key that was visited, or `None` at the start of the index.
    after: Option<Vec<u8>>,
    /// How often the sweep has reached the end of the index since the store was last within its
    /// budget. The keys alone can exceed the budget, and there is then nothing to search for.
    ends: u8,
}

impl Store {
    /// Sets new limits, and drops values that exceed them. Visits at most `keys_max` keys; later
    /// calls and writes continue from there.
    #[inline]
    pub fn shrink_to(&mut self, limits: Limits, keys_max: usize) {
        self.limits = limits;
        self.evict(limits.beside_index(self.index.bytes()).memory_bytes, keys_max);
    }

    /// Drops values until the pairs take at most `bytes_max`. Visits at most `keys_max` keys, and
    /// continues after them in the next call.
    #[inline]
    pub(crate) fn evict(&mut self, bytes_max: usize, keys_max: usize) {
        if self.held_bytes <= bytes_max {
            // New values are kept now, so the next sweep may find some anywhere.
            self.sweep.ends = 0;
        } else if self.sweep.ends < ENDS_PER_SWEEP {
            self.continue_sweep(bytes_max, keys_max);
        }
    }

    #[cold]
    fn continue_sweep(&mut self, bytes_max: usize, mut keys_left: usize) {
        let Self { index, held_bytes, sweep, .. } = self;

        while *held_bytes > bytes_max && sweep.ends < ENDS_PER_SWEEP && keys_left > 0 {
            let lower = sweep.after.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
            let found = index.range(lower, Bound::Unbounded, Wanted::LIVE).find(|entry| {
                keys_left -= 1;
                keys_left == 0 || entry.latest().is_some_and(|pair| pair.has_long_value())
            });

            sweep.after = found.map(|entry| entry.key().to_vec());
            let Some(key) = &sweep.after else {
                sweep.ends += 1;
                continue;
            };
            let drop_value = |entry: &mut KeyEntry| entry.drop_value(held_bytes, bytes_max);
            index.upsert(key, |slot| (None, slot.map(drop_value)));
        }
    }
}
