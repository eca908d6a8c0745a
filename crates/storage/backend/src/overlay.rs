//! The overlay: applied changes that are not committed to the database file yet.
//!
//! A *tombstone* is a row of the bucket `key` that records the deletion of a client's key. A
//! tombstone has a value, unlike a change that deletes a row. A *large delete* is a range delete
//! that is applied in several steps. Its many tombstones are *packed*: they share their keys with
//! the key index.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::Arc;

use bolt::SortedBatch;
use bytes::Bytes;
use mvcc::DeletedKey;
use types::{Bucket, Op, RevKey};

use crate::tombstones::Tombstones;

/// When [`Rows::to_parts`] splits a commit into several batches, a batch ends at this number of rows
/// of the bucket `key`, or at this size of their values.
const PART_ROWS: usize = 8192;
const PART_BYTES: usize = 2 << 20;

/// The key of a row, and its new value; `None` marks a deleted row.
type Change = (Bytes, Option<Bytes>);

/// Changed rows of all buckets; `None` marks a deleted row.
#[derive(Clone, Debug, Default)]
pub struct Rows {
    buckets: BTreeMap<Bucket, BTreeMap<Bytes, Option<Bytes>>>,
    /// The rows of the bucket `key` that record the keys removed by large range deletes. They are
    /// packed to save memory, and are not included in `buckets`, `ops` or `bytes`.
    tombstones: Tombstones,
    ops: usize,
    bytes: usize,
}

impl Rows {
    /// Adds the change of a row. It replaces an earlier change of the same row.
    pub fn push(&mut self, op: Op) {
        self.ops += 1;
        self.bytes += op.key.len() + op.value.as_ref().map_or(0, Bytes::len);
        self.buckets.entry(op.bucket).or_default().insert(op.key, op.value);
    }

    /// Returns the change of a row: `None` if the row is unchanged, and `Some(None)` if it is
    /// deleted.
    #[must_use]
    pub fn get(&self, bucket: Bucket, key: &[u8]) -> Option<Option<Bytes>> {
        let change = self.buckets.get(&bucket).and_then(|rows| rows.get(key)).cloned();
        change.or_else(|| {
            let (found, value) = self.tombstones_of(bucket)?.range(key).next()?;
            (found == key).then_some(value)
        })
    }

    /// Returns the changes of one bucket from the key `from` on, ascending.
    pub fn range(&self, bucket: Bucket, from: &[u8]) -> impl Iterator<Item = Change> {
        let tombstones = self.tombstones_of(bucket).map(|tombstones| tombstones.range(from));
        merge(tombstones, self.range_without_tombstones(bucket, from))
    }

    /// Like [`Rows::range`], without the rows that were added with [`Overlay::add_tombstones`].
    pub fn range_without_tombstones(
        &self,
        bucket: Bucket,
        from: &[u8],
    ) -> impl Iterator<Item = Change> {
        let bounds = (Bound::Included(from), Bound::Unbounded);
        let rows = self.buckets.get(&bucket).map(|rows| rows.range::<[u8], _>(bounds));
        rows.unwrap_or_default().map(|(key, value)| (key.clone(), value.clone()))
    }

    fn tombstones_of(&self, bucket: Bucket) -> Option<&Tombstones> {
        let has_tombstones = bucket == Bucket::Key && self.tombstones.rows > 0;
        has_tombstones.then_some(&self.tombstones)
    }

    /// Returns all changes as a batch for the storage engine.
    #[must_use]
    pub fn to_batch(&self) -> SortedBatch {
        self.batch(self.buckets.keys())
    }

    /// Returns the batch for the first commit to a database. In addition to the changes, it creates
    /// all buckets of etcd and of this server.
    #[must_use]
    pub fn to_first_batch(&self) -> SortedBatch {
        self.batch(Bucket::ALL.iter())
    }

