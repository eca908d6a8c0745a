//! Passes what members do to the checks.

use prost::Message as _;
use proto::etcdserverpb::InternalRaftRequest;
use types::{NodeId, RequestId};

use crate::Violation;
use crate::members::LogOnDisk;
use crate::notes::{AppliedNote, Note, StateNote};
use crate::requests::{Answer, Request};
use crate::schedule::ProcessRun;
use crate::world::World;

impl World {
    /// Checks a member that has just started with this log.
    pub(crate) fn judge_start(&mut self, id: NodeId, log: &LogOnDisk) -> Result<(), Violation> {
        let Some(running) = &self.members[&id].running else { return Ok(()) };
        let (status, machine) = (running.driver().status(), &running.state().machine);
        let index = machine.consistent_index().0;
        self.oracles.restarted(id, log, (status.term.0, status.vote.0))?;
        if index > 0 {
            self.oracles.restored(id, StateNote::of(machine))?;
        }
        machine.check_invariants();
        Ok(())
    }

    /// Checks the reports from one run of a step.
    pub(crate) fn judge(
        &mut self,
        process: ProcessRun,
        mut notes: Vec<Note>,
    ) -> Result<(), Violation> {
        // The log of a new leader must be known when its election is checked.
        notes.sort_by_key(|note| matches!(note, Note::Role { .. }));
        notes.into_iter().try_for_each(|note| self.judge_note(process, note))
    }

    fn judge_note(&mut self, process: ProcessRun, note: Note) -> Result<(), Violation> {
        let (id, now_us) = (process.id, self.schedule.now_us());
        match note {
            Note::Role { term, leader, role } => {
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
            Note::Applied(note) => self.judge_applied(process, *note)?,
            Note::Installed(state) => {
                self.stats.add("snapshots installed", 1);
                self.trace.line(now_us, || format!("{id}: installed snapshot {}", state.index));
                self.oracles.restored(id, state)?;
            }
            Note::LostEntries(text) => self.trace.line(now_us, || format!("{id}: {text}")),
        }
        Ok(())
    }

    fn judge_applied(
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
        if is_first && !self.clients.has_issued(note.request) {
            self.judge_duty(&mut note)?;
        }
        let view = self.running(process).map(|running| running.service.shared.raft.view());
        self.oracles.applied(id, &note, view.map_or(term, |view| view.term.0.max(term)))
    }

    /// Checks an entry that a leader has proposed, and tells the model of an expired lease.
    fn judge_duty(&mut self, note: &mut AppliedNote) -> Result<(), Violation> {
        let request = InternalRaftRequest::decode(note.entry.data.clone()).unwrap_or_default();
        self.stats.add("lease checkpoints", u64::from(request.lease_checkpoint.is_some()));
        let (Some(revoke), Some(Answer::Revoked)) = (request.lease_revoke, &note.reply) else {
            return Ok(());
        };
        let (lease, now_us) = (revoke.id, self.schedule.now_us());
        self.trace.line(now_us, || format!("lease {lease} has expired"));
        self.stats.add("leases expired", 1);
        // A member whose clock went back may use its IDs again.
        note.request = RequestId(u64::MAX - note.entry.index);
        self.oracles.invoked(note.request, &Request::Revoke { lease });
        self.oracles.leases.expired(lease, now_us)
    }
}
