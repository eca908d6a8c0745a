//! The step that owns the database file.
//!
//! Applied rows wait in the overlay, in memory, until a commit takes them. A capture is a request
//! for the state and a view of the database at the same index. Snapshots and backups need a
//! capture.
//!
//! Invariants: the rows of an entry and its index are committed together, and only when the entry
//!             is synced in the local log. So the file never gets ahead of the log.

mod defragment;
mod schedule;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use apply::Frozen;
use backend::{BoltEngine, Engine, EngineError, Rows, Sizes, View};
use types::LogIndex;
use wal::snap::SnapStore;

use super::{FatalError, Next, Step};
use crate::boot;
use crate::host::Host;
use crate::message::{
    CaptureFor, Defragmented, Message, ToApply, ToCompact, ToDuties, ToFlush, ToSnapshots,
};
use crate::receipt::Receipt;
use crate::shared::state::{Published, Urgency};
use crate::steps::handles::FlushHandles;
use defragment::Defragment;
use schedule::Schedule;

/// Commits applied rows to the database, defragments it, and replaces it with a received one.
pub struct Flush {
    shared: FlushHandles,
    snaps: SnapStore,
    /// `None` only if replacing the database has failed.
    engine: Option<Box<dyn Engine>>,
    /// Index of the last entry in the last commit. It is `None` until the first commit since the
    /// file was opened, and that commit must create any buckets that the file lacks.
    flushed: Option<LogIndex>,
    schedule: Schedule,
    is_hurried: bool,
    /// Pending requests for a copy of the state and a view of the database at the same index (a
    /// *capture*). They wait while the log is replayed after a restart, because the parts of the
    /// state are then at different indexes.
    captures: Vec<CaptureFor>,
    taken: Option<Taken>,
    replacement: Replacement,
    defragment: Defragment,
}

/// The content of the next commit.
struct Taken {
    /// The index of the last entry in this commit, with the proof that the log is durable that far.
    receipt: Receipt,
    rows: Arc<Rows>,
    captured: Option<(Frozen, Vec<CaptureFor>)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Replacement {
    None,
    Requested(LogIndex),
    /// The database received from the leader has replaced the file, but `Apply` has not yet
    /// replaced the state in memory.
    AwaitsState,
}

impl Flush {
    pub(super) fn new(shared: &FlushHandles, engine: Box<dyn Engine>, snaps: SnapStore) -> Self {
        Self {
            shared: shared.clone(),
            snaps,
            engine: Some(engine),
            flushed: None,
            schedule: Schedule::new(&shared.tuning, shared.clock.now()),
            is_hurried: false,
            captures: Vec::new(),
            taken: None,
            replacement: Replacement::None,
            defragment: Defragment::default(),
        }
    }

    /// Prepares the next commit: takes the uncommitted rows of all applied entries from the
    /// overlay, and stores them in `self.taken`. Takes nothing if no commit is needed or allowed.
    fn take_rows(&mut self) {
        let published = &mut *self.shared.state.write();
        self.shared.state.clear_urgency();

        // A large delete is unfinished. A commit now would record its entry as applied, although
        // some tombstones are missing. `Apply` requests a commit when the delete finishes.
        if published.machine.store().unfinished_delete().is_some() {
            return;
        }

        self.shared.state.rows_taken.notify_waiters();
        self.defragment.begin_if_ready(published.machine.store(), self.shared.state.sizes());
        let index = published.machine.consistent_index();
        if let Some(row) = self.shared.releases.take_change(published.machine.membership()) {
            published.overlay.extend(vec![row]);
        }

        // Even without new rows, a commit is needed to record a new applied index, or to give a
        // pending request in `captures` its copy of the state and its view of the database.
        let serves_captures = !self.captures.is_empty() && !published.machine.is_replaying();
        let is_unchanged = published.overlay.active().ops() == 0 && self.flushed == Some(index);
        if is_unchanged && !serves_captures {
            return;
        }

        // The index is committed with the rows, so that a restart applies no entry twice.
        published.overlay.extend(published.machine.meta_ops());
        let frozen = if serves_captures { published.machine.freeze() } else { None };
        let captured = frozen.map(|frozen| (frozen, std::mem::take(&mut self.captures)));
        let rows = published.overlay.begin_flush();

        // After a crash, the database must not contain an entry that the log lacks. `up_to`
        // enforces this rule: it panics unless the log is durable up to `index`.
        self.taken = Some(Taken { receipt: published.receipt.up_to(index), rows, captured });
    }

