//! The only step that changes the replicated state.
//!
//! Applied rows wait in the overlay, in memory, until `Flush` commits them to the database. Entries
//! arrive with a receipt, which states how far the local log is durable.
//!
//! Invariants: jobs are done in order. While a job waits for another step, all later jobs wait too.

mod commits;
mod delete_events;
mod held_tree;
mod install;
mod large_delete;
mod results;
mod snapshot_trigger;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use std::vec;

use apply::{ConfDecision, Local, Settings};
use backend::View;
use consensus::Input;
use mvcc::{Event, NoHistory};
use proto::raftpb::{ConfState, Entry, EntryType, Snapshot};
use types::{LogIndex, Op, Revision};

use super::{FatalError, Next, Step};
use crate::host::{Host, Observed};
use crate::message::{
    ApplyJob, Generation, HistoryRows, Message, ToApply, ToArchive, ToCompact, ToFlush,
};
use crate::receipt::Receipt;
use crate::shared::history::OverlayHistory;
use crate::shared::state::Published;
use crate::steps::handles::ApplyHandles;
use crate::v2_watch::{V2Registration, V2Watchers};
use crate::waiters::ApplyEnd;
use large_delete::LargeDeletes;
use snapshot_trigger::SnapshotTrigger;

/// Once applying entries has held the state lock for this long, the lock is released before the
/// next entry. A single slow entry can hold it for longer.
const CHUNK_TIME: Duration = Duration::from_millis(1);
/// Maximum number of v2 watchers registered per acquisition of the state lock. Each registration
/// may search a thousand events.
const V2_REGISTRATIONS_MAX: usize = 64;

/// Applies entries, installs snapshots, deletes compacted rows, and serves v2 watchers.
pub struct Apply {
    shared: ApplyHandles,
    waiters: ApplyEnd,
    settings: Settings,
    /// Whether another etcd implementation created the data directory.
    is_adopted: bool,
    jobs: VecDeque<ApplyJob>,
    waiting: Option<Waiting>,
    large_deletes: Option<LargeDeletes>,
    /// The watch events that are not yet published, in the order of their revisions. They stay here
    /// for long only while a large delete with an earlier revision is unfinished.
    events: Vec<(Revision, Vec<Event>)>,
    /// The unpublished revisions of large deletes whose events were too many to keep.
    dropped_events: Vec<Revision>,
    snapshots: SnapshotTrigger,
    /// Set while a snapshot writes the v2 tree as JSON.
    held_tree: Option<held_tree::HeldTree>,
    /// Counts the installed snapshots. Each compaction job carries the count from when it was
    /// created, so that a job for a database that a snapshot has since replaced can be skipped.
    generation: Generation,
    v2_watchers: V2Watchers,
    /// The applied index when the `Raft` step was last woken to learn of it. Most reports of the
    /// applied index do not wake that step.
    reported: LogIndex,
    /// When the alarm for an exceeded quota was last proposed.
    alarm_proposed_at: Option<Instant>,
}

/// What the step waits for. The `Option` fields hold the response once it has arrived.
enum Waiting {
    /// Too many applied rows are in memory, so `Flush` must start committing them to the database.
    /// Or too many replaced v2 values are, so `Snapshots` must release its copy of the tree.
    Room,
    /// `Raft` must report the configuration that results from this entry.
    ConfState(Entry, Receipt, Box<ConfDecision>, Option<Box<ConfState>>),
    /// `Flush` must replace the database file with that of this snapshot.
    Database(Box<Snapshot>, Receipt, Option<Arc<dyn View>>),
}

impl Step for Apply {
    type Message = ToApply;

    fn receive(&mut self, message: ToApply) {
        match (message, &mut self.waiting) {
            (ToApply::Job(job), _) => self.jobs.push_back(job),
            (ToApply::V2Leave(id), _) => self.v2_watchers.leave(id),
            (ToApply::Resize(memory, value_bytes), _) => {
                self.shared.tuning.memory = *memory;
                self.v2_watchers.resize(&memory);
                self.settings.store =
                    memory.store_limits(value_bytes, self.settings.store.keys_at_once);
                self.shared.state.write().machine.set_store_limits(self.settings.store);
            }
            (ToApply::SnapshotSaved(index, bytes), _) => {
                self.snapshots.ended(index, bytes);
                self.shared.owes_snapshot.store(self.snapshots.is_demanded(), Ordering::Relaxed);
            }
            (ToApply::TreeHeld(index), _) => {
                let key_bytes = self.shared.state.read().machine.key_bytes();
                self.held_tree = Some(held_tree::HeldTree::new(index, key_bytes));
            }
            (ToApply::TreeReleased, _) => {
                self.held_tree = None;
                self.receive(ToApply::RoomMade);
            }
            (ToApply::RoomMade, Some(Waiting::Room)) => self.waiting = None,
            (ToApply::Replaced(view), Some(Waiting::Database(.., response))) => {
                *response = Some(view)
            }
            (ToApply::ConfState(index, state), Some(Waiting::ConfState(entry, .., response)))
                if index.0 == entry.index =>
            {
                *response = Some(state);
            }
            // This step is not waiting for the message, so it is ignored. For example, `Flush`
            // sends `RoomMade` at every commit.
            (ToApply::RoomMade | ToApply::Replaced(_) | ToApply::ConfState(..), _) => {}
        }
    }

