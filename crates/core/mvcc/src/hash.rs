//! The hash over the `key` bucket with which members compare their data.
//!
//! A hash is *ambiguous* if the store was compacted and no key exists at the hashed revision. Go's
//! etcd then hashes whichever old rows it has not deleted yet, so healthy members can differ.
//!
//! Owns:       nothing.
//! Uses:       `store`, `kv`, `crc32c`; rows through `History`.
//! Never:      includes rows that another member may already have deleted.
//! Invariants: members that applied the same entries return the same hash for the same revision and
//!             compacted revision, whatever their version and the progress of their compactions.
//!             The exception is an ambiguous hash from Go's etcd.
//! Source:     internals/peer-protocol.md.

use std::ops::{Bound, ControlFlow};

use bytes::Bytes;
use types::{EtcdError, RevKey, Revision};

use crate::history::{History, HistoryError};
use crate::range::CursorStep;
use crate::store::Store;
use crate::tree::Wanted;

/// The result of a hash request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashReply {
    /// CRC-32C.
    pub hash: u32,
    /// The compacted revision when hashing began, or -1 if there was no compaction.
    pub compact_revision: Revision,
    /// The revision up to which rows are included.
    pub hash_revision: Revision,
    /// Whether a healthy member that runs Go etcd may compute a different hash from the same
    /// history (docs/internals/peer-protocol.md). This happens if the store was compacted and no
    /// key exists at the hashed revision: Go then includes old rows that it has not deleted yet.
    /// etch members always agree with each other.
    pub may_be_ambiguous: bool,
}

/// The data from the index that is needed to hash the rows. With it, the rows can be read without a
/// lock on the store.
///
/// The rows must come from a read view of the database that was opened while the store was still
/// locked for [`Store::hash_plan`]. In a view opened later, a compaction may have deleted rows that
/// the hash includes.
#[derive(Clone, Debug)]
pub struct HashPlan {
    revision: Revision,
    compacted: Revision,
    /// The rows at or before `compacted` that the hash includes: the puts that a compaction at
    /// `revision` would keep.
    keep: Vec<RevKey>,
    /// The next key of the index to visit; `None` when the plan is complete.
    next: Option<Vec<u8>>,
    may_be_ambiguous: bool,
}

impl Store {
    /// Hashes the rows up to `revision`; 0 means the current revision.
    ///
    /// # Errors
    ///
    /// Returns a nested `Result`. The inner error is for the client: the revision is compacted or
    /// in the future. The outer error is a fault of this member.
    pub fn hash_kv(
        &self,
        revision: Revision,
        history: &dyn History,
    ) -> Result<Result<HashReply, EtcdError>, HistoryError> {
        let complete = |mut plan: HashPlan| plan.step(self, usize::MAX).map(|_| plan);
        match self.hash_plan(revision).and_then(complete) {
            Ok(plan) => plan.run(history).map(Ok),
            Err(error) => Ok(Err(error)),
        }
    }

    /// Begins to collect the data that hashing needs from the index; see [`HashPlan::step`].
    ///
    /// # Errors
    ///
    /// If the revision is compacted or in the future.
    pub fn hash_plan(&self, revision: Revision) -> Result<HashPlan, EtcdError> {
        if revision > Revision::ZERO && revision < self.compacted_revision {
            return Err(EtcdError::Compacted);
        }
        if revision > self.current_revision {
            return Err(EtcdError::FutureRev);
        }

        let revision = if revision == Revision::ZERO { self.current_revision } else { revision };
        let compacted = self.compacted_revision;
        let raise = self.raise_at(revision);

        // Of the rows at or before the compacted revision, the hash includes only those that a
        // compaction at `revision` would keep. `HashPlan::step` searches the index for these rows.
        // The search is unnecessary if the store was never compacted, because every row is then
        // included, and for a negative `revision`, which has no rows.
        let is_compacted = compacted > Revision::ZERO;
        let needs_steps = is_compacted && revision > Revision::ZERO;

        Ok(HashPlan {
            revision,
            compacted,
            keep: Vec::from_iter(raise),
            // The steps begin at the empty key, which sorts first.
            next: needs_steps.then(Vec::new),
            // In a compacted store, Go's hash can differ from this one if a compaction at
            // `revision` would keep no row. That is assumed until a kept row is found: either
            // `raise` (a keyless row written by `--bump-revision`), or a key in `HashPlan::step`.
            may_be_ambiguous: is_compacted && raise.is_none(),
        })
    }
}

/// Computes a hash as a by-product of a compaction, from the rows that the compaction reads anyway.
/// For a compaction at revision R, the result is what [`Store::hash_kv`] would have returned for R
/// just before the compaction.
#[derive(Clone, Copy, Debug)]
pub struct CompactionHash {
    reply: HashReply,
}

impl CompactionHash {
    /// Starts the hash for a compaction at `revision`, before it deletes any row. `previous` is the
    /// revision of the preceding compaction.
    #[must_use]
    pub fn new(revision: Revision, previous: Revision) -> Self {
        let reply = HashReply {
            hash: first_hash(),
            compact_revision: previous,
            hash_revision: revision,
            may_be_ambiguous: previous > Revision::ZERO,
        };
        Self { reply }
    }

