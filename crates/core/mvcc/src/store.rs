//! The store: the key index, the revisions, and lookups and counts of the current keys.
//!
//! Owns:       the index, the current and the compacted revision.
//! Uses:       `tree`, `key_entry`, `kv`, `types`.
//! Never:      reads or writes rows of the database; it returns the changes to the rows as
//!             [`Op`](types::Op)s.
//! Invariants: see the crate header.
//! Source:     etcd's v3 API.

use std::ops::Bound;

use proto::etcdserverpb::RangeRequest;
use types::{KeyRange, RevKey, Revision};

use crate::deletion::Deletions;
use crate::eviction::Sweep;
use crate::key_entry::KeyEntry;
use crate::latest::Latest;
use crate::limits::Limits;
use crate::tree::{Tree, Wanted};

/// The revision of a new store.
const FIRST_REVISION: Revision = Revision(1);
/// Stands for "no compaction yet" where a store keeps the revision of its last scheduled or
/// finished compaction.
pub const NEVER_COMPACTED: Revision = Revision(-1);

/// The key-value store in the memory of a member.
#[derive(Clone, Debug)]
pub struct Store {
    pub(crate) index: Tree<KeyEntry>,
    /// The revisions of the database rows that belong to no user key, ascending. Restoring a
    /// snapshot with `--bump-revision` writes one of these rows to raise the store's revision. etcd
    /// compacts and hashes them as changes of the empty key, and so does this store. They are not
    /// in the index, so no read can find them.
    pub(crate) raises: Vec<RevKey>,
    pub(crate) current_revision: Revision,
    pub(crate) compacted_revision: Revision,
    pub(crate) finished_compaction: Revision,
    /// The revision of the newest compaction that has begun to delete rows. Every row that a read
    /// at this or a later revision needs still exists. A large read runs in several steps, and a
    /// compaction may begin between two of them. So each step compares the read's revision with
    /// this field, to detect that rows may be missing.
    pub(crate) trimmed_revision: Revision,
    pub(crate) limits: Limits,
    /// The bytes of memory that the index uses for the latest key-value pairs of all keys.
    pub(crate) held_bytes: usize,
    pub(crate) sweep: Sweep,
    /// The unfinished deletes. A delete of many keys hides the keys from reads at once, but writes
    /// their tombstones in later steps; see [`Store::delete_step`]. This field tracks the keys that
    /// still lack their tombstones.
    pub(crate) deletions: Deletions,
}

/// Two stores are equal if they have the same index entries, revision bumps, and current, compacted
/// and finished revisions. `trimmed_revision`, the limits and unfinished deletes are not compared.
impl PartialEq for Store {
    fn eq(&self, other: &Self) -> bool {
        self.index.iter().eq(other.index.iter())
            && self.raises == other.raises
            && self.current_revision == other.current_revision
            && self.compacted_revision == other.compacted_revision
            && self.finished_compaction == other.finished_compaction
    }
}

impl Default for Store {
    fn default() -> Self {
        Self::new()
    }
}

impl Store {
    /// An empty store at revision 1.
    #[must_use]
    pub fn new() -> Self {
        Self {
            index: Tree::default(),
            raises: Vec::new(),
            current_revision: FIRST_REVISION,
            compacted_revision: NEVER_COMPACTED,
            finished_compaction: NEVER_COMPACTED,
            trimmed_revision: NEVER_COMPACTED,
            limits: Limits::NONE,
            held_bytes: 0,
            sweep: Sweep::default(),
            deletions: Deletions::default(),
        }
    }

    /// Sets the limits for all later writes.
    pub fn set_limits(&mut self, limits: Limits) {
        self.limits = limits;
    }

    /// Frees all keys of a store that is about to be replaced. Afterwards no revision can be read.
    pub fn discard_keys(&mut self) {
        let Self { current_revision, limits, .. } = *self;
        let compacted_revision = current_revision + 1;
        *self = Self { current_revision, compacted_revision, limits, ..Self::new() };
        // A list that is in progress would find no further keys, and return an incomplete result.
        // Raising `trimmed_revision` makes its next step fail instead.
        self.trimmed_revision = compacted_revision;
    }

    /// The bytes of memory that the index uses for the latest key-value pairs of all keys. While
    /// this number exceeds [`Limits::memory_bytes`], new values are kept only in the database,
    /// and each write drops older values. Values stay if they are so short that dropping them would
    /// save no memory. New large values are dropped earlier, from [`Limits::bulk_bytes`] on.
    #[must_use]
    pub fn held_bytes(&self) -> usize {
        self.held_bytes
    }

    /// Estimates the memory of the keys and their revisions, without values.
    #[must_use]
    pub fn index_bytes(&self) -> usize {
        self.index.bytes()
    }

    /// The main revision of the last change.
    #[must_use]
    pub fn current_revision(&self) -> Revision {
        self.current_revision
    }

    /// The oldest readable revision, or -1 if there was no compaction.
    #[must_use]
    pub fn compacted_revision(&self) -> Revision {
        self.compacted_revision
    }

    /// The revision of the last compaction that has deleted all its rows, or -1.
    #[must_use]
    pub fn finished_compaction(&self) -> Revision {
        self.finished_compaction
    }

    /// The number of keys in the index, including deleted ones that still have old revisions.
    #[must_use]
    pub fn index_len(&self) -> usize {
        self.index.len()
    }

