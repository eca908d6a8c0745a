//! Watches of the key-value store: how events travel from apply to the queues of client streams.
//!
//! ```text
//!   apply ──▶ waiting revisions ──▶ step `Publish` ──┐      under the lock of the table
//!                                                    ├──▶ queue of a stream ──▶ frontend
//!   history ──────────────────────▶ step `CatchUp` ──┘
//! ```
//!
//! Owns:       the table of watchers, the queues of all streams, the revisions that wait to be
//!             published.
//! Uses:       `mvcc::watch` for all decisions.
//! Never:      makes apply wait until events are sent. When too many events wait, they are dropped
//!             and read from history later.
//! Invariants: locks are taken in this order: table of watchers, queue of a stream.

mod item;
mod queue;
mod shared_events;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;
use std::vec::Drain;

use mvcc::Event;
use mvcc::watch::{ChunkLimits, WatcherKey, Watchers};
use parking_lot::{Mutex, MutexGuard};
use types::{RangeSet, Revision};

use crate::options::memory_budget::MemoryBudget;
use crate::options::tuning::Tuning;
pub use item::{LargeEvents, WatchItem};
use queue::Queues;
pub(crate) use queue::{Queue, Taken};
pub use shared_events::SharedEvents;

/// How long [`WatchHub::narrow`] waits for the lock of the watcher table. `Apply` calls it when a
/// large delete begins, and must not be held up for long.
const NARROW_TIMEOUT: Duration = Duration::from_millis(10);

/// Statistics about watch streams and watchers, for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WatchStats {
    /// Number of open watch streams.
    pub streams: usize,
    /// Number of watchers on all open streams.
    pub watchers: usize,
    /// Number of watchers that have not yet received all events up to the current revision.
    pub slow_watchers: usize,
    /// Number of events sent to watchers since the start of the process.
    pub events_sent: u64,
    /// Number of events in the queues of all streams.
    pub events_pending: usize,
}

pub(crate) struct Table {
    pub(crate) watchers: Watchers,
    pub(crate) queues: BTreeMap<u64, Arc<Queue>>,
    /// IDs of closed streams whose watchers have not all been removed yet.
    pub(crate) ended: Vec<u64>,
}

/// Events that apply has passed on and the `Publish` step has not sent yet.
#[derive(Default)]
pub(crate) struct Waiting {
    /// If set, the events up to this revision were dropped, and must be read from history.
    pub(crate) skip_to: Option<Revision>,
    pub(crate) revisions: VecDeque<(Revision, Vec<Event>)>,
    /// The number of revisions that have queued up behind the first batch from `Apply`.
    /// [`Waiting::admits`] limits this number.
    backlog_revisions: usize,
    /// The size of the events in the revisions that `backlog_revisions` counts.
    backlog_bytes: usize,
}

/// Connects the `Apply` step with the watch streams of all clients.
pub(crate) struct WatchHub {
    table: Mutex<Table>,
    waiting: Mutex<Waiting>,
    /// The last revision that was sent to all watchers that are not behind.
    pub(crate) published: tokio::sync::watch::Sender<Revision>,
    tuning: Tuning,
    /// Limit for the size of the events that queue up for the `Publish` step. It is a copy of
    /// [`MemoryBudget::watch_publish_bytes`]. [`WatchHub::resize`] updates the copy.
    publish_bytes: AtomicUsize,
    /// A copy of [`MemoryBudget::revision_bytes`], updated in the same way.
    revision_bytes: AtomicUsize,
    streams: AtomicUsize,
    next_stream: AtomicU64,
    /// Whether some queue may have grown beyond `Tuning::watch_min_bytes`, the size that every
    /// queue is guaranteed. If not, [`WatchHub::reclaim`] has nothing to free.
    has_long_queues: AtomicBool,
    events_sent: AtomicU64,
}

