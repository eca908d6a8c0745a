//! Reads of this member's v3 keys. A read holds the lock on the replicated state only briefly.
//! Reads that take long or use files run on blocking threads.
//!
//! Owns:       nothing.
//! Uses:       `mvcc`'s cursors, `readers`, `read_threads`.
//! Never:      returns a response that is incomplete because of a compaction; reads more than one
//!             chunk while holding the lock.
//! Invariants: everything in one response has the same revision.
//! Source:     etcd's v3 API.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use member::Shared;
use member::shared::history::OverlayHistory;
use member::shared::state::AllRows;
use mvcc::kv::Pair;
use mvcc::{
    CursorStep, HashReply, HistoryError, Latest, NoHistory, OpReply, RangeReply, TxnReply,
    Unlimited,
};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{Compare, RangeRequest, TxnRequest};
use shares::{Grant, Resource};
use tokio::sync::oneshot;
use tokio::time::timeout_at;
use types::{EtcdError, Revision, limits};

use crate::handle::{Handle, Inner};
use crate::requests::response_budget::{Budget, BudgetError};
use crate::requests::rows::{blocking_rows, read_without_blocking, settle};
use crate::requests::trail::Wait;
use crate::threads::inbox::Full;
use crate::threads::read_threads;

/// A transaction first runs while holding the lock on the replicated state. In this time, its
/// compares may read this many keys, and its ranges may read as many again. Most transactions
/// finish within these limits; the others start again on a thread.
const READ_TXN_STEP_KEYS: usize = limits::RANGE_CHUNK_KEYS / 2;

/// A range with at most this many pairs is a short read.
pub(crate) const SHORT_READ_PAIRS: usize = 16;
/// The memory of a pair in a response, in addition to its encoding.
const PAIR_BYTES: usize = 32;

impl Handle {
    /// Waits until this member has applied everything that was committed when the call started.
    ///
    /// # Errors
    /// The reason why it could not be confirmed in time that everything committed is applied.
    pub async fn linearize(&self) -> Result<(), EtcdError> {
        let shared = &self.inner().shared;

        // The only member of a cluster needs no read index: no other member can acknowledge a write.
        if shared.is_up_to_date() {
            return Ok(());
        }

        let stats = &shared.stats;
        let _wait = Wait::begin(|began| shared.waiters.read_passage(began));
        let (sender, receiver) = oneshot::channel();
        let queued = self.inner().router.queues.raft.read(sender);
        if let Err(Full) = queued {
            stats.read_indexes_failed.add(1);
            return Err(EtcdError::RequestTooManyRequests);
        }

        match timeout_at(self.deadline(), receiver).await {
            Ok(Ok(result)) => result.inspect_err(|_| stats.read_indexes_failed.add(1)),
            Ok(Err(_)) => Err(EtcdError::Stopped),
            // A read changes nothing, so etcd's error messages for proposals with an unknown
            // outcome do not apply.
            Err(_) => {
                stats.slow_read_indexes.add(1);
                Err(EtcdError::Timeout)
            }
        }
    }

    /// Responds to a range request from this member's state. The response is linearizable only
    /// after [`Handle::linearize`]. If memory had to be reserved for it, that is returned too.
    ///
    /// # Errors
    /// The errors of the request itself; `Compacted` when a compaction removes the revision during
    /// the read; `RequestTooManyRequests` if the client's wait for a thread or memory fails.
    pub async fn range(
        &self,
        request: &RangeRequest,
    ) -> Result<(RangeReply, Option<Grant>), EtcdError> {
        let shared = &self.inner().shared;
        shared.stats.ranges.add(1);

        // Most ranges are small, so try one step on this thread first.
        let threads = {
            let published = shared.state.read_async().await;
            let store = published.machine.store();
            let mut cursor = store.cursor(request)?;
            let is_done = cursor.step(store, limits::RANGE_CHUNK_KEYS)? == CursorStep::Done;

            // All values are in memory, so the reply can be built without the lock.
            if is_done && !cursor.needs_history() {
                drop(published);
                return Ok((self.settle(cursor.into_reply(&NoHistory, &Unlimited))?, None));
            }

            // A few values from the page cache take less time than a switch to another thread.
            let is_short = is_done && cursor.pending() <= SHORT_READ_PAIRS;
            if is_short
                && let Some(reply) =
                    read_without_blocking(self.inner(), &published, |rows, memory| {
                        cursor.into_reply(rows, memory)
                    })
            {
                return Ok((reply, None));
            }
            threads_for(is_short)
        };

        // The range starts again, so that it holds no pairs and delays no compaction while it waits.
        let request = request.clone();
        let read = self.read_within_budget(threads, None, move |inner, wanted, budget| {
            range_in_steps(inner, wanted, budget, &request)
        });
        Box::pin(read).await.map_err(BudgetError::into_read_error)
    }

