//! Compaction: a log entry schedules it, steps delete the old rows, and a final write to the `meta`
//! bucket records that it has finished.
//!
//! ```text
//! compact(at) -> scheduledCompactRev      new reads of revisions before `at` are refused;
//!                                         reads in progress continue until the first step
//! compact_step(rows <= at)* -> deletions  the index forgets the deleted puts, and their tombstones
//! compact_finish(at) -> finishedCompactRev
//! ```
//!
//! The row of a tombstone at exactly `at` stays, because a watch may still start there. The index
//! does not keep it, or deleting keys and compacting would free no memory.
//!
//! Owns:       nothing.
//! Uses:       `store`, `key_entry`, `types`.
//! Never:      walks through the whole index.
//! Invariants: after each step, the index is what a restart would build from the rows, so an
//!             interrupted compaction can resume.
//! Source:     etcd's v3 API, internals/disk-formats.md, internals/peer-protocol.md.

use bytes::Bytes;
use types::{Bucket, EtcdError, Op, RevKey, Revision};

use crate::store::Store;

const SCHEDULED: &[u8] = b"scheduledCompactRev";
const FINISHED: &[u8] = b"finishedCompactRev";

impl Store {
    /// Makes `revision` the oldest readable revision. Returns the database operations that record
    /// it as the scheduled compaction.
    ///
    /// # Errors
    ///
    /// If the revision is already compacted or in the future.
    pub fn compact(&mut self, revision: Revision) -> Result<Vec<Op>, EtcdError> {
        if revision <= self.compacted_revision {
            return Err(EtcdError::Compacted);
        }
        if revision > self.current_revision {
            return Err(EtcdError::FutureRev);
        }

        self.compacted_revision = revision;
        Ok(vec![put_marker(SCHEDULED, revision)])
    }

    /// The revision of the compaction that has not deleted all its rows yet, if there is one.
    #[must_use]
    pub fn pending_compaction(&self) -> Option<Revision> {
        (self.compacted_revision > self.finished_compaction).then_some(self.compacted_revision)
    }

    /// Runs one step of the compaction at revision `at`. Removes the obsolete rows among `rows`
    /// from the index, and returns the operations that delete them from the database.
    ///
    /// `rows` are entries of the `key` bucket, each given as its revision, whether it is a
    /// tombstone, and its user key. The calls for one compaction must together pass all rows in
    /// ascending order, starting with the oldest; they may leave out the rows that the compaction
    /// [keeps](Store::compaction_keeps). Rows after `at` are ignored. If `at` is above the revision
    /// last passed to [`Store::compact`], that revision is used instead.
    pub fn compact_step(&mut self, rows: &[(RevKey, bool, Bytes)], at: Revision) -> Vec<Op> {
        let at = at.min(self.compacted_revision);
        // A read that runs in steps at a revision before `at` may need the rows that this call
        // deletes. Raising `trimmed_revision` makes the read's next step fail instead of returning
        // too few keys.
        self.trimmed_revision = self.trimmed_revision.max(at);

        let due = rows.iter().filter(|(revision, ..)| revision.main <= at);
        due.filter_map(|(revision, tombstone, key)| {
            let mut is_kept = is_tombstone_at(*revision, *tombstone, at);
            if key.is_empty() && !tombstone {
                // Restoring a snapshot with `--bump-revision` writes a row without a key, only to
                // raise the revision. These rows are listed in `raises` instead of the index. They
                // are compacted like the puts of one key: only the newest row up to `at` stays.
                is_kept = self.raise_at(at) == Some(*revision);
                self.raises.retain(|raise| is_kept || raise != revision);
            } else {
                self.index.retain(key, |entry| {
                    is_kept =
                        entry.kept_by_compaction(at).map_or(is_kept, |kept| kept == *revision);
                    // These calls return false if the key has no later change. `retain` then removes
                    // the key from the index.
                    is_kept || entry.forget(*revision) && entry.forget_leading_tombstone()
                });
            }

            (!is_kept).then(|| Op::delete(Bucket::Key, row_key(*revision, *tombstone)))
        })
        .collect()
    }

