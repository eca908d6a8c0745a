//! Direct reads of the index, for callers that need no consistent view of one revision. Each call
//! sees the store as it is at that moment, and nothing keeps a compaction from running in between.

use std::ops::Bound;

use types::{KeyRange, RevKey, Revision};

use crate::key_entry::KeyEntry;
use crate::latest::Latest;
use crate::store::Store;
use crate::tree::Wanted;

/// A put or delete that can still be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyChange {
    /// The main revision of the change, which may be older than the last compaction.
    pub revision: Revision,
    /// Whether the key was deleted.
    pub is_delete: bool,
}

impl Store {
    /// Calls `visit` with the latest pair of each key in `from..until`. Examines at most `keys_max`
    /// keys, deleted ones included. If keys remain, returns the `from` for the next call.
    pub fn scan_latest<'a>(
        &'a self,
        from: &[u8],
        until: Option<&'a [u8]>,
        keys_max: usize,
        visit: impl FnMut(&'a Latest),
    ) -> Option<Vec<u8>> {
        let until = until.map_or(Bound::Unbounded, Bound::Excluded);
        let mut entries = self.index.range(Bound::Included(from), until, Wanted::LIVE);
        entries.by_ref().take(keys_max).filter_map(|entry| self.live(entry)).for_each(visit);
        entries.next().map(|entry| entry.key().to_vec())
    }

    /// Calls `visit` for each change of a key in `range` whose revision lies between `since` and
    /// `before`, both exclusive. The changes of each key come newest first.
    ///
    /// One call examines up to `keys_max` keys, starting after the key `after`. If more keys may
    /// follow, it returns the last examined key, which is the `after` for the next call.
    ///
    /// `visit` gets the key, the revision, and whether the change is a delete. It returns `false`
    /// to skip that key's older changes.
    ///
    /// Compacted changes are omitted as in [`Store::changes_of`]. The tombstones that a large
    /// delete has not written yet (see [`Store::delete_step`]) are omitted too.
    pub fn visit_changes(
        &self,
        range: &KeyRange,
        (after, keys_max): (Option<&[u8]>, usize),
        (since, before): (Revision, RevKey),
        visit: &mut dyn FnMut(&[u8], RevKey, bool) -> bool,
    ) -> Option<Vec<u8>> {
        let mut last = None;
        let entries = self.entries(range, after, Wanted::ChangedAfter(since));
        for (count, entry) in (1..=keys_max).zip(entries) {
            last = (count == keys_max).then(|| entry.key().to_vec());

            let Some(newest) = entry.newest_at(before.main) else { continue };
            let oldest = self.oldest_kept(entry);
            let changes = (oldest..=newest).rev().map(|position| entry.change(position));
            // `all` only serves to stop at the first change for which `visit` returns false.
            changes
                .take_while(|change| change.main > since)
                .filter(|change| change.revision() < before)
                .filter(|change| !change.is_tombstone() || change.main > self.compacted_revision)
                .all(|change| visit(entry.key(), change.revision(), change.is_tombstone()));
        }
        last
    }

    /// Returns up to `changes_max` changes of a key before the revision `before`, newest first.
    /// Changes up to the compacted revision are omitted, except the put that is still visible at
    /// that revision.
    #[must_use]
    pub fn changes_of(&self, key: &[u8], before: Revision, changes_max: usize) -> Vec<KeyChange> {
        let Some(entry) = self.index.get(key) else { return Vec::new() };
        let Some(newest) = entry.newest_at(Revision(before.0.saturating_sub(1))) else {
            return Vec::new();
        };

        let oldest = self.oldest_kept(entry);
        let changes = (oldest..=newest).rev().map(|position| entry.change(position));
        let changes = changes.map(|change| (change.main, change.is_tombstone()));

        // A large delete writes its tombstones in later steps. If this key still waits for its
        // tombstone, the delete is missing from the key's changes, and must be added to the result.
        let unfinished = self.pending_tombstone(entry).map(|at| at.main).filter(|at| *at < before);
        (unfinished.map(|at| (at, true)).into_iter().chain(changes))
            .map(|(revision, is_delete)| KeyChange { revision, is_delete })
            .filter(|change| !change.is_delete || change.revision > self.compacted_revision)
            .take(changes_max)
            .collect()
    }

    /// The position of a key's oldest change that is not compacted away: its newest change at or
    /// before the compacted revision, or else its first change.
    ///
    /// A large delete at or before the compacted revision may not have written the key's tombstone
    /// yet. All recorded changes are then obsolete, and the result is one past the last position.
    fn oldest_kept(&self, entry: &KeyEntry) -> usize {
        if self.pending_tombstone(entry).is_some_and(|at| at.main <= self.compacted_revision) {
            return entry.len();
        }
        entry.newest_at(self.compacted_revision).unwrap_or(0)
    }
}
