//! The simulated administrator: adds, promotes and removes members, and replaces those that lost
//! their disk.
//!
//! Owns:       the members whose addition was proposed. Such a member can appear in the
//!             configuration at any time.
//! Uses:       the strict reconfiguration checks of `membership`, as a real member does before it
//!             proposes a change.
//! Never:      deletes the disk of a member while another member has lost its own, lacks committed
//!             entries or is being removed. (A removed leader may stop before any other member
//!             knows that the removal is committed, so that leader counts as lost.) No cluster
//!             survives the loss of two members.
//! Invariants: a member that lost its disk never starts again with its old ID.
//! Source:     internals/peer-protocol.md.

use std::collections::BTreeSet;

use consensus::Input;
use member::boot::BootstrapData;
use membership::strict::{Connections, Rule};
use membership::{Member as Descriptor, Membership, json};
use proto::raftpb::{ConfChange, ConfChangeType};
use rand::RngExt;
use simdisk::SimDisk;
use types::{ClusterId, NodeId};

use crate::Violation;
use crate::members::Member;
use crate::process::Process;
use crate::schedule::{Event, ProcessRun};
use crate::world::World;

/// How often the administrator checks the cluster, in microseconds.
const INTERVAL_US: u64 = 150_000;
/// Time in microseconds after which the outcome of a proposed change is final: by then the change
/// has been committed, or it never will be.
const CHANGE_US: u64 = 2_500_000;
/// A learner is promoted when it lacks at most this many log entries.
const LEARNER_LAG_MAX: u64 = 5;

/// The state of the simulated administrator.
#[derive(Default)]
pub(crate) struct Admin {
    pub(crate) cluster_id: ClusterId,
    /// Members whose addition was proposed, and that are not started yet.
    proposed: BTreeSet<NodeId>,
    urls: u64,
    /// When the last membership change was proposed, in microseconds of virtual time.
    changed_us: u64,
    /// The commit index at that time.
    changed_index: u64,
}

impl Admin {
    /// Records that a change may still be proposed or delayed until this time.
    pub(crate) fn may_change_until(&mut self, at_us: u64) {
        self.changed_us = self.changed_us.max(at_us);
    }

    /// Records that a change is proposed while this many entries are committed.
    pub(crate) fn change_proposed(&mut self, now_us: u64, committed: u64) {
        self.may_change_until(now_us);
        self.changed_index = committed;
    }

    /// Returns whether the outcome of every proposed change is final: committed, or never to be
    /// committed.
    pub(crate) fn is_quiet(&self, now_us: u64, committed: u64) -> bool {
        // In a stalled cluster, a change can stay pending indefinitely.
        now_us > self.changed_us + CHANGE_US && committed > self.changed_index + 30
    }
}

impl World {
    pub(crate) fn admin_turn(&mut self) -> Result<(), Violation> {
        self.pause(INTERVAL_US, Event::Admin);
        self.tell_removed();
        if self.data_loss.is_under_way() {
            return Ok(());
        }
        let Some((process, members)) = self.best_informed() else { return Ok(()) };
        self.start_joined(&members)?;
        self.disarm_orphaned_alarm(process);
        if self.policies.is_automatic {
            let retiring = self.retiring().find(|id| members.members.contains_key(id));
            return retiring.map_or(Ok(()), |id| self.propose_removal(process, &members, id));
        }
        let lost =
            members.members.keys().find(|id| self.members.get(id).is_some_and(|m| m.is_gone));
        if let Some(lost) = lost.copied() {
            return self.propose_removal(process, &members, lost);
        }
        if let Some(learner) = members.learners().next().map(|member| member.id) {
            let is_automatic = self.policies.promotes_learners;
            return if is_automatic { Ok(()) } else { self.promote_when_ready(learner) };
        }
        if self.faults_last && self.config.membership && self.rng.random_bool(0.3) {
            return self.change_something(process, &members);
        }
        Ok(())
    }

    /// Stops removed members that can know of their removal. A member learns of it when it contacts
    /// another member and is refused for this reason.
    fn tell_removed(&mut self) {
        let is_told = |member: &Member| {
            self.members.values().filter(|other| other.id != member.id).any(|other| {
                let knows = |running: &Process| {
                    running.state().machine.membership().removed.contains(&member.id)
                };
                other.running.as_deref().is_some_and(knows)
                    && !self.network.is_cut((member.id, other.id))
                    && !self.network.is_cut((other.id, member.id))
            })
        };
        let running = self.members.values().filter(|member| member.running.is_some());
        let told: Vec<ProcessRun> =
            running.filter(|member| is_told(member)).map(Member::process).collect();
        told.into_iter().for_each(|process| self.leave(process));
    }

    /// Returns the running member with the highest applied index, and the members of the cluster as
    /// this member knows them.
    pub(crate) fn best_informed(&self) -> Option<(ProcessRun, Membership)> {
        let running = self.members.values().filter_map(|member| {
            let state = member.running.as_ref()?.state();
            Some((state.machine.consistent_index(), member.process(), state))
        });
        let (_, process, state) = running.max_by_key(|(index, process, _)| (*index, process.id))?;
        Some((process, state.machine.membership().clone()))
    }

    /// Returns whether every member of the cluster is running, so that the administrator has
    /// nothing left to do.
    pub(crate) fn is_membership_settled(&self, members: &Membership) -> bool {
        members.members.keys().all(|id| {
            self.members.get(id).is_some_and(|member| !member.is_gone && member.running.is_some())
        })
    }