    /// Returns all changes as the batches of one commit. The packed rows of large range deletes
    /// (their *tombstones*) are expanded only one batch at a time. With `is_first`, the commit also
    /// creates all buckets.
    pub fn to_parts(&self, is_first: bool) -> impl Iterator<Item = SortedBatch> {
        // Expanding all tombstones at once would take the memory that packing saves. So if there
        // are packed tombstones, the rows of the bucket `key` are split over several batches, and
        // the last batch has the other buckets.
        let is_split = self.tombstones.rows > 0;
        let buckets =
            Bucket::ALL.iter().filter(|bucket| is_first || self.buckets.contains_key(bucket));
        let last = self.batch(buckets.filter(|bucket| !is_split || **bucket != Bucket::Key));
        let mut rows = is_split.then(|| self.range(Bucket::Key, b""));
        let parts = std::iter::from_fn(move || {
            let mut part = Vec::new();
            let mut bytes = 0;
            for (key, value) in rows.as_mut()?.take(PART_ROWS) {
                bytes += value.as_ref().map_or(0, Bytes::len);
                part.push((key, value));
                if bytes >= PART_BYTES {
                    break;
                }
            }

            let name = Bytes::from_static(Bucket::Key.name());
            (!part.is_empty()).then(|| SortedBatch { buckets: vec![(name, part)] })
        });
        parts.chain([last])
    }

    fn batch<'a>(&self, buckets: impl Iterator<Item = &'a Bucket>) -> SortedBatch {
        let buckets = buckets.map(|bucket| {
            let mut rows = Vec::with_capacity(self.buckets.get(bucket).map_or(0, BTreeMap::len));
            rows.extend(self.range(*bucket, b""));
            (Bytes::from_static(bucket.name()), rows)
        });
        SortedBatch { buckets: buckets.collect() }
    }

    /// Returns the number and the size in bytes of all changes, except the rows that were added
    /// with [`Overlay::add_tombstones`].
    #[must_use]
    pub fn without_tombstones(&self) -> (usize, usize) {
        (self.ops, self.bytes)
    }

    /// Returns the number of changes added since this collection was last empty.
    #[must_use]
    pub fn ops(&self) -> usize {
        self.ops + self.tombstones.rows
    }

    /// Returns the size in bytes of the keys and values added since this collection was last empty.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes + self.tombstones.bytes
    }
}

/// The applied changes that are not in the database file yet. They consist of the *active* changes,
/// which wait for a flush, and the changes that the flusher thread is committing to the database.
#[derive(Clone, Debug, Default)]
pub struct Overlay {
    active: Rows,
    flushing: Option<Arc<Rows>>,
}

impl Overlay {
    /// Creates an overlay without changes.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds changes in the given order, so that a later change of a row replaces an earlier one.
    pub fn extend(&mut self, ops: impl IntoIterator<Item = Op>) {
        for op in ops {
            self.active.push(op);
        }
    }

    /// Adds the rows that record the deleted keys (*tombstones*) of one step of a large range
    /// delete. The rows have consecutive sub revisions, from the revision `first` on.
    pub fn add_tombstones(&mut self, first: RevKey, keys: Vec<DeletedKey>) {
        // The tombstones are stored outside `buckets`, but `to_batch` visits only the buckets in
        // that map. So the bucket `key` needs an entry there, even if the entry is empty.
        self.active.buckets.entry(Bucket::Key).or_default();
        self.active.tombstones.add(first, keys);
    }

    /// Returns the latest changes of one bucket from the key `from` on, ascending.
    pub fn range(&self, bucket: Bucket, from: &[u8]) -> impl Iterator<Item = Change> {
        let older = self.flushing.as_ref().map(|rows| rows.range(bucket, from));
        merge(older, self.active.range(bucket, from))
    }

    /// Returns the changes that wait for a flush.
    #[must_use]
    pub fn active(&self) -> &Rows {
        &self.active
    }

    /// Returns the changes that the flusher has taken but not committed to the database yet.
    #[must_use]
    pub fn flushing(&self) -> Option<&Arc<Rows>> {
        self.flushing.as_ref()
    }

    /// Moves the changes that wait for a flush to the flusher, which commits them to the database.
    ///
    /// # Panics
    /// If the previous flush has not finished. There is only one flusher.
    pub fn begin_flush(&mut self) -> Arc<Rows> {
        assert!(self.flushing.is_none(), "one flush at a time");
        let rows = Arc::new(std::mem::take(&mut self.active));
        self.flushing = Some(Arc::clone(&rows));
        rows
    }

    /// Drops the changes of a finished flush from the overlay. Call this method only after readers
    /// can get a view of the database that contains these changes.
    pub fn finish_flush(&mut self) {
        self.flushing = None;
    }

