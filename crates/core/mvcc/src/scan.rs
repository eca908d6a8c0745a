//! Direct reads of the index, for those who look through the store without fixing a revision.

use std::ops::Bound;

use types::Revision;

use crate::latest::Latest;
use crate::store::Store;

/// One change of a key that can still be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyChange {
    /// The main revision of the change, which may be older than the last compaction.
    pub revision: Revision,
    /// Whether the key was deleted.
    pub is_delete: bool,
}

impl Store {
    /// Passes the latest pairs of the keys from `from` to before `until` to `visit`. Looks at no
    /// more than `keys_max` keys, deleted ones included, and returns the next key if there is one.
    pub fn scan_latest<'a>(
        &'a self,
        from: &[u8],
        until: Option<&'a [u8]>,
        keys_max: usize,
        visit: impl FnMut(&'a Latest),
    ) -> Option<Vec<u8>> {
        let until = until.map_or(Bound::Unbounded, Bound::Excluded);
        let mut entries = self.index.range(Bound::Included(from), until);
        entries.by_ref().take(keys_max).filter_map(|entry| self.live(entry)).for_each(visit);
        entries.next().map(|entry| entry.key().to_vec())
    }

    /// Returns up to `changes_max` changes of a key before a revision, newest first. Of the changes
    /// up to the last compaction there is only the one whose value that has kept.
    #[must_use]
    pub fn changes_of(&self, key: &[u8], before: Revision, changes_max: usize) -> Vec<KeyChange> {
        let Some(entry) = self.index.get(key) else { return Vec::new() };
        let Some(newest) = entry.newest_at(Revision(before.0.saturating_sub(1))) else {
            return Vec::new();
        };
        let oldest = entry.newest_at(self.compacted_revision).unwrap_or(0);
        let changes = (oldest..=newest).rev().map(|position| entry.change(position));
        let changes = changes.map(|change| (change.main, change.is_tombstone()));
        let unfinished = self.pending_tombstone(entry).filter(|at| *at < before);
        (unfinished.map(|at| (at, true)).into_iter().chain(changes))
            .map(|(revision, is_delete)| KeyChange { revision, is_delete })
            .filter(|change| !change.is_delete || change.revision >= self.compacted_revision)
            .take(changes_max)
            .collect()
    }
}