impl WatchHub {
    pub(crate) fn new(revision: Revision, tuning: Tuning) -> Self {
        let mut watchers = Watchers::new(revision);
        watchers.set_recent_bytes(tuning.memory.watch_recent_bytes);
        let table = Table { watchers, queues: BTreeMap::new(), ended: Vec::new() };
        Self {
            table: Mutex::new(table),
            waiting: Mutex::default(),
            published: tokio::sync::watch::Sender::new(revision),
            tuning,
            publish_bytes: AtomicUsize::new(tuning.memory.watch_publish_bytes),
            revision_bytes: AtomicUsize::new(tuning.memory.revision_bytes()),
            streams: AtomicUsize::new(0),
            next_stream: AtomicU64::new(0),
            has_long_queues: AtomicBool::new(false),
            events_sent: AtomicU64::new(0),
        }
    }

    /// Changes the limits that depend on the member's memory.
    pub(crate) fn resize(&self, memory: &MemoryBudget) {
        self.lock_table().watchers.set_recent_bytes(memory.watch_recent_bytes);
        self.publish_bytes.store(memory.watch_publish_bytes, Ordering::Relaxed);
        self.revision_bytes.store(memory.revision_bytes(), Ordering::Relaxed);
    }

    /// Adds a stream, and returns its ID and its queue.
    pub(crate) fn open(&self) -> (u64, Arc<Queue>) {
        let id = self.next_stream.fetch_add(1, Ordering::Relaxed);
        let queue = Arc::new(Queue::new(&self.tuning));
        self.streams.fetch_add(1, Ordering::AcqRel);
        self.lock_table().queues.insert(id, Arc::clone(&queue));

        // While there is no stream, `add` drops the events, and only records in `waiting` the
        // revision up to which they were dropped. `Apply` may be inside such a call right now,
        // having seen no stream just before this stream was counted. Taking and releasing the lock
        // on `waiting` waits for that call to end, so that the next run of `Publish` sees the
        // recorded revision.
        drop(self.waiting.lock());
        (id, queue)
    }

    /// Removes a stream. The `CatchUp` step removes its watchers.
    pub(crate) fn close(&self, id: u64) {
        let mut table = self.lock_table();
        table.queues.remove(&id);
        table.ended.push(id);
        self.streams.fetch_sub(1, Ordering::AcqRel);
    }

    /// Accepts a batch of revisions with their events; revisions must ascend. Returns whether the
    /// `Publish` step must run. Without streams the events are dropped.
    pub(crate) fn add(&self, batch: Drain<'_, (Revision, Vec<Event>)>) -> bool {
        let Some(&(last, _)) = batch.as_slice().last() else { return false };

        let mut waiting = self.waiting.lock();
        let has_streams = self.has_streams();
        let limits = (self.tuning.watch_revisions, self.publish_bytes.load(Ordering::Relaxed));
        // `admits` also adds the batch to the backlog counters. If it refuses the batch, `skip`
        // resets them.
        if has_streams && waiting.admits(batch.as_slice(), limits) {
            waiting.revisions.extend(batch);
        } else {
            // There is no stream, or too many events are waiting. Apply never waits for watchers,
            // so they read the dropped events from history.
            waiting.skip(last);
        }
        has_streams
    }

    /// Whether any client has a watch stream.
    fn has_streams(&self) -> bool {
        self.streams.load(Ordering::Acquire) > 0
    }

    /// Records that the key-value store has reached this revision without passing on all events, as
    /// with a received snapshot. Watchers must read the events up to that revision from history.
    pub(crate) fn skip_to(&self, revision: Revision) {
        self.waiting.lock().skip(revision);
    }

