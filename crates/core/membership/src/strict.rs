//! The checks of `--strict-reconfig-check`: whether a membership change would endanger the quorum
//! now.
//!
//! Owns:       nothing; pure functions of the membership and the proposer's connections.
//! Uses:       `Membership`.
//! Never:      used while applying entries, because members have different connections and would
//!             disagree.
//! Invariants: none.
//! Source:     internals/peer-protocol.md, etcd 3.4's v2 API, etcd's v3 API.

use std::collections::BTreeMap;

use types::{EtcdError, NodeId};

use crate::Membership;

/// How long a peer must have been connected to count as healthy, in milliseconds.
pub const HEALTH_INTERVAL_MS: u64 = 5_000;
/// The fraction of the leader's log that a learner must have before it can be promoted, in tenths.
const LEARNER_READY_TENTHS: u128 = 9;

/// The peer connections of the *proposer*, the member that is about to propose a membership change.
/// All times are milliseconds on the proposer's monotonic clock.
#[derive(Clone, Debug, Default)]
pub struct Connections {
    /// ID of the proposer, which counts as connected to itself.
    pub local: NodeId,
    /// For each connected peer, the time since which it has been connected without interruption.
    /// Disconnected peers have no entry.
    pub active_since_ms: BTreeMap<NodeId, u64>,
    /// The current time.
    pub now_ms: u64,
}

impl Connections {
    /// Whether a member is the proposer, or has been connected for longer than
    /// [`HEALTH_INTERVAL_MS`].
    fn is_connected(&self, id: NodeId) -> bool {
        let long_enough = |since: &u64| since.saturating_add(HEALTH_INTERVAL_MS) < self.now_ms;
        id == self.local || self.active_since_ms.get(&id).is_some_and(long_enough)
    }

    /// Whether the proposer has no connection to a member at all. This is not the opposite of
    /// [`Self::is_connected`]: for a member that has only just connected, both are false.
    fn is_down(&self, id: NodeId) -> bool {
        id != self.local && !self.active_since_ms.contains_key(&id)
    }
}

/// How many members must be connected before a voter is added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// A quorum of the enlarged cluster, in which the new member counts as disconnected (etcd 3.6
    /// and later).
    Quorum,
    /// All voters (etcd 3.5 and earlier; the v2 API follows etcd 3.4).
    All,
}

impl Membership {
    /// Checks whether a member may be added.
    ///
    /// # Errors
    /// Too few voters have [started](crate::Member::is_started), or too few are connected to the
    /// proposer.
    pub fn check_add(
        &self,
        is_learner: bool,
        connections: &Connections,
        rule: Rule,
    ) -> Result<(), EtcdError> {
        let (voters, started) = self.count_voters(None);

        // A new voter counts towards the quorum before it has started, so the started voters must
        // form the new quorum alone. The exception is a cluster with a single voter, which could
        // otherwise never grow.
        let is_single_member = started == 1 && voters == 1;
        if !is_learner && !is_single_member && started < quorum(voters + 1) {
            return Err(EtcdError::MemberNotEnoughStarted);
        }

        // Unlike the check above, the check of connections also applies when the new member is a
        // learner, as in every release of etcd.
        let connected = self.count_connected(connections);
        let needed = match rule {
            // The quorum of two voters is two, and the new voter is not connected yet. Without this
            // exception, a cluster with a single voter could never grow.
            Rule::Quorum if voters == 1 => 1,
            Rule::Quorum => quorum(voters + 1),
            Rule::All => voters,
        };
        if connected < needed { Err(EtcdError::Unhealthy) } else { Ok(()) }
    }

    /// Checks whether a member may be removed.
    ///
    /// # Errors
    /// Too few of the remaining members are started or connected.
    pub fn check_remove(&self, id: NodeId, connections: &Connections) -> Result<(), EtcdError> {
        // A learner has no vote, so its removal does not affect the quorum.
        if self.members.get(&id).is_some_and(|member| member.is_learner) {
            return Ok(());
        }

        let (voters, started) = self.count_voters(Some(id));
        if started < quorum(voters) {
            return Err(EtcdError::MemberNotEnoughStarted);
        }

        // A disconnected member does not contribute to the quorum, so its removal can only help. An
        // ID that belongs to no member passes here too; `validate` refuses it later.
        if connections.is_down(id) {
            return Ok(());
        }

        // The connected voters that remain must form a quorum of the smaller cluster. One voter is
        // always subtracted, even if the member to remove has connected too recently to be counted.
        // The check is then stricter than necessary.
        let all = self.voters().count();
        let left = self.count_connected(connections).saturating_sub(1);
        if left < quorum(all.saturating_sub(1)) { Err(EtcdError::Unhealthy) } else { Ok(()) }
    }

    /// Checks whether enough members are started to promote a learner.
    ///
    /// # Errors
    /// Too few members are started.
    pub fn check_promote(&self) -> Result<(), EtcdError> {
        let (voters, started) = self.count_voters(None);
        // The learner counts as started: it must have caught up with the leader to be promoted.
        if started + 1 < quorum(voters + 1) {
            return Err(EtcdError::MemberNotEnoughStarted);
        }
        Ok(())
    }

    /// Returns the number of voters other than `except`, and how many of these are started.
    fn count_voters(&self, except: Option<NodeId>) -> (usize, usize) {
        let voters = self.voters().filter(|member| Some(member.id) != except);
        voters.fold((0, 0), |(all, started), member| {
            (all + 1, started + usize::from(member.is_started()))
        })
    }

    fn count_connected(&self, connections: &Connections) -> usize {
        self.voters().filter(|member| connections.is_connected(member.id)).count()
    }
}

/// Checks whether a learner has enough of the leader's log to become a voter
/// (internals/peer-protocol.md). The arguments are raft's `match` indexes as the leader tracks
/// them: the last log index that the learner is known to have, and the same for the leader itself.
///
/// # Errors
/// The learner is too far behind.
pub fn check_learner_ready(learner_match: u64, leader_match: u64) -> Result<(), EtcdError> {
    let ready = u128::from(learner_match) * 10 >= u128::from(leader_match) * LEARNER_READY_TENTHS;
    if ready { Ok(()) } else { Err(EtcdError::LearnerNotReady) }
}

fn quorum(members: usize) -> usize {
    members / 2 + 1
}

#[cfg(test)]
mod tests;
