//! Delivers the results of applied entries once the replicated state is unlocked: replies to
//! clients, events for watchers, and messages to other steps.

use std::sync::atomic::Ordering;
use std::time::Duration;

use apply::{Applied, Local, Reply, Response};
use consensus::Input;
use types::{LogIndex, Revision, Term, limits};

use super::commits::concerns_cluster;
use super::{Apply, LargeDeletes};
use crate::host::Host;
use crate::message::{CaptureFor, Message, ToCompact, ToPeers, ToRaft};
use crate::readers::OpenRevision;
use crate::waiters::Outcome;

/// Stands for the size of the write that raises the alarm, if that size is unknown.
const UNKNOWN_WRITE_BYTES: i64 = 1;
/// Every write that is applied while the database exceeds its quota can ask for the NOSPACE alarm.
/// The alarm is proposed at most once in this interval.
const ALARM_INTERVAL: Duration = Duration::from_millis(100);
/// Raft is woken after this many applied entries. Raft passes on at most `APPLIED_LAG_MAX` entries
/// beyond the last applied index that it knows. So raft must learn the new applied index before
/// apply has run out of entries.
const UNREPORTED_ENTRIES_MAX: u64 = limits::APPLIED_LAG_MAX / 2;

impl Apply {
    /// Delivers the results of applied entries to clients, watchers and other steps. `urgent` means
    /// that raft is waiting for these entries to be applied, and must be woken at once.
    pub(super) fn pass_on_results(&mut self, results: Vec<Applied>, urgent: bool, host: &dyn Host) {
        // `results` is never empty, because both callers apply at least one entry.
        let Some(last) = results.last().map(|applied| applied.index) else { return };
        self.shared.state.set_applied(last);

        let mut outcomes = Vec::with_capacity(results.len());
        let mut is_removed = false;
        let mut changes_cluster = false;
        for applied in results {
            let Applied { request_id, revision, term, .. } = applied;
            for local in applied.local {
                match local {
                    // When the first entry of a term is applied, `act_on` fails the proposals that
                    // were sent to a leader which has since exited or been removed. Earlier entries
                    // of this batch may have completed some of those proposals, so the outcomes so
                    // far are delivered first.
                    Local::FirstEntryOfTerm => self.waiters.settle(outcomes.split_off(0)),
                    Local::SelfRemoved => is_removed = true,
                    _ => {}
                }
                changes_cluster |= concerns_cluster(&local);
                self.act_on(local, term, host);
            }

            let changes_v2_auth = applied
                .v2_events
                .iter()
                .any(|event| event.node.key.starts_with(v2auth::paths::SPACE));
            if changes_v2_auth {
                // A client that changes v2 auth expects the change to hold for its next request.
                // So the flags that requests check are updated before the reply is sent.
                let state = &self.shared.state;
                state.copy_flags(self.shared.local, &state.read().machine);
                self.shared.logins.notify();
            }

            if let Some(held) = &mut self.held_tree {
                applied.v2_events.iter().for_each(|event| held.count(event));
            }

            self.v2_watchers.notify(applied.v2_events.into_iter().zip(&applied.v2_removed));
            if applied.deferred_keys > 0 {
                self.begin_delete(revision, applied.deferred_keys, applied.events);
            } else if !applied.events.is_empty() {
                self.events.push((revision, applied.events));
            }

            if request_id.0 != 0
                && let Some(reply) = applied.reply
            {
                let open = self.protect_unread(&reply);
                let outcome = Outcome { reply: Ok(reply), revision, term, passage: None, open };
                outcomes.push((request_id, outcome));
            }
        }

        self.publish_events(host);
        self.waiters.applied(last, outcomes);

        // The removal stops this member, so the client that requested it gets its reply first.
        if is_removed {
            host.send(Message::Removed);
        }

        self.report(last, urgent, host);
        self.shared.changes.note();
        self.ask_for_commit(changes_cluster, host);
        self.begin_snapshot_if_due(last, host);
    }

    pub(super) fn begin_snapshot_if_due(&mut self, applied: LogIndex, host: &dyn Host) {
        // If `begin` returns true, it has recorded the snapshot as running, and no other snapshot
        // begins until `ToApply::SnapshotSaved` arrives.
        if self.snapshots.begin(applied, self.shared.raft.log_bytes()) {
            host.send(CaptureFor::SnapFile.into());
        }
    }

    /// Keeps compactions from deleting the rows that a reply still needs. A `Response::Unread`
    /// lacks its key-value pairs, which are read before the reply is sent to the client.
    ///
    /// No compaction can delete these rows before this call, because results are handled in log
    /// order, and the `Compact` step has not yet been told of any later entry. If no client waits
    /// on this member, the returned guard is dropped at once, which ends the protection.
    #[inline]
    fn protect_unread(&self, reply: &Reply) -> Option<Box<OpenRevision>> {
        let Reply::V3(Ok(Response::Unread(unread))) = reply else { return None };
        // `open` fails if too many reads are registered. The write has happened, so the reply is
        // delivered without protection. If a compaction then deletes its rows, the client gets
        // `Timeout`, and never an incomplete reply.
        self.shared.readers.open(unread.oldest_revision()).ok().map(Box::new)
    }

