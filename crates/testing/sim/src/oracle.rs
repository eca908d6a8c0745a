//! The checks of a simulation run. Each invariant has its own file, named after it.
//!
//! Owns:       the information about the simulation run that the checks need.
//! Uses:       reports from the members; the checks never access the members themselves.
//! Never:      influences the simulation run.
//! Invariants: a violation is reported only if it is certain.
//! Source:     the Raft paper and thesis; the file of each invariant names the section.

mod acknowledged;
pub(crate) mod alarms;
mod applied_durable;
mod archived;
mod compaction_safety;
mod election_safety;
mod leader_completeness;
mod lease_lifetime;
mod linearizable;
mod lock_exclusion;
mod log_book;
mod log_matching;
mod model;
mod permissions;
mod persistence;
mod promotion;
pub(crate) mod quota_compaction;
mod retention;
mod state_hash;
mod state_machine_safety;
mod v2_events;
mod watched;

use consensus::Role;
use proto::raftpb::{EntryType, Message};
use types::{NodeId, RequestId};
use v2store::{Event, Watch};

use crate::Violation;
use crate::members::LogOnDisk;
use crate::notes::{AppliedNote, LogNote, StateNote, position};
use crate::requests::{ClientResponse, Request, SHORT_LEASES};

pub(crate) use linearizable::Floor;
pub(crate) use watched::{Interest, WatchedEvent};

type Verdict = Result<(), Violation>;

/// All checks, with the information that they have collected.
pub(crate) struct Oracles {
    outside_only: bool,
    pub(crate) leases: lease_lifetime::LeaseLifetimes,
    pub(crate) revision_times: retention::RevisionTimes,
    pub(crate) log_ends: promotion::LogEnds,
    pub(crate) unreached: crate::automation::Unreached,
    pub(crate) archived: archived::Archived,
    logs: log_book::LogBooks,
    elections: election_safety::ElectionSafety,
    matching: log_matching::LogMatching,
    committed: state_machine_safety::Committed,
    durable: applied_durable::AppliedDurable,
    memory: persistence::Persistence,
    hashes: state_hash::StateHashes,
    acknowledged: acknowledged::Acknowledged,
    history: linearizable::History,
    v2_events: v2_events::V2Events,
}

impl Oracles {
    pub(crate) fn new(outside_only: bool) -> Self {
        Self {
            unreached: crate::automation::Unreached::new(),
            outside_only,
            leases: lease_lifetime::LeaseLifetimes::default(),
            revision_times: retention::RevisionTimes::default(),
            log_ends: promotion::LogEnds::default(),
            archived: archived::Archived::default(),
            logs: log_book::LogBooks::default(),
            elections: election_safety::ElectionSafety::default(),
            matching: log_matching::LogMatching::default(),
            committed: state_machine_safety::Committed::default(),
            durable: applied_durable::AppliedDurable::default(),
            memory: persistence::Persistence::default(),
            hashes: state_hash::StateHashes::default(),
            acknowledged: acknowledged::Acknowledged::default(),
            history: linearizable::History::default(),
            v2_events: v2_events::V2Events::default(),
        }
    }

    /// Forgets the log of a lost cluster. All that clients were told must still hold.
    pub(crate) fn cluster_restored(&mut self, voters: Vec<u64>) {
        let old = std::mem::replace(self, Self::new(self.outside_only));
        (self.acknowledged, self.history, self.leases) =
            (old.acknowledged, old.history, old.leases);
        self.revision_times = old.revision_times;
        self.durable.changed(&Default::default(), voters);
    }

    /// Checks that a member may have the role that it has taken in a term.
    pub(crate) fn role(&mut self, id: NodeId, term: u64, role: Role) -> Verdict {
        if role != Role::Leader {
            return Ok(());
        }
        self.elections.leader(id, term)?;
        if self.outside_only {
            return Ok(());
        }
        leader_completeness::check(id, term, self.logs.written(id), &self.committed)
    }

    /// Records that a member has started a write to its log.
    pub(crate) fn handed(&mut self, id: NodeId, write: &LogNote) {
        self.logs.handed(id, write);
    }

