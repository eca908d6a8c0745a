//! The second phase of a simulation run: after the faults end, the cluster must work, and all data
//! must be there.
//!
//! Owns:       nothing.
//! Uses:       `world`, which contains the members and clients.
//! Never:      injects a fault.
//! Invariants: at the end of a run, all members are equal, in memory and on disk.

use authors::Selection;
use duties::Retention;
use member::Paths;
use membership::Membership;
use mvcc::HistoryError;
use proto::etch::{Change, ChangesRequest};
use types::{NodeId, Revision};

use crate::Violation;
use crate::clients::{Caller, KEYS};
use crate::requests::{self, ClientResponse, Request};
use crate::world::World;

/// How long clients continue after the faults have ended, in microseconds.
const WORK_US: u64 = 500_000;
/// Time in microseconds within which the cluster must finish all work after the faults have ended.
pub(crate) const LIMIT_US: u64 = 60_000_000;
/// Interval in microseconds at which the cluster is checked for unfinished work.
const LOOK_US: u64 = 50_000;

impl World {
    /// Ends the faults, and checks everything that must be true of a cluster without faults.
    pub(crate) fn check_liveness(&mut self) -> Result<(), Violation> {
        self.heal();
        let now_us = self.schedule.now_us();
        self.trace.line(now_us, || "faults end".to_owned());
        self.run_until(now_us + WORK_US)?;
        self.clients_work = false;
        let limit_us = self.schedule.now_us() + LIMIT_US;
        self.settle(limit_us)?;
        self.probe_everywhere(limit_us)?;
        self.settle(limit_us)?;
        self.check_end()?;
        self.restart_everyone(limit_us)?;
        self.check_takeover()?;
        self.check_archive(true)?;
        self.stats.add("gaps in the archive", self.spans().len().saturating_sub(1) as u64);
        self.stats.add("committed entries", self.oracles.committed_entries());
        if self.policies.is_automatic {
            self.check_end()?;
            return self.check_lost_majority();
        }
        if self.config.seed.is_multiple_of(4) {
            self.check_end()?;
            self.restore_cluster()?;
            self.settle(limit_us)?;
            self.check_end()?;
            self.probe_everywhere(limit_us)?;
            self.settle(limit_us)?;
            self.check_archive(true)?;
        }
        self.check_second_cluster()?;
        self.check_end()
    }

    /// Waits until no member or client has unfinished work.
    pub(crate) fn settle(&mut self, limit_us: u64) -> Result<(), Violation> {
        loop {
            self.run_until(self.schedule.now_us() + LOOK_US)?;
            self.check_overdue_leases()?;
            match self.unsettled() {
                None => return Ok(()),
                Some(why) if self.schedule.now_us() >= limit_us => {
                    return Err(Violation::new("liveness", why));
                }
                Some(_) => {}
            }
        }
    }

    /// Returns which work of members or clients is unfinished, or `None` if there is none.
    fn unsettled(&self) -> Option<String> {
        let Some((_, membership)) = self.best_informed() else {
            return Some("no member runs".to_owned());
        };
        if !self.is_membership_settled(&membership) || membership.learners().count() > 0 {
            return Some(format!("membership changes are in progress: {membership:?}"));
        }
        if let Some(why) = self.missing_strength(&membership) {
            return Some(why);
        }
        if self.data_loss.is_under_way() {
            return Some("a member lacks its lost data".to_owned());
        }
        if !self.clients.is_idle() {
            return Some("requests are not answered".to_owned());
        }
        let leases = self.leases_left();
        if leases > 0 {
            return Some(format!("{leases} leases have not ended"));
        }
        if let Some(why) = self.duty_left(&membership) {
            return Some(why.to_owned());
        }
        if let Some(why) = self.v2_watchers_missing() {
            return Some(why);
        }
        if let Some(why) = self.watchers_missing() {
            return Some(why);
        }
        let processes = self.processes(&membership);
        let leaders = processes.iter().filter(|(_, running)| running.leads()).count();
        if leaders != 1 {
            return Some(format!("{leaders} leaders"));
        }
        let last = processes.iter().map(|(_, running)| running.driver().status().last_index).max();
        let behind = processes.iter().find(|(_, running)| {
            !running.is_settled() || Some(running.state().machine.consistent_index()) != last
        });
        behind.map(|(id, running)| format!("{id} is behind: {:?}", running.driver().status()))
    }

