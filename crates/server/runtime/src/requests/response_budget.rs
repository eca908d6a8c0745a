//! Reserves memory for a response whose size is known only as it is read.
//!
//! Invariants: a read never waits for memory while it holds memory or a thread. If the memory runs
//!             out, it measures what it needs, gives up both, waits for that much, and starts again.
//!             An estimate may delay it, but only a measured size can reject it.

use std::cell::{Cell, RefCell};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use mvcc::{ReplyMemory, Room};
use shares::{Client, Demand, Grant, Rejection, Resource};
use types::{EtcdError, limits};

use crate::handle::{Handle, Inner};
use crate::threads::read_threads;

/// What a scan allocates for each pair, including what its growing list leaves behind.
const SCAN_PAIR_BYTES: usize = 128;

/// The memory of one attempt. All sizes are in bytes.
pub(crate) struct Budget<'a> {
    inner: &'a Inner,
    client: Client,
    grant: RefCell<Option<Grant>>,
    /// Whether the attempt began with a grant for which it has waited.
    has_waited: bool,
    /// What the scan of the index is expected to allocate.
    scan_estimate: Cell<usize>,
    /// What the scan has allocated so far.
    scanned: Cell<usize>,
    /// What the read allocates after the scan.
    loaded: Cell<usize>,
    /// The size of the response, including what it shares with the store.
    total: Cell<usize>,
    has_run_out: Cell<bool>,
}

/// Why a read has no response.
pub(crate) enum BudgetError {
    /// The response cannot fit into the member's memory.
    TooLarge,
    Failed(EtcdError),
}

impl From<EtcdError> for BudgetError {
    fn from(error: EtcdError) -> Self {
        Self::Failed(error)
    }
}

impl BudgetError {
    /// Returns the error for a request that has changed nothing.
    pub(crate) fn into_read_error(self) -> EtcdError {
        match self {
            Self::TooLarge => EtcdError::RequestTooManyRequests,
            Self::Failed(error) => error,
        }
    }
}

impl Handle {
    /// Runs `read` on one of the `threads`, repeating it until its response fits into the client's
    /// share. `grant` is what the client has reserved already. Also returns the memory of a response
    /// that is not small.
    pub(crate) async fn read_within_budget<R: Send + 'static>(
        &self,
        threads: Resource,
        mut grant: Option<Grant>,
        read: impl Fn(&Inner, &AtomicBool, &Budget<'_>) -> Result<R, EtcdError> + Send + Sync + 'static,
    ) -> Result<(R, Option<Grant>), BudgetError> {
        let client = self.client();
        let read = Arc::new(read);
        loop {
            let inner = Arc::clone(self.inner());
            let read = Arc::clone(&read);
            let reader = client.clone();
            let attempt = read_threads::run(&client, threads, move |wanted| {
                let budget = Budget::new(&inner, reader, grant);
                let response = read(&inner, wanted, &budget);

                // The budget is checked before the response, because a read that runs out of memory
                // fails with an error that is not meant for the client.
                if budget.loaded.get() > limits::REPLY_READ_BYTES_MAX {
                    return Err(EtcdError::ResponseTooLarge);
                }
                if budget.has_run_out.get() {
                    return Ok(ControlFlow::Continue(budget.demand()));
                }
                Ok(ControlFlow::Break((response?, budget.grant.take())))
            });
            let demand = match attempt.await? {
                ControlFlow::Break(done) => return Ok(done),
                ControlFlow::Continue(demand) => demand,
            };

            // The loop ends, because each attempt asks for more than the last one held.
            grant = match client.acquire_or_explain(Resource::ResponseMemory, demand).await {
                Ok(grant) => Some(grant),
                Err(Rejection::TooLarge) => return Err(BudgetError::TooLarge),
                Err(Rejection::Busy) => return Err(EtcdError::RequestTooManyRequests.into()),
            };
        }
    }
}

impl<'a> Budget<'a> {
    fn new(inner: &'a Inner, client: Client, grant: Option<Grant>) -> Self {
        Self {
            inner,
            client,
            has_waited: grant.is_some(),
            grant: RefCell::new(grant),
            scan_estimate: Cell::new(0),
            scanned: Cell::new(0),
            loaded: Cell::new(0),
            total: Cell::new(0),
            has_run_out: Cell::new(false),
        }
    }