    fn run(&mut self, host: &dyn Host) -> Result<Next, FatalError> {
        self.continue_delete(host);

        // A change of the cluster version demands a raft snapshot, which cannot begin while another
        // snapshot is being written. Snapshots normally begin after an entry is applied, but there
        // might be no further entry. So the demanded snapshot is retried on every run.
        if self.snapshots.is_demanded() {
            let applied = self.shared.state.read().machine.applied_index();
            self.begin_snapshot_if_due(applied, host);
        }

        // Jobs run in order, so no job starts while an earlier job waits for another step.
        match self.waiting.take() {
            None => self.next_job(host)?,
            Some(Waiting::ConfState(entry, receipt, decision, Some(conf_state))) => {
                self.finish_conf_change(&entry, receipt, *decision, &conf_state, host)?;
            }
            Some(Waiting::Database(snapshot, receipt, Some(view))) => {
                self.install(*snapshot, receipt, view, host)?
            }
            // The awaited message has not arrived. `Waiting::Room` always ends up here, because
            // `receive` ends that wait.
            Some(waiting) => self.waiting = Some(waiting),
        }

        let has_job = self.waiting.is_none() && !self.jobs.is_empty();
        Ok(match &self.large_deletes {
            // No job can run now, so the next work is the next step of a large delete.
            Some(delete) if !has_job || delete.blocks_jobs => Next::At(delete.step_at),
            // A job can run, whether or not a large delete is unfinished.
            _ if has_job => Next::Again,
            // There is no large delete, and the queue is empty or waits for another step.
            _ => Next::Idle,
        })
    }

    /// Writes the remaining tombstones of all large deletes. `Flush` commits nothing while a delete
    /// is unfinished, so it would otherwise skip its final commit before the member stops.
    fn finish(&mut self, host: &dyn Host) -> Result<(), FatalError> {
        self.finish_deletes(host);
        Ok(())
    }
}

impl From<apply::FatalError> for FatalError {
    fn from(error: apply::FatalError) -> Self {
        Self(format!("apply: {error}"))
    }
}

impl Apply {
    pub(super) fn new(
        shared: &ApplyHandles,
        waiters: ApplyEnd,
        host: &Arc<dyn Host>,
        settings: Settings,
        is_adopted: bool,
        snapshot_index: LogIndex,
    ) -> Self {
        let host = Arc::clone(host);
        let leave = Arc::new(move |id| host.send(Message::Apply(ToApply::V2Leave(id))));
        Self {
            shared: shared.clone(),
            waiters,
            settings,
            is_adopted,
            jobs: VecDeque::new(),
            waiting: None,
            large_deletes: None,
            events: Vec::new(),
            dropped_events: Vec::new(),
            snapshots: SnapshotTrigger::new(
                shared.options.snapshot_count,
                shared.tuning.memory.replayed_bytes(),
                snapshot_index,
            ),
            held_tree: None,
            generation: Generation::default(),
            v2_watchers: V2Watchers::new(leave, shared.closing.subscribe(), &shared.tuning.memory),
            reported: LogIndex(0),
            alarm_proposed_at: None,
        }
    }

    fn next_job(&mut self, host: &dyn Host) -> Result<(), FatalError> {
        // The call also stores its result in `blocks_jobs`, from which `run` decides when to run
        // again.
        if self.must_wait_for_delete() {
            return Ok(());
        }

        let Some(job) = self.jobs.pop_front() else { return Ok(()) };
        match job {
            // Applied rows stay in memory (in the *overlay*) until they are committed. If the
            // database is slower than apply, the overlay would grow without limit. So jobs that add
            // rows wait until `Flush` has started a commit of the pending rows.
            ApplyJob::Entries(..) | ApplyJob::CompactRows(..) if self.is_overlay_full() => {
                self.jobs.push_front(job);
                self.waiting = Some(Waiting::Room);
                host.send(Message::Flush(ToFlush::Hurry));
            }
            // This wait can take seconds, and delays all clients. So it begins only when a snapshot's
            // copy of the v2 tree endangers the member.
            ApplyJob::Entries(..) if self.is_held_tree_too_large() => {
                self.jobs.push_front(job);
                self.waiting = Some(Waiting::Room);
            }
            ApplyJob::Entries(entries, receipt) => self.entries(entries, receipt, host)?,
            ApplyJob::Install(snapshot, receipt) => self.begin_install(snapshot, receipt, host),
            // A snapshot has replaced the database since this job was made. The job may delete a
            // key's tombstone while the new database still has older puts of that key, which would
            // bring the key back after a restart. So the job is skipped, and `Compact` starts
            // again.
            ApplyJob::CompactRows(.., generation) | ApplyJob::CompactFinish(_, generation)
                if generation != self.generation =>
            {
                host.send(Message::Compact(ToCompact::Continue));
            }
            ApplyJob::CompactRows(rows, stamps, at, _) => {
                self.compact_rows(&rows, stamps, at);
                let at_once = false;
                self.ask_for_commit(at_once, host);
                host.send(Message::Compact(ToCompact::Continue));
            }
            ApplyJob::CompactFinish(at, _) => {
                self.compact_finish(at);
                host.send(Message::Compact(ToCompact::Continue));
            }
            ApplyJob::V2Watch(registrations) => self.register_v2(registrations),
        }
        Ok(())
    }