    /// Returns what the members have yet to do by themselves.
    fn duty_left(&self, membership: &Membership) -> Option<&'static str> {
        let model = self.oracles.model();
        if !membership.members.values().all(membership::Member::is_started) {
            return Some("a member has not published itself");
        }
        if model.has_alarm() {
            return Some("an alarm is not disarmed");
        }
        if self.is_archive_behind(membership) {
            return Some("the archive is behind");
        }
        let has_period = matches!(self.policies.retention, Some(Retention::Period(_)));
        (has_period && model.compacted() < model.revision()).then_some("history is not compacted")
    }

    fn processes(&self, membership: &Membership) -> Vec<(NodeId, &crate::process::Process)> {
        let ids = membership.members.keys();
        ids.filter_map(|id| Some((*id, self.members.get(id)?.running.as_deref()?))).collect()
    }

    /// Sends a write through each member, and checks that it is answered.
    fn probe_everywhere(&mut self, limit_us: u64) -> Result<(), Violation> {
        let Some((_, membership)) = self.best_informed() else { return Ok(()) };
        for (number, id) in membership.members.keys().enumerate() {
            let key = u8::try_from(number).unwrap_or(0) % KEYS;
            let before = self.clients.responded;
            while self.clients.responded == before {
                if self.schedule.now_us() >= limit_us {
                    let detail = format!("a write through {id} is not answered");
                    return Err(Violation::new("liveness", detail));
                }
                let request_id = self.clients.next_request();
                let value = format!("probe{}", request_id.0);
                let request = Request::Put { key, value, lease: 0 };
                self.call(Caller::Other, *id, request_id, request);
                self.wait_for_call()?;
            }
        }
        Ok(())
    }

    fn wait_for_call(&mut self) -> Result<(), Violation> {
        while !self.clients.is_idle() {
            self.run_until(self.schedule.now_us() + LOOK_US)?;
        }
        Ok(())
    }

    /// Checks that every member has the same data as the model of the store, and that the databases
    /// are undamaged and equal.
    fn check_end(&self) -> Result<(), Violation> {
        let Some((_, membership)) = self.best_informed() else { return Ok(()) };
        let (mut hashes, mut changes) = (Vec::new(), Vec::new());
        for (id, running) in self.processes(&membership) {
            running.state().machine.check_invariants();
            self.check_contents(id, running)?;
            let hash = running
                .state()
                .machine
                .store()
                .hash_kv(Revision::ZERO, &*running.service.shared.state);
            let hash = hash.map_err(|stop| fault(id, &stop))?;
            let hash = hash.map_err(|error| fault(id, &error))?;
            hashes.push((hash.hash, hash.hash_revision, hash.compact_revision));
            changes.push(changes_of(running).map_err(|error| fault(id, &error))?);
            self.check_database(id)?;
        }
        changes.dedup();
        if changes.len() != 1 || changes[0].iter().any(|change| change.unix_ms == 0) {
            return Err(Violation::new(
                "authors",
                format!("they differ or are missing: {changes:?}"),
            ));
        }
        hashes.dedup();
        if hashes.len() == 1 {
            return Ok(());
        }
        Err(Violation::new("equal histories", format!("HashKV differs: {hashes:?}")))
    }

    fn check_contents(
        &self,
        id: NodeId,
        running: &crate::process::Process,
    ) -> Result<(), Violation> {
        let model = self.oracles.model();
        for key in 0..KEYS {
            let value = match running.service.read(key, 0) {
                Ok(ClientResponse::Read { value, .. }) => value,
                other => return Err(fault(id, &format!("{other:?}"))),
            };
            let node = running.state().machine.v2().get(&requests::v2_path(key), false, false);
            let node = node.ok().and_then(|event| event.node.value);
            if !model.is_value(key, value.as_deref()) || !model.is_node(key, node.as_deref()) {
                let detail = format!("{id} has {value:?} and {node:?} for key {key}");
                return Err(Violation::new("acknowledged", detail));
            }
        }
        Ok(())
    }

    fn check_database(&self, id: NodeId) -> Result<(), Violation> {
        let Some(member) = self.members.get(&id) else { return Ok(()) };
        let disk = member.disk.fork().disk();
        let path = Paths::new(std::path::Path::new("/data"), None).db();
        bolt::check(disk.as_ref(), &path).map(drop).map_err(|error| fault(id, &error))
    }

    /// Checks that the data on disk is sufficient: kills all members, restarts them, and compares
    /// their data.
    fn restart_everyone(&mut self, limit_us: u64) -> Result<(), Violation> {
        self.ids_up().into_iter().for_each(|id| self.power_loss(id));
        self.settle(limit_us)
    }
}

/// Returns the newest changes of all keys, with their authors.
fn changes_of(running: &crate::process::Process) -> Result<Vec<Change>, HistoryError> {
    let (state, request) = (
        &*running.service.shared.state,
        ChangesRequest { is_prefix: true, ..ChangesRequest::default() },
    );
    let mut selection =
        Selection::new(&request, state.blocking_read().machine.store().current_revision());
    while selection.step(state.blocking_read().machine.store(), &|_| true) {
        selection.read_rows(state)?;
    }
    Ok(selection.finish(state, &state.stamps())?.changes)
}

fn fault(id: NodeId, error: &dyn std::fmt::Display) -> Violation {
    Violation::new("fault", format!("{id}: {error}"))
}