    /// Hands the pending watch events to the `Publish` step. Events from the revision of the oldest
    /// unfinished large delete on are held back, because watchers must get revisions in order.
    pub(super) fn publish_events(&mut self, host: &dyn Host) {
        let unfinished = self.large_deletes.as_ref().and_then(LargeDeletes::oldest);
        let is_due = |revision: &mut Revision| unfinished.is_none_or(|oldest| *revision < oldest);
        for revision in self.dropped_events.extract_if(.., is_due) {
            self.shared.watch.skip_to(revision);
        }

        let ready = match unfinished {
            Some(unfinished) => self.events.partition_point(|(revision, _)| *revision < unfinished),
            None => self.events.len(),
        };

        if ready > 0 && self.shared.watch.add(self.events.drain(..ready)) {
            host.send(Message::Publish);
        }
    }

    /// Reports the applied index to raft. Wakes raft if `urgent`, or if `UNREPORTED_ENTRIES_MAX`
    /// entries were applied since the last wake-up.
    fn report(&mut self, index: LogIndex, urgent: bool, host: &dyn Host) {
        let unreported = index.0.saturating_sub(self.reported.0);
        let urgent = urgent || unreported >= UNREPORTED_ENTRIES_MAX;
        if urgent {
            self.reported = index;
        }
        host.send(Message::Raft(ToRaft::Applied { index, urgent }));
    }

    fn act_on(&mut self, local: Local, term: Term, host: &dyn Host) {
        let own = self.shared.local;
        match local {
            // The transport has no connection to this member itself.
            Local::MemberAdded(member) | Local::MemberUpdated(member) if member.id == own => {}
            Local::MemberRemoved(id) if id == own => {}
            Local::MemberAdded(member) => {
                host.send(Message::Peers(ToPeers::Add(member.id, member.peer_urls)));
            }
            Local::MemberUpdated(member) => {
                host.send(Message::Peers(ToPeers::Update(member.id, member.peer_urls)));
            }
            Local::MemberRemoved(id) => {
                self.waiters.member_removed(id);
                host.send(Message::Peers(ToPeers::Remove(id)));
            }
            // `pass_on_results` sends `Message::Removed`, after it has delivered the replies.
            Local::SelfRemoved => {}
            Local::ProposeNoSpaceAlarm => self.propose_alarm(host),
            Local::CompactionScheduled(at) => host.send(Message::Compact(ToCompact::Schedule(at))),
            Local::FirstEntryOfTerm => self.term_began(term),
            // The cause of the alarm, lease deadlines and auth tokens were already updated in
            // `normal_chunk`, while the replicated state was locked.
            Local::AlarmRequested(_)
            | Local::LeaseGranted { .. }
            | Local::LeaseRevoked(_)
            | Local::LeaseCheckpointed { .. }
            | Local::LoggedIn { .. } => {}
            Local::AuthChanged { .. } => {
                let enabled = self.shared.state.read().machine.auth().is_enabled();
                tracing::info!(enabled, "updated users, roles or the auth setting");
            }
            Local::ClusterVersionSet(version) => {
                tracing::info!(%version, "updated cluster version");
            }
            Local::LogOutdated => {
                self.shared.owes_snapshot.store(true, Ordering::Relaxed);
                self.snapshots.demand();
            }
            Local::AlarmsChanged => tracing::warn!("the set of alarms changed"),
        }
    }

    /// Proposes the NOSPACE alarm. Nothing waits for the outcome: if the proposal fails, a later
    /// write proposes the alarm again.
    fn propose_alarm(&mut self, host: &dyn Host) {
        let shared = &self.shared;
        let now = self.shared.clock.now();

        // A member that catches up applies writes faster than it compacts them, and may exceed its
        // quota for a while. An alarm would then stop the writes of the whole cluster. So with
        // `--compact-before-quota`, the alarm is raised only if live data fills the quota, in which
        // case no compaction can help. `Gate::is_lifted` reports that case.
        if shared.options.policies.compacts_before_quota && !shared.quota.gate.is_lifted() {
            return;
        }

        if self.alarm_proposed_at.is_none_or(|at| now - at >= ALARM_INTERVAL) {
            self.alarm_proposed_at = Some(now);
            let id = shared.ids.next();
            let data =
                shared.logins.encode_own(id, shared.quota.alarm_for_write(id, UNKNOWN_WRITE_BYTES));
            host.send(Input::Propose(vec![(id, data)]).into());
        }
    }

    /// Handles the first applied entry of a term. Until this entry is applied, a leader lets no
    /// lease expire, because its lease table may lack changes that earlier leaders acknowledged.
    fn term_began(&self, term: Term) {
        let shared = &self.shared;
        self.waiters.term_began(term);
        shared.raft.sole_member.term_begun(term);
        let grace = shared.options.timing.lease_grace();
        shared.leasing.promote(term, &shared.state.read().machine.leases(), grace);
    }
}