    /// The number of keys with a value at the current revision.
    #[must_use]
    pub fn key_count(&self) -> usize {
        self.count_between(&[], None)
    }

    /// The current key-value pair of a key, or `None` if the key does not exist or is deleted.
    #[must_use]
    pub fn latest(&self, key: &[u8]) -> Option<&Latest> {
        self.live(self.index.get(key)?)
    }

    /// CRC-32C over the current revision, the compacted revision and the current key-value pairs.
    ///
    /// Members that have applied the same log entries get the same digest, however many rows their
    /// compactions have deleted so far. The exception is a member that is still writing the
    /// tombstones of a large delete; see [`Store::unfinished_delete`].
    #[must_use]
    pub fn digest(&self) -> u32 {
        let mut digest = crc32c::crc32c(&self.current_revision.0.to_be_bytes());
        digest = crc32c::crc32c_append(digest, &self.compacted_revision.0.to_be_bytes());
        for pair in self.index.iter().filter_map(KeyEntry::latest) {
            digest = crc32c::crc32c_append(digest, &pair.checksum().to_be_bytes());
        }
        digest
    }

    /// Asserts the invariants.
    ///
    /// # Panics
    ///
    /// If an invariant does not hold.
    pub fn check_invariants(&self) {
        assert!(self.current_revision >= FIRST_REVISION, "revision {}", self.current_revision);
        assert!(
            self.compacted_revision <= self.current_revision,
            "compacted {} of {}",
            self.compacted_revision,
            self.current_revision
        );
        assert!(
            self.finished_compaction <= self.compacted_revision,
            "finished {} of {}",
            self.finished_compaction,
            self.compacted_revision
        );
        assert!(
            self.trimmed_revision <= self.compacted_revision,
            "trimmed {} of {}",
            self.trimmed_revision,
            self.compacted_revision
        );

        self.index.check_invariants();
        assert_eq!(self.held_bytes, self.index.iter().map(KeyEntry::held_bytes).sum());
        for entry in self.index.iter() {
            entry.check_invariants(self.current_revision);
        }
    }

    /// The index entries of those keys in `range` that come after the key `after`, in key order.
    /// `wanted` only lets the search skip subtrees, so the caller must still filter the entries.
    pub(crate) fn entries<'a>(
        &'a self,
        range: &'a KeyRange,
        after: Option<&[u8]>,
        wanted: Wanted,
    ) -> impl Iterator<Item = &'a KeyEntry> + use<'a> {
        // A single key needs only a lookup, which saves the allocation of a range iterator's path.
        let one = match range {
            KeyRange::One(key) if after.is_none() => self.index.get(key),
            KeyRange::One(_) | KeyRange::Interval(..) | KeyRange::From(_) => None,
        };
        let several = bounds(range).map(|(lower, upper)| {
            self.index.range(after.map_or(lower, Bound::Excluded), upper, wanted)
        });
        one.into_iter().chain(several.into_iter().flatten())
    }

    /// Estimates the size in bytes of the reply to a range request: the expected number of pairs,
    /// times the average size that the first keys of the range have at the current revision.
    #[must_use]
    pub fn estimate_bytes(&self, request: &RangeRequest) -> usize {
        const SAMPLE_KEYS: usize = 256;

        let range = KeyRange::from_request(request.key.clone(), request.range_end.clone());
        let mut keys = 0;
        let mut bytes = 0;
        for entry in self.entries(&range, None, Wanted::LIVE).take(SAMPLE_KEYS) {
            // `Wanted::LIVE` skips only whole subtrees, so entries of deleted keys still come up.
            let Some(latest) = entry.latest() else { continue };
            keys += 1;
            bytes += entry.key().len() + if request.keys_only { 0 } else { latest.value().size() };
        }

        let average_bytes = bytes / keys.max(1);
        self.estimate_pairs(request) * average_bytes
    }

    /// Estimates the number of key-value pairs in the reply to a range request. The estimate counts
    /// the current keys, and ignores the request's revision and filters.
    #[must_use]
    pub fn estimate_pairs(&self, request: &RangeRequest) -> usize {
        let range = KeyRange::from_request(request.key.clone(), request.range_end.clone());
        // A limit of zero or below means that the request has no limit.
        let limit = usize::try_from(request.limit).ok().filter(|limit| *limit > 0);
        if request.count_only {
            0
        } else {
            self.count_live(&range).min(limit.unwrap_or(usize::MAX))
        }
    }

    /// The number of keys in a range that have a value at the current revision.
    #[must_use]
    pub fn count_live(&self, range: &KeyRange) -> usize {
        match range {
            KeyRange::One(key) => usize::from(self.latest(key).is_some()),
            KeyRange::Interval(start, end) => self.count_between(start, Some(end)),
            KeyRange::From(start) => self.count_between(start, None),
        }
    }
}

type Bounds<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);

/// The bounds of a range, or `None` if the range is a single key.
fn bounds(range: &KeyRange) -> Option<Bounds<'_>> {
    match range {
        KeyRange::One(_) => None,
        KeyRange::Interval(start, end) => Some((Bound::Included(start), Bound::Excluded(end))),
        KeyRange::From(start) => Some((Bound::Included(start), Bound::Unbounded)),
    }
}