    /// Responds to a transaction that only reads (`mvcc::is_read_only`) from this member's state.
    /// All parts of the response show the same revision. The response is linearizable only after
    /// [`Handle::linearize`].
    ///
    /// # Errors
    /// As [`Handle::range`].
    pub async fn read_txn(
        &self,
        request: &TxnRequest,
    ) -> Result<(TxnReply, Option<Grant>), EtcdError> {
        let (reply, memory) = self.read_txn_uncounted(request).await?;
        self.inner().shared.stats.txn(&reply);
        Ok((reply, memory))
    }

    /// Whether all these compares of a transaction are true in this member's state.
    ///
    /// # Errors
    /// As [`Handle::range`].
    pub async fn compares_hold(&self, compares: &[Compare]) -> Result<bool, EtcdError> {
        let request = TxnRequest { compare: compares.to_vec(), ..TxnRequest::default() };
        let (reply, _) = self.read_txn_uncounted(&request).await?;
        Ok(reply.succeeded)
    }

    /// Like [`Handle::read_txn`], but the metrics do not count the transaction.
    async fn read_txn_uncounted(
        &self,
        request: &TxnRequest,
    ) -> Result<(TxnReply, Option<Grant>), EtcdError> {
        if let Some(reply) = self.read_txn_at_once(request).await? {
            return Ok((reply, None));
        }

        let threads = threads_for(reads_single_keys(request));
        let request = request.clone();
        let read = self.read_within_budget(threads, None, move |inner, wanted, budget| {
            read_txn_in_steps(inner, wanted, budget, &request)
        });
        Box::pin(read).await.map_err(BudgetError::into_read_error)
    }

    /// Returns `None` if the transaction reads many keys, or would have to wait for the disk.
    async fn read_txn_at_once(&self, request: &TxnRequest) -> Result<Option<TxnReply>, EtcdError> {
        let shared = &self.inner().shared;
        let published = shared.state.read_async().await;
        let store = published.machine.store();

        // Evaluate the compares, which choose the branch.
        let mut txn = store.read_txn(request);
        if txn.step(store, READ_TXN_STEP_KEYS)? == CursorStep::More {
            return Ok(None);
        }
        let branch = if txn.needs_history() {
            read_without_blocking(self.inner(), &published, |rows, _| txn.decide(rows))
        } else {
            Some(self.settle(txn.decide(&NoHistory))?)
        };
        let Some(mut branch) = branch else { return Ok(None) };

        // Read the ranges of that branch.
        if branch.step(store, READ_TXN_STEP_KEYS)? == CursorStep::More {
            return Ok(None);
        }
        if branch.needs_history() {
            return Ok(read_without_blocking(self.inner(), &published, |rows, memory| {
                branch.into_reply(rows, memory)
            }));
        }

        // All values are in memory, so the reply can be built without the lock.
        drop(published);
        self.settle(branch.into_reply(&NoHistory, &Unlimited)).map(Some)
    }

    /// Reads the whole pair for an entry of the index, or a newer pair of its key. May block on the
    /// disk. Returns `None` if the key is gone or the member stops.
    #[must_use]
    pub fn load_pair(&self, latest: &Latest) -> Option<Pair> {
        let state = &*self.inner().shared.state;
        let mut latest = latest.clone();
        for _ in 0..2 {
            if let Some(pair) = self.settle(state.load(&latest).map(Ok)).ok()? {
                return Some(pair);
            }

            // The key has changed, and a compaction has deleted the old pair. Try the key's current
            // pair.
            let published = state.blocking_read();
            latest = published.machine.store().latest(latest.without_value().key)?.clone();
        }
        None
    }

