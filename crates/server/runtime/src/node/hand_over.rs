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

/// A voter that could take over the leadership. The greatest candidate is the best one, so the
/// fields are in order of importance.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    /// Whether the voter keeps running; `None` if it has not responded.
    stays: Option<bool>,
    /// Whether the voter's log has all committed entries.
    is_current: bool,
    /// The number of voters that this voter reaches; `None` if this voter has not responded.
    reached_voters: Option<usize>,
    /// The oldest connection is preferred.
    connected_since: Reverse<Instant>,
    id: NodeId,
}

impl Node {
    /// Transfers the leadership, if this member has it, to the best voter. Waits for at most one
    /// election timeout to choose it, and one request timeout for the transfer.
    pub async fn hand_over(&self) {
        let local = self.handle.local();
        if !self.handle.inner().shared.raft.view().is_leader {
            return;
        }
        let Some(target) = self.successor().await else { return };

        tracing::info!(%local, %target, "leadership transfer starting");
        self.handle.send(Input::TransferLeader(target));

        // The wait is interrupted regularly, to notice if this member stops meanwhile.
        let deadline = Instant::now() + self.handle.options().timing.request_timeout();
        let mut raft = self.handle.inner().shared.raft.subscribe();
        while Instant::now() < deadline {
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

    /// Chooses the next leader among the connected voters. A transfer blocks writes until its target
    /// has caught up, and a frozen process keeps its connections. So each voter is queried first.
    async fn successor(&self) -> Option<NodeId> {
        let handle = &self.handle;
        let membership = handle.membership();
        let raft = &handle.inner().shared.raft;
        let committed = raft.committed();
        let timeout = handle.options().timing.election_timeout();

        let others = membership.voters().filter(|voter| voter.id != handle.local());
        let queries = others.filter_map(|voter| {
            // A member that has just restarted opens its streams before this one dials it again.
            let has_returned = handle.transport().has_streams(voter.id);
            let since = match handle.transport().active_since(voter.id) {
                Some(since) => since,
                None if has_returned => Instant::now(),
                None => return None,
            };
            let peer = Peer { id: voter.id, urls: voter.peer_urls.clone(), timeout };
            Some(async move {
                let presence = tokio::time::timeout(timeout, presence_at(handle, &peer)).await;
                (peer.id, since, presence.ok().flatten())
            })
        });
        let responses = join_all(queries).await;

        // This is empty if another member has taken over meanwhile.
        let followers = raft.status()?.progress;
        let candidates = responses.into_iter().filter_map(|(id, since, presence)| {
            let (_, progress) = followers.iter().find(|(follower, _)| *follower == id)?;
            Some(Candidate {
                stays: presence.as_ref().map(|presence| !presence.is_stopping),
                is_current: progress.matched >= committed,
                reached_voters: presence.map(|presence| {
                    membership.voters().filter(|voter| presence.reaches(voter.id)).count()
                }),
                connected_since: Reverse(since),
                id,
            })
        });
        candidates.max().map(|candidate| candidate.id)
    }

    /// Members that do not know the new leader yet still send their proposals here, and raft
    /// forwards them. Returns when no proposal has arrived for some ticks, at the latest after one
    /// election timeout.
    async fn pass_on_late_proposals(&self) {
        let timing = self.handle.options().timing;
        let deadline = Instant::now() + timing.election_timeout();
        let mut before = None;
        while Instant::now() < deadline {
            let forwarded = self.api.forwarded();
            if before == Some(forwarded) {
                return;
            }
            before = Some(forwarded);

            let is_running = self.handle.sleep(LATE_TICKS * timing.tick).await;
            if !is_running {
                return;
            }
        }
    }
}
