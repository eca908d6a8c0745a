//! Read-only transactions, executed in steps at one revision, without a log entry.
//!
//! ```text
//! read_txn -> ReadTxn: steps through the compares -> decide -> ReadBranch: steps through the ranges
//!                                                                          -> into_reply
//! ```
//!
//! Owns:       the progress of one transaction.
//! Uses:       `range`, `compare`; `txn` for the rules that read-only and writing transactions
//!             share.
//! Never:      writes; visits more keys than allowed in one step.
//! Invariants: compares and ranges read one revision, whatever the number of steps. The reply
//!             equals that of [`Store::txn`] at that revision.
//! Source:     etcd's v3 API.

use proto::etcdserverpb::compare::CompareTarget;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{Compare, RangeRequest, RequestOp, TxnRequest};
use types::{EtcdError, Revision};

use crate::compare::{holds_for, holds_for_all};
use crate::history::{History, HistoryError, indexed_row};
use crate::kv::Pair;
use crate::pair_ref::PairRef;
use crate::range::{CursorStep, Cursors, RangeCursor, ReplyMemory};
use crate::store::Store;
use crate::txn::{OpReply, TxnReply};

/// Whether both branches of a transaction contain only ranges. As in etcd, a nested transaction
/// counts as a write.
#[must_use]
pub fn is_read_only(request: &TxnRequest) -> bool {
    ranges_of(request).all(|range| range.is_some())
}

/// Whether all operations of a transaction are serializable ranges, which this member can answer
/// from its own state.
#[must_use]
pub fn is_serializable(request: &TxnRequest) -> bool {
    ranges_of(request).all(|range| range.is_some_and(|range| range.serializable))
}

fn ranges_of(request: &TxnRequest) -> impl Iterator<Item = Option<&RangeRequest>> {
    request.success.iter().chain(&request.failure).map(range_of)
}

fn range_of(op: &RequestOp) -> Option<&RangeRequest> {
    match &op.request {
        Some(Request::RequestRange(range)) => Some(range),
        _ => None,
    }
}

/// The first phase of a read-only transaction, in which [`ReadTxn::step`] reads the keys that the
/// compares need. [`ReadTxn::decide`] then selects the branch to run.
#[derive(Clone, Debug)]
pub struct ReadTxn {
    revision: Revision,
    oldest_revision: Revision,
    compares: Vec<Compare>,
    cursors: Cursors,
    success: Vec<Planned>,
    failure: Vec<Planned>,
}

/// The cursor for one range of a branch. If the revision of the range cannot be read, this is the
/// error to return when the branch is selected.
type Planned = Result<RangeCursor, EtcdError>;

impl Store {
    /// Begins a read-only transaction at the current revision. Other operations than ranges are
    /// ignored, so check [`is_read_only`] first.
    #[must_use]
    pub fn read_txn(&self, request: &TxnRequest) -> ReadTxn {
        let revision = self.current_revision;

        // Each compare is read like a range, so that a compare of many keys can run in steps.
        let compares = request.compare.iter().filter_map(|compare| {
            let range = RangeRequest {
                key: compare.key.clone(),
                range_end: compare.range_end.clone(),
                ..RangeRequest::default()
            };
            // `decide` pairs each compare with a cursor. This fails only if the store has discarded
            // its keys, and `step` then fails too.
            let cursor = self.cursor_at(&range, revision).ok()?;
            let needs_values = compare.target == CompareTarget::Value as i32;
            Some(if needs_values { cursor } else { cursor.ignoring_values() })
        });

        // The store may change before the compares have selected a branch, but the whole
        // transaction must read one revision. So the cursors of both branches are created now,
        // which validates and sets the revision that each cursor reads.
        let success = self.plan(&request.success);
        let failure = self.plan(&request.failure);
        let planned = success.iter().chain(&failure).flatten();
        let oldest = planned.map(RangeCursor::read_revision).min();

        ReadTxn {
            revision,
            oldest_revision: oldest.map_or(revision, |oldest| oldest.min(revision)),
            compares: request.compare.clone(),
            cursors: Cursors::new(compares.collect()),
            success,
            failure,
        }
    }

    fn plan(&self, ops: &[RequestOp]) -> Vec<Planned> {
        let plan = |op: &RequestOp| {
            // Operations other than ranges are skipped. A read-only transaction has none.
            let request = op.request.as_ref()?;
            let range = range_of(op)?;

            // `cursor_at` checks the revision too, but treats every negative revision as the
            // current revision. In a transaction, a negative revision that is below the compacted
            // revision must fail instead, as it does in `Store::txn`.
            let checked = self.check_range_op(request);
            Some(checked.and_then(|()| self.cursor_at(range, self.current_revision)))
        };
        ops.iter().filter_map(plan).collect()
    }
}