    fn is_held_tree_too_large(&self) -> bool {
        self.held_tree.as_ref().is_some_and(|held| held.exceeds(self.settings.store.total_bytes))
    }

    /// Applies one configuration change or one chunk of normal entries from the front of
    /// `entries`, and queues the rest again.
    fn entries(
        &mut self,
        mut entries: vec::IntoIter<Entry>,
        receipt: Receipt,
        host: &dyn Host,
    ) -> Result<(), FatalError> {
        let Some(first) = entries.as_slice().first() else { return Ok(()) };
        let taken = match first.entry_type {
            EntryType::Normal => {
                self.delete_blocking_keys(first, host);
                self.normal_chunk(entries.as_slice(), receipt, host)?
            }
            EntryType::ConfChange | EntryType::ConfChangeV2 => {
                self.begin_conf_change(first.clone(), receipt, host)?;
                1
            }
        };

        // The rest goes to the front of the queue, because entries must be applied in log order.
        if taken < entries.len() {
            entries.nth(taken - 1);
            self.jobs.push_front(ApplyJob::Entries(entries, receipt));
        }
        Ok(())
    }

    /// Applies entries up to the next configuration change in one acquisition of the state lock.
    /// Returns how many it has applied, at least one.
    fn normal_chunk(
        &mut self,
        entries: &[Entry],
        receipt: Receipt,
        host: &dyn Host,
    ) -> Result<usize, FatalError> {
        let shared = &self.shared;
        let entries = &entries[..entries.len().min(shared.tuning.apply_entries)];
        let mut done = Vec::with_capacity(entries.len());

        // The state machine and its uncommitted rows (`overlay`) change under one lock, so a reader
        // never sees an entry's effect in only one of the two.
        {
            let Published { machine, overlay, receipt: latest } = &mut *shared.state.write();
            *latest = receipt;
            let view = &shared.state.view();
            // Used only for the `ttl` shown in v2 events. It never affects the result of an entry.
            machine.observe_time(shared.clock.unix_ns());
            let v2_before = machine.v2().stats();

            let began = shared.clock.now();
            let mut started = began;
            for entry in entries {
                // Readers wait for the state lock, so no further entry is applied once the lock has
                // been held for `CHUNK_TIME`. The chunk also ends at a put whose key still needs a
                // tombstone from an unfinished large delete (`can_apply`). The first entry always
                // passes: it is a normal entry, and the caller has written the tombstones that the
                // entry needs.
                let is_late = started - began > CHUNK_TIME;
                if entry.entry_type != EntryType::Normal || is_late || !machine.can_apply(entry) {
                    break;
                }

                let mut applied = machine.apply(entry, &OverlayHistory { overlay, view })?;
                overlay.extend(std::mem::take(&mut applied.ops));

                // The clock is read once per entry: an entry's end time is the next entry's start
                // time.
                let ended = shared.clock.now();
                let took = ended - started;
                started = ended;
                self.warn_if_slow(entry, took);

                shared.leasing.applied(&applied.local);
                shared.logins.applied(machine, &applied.local);
                shared.quota.applied(&applied);
                shared.prefix_limits.applied(machine, entry, &applied, ended);
                shared.stats.applied(&applied, took);
                let rows = OverlayHistory { overlay, view };
                host.observe(Observed::Applied(entry, &applied, machine, &rows));
                done.push(applied);
            }

            shared.stats.v2.wrote(&v2_before, &machine.v2().stats());
            if let Some(changed_keys) = shared.changed_keys.get() {
                changed_keys.applied(&done, machine.store());
            }
            shared.summary.update(machine);
            self.feed_archive(&entries[..done.len()], &done, host);
        }

        let count = done.len();
        // After an election, raft accepts a configuration change only once it knows that the first
        // entry of the term is applied. So raft is told of that entry at once.
        let urgent = done.iter().any(|applied| applied.local.contains(&Local::FirstEntryOfTerm));
        self.pass_on_results(done, urgent, host);
        Ok(count)
    }

