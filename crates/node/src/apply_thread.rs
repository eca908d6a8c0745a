//! The apply thread, the only thread that changes the replicated state.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Condvar, Mutex, PoisonError, mpsc};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use apply::{Applied, Fault, Local, Machine, Settings, SnapshotBase};
use backend::{Overlay, View};
use consensus::Input;
use proto::raftpb::{ConfState, Entry, EntryType, Snapshot};
use transport::Transport;
use types::{LogIndex, NodeId, RequestId, Term, limits, with_causes};
use v2store::WatcherId;
use wal::snap::SnapStore;

use crate::boot;
use crate::checkpoint::Checkpoints;
use crate::compactor::Compactor;
use crate::flusher::ReplaceRequest;
use crate::mailbox::Mailbox;
use crate::profile::{self, Stage};
use crate::removal::{self, Step};
use crate::shared::{OverlayHistory, Published, Shared, StopReason, ViewSource};
use crate::v2_watch::{V2Registration, V2Watchers};
use crate::waiters::Outcome;

/// Longest time for which the write lock on the replicated state is held to apply entries.
const CHUNK_TIME: Duration = Duration::from_millis(1);
/// Limit for the v2 watches that are registered while holding the lock on the replicated state
/// once. Each registration may search a thousand events.
const V2_REGISTRATIONS_MAX: usize = 64;

/// A job for the apply thread.
pub(crate) enum ApplyJob {
    /// Apply committed raft entries.
    Entries(Vec<Entry>),
    /// Install a received snapshot. Its file and its record in the log are already durable.
    Install(Snapshot),
    /// Delete those of `rows` that the compaction at revision `at` removes. The compactor has read
    /// `rows` from the database without deciding which of them must stay.
    CompactRows {
        rows: Vec<(types::RevKey, bool, bytes::Bytes)>,
        at: i64,
        done: mpsc::SyncSender<()>,
    },
    /// Register these watchers of the v2 tree.
    V2Watch(Vec<V2Registration>),
    /// Remove the v2 watcher with this ID, because its connection has closed.
    V2Leave(WatcherId),
    /// The compactor has passed on all rows for the compaction at revision `at`. Record that this
    /// compaction is finished, and signal `done`.
    CompactFinish { at: i64, done: mpsc::SyncSender<()> },
    /// Stop the apply thread.
    Stop,
}

/// The job queue of the apply thread. To apply a configuration change, the thread waits for raft to
/// return the resulting configuration, which also arrives through this queue.
pub(crate) struct ApplyQueue {
    jobs: Mailbox<VecDeque<ApplyJob>>,
    conf_states: Mutex<Option<(LogIndex, ConfState)>>,
    conf_bell: Condvar,
}

impl ApplyQueue {
    pub(crate) fn new() -> Self {
        Self { jobs: Mailbox::default(), conf_states: Mutex::default(), conf_bell: Condvar::new() }
    }

    pub(crate) fn push(&self, job: ApplyJob) {
        self.jobs.put(|jobs| jobs.push_back(job));
    }

    pub(crate) fn install(&self, snapshot: Snapshot) {
        self.push(ApplyJob::Install(snapshot));
    }

    /// Delivers the configuration that raft has computed for the configuration change at `index`.
    pub(crate) fn conf_state(&self, index: LogIndex, conf_state: ConfState) {
        let mut slot = self.conf_states.lock().unwrap_or_else(PoisonError::into_inner);
        *slot = Some((index, conf_state));
        self.conf_bell.notify_one();
    }

    fn take(&self) -> ApplyJob {
        self.jobs.wait(None, |jobs, _| jobs.pop_front())
    }

    /// Waits until raft returns the configuration that results from the change at `index`. Returns
    /// `None` when the member stops.
    fn wait_conf_state(&self, index: LogIndex, shared: &Shared) -> Option<ConfState> {
        let mut slot = self.conf_states.lock().unwrap_or_else(PoisonError::into_inner);
        loop {
            match slot.take() {
                Some((answered, conf_state)) if answered == index => return Some(conf_state),
                _ if shared.stop_reason().is_some() => return None,
                _ => {}
            }
            let limit = Duration::from_millis(100);
            slot = match self.conf_bell.wait_timeout(slot, limit) {
                Ok((slot, _)) => slot,
                Err(poisoned) => poisoned.into_inner().0,
            };
        }
    }
}