impl ReadTxn {
    /// The oldest revision that this transaction reads. The caller must register the revision as in
    /// use until the transaction ends, so that compactions delay the deletion of its rows.
    #[must_use]
    pub fn oldest_revision(&self) -> Revision {
        self.oldest_revision
    }

    /// Visits at most `keys_max` further keys for the compares.
    ///
    /// # Errors
    ///
    /// If a compaction has begun to delete the revision being read.
    pub fn step(&mut self, store: &Store, keys_max: usize) -> Result<CursorStep, EtcdError> {
        if self.revision < store.trimmed_revision {
            return Err(EtcdError::Compacted);
        }
        self.cursors.step(store, keys_max)
    }

    /// Estimates the memory that reading the compares needs so far; see
    /// [`RangeCursor::scan_bytes`].
    #[must_use]
    pub fn scan_bytes(&self) -> usize {
        self.cursors.scan_bytes()
    }

    /// Whether [`ReadTxn::decide`] must read values from the database.
    #[must_use]
    pub fn needs_history(&self) -> bool {
        self.cursors.need_history()
    }

    /// Evaluates the compares and selects a branch.
    ///
    /// # Errors
    ///
    /// Returns a nested `Result`. The inner error is for the client: the selected branch reads a
    /// compacted or future revision, or a compaction has deleted a row. The outer error is a fault
    /// of this member.
    pub fn decide(
        self,
        history: &dyn History,
    ) -> Result<Result<ReadBranch, EtcdError>, HistoryError> {
        let mut succeeded = true;
        for (compare, cursor) in self.compares.iter().zip(self.cursors) {
            // The pairs are loaded and compared one at a time, so a large range needs little
            // memory.
            let mut is_compacted = false;
            let pairs = cursor.into_pairs().map_while(|pair| {
                let revision = match pair {
                    PairRef::InMemory(pair) => return Some(Ok(pair)),
                    PairRef::OnDisk { revision, .. } => revision,
                };
                let row = indexed_row(history, revision, self.revision).transpose();
                is_compacted = row.is_none();
                Some(row?.map(|row| Pair::from(&row[..])))
            });
            succeeded = holds_for_all(compare, pairs.map(|pair| holds_for(compare, &pair?)))?;

            // If a compaction has deleted a row, the iteration stopped at that row. The later keys
            // were not compared, so `succeeded` cannot be trusted.
            if is_compacted {
                return Ok(Err(EtcdError::Compacted));
            }
            if !succeeded {
                break;
            }
        }

        // A range at a compacted or future revision fails the transaction only if the range is in
        // the selected branch.
        let planned = if succeeded { self.success } else { self.failure };
        let cursors: Result<Vec<RangeCursor>, EtcdError> = planned.into_iter().collect();
        Ok(cursors.map(|cursors| ReadBranch {
            succeeded,
            revision: self.revision,
            cursors: Cursors::new(cursors),
        }))
    }
}

/// The second phase of a read-only transaction, which reads the ranges of the branch that the
/// compares have selected.
#[derive(Clone, Debug)]
pub struct ReadBranch {
    succeeded: bool,
    revision: Revision,
    cursors: Cursors,
}

impl ReadBranch {
    /// Visits at most `keys_max` further keys for the ranges.
    ///
    /// # Errors
    ///
    /// If a compaction has begun to delete the revision of a range that this step reads.
    pub fn step(&mut self, store: &Store, keys_max: usize) -> Result<CursorStep, EtcdError> {
        self.cursors.step(store, keys_max)
    }

    /// Like [`RangeCursor::scan_bytes`].
    #[must_use]
    pub fn scan_bytes(&self) -> usize {
        self.cursors.scan_bytes()
    }

    /// Whether [`ReadBranch::into_reply`] must read values from the database.
    #[must_use]
    pub fn needs_history(&self) -> bool {
        self.cursors.need_history()
    }

    /// Reads the values that are not in memory and builds the reply.
    ///
    /// # Errors
    ///
    /// Like [`RangeCursor::into_reply`].
    pub fn into_reply(
        self,
        history: &dyn History,
        memory: &dyn ReplyMemory,
    ) -> Result<Result<TxnReply, EtcdError>, HistoryError> {
        let Self { succeeded, revision, cursors } = self;
        Ok(cursors.into_replies(history, memory)?.map(|ranges| {
            let responses = ranges.into_iter().map(OpReply::Range).collect();
            TxnReply { succeeded, responses, revision }
        }))
    }
}