    /// Reserves memory for collecting about this many pairs, so that a scan waits before it has done
    /// any work.
    ///
    /// # Errors
    /// If the memory has run out. The caller passes the error on; no client sees it.
    pub(crate) fn expect_scan(&self, pairs: usize) -> Result<(), EtcdError> {
        let bytes = self.inner.router.shares.cap_estimate(pairs * SCAN_PAIR_BYTES);
        self.scan_estimate.set(bytes);

        // Failing to reserve memory restarts the read. An attempt that has already waited for
        // memory must not restart because of a mere estimate, so such an attempt reserves nothing
        // here.
        if !self.has_waited {
            self.cover(bytes);
        }
        self.check()
    }

    /// Records what the scan has allocated so far. Must be called after each of its steps.
    ///
    /// # Errors
    /// As [`Budget::expect_scan`].
    pub(crate) fn scanned(&self, bytes: usize) -> Result<(), EtcdError> {
        self.scanned.set(bytes);
        self.cover(bytes + self.loaded.get());
        self.check()
    }

    /// Reserves memory for sending the complete response of `bytes`.
    ///
    /// # Errors
    /// As [`Budget::expect_scan`].
    pub(crate) fn finish(&self, bytes: usize) -> Result<(), EtcdError> {
        self.total.set(bytes);
        if bytes > self.held().max(limits::RESPONSE_SMALL_BYTES) {
            let more = Demand::to_send(bytes - self.held());
            // The response is in memory already. An attempt that has waited for memory may overdraw
            // the pool, so that the response need not be read again.
            if self.has_waited {
                self.extend(|| Some(self.client.overdraw(Resource::ResponseMemory, more)));
            } else {
                self.extend(|| self.client.try_acquire(Resource::ResponseMemory, more));
            }
        } else if let Some(grant) = &mut *self.grant.borrow_mut() {
            // Return what the response does not need. Only its send buffer is yet to be allocated.
            grant.release(grant.amount().saturating_sub(bytes));
            grant.allocated_except(Demand::to_send(bytes).new_bytes());
        }
        self.check()
    }

    fn check(&self) -> Result<(), EtcdError> {
        if self.has_run_out.get() { Err(EtcdError::RequestTooManyRequests) } else { Ok(()) }
    }

    /// Makes sure that the attempt holds `bytes`, unless the memory runs out.
    fn cover(&self, bytes: usize) {
        if bytes > self.held().max(limits::RESPONSE_SMALL_BYTES) && !self.has_run_out.get() {
            let more = with_margin(bytes) - self.held();
            self.extend(|| self.client.try_acquire(Resource::ResponseMemory, more));
        }
    }

    /// Adds the result of `take` to the grant, or records that the memory has run out.
    fn extend(&self, take: impl FnOnce() -> Option<Grant>) {
        // Tell the pool that the read has allocated all of its grant. Otherwise the pool counts
        // those bytes twice: as granted, and as part of the size of the process.
        let mut grant = self.grant.borrow_mut();
        if let Some(grant) = &*grant {
            grant.allocated();
        }

        match (take(), &mut *grant) {
            (Some(more), Some(grant)) => grant.merge(more),
            (Some(more), None) => *grant = Some(more),
            (None, _) => self.has_run_out.set(true),
        }
    }

    fn held(&self) -> usize {
        self.grant.borrow().as_ref().map_or(0, Grant::amount)
    }

    /// Returns the memory that the next attempt needs.
    fn demand(&self) -> Demand {
        let scanned = self.scanned.get();
        let loaded = self.loaded.get();
        let shared = Demand::to_send(self.total.get().saturating_sub(loaded));

        // A scan that has outgrown its estimate may be far from its end.
        let scan = self.scan_estimate.get().max(2 * scanned);
        Demand {
            amount: shared.amount + with_margin(scan + loaded),
            at_least: shared.amount + scanned + loaded,
            ..shared
        }
    }
}

impl ReplyMemory for Budget<'_> {
    fn reserve(&self, bytes: usize) -> Room {
        let loaded = self.loaded.get() + bytes;
        self.loaded.set(loaded);

        // No wait would free enough memory for a response of this size.
        if loaded > self.inner.shared.memory_limit_bytes().min(limits::REPLY_READ_BYTES_MAX) {
            self.has_run_out.set(true);
            return Room::Never;
        }

        self.cover(self.scanned.get() + loaded);
        if self.has_run_out.get() { Room::Later } else { Room::Now }
    }
}

/// Leaves room for the response to grow.
fn with_margin(bytes: usize) -> usize {
    bytes + bytes / 8
}
