//! The proposals of the duties.

use std::sync::Arc;
use std::task::Poll;
use std::time::Instant;

use apply::Reply;
use bytes::Bytes;
use consensus::Input;
use prost::Message as _;
use proto::etcdserverpb::{InternalRaftRequest, RequestHeader};
use proto::raftpb::{ConfChange, ConfChangeType};
use proto::v2_request::V2Request;
use types::{EtcdError, NodeId, RequestId, Term};

use crate::host::Host;
use crate::requests::{Proposal, register};
use crate::steps::asker::{Asked, Asker};
use crate::steps::handles::DutiesHandles;
use crate::waiters::Outcome;

/// Proposes entries, and wakes the step with [`Responded`](crate::message::ToDuties::Responded) for
/// each outcome.
///
/// These proposals skip the admission checks for client requests, because each duty limits its own
/// proposals. Raft's backlog limit still applies to [`Proposer::propose`], though not to the
/// entries of [`Proposer::propose_in`].
pub(super) struct Proposer {
    shared: Arc<DutiesHandles>,
    host: Arc<dyn Host>,
    asker: Asker,
    /// Each [`Pending`] holds a clone of this `Arc`, so its reference count shows whether any
    /// proposals are pending.
    token: Arc<()>,
}

/// A proposal whose outcome a duty is waiting for. Dropping the value stops the waiting, but does
/// not withdraw the proposal.
pub(super) struct Pending {
    shared: Arc<DutiesHandles>,
    id: RequestId,
    outcome: Asked<Outcome>,
    deadline: Instant,
    /// Whether a timeout is counted in the metric of failed proposals, as it is for a client's
    /// proposal.
    is_counted: bool,
    _token: Arc<()>,
}

impl Proposer {
    pub(super) fn new(shared: &Arc<DutiesHandles>, host: Arc<dyn Host>, asker: Asker) -> Self {
        Self { shared: Arc::clone(shared), host, asker, token: Arc::default() }
    }

    /// Returns whether a duty waits for the outcome of a proposal.
    pub(super) fn has_pending(&self) -> bool {
        Arc::strong_count(&self.token) > 1
    }

    /// Proposes an entry that is valid only while this member leads `term`. It is never forwarded.
    pub(super) fn propose_in(
        &self,
        term: Term,
        encode: impl FnOnce(RequestId) -> Bytes,
    ) -> Pending {
        self.as_leader(term, |id| Input::ProposeAsLeader { term, requests: vec![(id, encode(id))] })
    }

    /// Proposes a change of the membership, as the leader of `term`.
    pub(super) fn propose_change(
        &self,
        term: Term,
        change_type: ConfChangeType,
        NodeId(node_id): NodeId,
        context: Bytes,
    ) -> Pending {
        self.as_leader(term, |id| {
            Input::ProposeConfChange(id, ConfChange { id: id.0, change_type, node_id, context })
        })
    }

    /// Proposes a request with the permissions of `root`. A follower forwards it to the leader. The
    /// result `NoLeader` means that raft has not accepted the request, so it is safe to retry.
    pub(super) fn propose(&self, request: InternalRaftRequest) -> Pending {
        self.propose_encoded(|id| self.shared.logins.encode_own(id, request))
    }

    /// Like [`Proposer::propose`], for an entry of any kind.
    pub(super) fn propose_encoded(&self, encode: impl FnOnce(RequestId) -> Bytes) -> Pending {
        let id = self.shared.ids.next();
        let (sender, outcome) = self.asker.channel();
        let leader = self.shared.raft.view().leader;
        let proposal = Proposal { id, leader, data: encode(id), sender };

        // The waiter is registered before raft gets the proposal, so that no outcome is missed.
        let accepted = register(&self.shared.raft, &self.shared.waiters, std::iter::once(proposal));
        self.host.send(Input::Propose(accepted).into());
        let is_counted = true;
        self.pending(id, outcome, is_counted)
    }

    fn as_leader(&self, term: Term, input: impl FnOnce(RequestId) -> Input) -> Pending {
        let id = self.shared.ids.next();
        let (sender, outcome) = self.asker.channel();

        self.shared.waiters.propose(self.shared.local, term, [(id, sender)]);
        self.host.send(input(id).into());
        let is_counted = false;
        self.pending(id, outcome, is_counted)
    }

    fn pending(&self, id: RequestId, outcome: Asked<Outcome>, is_counted: bool) -> Pending {
        let shared = Arc::clone(&self.shared);
        let deadline = shared.clock.now() + shared.options.timing.request_timeout();
        Pending { shared, id, outcome, deadline, is_counted, _token: Arc::clone(&self.token) }
    }
}

impl Pending {
    /// Returns the result once there is one. Do not call this again after that.
    pub(super) fn result(&mut self) -> Option<Result<(), EtcdError>> {
        match self.outcome.poll() {
            Poll::Pending if self.shared.clock.now() < self.deadline => None,
            Poll::Pending => {
                self.shared.stats.proposals_failed.add(u64::from(self.is_counted));
                Some(Err(EtcdError::Timeout))
            }
            // The sender was dropped without an outcome, because the tables of waiting requests
            // accept no proposals once the member has stopped.
            Poll::Ready(None) => Some(Err(EtcdError::Stopped)),
            Poll::Ready(Some(outcome)) => Some(match outcome.reply {
                Ok(Reply::V3(Err(error))) | Err(error) => Err(error),
                Ok(Reply::Members(Err(error))) => Err(error.to_etcd_error()),
                // The request has succeeded, or it was a v2 request. The reply to a v2 request is
                // not examined, so that request counts as successful even if the reply is an error.
                Ok(_) => Ok(()),
            }),
        }
    }
}

/// If the proposal in `slot` has a result, returns the result and empties `slot`.
pub(super) fn take_result(slot: &mut Option<Pending>) -> Option<Result<(), EtcdError>> {
    let result = slot.as_mut()?.result()?;
    *slot = None;
    Some(result)
}

/// Encodes an entry about a member or about the cluster version, with the given request ID. The
/// entry names no user, because applying it requires no permission.
pub(super) fn encode(RequestId(id): RequestId, proposal: duties::Proposal) -> Bytes {
    match proposal {
        duties::Proposal::V2(request) => V2Request { id, ..request }.encode(),
        duties::Proposal::V3(mut request) => {
            request.header = Some(RequestHeader { id, ..RequestHeader::default() });
            request.encode_to_vec().into()
        }
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        self.shared.waiters.forget(self.id);
    }
}
