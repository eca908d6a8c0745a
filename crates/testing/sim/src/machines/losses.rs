//! Deletes volumes and retires members, on no more than a minority of the machines at a time.

use rand::RngExt;
use simdisk::SimDisk;
use types::NodeId;

use super::{MachineEvent, Phase};
use crate::Violation;
use crate::world::World;

/// Whether a machine counts towards the majority that keeps its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Health {
    Whole,
    /// The operator removes this member. Its volume then returns.
    Retiring(NodeId),
    Lost,
    /// A voter again as of this index, which the other members have yet to record as committed.
    Promoted(u64),
}

impl World {
    pub(super) fn loss_turn(&mut self) -> Result<(), Violation> {
        if !self.faults_last {
            return Ok(());
        }
        let pause_us = self.rng.random_range(0..800_000);
        self.after(pause_us, MachineEvent::Loss);
        (0..self.machines.len())
            .for_each(|index| self.machines[index].health = self.health_of(index));
        let index = self.rng.random_range(0..self.machines.len());
        let victim = &self.machines[index];
        let others = || self.machines.iter().filter(|it| it.own != victim.own);
        let is_affordable =
            others().filter(|it| it.health != Health::Whole).count() < self.config.members / 2;
        // The checks track a single log, so a cluster that has started must not vanish entirely.
        let is_known = self.members.is_empty() || others().any(|it| it.plan.is_some());
        // A machine with a duplicate name could legitimately take over the vacated name.
        let is_contested = others().any(|it| it.own.name == victim.own.name);
        if is_contested || !is_affordable || !is_known || self.rng.random_bool(0.4) {
            return Ok(());
        }
        let is_voter = victim.health == Health::Whole && matches!(victim.phase, Phase::Member);
        if is_voter && self.rng.random_ratio(1, 4) {
            self.machines[index].health = Health::Retiring(victim.own.id);
            return Ok(());
        }
        self.lose_volume(index)
    }

    pub(super) fn lose_volume(&mut self, index: usize) -> Result<(), Violation> {
        self.stats.add("fault: volume lost", 1);
        let machine = &mut self.machines[index];
        let id = std::mem::take(&mut machine.own.id);
        (machine.phase, machine.health, machine.plan) = (Phase::Down, Health::Lost, None);
        machine.disk = SimDisk::new(self.rng.random());
        self.lose_disk(id)
    }

    fn health_of(&self, index: usize) -> Health {
        let machine = &self.machines[index];
        let is_voter = || {
            self.best_informed()
                .is_some_and(|(_, it)| it.voters().any(|it| it.id == machine.own.id))
        };
        let is_recorded = |commit| {
            let mut members = self.members.values().filter(|it| !it.is_gone);
            members.all(|it| it.read_log().ok().flatten().is_some_and(|log| log.commit >= commit))
        };
        match machine.health {
            Health::Retiring(id) if id != machine.own.id => Health::Lost,
            Health::Lost if is_voter() => Health::Promoted(self.oracles.committed_entries()),
            Health::Promoted(commit) if is_recorded(commit) => Health::Whole,
            health => health,
        }
    }

    /// Returns the members that the operator wants to remove.
    pub(crate) fn retiring(&self) -> impl Iterator<Item = NodeId> {
        self.machines
            .iter()
            .filter_map(|it| if let Health::Retiring(id) = it.health { Some(id) } else { None })
    }
}
