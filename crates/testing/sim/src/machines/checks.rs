//! What must hold with automatic membership.

use membership::Membership;
use rand::seq::SliceRandom as _;
use types::{ClusterId, NodeId};

use super::Phase;
use crate::Violation;
use crate::world::World;

/// How long nothing may happen after the majority has lost its data, in microseconds.
const OBSERVATION_US: u64 = 2_000_000;

impl World {
    /// Checks the cluster in which a member is about to start.
    pub(super) fn check_cluster(&self, cluster: ClusterId) -> Result<(), Violation> {
        match self.members.values().map(|it| it.bootstrap_data.cluster_id).find(|it| *it != cluster)
        {
            Some(first) => {
                Err(Violation::new("one cluster", format!("{cluster} starts beside {first}")))
            }
            None => Ok(()),
        }
    }

    /// Checks that a leader removes by itself only a member whose volume is gone.
    pub(crate) fn check_replacement(&mut self, id: NodeId) -> Result<(), Violation> {
        self.stats.add("members replaced", 1);
        if self.machines.iter().any(|machine| machine.own.id == id) {
            return Err(Violation::new("replacement", format!("{id} still has its volume")));
        }
        Ok(())
    }

    /// Returns why some machine is not a voter, or `None` if all are voters.
    pub(crate) fn missing_strength(&self, membership: &Membership) -> Option<String> {
        let stays =
            |id| membership.voters().any(|it| it.id == id) && self.retiring().all(|it| it != id);
        let missing = self.machines.iter().find(|it| !it.is_duplicate && !stays(it.own.id))?;
        Some(format!("{:?} is no voter: {}", missing.own, missing.reason))
    }

    /// Deletes all volumes but one. The emptied machines must wait, whether or not they can reach
    /// the survivor.
    pub(crate) fn check_lost_majority(&mut self) -> Result<(), Violation> {
        self.machines.iter_mut().for_each(|machine| machine.reason.clear());
        let mut victims: Vec<usize> =
            (0..self.machines.len()).filter(|it| !self.machines[*it].is_duplicate).collect();
        let listed = self.machines[victims.len() - 1].listed.clone();
        victims.shuffle(&mut self.rng);
        let survivor = victims.remove(0);
        for &index in &victims {
            self.machines[index].listed.clone_from(&listed);
            self.lose_volume(index)?;
        }
        for expected in ["the majority has lost its data", "a new cluster needs all"] {
            self.run_until(self.schedule.now_us() + OBSERVATION_US)?;
            for machine in victims.iter().map(|index| &self.machines[*index]) {
                if !matches!(machine.phase, Phase::Empty(..))
                    || !machine.reason.starts_with(expected)
                {
                    return Err(Violation::new(
                        "lost majority",
                        format!("{:?}: {}", machine.own, machine.reason),
                    ));
                }
            }
            self.network.cut_off(
                &[self.machines[survivor].own.id],
                self.machines.iter().map(|it| it.own.id),
            );
        }
        Ok(())
    }
}
