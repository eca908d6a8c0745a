//! The traits through which the store reads old values and leases, which it does not own.
//!
//! Owns:       nothing.
//! Uses:       `types`.
//! Never:      reads anything itself; the callers of this crate implement both traits.
//! Invariants: a fault never becomes a result that a client sees.
//! Source:     ARCHITECTURE.md (rules that hold everywhere).

use std::cell::Cell;
use std::ops::ControlFlow;

use bytes::Bytes;
use types::{EtcdError, LeaseId, RevKey};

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
}

/// Reading old revisions from the database failed. This member must stop, because its data could
/// diverge from that of the other members.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("read key history: {0}")]
pub struct HistoryError(pub String);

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

/// Limits how much one request reads from the database for its reply. Past the limit, all rows are
/// empty, and the reply must be replaced by the error of [`Metered::check`].
pub struct Metered<'a> {
    history: &'a dyn History,
    /// `None` once the limit is exceeded.
    bytes_left: Cell<Option<usize>>,
}

impl<'a> Metered<'a> {
    /// Allows `bytes_max` bytes to be read from `history`.
    pub fn new(history: &'a dyn History, bytes_max: usize) -> Self {
        Self::resume(history, Some(bytes_max))
    }

    /// Continues with the budget that [`Metered::bytes_left`] returned for another instance.
    pub(crate) fn resume(history: &'a dyn History, bytes_left: Option<usize>) -> Self {
        Self { history, bytes_left: Cell::new(bytes_left) }
    }

    pub(crate) fn bytes_left(&self) -> Option<usize> {
        self.bytes_left.get()
    }

    /// Checks that all requested rows were read.
    ///
    /// # Errors
    ///
    /// If the limit was exceeded.
    pub fn check(&self) -> Result<(), EtcdError> {
        self.bytes_left.get().map(drop).ok_or(EtcdError::ResponseTooLarge)
    }
}

impl History for Metered<'_> {
    fn value(&self, revision: RevKey) -> Result<Option<Bytes>, HistoryError> {
        let Some(left) = self.bytes_left.get() else { return Ok(Some(Bytes::new())) };
        let row = self.history.value(revision)?;
        self.bytes_left.set(left.checked_sub(row.as_ref().map_or(0, Bytes::len)));
        Ok(if self.check().is_ok() { row } else { Some(Bytes::new()) })
    }

    fn scan(
        &self,
        from: RevKey,
        visit: &mut dyn FnMut(RevKey, bool, &Bytes) -> ControlFlow<()>,
    ) -> Result<(), HistoryError> {
        self.history.scan(from, visit)
    }
}
