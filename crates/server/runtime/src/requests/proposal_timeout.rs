//! The error for a client whose proposal had no outcome in time.
//!
//! Source:     etcd `server/etcdserver/v3_server.go` (parseProposeCtxErr).

use std::time::{Duration, Instant};

use types::{EtcdError, NodeId};

use crate::handle::Handle;

/// What this member knows about the time during which a proposal waited for its outcome.
#[derive(Clone, Copy, Debug)]
struct TimeoutFacts {
    began: Instant,
    /// When this member learned of the current leader.
    leader_elected: Option<Instant>,
    election_timeout: Duration,
    /// Whether a connection lasted for the whole time that the proposal waited: the connection to
    /// the leader or, if this member leads, those to a quorum.
    connected: bool,
}

impl TimeoutFacts {
    /// Returns the error that names the most likely reason for the timeout: the previous leader was
    /// lost, or the connection.
    fn error(self) -> EtcdError {
        // An election takes up to two election timeouts. So if a leader was elected this soon after
        // the proposal, the proposal probably went to a leader that had already failed.
        let was_leader_lost = self.leader_elected.is_some_and(|elected| {
            self.began < elected && self.began + 2 * self.election_timeout > elected
        });
        if was_leader_lost {
            EtcdError::TimeoutDueToLeaderFail
        } else if self.connected {
            EtcdError::Timeout
        } else {
            EtcdError::TimeoutDueToConnectionLost
        }
    }
}

impl Handle {
    /// Returns the error for a proposal that has waited until its deadline without an outcome.
    pub(crate) fn timeout_error(&self, deadline: tokio::time::Instant) -> EtcdError {
        let timing = self.options().timing;
        let deadline = deadline.into_std();
        let began = deadline.checked_sub(timing.request_timeout()).unwrap_or(deadline);

        let facts = TimeoutFacts {
            began,
            leader_elected: self.inner().shared.raft.leader_elected(),
            election_timeout: timing.election_timeout(),
            connected: self.connected_since(began),
        };
        facts.error()
    }

    /// Whether the connection to the leader has lasted since before `began`. If this member leads,
    /// the connections to a quorum count instead.
    fn connected_since(&self, began: Instant) -> bool {
        let Some(leader) = self.leader() else { return true };
        let transport = self.transport();
        let is_connected =
            |id: NodeId| transport.active_since(id).is_some_and(|since| since < began);
        if leader != self.local() {
            return is_connected(leader);
        }

        let members: Vec<NodeId> = self.membership().members.keys().copied().collect();
        let others = members.iter().filter(|id| **id != leader && is_connected(**id)).count();
        others + 1 > members.len() / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proposal_timeout_error_distinguishes_leader_failure_from_connection_loss() {
        let now = Instant::now();
        let at = |seconds: u64| now + Duration::from_secs(seconds);
        let error = |began, leader_elected: Option<u64>, connected| {
            let leader_elected = leader_elected.map(at);
            let election_timeout = Duration::from_secs(1);
            TimeoutFacts { began: at(began), leader_elected, election_timeout, connected }.error()
        };
        for (began, elected, connected, expected) in [
            (10, None, true, EtcdError::Timeout),
            (10, Some(5), true, EtcdError::Timeout),
            (10, Some(5), false, EtcdError::TimeoutDueToConnectionLost),
            (10, Some(11), true, EtcdError::TimeoutDueToLeaderFail),
            (10, Some(11), false, EtcdError::TimeoutDueToLeaderFail),
            // The proposal was made more than two election timeouts before the leader was elected.
            (10, Some(12), true, EtcdError::Timeout),
            (10, Some(10), true, EtcdError::Timeout),
        ] {
            assert_eq!(error(began, elected, connected), expected, "{began} {elected:?}");
        }
    }
}
