//! Passes what members do to the checks.

use bytes::Bytes;
use consensus::Input;
use prost::Message as _;
use proto::etcdserverpb::InternalRaftRequest;
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::raftpb::ConfChangeType;
use types::{EtcdError, NodeId, RequestId};

use crate::Violation;
use crate::members::{EPOCH_US, LogOnDisk};
use crate::notes::{AppliedNote, Note, StateNote};
use crate::oracle::{alarms, quota_compaction};
use crate::requests::{ClientResponse, Request};
use crate::schedule::ProcessRun;
use crate::world::World;

impl World {
    /// Checks a member that has just started with this log.
    pub(crate) fn check_start(&mut self, id: NodeId, log: &LogOnDisk) -> Result<(), Violation> {
        let Some(running) = &self.members[&id].running else { return Ok(()) };
        let (status, machine) = (running.driver().status(), &running.state().machine);
        let index = machine.consistent_index().0;
        self.oracles.restarted(id, log, (status.term.0, status.vote.0))?;
        if index > 0 {
            self.oracles.restored(id, StateNote::of(machine))?;
        }
        self.settings = Some(machine.settings().clone());
        machine.check_invariants();
        Ok(())
    }

    /// Checks the reports from one run of a step.
    pub(crate) fn check_reports(
        &mut self,
        process: ProcessRun,
        mut notes: Vec<Note>,
    ) -> Result<(), Violation> {
        // The log of a new leader must be known when its election is checked.
        notes.sort_by_key(|note| matches!(note, Note::Role { .. }));
        notes.into_iter().try_for_each(|note| self.check_note(process, note))
    }

    fn check_note(&mut self, process: ProcessRun, note: Note) -> Result<(), Violation> {
        let (id, now_us) = (process.id, self.schedule.now_us());
        match note {
            Note::Role { term, leader, role } => {
                let leader = leader.unwrap_or_default();
                self.trace.line(now_us, || format!("{id}: {role:?}, term {term} led by {leader}"));
                self.trace.number(term ^ id.0);
                self.oracles.role(id, term, role)?;
            }
            Note::Handed(write) => self.oracles.handed(id, &write),
            Note::Synced(write) => {
                self.trace.line(now_us, || format!("{id}: synced {write:?}"));
                self.oracles.synced(id, &write)?;
            }
            Note::V2Event(event, removed) => {
                let latest_ns = (self.latest_wall_us * 1_000).cast_signed();
                self.oracles.v2_event(&event, &removed, latest_ns)?;
            }
            Note::Applied(note) => self.check_applied(process, *note)?,
            Note::Installed(state) => {
                self.stats.add("snapshots installed", 1);
                self.trace.line(now_us, || format!("{id}: installed snapshot {}", state.index));
                self.oracles.restored(id, state)?;
            }
            Note::LostEntries(text) => self.trace.line(now_us, || format!("{id}: {text}")),
        }
        Ok(())
    }

    fn check_applied(
        &mut self,
        process: ProcessRun,
        mut note: AppliedNote,
    ) -> Result<(), Violation> {
        let (id, now_us) = (process.id, self.schedule.now_us());
        let (index, term) = (note.entry.index, note.entry.term);
        self.trace.number(note.state_hash.unwrap_or(index));
        self.trace.line(now_us, || {
            format!("{id}: applied {index} of term {term}: request {}", note.request)
        });
        let is_first = index > self.oracles.committed_entries();
        self.oracles.revision_times.reached(note.revision, now_us);
        self.oracles.archived.applied(&note.entry, (EPOCH_US + now_us) / 1_000);
        if is_first && !self.clients.has_issued(note.request) {
            self.check_duty(&mut note)?;
        }

        // A reply's values may be read from the disk, which a fault may have corrupted.
        if self.is_excused(id) && note.reply == Some(ClientResponse::Failed(EtcdError::Timeout)) {
            note.reply = None;
        }

        let view = self.running(process).map(|running| running.service.shared.raft.view());
        self.oracles.applied(id, &note, view.map_or(term, |view| view.term.0.max(term)))
    }

