//! Several ranges of one request, which are read one after the other.

use types::{EtcdError, Revision};

use super::{CursorStep, RangeCursor, RangeReply, ReplyMemory};
use crate::history::{History, HistoryError};
use crate::store::Store;

#[derive(Clone, Debug, Default)]
pub(crate) struct Cursors {
    all: Vec<RangeCursor>,
    finished: usize,
}

impl Cursors {
    pub(crate) fn new(all: Vec<RangeCursor>) -> Self {
        Self { all, finished: 0 }
    }

    pub(crate) fn push(&mut self, cursor: RangeCursor) {
        self.all.push(cursor);
    }

    /// Visits at most `keys_max` further keys.
    pub(crate) fn step(&mut self, store: &Store, keys_max: usize) -> Result<CursorStep, EtcdError> {
        let mut left = keys_max;
        while let Some(cursor) = self.all.get_mut(self.finished) {
            if left == 0 {
                return Ok(CursorStep::More);
            }

            let (step, visited) = cursor.advance(store, left)?;
            // A range without keys still takes time, so it counts as one visited key. Otherwise one
            // step could go through any number of empty ranges.
            left -= visited.max(1).min(left);
            if step == CursorStep::Done {
                self.finished += 1;
            }
        }
        Ok(CursorStep::Done)
    }

    pub(crate) fn need_history(&self) -> bool {
        self.all.iter().any(RangeCursor::needs_history)
    }

    pub(crate) fn pending(&self) -> usize {
        self.all.iter().map(RangeCursor::pending).sum()
    }

    pub(crate) fn scan_bytes(&self) -> usize {
        self.all.iter().map(RangeCursor::scan_bytes).sum()
    }

    /// The oldest revision whose rows a cursor may read.
    pub(crate) fn oldest_revision(&self) -> Option<Revision> {
        self.all.iter().map(RangeCursor::whole_revision).min()
    }

    /// Like [`RangeCursor::into_reply`] for each range.
    pub(crate) fn into_replies(
        self,
        history: &dyn History,
        memory: &dyn ReplyMemory,
    ) -> Result<Result<Vec<RangeReply>, EtcdError>, HistoryError> {
        // If `memory` has no room for one reply, the later ranges are still processed. They add
        // their sizes to `memory`, so that the caller learns how much memory a retry needs.
        let replies = self.all.into_iter().map(|cursor| cursor.into_reply(history, memory));
        Ok(replies.collect::<Result<Vec<_>, _>>()?.into_iter().collect())
    }
}

impl IntoIterator for Cursors {
    type Item = RangeCursor;
    type IntoIter = std::vec::IntoIter<RangeCursor>;

    fn into_iter(self) -> Self::IntoIter {
        self.all.into_iter()
    }
}
