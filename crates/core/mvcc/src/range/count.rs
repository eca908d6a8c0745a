//! Counts the keys of a range at a revision. The index knows how many keys exist now, so only the
//! keys that may have been created or deleted since that revision are visited.
//!
//! Source:     docs/decisions/0024-key-index.md.

use types::{KeyRange, Revision};

use crate::store::Store;
use crate::tree::Wanted;

/// The result of [`Store::count_step`]: the number of `keys` that it counted, and how many index
/// entries it `visited` to do so.
pub(super) struct Counted<'a> {
    pub(super) keys: usize,
    pub(super) visited: usize,
    /// The key after which to continue; `None` at the end of the range.
    pub(super) last: Option<&'a [u8]>,
}

impl Store {
    /// Runs one step of counting the keys of `range` that existed at `revision`. The step starts
    /// after the key `after`, and visits at most `keys_max` keys, which must not be zero.
    ///
    /// The index knows how many keys exist now. The step corrects that number by visiting the keys
    /// that may have been created or deleted since `revision`.
    pub(super) fn count_step<'a>(
        &'a self,
        range: &'a KeyRange,
        after: Option<&[u8]>,
        revision: Revision,
        keys_max: usize,
    ) -> Counted<'a> {
        // Among the visited keys: how many existed at `revision`, and how many exist now.
        let mut existed = 0;
        let mut exist = 0;
        let mut visited = 0;
        let mut last = None;
        let mut entries = self.entries(range, after, Wanted::UnstableAfter(revision));
        // If no key was created or deleted after `revision`, the current count needs no correction.
        // The index itself must be asked, because `revision == current_revision` is no proof: a
        // running transaction changes the index before it raises `current_revision`.
        if self.index.stable_since() > revision {
            for entry in entries.by_ref().take(keys_max) {
                existed += usize::from(entry.visible_at(revision).is_some());
                exist += usize::from(entry.latest().is_some());
                visited += 1;
                last = Some(entry.key());
            }
        }

        // This step counts the keys up to the last visited key. If no entry is left to visit, it
        // counts up to the end of the range instead, and `last` becomes `None`.
        if last.is_some() && entries.next().is_none() {
            last = None;
        }
        let from = after.map_or_else(|| range.start().clone(), KeyRange::successor);
        let until = last.map(KeyRange::successor).or_else(|| range.end());
        let live = self.count_without_deletes(&from, until.as_deref(), revision);
        Counted { keys: live + existed - exist, visited, last }
    }

    /// Finds where to start reading in order to get only the last `keep` keys of a range at
    /// `revision`. Returns the last key to skip and the number of skipped keys. Returns `None` if
    /// there is nothing to skip, or if the index cannot tell without visiting keys.
    pub(super) fn skip_to_last(
        &self,
        range: &KeyRange,
        revision: Revision,
        keep: usize,
    ) -> Option<(&[u8], usize)> {
        // The skip is computed from ranks: a key's rank is the number of keys before it that have
        // no tombstone now. Ranks are wrong for `revision` if a key was created or deleted since
        // then, or if a large delete has removed keys without writing their tombstones yet.
        if self.index.stable_since() > revision || self.unfinished_delete().is_some() {
            return None;
        }

        // A subtraction fails if the range has at most `keep` keys, so that none can be skipped.
        let rank = self.index.rank(range.end().as_deref()).checked_sub(keep)?.checked_sub(1)?;
        let skipped = rank.checked_sub(self.index.rank(Some(range.start())))? + 1;
        Some((self.index.nth_live(rank)?.key(), skipped))
    }
}