/// Why the apply thread cannot continue.
#[derive(Debug, thiserror::Error)]
enum ApplyError {
    #[error(transparent)]
    Fault(#[from] Fault),
    #[error("install snapshot: {0}")]
    Install(String),
}

/// The state of the apply thread.
pub(crate) struct ApplyThread {
    pub(crate) shared: Arc<Shared>,
    pub(crate) queue: Arc<ApplyQueue>,
    pub(crate) transport: Transport,
    pub(crate) snaps: SnapStore,
    pub(crate) settings: Settings,
    pub(crate) checkpoints: Checkpoints,
    pub(crate) compactor: Compactor,
    pub(crate) v2_watchers: V2Watchers,
    /// If applying one entry takes longer than this, a warning is logged.
    pub(crate) slow: Duration,
    pub(crate) propose_alarm: Box<dyn Fn() + Send>,
    pub(crate) election_timeout: Duration,
    /// Whether another etcd implementation created the data directory.
    pub(crate) is_adopted: bool,
    /// The last applied index for which the raft thread was woken.
    pub(crate) reported: LogIndex,
}

impl ApplyThread {
    /// Executes jobs until the member stops.
    pub(crate) fn run(mut self) {
        loop {
            let result = match self.queue.take() {
                ApplyJob::Entries(entries) => self.entries(entries),
                ApplyJob::Install(snapshot) => {
                    self.shared.counters.snapshot_installs.set(1);
                    let installed = self.install(&snapshot);
                    self.shared.counters.snapshot_installs.set(0);
                    installed
                }
                ApplyJob::CompactRows { rows, at, done } => {
                    self.compact_rows(&rows, at);
                    let _ = done.send(());
                    Ok(())
                }
                ApplyJob::V2Watch(orders) => {
                    self.shared.counters.v2.watch_requests.add(orders.len() as u64);
                    let mut orders = orders.into_iter().peekable();
                    while orders.peek().is_some() {
                        let published = self.shared.read();
                        for order in orders.by_ref().take(V2_REGISTRATIONS_MAX) {
                            self.v2_watchers.serve(&published.machine, order);
                        }
                    }
                    Ok(())
                }
                ApplyJob::V2Leave(id) => {
                    self.v2_watchers.leave(id);
                    Ok(())
                }
                ApplyJob::CompactFinish { at, done } => {
                    let published = &mut *self.shared.write();
                    published.overlay.extend(published.machine.compact_finish(at));
                    self.shared.counters.compaction_last.set(unix_seconds());
                    let _ = done.send(());
                    Ok(())
                }
                ApplyJob::Stop => return,
            };
            if let Err(fault) = result {
                self.shared.stop_for(StopReason::Fault(format!("apply: {fault}")));
                return;
            }
            if self.shared.stop_reason().is_some() {
                return;
            }
        }
    }

    fn entries(&mut self, entries: Vec<Entry>) -> Result<(), ApplyError> {
        profile::mark(Stage::Applying);
        let mut rest = entries.as_slice();
        while let Some(first) = rest.first() {
            let taken = match first.entry_type {
                EntryType::Normal => self.normal_chunk(rest)?,
                EntryType::ConfChange | EntryType::ConfChangeV2 => {
                    if !self.conf_change(first)? {
                        return Ok(());
                    }
                    1
                }
            };
            rest = &rest[taken..];
        }
        Ok(())
    }

