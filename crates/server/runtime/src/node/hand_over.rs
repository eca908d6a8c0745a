//! Hands the leadership to another member before this one stops.

use std::time::{Duration, Instant};

use consensus::Input;
use types::NodeId;

use super::Node;

/// If no forwarded proposal arrives for this many ticks, a former leader assumes that all members
/// know the new leader.
const LATE_TICKS: u32 = 3;
/// How often a stopping leader checks whether another member has taken over.
const TRANSFER_POLL: Duration = Duration::from_millis(10);

impl Node {
    /// Transfers the leadership, if this member has it, to the voter that has been connected to it
    /// longest. Waits for the transfer for at most one request timeout.
    pub async fn hand_over(&self) {
        let local = self.handle.local();
        if !self.handle.inner().shared.raft.view().is_leader {
            return;
        }
        let voters: Vec<NodeId> =
            self.handle.membership().voters().map(|member| member.id).collect();
        let transport = self.handle.transport();
        let connected = voters.into_iter().filter(|id| *id != local);
        let oldest = connected
            .filter_map(|id| transport.active_since(id).map(|since| (since, id)))
            .min()
            .map(|(_, id)| id);
        let Some(target) = oldest else { return };
        tracing::info!(%local, %target, "leadership transfer starting");
        self.handle.send(Input::TransferLeader(target));
        let limit = Instant::now() + self.handle.options().timing.request_timeout();
        let mut raft = self.handle.inner().shared.raft.subscribe();
        while Instant::now() < limit {
            let moved = raft.wait_for(|view| !view.is_leader && view.leader.is_some());
            match tokio::time::timeout(TRANSFER_POLL, moved).await {
                Ok(_) => break,
                Err(_) if self.handle.stop().reason().is_some() => break,
                Err(_) => {}
            }
        }
        self.pass_on_late_proposals().await;
        tracing::info!(%local, "leadership transfer finished");
    }

    /// Members that do not know the new leader yet still send their proposals here, and raft
    /// forwards them. Returns when no proposal has arrived for some ticks, at the latest after one
    /// election timeout.
    async fn pass_on_late_proposals(&self) {
        let timing = self.handle.options().timing;
        let limit = Instant::now() + timing.election_timeout();
        let mut before = None;
        while Instant::now() < limit {
            let forwarded = self.api.forwarded();
            let is_quiet = before.replace(forwarded) == Some(forwarded);
            if is_quiet || !self.handle.sleep(LATE_TICKS * timing.tick).await {
                return;
            }
        }
    }
}