    /// Returns the keys that are watched now, so that a large delete with this many events can pass
    /// on only the events for those keys; see [`Watchers::narrow`]. Returns `None` if finding the
    /// keys would take too long. The caller must then pass on all events.
    pub(crate) fn narrow(&self, revision: Revision, events: usize) -> Option<Arc<RangeSet>> {
        let mut table = self.table.try_lock_for(NARROW_TIMEOUT)?;
        // Collecting the watched keys visits every watcher. That saves time only if the delete has
        // at least as many events as there are watchers.
        (table.watchers.len() <= events).then(|| table.watchers.narrow(revision))
    }

    pub(crate) fn stats(&self) -> WatchStats {
        let table = self.lock_table();
        WatchStats {
            streams: table.queues.len(),
            watchers: table.watchers.len(),
            slow_watchers: table.watchers.behind(),
            events_pending: table.queues.values().map(|queue| queue.events()).sum(),
            events_sent: self.events_sent.load(Ordering::Relaxed),
        }
    }

    /// Returns the sink through which `mvcc::watch` puts events into the queues. `free` returns the
    /// free memory in bytes, and is called only when needed.
    pub(crate) fn sink<'a>(
        &'a self,
        queues: &'a BTreeMap<u64, Arc<Queue>>,
        free: &'a dyn Fn() -> usize,
    ) -> Queues<'a> {
        Queues::new(self, queues, free)
    }

    /// Returns the size limit for a stream's queue: half the free memory, but at least
    /// `Tuning::watch_min_bytes`. `free` returns the free memory in bytes.
    fn queue_bytes(&self, free: &dyn Fn() -> usize) -> usize {
        (free() / 2).max(self.tuning.watch_min_bytes)
    }

    /// Returns the limits for a response to a watcher that is behind.
    pub(crate) fn chunk_limits(&self, free: usize) -> ChunkLimits {
        ChunkLimits {
            bytes: self.tuning.watch_chunk_bytes.min(self.queue_bytes(&|| free)),
            revision_bytes: self.revision_bytes.load(Ordering::Relaxed).max(free),
        }
    }

    /// If no memory is free, drops queued events. Their watchers read them from history later.
    pub(crate) fn reclaim(&self, free: &dyn Fn() -> usize) {
        if !self.has_long_queues.load(Ordering::Relaxed) || free() > 0 {
            return;
        }

        let Table { watchers, queues, .. } = &mut *self.lock_table();
        self.has_long_queues.store(false, Ordering::Relaxed);
        for (&stream, queue) in queues.iter() {
            queue.take_back(|id, first| watchers.rewind(WatcherKey { stream, id }, first));
        }
    }

    /// Whether a queued event refers to a previous value (`prev_kv`) that is still on disk, and
    /// that a compaction at `at` may delete.
    pub(crate) fn needs_rows_before(&self, at: Revision) -> bool {
        self.lock_table().queues.values().any(|queue| queue.needs_rows_before(at))
    }

    pub(crate) fn take_waiting(&self) -> Waiting {
        std::mem::take(&mut *self.waiting.lock())
    }

    pub(crate) fn lock_table(&self) -> MutexGuard<'_, Table> {
        self.table.lock()
    }
}

impl Waiting {
    /// Adds a batch of revisions to the backlog counters, and returns whether the backlog is still
    /// within the limits. If nothing waits yet, the batch is accepted without being counted: it is
    /// in memory already, and even a large batch does not show that `Publish` is behind.
    fn admits(
        &mut self,
        batch: &[(Revision, Vec<Event>)],
        (revisions_max, bytes_max): (usize, usize),
    ) -> bool {
        if self.revisions.is_empty() {
            return true;
        }

        self.backlog_revisions += batch.len();
        self.backlog_bytes +=
            batch.iter().flat_map(|(_, events)| events).map(Event::bytes).sum::<usize>();
        self.backlog_revisions < revisions_max && self.backlog_bytes <= bytes_max
    }

    fn skip(&mut self, revision: Revision) {
        self.revisions.clear();
        self.backlog_revisions = 0;
        self.backlog_bytes = 0;
        self.skip_to = self.skip_to.max(Some(revision));
    }
}