    /// Commits the rows that `take_rows` has prepared, if any.
    fn commit(&mut self, host: &dyn Host) -> Result<(), FatalError> {
        // `finish` also calls this when no rows were taken. `engine` is never `None` here: after a
        // failed replacement, `replacement` keeps both callers from committing.
        let (Some(taken), Some(engine)) = (self.taken.take(), &mut self.engine) else {
            return Ok(());
        };
        let shared = &self.shared;
        let Taken { receipt, rows, captured } = taken;

        // The state is not locked during the commit, so `Apply` and readers go on.
        let is_first = self.flushed.replace(receipt.index()).is_none();
        let mut parts = rows.to_parts(is_first);
        let began = shared.clock.now();
        engine.commit_parts(&mut parts).map_err(FatalError::during("commit database"))?;
        shared.stats.commits.observe(shared.clock.now() - began);

        // Readers look for a row in the overlay (the uncommitted rows in memory) and in the current
        // view of the database. So the new view is published before the overlay drops the committed
        // rows. Otherwise a reader would find those rows in neither place.
        shared.state.set_view(engine.view());
        {
            let published = &mut *shared.state.write();
            published.overlay.finish_flush();
            measure(shared, published, engine.sizes());
        }

        if shared.options.policies.compacts_before_quota {
            host.send(Message::Duties(ToDuties::CheckSpace));
        }
        if let Some((frozen, purposes)) = captured {
            let view = engine.view_for_copy();
            purposes.into_iter().for_each(|purpose| pass_on(purpose, &frozen, &view, host));
        }
        Ok(())
    }

    /// Plans what follows a commit, or an attempt that found nothing to commit.
    fn after_commit(&mut self) -> Next {
        let now = self.shared.clock.now();
        self.schedule.end(now);

        // A request in `captures` may be waiting for the log replay to end, and a defragmentation
        // may be waiting for a reader to release an old view of the database. No message reports
        // either event, so another attempt is scheduled.
        if !self.captures.is_empty() || self.defragment.is_pending() {
            self.schedule.plan(Urgency::Soon, now);
        }
        self.schedule.plan(self.shared.state.urgency(), now);

        let is_defragmenting = self.defragment.is_wanted();
        self.shared.stats.defragmenting.set(u64::from(is_defragmenting));
        let has_work = self.is_hurried || is_defragmenting || self.replacement != Replacement::None;
        if has_work { Next::Again } else { self.wait() }
    }

    fn wait(&self) -> Next {
        self.schedule.due().map_or(Next::Idle, Next::At)
    }

    fn move_pages(&mut self, host: &dyn Host) -> Result<(), EngineError> {
        // `engine` is missing only after a failed replacement, and `run` does not get here then.
        let Some(engine) = &mut self.engine else { return Ok(()) };
        let finished = self.defragment.move_pages(engine.as_mut())?;
        self.shared.state.set_view(engine.view());
        measure(&self.shared, &mut self.shared.state.write(), engine.sizes());
        self.shared.stats.defragmenting.set(u64::from(self.defragment.is_wanted()));

        if let Some((result, clients)) = finished {
            // The client may have disconnected, so the warning also goes to the server log.
            if result == Defragmented::WithoutErasing {
                tracing::warn!("{}", Defragmented::NOT_ERASED);
            }
            for client in clients {
                let _ = client.send(result);
            }
        }

        if self.shared.options.policies.compacts_before_quota {
            host.send(Message::Duties(ToDuties::CheckSpace));
        }
        Ok(())
    }

    fn replace(&mut self, index: LogIndex) -> Result<Arc<dyn View>, EngineError> {
        // The old engine locks the file, so it is closed first.
        self.engine = None;
        self.flushed = None;

        let FlushHandles { options, state, .. } = &self.shared;
        let received = self.snaps.db_snapshot_path(index);
        let passwords = state.read().machine.passwords();
        boot::replace_database(options, &received, &*state.view(), Some(&passwords))?;

        let engine = BoltEngine::open(options.disk.as_ref(), &options.paths.db(), options.no_sync)?;
        Ok(self.engine.insert(Box::new(engine)).view())
    }
}

impl Step for Flush {
    type Message = ToFlush;