    /// Checks a member's own proposals, while the member is still in the state that caused them.
    pub(crate) fn check_input(&mut self, from: ProcessRun, input: &Input) -> Result<(), Violation> {
        match input {
            Input::Propose(proposals) => proposals.iter().try_for_each(|(id, data)| {
                if self.clients.has_issued(*id) { Ok(()) } else { self.check_proposal(from, data) }
            }),
            Input::ProposeConfChange(id, change) if !self.clients.has_issued(*id) => {
                match change.change_type {
                    ConfChangeType::AddNode
                        if matches!(
                            membership::json::parse_context(&change.context),
                            Ok((_, false))
                        ) =>
                    {
                        self.stats.add("newcomers added as voters", 1);
                        self.admin.change_proposed(
                            self.schedule.now_us(),
                            self.oracles.committed_entries(),
                        );
                        Ok(())
                    }
                    ConfChangeType::AddNode => self.check_promotion(from, NodeId(change.node_id)),
                    ConfChangeType::RemoveNode => self.check_replacement(NodeId(change.node_id)),
                    ConfChangeType::AddLearnerNode | ConfChangeType::UpdateNode => Ok(()),
                }
            }
            Input::Admitted => {
                self.stats.add("restored members admitted", 1);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn check_proposal(&mut self, from: ProcessRun, data: &Bytes) -> Result<(), Violation> {
        let request = InternalRaftRequest::decode(data.clone()).unwrap_or_default();
        let (id, now_us) = (from.id, self.schedule.now_us());
        if let Some(compaction) = request.compaction {
            self.trace.line(now_us, || format!("{id}: proposes {compaction:?}"));
            let retention = self.policies.retention;
            let retained =
                self.oracles.revision_times.check(retention, compaction.revision, now_us);
            match self.running(from).map(|running| &running.service.shared) {
                Some(shared)
                    if retained.is_err() && shared.options.policies.compacts_before_quota =>
                {
                    quota_compaction::check(shared, compaction.revision)?;
                    self.stats.add("compactions before the quota", 1);
                }
                _ => retained?,
            }
        }
        if let (Some(alarm), Some(running)) = (request.alarm, self.running(from)) {
            let shared = &running.service.shared;
            let space = (shared.quota.used_bytes(), shared.options.quota_bytes);
            let gave_up_history = shared.options.policies.compacts_before_quota && {
                let published = shared.state.blocking_read();
                let store = published.machine.store();
                store.compacted_revision() == store.current_revision()
            };
            self.trace.line(now_us, || format!("{id}: proposes {alarm:?} at {space:?}"));
            alarms::check(id, &alarm, space, gave_up_history)?;
            let disarms = alarm.action() == AlarmAction::Deactivate;
            self.stats.add("alarms disarmed by their member", u64::from(disarms));
        }
        Ok(())
    }

    fn check_promotion(&mut self, leader: ProcessRun, learner: NodeId) -> Result<(), Violation> {
        let now_us = self.schedule.now_us();
        self.trace.line(now_us, || format!("{}: promotes {learner}", leader.id));
        self.admin.change_proposed(now_us, self.oracles.committed_entries());
        self.stats.add("automatic promotions", 1);
        self.check_learner_reaches_voters(leader.id, learner)?;
        let progress = self.running(leader).map(|it| it.driver().status().progress);
        let own = progress.into_iter().flatten().find(|(id, _)| *id == leader.id);
        self.oracles.log_ends.check_promotion(learner, own.map_or(0, |(_, own)| own.matched.0))
    }

    /// Passes an entry that no client proposed to the model. If it expires a lease, checks the
    /// expiry.
    fn check_duty(&mut self, note: &mut AppliedNote) -> Result<(), Violation> {
        let request = InternalRaftRequest::decode(note.entry.data.clone()).unwrap_or_default();
        self.stats.add("lease checkpoints", u64::from(request.lease_checkpoint.is_some()));
        if let (Some(alarm), Some(ClientResponse::Strange)) = (request.alarm, &note.reply) {
            let is_raised = alarm.action() == AlarmAction::Activate;
            self.stats.add("alarms raised", u64::from(is_raised));
            self.oracles.alarm_changed(NodeId(alarm.member_id), is_raised);
        }
        let request = match (request.lease_revoke, request.compaction, &note.reply) {
            (Some(revoke), _, Some(ClientResponse::Revoked)) => {
                let (lease, now_us) = (revoke.id, self.schedule.now_us());
                self.trace.line(now_us, || format!("lease {lease} has expired"));
                self.stats.add("leases expired", 1);
                self.oracles.leases.expired(lease, now_us)?;
                Request::Revoke { lease }
            }
            (_, Some(compaction), Some(ClientResponse::Compacted)) => {
                self.stats.add("automatic compactions", 1);
                Request::Compact { revision: compaction.revision }
            }
            _ => return Ok(()),
        };
        // A member whose clock went back may use its IDs again.
        note.request = RequestId(u64::MAX - note.entry.index);
        self.oracles.invoked(note.request, &request);
        Ok(())
    }
}
