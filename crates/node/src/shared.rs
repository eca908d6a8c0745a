//! State shared by the threads of a member: the published state, the queues and the stop signal.

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};
use std::sync::{RwLockWriteGuard, mpsc};
use std::time::{Duration, Instant};

use apply::Machine;
use backend::{EngineError, Overlay, Reader, Sizes, View};
use bytes::Bytes;
use mvcc::{History, HistoryFault};
use tokio::sync::watch;
use types::{Bucket, LogIndex, NodeId, RevKey, Term, with_causes};

use crate::counters::Counters;
use crate::inbox::Inbox;
use crate::leadership::Leadership;
use crate::leasing::Leasing;
use crate::logins::Logins;
use crate::readers::Readers;
use crate::removal::Removal;
use crate::sole_member::SoleMember;
use crate::stall_detector::StallDetector;
use crate::v2_history::Finder;
use crate::waiters::Waiters;
use crate::watch::WatchHub;

/// How often a thread that waits for another thread checks whether the member has stopped.
const STOP_POLL: Duration = Duration::from_millis(100);

/// Why a member stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// A stop was requested.
    Requested,
    /// The member has been removed from the cluster.
    Removed,
    /// An error after which the member cannot continue: a failure of the disk or the database
    /// engine, or an inconsistent state.
    Fault(String),
}

/// The replicated state, and the overlay: its changes that are not committed to the database file
/// yet.
pub(crate) struct Published {
    pub(crate) machine: Machine,
    pub(crate) overlay: Overlay,
}

/// The term, the leader and this member's role, as last published by the raft thread.
#[derive(Clone, Debug)]
pub(crate) struct RaftView {
    pub(crate) term: Term,
    pub(crate) leader: NodeId,
    pub(crate) is_leader: bool,
}

/// The state that the threads of one member share.
pub(crate) struct Shared {
    pub(crate) local: NodeId,
    published: RwLock<Published>,
    view: RwLock<Arc<dyn View>>,
    /// Total size of the database file, and below it the size in use. Both are copied from `Sizes`,
    /// so that every write can read them without a lock.
    total_bytes: AtomicU64,
    in_use_bytes: AtomicU64,
    /// The size in bytes that counts towards the database quota.
    quota_bytes: AtomicU64,
    pub(crate) inbox: Inbox,
    pub(crate) waiters: Waiters,
    pub(crate) readers: Arc<Readers>,
    pub(crate) watch: WatchHub,
    pub(crate) counters: Arc<Counters>,
    /// The deadlines of leases, kept while this member leads.
    pub(crate) leasing: Leasing,
    pub(crate) logins: Logins,
    /// Detects whether the raft thread was delayed.
    pub(crate) stall_detector: StallDetector,
    pub(crate) raft: watch::Sender<RaftView>,
    leader_elected: Mutex<Option<Instant>>,
    leadership: Mutex<Leadership>,
    pub(crate) status: Mutex<Option<consensus::Status>>,
    pub(crate) commit: AtomicU64,
    pub(crate) applied: AtomicU64,
    pub(crate) log_bytes: AtomicU64,
    pub(crate) sole_member: SoleMember,
    /// Number of messages with proposals that other members sent to this member because they
    /// believe that it leads.
    pub(crate) forwarded: AtomicU64,
    /// Whether a log write has been in progress for longer than an election timeout. During such a
    /// write this member applies no entries, and lease renewals that clients send through other
    /// members do not reach it.
    pub(crate) log_is_slow: AtomicBool,
    /// Whether this member is a learner. This copy from the membership can be read without a lock.
    pub(crate) is_learner: AtomicBool,
    /// Whether v2 auth is enabled. This copy from the v2 tree can be read without a lock, because
    /// every v2 request needs it.
    v2_auth: AtomicBool,
    /// Whether this member has published its name and client URLs since its start.
    pub(crate) published_self: watch::Sender<bool>,
    /// Revision of the last compaction whose rows have been deleted.
    pub(crate) compacted: watch::Sender<i64>,
    /// Whether streams to clients must end, because the server is stopping and waits for them.
    pub(crate) closing: watch::Sender<bool>,
    /// Number of watchers of the v2 tree, to enforce their limit.
    pub(crate) v2_watchers: Arc<AtomicUsize>,
    /// The queue of searches for past events in the v2 history.
    pub(crate) v2_finder: Finder,
    pub(crate) removal: Removal,
    stop: watch::Sender<Option<StopReason>>,
    flush: Mutex<FlushSignals>,
    flush_bell: Condvar,
    space_bell: Condvar,
}

