//! Checks that automation gives neither a vote nor the leadership to a member that reaches fewer
//! voters than the leader. The cluster would then survive fewer failures than before.

use std::collections::BTreeMap;

use types::NodeId;

use crate::Violation;
use crate::liveness::LIMIT_US;
use crate::world::World;

/// Election timeouts after which a takeover that was decided before a cut has ended.
const GRACE_TIMEOUTS: u64 = 4;
/// Election timeouts for ten checks that each wait for a lost query, and for the takeover.
const TAKEOVER_TIMEOUTS: u64 = 30;

/// For each leader, the voters that its learner did not reach when it last considered a promotion.
pub(crate) type Unreached = BTreeMap<NodeId, Vec<NodeId>>;

impl World {
    pub(crate) fn promotion_considered(&mut self, leader: NodeId, learner: NodeId) {
        let unreached = self.reached_only_by(leader, learner);
        self.oracles.unreached.insert(leader, unreached);
    }

    /// A link that broke after the leader's queries began does not count.
    pub(crate) fn check_learner_reaches_voters(
        &mut self,
        leader: NodeId,
        learner: NodeId,
    ) -> Result<(), Violation> {
        let before = self.oracles.unreached.remove(&leader).unwrap_or_default();
        match self.reached_only_by(leader, learner).iter().find(|it| before.contains(it)) {
            Some(voter) => Err(Violation::new(
                "automation",
                format!("{learner} is promoted, but cannot reach {voter}"),
            )),
            None => Ok(()),
        }
    }

    /// Separates the two followers with the highest priorities. Neither may take over.
    pub(crate) fn check_takeover(&mut self) -> Result<(), Violation> {
        let options = |id| self.members[&id].running.as_ref().map(|it| &it.service.shared.options);
        let priority = |id| options(id).map(|it| it.policies.leader_priority);
        let Some(leader) = self.leader_id() else { return Ok(()) };
        let mut followers = self.ids_up();
        followers.retain(|id| *id != leader);
        followers.sort_by_key(|id| priority(*id));
        let (&[.., second, first], Some(options)) = (&followers[..], options(leader)) else {
            return Ok(());
        };
        if priority(first) <= priority(leader) {
            return Ok(());
        }
        let timeout_us =
            u64::try_from(options.timing.election_timeout().as_micros()).expect("a short timeout");
        self.network.cut_between(first, second);
        self.run_until(self.schedule.now_us() + GRACE_TIMEOUTS * timeout_us)?;
        if self.leader_id() == Some(leader) {
            self.stats.add("preferred leaders with a cut link", 1);
            self.run_until(self.schedule.now_us() + TAKEOVER_TIMEOUTS * timeout_us)?;
            if let Some(id) = self.leader_id().filter(|it| [first, second].contains(it)) {
                return Err(Violation::new(
                    "automation",
                    format!("{id} took over from {leader}, but reaches fewer voters"),
                ));
            }
        }
        self.network.join();
        self.settle(self.schedule.now_us() + LIMIT_US)
    }

    /// Returns the running voters that `leader` reaches and `other` does not.
    fn reached_only_by(&self, leader: NodeId, other: NodeId) -> Vec<NodeId> {
        let Some(running) = &self.members[&leader].running else { return Vec::new() };
        let membership = running.service.shared.summary.membership();
        let is_cut = |from, to| self.network.is_cut((from, to)) || self.network.is_cut((to, from));
        let mut ids = self.ids_up();
        ids.retain(|&id| {
            membership.voters().any(|it| it.id == id) && !is_cut(leader, id) && is_cut(other, id)
        });
        ids
    }
}
