//! Hands the leadership to another member before this one stops.

use std::cmp::Reverse;
use std::time::{Duration, Instant};

use consensus::Input;
use futures_util::future::join_all;
use member::message::Peer;
use types::NodeId;

use super::Node;
use crate::queries::presence_at;

/// If no forwarded proposal arrives for this many ticks, a former leader assumes that all members
/// know the new leader.
const LATE_TICKS: u32 = 3;
/// How often a stopping leader checks whether another member has taken over.
const TRANSFER_POLL: Duration = Duration::from_millis(10);

impl Node {
    /// Transfers the leadership, if this member has it, to the fittest voter. Waits for at most one
    /// election timeout to choose it, and one request timeout for the transfer.
    pub async fn hand_over(&self) {
        let local = self.handle.local();
        if !self.handle.inner().shared.raft.view().is_leader {
            return;
        }
        let Some(target) = self.successor().await else { return };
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
        let has_moved = self.handle.leader().is_some_and(|leader| leader != local);
        self.pass_on_late_proposals().await;
        if has_moved {
            tracing::info!(%local, "leadership transfer finished");
        } else {
            tracing::warn!(%local, %target, "leadership transfer failed");
        }
    }

    /// Chooses among the connected voters. A transfer blocks writes until its target has caught up,
    /// and a frozen process keeps its connections, so each is asked first.
    async fn successor(&self) -> Option<NodeId> {
        let (handle, membership) = (&self.handle, self.handle.membership());
        let raft = &handle.inner().shared.raft;
        let (committed, timeout) = (raft.committed(), handle.options().timing.election_timeout());
        let queries = membership.voters().filter(|it| it.id != handle.local()).filter_map(|it| {
            // A member that has just restarted opens its streams before this one dials it again.
            let has_returned = handle.transport().has_streams(it.id);
            let since =
                handle.transport().active_since(it.id).or(has_returned.then(Instant::now))?;
            let peer = Peer { id: it.id, urls: it.peer_urls.clone(), timeout };
            Some(async move {
                let presence = tokio::time::timeout(timeout, presence_at(handle, &peer)).await;
                (peer.id, since, presence.ok().flatten())
            })
        });
        let responses = join_all(queries).await;
        // This is empty if another member has taken over meanwhile.
        let progress = raft.status()?.progress;
        let ranked = responses.into_iter().filter_map(|(id, since, presence)| {
            let is_current = progress.iter().find(|it| it.0 == id)?.1.matched >= committed;
            let stays = presence.as_ref().map(|it| !it.is_stopping);
            let reached =
                presence.map(|it| membership.voters().filter(|voter| it.reaches(voter.id)).count());
            Some((stays, is_current, reached, Reverse(since), id))
        });
        ranked.max().map(|(.., id)| id)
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
