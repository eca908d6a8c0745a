//! Removes the stamps (time and author) of revisions that a compaction has removed.

use std::collections::VecDeque;
use std::ops::ControlFlow;

use mvcc::HistoryError;
use types::Op;

use crate::block::{Block, Series, first_of};
use crate::reader::Rows;

/// Removes the stored time and author (the *stamp*) of each revision of which a compaction keeps
/// no change. It follows the compaction's scan of the bucket `key`, in revision order.
#[derive(Debug, Default)]
pub struct Pruner {
    /// The first revision of the oldest row of stamps that has not been pruned yet.
    next: u64,
    /// The revisions from `next` on that the compaction keeps, in ascending order.
    kept: VecDeque<u64>,
}

impl Pruner {
    /// Records that the compaction keeps a change of this revision.
    pub fn keep(&mut self, revision: u64) {
        if self.kept.back() != Some(&revision) {
            self.kept.push_back(revision);
        }
    }

    /// Returns the writes that remove the stamps of compacted revisions. `passed` is the revision
    /// that the compaction's scan has reached. A row of stamps covers 128 revisions, and is pruned
    /// only if all of them are before `passed`. [`Pruner::keep`] must already have been called for
    /// every revision before `passed` that the compaction keeps.
    ///
    /// # Errors
    /// The rows cannot be read.
    pub fn prune_before(&mut self, passed: u64, rows: &dyn Rows) -> Result<Vec<Op>, HistoryError> {
        let end = first_of(passed);
        let mut ops = Vec::new();
        rows.scan(&Series::V3.row_key(self.next), &mut |key, row| {
            let Some(first) = Series::V3.first_in(key).filter(|first| *first < end) else {
                return ControlFlow::Break(());
            };

            let block =
                Block::of(first, row, |revision| self.kept.binary_search(&revision).is_ok());
            if block.bytes() != row {
                ops.push(block.to_op(Series::V3));
            }
            ControlFlow::Continue(())
        })?;

        self.next = self.next.max(end);
        self.kept.drain(..self.kept.partition_point(|revision| *revision < end));
        Ok(ops)
    }
}