    /// Applies normal entries (not configuration changes) while holding the write lock on the
    /// replicated state once. Returns how many it has applied.
    fn normal_chunk(&mut self, entries: &[Entry]) -> Result<usize, ApplyError> {
        self.shared.wait_for_space(overlay_full);
        let mut done = Vec::with_capacity(entries.len().min(limits::APPLY_CHUNK_ENTRIES));
        {
            let published = &mut *self.shared.write();
            // Take the view of the database only after locking the overlay (the changes not yet
            // committed to disk). Otherwise, rows committed in between would be missing in both.
            let view = self.shared.view();
            published.machine.observe_time(unix_ns());
            let v2_before = published.machine.v2().stats();
            let began = Instant::now();
            let mut started = began;
            for entry in entries.iter().take(limits::APPLY_CHUNK_ENTRIES) {
                if entry.entry_type != EntryType::Normal || started - began > CHUNK_TIME {
                    break;
                }
                let applied = apply_one(published, entry, &view)?;
                // The clock is read only once per entry: the end of one entry is the start of the
                // next.
                let ended = Instant::now();
                let took = ended - started;
                started = ended;
                self.watch_time(entry, took);
                self.shared.leasing.applied(&self.shared.raft, &applied.local);
                self.shared.logins.applied(published.machine.auth(), &applied.local);
                self.shared.counters.applied(&applied, took);
                done.push(applied);
            }
            self.shared.counters.v2.wrote(&v2_before, &published.machine.v2().stats());
        }
        let count = done.len();
        // After an election, raft accepts a configuration change only once the first entry of the
        // term is applied.
        let begins_term = |applied: &Applied| applied.local.contains(&Local::FirstEntryOfTerm);
        let urgent = done.iter().any(begins_term);
        self.settle(done, urgent);
        Ok(count)
    }

    /// Logs etcd's warning about a slow request if applying the entry took too long.
    fn watch_time(&self, entry: &Entry, took: Duration) {
        if took > self.slow {
            self.shared.counters.slow_applies.add(1);
            let expected_duration = self.slow;
            let (index, size) = (entry.index, entry.data.len());
            tracing::warn!(?took, ?expected_duration, index, size, "apply request took too long");
        }
    }

    /// Applies a configuration change in two steps: the state machine checks the change, and after
    /// raft has returned the resulting configuration, the state machine applies it. Returns `false`
    /// if the member stopped in between.
    fn conf_change(&mut self, entry: &Entry) -> Result<bool, ApplyError> {
        let decision = self.shared.read().machine.check_conf_change(entry)?;
        let index = LogIndex(entry.index);
        let change = decision.change.clone();
        self.shared.inbox.control(Input::ConfChangeApplied { index, change });
        let Some(conf_state) = self.queue.wait_conf_state(index, &self.shared) else {
            return Ok(false);
        };
        let applied = {
            let published = &mut *self.shared.write();
            let v2_before = published.machine.v2().stats();
            let mut applied = published.machine.apply_conf_change(entry, decision, &conf_state)?;
            self.shared.counters.v2.wrote(&v2_before, &published.machine.v2().stats());
            published.overlay.extend(std::mem::take(&mut applied.ops));
            applied
        };
        self.shared.membership_changed();
        // Raft accepts the next configuration change only after it has been told that this one is
        // applied.
        self.settle(vec![applied], true);
        Ok(true)
    }

    /// Does everything that follows after entries were applied and the lock on the replicated state
    /// was released: actions of this member, replies to clients, and the report of the applied
    /// index to raft. If `urgent`, the report wakes the raft thread.
    fn settle(&mut self, applied: Vec<Applied>, urgent: bool) {
        let Some(last) = applied.last().map(|applied| (applied.index, applied.term)) else {
            return;
        };
        self.shared.applied.store(last.0.0, Ordering::Release);
        let mut outcomes = Vec::with_capacity(applied.len());
        let is_removed = applied.iter().any(|one| one.local.contains(&Local::SelfRemoved));
        for one in applied {
            self.settle_one(one, &mut outcomes);
        }
        profile::mark(Stage::Applied);
        self.shared.waiters.applied(last.0, outcomes);
        if is_removed {
            removal::take_step(&self.shared, Step::Applied);
        }
        self.report(last.0, urgent);
        if overlay_due(&self.shared.read().overlay) {
            self.shared.flush_signals(|signals| signals.hurry = true);
        }
        self.checkpoints.consider(last.0);
    }

    /// Reports the applied index to raft. The raft thread is woken only if the report is urgent, or
    /// if half of the entries that may be committed but not applied have been applied since it was
    /// last woken. Otherwise it reads the report when it next wakes up.
    fn report(&mut self, index: LogIndex, urgent: bool) {
        let urgent =
            urgent || index.0.saturating_sub(self.reported.0) >= limits::APPLIED_LAG_MAX / 2;
        if urgent {
            self.reported = index;
        }
        self.shared.inbox.applied(index, urgent);
    }