    /// Returns the number of reads in progress that protect a revision from compaction.
    #[must_use]
    pub fn open_reads(&self) -> usize {
        self.inner().shared.readers.count()
    }

    /// Returns the hash of the key-value history up to `revision`; 0 means the latest revision.
    ///
    /// # Errors
    /// `Compacted` when the revision was compacted, `FutureRev` when it does not exist yet.
    pub async fn hash_kv(&self, revision: Revision) -> Result<(HashReply, Revision), EtcdError> {
        let begin = move |shared: &Shared, store: &mvcc::Store| {
            let plan = store.hash_plan(revision)?;
            shared.readers.open(plan.revision()).map(|open| (plan, open))
        };
        let (rows, plan) = self.all_rows(begin).await?;
        let (mut plan, open) = plan?;

        self.blocking(move |inner, wanted| {
            // Scan the index in steps. `open` protects the revision from compaction meanwhile.
            let state = &inner.shared.state;
            let mut step =
                || plan.step(state.blocking_read().machine.store(), limits::RANGE_CHUNK_KEYS);
            while step()? == CursorStep::More {
                check_wanted(wanted)?;
            }
            drop(open);

            // A compaction does not change `rows`, so hashing them needs no protection.
            let history = OverlayHistory { overlay: &rows.overlay, view: &rows.view };
            let began = Instant::now();
            let hash = settle(inner, plan.run(&history).map(Ok))?;
            inner.shared.stats.revision_hashes.observe(began.elapsed());
            Ok((hash, rows.revision))
        })
        .await
    }

    /// Returns a point-in-time view of all rows, and what `look` finds in the store at the same
    /// moment. Waits while a large delete has not written all its tombstones.
    pub(crate) async fn all_rows<R: Send + 'static>(
        &self,
        look: impl FnOnce(&Shared, &mvcc::Store) -> R + Copy + Send + 'static,
    ) -> Result<(AllRows, R), EtcdError> {
        loop {
            // Subscribe before the check, or a notification right after it would be missed.
            let taken = self.inner().shared.state.rows_taken.notified();
            let found = self.blocking(move |inner, _| {
                Ok(inner.shared.state.all_rows(|store| look(&inner.shared, store)))
            });
            if let Some(found) = found.await? {
                return Ok(found);
            }

            tokio::select! {
                () = taken => {}
                _ = self.stopped() => return Err(EtcdError::Stopped),
            }
        }
    }

    /// Runs a function that may take long or read files, on a blocking thread. The flag passed to
    /// the function turns false when the client has disconnected.
    pub(crate) async fn blocking<R: Send + 'static>(
        &self,
        work: impl FnOnce(&Inner, &AtomicBool) -> Result<R, EtcdError> + Send + 'static,
    ) -> Result<R, EtcdError> {
        let inner = Arc::clone(self.inner());
        read_threads::run(&self.client(), Resource::LongReads, move |wanted| work(&inner, wanted))
            .await
    }

    fn settle<T>(&self, read: Result<Result<T, EtcdError>, HistoryError>) -> Result<T, EtcdError> {
        settle(self.inner(), read)
    }
}

/// Reads a range on a thread, and releases the lock between the steps.
fn range_in_steps(
    inner: &Inner,
    wanted: &AtomicBool,
    budget: &Budget<'_>,
    request: &RangeRequest,
) -> Result<RangeReply, EtcdError> {
    // Protect the revision while the lock is held, or a compaction could remove the revision first.
    let shared = &inner.shared;
    let published = shared.state.blocking_read();
    let mut cursor = published.machine.store().cursor(request)?;
    let _open = shared.readers.open(cursor.read_revision())?;
    let pairs = published.machine.store().estimate_pairs(request);
    drop(published);

    budget.expect_scan(pairs)?;
    step_to_end(shared, wanted, budget, |store, keys| {
        Ok((cursor.step(store, keys)?, cursor.scan_bytes()))
    })?;

    let reply = settle(inner, cursor.into_reply(&blocking_rows(inner), budget))?;
    budget.finish(memory_of(&reply.kvs))?;
    Ok(reply)
}

