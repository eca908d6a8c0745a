//! The step that owns the consensus core. It waits neither for the disk nor for apply.

mod history_filter;
mod lease_keeper;
mod log_keeper;
mod marker;
mod release_filter;
mod slow_disk;
mod ticker;

use std::sync::Arc;
use std::time::{Duration, Instant};

use backend::View;
use consensus::{Driver, Effect, Input, RejectReason, Role};
use proto::raftpb;
use types::{EtcdError, LogIndex, NodeId};
use wal::WalSnapshot;

use super::{FatalError, Next, Step};
use crate::boot::lost_log::{self, Divergence};
use crate::history_mark::LogMark;
use crate::host::{Host, Observed};
use crate::message::{
    ApplyJob, CaptureFor, LogWrite, Message, ToApply, ToArchive, ToDuties, ToLog, ToPeers, ToRaft,
};
use crate::receipt::Receipt;
use crate::shared::raft_state::RaftView;
use crate::steps::handles::RaftHandles;
use crate::waiters::RaftEnd;
use history_filter::{HistoryFilter, Verdict};
use lease_keeper::LeaseKeeper;
use log_keeper::{LogKeeper, Retention};
use marker::Marker;
use release_filter::{ReleaseFilter, drop_forwarded_v2_writes};
use slow_disk::SlowLog;
use ticker::Ticker;

/// After a leader change, proposals that went to the former leader may still be applied. Their
/// clients are told that the outcome is unknown only after this many election timeouts. They may be
/// told earlier if the former leader has exited or was removed.
const SETTLE_TIMEOUTS: u32 = 3;

/// Passes inputs and ticks to the consensus core, and executes its effects.
pub struct Raft {
    shared: RaftHandles,
    waiters: RaftEnd,
    driver: Driver,
    /// The latest proof from `Log` of how far the log is durable. It is passed to `Apply` with the
    /// committed entries.
    receipt: Receipt,
    election_timeout: Duration,
    ticker: Ticker,
    /// This step sleeps through ticks in which raft has nothing to do, and delivers them late. The
    /// flag says whether `wake` has delivered those ticks since the step last went to sleep.
    is_awake: bool,
    /// Since when raft's commit index has been higher than the commit index stored in the log. A
    /// new commit index is not written at once, because the next write of entries will include it
    /// anyway.
    unrecorded_since: Option<Instant>,
    /// The record that announces a new local snapshot in the log. Startup ignores a record above
    /// the log's commit index, so the record waits here until the commit index has been sent to
    /// `Log`.
    snapshot_record: Option<WalSnapshot>,
    /// The snapshot that was prepared for a follower and given to raft since the last run, kept in
    /// case raft decides to send it. The parts are its index, its database, and the positions where
    /// the log has skipped terms, which identify the cluster's history.
    offered: Option<(LogIndex, Arc<dyn View>, types::TermJumps)>,
    /// When the leader last changed or was lost. `SETTLE_TIMEOUTS` election timeouts later, the
    /// proposals that were probably lost in the change are failed, and this field is cleared.
    leader_changed_at: Option<Instant>,
    /// The leader of another history, because of which this member must stop.
    rival: Option<NodeId>,
    /// `None` unless this member leads.
    lease_keeper: Option<LeaseKeeper>,
    log_keeper: LogKeeper,
    release_filter: ReleaseFilter,
    history_filter: HistoryFilter,
    marker: Marker,
    slow_log: SlowLog,
}

impl Step for Raft {
    type Message = ToRaft;

