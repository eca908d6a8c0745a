//! The revisions of one key, oldest first.
//!
//! Owns:       nothing but the list.
//! Uses:       `types`.
//! Never:      moves the whole list in memory, which would stall the store for a key with many
//!             revisions. The list is stored in blocks, so that adding a change or removing the
//!             first one moves at most one block.
//! Invariants: there is at least one change; all blocks in `older` are full.
//! Source:     etcd's v3 API.

use std::collections::VecDeque;

use types::{RevKey, Revision};

/// Number of changes in one block of the list. Adding or removing a change moves at most one block
/// (16 KiB) in memory.
const BLOCK: usize = 1024;

/// One put or delete of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Change {
    pub(crate) main: Revision,
    /// The sub revision in the high bits, and the [`Kind`] in the two low bits. Sharing one field
    /// saves eight bytes per revision in the index.
    sub_and_kind: i64,
}

/// What a change has written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A put without a lease. Even after later changes of the key, the index can reconstruct every
    /// field of this put's `KeyValue` message except the value.
    Put = 0,
    /// A put with a lease. Once the key has changed again, the index no longer has the lease ID,
    /// which must then be read from the database.
    LeasedPut = 1,
    Tombstone = 2,
}

impl Kind {
    const BITS: u32 = 2;
    const MASK: i64 = (1 << Self::BITS) - 1;

    pub(crate) fn of_put(lease: i64) -> Self {
        if lease == 0 { Self::Put } else { Self::LeasedPut }
    }
}

impl Change {
    /// The largest sub revision that can be stored. No transaction has that many changes.
    pub(crate) const SUB_MAX: i64 = i64::MAX >> Kind::BITS;

    pub(crate) fn new(revision: RevKey, kind: Kind) -> Self {
        debug_assert!((0..=Self::SUB_MAX).contains(&revision.sub));
        Self { main: revision.main, sub_and_kind: revision.sub << Kind::BITS | kind as i64 }
    }

    pub(crate) fn revision(self) -> RevKey {
        RevKey::new(self.main, self.sub_and_kind >> Kind::BITS)
    }

    pub(crate) fn is_tombstone(self) -> bool {
        self.sub_and_kind & Kind::MASK == Kind::Tombstone as i64
    }

    pub(crate) fn has_lease(self) -> bool {
        self.sub_and_kind & Kind::MASK == Kind::LeasedPut as i64
    }
}

/// The changes of one key in ascending order.
#[derive(Clone, Debug)]
pub(crate) struct Changes {
    last: Change,
    /// The changes that come after those in `older` and before `last`.
    newer: VecDeque<Change>,
    older: Option<Box<Older>>,
}

/// The oldest changes of a key, in full blocks. The first `gone` changes of the first block have
/// been removed.
#[derive(Clone, Debug, Default)]
struct Older {
    gone: usize,
    blocks: VecDeque<VecDeque<Change>>,
}

impl Changes {
    pub(crate) fn one(change: Change) -> Self {
        Self { last: change, newer: VecDeque::new(), older: None }
    }

    pub(crate) fn len(&self) -> usize {
        self.older_len() + self.newer.len() + 1
    }

    pub(crate) fn last(&self) -> Change {
        self.last
    }

    /// The change at `position`, which must be below [`Changes::len`].
    pub(crate) fn at(&self, position: usize) -> Change {
        let older_len = self.older_len();
        match &self.older {
            Some(older) if position < older_len => {
                let place = older.gone + position;
                older.blocks[place / BLOCK][place % BLOCK]
            }
            // The change is in `newer`, or it is `last`, whose position is one past `newer`.
            _ => self.newer.get(position - older_len).copied().unwrap_or(self.last),
        }
    }

