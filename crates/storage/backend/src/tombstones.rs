//! Stores the *tombstones* of large range deletes: the rows that record the deletion of a client's
//! key. The rows with consecutive revisions form a *run*, which shares their keys with the key
//! index. So a tombstone takes only 16 bytes here, however long its key is.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use mvcc::DeletedKey;
use types::RevKey;

/// The tombstones of large deletes, in [`Run`]s. Each run is indexed by the key of its last row.
/// The revisions of the runs do not overlap. Cloning copies no row.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tombstones {
    runs: BTreeMap<Bytes, Run>,
    pub(crate) rows: usize,
    /// The size of the rows' keys and values.
    pub(crate) bytes: usize,
}

/// Tombstones with consecutive sub revisions, from the revision `first` on.
#[derive(Clone, Debug)]
struct Run {
    first: RevKey,
    keys: Arc<[DeletedKey]>,
}

impl Tombstones {
    pub(crate) fn add(&mut self, first: RevKey, keys: Vec<DeletedKey>) {
        let Some(last) = keys.len().checked_sub(1) else { return };
        let run = Run { first, keys: keys.into() };
        let last = run.row_key(last);

        self.rows += run.keys.len();
        self.bytes += run.keys.iter().map(|key| last.len() + key.row().len()).sum::<usize>();
        self.runs.insert(last, run);
    }

    /// Returns the rows from the key `from` on, ascending.
    pub(crate) fn range(&self, from: &[u8]) -> impl Iterator<Item = (Bytes, Option<Bytes>)> {
        // Runs are indexed by their last key, so this lookup skips exactly the runs that end before
        // `from`.
        let runs = self.runs.range::<[u8], _>((Bound::Included(from), Bound::Unbounded));
        runs.flat_map(move |(_, run)| {
            let rows = run.keys.iter().enumerate().skip(run.rows_before(from));
            rows.map(|(position, key)| {
                (run.row_key(position), Some(Bytes::copy_from_slice(key.row())))
            })
        })
    }
}

impl Run {
    fn revision(&self, position: usize) -> RevKey {
        RevKey::new(self.first.main, self.first.sub.saturating_add_unsigned(position as u64))
    }

    fn row_key(&self, position: usize) -> Bytes {
        Bytes::copy_from_slice(&self.revision(position).to_tombstone())
    }

    /// The number of rows whose keys are less than `key`.
    fn rows_before(&self, key: &[u8]) -> usize {
        let mut low = 0;
        let mut high = self.keys.len();
        while low < high {
            let middle = low.midpoint(high);
            if self.revision(middle).to_tombstone()[..] < *key {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }
}
