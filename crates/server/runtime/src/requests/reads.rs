//! Reads of this member's state. A read holds the lock on the replicated state only briefly. Reads
//! that take long or use files run on blocking threads.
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
use member::v2_watch::key_changes::{self, V2Changes};
use mvcc::kv::Pair;
use mvcc::{
    CursorStep, HashReply, HistoryError, Latest, NoHistory, OpReply, RangeCursor, RangeReply,
    TxnReply, Unlimited,
};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{Compare, RangeRequest, TxnRequest};
use shares::{Grant, Resource};
use tokio::sync::oneshot;
use tokio::time::timeout_at;
use types::{EtcdError, Revision, V2Error, limits};
use v2store::{Event, Subtree};

use crate::handle::{Handle, Inner};
use crate::requests::response_budget::{Budget, Unanswered};
use crate::requests::rows::{blocking_rows, read_without_blocking, settle};
use crate::requests::trail::Wait;
use crate::threads::read_threads;

/// A transaction first runs while holding the lock on the replicated state. In this time, its
/// compares may read this many keys, and its ranges may read as many again. Most transactions
/// finish within these limits; the others start again on a thread.
const READ_TXN_STEP_KEYS: usize = limits::RANGE_CHUNK_KEYS / 2;

/// A range with at most this many pairs is a short read.
pub(crate) const SHORT_READ_PAIRS: usize = 16;
/// The memory of a pair in a response, in addition to its encoding.
const PAIR_BYTES: usize = 32;

/// The result of a range request, returned in chunks. All chunks show the revision at which the
/// range started. The stream does not protect this revision from compaction, because the reader
/// decides how long reading takes. If a compaction removes the revision, the stream ends with an
/// error.
pub struct RangeStream {
    handle: Handle,
    /// The position in the range. `None` while a chunk is being read, and after the last chunk.
    cursor: Option<RangeCursor>,
}

/// A chunk of a [`RangeStream`].
#[derive(Debug)]
pub struct RangeChunk {
    /// Key-value pairs in their stored form.
    pub kvs: Vec<Pair>,
    /// Only in the last chunk: the totals of the whole range, without key-value pairs.
    pub summary: Option<RangeReply>,
}

