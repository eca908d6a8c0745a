//! Reserves memory for a response whose size is known only as it is read.
//!
//! Invariants: a read never waits for memory while it holds memory or a thread. If the memory runs
//!             out, it gives up both, waits for all that it needs, and starts again.

use std::cell::{Cell, RefCell};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use mvcc::{History, HistoryError};
use shares::{Client, Demand, Grant, Resource};
use types::{EtcdError, RevKey, limits};

use crate::handle::{Handle, Inner};
use crate::threads::read_threads;

/// What a scan allocates for each pair, including what its growing list leaves behind.
const SCAN_PAIR_BYTES: usize = 128;

/// The memory of one attempt. As a [`History`], it counts what is read from the database; once the
/// memory has run out, all rows are empty.
pub(crate) struct Budget<'a> {
    inner: &'a Inner,
    client: Client,
    grant: RefCell<Option<Grant>>,
    /// Whether the attempt began with a grant for which it has waited.
    has_waited: bool,
    /// The bytes that the scan of the index allocates.
    scan: Cell<usize>,
    /// Whether the scan may need far more than could be reserved.
    is_capped: Cell<bool>,
    /// The other bytes that the read allocates; an estimate once the memory has run out.
    needed: Cell<usize>,
    /// The size of the response, including what it shares with the store.
    total: Cell<usize>,
    rows: Cell<usize>,
    has_run_out: Cell<bool>,
}

impl Handle {
    /// Runs `read` on one of the `threads`, repeating it until its response fits into the client's
    /// share. Returns the memory of a response that is not small.
    pub(crate) async fn read_within_budget<R: Send + 'static>(
        &self,
        threads: Resource,
        read: impl Fn(&Inner, &AtomicBool, &Budget<'_>) -> Result<R, EtcdError> + Send + Sync + 'static,
    ) -> Result<(R, Option<Grant>), EtcdError> {
        let (client, read, mut grant) = (self.client(), Arc::new(read), None::<Grant>);
        loop {
            let (inner, read, reader) =
                (Arc::clone(self.inner()), Arc::clone(&read), client.clone());
            let attempt = read_threads::run(&client, threads, move |wanted| {
                let (scan, is_capped, needed, total, rows, has_run_out) = Default::default();
                let (inner, has_waited, grant) = (&*inner, grant.is_some(), RefCell::new(grant));
                let budget = Budget {
                    inner,
                    client: reader,
                    grant,
                    has_waited,
                    scan,
                    is_capped,
                    needed,
                    total,
                    rows,
                    has_run_out,
                };
                let response = read(inner, wanted, &budget);
                if budget.has_run_out.get() {
                    return Ok(ControlFlow::Continue(budget.demand()));
                }
                Ok(ControlFlow::Break((response?, budget.grant.take())))
            });
            let demand = match attempt.await? {
                ControlFlow::Break(done) => return Ok(done),
                ControlFlow::Continue(demand) => demand,
            };
            // Each attempt gets more than the one before.
            grant = Some(client.acquire(Resource::ResponseMemory, demand).await?);
        }
    }
}

impl Budget<'_> {
    /// Reserves memory for collecting about this many pairs.
    ///
    /// # Errors
    /// As [`Budget::reserve`].
    pub(crate) fn reserve_scan(&self, pairs: usize) -> Result<(), EtcdError> {
        let bytes = self.inner.router.shares.cap_estimate(pairs * SCAN_PAIR_BYTES);
        self.scan.set(if self.has_waited { bytes.min(self.held()) } else { bytes });
        self.is_capped.set(2 * bytes < pairs * SCAN_PAIR_BYTES);
        self.reserve(0)
    }

    /// Must be called between the steps of a scan.
    ///
    /// # Errors
    /// `RequestTooManyRequests`, for the client, if the scan is about to exceed the memory limit.
    pub(crate) fn check_scan(&self) -> Result<(), EtcdError> {
        if self.is_capped.get() {
            self.grant.borrow().iter().for_each(Grant::allocated);
            if self.inner.router.shares.is_exhausted() {
                return Err(self.client.reject(Resource::ResponseMemory));
            }
        }
        Ok(())
    }

    /// Reserves memory for allocating `bytes` in all, besides the scan.
    ///
    /// # Errors
    /// If the memory has run out. The caller passes the error on; no client sees it.
    pub(crate) fn reserve(&self, bytes: usize) -> Result<(), EtcdError> {
        self.needed.set(self.needed.get().max(bytes));
        let bytes = bytes + self.scan.get();
        if bytes > self.held().max(limits::RESPONSE_SMALL_BYTES) {
            let more = with_margin(bytes) - self.held();
            self.extend(|| self.client.try_acquire(Resource::ResponseMemory, more));
        }
        self.check()
    }

    /// Reserves memory for sending the complete response of `bytes`.
    ///
    /// # Errors
    /// As [`Budget::reserve`].
    pub(crate) fn finish(&self, bytes: usize) -> Result<(), EtcdError> {
        self.total.set(bytes);
        if bytes > self.held().max(limits::RESPONSE_SMALL_BYTES) {
            let more = Demand::to_send(bytes - self.held());
            if self.has_waited {
                self.extend(|| Some(self.client.overdraw(Resource::ResponseMemory, more)));
            } else {
                self.extend(|| self.client.try_acquire(Resource::ResponseMemory, more));
            }
        } else if let Some(grant) = &mut *self.grant.borrow_mut() {
            grant.release(grant.amount().saturating_sub(bytes));
        }
        self.check()
    }

    fn extend(&self, take: impl FnOnce() -> Option<Grant>) {
        let mut grant = self.grant.borrow_mut();
        grant.iter().for_each(Grant::allocated);
        match (take(), &mut *grant) {
            (Some(more), Some(grant)) => grant.merge(more),
            (Some(more), None) => *grant = Some(more),
            (None, _) => self.has_run_out.set(true),
        }
    }

    fn held(&self) -> usize {
        self.grant.borrow().as_ref().map_or(0, Grant::amount)
    }

    fn check(&self) -> Result<(), EtcdError> {
        if self.has_run_out.get() { Err(EtcdError::RequestTooManyRequests) } else { Ok(()) }
    }

    /// What the next attempt needs.
    fn demand(&self) -> Demand {
        let shared = Demand::to_send(self.total.get().saturating_sub(self.needed.get()));
        Demand {
            amount: shared.amount + with_margin(self.scan.get() + self.needed.get()),
            ..shared
        }
    }
}

impl History for Budget<'_> {
    fn value(&self, revision: RevKey) -> Result<Option<Bytes>, HistoryError> {
        let (rows, needed) = (self.rows.replace(self.rows.get() + 1), self.needed.get());
        if self.has_run_out.get() {
            self.needed.set(needed + needed / rows.max(1));
            return Ok(Some(Bytes::new()));
        }
        let row = self.inner.shared.state.value(revision)?;
        let _ = self.reserve(needed + row.as_ref().map_or(0, Bytes::len));
        Ok(row)
    }

    fn scan(
        &self,
        from: RevKey,
        visit: &mut dyn FnMut(RevKey, bool, &Bytes) -> ControlFlow<()>,
    ) -> Result<(), HistoryError> {
        self.inner.shared.state.scan(from, visit)
    }
}

/// Leaves room for the response to grow.
fn with_margin(bytes: usize) -> usize {
    bytes + bytes / 8
}