/// Like [`range_in_steps`], for a transaction that only reads.
fn read_txn_in_steps(
    inner: &Inner,
    wanted: &AtomicBool,
    budget: &Budget<'_>,
    request: &TxnRequest,
) -> Result<TxnReply, EtcdError> {
    let shared = &inner.shared;
    let published = shared.state.blocking_read();
    let mut txn = published.machine.store().read_txn(request);
    let _open = shared.readers.open(txn.oldest_revision())?;

    // The compares have not chosen a branch yet, so the estimate covers both branches.
    let pairs = request.success.iter().chain(&request.failure).map(|op| match &op.request {
        Some(Request::RequestRange(range)) => published.machine.store().estimate_pairs(range),
        _ => 0,
    });
    let pairs = pairs.sum();
    drop(published);

    // Evaluate the compares, which choose the branch.
    budget.expect_scan(pairs)?;
    step_to_end(shared, wanted, budget, |store, keys| {
        Ok((txn.step(store, keys)?, txn.scan_bytes()))
    })?;
    let mut branch = settle(inner, txn.decide(&blocking_rows(inner)))?;

    // Read the ranges of that branch.
    step_to_end(shared, wanted, budget, |store, keys| {
        Ok((branch.step(store, keys)?, branch.scan_bytes()))
    })?;
    let reply = settle(inner, branch.into_reply(&blocking_rows(inner), budget))?;
    budget.finish(reply.responses.iter().map(memory_of_operation).sum())?;
    Ok(reply)
}

/// Whether each compare and each operation of a transaction reads only one key.
fn reads_single_keys(txn: &TxnRequest) -> bool {
    let mut operations = txn.success.iter().chain(&txn.failure);
    txn.compare.iter().all(|compare| compare.range_end.is_empty())
        && operations.all(|operation| match &operation.request {
            Some(Request::RequestRange(range)) => range.range_end.is_empty(),
            _ => false,
        })
}

fn threads_for(is_short: bool) -> Resource {
    if is_short { Resource::ShortReads } else { Resource::LongReads }
}

/// Returns the memory that a reply holds. Pairs shared with the store count too, because a write
/// can leave the reply as their only owner.
fn memory_of(pairs: &[Pair]) -> usize {
    pairs.iter().map(|pair| PAIR_BYTES + pair.len()).sum()
}

/// Like [`memory_of`], for all pairs in the reply to an operation.
pub(crate) fn memory_of_operation(reply: &OpReply) -> usize {
    match reply {
        OpReply::Range(range) => memory_of(&range.kvs),
        OpReply::Put(put) => memory_of(put.prev_kv.as_slice()),
        OpReply::DeleteRange(delete) => memory_of(&delete.prev_kvs),
        OpReply::Txn(txn) => txn.responses.iter().map(memory_of_operation).sum(),
    }
}

/// Repeats `step` until the scan is done, and releases the lock between the steps. `step` also
/// returns the bytes that the scan has allocated so far.
pub(crate) fn step_to_end(
    shared: &Shared,
    wanted: &AtomicBool,
    budget: &Budget<'_>,
    mut step: impl FnMut(&mvcc::Store, usize) -> Result<(CursorStep, usize), EtcdError>,
) -> Result<(), EtcdError> {
    loop {
        check_wanted(wanted)?;
        let published = shared.state.blocking_read();
        let (progress, bytes) = step(published.machine.store(), limits::RANGE_CHUNK_KEYS)?;
        drop(published);

        budget.scanned(bytes)?;
        if progress == CursorStep::Done {
            return Ok(());
        }

        // Yield between steps: if this thread were preempted during a step, it would block writes
        // until it ran again.
        std::thread::yield_now();
    }
}

/// Returns an error when the client has disconnected, so that the read stops.
pub(crate) fn check_wanted(wanted: &AtomicBool) -> Result<(), EtcdError> {
    if wanted.load(Ordering::Relaxed) { Ok(()) } else { Err(EtcdError::Canceled) }
}