    fn receive(&mut self, message: ToRaft) {
        // Ticks are deferred while this step sleeps, and the consensus core must receive the
        // deferred ticks before any other input.
        if !self.is_awake {
            self.wake(self.shared.clock.now());
        }

        let clock = &self.shared.clock;
        let mut input = match message {
            ToRaft::Input(input) => input,
            ToRaft::Persisted(number, receipt) => {
                let now = clock.now();
                self.receipt = receipt;
                self.slow_log.ended(number, now);
                self.waiters.write_ended(number, now);
                Input::Persisted(number)
            }
            ToRaft::Applied { index, .. } => {
                self.shared.raft.leases.applied(index);
                Input::Applied(index)
            }
            ToRaft::Snapshot(snapshot, view, jumps) => {
                self.log_keeper.made(clock.now());
                self.offered = Some((LogIndex(snapshot.metadata.index), view, jumps));
                Input::SnapshotReady(snapshot)
            }
            ToRaft::SnapshotRecord(record) => {
                // Startup ignores a snapshot record above the commit index in the log. So the
                // commit index is written first, and `run` sends the record after that write.
                self.log_keeper.saved(LogIndex(record.index), self.driver.log_bytes());
                self.snapshot_record = Some(*record);
                Input::RecordCommit
            }
            ToRaft::Resize(limits) => return self.driver.set_limits(limits),
            ToRaft::ClearCheckpoints => {
                return self.lease_keeper.iter_mut().for_each(LeaseKeeper::want_batch);
            }
        };

        if let Input::Message(message) = &input {
            match self.check_history(message) {
                Verdict::Accept => {}
                Verdict::Ignore => return,
                Verdict::Transfer(to) => return self.driver.step(Input::TransferLeader(to)),
                Verdict::Stop => {
                    self.rival = Some(NodeId(message.from));
                    return;
                }
            }
        }

        // A peer's message is ignored if its sender is unknown (see `is_stranger`), or if it
        // forwards only v2 writes while some member cannot apply them. If the message also has
        // other entries, `drop_forwarded_v2_writes` removes the v2 writes, and the rest goes on.
        if let Input::Message(message) = &mut input
            && (self.is_stranger(NodeId(message.from))
                || !drop_forwarded_v2_writes(&self.shared, message))
        {
            return;
        }

        match &input {
            Input::Propose(proposals) => {
                self.waiters.taken(proposals.iter().map(|(id, _)| *id));
            }
            Input::ProposeConfChange(id, _) => self.waiters.taken(std::iter::once(*id)),
            Input::PeerExited(id) => self.waiters.process_ended(*id),
            Input::SnapshotSent { to, .. } => self.log_keeper.sent(*to, self.shared.clock.now()),
            // A follower may still need the entries that this input would drop. So the request is
            // only recorded here, and `truncate_log` carries it out when the time is right.
            Input::Compact(index) => return self.log_keeper.put_off(*index),
            _ => {}
        }

        self.marker.mark_proposal(&self.shared, &mut input);
        self.driver.step(input);
    }

    fn run(&mut self, host: &dyn Host) -> Result<Next, FatalError> {
        if let Some(leader) = self.rival {
            return Err(self.diverged(Divergence::OtherHistory { leader }));
        }

        let now = self.shared.clock.now();
        self.wake(now);
        self.truncate_log(now);
        self.tick_until(now);

        self.work(host)?;
        self.keep_leases(now, host)?;
        self.record_commit_if_due(now, host)?;

        // Startup ignores a snapshot record above the commit index in the log. `work` has just
        // passed the commit index to `Log`, so the snapshot's record can be written next.
        if let Some(record) = self.snapshot_record.take() {
            host.send(Message::Log(ToLog::SnapshotRecord(record)));
        }

        // An entry was withheld from a follower, because the follower runs a release that cannot
        // apply it. Truncating the log up to that entry makes raft send a snapshot instead.
        if let Some(index) = self.release_filter.take_withheld() {
            self.driver.step(Input::Compact(index));
        }

        // If the snapshot is being sent, the transfer holds its own reference to the database.
        self.offered = None;

        self.shared.raft.set_status(&self.driver);
        Ok(Next::At(self.sleep()))
    }

    /// The `Log` step must run after this, to write the last commit index.
    fn finish(&mut self, host: &dyn Host) -> Result<(), FatalError> {
        self.driver.step(Input::RecordCommit);
        let result = self.work(host);
        // A stopped member must no longer act as the leader of a single-member cluster. The index
        // argument is unused when the term is `None`.
        self.shared.raft.sole_member.set_sole_term(None, LogIndex(0));
        result
    }
}

