//! The replicated state and the newest view of the database. Only the `Apply` and `Flush` steps
//! change them.
//!
//! The *overlay* holds the rows that are applied but not committed to the database yet. A *view* is
//! a read-only snapshot of the database after a commit.
//!
//! Invariants: each row is in the overlay or in the view. To find every row, a reader must take the
//!             view while or after it looks at the overlay, and a commit publishes its view before
//!             the overlay drops the committed rows.
//!             Applying one entry can hold the state lock for seconds. A task that blocked on the
//!             lock would stall all connections of its thread. So other crates can only await the
//!             lock, or block on it outside the executor.

use std::ops::{ControlFlow, Deref, DerefMut};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};

use apply::Machine;
use archive::Origin;
use backend::{Engine, Overlay, Sizes, View};
use bytes::Bytes;
use mvcc::kv::Pair;
use mvcc::{History, HistoryError, Latest};
use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use tokio::sync::Notify;
use types::{Bucket, LogIndex, NodeId, Op, RevKey, Revision};

use crate::receipt::Receipt;
use crate::shared::history::{OverlayHistory, read_error};

/// The usual size of a page of the database.
const PAGE_BYTES: u64 = 4096;

/// What the lock on the replicated state guards.
pub struct Published {
    /// The replicated state.
    pub machine: Machine,
    /// The changes to `machine` that are not committed to the database file yet.
    pub overlay: Overlay,
    /// Proof that all applied entries are durable in the log.
    pub(crate) receipt: Receipt,
}

impl Published {
    pub(crate) fn new(machine: Machine, ops: Vec<Op>, receipt: Receipt) -> Self {
        let mut overlay = Overlay::new();
        overlay.extend(ops);
        Self { machine, overlay, receipt }
    }
}

/// A point-in-time view of all rows, readable without a lock.
pub struct AllRows {
    /// The changes that `view` may lack.
    pub overlay: Overlay,
    /// A read-only snapshot of the database after a commit.
    pub view: Arc<dyn View>,
    /// The revision of the key-value store.
    pub revision: Revision,
}

/// How soon the applied changes should be committed to the database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Urgency {
    /// Nothing has changed.
    None,
    /// Within `Tuning::flush_interval`.
    Later,
    /// When `Tuning::flush_pause` has passed since the last commit.
    Soon,
    Now,
}

/// The replicated state, with copies of the values that requests need without a lock.
pub struct State {
    published: RwLock<Published>,
    /// Notified after each writer has released `published`.
    unlocked: Notify,
    view: RwLock<Arc<dyn View>>,
    /// A copy of a row that changes only when a snapshot replaces the database.
    origin: RwLock<Option<Origin>>,
    total_bytes: AtomicU64,
    in_use_bytes: AtomicU64,
    v2_event_bytes: AtomicU64,
    /// The size of the rows that are applied but not committed to the database yet.
    waiting_bytes: AtomicU64,
    /// The highest [`Urgency`] requested since the `Flush` step last tried to start a commit.
    urgency: AtomicU8,
    applied: AtomicU64,
    is_learner: AtomicBool,
    is_v2_auth_on: AtomicBool,
    /// Notified whenever the `Flush` step is about to collect the applied rows for a commit.
    /// `Flush` does so only when every large delete has written all its tombstones, so this is the
    /// moment to retry [`State::all_rows`].
    pub rows_taken: Notify,
}

impl State {
    pub(crate) fn new(
        local: NodeId,
        published: Published,
        engine: &dyn Engine,
        origin: Option<Origin>,
    ) -> Self {
        let state = Self {
            published: RwLock::new(published),
            unlocked: Notify::new(),
            view: RwLock::new(engine.view()),
            origin: RwLock::new(origin),
            total_bytes: engine.sizes().total_bytes.into(),
            in_use_bytes: engine.sizes().in_use_bytes.into(),
            v2_event_bytes: engine.sizes().v2_event_bytes.into(),
            waiting_bytes: AtomicU64::default(),
            urgency: AtomicU8::default(),
            applied: AtomicU64::default(),
            is_learner: AtomicBool::default(),
            is_v2_auth_on: AtomicBool::default(),
            rows_taken: Notify::new(),
        };
        state.copy_flags(local, &state.read().machine);
        state
    }

    /// Locks the replicated state for reading. Nothing is applied meanwhile, so be brief.
    #[inline]
    pub async fn read_async(&self) -> RwLockReadGuard<'_, Published> {
        if let Some(published) = self.published.try_read() {
            return published;
        }

