//! The hash over the `key` bucket with which members compare their data.
//!
//! Owns:       nothing.
//! Uses:       `store`, `kv`, `crc32c`; rows through `History`.
//! Never:      includes rows that another member may already have deleted.
//! Invariants: members that applied the same entries return the same hash for the same revision and
//!             compacted revision, whatever their version and the progress of their compactions.
//! Source:     internals/peer-protocol.md.

use std::ops::ControlFlow;

use bytes::Bytes;
use types::{EtcdError, RevKey, Revision};

use crate::compact::row_key;
use crate::history::{History, HistoryError};
use crate::store::Store;

/// The result of a hash request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashReply {
    /// CRC-32C.
    pub hash: u32,
    /// The compacted revision when hashing began, or -1 if there was no compaction.
    pub compact_revision: Revision,
    /// The revision up to which rows are included.
    pub hash_revision: Revision,
    /// Whether a healthy Go member may compute a different hash from the same history
    /// (decision 0007). etch members always agree with each other.
    pub may_be_ambiguous: bool,
}

/// The data from the index that is needed to hash the rows. With it, the rows can be read without a
/// lock on the store.
///
/// The rows must come from a read view of the database that was opened while the store was still
/// locked for [`Store::hash_plan`]. A view opened later may lack rows.
#[derive(Clone, Debug)]
pub struct HashPlan {
    revision: Revision,
    compacted: Revision,
    /// Which revisions at or before `compacted` to include: those that a compaction at `revision`
    /// would keep, in ascending order.
    keep: Vec<RevKey>,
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
        match self.hash_plan(revision) {
            Ok(plan) => plan.run(history).map(Ok),
            Err(error) => Ok(Err(error)),
        }
    }

    /// Collects the data that hashing needs from the index, so that the rows can then be read
    /// without a lock on the store.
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
        let mut has_key = self.raise_at(revision).is_some();
        let kept = self.index.iter().filter_map(|entry| {
            let position = entry.visible_at(revision)?;
            // Newer Go releases overlook a key that this very revision deletes and puts again.
            let is_recreated = position > 0 && entry.change(position - 1).main == revision;
            has_key |= !is_recreated;
            Some(entry.change(position).revision())
        });
        let kept = kept.chain(self.raise_at(revision));
        let mut keep: Vec<_> = kept.filter(|kept| kept.main <= compacted).collect();
        keep.sort_unstable();
        let may_be_ambiguous = !has_key && compacted > Revision::ZERO;
        Ok(HashPlan { revision, compacted, keep, may_be_ambiguous })
    }
}

/// Computes the pre-compaction hash at a compaction's revision, from the rows that the compaction
/// reads anyway.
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

    /// Whether the hash includes the next row. Call this before the compaction deletes the row.
    pub fn covers(&mut self, store: &Store, revision: RevKey, tombstone: bool, key: &[u8]) -> bool {
        let is_new = revision.main > self.reply.compact_revision;
        if is_new && self.is_comparable() {
            return true;
        }
        let is_kept = !tombstone && store.compaction_keeps(key, revision, self.reply.hash_revision);
        self.reply.may_be_ambiguous &= !is_kept;
        is_new || is_kept
    }

    /// Adds the next row that the hash covers.
    pub fn add(&mut self, revision: RevKey, tombstone: bool, value: &[u8]) {
        self.reply.hash = with_row(self.reply.hash, revision, tombstone, value);
    }

    /// Returns the hash of the rows so far.
    #[must_use]
    pub fn reply(&self) -> HashReply {
        self.reply
    }

    /// Whether etcd is sure to have the same hash. It may differ if no key exists at the revision.
    #[must_use]
    pub fn is_comparable(&self) -> bool {
        !self.reply.may_be_ambiguous
    }
}

fn first_hash() -> u32 {
    crc32c::crc32c(b"key")
}

fn with_row(hash: u32, revision: RevKey, tombstone: bool, value: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c_append(hash, &row_key(revision, tombstone)), value)
}

impl HashPlan {
    /// Reads the rows from `history` and computes their hash.
    ///
    /// # Errors
    ///
    /// If the rows cannot be read.
    pub fn run(&self, history: &dyn History) -> Result<HashReply, HistoryError> {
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
    /// some member are excluded. This includes every tombstone at or before the compacted revision,
    /// because older releases delete these tombstones.
    ///
    /// etcd differs in one case: if a compaction at the hashed revision would keep nothing, it
    /// includes all rows that still exist. Its hash then changes while the compaction runs, so this
    /// behaviour is not copied; see [`HashReply::may_be_ambiguous`].
    fn covers(&self, revision: RevKey) -> bool {
        revision.main > self.compacted || self.keep.binary_search(&revision).is_ok()
    }
}
