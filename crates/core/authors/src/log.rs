//! Adds stamps (the time and author of a change) to the newest row of each series. The two *series*
//! are numbered by v3 revision and by v2 index. The *sweep* deletes the rows of expired v2 events.

use std::ops::ControlFlow;

use mvcc::HistoryError;
use proto::stamp::Stamp;
use types::{Bucket, Op};

use crate::block::{Block, NUMBERS, Series, first_of};
use crate::reader::Rows;

/// Maximum number of expired v2 rows to delete each time a new row is started.
const SWEPT_ROWS_MAX: usize = 8;

/// The rows that are still being filled. They are written with each commit, and once more when
/// they are full.
#[derive(Clone, Debug, Default)]
pub struct Log {
    v2: Option<Block>,
    v3: Option<Block>,
    /// The first number of the oldest row of the v2 series that may exist.
    v2_oldest: Option<u64>,
}

impl Log {
    /// Reopens the newest rows of a database at this revision and v2 index. A `v2_index` of `None`
    /// means that the v2 tree is being rebuilt and its indexes may change, so deletions of all v2
    /// stamps are added to `ops`.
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

        // If the v2 stamps stay valid, only their oldest row is needed: the sweep starts there.
        rows.scan(&Series::V2.row_key(0), &mut |key, _| {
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

    /// Records the stamp of a new v2 event. `oldest` is the first event that is still kept.
    pub fn push_v2(&mut self, index: u64, stamp: Stamp<'_>, oldest: u64, ops: &mut Vec<Op>) {
        let is_new_row = self.v2.as_ref().is_none_or(|block| block.first != first_of(index));
        open(&mut self.v2, Series::V2, index, ops).push(index, stamp);

        // The stamps expire with the event history. Each new row deletes a few expired rows, which
        // keeps up with the new rows and bounds the work for one event.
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

/// Returns the block for a number. If this starts a new block, the previous block's row is added to
/// `ops`.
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