    /// Copies the changes of a key range, so that they can be read without holding the lock on this
    /// overlay.
    #[must_use]
    pub fn part(&self, bucket: Bucket, keys: Range<&[u8]>) -> Self {
        let mut part = Self::new();
        let changes = self.range(bucket, keys.start).take_while(|(key, _)| key < keys.end);
        part.extend(changes.map(|(key, value)| Op { bucket, key, value }));
        part
    }

    /// Returns an overlay with the changes that can be shared instead of copied: those that the
    /// flusher has taken, and the tombstones of large deletes.
    #[must_use]
    pub fn shared_rows(&self) -> Self {
        let active = Rows { tombstones: self.active.tombstones.clone(), ..Rows::default() };
        Self { active, flushing: self.flushing.clone() }
    }

    /// Returns the latest change of a row: `None` if the row is unchanged, and `Some(None)` if it
    /// is deleted.
    #[must_use]
    pub fn get(&self, bucket: Bucket, key: &[u8]) -> Option<Option<Bytes>> {
        self.active
            .get(bucket, key)
            .or_else(|| self.flushing.as_ref().and_then(|rows| rows.get(bucket, key)))
    }
}

/// Merges two ascending lists of changes. Of two changes of one row, only the newer is returned.
fn merge(
    older: Option<impl Iterator<Item = Change>>,
    newer: impl Iterator<Item = Change>,
) -> impl Iterator<Item = Change> {
    let mut older = older.map(Iterator::peekable);
    let mut newer = newer.peekable();
    std::iter::from_fn(move || {
        let Some(older) = &mut older else { return newer.next() };
        let Some((key, _)) = newer.peek() else { return older.next() };

        // Discard an older change of the same row, then return the change with the lower key.
        older.next_if(|(old, _)| old == key);
        older.next_if(|(old, _)| old < key).or_else(|| newer.next())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(key: &'static str, value: &'static str) -> Op {
        Op::put(Bucket::Key, key, value)
    }

    #[test]
    fn packed_tombstones_read_and_commit_like_separate_rows() {
        let revision = |sub: usize| RevKey::new(types::Revision(2), sub.try_into().unwrap());
        let key = |sub: usize| DeletedKey::from(sub.to_string().as_bytes());
        let row = |sub| {
            Op::put(Bucket::Key, revision(sub).to_tombstone().to_vec(), key(sub).row().to_vec())
        };
        let (mut packed, mut separate) = (Overlay::new(), Overlay::new());
        for run in [7..8, 1..5, 9..PART_ROWS + 20, 6..7] {
            packed.add_tombstones(revision(run.start), run.clone().map(key).collect());
            separate.extend(run.map(row));
        }
        let [packed, separate] = [packed, separate].map(|mut overlay| {
            overlay.extend([0, 5, 99_999].map(row));
            overlay.begin_flush()
        });
        for key in (0..12).map(|number| row(number).key) {
            assert_eq!(packed.get(Bucket::Key, &key), separate.get(Bucket::Key, &key));
            assert!(packed.range(Bucket::Key, &key).eq(separate.range(Bucket::Key, &key)));
        }
        let parts = Vec::from_iter(packed.to_parts(false).flat_map(|it| it.buckets).map(|it| it.1));
        assert_eq!(parts.len(), 2);
        assert_eq!(parts.concat(), separate.to_batch().buckets[0].1);
        assert_eq!((packed.ops(), packed.bytes()), (separate.ops(), separate.bytes()));
    }

    #[test]
    fn writes_during_a_flush_override_the_rows_being_flushed() {
        let mut overlay = Overlay::new();
        overlay.extend([put("a", "1"), put("b", "1")]);
        let rows = overlay.begin_flush();
        assert_eq!((rows.ops(), rows.bytes()), (2, 4));
        overlay.extend([put("a", "2"), Op::delete(Bucket::Key, "b")]);
        assert_eq!(overlay.get(Bucket::Key, b"a"), Some(Some(Bytes::from("2"))));
        assert_eq!(overlay.get(Bucket::Key, b"b"), Some(None));
        let part = overlay.part(Bucket::Key, b"a"..b"b");
        assert_eq!(part.get(Bucket::Key, b"a"), Some(Some(Bytes::from("2"))));
        assert_eq!((part.active().ops(), part.get(Bucket::Key, b"b")), (1, None));
        overlay.finish_flush();
        let batch = overlay.begin_flush().to_batch();
        assert_eq!(batch.buckets.len(), 1);
        assert_eq!(batch.buckets[0].1.len(), 2);
    }
}