    /// Queues applied entries for the `Archive` step. Call it before unlocking the state. Otherwise
    /// `Archive` could see an entry as applied, but not find it in the queue yet.
    fn feed_archive(&self, entries: &[Entry], results: &[apply::Applied], host: &dyn Host) {
        // While a v2 key has a TTL, the leader proposes a SYNC entry twice a second. A SYNC that
        // expires no key does not count as a reason to write the archive soon. Otherwise an idle
        // cluster would write the archive as often as a busy cluster.
        let is_idle = |applied: &apply::Applied| {
            applied.kind == Some(apply::RequestKind::V2Sync) && applied.v2_events.is_empty()
        };
        if self.shared.archiving.queue.push(entries, || !results.iter().all(is_idle)) {
            host.send(Message::Archive(ToArchive::Wake));
        }
    }

    fn warn_if_slow(&self, entry: &Entry, took: Duration) {
        let expected_duration = self.shared.options.warning_apply_duration;
        if took > expected_duration {
            self.shared.stats.slow_applies.add(1);
            let index = entry.index;
            let size = entry.data.len();
            tracing::warn!(?took, ?expected_duration, index, size, "apply request took too long");
        }
    }

    /// Checks a configuration change, and asks raft for the configuration that results from it.
    fn begin_conf_change(
        &mut self,
        entry: Entry,
        receipt: Receipt,
        host: &dyn Host,
    ) -> Result<(), FatalError> {
        let decision = self.shared.state.read().machine.check_conf_change(&entry)?;

        let index = LogIndex(entry.index);
        let change = decision.change.clone();
        host.send(Input::ConfChangeApplied { index, change }.into());
        self.waiting = Some(Waiting::ConfState(entry, receipt, Box::new(decision), None));
        Ok(())
    }

    fn finish_conf_change(
        &mut self,
        entry: &Entry,
        receipt: Receipt,
        decision: ConfDecision,
        conf_state: &ConfState,
        host: &dyn Host,
    ) -> Result<(), FatalError> {
        let applied = {
            let Published { machine, overlay, receipt: latest } = &mut *self.shared.state.write();
            *latest = receipt;

            let v2_before = machine.v2().stats();
            let mut applied = machine.apply_conf_change(entry, decision, conf_state)?;
            self.shared.stats.v2.wrote(&v2_before, &machine.v2().stats());
            overlay.extend(std::mem::take(&mut applied.ops));

            self.shared.state.copy_flags(self.shared.local, machine);
            self.shared.summary.update(machine);
            host.observe(Observed::Applied(entry, &applied, machine, &NoHistory));
            self.feed_archive(std::slice::from_ref(entry), std::slice::from_ref(&applied), host);
            applied
        };

        // Raft accepts the next configuration change only when it knows that this one is applied.
        let urgent = true;
        self.pass_on_results(vec![applied], urgent, host);
        Ok(())
    }

    fn compact_rows(&self, rows: &HistoryRows, stamps: Vec<Op>, at: Revision) {
        let ApplyHandles { stats, clock, state, .. } = &self.shared;
        let Published { machine, overlay, .. } = &mut *state.write();
        let began = clock.now();

        let ops = machine.compact_step(rows, at);
        stats.compacted_rows.add(ops.len() as u64);
        overlay.extend(ops.into_iter().chain(stamps));
        self.shared.summary.update(machine);

        let pause = clock.now() - began;
        stats.index_pauses.observe(pause);
        stats.compaction_pauses.observe(pause);
    }

    fn compact_finish(&self, at: Revision) {
        let Published { machine, overlay, .. } = &mut *self.shared.state.write();
        overlay.extend(machine.compact_finish(at));
        self.shared.stats.compaction_last.set(self.shared.clock.since_epoch().as_secs());
    }

    fn register_v2(&mut self, registrations: Vec<V2Registration>) {
        self.shared.stats.v2.watch_requests.add(registrations.len() as u64);

        let mut registrations = registrations.into_iter().peekable();
        while registrations.peek().is_some() {
            let published = self.shared.state.read();
            let store = published.machine.v2();
            let oldest = published.machine.v2_events().first();
            // Only the simulation turns the cache off, which makes watchers read past events from
            // their rows.
            let is_cached = self.shared.tuning.caches_v2_events;
            let store = if is_cached { store } else { &store.clone().without_history() };

            for registration in registrations.by_ref().take(V2_REGISTRATIONS_MAX) {
                self.v2_watchers.serve(store, oldest, registration);
            }
        }
    }
}