    /// Whether a compaction at revision `at` keeps a row of `key`. `row` is the row's revision, and
    /// whether it is a tombstone.
    #[must_use]
    pub fn compaction_keeps(&self, key: &[u8], row: (RevKey, bool), at: Revision) -> bool {
        let (revision, is_tombstone) = row;
        if revision.main > at || key.is_empty() && self.raise_at(at) == Some(revision) {
            return true;
        }

        match self.index.get(key).and_then(|entry| entry.kept_by_compaction(at)) {
            Some(kept) => kept == revision,
            None => is_tombstone_at(revision, is_tombstone, at),
        }
    }

    /// How far the store must be compacted to free the row of `key` at `revision`: the lowest
    /// revision for which a new compaction deletes the row. Returns `None` if no compaction that
    /// [`Store::compact`] accepts now would delete the row.
    ///
    /// The result is too low for a tombstone of the current revision. The method returns the
    /// current revision, although only a compaction after the next write can delete the tombstone.
    #[must_use]
    pub fn freed_at(&self, key: &[u8], revision: RevKey) -> Option<Revision> {
        // A tombstone at the compacted revision has a row, but no entry in the index. The next
        // compaction frees that row. For any other row that the index lacks, the result is `None`:
        // it was deleted after the caller read it, or `--bump-revision` wrote it without a key.
        let found = self.index.get(key).and_then(|it| Some((it, it.newest_at(revision.main)?)));
        let Some((entry, position)) = found else {
            let is_kept_tombstone = revision.main == self.compacted_revision && !key.is_empty();
            let at = self.compacted_revision + 1;
            return (is_kept_tombstone && at <= self.current_revision).then_some(at);
        };
        let change = entry.change(position);

        let at = if change.revision() != revision {
            // The transaction that wrote the row changed the key again, so the row is already
            // obsolete at its own revision.
            revision.main
        } else if change.is_tombstone() {
            // A compaction at the tombstone's own revision keeps the tombstone, so the next
            // revision is the first to free it.
            (revision.main + 1).min(self.current_revision)
        } else if position + 1 < entry.len() {
            // A put is visible until the next change of its key.
            entry.change(position + 1).main
        } else {
            // No compaction deletes the latest pair of a key.
            return None;
        };

        // `compact` accepts only revisions after the last compaction, and none in the future.
        let at = at.max(self.compacted_revision + 1);
        (at <= self.current_revision).then_some(at)
    }

    /// Restoring a snapshot with `--bump-revision` writes a row without a key. Returns the revision
    /// of the newest of these rows at or before `at`, which a compaction at `at` keeps.
    pub(crate) fn raise_at(&self, at: Revision) -> Option<RevKey> {
        self.raises.iter().rfind(|raise| raise.main <= at).copied()
    }

    /// Records that the compaction at revision `at` has deleted all its obsolete rows, and returns
    /// the database operations that write `finishedCompactRev`.
    ///
    /// While the compaction ran, the member may have installed a snapshot in which a later
    /// compaction has already finished. So the recorded revision is never lowered.
    pub fn compact_finish(&mut self, at: Revision) -> Vec<Op> {
        self.finished_compaction = self.finished_compaction.max(at.min(self.compacted_revision));
        vec![put_marker(FINISHED, self.finished_compaction)]
    }
}

/// Whether a row is a tombstone at exactly `at`. A compaction at `at` keeps such a row, even after
/// the index has dropped the key.
fn is_tombstone_at(revision: RevKey, is_tombstone: bool, at: Revision) -> bool {
    is_tombstone && revision.main == at
}

/// The key of a row in the `key` bucket.
fn row_key(revision: RevKey, tombstone: bool) -> Vec<u8> {
    if tombstone { revision.to_tombstone().to_vec() } else { revision.to_live().to_vec() }
}

/// The operation that stores the revision of a scheduled or finished compaction under `name`.
fn put_marker(name: &'static [u8], revision: Revision) -> Op {
    Op::put(Bucket::Meta, name, RevKey::new(revision, 0).to_live().to_vec())
}