        // Boxed, to keep the future of every request small.
        Box::pin(self.read_after_writer()).await
    }

    async fn read_after_writer(&self) -> RwLockReadGuard<'_, Published> {
        loop {
            // Register for the notification before trying the lock. Otherwise a writer that unlocks
            // directly after a failed `try_read` would not wake this task.
            let unlocked = self.unlocked.notified();
            if let Some(published) = self.published.try_read() {
                return published;
            }
            unlocked.await;
        }
    }

    /// Like [`State::read_async`], for a thread that may block.
    ///
    /// # Panics
    /// On a thread of the executor, even if the lock is free.
    pub fn blocking_read(&self) -> RwLockReadGuard<'_, Published> {
        assert!(!executor::is_worker_thread(), "a task must await the state lock");
        self.read()
    }

    /// Like [`State::blocking_read`], but without the check of the thread. This method is for the
    /// steps, which may block because the executor has threads reserved for them.
    #[inline]
    pub(crate) fn read(&self) -> RwLockReadGuard<'_, Published> {
        self.published.read()
    }

    /// Returns the view of the database after the newest commit.
    pub fn view(&self) -> Arc<dyn View> {
        Arc::clone(&self.view.read())
    }

    /// Returns where the cluster's data came from, if the cluster was restored from a backup or
    /// recovered from a data directory.
    pub fn origin(&self) -> Option<Origin> {
        self.origin.read().clone()
    }

    /// Returns the log positions at which the term rises by more than one, as recorded in the
    /// database. Members compare these positions to tell whether their logs have diverged. The list
    /// is empty if the database cannot be read, or if its record of these positions is missing or
    /// outdated.
    pub(crate) fn term_jumps(&self) -> types::TermJumps {
        let source = super::history::ViewSource { view: &*self.view(), threads: 1 };
        apply::read_term_jumps(&source).unwrap_or_default()
    }

    /// Returns a point-in-time view of all rows, and the result of calling `look` on the store at
    /// the same moment. Returns `None` while a large delete has not written all its tombstones; try
    /// again when [`State::rows_taken`] is notified.
    pub fn all_rows<R>(&self, look: impl FnOnce(&mvcc::Store) -> R) -> Option<(AllRows, R)> {
        let Published { machine, overlay, .. } = &*self.blocking_read();
        let store = machine.store();
        if store.unfinished_delete().is_some() {
            return None;
        }

        let revision = store.current_revision();
        Some((AllRows { overlay: overlay.clone(), view: self.view(), revision }, look(store)))
    }

    /// Reads the whole pair for an entry that was taken from the index earlier. May block. Returns
    /// `None` if the key has changed since then, and a compaction has deleted the pair.
    ///
    /// # Errors
    /// If the row cannot be read, or is missing although its key has not changed.
    pub fn load(&self, latest: &Latest) -> Result<Option<Pair>, HistoryError> {
        if let Some(pair) = latest.load(self)? {
            return Ok(Some(pair));
        }

        let wanted = latest.without_value();
        let published = self.blocking_read();
        let current = published.machine.store().latest(wanted.key);
        if current.is_some_and(|pair| pair.without_value().mod_revision == wanted.mod_revision) {
            return Err(HistoryError::lost_row(wanted.mod_revision));
        }
        Ok(None)
    }

    /// Returns the size of the database. Rows that wait for a commit are included, rounded down to
    /// whole pages, so that the reported size grows with a client's writes without delay.
    pub fn sizes(&self) -> Sizes {
        let waiting = self.waiting_bytes.load(Ordering::Relaxed) / PAGE_BYTES * PAGE_BYTES;
        let in_use_bytes = self.in_use_bytes.load(Ordering::Relaxed) + waiting;
        let total_bytes = self.total_bytes.load(Ordering::Relaxed).max(in_use_bytes);
        let v2_event_bytes = self.v2_event_bytes.load(Ordering::Relaxed);
        Sizes { total_bytes, in_use_bytes, v2_event_bytes }
    }

    /// Returns the size of the rows that wait for a commit.
    pub fn uncommitted_bytes(&self) -> u64 {
        self.waiting_bytes.load(Ordering::Relaxed)
    }

    /// Returns the index of the last entry that this process has applied.
    #[inline]
    pub fn applied(&self) -> LogIndex {
        LogIndex(self.applied.load(Ordering::Acquire))
    }

    /// Whether this member is a learner.
    #[inline]
    pub fn is_learner(&self) -> bool {
        self.is_learner.load(Ordering::Relaxed)
    }

    /// Whether v2 auth is enabled.
    #[inline]
    pub fn is_v2_auth_on(&self) -> bool {
        self.is_v2_auth_on.load(Ordering::Relaxed)
    }

    pub(crate) fn write(&self) -> WriteGuard<'_> {
        let published = self.published.write();
        WriteGuard { published, _wake: WakeOnDrop(&self.unlocked) }
    }

    pub(crate) fn set_view(&self, view: Arc<dyn View>) {
        *self.view.write() = view;
    }

    pub(crate) fn set_origin(&self, origin: Option<Origin>) {
        *self.origin.write() = origin;
    }

    pub(crate) fn set_sizes(&self, sizes: Sizes) {
        self.total_bytes.store(sizes.total_bytes, Ordering::Relaxed);
        self.in_use_bytes.store(sizes.in_use_bytes, Ordering::Relaxed);
        self.v2_event_bytes.store(sizes.v2_event_bytes, Ordering::Relaxed);
    }

    /// Records the size of the rows that the database lacks, and returns it.
    pub(crate) fn count_waiting(&self, overlay: &Overlay) -> usize {
        let bytes = overlay.active().bytes() + overlay.flushing().map_or(0, |rows| rows.bytes());
        self.waiting_bytes.store(bytes as u64, Ordering::Relaxed);
        bytes
    }

    /// Asks for a database commit of the changes that were applied so far. Returns whether the
    /// urgency has risen, in which case the caller must notify the `Flush` step. The urgency can
    /// rise at most three times per commit, so `Flush` is not woken for every entry.
    pub(crate) fn raise_urgency(&self, urgency: Urgency) -> bool {
        self.urgency.fetch_max(urgency as u8, Ordering::AcqRel) < urgency as u8
    }

    pub(crate) fn urgency(&self) -> Urgency {
        let all = [Urgency::None, Urgency::Later, Urgency::Soon, Urgency::Now];
        all[usize::from(self.urgency.load(Ordering::Acquire))]
    }

    /// Resets the urgency. `Flush` must call this while it holds the state lock to take the rows.
    /// Otherwise the urgency of rows that were applied in between would be lost.
    pub(crate) fn clear_urgency(&self) {
        self.urgency.store(Urgency::None as u8, Ordering::Release);
    }

    pub(crate) fn set_applied(&self, LogIndex(index): LogIndex) {
        self.applied.store(index, Ordering::Release);
    }

    /// Updates the flags behind [`State::is_learner`] and [`State::is_v2_auth_on`], after the
    /// members or the v2 auth setting may have changed.
    pub(crate) fn copy_flags(&self, local: NodeId, machine: &Machine) {
        let member = machine.membership().members.get(&local);
        self.is_learner.store(member.is_some_and(|member| member.is_learner), Ordering::Relaxed);
        self.is_v2_auth_on.store(machine.is_v2_auth_on(), Ordering::Relaxed);
    }
}