impl Raft {
    /// Whether messages from `from` must be ignored because this member does not know the sender.
    ///
    /// With `--initial-cluster-state=auto`, an unknown sender may have continued from a different
    /// state of the cluster, so that its log has diverged from this member's log. Its messages
    /// could overwrite this member's log before the divergence is reported.
    ///
    /// The messages are ignored only if this member is a voter, its log has everything that it may
    /// have acknowledged before its start, and it knows a leader other than the sender.
    fn is_stranger(&self, from: NodeId) -> bool {
        let checks_sender = self.shared.options.policies.is_automatic
            && self.shared.raft.view().leader.is_some_and(|leader| leader != from)
            && self.driver.has_complete_log();
        if !checks_sender {
            return false;
        }

        let membership = self.shared.summary.membership();
        let is_known = membership.members.contains_key(&from) || membership.removed.contains(&from);
        !is_known && membership.voters().any(|voter| voter.id == self.shared.local)
    }

    fn check_history(&mut self, message: &raftpb::Message) -> Verdict {
        let Self { shared, driver, marker, history_filter, .. } = self;
        let membership = shared.summary.membership();
        let own = marker.claim(shared.local, NodeId(message.from), &membership);

        let verdict = history_filter.check(shared, driver, &membership, own, message);
        if verdict == Verdict::Accept {
            marker.note_peer(message, &membership);
        }
        verdict
    }

    /// Returns the error that stops a member whose data the leader lacks. The member's files may
    /// hold the only copy, so they are left unchanged.
    fn diverged(&self, divergence: Divergence) -> FatalError {
        let RaftHandles { raft, options, summary, local, .. } = &self.shared;
        raft.set_diverged();
        FatalError(divergence.explain(options, &summary.membership(), *local))
    }

    pub(super) fn new(
        shared: &RaftHandles,
        waiters: RaftEnd,
        mut driver: Driver,
        log_mark: LogMark,
        receipt: Receipt,
    ) -> Self {
        let now = shared.clock.now();
        let tick = shared.options.timing.tick;
        driver.set_limits(shared.tuning.memory.raft);

        let retention = Retention {
            catch_up: shared.tuning.follower_catch_up,
            entries: shared.options.snapshot_count,
            bytes: shared.tuning.memory.raft.log_bytes,
        };
        let log_keeper = LogKeeper::new(retention, driver.status().applied);

        Self {
            shared: shared.clone(),
            waiters,
            driver,
            receipt,
            election_timeout: shared.options.timing.election_timeout(),
            ticker: Ticker::new(now, tick),
            is_awake: false,
            unrecorded_since: None,
            snapshot_record: None,
            offered: None,
            leader_changed_at: None,
            rival: None,
            lease_keeper: None,
            log_keeper,
            release_filter: ReleaseFilter::default(),
            history_filter: HistoryFilter::new(now),
            marker: Marker::new(log_mark),
            slow_log: SlowLog::new(shared.options.timing.election_timeout(), now),
        }
    }

    /// Returns the consensus core.
    #[must_use]
    pub fn driver(&self) -> &Driver {
        &self.driver
    }

    /// Executes the effects that raft has produced from its inputs.
    fn work(&mut self, host: &dyn Host) -> Result<(), FatalError> {
        let mut effects = self.driver.drain();
        effects.extend(self.history_filter.replies(self.shared.local));
        self.marker.outgoing(&self.shared, self.driver.committed(), &mut effects);

        // The only member of a cluster knows that its state is current without asking a quorum.
        // With a second member, that is no longer true. So `sole_member` is updated before the
        // effects run, because an effect may tell a second member that it belongs to the cluster.
        let sole_term = if self.driver.has_peers() { None } else { self.driver.sole_term() };
        self.shared.raft.sole_member.set_sole_term(sole_term, self.driver.committed());

        // Once a follower learns the commit index, it may apply a lease grant and confirm it to a
        // client. If that client then asks this leader about the lease, the request must wait until
        // the grant is applied here. So the commit index is published before any message is sent.
        self.shared.raft.set_committed(self.driver.committed());

        self.execute(effects, host)
    }