    /// Records that a write to a member's log has become durable, and checks the write.
    pub(crate) fn synced(&mut self, id: NodeId, write: &LogNote) -> Verdict {
        self.matching.synced(id, self.logs.durable(id), write)?;
        self.logs.synced(id, write);
        self.log_ends.stored(id, &write.entries, write.snapshot.map_or(0, |(index, _)| index));
        match write.hard_state {
            Some((term, vote, _)) if !self.outside_only => self.memory.synced(id, term, vote),
            _ => Ok(()),
        }
    }

    /// Checks an entry that a member has applied during `term`, and the result.
    pub(crate) fn applied(&mut self, id: NodeId, note: &AppliedNote, term: u64) -> Verdict {
        let at = position(&note.entry);
        let is_first = self.committed.applied(id, at, term)?;
        if let Some(hash) = note.state_hash {
            self.hashes.check(id, at.0, hash)?;
        }
        if is_first {
            self.hashes.check_revision(id, at.0, note.revision)?;
            if !self.outside_only {
                self.durable.first_applied(id, note, &self.logs)?;
            }
            if note.entry.entry_type == EntryType::ConfChange {
                self.durable.changed(&note.entry, note.voters.clone());
            }
            self.acknowledged.applied(note)?;
        }
        match &note.reply {
            Some(reply) => self.acknowledged.check_reply(note.request, reply),
            None => Ok(()),
        }
    }

    /// Checks the state of a member after a restart or after it installed a snapshot.
    pub(crate) fn restored(&mut self, id: NodeId, state: StateNote) -> Verdict {
        let StateNote { index, revision, hash } = state;
        self.hashes.check_revision(id, index, revision)?;
        hash.map_or(Ok(()), |hash| self.hashes.check(id, index, hash))
    }

    /// Checks a state that was restored from the archive.
    pub(crate) fn restored_from_archive(&mut self, state: StateNote) -> Verdict {
        let checked = self.restored(NodeId(0), state);
        checked.map_err(|violation| Violation::new("restored state", violation.detail))
    }

    /// Checks a raft message that a member sends.
    pub(crate) fn sent(&mut self, message: &Message) -> Verdict {
        if self.outside_only {
            return Ok(());
        }
        self.memory.sent(message)
    }

    /// Records that the disk of a member was replaced with an outdated copy.
    pub(crate) fn disk_replaced(&mut self, id: NodeId) {
        self.logs.disk_replaced(id);
        self.memory.disk_replaced(id);
    }

    /// Records that a member whose disk was replaced with an outdated copy has received all missing
    /// entries.
    pub(crate) fn has_recovered(&mut self, id: NodeId) {
        self.logs.has_recovered(id);
    }

    /// Checks that a restarted member has found its log, its term and its vote on disk.
    pub(crate) fn restarted(
        &mut self,
        id: NodeId,
        log: &LogOnDisk,
        (term, vote): (u64, u64),
    ) -> Verdict {
        if !self.outside_only {
            persistence::check_log(id, self.logs.durable(id), log)?;
            self.memory.restarted(id, term, vote)?;
        }
        self.logs.restarted(id, log);
        self.log_ends.stored(id, &log.entries, log.snapshot.0);
        Ok(())
    }

    /// Records that a client sends a request. Returns the revisions that the client already knows;
    /// the response must not be older.
    pub(crate) fn invoked(&mut self, id: RequestId, request: &Request) -> Floor {
        self.acknowledged.issued(id, request);
        let mut floor = self.history.floor();
        floor.auth_changes = self.acknowledged.permissions().acknowledged();
        floor
    }

    /// Checks the response that a client has received to a request.
    pub(crate) fn responded(
        &mut self,
        id: RequestId,
        floor: Floor,
        response: &ClientResponse,
    ) -> Verdict {
        let request = self.acknowledged.responded(id, floor, response)?;
        self.history.returned(id, floor, &request, response)
    }

    /// Checks a v2 event that a member has applied. `latest_ns` is the time of the member clock
    /// that is furthest ahead.
    pub(crate) fn v2_event(
        &mut self,
        event: &Event,
        removed: &[String],
        latest_ns: i64,
    ) -> Verdict {
        self.v2_events.happened(event, removed, latest_ns)
    }