    fn receive(&mut self, message: ToFlush) {
        // `Changed` only wakes this step, which then reads from the shared state how soon to
        // commit. All other messages ask for an immediate commit.
        self.is_hurried |= !matches!(message, ToFlush::Changed);
        match message {
            ToFlush::Hurry | ToFlush::Changed => {}
            ToFlush::Capture(purpose) => self.captures.push(purpose),
            ToFlush::Replace(index) => self.replacement = Replacement::Requested(index),
            ToFlush::Resume => self.replacement = Replacement::None,
            ToFlush::Defragment(client) => self.defragment.add_shrinking(client),
            ToFlush::Pack(client) => self.defragment.add_packing(client),
        }
    }

    fn run(&mut self, host: &dyn Host) -> Result<Next, FatalError> {
        // One run takes the rows, and the next run commits them.
        if self.taken.is_some() {
            self.commit(host)?;
            return Ok(self.after_commit());
        }

        if let Replacement::Requested(index) = self.replacement {
            self.replacement = Replacement::AwaitsState;
            let view = self.replace(index).map_err(FatalError::during("open received database"))?;
            host.send(Message::Apply(ToApply::Replaced(view)));
        }

        // Until `Apply` has installed the snapshot, a commit would put the old state into the new
        // file.
        if self.replacement == Replacement::AwaitsState {
            return Ok(Next::Idle);
        }

        let now = self.shared.clock.now();
        if self.defragment.is_due(self.schedule.has_paused(now)) {
            self.move_pages(host).map_err(FatalError::during("defragment database"))?;
            return Ok(Next::Again);
        }

        let is_hurried = std::mem::take(&mut self.is_hurried);
        let urgency = if is_hurried { Urgency::Now } else { self.shared.state.urgency() };
        self.schedule.plan(urgency, now);
        // If a commit is due, `begin` also clears the due time and records the commit's start.
        if !self.schedule.begin(now) {
            return Ok(self.wait());
        }

        self.take_rows();
        // `Apply` pauses when too many uncommitted rows are in the overlay. Taking the rows makes
        // room, so `Apply` can continue without waiting for the slow commit. It is notified every
        // time, because it may have paused just now, and its request for a commit may not have
        // arrived yet.
        if self.taken.is_some() {
            host.send(Message::Apply(ToApply::RoomMade));
        }

        self.defragment.plan_round();
        Ok(if self.taken.is_some() { Next::Again } else { self.after_commit() })
    }

    fn finish(&mut self, host: &dyn Host) -> Result<(), FatalError> {
        // A snapshot from the leader is being installed. The state in memory is still the old
        // state, and must not be committed to the received database. The next start finishes the
        // installation.
        if self.replacement != Replacement::None {
            return Ok(());
        }

        // First commit the rows that were already taken, then the rows applied since.
        self.commit(host)?;
        self.take_rows();
        self.commit(host)
    }
}

/// Publishes the current size of the database, for responses to clients and for the quota check.
fn measure(
    shared: &FlushHandles,
    Published { machine, overlay, .. }: &mut Published,
    sizes: Sizes,
) {
    shared.state.set_sizes(sizes);
    // A write that checks the quota adds the committed size and the uncommitted size. The
    // committed size is raised before `count_waiting` lowers the uncommitted size. In the other
    // order, the rows of this commit would briefly be missing from both.
    shared.quota.measure(sizes);
    shared.state.count_waiting(overlay);
    shared.changes.note();
    machine.set_storage_bytes(shared.quota.used_bytes());
}

fn pass_on(purpose: CaptureFor, frozen: &Frozen, view: &Arc<dyn View>, host: &dyn Host) {
    let frozen = || Box::new(frozen.clone());
    let view = Arc::clone(view);
    host.send(match purpose {
        CaptureFor::SnapFile => Message::Snapshots(ToSnapshots::Save(frozen())),
        CaptureFor::Follower => Message::Snapshots(ToSnapshots::ForFollower(frozen(), view)),
        CaptureFor::Compaction => Message::Compact(ToCompact::Continue),
        CaptureFor::Archive(step) => return drop(step.send((frozen(), view))),
        CaptureFor::Backup(client) => return drop(client.send(view)),
    });
}
