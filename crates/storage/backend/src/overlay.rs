//! The overlay: applied changes that are not committed to the database file yet.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::Arc;

use bolt::SortedBatch;
use bytes::Bytes;
use types::{Bucket, Op};

/// Changed rows of all buckets; `None` marks a deleted row.
#[derive(Clone, Debug, Default)]
pub struct Rows {
    buckets: BTreeMap<Bucket, BTreeMap<Bytes, Option<Bytes>>>,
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

    /// Returns the change of a row, if there is one.
    #[must_use]
    pub fn get(&self, bucket: Bucket, key: &[u8]) -> Option<&Option<Bytes>> {
        self.buckets.get(&bucket)?.get(key)
    }

    /// Returns the changes of one bucket in ascending order of their keys.
    #[must_use]
    pub fn bucket(&self, bucket: Bucket) -> Option<&BTreeMap<Bytes, Option<Bytes>>> {
        self.buckets.get(&bucket)
    }

    /// Returns all changes as a batch for the storage engine.
    #[must_use]
    pub fn to_batch(&self) -> SortedBatch {
        let buckets = self.buckets.iter().map(|(bucket, rows)| {
            let rows = rows.iter().map(|(key, value)| (key.clone(), value.clone())).collect();
            (Bytes::from_static(bucket.name()), rows)
        });
        SortedBatch { buckets: buckets.collect() }
    }

    /// Returns the batch for the first commit to a database. In addition to the changes, it creates
    /// all buckets of etcd and of this server.
    #[must_use]
    pub fn to_first_batch(&self) -> SortedBatch {
        let buckets = Bucket::ALL.map(|bucket| {
            let rows = self.buckets.get(&bucket).into_iter().flatten();
            let rows = rows.map(|(key, value)| (key.clone(), value.clone())).collect();
            (Bytes::from_static(bucket.name()), rows)
        });
        SortedBatch { buckets: buckets.into() }
    }

    /// Returns the number of changes added since this collection was last empty.
    #[must_use]
    pub fn ops(&self) -> usize {
        self.ops
    }

    /// Returns the size in bytes of the keys and values added since this collection was last empty.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

/// The overlay. It consists of active changes, which wait for a flush, and of changes that the
/// flusher is committing to the database.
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
        if keys.is_empty() {
            return part;
        }
        let bounds = (Bound::Included(keys.start), Bound::Excluded(keys.end));
        let older = self.flushing.iter().map(AsRef::as_ref);
        for rows in older.chain([&self.active]).filter_map(|rows| rows.bucket(bucket)) {
            for (key, value) in rows.range::<[u8], _>(bounds) {
                part.active.push(Op { bucket, key: key.clone(), value: value.clone() });
            }
        }
        part
    }

    /// Returns the latest change of a row, if there is one.
    #[must_use]
    pub fn get(&self, bucket: Bucket, key: &[u8]) -> Option<&Option<Bytes>> {
        self.active
            .get(bucket, key)
            .or_else(|| self.flushing.as_ref().and_then(|rows| rows.get(bucket, key)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(key: &'static str, value: &'static str) -> Op {
        Op::put(Bucket::Key, key, value)
    }

    #[test]
    fn writes_during_a_flush_override_the_rows_being_flushed() {
        let mut overlay = Overlay::new();
        overlay.extend([put("a", "1"), put("b", "1")]);
        let rows = overlay.begin_flush();
        assert_eq!((rows.ops(), rows.bytes()), (2, 4));
        overlay.extend([put("a", "2"), Op::delete(Bucket::Key, "b")]);
        assert_eq!(overlay.get(Bucket::Key, b"a"), Some(&Some(Bytes::from("2"))));
        assert_eq!(overlay.get(Bucket::Key, b"b"), Some(&None));
        let part = overlay.part(Bucket::Key, b"a"..b"b");
        assert_eq!(part.get(Bucket::Key, b"a"), Some(&Some(Bytes::from("2"))));
        assert_eq!((part.active().ops(), part.get(Bucket::Key, b"b")), (2, None));
        overlay.finish_flush();
        let batch = overlay.begin_flush().to_batch();
        assert_eq!(batch.buckets.len(), 1);
        assert_eq!(batch.buckets[0].1.len(), 2);
    }
}
