//! Stores the *tombstones* of large range deletes: the rows that record the deletion of a client's
//! key. Consecutive rows are packed into one buffer, called a *run*, which takes much less memory
//! than a map entry for each row.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use types::Op;

/// The rows that record the keys removed by large range deletes, packed into [`Run`]s. Each run is
/// indexed by its last key. The key ranges of the runs do not overlap.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tombstones {
    runs: BTreeMap<Bytes, Arc<Run>>,
    pub(crate) rows: usize,
    /// The size of all keys and values.
    pub(crate) bytes: usize,
}

/// Rows that are packed into one buffer. Their keys ascend, and all have the same length.
#[derive(Debug)]
struct Run {
    /// Each key, followed by its value.
    data: Bytes,
    key_len: usize,
    /// Where each row begins in `data`.
    starts: Vec<usize>,
}

impl Tombstones {
    pub(crate) fn add(&mut self, rows: &[Op]) {
        let Some(last) = rows.last() else { return };

        let size = |row: &Op| row.key.len() + row.value.as_ref().map_or(0, Bytes::len);
        let mut data = Vec::with_capacity(rows.iter().map(size).sum());
        let mut starts = Vec::with_capacity(rows.len());
        for row in rows {
            assert_eq!(row.key.len(), last.key.len(), "tombstones have keys of one length");
            starts.push(data.len());
            data.extend_from_slice(&row.key);
            data.extend_from_slice(row.value.as_ref().expect("a tombstone is a row with a value"));
        }

        self.rows += rows.len();
        self.bytes += data.len();
        let run = Run { data: data.into(), key_len: last.key.len(), starts };
        self.runs.insert(last.key.clone(), Arc::new(run));
    }

    /// Returns the rows from the key `from` on, ascending.
    pub(crate) fn range(&self, from: &[u8]) -> impl Iterator<Item = (Bytes, Option<Bytes>)> {
        // Runs are indexed by their last key, so this lookup skips exactly the runs that end before
        // `from`.
        let runs = self.runs.range::<[u8], _>((Bound::Included(from), Bound::Unbounded));
        runs.flat_map(move |(_, run)| {
            let first =
                run.starts.partition_point(|start| run.data[*start..][..run.key_len] < *from);
            (first..run.starts.len()).map(|position| run.row(position))
        })
    }
}

impl Run {
    fn row(&self, position: usize) -> (Bytes, Option<Bytes>) {
        let start = self.starts[position];
        let end = self.starts.get(position + 1).copied().unwrap_or(self.data.len());
        let middle = start + self.key_len;
        (self.data.slice(start..middle), Some(self.data.slice(middle..end)))
    }
}