    /// The number of changes whose main revision is at most `main`.
    pub(crate) fn at_or_before(&self, main: Revision) -> usize {
        let mut low = 0;
        let mut high = self.len();

        // Reads of the current revision need no search.
        if self.last.main <= main {
            return high;
        }

        while low < high {
            let middle = low.midpoint(high);
            if self.at(middle).main <= main {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }

    pub(crate) fn push(&mut self, change: Change) {
        // A deque copies its elements when it grows. To bound that cost, a full `newer` is moved
        // to `older` as one block, and a new `newer` begins.
        if self.newer.len() == BLOCK {
            let full = std::mem::take(&mut self.newer);
            self.older.get_or_insert_default().blocks.push_back(full);
        }

        // An empty deque allocates room for several elements on its first push. If this change
        // deletes the key, that room would probably stay unused, because most deleted keys are
        // never put again. So only one slot is allocated.
        if change.is_tombstone() && self.newer.is_empty() {
            self.newer.reserve_exact(1);
        }
        self.newer.push_back(std::mem::replace(&mut self.last, change));
    }

    /// Removes the last change. Returns `false` and does nothing if it is the only one.
    pub(crate) fn pop_last(&mut self) -> bool {
        // If `newer` is empty, the preceding change is in the last block of `older`.
        if self.newer.is_empty()
            && let Some(older) = &mut self.older
        {
            // There is always a block, because `older` becomes `None` when its last block goes.
            self.newer = older.blocks.pop_back().unwrap_or_default();
            if older.blocks.is_empty() {
                // The block that became `newer` was also the first block. It still starts with the
                // `gone` changes that `pop_first` has only marked as removed.
                self.newer.drain(..older.gone);
                self.older = None;
            }
        }

        let Some(before) = self.newer.pop_back() else { return false };
        self.last = before;
        true
    }

    /// Removes and returns the first change, unless it is the only one.
    pub(crate) fn pop_first(&mut self) -> Option<Change> {
        let Some(older) = &mut self.older else {
            let first = self.newer.pop_front();
            if self.newer.is_empty() {
                // An empty deque would keep its buffer.
                self.newer = VecDeque::new();
            }
            return first;
        };

        // `Changes::at` finds a change by dividing its position by `BLOCK`, so every block must
        // stay full. The change is therefore only counted as removed, in `gone`. The block is freed
        // once all its changes are removed. Neither `?` can return: `older` always has a block, and
        // `gone` stays below `BLOCK`.
        let first = *older.blocks.front()?.get(older.gone)?;
        older.gone += 1;
        if older.gone == BLOCK {
            older.gone = 0;
            older.blocks.pop_front();
            if older.blocks.is_empty() {
                self.older = None;
            }
        }
        Some(first)
    }

    fn older_len(&self) -> usize {
        self.older.as_ref().map_or(0, |older| older.blocks.len() * BLOCK - older.gone)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn change(main: i64) -> Change {
        let kind = if main % 5 == 0 { Kind::Tombstone } else { Kind::of_put(main % 2) };
        Change::new(RevKey::new(Revision(main), main % 3), kind)
    }

    fn check(changes: &Changes, model: &VecDeque<Change>) {
        assert_eq!(changes.len(), model.len());
        assert_eq!(Some(&changes.last()), model.back());
        let step = (model.len() / 50).max(1);
        for position in (0..model.len()).step_by(step) {
            assert_eq!(changes.at(position), model[position], "at {position}");
            let main = model[position].main;
            assert_eq!(changes.at_or_before(main), position + 1);
            assert_eq!(changes.at_or_before(main - 1), position);
        }
        assert_eq!(changes.at_or_before(Revision::MAX), model.len());
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        /// Adds and removes changes at both ends, and compares the result with a plain list.
        #[test]
        fn the_change_list_matches_a_vecdeque_under_random_pushes_and_pops(
            runs in prop::collection::vec((0..3u8, 1..3 * BLOCK), 1..20),
        ) {
            let (mut changes, mut main) = (Changes::one(change(0)), 0);
            let mut model = VecDeque::from([change(0)]);
            for (kind, len) in runs {
                for _ in 0..len {
                    match kind {
                        0 => {
                            main += 1;
                            changes.push(change(main));
                            model.push_back(change(main));
                        }
                        1 => {
                            let first = (model.len() > 1).then(|| model.pop_front()).flatten();
                            assert_eq!(changes.pop_first(), first);
                        }
                        _ => {
                            let is_popped = model.len() > 1 && model.pop_back().is_some();
                            assert_eq!(changes.pop_last(), is_popped);
                        }
                    }
                }
                check(&changes, &model);
            }
        }
    }

    #[test]
    fn a_shrinking_list_frees_its_memory() {
        let mut changes = Changes::one(change(0));
        (1..100_000).for_each(|main| changes.push(change(main)));
        assert_eq!(changes.len(), 100_000);
        (0..99_999).for_each(|main| assert_eq!(changes.pop_first(), Some(change(main))));
        assert_eq!((changes.len(), changes.pop_first()), (1, None));
        assert!(changes.older.is_none());
        assert_eq!(changes.newer.capacity(), 0);
    }
}