    fn truncate_log(&mut self, now: Instant) {
        // A follower that lacks the entry at `index` would need a snapshot after a truncation up to
        // `index`. Estimate the size of that snapshot, or 0 if no follower lacks the entry.
        let snapshot_bytes = |index| {
            let is_lacked =
                self.driver.status().progress.iter().any(|(_, progress)| progress.matched < index);
            if is_lacked { self.shared.quota.used_bytes() } else { 0 }
        };

        if let Some(index) = self.log_keeper.due(now, self.driver.log_bytes(), snapshot_bytes) {
            self.driver.step(Input::Compact(index));
        }
    }

    fn keep_leases(&mut self, now: Instant, host: &dyn Host) -> Result<(), FatalError> {
        let Some(keeper) = &mut self.lease_keeper else { return Ok(()) };
        let Some(proposal) = keeper.run(&self.shared, &self.driver, now) else { return Ok(()) };

        self.driver.step(proposal);
        self.work(host)?;
        // The keeper allows only one uncommitted batch of lease checkpoints. It needs this index to
        // tell when the batch that was just proposed is committed. The keeper is looked up again,
        // because `work` replaces or removes it if this member's role has changed.
        self.lease_keeper.iter_mut().for_each(|keeper| keeper.appended(self.driver.last_index()));
        Ok(())
    }

    /// Gives the consensus core the ticks that this step has slept through.
    fn wake(&mut self, now: Instant) {
        self.is_awake = true;
        for _ in 0..self.ticker.take_slept(now) {
            self.driver.step(Input::Tick);
        }
    }

    /// Returns when this step must run again.
    fn sleep(&mut self) -> Instant {
        self.is_awake = false;

        // `stall_detector` takes missed ticks as a sign that the process was suspended. An idle
        // member sleeps through ticks on purpose, so the detector is told about those ticks.
        let tick = self.ticker.plan_wake_up(self.driver.quiet_ticks());
        self.shared.raft.stall_detector.excuse_until(tick - self.shared.options.timing.tick);

        let settled =
            self.leader_changed_at.map(|since| since + SETTLE_TIMEOUTS * self.election_timeout);
        let review = self.lease_keeper.as_ref().and_then(LeaseKeeper::next_run);
        settled.into_iter().chain(review).fold(tick, Instant::min)
    }

    /// Writes the commit index to the log if it has waited for half a tick, and no write of entries
    /// has included it. No timer is set for this wait, because the next heartbeat wakes the step.
    fn record_commit_if_due(&mut self, now: Instant, host: &dyn Host) -> Result<(), FatalError> {
        if !self.driver.has_unrecorded_commit() {
            return Ok(());
        }

        let waited = now - *self.unrecorded_since.get_or_insert(now);
        let half_tick = self.shared.options.timing.tick / 2;
        if waited < half_tick {
            return Ok(());
        }

        self.driver.step(Input::RecordCommit);
        self.work(host)
    }

    fn tick_until(&mut self, now: Instant) {
        let tick = self.shared.options.timing.tick;
        let was_held_up = self.shared.raft.stall_detector.record_tick(now, tick);
        if was_held_up && self.shared.raft.view().is_leader {
            self.shared.stats.late_heartbeats.add(1);
        }

        for _ in 0..self.ticker.take_due(now) {
            self.driver.step(Input::Tick);
        }

        self.slow_log.committed(self.driver.committed(), now);
        if self.shared.options.policies.leader_priority > 0 && self.slow_log.may_lag(now) {
            self.shared.raft.set_disk_lagged();
        }

        // Heartbeats do not wait for the disk, so the followers would never replace a leader with a
        // slow disk. The leader has to hand over by itself.
        if self.slow_log.should_hand_over(now)
            && let Some(next) = self.successor()
        {
            tracing::warn!(%next, "this leader's disk is much slower than its followers', \
                transferring the leadership");
            self.slow_log.tried_transfer(now);
            self.driver.step(Input::TransferLeader(next));
        }

        // The leader changed or was lost `SETTLE_TIMEOUTS` election timeouts ago. Proposals that
        // went to the former leader and are still not applied are probably lost, so
        // `leader_settled` tells their clients that the outcome is unknown.
        let has_settled = self
            .leader_changed_at
            .is_some_and(|since| now - since >= SETTLE_TIMEOUTS * self.election_timeout);
        if has_settled {
            self.leader_changed_at = None;
            let leader = self.shared.raft.view().leader;
            self.waiters.leader_settled(leader);
        }
    }

