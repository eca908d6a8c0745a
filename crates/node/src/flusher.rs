//! The flusher thread: it owns the database engine and is the only one that commits to the database
//! file.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use backend::{BoltEngine, Engine, EngineError, Shrink, View};
use disk::Disk;
use tokio::sync::oneshot;
use types::LogIndex;

use crate::checkpoint::Capture;
use crate::shared::Shared;

/// Longest time before a change is committed to the database file, as with the default of etcd's
/// `--backend-batch-interval`.
const INTERVAL: Duration = Duration::from_millis(100);
/// Number of pages that one step of a defragmentation moves.
const SHRINK_PAGES: usize = 2048;
/// Minimum number of steps of a defragmentation between two commits of new rows. Each commit frees
/// pages, and it takes a few steps until they can be cut off.
const SHRINK_STEPS_MIN: usize = 8;

/// A function that receives a copy of the replicated state at the next commit to the database.
pub(crate) type CaptureRequest = Box<dyn FnOnce(Capture) + Send>;

/// A request to replace the database engine with one that uses a received database file.
pub(crate) struct ReplaceRequest {
    /// Path of the received database file, which is complete and durable.
    pub(crate) received: PathBuf,
    /// Receives the first view of the new database engine.
    pub(crate) reply: mpsc::SyncSender<Result<Arc<dyn View>, EngineError>>,
    /// Signalled when the replicated state that belongs to the new database is in place, or dropped
    /// if installing it failed. Until then nothing is committed, because the old state would be
    /// written into the new database.
    pub(crate) resumed: mpsc::Receiver<()>,
}

/// The state of the flusher thread.
pub(crate) struct Flusher {
    shared: Arc<Shared>,
    engine: Option<Box<dyn Engine>>,
    disk: Arc<dyn Disk>,
    db: PathBuf,
    no_sync: bool,
    flushed: LogIndex,
    /// Whether the database file may lack buckets. In that case the next commit creates all of
    /// them.
    fresh: bool,
    /// Requests for a copy of the state that arrived while log entries were being replayed. They
    /// wait until the replay ends, because until then parts of the state are at different indexes.
    deferred: Vec<CaptureRequest>,
    /// Clients that wait for the end of the defragmentation.
    defragments: Vec<oneshot::Sender<()>>,
    /// Number of pages that the next step of the defragmentation moves.
    shrink_pages: usize,
}

impl Flusher {
    pub(crate) fn new(
        shared: Arc<Shared>,
        engine: Box<dyn Engine>,
        disk: Arc<dyn Disk>,
        db: PathBuf,
        no_sync: bool,
    ) -> Self {
        Self {
            shared,
            engine: Some(engine),
            disk,
            db,
            no_sync,
            flushed: LogIndex(0),
            fresh: true,
            deferred: Vec::new(),
            defragments: Vec::new(),
            shrink_pages: SHRINK_PAGES,
        }
    }

    /// Commits to the database until the member stops, and once more at the end.
    pub(crate) fn run(mut self) {
        loop {
            let signals = self.shared.take_flush_signals(INTERVAL);
            self.defragments.extend(signals.defragments);
            if let Some(request) = signals.replace {
                // A copy of the state can be taken only after the database has been replaced, so
                // these requests are queued again.
                self.shared.flush_signals(|later| later.captures.extend(signals.captures));
                self.replace(request);
                continue;
            }
            if let Err(error) = self.flush(signals.captures) {
                self.shared.stop_for_error("commit database", &error);
                return;
            }
            if signals.stop {
                return;
            }
            if let Err(error) = self.defragment() {
                self.shared.stop_for_error("defragment database", &error);
                return;
            }
        }
    }

    /// If clients wait for it, shortens the database file until the next commit is due.
    fn defragment(&mut self) -> Result<(), EngineError> {
        self.defragments.retain(|client| !client.is_closed());
        self.shared.counters.defragmenting.set(u64::from(!self.defragments.is_empty()));
        let Some(engine) = self.engine.as_mut().filter(|_| !self.defragments.is_empty()) else {
            self.shrink_pages = SHRINK_PAGES;
            return Ok(());
        };
        let (began, mut steps) = (Instant::now(), 0);
        while steps < SHRINK_STEPS_MIN || began.elapsed() < INTERVAL {
            let step = engine.shrink_step(self.shrink_pages)?;
            self.shared.set_view(engine.view(), engine.sizes());
            match step {
                Shrink::Progress => steps += 1,
                Shrink::Blocked => return Ok(()),
                // The remaining free pages may suffice for a smaller step.
                Shrink::Done if self.shrink_pages > 1 => self.shrink_pages /= 2,
                Shrink::Done => {
                    self.shrink_pages = SHRINK_PAGES;
                    for client in self.defragments.drain(..) {
                        let _ = client.send(());
                    }
                    break;
                }
            }
        }
        self.shared.flush_signals(|signals| signals.hurry = true);
        Ok(())
    }

    /// Commits the changes of all entries applied so far. Raft passes on only entries that are
    /// already synced in the local log, so the database file never gets ahead of the log.
    fn flush(&mut self, captures: Vec<CaptureRequest>) -> Result<(), EngineError> {
        self.deferred.extend(captures);
        let Some(engine) = self.engine.as_mut() else { return Ok(()) };
        let (rows, frozen) = {
            let mut published = self.shared.write();
            let applied = published.machine.consistent_index();
            let wanted = !self.deferred.is_empty() && !published.machine.is_replaying();
            let idle = published.overlay.active().ops() == 0 && applied == self.flushed;
            if idle && !wanted && !self.fresh {
                return Ok(());
            }
            self.flushed = applied;
            let meta = published.machine.meta_ops();
            published.overlay.extend(meta);
            let frozen = if wanted { published.machine.freeze() } else { None };
            (published.overlay.begin_flush(), frozen)
        };
        let batch = if self.fresh { rows.to_first_batch() } else { rows.to_batch() };
        let began = Instant::now();
        engine.commit(&batch)?;
        self.shared.counters.commits.observe(began.elapsed());
        self.fresh = false;
        let view = engine.view();
        self.shared.set_view(Arc::clone(&view), engine.sizes());
        {
            let mut published = self.shared.write();
            published.overlay.finish_flush();
            self.shared.count_storage(&mut published.machine, engine.sizes());
        }
        self.shared.flushed();
        if let Some(frozen) = frozen {
            let capture = Capture { frozen, view };
            self.deferred.drain(..).for_each(|done| done(capture.clone()));
        }
        Ok(())
    }

    /// Replaces the database file with a received one. The old engine is dropped first, because it
    /// locks the file. A single rename replaces the file `db`, so after a crash either the old or
    /// the received database is complete.
    fn replace(&mut self, request: ReplaceRequest) {
        self.engine = None;
        let result = self.open_replacement(&request.received).map(|engine| {
            let view = engine.view();
            self.engine = Some(Box::new(engine));
            view
        });
        self.flushed = LogIndex(0);
        self.fresh = true;
        drop(request.reply.send(result));
        // An error means that the state of the received database was not installed. Another commit
        // would then write the old state into the new file, so the engine is dropped.
        if request.resumed.recv().is_err() {
            self.engine = None;
        }
    }

    fn open_replacement(&self, received: &std::path::Path) -> Result<BoltEngine, EngineError> {
        let io = |source| bolt::BoltError::Io { path: received.to_path_buf(), source };
        self.disk.rename(received, &self.db).map_err(io)?;
        if let Some(dir) = self.db.parent() {
            self.disk.sync_dir(dir).map_err(io)?;
        }
        BoltEngine::open(self.disk.as_ref(), &self.db, self.no_sync)
    }
}
