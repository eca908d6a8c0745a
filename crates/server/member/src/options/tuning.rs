//! Sizes and intervals of batches and queues.

use std::time::Duration;

use types::limits;

use crate::options::memory_budget::MemoryBudget;

/// Batch and queue limits, most of which have no flag. The simulation lowers them, so that short
/// runs reach them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tuning {
    /// Maximum time a change waits for a database commit, which bounds the work replayed at
    /// startup. It is etcd's `--backend-batch-interval`.
    pub flush_interval: Duration,
    /// Minimum time between the end of the last commit and an early commit, which starts because
    /// [`Tuning::flush_bytes`] is reached or the database is near its quota. Changes accumulate
    /// during this time, so the batches grow with the load.
    pub flush_pause: Duration,
    /// When this many changed rows wait, a commit starts before the interval is over. When twice as
    /// many wait, no more entries are applied until a commit has taken those rows.
    pub flush_rows: usize,
    /// Pending rows are held in memory. At this size, they are committed before the interval ends.
    pub flush_bytes: usize,
    /// Maximum number of entries applied per acquisition of the state lock.
    pub apply_entries: usize,
    /// After a follower has received a snapshot, how long the leader keeps the log entries that
    /// follow the snapshot, so that the follower can fetch them.
    pub follower_catch_up: Duration,
    /// How long after a start or a snapshot the old log segments and snapshot files are deleted.
    pub purge_interval: Duration,
    /// Maximum number of responses that wait on a watch stream.
    pub watch_responses: usize,
    /// Bytes that a watch stream may queue even if no memory is free. The default is
    /// [`limits::WATCH_STREAM_MIN_BYTES`].
    pub watch_min_bytes: usize,
    /// Maximum number of revisions that wait to be sent to watchers. Beyond this limit, the
    /// watchers read the revisions from the history.
    pub watch_revisions: usize,
    /// Maximum size in bytes of a response to a watcher that is behind.
    pub watch_chunk_bytes: usize,
    /// Whether v2 watchers find the latest events in memory, without reading their rows.
    pub caches_v2_events: bool,
    /// The limits derived from the memory available to the process at startup.
    /// [`Shared::resize`](crate::Shared::resize) changes them later.
    pub memory: MemoryBudget,
}

impl Default for Tuning {
    fn default() -> Self {
        Self {
            // A copy of the database file should miss at most one second of writes. This interval
            // leaves 100 ms of that second for the commit itself.
            flush_interval: Duration::from_millis(900),
            flush_pause: Duration::from_millis(100),
            flush_rows: limits::OVERLAY_OPS_MAX,
            flush_bytes: 1 << 20,
            apply_entries: limits::APPLY_CHUNK_ENTRIES,
            follower_catch_up: Duration::from_secs(30),
            purge_interval: Duration::from_secs(5),
            watch_responses: limits::WATCH_STREAM_RESPONSES,
            watch_min_bytes: limits::WATCH_STREAM_MIN_BYTES,
            watch_revisions: limits::WATCH_PUBLISH_REVISIONS,
            watch_chunk_bytes: limits::WATCH_CATCH_UP_BYTES,
            caches_v2_events: true,
            memory: MemoryBudget::default(),
        }
    }
}