    /// Returns the voter that should take over from this leader, whose disk is slow.
    ///
    /// This leader's vote would wait for the same slow disk, so the other voters must be able to
    /// elect the successor without that vote. If entries are committed that this leader has not yet
    /// written, the other voters evidently form a quorum by themselves. Without this evidence, the
    /// result is `None`.
    fn successor(&self) -> Option<NodeId> {
        let voters = self.driver.conf_state().voters;
        let status = self.driver.status();
        // `progress` is empty unless this member leads, so a follower with a slow disk stops here.
        let (_, own_progress) = status.progress.iter().find(|(id, _)| *id == self.shared.local)?;
        let own = own_progress.matched;

        let is_committed_without_leader = own < status.commit;
        let others = status.progress.iter().filter(|(id, progress)| {
            voters.contains(&id.0)
                && is_committed_without_leader
                && progress.matched >= status.commit
        });
        others
            .max_by_key(|(_, progress)| (progress.recent_active, progress.matched))
            .map(|(id, _)| *id)
    }

    fn execute(&mut self, effects: Vec<Effect>, host: &dyn Host) -> Result<(), FatalError> {
        // A snapshot from the leader travels with the next log write. `Log` passes it to `Apply`
        // once its file and its record are durable.
        let mut received = None;
        for effect in effects {
            host.observe(Observed::Effect(&effect));
            match effect {
                Effect::Send(mut messages) => {
                    self.release_filter.outgoing(&self.shared, &mut messages);
                    host.send(Message::Peers(ToPeers::Send(messages)));
                }
                Effect::Persist { number, entries, hard_state, snapshot, must_sync, mut then } => {
                    self.release_filter.outgoing(&self.shared, &mut then);
                    self.write_began(number, &entries);
                    self.unrecorded_since = None;

                    let received = if snapshot.is_some() { received.take() } else { None };
                    let write = LogWrite { number, entries, hard_state, received, must_sync, then };
                    host.send(Message::Log(ToLog::Write(write)));
                }
                Effect::Apply(entries) => {
                    if let Some(last) = entries.last() {
                        self.waiters.committed(LogIndex(last.index));
                    }
                    host.send(ApplyJob::Entries(entries.into_iter(), self.receipt).into());
                }
                Effect::InstallSnapshot(snapshot) => received = Some(Box::new(snapshot)),
                Effect::ConfState { index, conf_state } => {
                    host.send(Message::Apply(ToApply::ConfState(index, Box::new(conf_state))));
                }
                Effect::ReadReady { requests, index } => {
                    self.waiters.reads_ready(requests, index);
                }
                Effect::ReadDropped { requests } => {
                    self.waiters.reads_failed(&requests, EtcdError::RequestTooManyRequests);
                }
                Effect::Rejected { requests, reason } => {
                    self.lease_keeper.iter_mut().for_each(|keeper| keeper.rejected(&requests));
                    self.waiters.reject(&requests, reject_error(reason));
                }
                Effect::Role { term, leader, role, lost_leader } => {
                    let is_leader = role == Role::Leader;
                    self.role_changed(RaftView { term, leader, is_leader }, lost_leader);
                    host.send(Message::Duties(ToDuties::RoleChanged));
                    // Which member writes the archive depends on which member is the leader.
                    if self.shared.options.archive.is_some() {
                        host.send(Message::Archive(ToArchive::Wake));
                    }
                }
                Effect::Fetch(fetch) => host.send(Message::Fetch(fetch)),
                Effect::WantSnapshot { to } => self.prepare_snapshot(to, host),
                Effect::SendSnapshot(message) => self.send_snapshot(message, host),
                Effect::LostEntries { first, last } => {
                    lost_log::report_lost(self.shared.local, first, last);
                }
                Effect::RegainedEntries { last } => {
                    lost_log::report_regained(self.shared.local, last);
                }
                Effect::CommittedConflict { leader, first, last } => {
                    return Err(self.diverged(Divergence::Entries { leader, first, last }));
                }
            }
        }
        Ok(())
    }

