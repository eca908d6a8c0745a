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

/// The pairs that the reply to a write lacks.
#[derive(Clone, Debug, Default)]
pub struct Unread {
    /// For each cursor, the position of its operation among the executed ranges, puts and deletes.
    positions: Vec<usize>,
    cursors: Cursors,
}

/// A reply that must be completed before a client gets it.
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

    /// Joins these parts with the reply that lacks them.
    #[must_use]
    pub fn of(self, outline: OpReply) -> UnreadReply {
        UnreadReply { outline, unread: self }
    }
}

impl UnreadReply {
    /// The reply without the unread pairs. It shows which operations have run.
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

    /// Completes the reply in a single step, with any amount of memory.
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
            Ok(_) => self.into_reply(history, &Unlimited),
            Err(error) => Ok(Err(error)),
        }
    }

    /// Completes the reply, after the last step.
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

        // The cursors are in the order of their operations, so one pass matches them up.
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