/// Requests that the flusher thread handles without waiting for the next regular commit to the
/// database.
#[derive(Default)]
pub(crate) struct FlushSignals {
    pub(crate) hurry: bool,
    pub(crate) captures: Vec<crate::flusher::CaptureRequest>,
    pub(crate) replace: Option<crate::flusher::ReplaceRequest>,
    /// Clients that wait until the database file is as short as possible.
    pub(crate) defragments: Vec<tokio::sync::oneshot::Sender<()>>,
    pub(crate) stop: bool,
}

impl Shared {
    pub(crate) fn new(
        local: NodeId,
        machine: Machine,
        view: Arc<dyn View>,
        sizes: Sizes,
        token_ttl: Duration,
    ) -> Self {
        let logins = Logins::new(machine.auth(), token_ttl);
        let raft = RaftView { term: Term(0), leader: NodeId(0), is_leader: false };
        let watch = WatchHub::new(machine.store().current_revision());
        let is_learner = AtomicBool::new(is_learner(&machine, local));
        let v2_auth = AtomicBool::new(is_v2_auth_on(machine.v2()));
        let quota_bytes = AtomicU64::new(quota_bytes(&machine, sizes));
        Self {
            local,
            published: RwLock::new(Published { machine, overlay: Overlay::new() }),
            view: RwLock::new(view),
            total_bytes: AtomicU64::new(sizes.total_bytes),
            in_use_bytes: AtomicU64::new(sizes.in_use_bytes),
            quota_bytes,
            inbox: Inbox::default(),
            waiters: Waiters::new(local),
            readers: Arc::default(),
            watch,
            counters: Arc::default(),
            leasing: Leasing::new(),
            logins,
            stall_detector: StallDetector::new(),
            raft: watch::Sender::new(raft),
            leader_elected: Mutex::new(None),
            leadership: Mutex::new(Leadership::of(NodeId(0))),
            status: Mutex::new(None),
            commit: AtomicU64::new(0),
            applied: AtomicU64::new(0),
            log_bytes: AtomicU64::new(0),
            sole_member: SoleMember::default(),
            forwarded: AtomicU64::new(0),
            log_is_slow: AtomicBool::new(false),
            is_learner,
            v2_auth,
            published_self: watch::Sender::new(false),
            compacted: watch::Sender::new(0),
            closing: watch::Sender::new(false),
            v2_watchers: Arc::default(),
            v2_finder: Finder::default(),
            removal: Removal::default(),
            stop: watch::Sender::new(None),
            flush: Mutex::new(FlushSignals::default()),
            flush_bell: Condvar::new(),
            space_bell: Condvar::new(),
        }
    }