    fn settle_one(&mut self, applied: Applied, outcomes: &mut Vec<(RequestId, Outcome)>) {
        if applied.local.contains(&Local::FirstEntryOfTerm) {
            // The first entry of a term makes earlier proposals fail if they have no outcome yet.
            // So the outcomes known so far are delivered first.
            self.shared.waiters.settle(std::mem::take(outcomes));
        }
        for local in applied.local {
            self.local(local, applied.term);
        }
        if applied.v2_events.iter().any(|event| &*event.node.key == v2auth::paths::ENABLED) {
            // Update the flag for v2 auth before replying. The client may rely on auth checks as
            // soon as it has the reply.
            self.shared.v2_auth_changed();
        }
        self.v2_watchers.notify(applied.v2_events.into_iter().zip(&applied.v2_removed));
        if !applied.events.is_empty() {
            self.shared.watch.publish(applied.revision, applied.events);
        }
        if applied.request_id.0 == 0 {
            return;
        }
        if let Some(reply) = applied.reply {
            let Applied { request_id, revision, term, .. } = applied;
            outcomes.push((request_id, Outcome { reply: Ok(reply), revision, term }));
        }
    }

    fn local(&mut self, local: Local, term: Term) {
        match local {
            Local::MemberAdded(member) => {
                if member.id != self.shared.local {
                    self.transport.add_peer(member.id, &member.peer_urls);
                }
            }
            Local::MemberUpdated(member) => {
                if member.id != self.shared.local {
                    self.transport.update_peer(member.id, &member.peer_urls);
                }
            }
            Local::MemberRemoved(id) => {
                if id != self.shared.local {
                    self.shared.waiters.member_removed(id);
                    self.transport.remove_peer(id);
                }
            }
            // The removal of this member is handled later, after the client that requested it has
            // received the reply.
            Local::SelfRemoved => {}
            Local::ProposeNoSpaceAlarm => (self.propose_alarm)(),
            Local::CompactionScheduled(revision) => self.compactor.schedule(revision),
            Local::FirstEntryOfTerm => self.term_began(term),
            // Deadlines and tokens were already updated while the replicated state was locked.
            Local::LeaseGranted { .. } | Local::LeaseRevoked(_) | Local::LoggedIn { .. } => {}
            Local::AuthChanged { .. } => {
                let enabled = self.shared.read().machine.auth().is_enabled();
                tracing::info!(enabled, "updated users, roles or the auth setting");
            }
            Local::ClusterVersionSet(version) => {
                tracing::info!(%version, "updated cluster version");
            }
            Local::AlarmsChanged => tracing::warn!("the set of alarms changed"),
        }
    }

    /// Handles the first applied entry of a term. Until this entry is applied, a leader lets no
    /// lease expire, because its lease table may lack changes that earlier leaders acknowledged.
    fn term_began(&self, term: Term) {
        self.shared.waiters.term_began(term);
        self.shared.sole_member.term_begun(term);
        let published = self.shared.read();
        let table = published.machine.leases();
        // An earlier leader may have been replaced before the election timeout (decision 0025). It
        // still renews leases until it notices that, so all leases are extended.
        let extend = 2 * self.election_timeout;
        self.shared.leasing.promote(&self.shared.raft, term, table, extend);
    }

    fn compact_rows(&mut self, rows: &[(types::RevKey, bool, bytes::Bytes)], at: i64) {
        self.shared.wait_for_space(overlay_full);
        let counters = &self.shared.counters;
        let published = &mut *self.shared.write();
        let began = Instant::now();
        let ops = published.machine.compact_step(rows, at);
        counters.compacted_rows.add(ops.len() as u64);
        published.overlay.extend(ops);
        let pause = began.elapsed();
        counters.index_pauses.observe(pause);
        counters.compaction_pauses.observe(pause);
    }

