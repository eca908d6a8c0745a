//! The parts of a write's reply that are read after the write.
//!
//! Every member applies a write, and may apply it again after a restart, but at most one member has
//! a client that waits for the reply. So applying a write reads no value from the database for the
//! reply, and scans only a limited number of keys. For each operation whose reply needs more, the
//! write leaves a cursor that shows the store as that operation saw it. Only the member with the
//! client runs these cursors.
//!
//! Owns:       the cursors of one reply.
//! Uses:       `range`.
//! Never:      affects what the write changes.
//! Invariants: the complete reply does not depend on which of its parts were left unread.
//! Source:     docs/decisions/0050-values-beyond-the-memory-budget.md.

use types::{EtcdError, Revision};

use crate::history::{History, HistoryError};
use crate::range::{CursorStep, Cursors, RangeCursor, RangeReply, ReplyMemory, Unlimited};
use crate::store::Store;
use crate::txn::OpReply;

/// The key-value pairs that must still be read to complete the reply to a write.
///
/// Every member applies a write, but at most one member has a client that waits for the reply. So
/// applying the write skips expensive reads that only the reply needs: ranges over many keys, and
/// values that are not in memory. It leaves a cursor for each skipped read, which only the member
/// with the client runs.
#[derive(Clone, Debug, Default)]
pub struct Unread {
    /// For each cursor, the operation whose reply the cursor completes. The request's ranges, puts
    /// and deletes are numbered from 0 in the order of execution, across nested transactions.
    positions: Vec<usize>,
    cursors: Cursors,
}

/// The reply to a write, together with the cursors for the key-value pairs that it still lacks (see
/// [`Unread`]). The reply must be completed before a client gets it.
#[derive(Clone, Debug)]
pub struct UnreadReply {
    outline: OpReply,
    unread: Unread,
}

impl Unread {
    pub(crate) fn push(&mut self, position: usize, cursor: RangeCursor) {
        self.positions.push(position);
        self.cursors.push(cursor);
    }

    /// Combines these cursors with `outline`, the incomplete reply of the same write.
    #[must_use]
    pub fn of(self, outline: OpReply) -> UnreadReply {
        UnreadReply { outline, unread: self }
    }
}

impl UnreadReply {
    /// The incomplete reply, without the key-value pairs that must still be read. It shows which
    /// operations have run.
    #[must_use]
    pub fn outline(&self) -> &OpReply {
        &self.outline
    }

    /// The revision that must be protected from compaction until the reply is complete.
    #[must_use]
    pub fn oldest_revision(&self) -> Revision {
        self.unread.cursors.oldest_revision().unwrap_or(Revision::MAX)
    }

    /// Like [`RangeCursor::step`].
    ///
    /// # Errors
    ///
    /// If a compaction has begun to delete [`UnreadReply::oldest_revision`].
    pub fn step(&mut self, store: &Store, keys_max: usize) -> Result<CursorStep, EtcdError> {
        self.unread.cursors.step(store, keys_max)
    }

    /// Like [`RangeCursor::pending`].
    #[must_use]
    pub fn pending(&self) -> usize {
        self.unread.cursors.pending()
    }

    /// Like [`RangeCursor::scan_bytes`].
    #[must_use]
    pub fn scan_bytes(&self) -> usize {
        self.unread.cursors.scan_bytes()
    }

    /// Runs all cursors to their end and returns the complete reply, without a limit on the number
    /// of visited keys or on memory.
    ///
    /// # Errors
    ///
    /// Like [`UnreadReply::into_reply`].
    pub fn read_at_once(
        mut self,
        store: &Store,
        history: &dyn History,
    ) -> Result<Result<OpReply, EtcdError>, HistoryError> {
        match self.step(store, usize::MAX) {
            // A step without a limit on keys always finishes all cursors.
            Ok(_) => self.into_reply(history, &Unlimited),
            Err(error) => Ok(Err(error)),
        }
    }

    /// Reads the values that are not in memory, and returns the complete reply. Call it after
    /// [`UnreadReply::step`] has returned [`CursorStep::Done`].
    ///
    /// # Errors
    ///
    /// Like [`RangeCursor::into_reply`].
    pub fn into_reply(
        self,
        history: &dyn History,
        memory: &dyn ReplyMemory,
    ) -> Result<Result<OpReply, EtcdError>, HistoryError> {
        let Self { mut outline, unread: Unread { positions, cursors } } = self;

        // The cursors are in the same order as the operations that they belong to. So a single
        // pass over the operations can give each cursor's result to its operation.
        Ok(cursors.into_replies(history, memory)?.map(|ranges| {
            let mut parts = positions.into_iter().zip(ranges).peekable();
            let mut position = 0;
            visit_operations(&mut outline, &mut |operation| {
                if let Some((_, range)) = parts.next_if(|(wanted, _)| *wanted == position) {
                    fill(operation, range);
                }
                position += 1;
            });
            outline
        }))
    }
}

/// Visits the replies to ranges, puts and deletes in the order of their execution.
fn visit_operations(reply: &mut OpReply, visit: &mut dyn FnMut(&mut OpReply)) {
    match reply {
        OpReply::Txn(txn) => txn.responses.iter_mut().for_each(|op| visit_operations(op, visit)),
        OpReply::Range(_) | OpReply::Put(_) | OpReply::DeleteRange(_) => visit(reply),
    }
}

/// Puts the result of a cursor into the reply of its operation. For a put or a delete, the cursor
/// has read the affected keys as they were just before the operation: the previous pairs.
fn fill(operation: &mut OpReply, mut found: RangeReply) {
    match operation {
        OpReply::Range(range) => *range = found,
        OpReply::Put(put) => put.prev_kv = found.kvs.pop(),
        OpReply::DeleteRange(delete) => delete.prev_kvs = found.kvs,
        OpReply::Txn(_) => unreachable!("a transaction has no pairs of its own"),
    }
}