impl Handle {
    /// Waits until this member has applied everything that was committed when the call started.
    ///
    /// # Errors
    /// The reason why it could not be confirmed in time that everything committed is applied.
    pub async fn linearize(&self) -> Result<(), EtcdError> {
        let shared = &self.inner().shared;
        if shared.is_up_to_date() {
            return Ok(());
        }
        let stats = &shared.stats;
        let _wait = Wait::begin(|began| shared.waiters.read_passage(began));
        let (sender, receiver) = oneshot::channel();
        if self.inner().router.queues.raft.read(sender).is_err() {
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
        let threads = {
            let published = shared.state.read_async().await;
            let store = published.machine.store();
            let mut cursor = store.cursor(request)?;
            let is_done = cursor.step(store, limits::RANGE_CHUNK_KEYS)? == CursorStep::Done;
            if is_done && !cursor.needs_history() {
                drop(published);
                return Ok((self.settle(cursor.into_reply(&NoHistory, &Unlimited))?, None));
            }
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
        Box::pin(read).await.map_err(Unanswered::into_read_error)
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

        let (threads, request) = (threads_for(reads_single_keys(request)), request.clone());
        let read = self.read_within_budget(threads, None, move |inner, wanted, budget| {
            read_txn_in_steps(inner, wanted, budget, &request)
        });
        Box::pin(read).await.map_err(Unanswered::into_read_error)
    }

    /// Returns `None` if the transaction reads many keys, or would have to wait for the disk.
    async fn read_txn_at_once(&self, request: &TxnRequest) -> Result<Option<TxnReply>, EtcdError> {
        let shared = &self.inner().shared;
        let published = shared.state.read_async().await;
        let store = published.machine.store();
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
        if branch.step(store, READ_TXN_STEP_KEYS)? == CursorStep::More {
            return Ok(None);
        }
        if branch.needs_history() {
            return Ok(read_without_blocking(self.inner(), &published, |rows, memory| {
                branch.into_reply(rows, memory)
            }));
        }
        drop(published);
        self.settle(branch.into_reply(&NoHistory, &Unlimited)).map(Some)
    }

    /// Reads the whole pair for an entry of the index, or a newer pair of its key. May block on the
    /// disk. Returns `None` if the key is gone or the member stops.
    #[must_use]
    pub fn load_pair(&self, latest: &Latest) -> Option<Pair> {
        let (state, mut latest) = (&*self.inner().shared.state, latest.clone());
        for _ in 0..2 {
            if let Some(pair) = self.settle(state.load(&latest).map(Ok)).ok()? {
                return Some(pair);
            }
            latest =
                state.blocking_read().machine.store().latest(latest.without_value().key)?.clone();
        }
        None
    }

    /// Returns a node of this member's v2 tree.
    ///
    /// # Errors
    /// Errors of the v2 tree.
    pub async fn v2_get(
        &self,
        path: &str,
        recursive: bool,
        sorted: bool,
    ) -> Result<Event, V2Error> {
        let found = self.with_machine(|machine| machine.v2().get(path, recursive, sorted)).await;
        self.inner().shared.stats.v2.read(recursive, found.is_ok());
        found
    }

    /// Like [`Handle::v2_get`], but returns `None` if the response is not small.
    ///
    /// # Errors
    /// Errors of the v2 tree.
    pub async fn v2_get_small(
        &self,
        path: &str,
        recursive: bool,
    ) -> Result<Option<Event>, V2Error> {
        let bytes_max = limits::RESPONSE_SMALL_BYTES;
        let found =
            self.with_machine(|machine| machine.v2().get_within(path, recursive, bytes_max)).await;
        self.inner().shared.stats.v2.read(recursive, found.is_ok());
        found
    }

    /// Continues [`Handle::v2_get_small`] on a thread, and returns the response with its memory.
    ///
    /// # Errors
    /// `RequestTooManyRequests` if the client's wait for a thread or memory fails.
    pub async fn v2_get_large(
        &self,
        path: String,
        recursive: bool,
    ) -> Result<(Result<Event, V2Error>, Option<Grant>), EtcdError> {
        let read = self.read_within_budget(Resource::LongReads, None, move |inner, _, budget| {
            let subtree = inner.shared.state.blocking_read().machine.v2().subtree(&path, recursive);
            budget.scanned(subtree.as_ref().map_or(0, Subtree::response_bytes))?;
            Ok(subtree.map(Subtree::into_event))
        });
        read.await.map_err(Unanswered::into_read_error)
    }

    /// Searches one chunk of the v2 history before the index `before` for the changes of a path.
    ///
    /// # Errors
    /// `Stopped`.
    pub async fn v2_changes(&self, path: String, before: u64) -> Result<V2Changes, EtcdError> {
        self.blocking(move |inner, _| {
            settle(inner, key_changes::changes_of(&inner.shared, &path, before).map(Ok))
        })
        .await
    }

    /// Returns the number of reads in progress that protect a revision from compaction.
    #[must_use]
    pub fn open_reads(&self) -> usize {
        self.inner().shared.readers.count()
    }

    /// Starts a range that is returned in chunks.
    ///
    /// # Errors
    /// The errors of the request itself.
    pub async fn range_stream(&self, request: &RangeRequest) -> Result<RangeStream, EtcdError> {
        let cursor = self.with_machine(|machine| machine.store().cursor(request)).await?;
        Ok(RangeStream { handle: self.clone(), cursor: Some(cursor) })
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
            let state = &inner.shared.state;
            let mut step =
                || plan.step(state.blocking_read().machine.store(), limits::RANGE_CHUNK_KEYS);
            while step()? == CursorStep::More {
                check_wanted(wanted)?;
            }
            drop(open);
            let history = OverlayHistory { overlay: &rows.overlay, view: &rows.view };
            let began = Instant::now();
            let hash = settle(inner, plan.run(&history).map(Ok))?;
            inner.shared.stats.revision_hashes.observe(began.elapsed());
            Ok((hash, rows.revision))
        })
        .await
    }