/// The write lock on the replicated state.
pub(crate) struct WriteGuard<'a> {
    published: RwLockWriteGuard<'a, Published>,
    /// Declared last, so that waiting readers are woken after the lock is released.
    _wake: WakeOnDrop<'a>,
}

impl Deref for WriteGuard<'_> {
    type Target = Published;

    fn deref(&self) -> &Published {
        &self.published
    }
}

impl DerefMut for WriteGuard<'_> {
    fn deref_mut(&mut self) -> &mut Published {
        &mut self.published
    }
}

struct WakeOnDrop<'a>(&'a Notify);

impl Drop for WakeOnDrop<'_> {
    fn drop(&mut self) {
        self.0.notify_waiters();
    }
}

/// Reads values by revision, for threads that may block and hold no lock on the replicated state.
impl History for State {
    fn value(&self, revision: RevKey) -> Result<Option<Bytes>, HistoryError> {
        let key = revision.to_live();
        let change = self.blocking_read().overlay.get(Bucket::Key, &key);
        match change {
            // The overlay is newer than the database. Its `change` is `None` if a compaction has
            // deleted the row, even though the database may still have it.
            Some(change) => Ok(change),
            None => self.view().get(Bucket::Key, &key).map_err(|error| read_error(&error)),
        }
    }

    fn scan(
        &self,
        from: RevKey,
        visit: &mut dyn FnMut(RevKey, bool, &Bytes) -> ControlFlow<()>,
    ) -> Result<(), HistoryError> {
        let (overlay, view) = {
            let published = self.blocking_read();
            (published.overlay.clone(), self.view())
        };
        OverlayHistory { overlay: &overlay, view: &view }.scan(from, visit)
    }

    fn is_compacted(&self, revision: Revision) -> bool {
        revision < self.blocking_read().machine.store().compacted_revision()
    }
}
