//! The traits through which the store reads old values and leases, which it does not own.
//!
//! Owns:       nothing.
//! Uses:       `types`.
//! Never:      reads anything itself; the callers of this crate implement both traits.
//! Invariants: a failed read is a fault of this member, never the result of a client's request.
//! Source:     ARCHITECTURE.md (rules that hold everywhere).

use std::ops::ControlFlow;

use bytes::Bytes;
use types::{LeaseId, RevKey, Revision};

/// The stored rows of the `key` bucket, by revision.
pub trait History {
    /// The stored `KeyValue` bytes of a revision, or `None` if it has no row.
    ///
    /// # Errors
    ///
    /// If the rows cannot be read, which is a fault of this member.
    fn value(&self, revision: RevKey) -> Result<Option<Bytes>, HistoryError>;

    /// Calls `visit` for each row from revision `from` on, in ascending order. The arguments are
    /// the revision, whether the row is a tombstone, and the stored value.
    ///
    /// # Errors
    ///
    /// If the rows cannot be read, which is a fault of this member.
    fn scan(
        &self,
        from: RevKey,
        visit: &mut dyn FnMut(RevKey, bool, &Bytes) -> ControlFlow<()>,
    ) -> Result<(), HistoryError>;

    /// Whether the store has been compacted beyond `revision` by now. Only then may a row that was
    /// found in the index at `revision` be missing; otherwise the database has lost the row.
    ///
    /// The default is for callers that keep the store from changing while they read.
    fn is_compacted(&self, _revision: Revision) -> bool {
        false
    }
}

/// Reads a row that the index has listed for a read at `read_revision`. Returns `None` if a
/// compaction has deleted the row since then.
///
/// # Errors
///
/// If the row cannot be read, or is missing although no compaction can have deleted it.
pub(crate) fn indexed_row(
    history: &dyn History,
    row: RevKey,
    read_revision: Revision,
) -> Result<Option<Bytes>, HistoryError> {
    let value = history.value(row)?;
    if value.is_none() && !history.is_compacted(read_revision) {
        return Err(HistoryError::lost_row(row.main));
    }
    Ok(value)
}

/// Reading old revisions from the database failed. This member must stop, because its data could
/// diverge from that of the other members.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("read key history: {0}")]
pub struct HistoryError(pub String);

impl HistoryError {
    /// The error for a row that the index lists, but the database lacks.
    #[must_use]
    pub fn lost_row(revision: Revision) -> Self {
        Self(format!("no row at revision {revision}"))
    }
}

/// The information about leases that the store needs.
pub trait LeaseView {
    /// Whether the lease exists.
    fn exists(&self, id: LeaseId) -> bool;
}

impl<F: Fn(LeaseId) -> bool> LeaseView for F {
    fn exists(&self, id: LeaseId) -> bool {
        self(id)
    }
}

/// A history without rows, for callers that read no old revision and keep all values in memory.
pub struct NoHistory;

impl History for NoHistory {
    fn value(&self, _: RevKey) -> Result<Option<Bytes>, HistoryError> {
        Ok(None)
    }

    fn scan(
        &self,
        _: RevKey,
        _: &mut dyn FnMut(RevKey, bool, &Bytes) -> ControlFlow<()>,
    ) -> Result<(), HistoryError> {
        Ok(())
    }
}