    /// Replaces the whole state with a received snapshot. The `.snap` file of the snapshot and its
    /// record in the log are durable. So if the process crashes here, the next start finishes the
    /// installation (disk-formats.md 4, point 4).
    fn install(&mut self, snapshot: &Snapshot) -> Result<(), ApplyError> {
        let meta = snapshot.metadata.clone();
        tracing::info!(index = meta.index, term = meta.term, "installing snapshot");
        let (reply, view) = mpsc::sync_channel(1);
        let (resume, resumed) = mpsc::sync_channel(1);
        let received = self.snaps.db_snapshot_path(meta.index);
        let order = ReplaceRequest { received, reply, resumed };
        self.shared.flush_signals(|signals| signals.replace = Some(order));
        let view: Arc<dyn View> = match self.shared.recv_or_stop(&view) {
            Some(Ok(view)) => view,
            Some(Err(error)) => {
                return Err(ApplyError::Install(format!(
                    "open received database: {}",
                    with_causes(&error)
                )));
            }
            None => return Err(ApplyError::Install("flusher has stopped".to_owned())),
        };
        let v2 = v2store::Store::from_json(&snapshot.data)
            .map_err(|error| ApplyError::Install(format!("v2 tree of snapshot: {error}")))?;
        let base = SnapshotBase {
            index: LogIndex(meta.index),
            term: Term(meta.term),
            v2: Some(v2),
            conf_state: meta.conf_state.clone(),
        };
        let source = ViewSource { view: view.as_ref(), threads: 1 };
        let (machine, restored) = Machine::restore(&source, self.settings.clone(), base)?;
        let mut overlay = Overlay::new();
        overlay.extend(restored.ops);
        // The row that says whether another implementation created the data directory must describe
        // the directory of this member, not that of the snapshot's sender.
        overlay.extend([boot::adoption_op(self.is_adopted)]);
        let peers = machine.membership().members.values();
        let peers = peers
            .filter(|member| member.id != self.shared.local && member.id != NodeId(0))
            .map(|member| (member.id, member.peer_urls.clone()))
            .collect();
        let revision = machine.store().current_revision();
        let before = {
            let mut published = self.shared.write();
            self.shared.set_view(view, self.shared.sizes());
            self.shared.note_v2_auth(&machine);
            self.shared.logins.reset(machine.auth());
            std::mem::replace(&mut *published, Published { machine, overlay })
        };
        {
            let published = self.shared.read();
            let states = (before.machine.v2(), published.machine.v2());
            let view = self.shared.view();
            self.v2_watchers.jumped(states, &published.overlay, view).map_err(Fault::from)?;
        }
        drop(before);
        self.shared.membership_changed();
        self.shared.watch.skip_to(revision);
        self.checkpoints.installed(LogIndex(meta.index));
        let _ = resume.send(());
        if let Some(revision) = restored.resume_compaction {
            // The member that sent the snapshot had not finished the compaction at this revision.
            self.compactor.schedule(revision);
        }
        self.transport.set_peers(&peers);
        self.shared.applied.store(meta.index, Ordering::Release);
        self.reported = LogIndex(meta.index);
        self.shared.waiters.applied(self.reported, Vec::new());
        self.shared.waiters.overtaken();
        self.shared.inbox.control(Input::SnapshotInstalled(meta.clone()));
        Ok(())
    }
}

/// Wall-clock time, used only for the `ttl` shown in v2 events. It never affects the result of an
/// entry.
fn unix_ns() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_nanos()).unwrap_or(i64::MAX)
}

fn unix_seconds() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

fn apply_one(
    published: &mut Published,
    entry: &Entry,
    view: &Arc<dyn View>,
) -> Result<Applied, Fault> {
    let Published { machine, overlay } = published;
    let mut applied = machine.apply(entry, &OverlayHistory { overlay, view })?;
    overlay.extend(std::mem::take(&mut applied.ops));
    Ok(applied)
}

/// Whether so many changes wait to be committed to the database that the apply thread must wait for
/// the flusher thread. Nothing else slows down apply when the flusher falls behind.
fn overlay_full(overlay: &Overlay) -> bool {
    let active = overlay.active();
    active.ops() > 2 * limits::OVERLAY_OPS_MAX || active.bytes() > 2 * limits::OVERLAY_BYTES_MAX
}

fn overlay_due(overlay: &Overlay) -> bool {
    let active = overlay.active();
    active.ops() >= limits::OVERLAY_OPS_MAX || active.bytes() >= limits::OVERLAY_BYTES_MAX
}