    /// Starts the members whose addition is committed. Their disks are empty.
    fn start_joined(&mut self, members: &Membership) -> Result<(), Violation> {
        let joined: Vec<NodeId> = self
            .admin
            .proposed
            .iter()
            .filter(|id| members.members.contains_key(id))
            .copied()
            .collect();
        for id in joined {
            self.admin.proposed.remove(&id);
            let cluster_id = self.admin.cluster_id;
            let bootstrap_data = BootstrapData { local: id, cluster_id, members: Vec::new() };
            let disk = SimDisk::new(self.rng.random());
            self.members.insert(id, Member::new(id, bootstrap_data, disk));
            self.stats.add("members added", 1);
            self.boot(id)?;
        }
        Ok(())
    }

    fn change_something(
        &mut self,
        process: ProcessRun,
        members: &Membership,
    ) -> Result<(), Violation> {
        let voters: Vec<NodeId> = members.voters().map(|member| member.id).collect();
        if voters.len() < self.config.members || (voters.len() < 6 && self.rng.random_bool(0.4)) {
            return self.propose_addition(process, members);
        }
        let id = voters[self.rng.random_range(0..voters.len())];
        let knows = |other: &Member| {
            other
                .running
                .as_ref()
                .is_some_and(|running| running.state().machine.membership() == members)
        };
        let is_quiet =
            self.admin.is_quiet(self.schedule.now_us(), self.oracles.committed_entries());
        let others_are_safe = members.members.keys().filter(|other| **other != id).all(|other| {
            self.members.get(other).is_some_and(knows) && self.oracles.has_all_committed(*other)
        });
        if voters.len() >= 3 && others_are_safe && is_quiet {
            return self.lose_disk(id);
        }
        let is_calm = self.rng.random_bool(0.5);
        if voters.len() > 1 && !is_calm {
            self.propose_removal(process, members, id)
        } else {
            Ok(())
        }
    }

    /// Stops a member and deletes all data on its disk.
    pub(crate) fn lose_disk(&mut self, id: NodeId) -> Result<(), Violation> {
        let now_us = self.schedule.now_us();
        self.trace.line(now_us, || format!("{id}: loses its disk"));
        self.stats.add("fault: disk lost", 1);
        if let Some(member) = self.members.get(&id) {
            let process = member.process();
            self.leave(process);
        }
        if let Some(member) = self.members.get_mut(&id) {
            member.disk = SimDisk::new(0);
            member.is_gone = true;
        }
        Ok(())
    }

    fn propose_addition(
        &mut self,
        process: ProcessRun,
        members: &Membership,
    ) -> Result<(), Violation> {
        let is_learner = self.rng.random_bool(0.4);
        if members.check_add(is_learner, &self.connections(process.id), Rule::Quorum).is_err() {
            return Ok(());
        }
        self.admin.urls += 1;
        let urls = [format!("http://10.0.1.{}:2380", self.admin.urls)];
        let seconds = i64::try_from(self.schedule.now_us() / 1_000_000).unwrap_or(0);
        let Some(member) = membership::bootstrap::joining_member(&urls, is_learner, seconds) else {
            return Ok(());
        };
        let change_type =
            if is_learner { ConfChangeType::AddLearnerNode } else { ConfChangeType::AddNode };
        let context = json::conf_change_context(&member, false);
        self.admin.proposed.insert(member.id);
        self.propose_change(process, change_type, member.id, context)
    }

    fn propose_removal(
        &mut self,
        process: ProcessRun,
        members: &Membership,
        id: NodeId,
    ) -> Result<(), Violation> {
        if members.check_remove(id, &self.connections(process.id)).is_err() {
            return Ok(());
        }
        self.propose_change(process, ConfChangeType::RemoveNode, id, bytes::Bytes::new())
    }

    /// Promotes a learner to a voter when it has nearly all entries of its leader.
    fn promote_when_ready(&mut self, id: NodeId) -> Result<(), Violation> {
        let ready = self.members.values().find(|member| {
            member.running.as_ref().is_some_and(|running| {
                let status = running.driver().status();
                let last = status.last_index.0;
                status.progress.iter().any(|(learner, progress)| {
                    *learner == id && progress.matched.0 + LEARNER_LAG_MAX >= last
                })
            })
        });
        let Some(process) = ready.map(Member::process) else { return Ok(()) };
        let context = json::conf_change_context(&Descriptor { id, ..Descriptor::default() }, true);
        self.propose_change(process, ConfChangeType::AddNode, id, context)
    }

    fn propose_change(
        &mut self,
        process: ProcessRun,
        change_type: ConfChangeType,
        node_id: NodeId,
        context: bytes::Bytes,
    ) -> Result<(), Violation> {
        let request = self.clients.next_request();
        let now_us = self.schedule.now_us();
        self.admin.change_proposed(now_us, self.oracles.committed_entries());
        self.trace.line(now_us, || format!("{}: proposes {change_type:?} {node_id}", process.id));
        let change = ConfChange { id: request.0, change_type, node_id: node_id.0, context };
        self.post(process, Input::ProposeConfChange(request, change))
    }

    /// Returns the members that are connected to member `local`, in the form that the strict
    /// reconfiguration checks need.
    fn connections(&self, local: NodeId) -> Connections {
        let up: BTreeSet<NodeId> = self.ids_up().into_iter().collect();
        let active = up.into_iter().filter(|id| !self.network.is_cut((*id, local)));
        Connections { local, active_since_ms: active.map(|id| (id, 0)).collect(), now_ms: 60_000 }
    }
}