    fn write_began(&mut self, number: u64, entries: &[raftpb::Entry]) {
        // A write may have no entries, for example if it records only a vote or a commit index.
        // Such a write is not timed.
        let (Some(first), Some(last)) = (entries.first(), entries.last()) else { return };
        self.waiters.write_began(number, (LogIndex(first.index), LogIndex(last.index)));
        self.slow_log.began(number, LogIndex(last.index), self.shared.clock.now());

        // A faster follower may confirm a lease grant or revocation to a client before the leader
        // has applied it. The leader must not contradict that confirmation, for example by
        // responding "not found" to a renewal of the new lease. So the leader records which grants
        // and revocations are in its log, and delays such responses.
        if self.shared.raft.view().is_leader {
            self.shared.raft.leases.appended(entries);
        }
    }

    fn role_changed(&mut self, view: RaftView, lost_leader: bool) {
        let local = self.shared.local;
        let RaftView { term, leader, .. } = view;
        let now = self.shared.clock.now();
        let before = self.shared.raft.replace_view(view, now).leader;

        // The lease grants and revocations recorded in `raft.leases`, and the checkpoints that the
        // keeper has proposed, are valid only for one term of leadership. So both are reset.
        self.shared.raft.leases.clear();
        self.lease_keeper = view.led_term().map(|term| LeaseKeeper::new(term, now));

        if lost_leader || leader != before {
            self.leader_changed_at = Some(now);
        }

        if leader == before {
            return;
        }
        self.history_filter.leader_changed(leader, now);
        if let Some(leader) = leader {
            tracing::info!(%local, %term, %leader, "leader elected");
            self.shared.raft.leader_found(leader, self.shared.clock.as_ref());
            self.shared.stats.leader_changes.add(1);
            self.waiters.leader_found(leader);
        } else if let Some(lost) = before {
            tracing::info!(%local, %term, %lost, "lost the leader");
        }
    }

    fn prepare_snapshot(&mut self, to: NodeId, host: &dyn Host) {
        if !self.release_filter.allows_snapshot(&self.shared, to) {
            return host.send(Input::SnapshotUnavailable.into());
        }

        tracing::info!(%to, "preparing snapshot for follower");
        self.log_keeper.wanted(to, self.shared.clock.now());
        host.send(CaptureFor::Follower.into());
    }

    fn send_snapshot(&mut self, mut message: raftpb::Message, host: &dyn Host) {
        let to = NodeId(message.to);
        self.log_keeper.sending(to, self.shared.clock.now());

        let index = message.snapshot.as_ref().map_or(0, |snapshot| snapshot.metadata.index);
        let is_allowed = self.release_filter.allows_snapshot(&self.shared, to);
        match &self.offered {
            Some((offered, view, jumps)) if *offered == LogIndex(index) && is_allowed => {
                // The message's `context` field carries the positions where the log has skipped
                // terms, which identify the cluster's history. A follower that runs Go's etcd
                // ignores the field.
                message.context = jumps.encode().into();
                tracing::info!(%to, index, bytes = view.image_len(), "sending snapshot");
                host.send(Message::Peers(ToPeers::Snapshot(Box::new(message), Arc::clone(view))));
            }
            // This step no longer has the database of this snapshot, or the follower runs a release
            // that must not receive it. Raft would keep waiting for the transfer to end, so report
            // a failed transfer.
            _ => host.send(Input::SnapshotSent { to, ok: false }.into()),
        }
    }
}

fn reject_error(reason: RejectReason) -> EtcdError {
    match reason {
        RejectReason::NoLeader | RejectReason::TransferringLeadership => EtcdError::NoLeader,
        RejectReason::NotLeading => EtcdError::NotLeader,
        RejectReason::Dropped | RejectReason::TooMany => EtcdError::RequestTooManyRequests,
        RejectReason::Removed => EtcdError::Stopped,
        RejectReason::Invalid => EtcdError::Unhealthy,
    }
}
