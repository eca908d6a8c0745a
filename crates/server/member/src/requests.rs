//! The entry points for requests to a member. Callers add timeouts, retries and forwarding.

pub mod access;
pub mod events;
pub mod hello;
pub mod promotion;
pub mod renewals;
pub(crate) mod watch_stream;

use bytes::Bytes;
use tokio::sync::oneshot;
use types::{EtcdError, NodeId, RequestId, V2Error};
use v2store::Watch;

use crate::host::Host;
use crate::message::{ApplyJob, Message};
use crate::shared::raft_state::{RaftState, RaftView};
use crate::v2_watch::{Slot, V2Registered, V2Registration, V2Watch};
use crate::waiters::{Outcome, Waiters};

/// A client write.
pub struct Proposal {
    /// The ID that is encoded in `data`.
    pub id: RequestId,
    /// The leader at the time when the proposal was made.
    pub leader: Option<NodeId>,
    /// The content of the log entry.
    pub data: Bytes,
    /// Receives the outcome. `NoLeader` means that the proposal may be retried.
    pub sender: oneshot::Sender<Outcome>,
}

/// Registers each proposal's `sender` in `waiters`, so that it gets the proposal's outcome. Returns
/// the proposals that must be passed to raft.
pub fn register(
    raft: &RaftState,
    waiters: &Waiters,
    proposals: impl Iterator<Item = Proposal>,
) -> Vec<(RequestId, Bytes)> {
    let RaftView { leader, term, .. } = raft.view();
    // If the sender is closed, its client has stopped waiting, and the write is dropped.
    let wanted = proposals.filter(|proposal| !proposal.sender.is_closed());
    let (_, count_max) = wanted.size_hint();
    let mut accepted = Vec::with_capacity(count_max.unwrap_or(0));
    let mut waiting = Vec::with_capacity(accepted.capacity());

    for Proposal { id, leader: chosen, data, sender } in wanted {
        if chosen.is_some() && chosen == leader {
            accepted.push((id, data));
            waiting.push((id, sender));
        } else {
            // The leader was lost or has changed while the proposal was queued. Raft has not seen
            // the proposal, so the caller can retry it without the risk of applying it twice.
            let _ = sender.send(Outcome::not_taken());
        }
    }

    // Without a leader, the loop has rejected every proposal, so `accepted` is empty.
    let Some(leader) = leader else { return accepted };
    waiters.propose(leader, term, waiting);

    // The leader may have changed since `raft.view()` was read above. `waiters` may then have
    // handled the change before these proposals were registered, and would leave them waiting.
    // Raft has not seen them yet, so they are rejected here and can be retried.
    if raft.view().leader != Some(leader) {
        let ids: Vec<RequestId> = accepted.drain(..).map(|(id, _)| id).collect();
        waiters.reject(&ids, EtcdError::NoLeader);
    }
    accepted
}

/// Registers a watcher of the v2 tree.
///
/// # Errors
/// `Stopped` when the member stops. The inner error has code 401: the events that the watcher asks
/// for have been deleted from the history.
pub async fn watch_v2(
    host: &dyn Host,
    (watch, slot): (Watch, Slot),
) -> Result<Result<V2Watch, V2Error>, EtcdError> {
    let (reply, registered) = oneshot::channel();
    host.send(ApplyJob::V2Watch(vec![V2Registration { watch, slot, reply }]).into());
    let V2Registered { watch, search } = match registered.await.map_err(|_| EtcdError::Stopped)? {
        Ok(registered) => registered,
        Err(refusal) => return Ok(Err(refusal)),
    };

    // A watcher may ask for events from a past index. The event that it waits for may then have
    // happened already, so the history of v2 events is searched for it.
    let Some(search) = search else { return Ok(Ok(watch)) };
    let (reply, found) = oneshot::channel();
    host.send(Message::V2Search((search, reply)));
    Ok(found.await.map_err(|_| EtcdError::Stopped)?.map(|found| match found {
        Some(delivery) => watch.responded(delivery),
        None => watch,
    }))
}