    /// Returns the index of the past event that immediately answers a new v2 watch, if there is
    /// one. The watch starts at index `since`, and was registered when `now` was the current index.
    pub(crate) fn v2_past(&self, watch: &Watch, since: u64, now: u64) -> Option<u64> {
        self.v2_events.past(watch, since, now)
    }

    /// Returns the index of the next event that a registered v2 watcher must receive, from index
    /// `from` on, and how many times it must receive the event.
    pub(crate) fn v2_next(&self, watch: &Watch, from: u64) -> Option<(u64, usize)> {
        self.v2_events.next(watch, from)
    }

    pub(crate) fn is_v2_event(&self, index: u64, event: &Event) -> bool {
        self.v2_events.is(index, event)
    }

    /// Checks the events that a watcher has received. `next` is the next revision that the watcher
    /// expects. Returns the next revision that it expects after these events.
    pub(crate) fn watched(
        &self,
        interest: &Interest,
        next: i64,
        events: &[WatchedEvent],
    ) -> Result<i64, Violation> {
        interest.told(self.model(), next, events)
    }

    /// Checks that the user may have seen the changes of a key up to this revision.
    pub(crate) fn watched_by_user(&self, key: u8, revision: i64) -> Verdict {
        self.acknowledged.permissions().check_event(key, revision)
    }

    /// Checks that a watcher of the user was rightly refused or ended at this revision.
    pub(crate) fn watch_denied(&self, key: u8, revision: i64) -> Verdict {
        self.acknowledged.permissions().check_watch_denied(key, revision)
    }

    /// Checks a progress notification that a watcher has received. Returns the next revision that
    /// the watcher expects.
    pub(crate) fn progress(
        &self,
        interest: &Interest,
        next: i64,
        revision: i64,
    ) -> Result<i64, Violation> {
        interest.progress(self.model(), next, revision)
    }

    /// Checks that a watcher was rightly ended because the revisions that it needs were compacted.
    pub(crate) fn watch_compacted(&self, next: i64, compact_revision: i64) -> Verdict {
        watched::compacted(self.model(), next, compact_revision)
    }

    /// Returns the number of changes that a watcher has not received yet.
    pub(crate) fn watch_missing(&self, interest: &Interest, next: i64) -> usize {
        interest.missing(self.model(), next)
    }

    /// Records that a client was told that its request is not in the log. Returns an error if the
    /// request was applied.
    pub(crate) fn refused(&mut self, id: RequestId) -> Verdict {
        self.acknowledged.refused(id)
    }

    /// Records a change of a member's NOSPACE alarm when it is first applied.
    pub(crate) fn alarm_changed(&mut self, id: NodeId, is_raised: bool) {
        self.acknowledged.model_mut().set_alarm(id, is_raised);
    }

    /// Returns whether a member has durably stored all log entries known to be committed.
    pub(crate) fn has_all_committed(&self, id: NodeId) -> bool {
        let log = self.logs.durable(id);
        self.committed.last().is_none_or(|(index, term)| log.has(index, term))
    }

    /// Checks a response that reports a lease as missing.
    pub(crate) fn lease_missing(&self, lease: i64) -> Verdict {
        if self.leases.is_acknowledged(lease)
            && self.model().leases_from(lease).next() == Some(lease)
        {
            return Err(Violation::new(
                "lease lives",
                format!("lease {lease} is reported as missing"),
            ));
        }
        Ok(())
    }

    /// Returns the existing leases with a short TTL that clients know of.
    pub(crate) fn live_leases(&self) -> Vec<i64> {
        self.model()
            .leases_from(SHORT_LEASES)
            .filter(|it| self.leases.is_acknowledged(*it))
            .collect()
    }

    pub(crate) fn committed_entries(&self) -> u64 {
        self.committed.last().map_or(0, |(index, _)| index)
    }

    pub(crate) fn model(&self) -> &model::Model {
        self.acknowledged.model()
    }
}