    pub(crate) fn read(&self) -> RwLockReadGuard<'_, Published> {
        self.published.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, Published> {
        self.published.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns when this member learned of the current leader.
    pub(crate) fn leader_elected(&self) -> Option<Instant> {
        *self.leader_elected.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that this member has learned of a new leader.
    pub(crate) fn leader_found(&self, leader: NodeId) {
        let now = Some(Instant::now());
        *self.leader_elected.lock().unwrap_or_else(PoisonError::into_inner) = now;
        self.counters.leader_changes.add(1);
        self.waiters.leader_found(leader);
        let mut leadership = self.leadership.lock().unwrap_or_else(PoisonError::into_inner);
        if leadership.leader != leader {
            *leadership = Leadership::of(leader);
        }
    }

    /// Returns the last known leader, and when this member learned of it.
    pub(crate) fn leadership(&self) -> Leadership {
        *self.leadership.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Updates the copies of membership data after the membership has changed.
    pub(crate) fn membership_changed(&self) {
        let is_learner = is_learner(&self.read().machine, self.local);
        self.is_learner.store(is_learner, Ordering::Relaxed);
    }

    /// Whether v2 auth is enabled.
    pub(crate) fn is_v2_auth_on(&self) -> bool {
        self.v2_auth.load(Ordering::Relaxed)
    }

    /// Updates the copy of the v2 auth flag after an entry may have changed it.
    pub(crate) fn v2_auth_changed(&self) {
        self.note_v2_auth(&self.read().machine);
    }

    /// Updates the copy of the v2 auth flag from a received state that is about to replace the
    /// present one.
    pub(crate) fn note_v2_auth(&self, machine: &Machine) {
        self.v2_auth.store(is_v2_auth_on(machine.v2()), Ordering::Relaxed);
    }

    /// Returns the view of the database after the newest commit.
    pub(crate) fn view(&self) -> Arc<dyn View> {
        Arc::clone(&self.view.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Publishes the view of the database after a commit. Call this before the overlay (the changes
    /// not yet committed to disk) drops the committed rows, so that readers always find them in one
    /// of the two.
    pub(crate) fn set_view(&self, view: Arc<dyn View>, sizes: Sizes) {
        *self.view.write().unwrap_or_else(PoisonError::into_inner) = view;
        self.total_bytes.store(sizes.total_bytes, Ordering::Relaxed);
        self.in_use_bytes.store(sizes.in_use_bytes, Ordering::Relaxed);
    }

    pub(crate) fn sizes(&self) -> Sizes {
        Sizes {
            total_bytes: self.total_bytes.load(Ordering::Relaxed),
            in_use_bytes: self.in_use_bytes.load(Ordering::Relaxed),
        }
    }

    /// Passes the database size to the state machine, and to the quota check of client requests.
    pub(crate) fn count_storage(&self, machine: &mut Machine, sizes: Sizes) {
        let bytes = quota_bytes(machine, sizes);
        machine.set_storage_bytes(bytes);
        self.quota_bytes.store(bytes, Ordering::Relaxed);
    }

    /// Returns the size in bytes that counts towards the database quota.
    pub(crate) fn quota_bytes(&self) -> u64 {
        self.quota_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn applied(&self) -> LogIndex {
        LogIndex(self.applied.load(Ordering::Acquire))
    }

    pub(crate) fn committed(&self) -> LogIndex {
        LogIndex(self.commit.load(Ordering::Acquire))
    }

    /// Stops the member because of a fault. The reason that is logged contains the failed operation
    /// and the error with all its causes.
    pub(crate) fn stop_for_error(&self, operation: &str, error: &dyn std::error::Error) {
        self.stop_for(StopReason::Fault(format!("{operation}: {}", with_causes(error))));
    }

    /// Stops the member. If it is already stopping, the earlier reason is kept.
    pub(crate) fn stop_for(&self, reason: StopReason) {
        self.stop.send_if_modified(|current| {
            let first = current.is_none();
            if first {
                match &reason {
                    StopReason::Fault(text) => tracing::error!(error = %text, "member failed"),
                    other => tracing::info!(reason = ?other, "member stops"),
                }
                *current = Some(reason);
            }
            first
        });
        self.closing.send_replace(true);
        self.waiters.stop();
        self.watch.stop();
        self.v2_finder.stop();
        self.inbox.stop();
        self.flush_signals(|signals| signals.stop = true);
        self.space_bell.notify_all();
    }

    /// Receives a value from another thread of this member. Returns `None` when the other thread
    /// has dropped the sender or the member stops.
    pub(crate) fn recv_or_stop<T>(&self, receiver: &mpsc::Receiver<T>) -> Option<T> {
        loop {
            match receiver.recv_timeout(STOP_POLL) {
                Ok(value) => return Some(value),
                Err(mpsc::RecvTimeoutError::Disconnected) => return None,
                Err(mpsc::RecvTimeoutError::Timeout) if self.stop_reason().is_some() => {
                    return None;
                }
                Err(mpsc::RecvTimeoutError::Timeout) => {}
            }
        }
    }

    /// Sleeps for `pause`. Returns `None` when the member stops during that time.
    pub(crate) fn pause_or_stop(&self, pause: Duration) -> Option<()> {
        let mut left = pause;
        while self.stop_reason().is_none() {
            let slice = left.min(STOP_POLL);
            if slice.is_zero() {
                return Some(());
            }
            std::thread::sleep(slice);
            left -= slice;
        }
        None
    }

    pub(crate) fn stop_reason(&self) -> Option<StopReason> {
        self.stop.borrow().clone()
    }

    pub(crate) fn watch_stop(&self) -> watch::Receiver<Option<StopReason>> {
        self.stop.subscribe()
    }

    /// Changes the requests to the flusher thread, and wakes it.
    pub(crate) fn flush_signals(&self, change: impl FnOnce(&mut FlushSignals)) {
        change(&mut self.lock_flush());
        self.flush_bell.notify_all();
    }

    /// Waits until there are requests to the flusher thread, at most for `limit`, and takes them.
    pub(crate) fn take_flush_signals(&self, limit: Duration) -> FlushSignals {
        let mut signals = self.lock_flush();
        let quiet = |signals: &FlushSignals| {
            !signals.hurry
                && !signals.stop
                && signals.captures.is_empty()
                && signals.replace.is_none()
        };
        if quiet(&signals) {
            signals = match self.flush_bell.wait_timeout(signals, limit) {
                Ok((signals, _)) => signals,
                Err(poisoned) => poisoned.into_inner().0,
            };
        }
        let stop = signals.stop;
        let taken = std::mem::take(&mut *signals);
        signals.stop = stop;
        taken
    }

    /// Tells the threads that wait in `wait_for_space` that a commit has made room in the overlay.
    pub(crate) fn flushed(&self) {
        drop(self.lock_flush());
        self.space_bell.notify_all();
    }

    /// Waits while `full` returns true for the overlay (the changes not yet committed to disk).
    /// `full` is called again after each commit. Ends early when the member stops.
    pub(crate) fn wait_for_space(&self, full: impl Fn(&Overlay) -> bool) {
        loop {
            let signals = self.lock_flush();
            if signals.stop || !full(&self.read().overlay) {
                return;
            }
            drop(self.space_bell.wait_timeout(signals, STOP_POLL));
        }
    }

    fn lock_flush(&self) -> MutexGuard<'_, FlushSignals> {
        self.flush.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn is_v2_auth_on(tree: &v2store::Store) -> bool {
    // The function `get` of the v2 tree would count as a read by a client.
    tree.files(v2auth::paths::ENABLED).iter().any(|(_, value)| v2auth::paths::is_enabled(value))
}

/// Returns the size in bytes that counts towards the database quota: the pages in use, without the
/// v2 history, which has its own limits. Unlike in etcd, free pages do not count, because many of
/// them may come from the v2 history.
fn quota_bytes(machine: &Machine, sizes: Sizes) -> u64 {
    sizes.in_use_bytes.saturating_sub(machine.v2_events().held_bytes())
}

fn is_learner(machine: &Machine, local: NodeId) -> bool {
    machine.membership().members.get(&local).is_some_and(|member| member.is_learner)
}

/// Reads values by revision for callers that hold no lock on the replicated state. Each value is
/// looked up first in the overlay (the changes not yet committed to disk), then in the latest view
/// of the database.
pub(crate) struct SharedHistory<'a>(pub(crate) &'a Shared);

impl History for SharedHistory<'_> {
    fn value(&self, revision: RevKey) -> Result<Option<Bytes>, HistoryFault> {
        let key = revision.to_live();
        let change = self.0.read().overlay.get(Bucket::Key, &key).cloned();
        match change {
            Some(change) => Ok(change),
            None => self.0.view().get(Bucket::Key, &key).map_err(|error| fault(&error)),
        }
    }

    fn scan(
        &self,
        from: RevKey,
        visit: &mut dyn FnMut(RevKey, bool, &Bytes) -> ControlFlow<()>,
    ) -> Result<(), HistoryFault> {
        let (overlay, view) = {
            let published = self.0.read();
            (published.overlay.clone(), self.0.view())
        };
        OverlayHistory { overlay: &overlay, view: &view }.scan(from, visit)
    }
}

/// Reads values by revision for callers that hold the lock on the replicated state.
pub struct OverlayHistory<'a> {
    /// The changes that may not be in `view` yet.
    pub overlay: &'a Overlay,
    /// A view of the database. Take it only while holding the lock on the overlay.
    pub view: &'a Arc<dyn View>,
}

impl History for OverlayHistory<'_> {
    fn value(&self, revision: RevKey) -> Result<Option<Bytes>, HistoryFault> {
        let reader = Reader::new(self.overlay, self.view);
        reader.get(Bucket::Key, &revision.to_live()).map_err(|error| fault(&error))
    }

    fn scan(
        &self,
        from: RevKey,
        visit: &mut dyn FnMut(RevKey, bool, &Bytes) -> ControlFlow<()>,
    ) -> Result<(), HistoryFault> {
        let mut malformed = None;
        let reader = Reader::new(self.overlay, self.view);
        let scanned = reader.scan(Bucket::Key, &from.to_live(), &mut |key, value| {
            let Some((revision, tombstone)) = RevKey::parse(key) else {
                malformed = Some(format!("malformed revision key {key:x?}"));
                return ControlFlow::Break(());
            };
            visit(revision, tombstone, &Bytes::copy_from_slice(value))
        });
        scanned.map_err(|error| fault(&error))?;
        malformed.map_or(Ok(()), |text| Err(HistoryFault(text)))
    }
}

/// Supplies the rows from which a state machine is restored, out of a view of the database.
pub struct ViewSource<'a> {
    /// The view of the database.
    pub view: &'a dyn View,
    /// Number of threads that share the work on the rows of bucket `key`. With 1, no thread is
    /// started.
    pub threads: usize,
}

impl apply::Source for ViewSource<'_> {
    fn get(&self, bucket: Bucket, key: &[u8]) -> Result<Option<Bytes>, HistoryFault> {
        self.view.get(bucket, key).map_err(|error| fault(&error))
    }

    fn scan(
        &self,
        bucket: Bucket,
        from: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), HistoryFault> {
        self.view.scan(bucket, from, visit).map_err(|error| fault(&error))
    }

    fn key_runs(&self) -> Result<Vec<mvcc::Run>, apply::Fault> {
        if self.threads <= 1 {
            return Ok(vec![apply::read_run(self, b"", None)?]);
        }
        let cuts = self.view.split(Bucket::Key, self.threads).map_err(|error| fault(&error))?;
        let starts = std::iter::once(Bytes::new()).chain(cuts.iter().cloned());
        let ends = cuts.iter().map(Some).chain([None]);
        std::thread::scope(|scope| {
            let read = |(from, below): (Bytes, Option<&'_ Bytes>)| {
                let below = below.cloned();
                scope.spawn(move || apply::read_run(self, &from, below.as_deref()))
            };
            let reading: Vec<_> = starts.zip(ends).map(read).collect();
            let runs = reading.into_iter().map(std::thread::ScopedJoinHandle::join);
            runs.map(|run| run.unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
        })
    }
}

pub(crate) fn fault(error: &EngineError) -> HistoryFault {
    HistoryFault(with_causes(error))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use apply::Source as _;
    use backend::{BoltEngine, Engine as _};
    use mvcc::Restorer;
    use prost::Message as _;
    use types::Op;

    use super::*;

    #[test]
    fn disk_errors_contain_their_cause() {
        let refused = || std::io::Error::from_raw_os_error(5);
        let engine =
            EngineError::Bolt(bolt::BoltError::Io { path: "/db".into(), source: refused() });
        let HistoryFault(text) = fault(&engine);
        assert_eq!(text, format!("access database /db: {}", refused()));
        // The apply thread reports a database error in this form.
        let fault = apply::Fault::from(HistoryFault(text.clone()));
        assert_eq!(fault.to_string(), format!("read database: read key history: {text}"));
    }

    #[test]
    fn rows_read_by_several_threads_restore_the_same_store() {
        let disk = simdisk::SimDisk::new(1).disk();
        let mut engine = BoltEngine::open(disk.as_ref(), Path::new("/db"), true).unwrap();
        let mut overlay = Overlay::new();
        overlay.extend((2..5_000).map(|main| {
            let pair = proto::mvccpb::KeyValue {
                key: format!("key-{}", main * 7919 % 1_000).into_bytes().into(),
                create_revision: main,
                mod_revision: main,
                version: 1,
                value: vec![7; 200].into(),
                ..Default::default()
            };
            Op::put(Bucket::Key, RevKey::new(main, 0).to_live().to_vec(), pair.encode_to_vec())
        }));
        engine.commit(&overlay.begin_flush().to_batch()).unwrap();
        let view = engine.view();
        let restored = |threads| {
            let runs = ViewSource { view: view.as_ref(), threads }.key_runs().unwrap();
            let count = runs.len();
            let mut restorer = Restorer::new(None, None);
            runs.into_iter().for_each(|run| restorer.add(run).unwrap());
            (count, restorer.finish().unwrap())
        };
        let (one, expected) = restored(1);
        let (several, found) = restored(4);
        assert_eq!((one, several), (1, 4));
        assert!(expected == found);
    }
}
