//! Adds stamps (the time and author of a change) to the newest row of each series. The two *series*
//! are numbered by v3 revision and by v2 index. The *sweep* deletes the rows of expired v2 events.

use std::ops::ControlFlow;

use mvcc::HistoryError;
use proto::stamp::Stamp;
use types::{Bucket, Op};

use crate::block::{Block, NUMBERS, Series, first_of};
use crate::reader::Rows;

/// Maximum number of rows with stamps of expired v2 events that [`Log::push_v2`] deletes each time
/// it starts a new row.
const SWEPT_ROWS_MAX: usize = 8;

/// Records the time and author (the *stamp*) of new changes. One database row covers 128 revisions
/// or v2 indexes, and this type holds the newest row for each API. A row is written with each
/// commit while it is being filled, and once more when the next row is started.
#[derive(Clone, Debug, Default)]
pub struct Log {
    v2: Option<Block>,
    v3: Option<Block>,
    /// The first v2 index of the oldest row that may still exist. The deletion of expired rows
    /// continues here.
    v2_oldest: Option<u64>,
}

impl Log {
    /// Loads the rows that cover the database's current `revision` and `v2_index`, so that further
    /// stamps can be appended to them. A `v2_index` of `None` means that the v2 tree is being
    /// rebuilt and its indexes may change. Deletions of all rows with v2 stamps are then added to
    /// `ops`.
    ///
    /// # Errors
    /// The rows cannot be read.
    pub fn restore(
        rows: &dyn Rows,
        revision: u64,
        v2_index: Option<u64>,
        ops: &mut Vec<Op>,
    ) -> Result<Self, HistoryError> {
        let open = |series: Series, last: u64| {
            let row = rows.get(&series.row_key(last))?;
            Ok(row.map(|row| Block::of(first_of(last), &row, |number| number <= last)))
        };
        let mut log = Self { v3: open(Series::V3, revision)?, ..Self::default() };

        // If the v2 tree is being rebuilt, this scan deletes every row with v2 stamps. Otherwise it
        // only finds the oldest such row, at which `push_v2` will start to delete expired rows.
        rows.scan(&Series::V2.row_key(0), &mut |key, _| {
            // The rows with v3 stamps follow those with v2 stamps in the same bucket, so the first
            // key outside the v2 series ends the scan.
            let Some(first) = Series::V2.first_in(key) else { return ControlFlow::Break(()) };
            if v2_index.is_some() {
                log.v2_oldest = Some(first);
                return ControlFlow::Break(());
            }

            ops.push(Op::delete(Bucket::Authors, key.to_vec()));
            ControlFlow::Continue(())
        })?;

        if let Some(index) = v2_index {
            log.v2 = open(Series::V2, index)?;
        }
        Ok(log)
    }

    /// Records the stamp of a new revision.
    #[inline]
    pub fn push_v3(&mut self, revision: u64, stamp: Stamp<'_>, ops: &mut Vec<Op>) {
        open(&mut self.v3, Series::V3, revision, ops).push(revision, stamp);
    }

    /// Records the stamp of a new v2 event. `oldest` is the index of the oldest event in the v2
    /// event history; rows that cover only earlier events are deleted gradually.
    pub fn push_v2(&mut self, index: u64, stamp: Stamp<'_>, oldest: u64, ops: &mut Vec<Op>) {
        let is_new_row = self.v2.as_ref().is_none_or(|block| block.first != first_of(index));
        open(&mut self.v2, Series::V2, index, ops).push(index, stamp);

        // A stamp is no longer needed once its event has left the v2 event history. Whenever a row
        // is started, a few rows of unneeded stamps are deleted. So rows can be deleted faster than
        // they are added, while the work for one event stays bounded.
        // `v2_oldest` is `None` if no v2 row existed before, so the current row becomes the oldest.
        let oldest_row = self.v2_oldest.get_or_insert(first_of(index));
        let sweeps = if is_new_row { SWEPT_ROWS_MAX } else { 0 };
        for _ in 0..sweeps {
            let is_expired = *oldest_row < first_of(oldest.min(index));
            if is_expired {
                ops.push(Op::delete(Bucket::Authors, Series::V2.row_key(*oldest_row).to_vec()));
                *oldest_row += NUMBERS;
            }
        }
    }

    /// Returns the rows that are being filled, which each commit must contain.
    pub fn open_rows(&self) -> impl Iterator<Item = Op> {
        let v2 = self.v2.iter().map(|block| block.to_op(Series::V2));
        v2.chain(self.v3.iter().map(|block| block.to_op(Series::V3)))
    }
}

/// Returns the block that covers `number`, a revision or v2 index. If `slot` holds a block for
/// other numbers, that block's row is added to `ops`, and an empty block takes its place.
fn open<'a>(
    slot: &'a mut Option<Block>,
    series: Series,
    number: u64,
    ops: &mut Vec<Op>,
) -> &'a mut Block {
    if let Some(full) = slot.take_if(|block| block.first != first_of(number)) {
        ops.push(full.to_op(series));
    }
    slot.get_or_insert_with(|| Block::new(number))
}
