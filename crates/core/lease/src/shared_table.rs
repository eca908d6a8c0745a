//! The table of leases behind a lock of its own.

#![expect(clippy::disallowed_types, reason = "there is one writer, so the lock affects no result")]

use std::sync::Arc;

use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};

use crate::table::Table;

/// A shared handle to a [`Table`]. A permission check reads the keys of a lease, and must not wait
/// for a log entry that takes seconds to apply. So the table has a lock of its own, which the state
/// machine holds for one change at a time, never for the duration of a whole entry.
#[derive(Clone, Debug)]
pub struct SharedTable(Arc<RwLock<Table>>);

impl SharedTable {
    /// Puts `table` behind a lock. Clones of the result refer to the same table.
    #[must_use]
    pub fn new(table: Table) -> Self {
        Self(Arc::new(RwLock::new(table)))
    }

    /// Locks the table for reading.
    pub fn read(&self) -> RwLockReadGuard<'_, Table> {
        self.0.read()
    }

    /// Locks the table for one change. Only the state machine may call this.
    pub fn write(&mut self) -> RwLockWriteGuard<'_, Table> {
        self.0.write()
    }
}