    /// Waits until all applied entries have their rows. Returns these, and what `look` finds in the
    /// store at the same moment.
    pub(crate) async fn all_rows<R: Send + 'static>(
        &self,
        look: impl FnOnce(&Shared, &mvcc::Store) -> R + Copy + Send + 'static,
    ) -> Result<(AllRows, R), EtcdError> {
        loop {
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

impl RangeStream {
    /// Whether the last chunk has been read.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.cursor.is_none()
    }

    /// Reads the next chunk of the range. A chunk ends after `pairs_max` pairs, or with the pair
    /// that reaches `bytes_max`. Returns `None` after the last chunk.
    ///
    /// # Errors
    /// `Compacted` when a compaction has removed the revision that the range shows.
    pub async fn next(
        &mut self,
        pairs_max: usize,
        bytes_max: usize,
    ) -> Result<Option<RangeChunk>, EtcdError> {
        let Some(mut cursor) = self.cursor.take() else { return Ok(None) };
        let read = self.handle.blocking(move |inner, wanted| {
            let shared = &inner.shared;
            let step = step_chunk(shared, wanted, &mut cursor, pairs_max.max(1))?;
            let kvs = settle(inner, cursor.drain(bytes_max, &blocking_rows(inner)))?;
            let is_last = step == CursorStep::Done && cursor.pending() == 0;
            let summary = is_last.then(|| cursor.summary());
            Ok((RangeChunk { kvs, summary }, cursor))
        });
        let (piece, cursor) = read.await?;
        self.cursor = piece.summary.is_none().then_some(cursor);
        Ok(Some(piece))
    }
}

/// Reads from the range until there are enough pairs for a chunk or the range ends.
fn step_chunk(
    shared: &Shared,
    wanted: &AtomicBool,
    cursor: &mut RangeCursor,
    pairs_max: usize,
) -> Result<CursorStep, EtcdError> {
    loop {
        check_wanted(wanted)?;
        let published = shared.state.blocking_read();
        let store = published.machine.store();
        if cursor.read_revision() < store.compacted_revision() {
            return Err(EtcdError::Compacted);
        }
        let step = cursor.step_chunk(store, pairs_max, limits::RANGE_CHUNK_KEYS)?;
        if step == CursorStep::Done || cursor.pending() >= pairs_max {
            return Ok(step);
        }
    }
}

fn range_in_steps(
    inner: &Inner,
    wanted: &AtomicBool,
    budget: &Budget<'_>,
    request: &RangeRequest,
) -> Result<RangeReply, EtcdError> {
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
    budget.finish(memory_of(&reply.kvs)).map(|()| reply)
}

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
    let pairs = request.success.iter().chain(&request.failure).map(|op| match &op.request {
        Some(Request::RequestRange(range)) => published.machine.store().estimate_pairs(range),
        _ => 0,
    });
    let pairs = pairs.sum();
    drop(published);

    budget.expect_scan(pairs)?;
    step_to_end(shared, wanted, budget, |store, keys| {
        Ok((txn.step(store, keys)?, txn.scan_bytes()))
    })?;
    let mut branch = settle(inner, txn.decide(&blocking_rows(inner)))?;

    step_to_end(shared, wanted, budget, |store, keys| {
        Ok((branch.step(store, keys)?, branch.scan_bytes()))
    })?;
    let reply = settle(inner, branch.into_reply(&blocking_rows(inner), budget))?;
    budget.finish(reply.responses.iter().map(memory_of_operation).sum()).map(|()| reply)
}

fn reads_single_keys(txn: &TxnRequest) -> bool {
    let mut requests = txn.success.iter().chain(&txn.failure).map(|op| &op.request);
    txn.compare.iter().all(|compare| compare.range_end.is_empty())
        && requests
            .all(|it| matches!(it, Some(Request::RequestRange(it)) if it.range_end.is_empty()))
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

/// Repeats `step`, which also returns the bytes that the scan has allocated so far.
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
fn check_wanted(wanted: &AtomicBool) -> Result<(), EtcdError> {
    if wanted.load(Ordering::Relaxed) { Ok(()) } else { Err(EtcdError::Canceled) }
}