    /// Feeds the next row of the `key` bucket to the hash, which includes or skips the row.
    /// `is_kept` is the result of [`Store::compaction_keeps`] for the row.
    pub fn add(&mut self, revision: RevKey, tombstone: bool, value: &[u8], is_kept: bool) {
        // This must select the same rows as `HashPlan::covers`. A row after the previous compaction
        // is always hashed. An older row is hashed only if it is a put that is still visible at the
        // hashed revision.
        let is_live = is_kept && !tombstone;
        if is_live || revision.main > self.reply.compact_revision {
            self.reply.hash = with_row(self.reply.hash, revision, tombstone, value);
        }

        if is_live {
            self.reply.may_be_ambiguous = false;
        }
    }

    /// Returns the hash of the rows so far.
    #[must_use]
    pub fn reply(&self) -> HashReply {
        self.reply
    }

    /// Whether Go's etcd is sure to compute the same hash from the same history; see
    /// [`HashReply::may_be_ambiguous`].
    #[must_use]
    pub fn is_comparable(&self) -> bool {
        !self.reply.may_be_ambiguous
    }
}

/// The initial value of the hash. The name of the bucket is hashed before the first row.
fn first_hash() -> u32 {
    crc32c::crc32c(b"key")
}

fn with_row(hash: u32, revision: RevKey, tombstone: bool, value: &[u8]) -> u32 {
    let key = if tombstone { &revision.to_tombstone()[..] } else { &revision.to_live()[..] };
    crc32c::crc32c_append(crc32c::crc32c_append(hash, key), value)
}

impl HashPlan {
    /// The revision to hash. Until [`HashPlan::step`] is done, the caller must keep compactions
    /// from deleting the rows that are visible at this revision.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// Visits at most `keys_max` further keys of the index. The store may change between steps.
    ///
    /// # Errors
    ///
    /// If the plan is not complete yet, and a compaction has begun to delete the revision to hash.
    pub fn step(&mut self, store: &Store, keys_max: usize) -> Result<CursorStep, EtcdError> {
        let Some(from) = &self.next else { return Ok(CursorStep::Done) };
        if self.revision < store.trimmed_revision {
            return Err(EtcdError::Compacted);
        }

        let wanted = Wanted::LiveAt(self.revision);
        let mut entries = store.index.range(Bound::Included(from), Bound::Unbounded, wanted);
        for entry in entries.by_ref().take(keys_max) {
            // The iteration skips only whole subtrees, so it also returns keys that do not exist at
            // the hashed revision.
            let Some(position) = entry.visible_at(self.revision) else { continue };

            // If any key exists at the hashed revision, Go's etcd computes the same hash. A key
            // that this very revision deletes and puts again gives no such guarantee, because
            // Go's etcd 3.7 overlooks that key.
            let is_recreated = position > 0 && entry.change(position - 1).main == self.revision;
            self.may_be_ambiguous &= is_recreated;

            // Rows after the compacted revision are always hashed, so `keep` need not list them.
            let kept = entry.change(position).revision();
            if kept.main <= self.compacted {
                self.keep.push(kept);
            }
        }

        self.next = entries.next().map(|entry| entry.key().to_vec());
        Ok(if self.next.is_some() { CursorStep::More } else { CursorStep::Done })
    }

    /// Reads the rows from `history` and computes their hash.
    ///
    /// # Errors
    ///
    /// If the rows cannot be read.
    ///
    /// # Panics
    ///
    /// If the plan needs more steps.
    pub fn run(mut self, history: &dyn History) -> Result<HashReply, HistoryError> {
        assert!(self.next.is_none(), "the hash plan is incomplete");

        // The steps have collected `keep` in key order, but the rows come in revision order.
        // `covers` consumes the list from its end.
        self.keep.sort_unstable_by(|one, other| other.cmp(one));

        let mut hash = first_hash();
        let mut feed = |revision: RevKey, tombstone: bool, value: &Bytes| {
            if revision.main > self.revision {
                return ControlFlow::Break(());
            }
            if self.covers(revision) {
                hash = with_row(hash, revision, tombstone, value);
            }
            ControlFlow::Continue(())
        };
        history.scan(RevKey::default(), &mut feed)?;

        Ok(HashReply {
            hash,
            compact_revision: self.compacted,
            hash_revision: self.revision,
            may_be_ambiguous: self.may_be_ambiguous,
        })
    }

    /// Whether the hash includes the row at `revision`. Rows that a compaction may have deleted on
    /// some member are excluded. So is every tombstone at or before the compacted revision: newer
    /// releases of etcd keep a tombstone at exactly that revision, but older releases delete it.
    ///
    /// Go's etcd differs in one case: if a compaction at the hashed revision would keep no row, Go
    /// hashes all rows that still exist. Go's hash then changes while a compaction deletes rows, so
    /// etch does not copy this behaviour; see [`HashReply::may_be_ambiguous`].
    fn covers(&mut self, revision: RevKey) -> bool {
        // Rows ascend, and `keep` is sorted in descending order. The loop removes the revisions
        // that the scan has passed, so that the last element of `keep` is the next listed row.
        while self.keep.pop_if(|kept| *kept < revision).is_some() {}
        revision.main > self.compacted || self.keep.last() == Some(&revision)
    }
}
