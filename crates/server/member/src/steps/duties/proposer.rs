//! Proposals that are valid only while this member leads a certain term.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Instant;

use apply::Reply;
use bytes::Bytes;
use consensus::Input;
use tokio::sync::oneshot;
use types::{EtcdError, RequestId, Term};

use crate::host::Host;
use crate::message::{Message, ToDuties};
use crate::shared::Shared;
use crate::waiters::{BatcherId, Outcome};

/// Proposes entries, and has [`ToDuties::Answered`] sent for each outcome. The limits for client
/// requests do not apply, because the duties limit their proposals themselves.
pub(super) struct Proposer {
    shared: Arc<Shared>,
    host: Arc<dyn Host>,
    waker: Waker,
}

/// A proposal without an outcome. Dropping it ends the wait.
pub(super) struct Pending {
    shared: Arc<Shared>,
    id: RequestId,
    outcome: oneshot::Receiver<Outcome>,
    deadline: Instant,
}

struct SendAnswered(Arc<dyn Host>);

impl Wake for SendAnswered {
    fn wake(self: Arc<Self>) {
        self.0.send(Message::Duties(ToDuties::Answered));
    }
}

impl Proposer {
    pub(super) fn new(shared: &Arc<Shared>, host: Arc<dyn Host>) -> Self {
        let waker = Arc::new(SendAnswered(Arc::clone(&host))).into();
        Self { shared: Arc::clone(shared), host, waker }
    }

    pub(super) fn propose(&self, term: Term, encode: impl FnOnce(RequestId) -> Bytes) -> Pending {
        let (shared, id) = (Arc::clone(&self.shared), self.shared.next_id());
        let (sender, mut outcome) = oneshot::channel();
        // This registers the waker. There can be no outcome yet.
        drop(Pin::new(&mut outcome).poll(&mut Context::from_waker(&self.waker)));
        shared.waiters.propose(BatcherId::NONE, shared.local, term, [(id, sender)]);
        self.host.send(Input::ProposeAsLeader { term, requests: vec![(id, encode(id))] }.into());
        let deadline = shared.clock.now() + shared.options.timing.request_timeout();
        Pending { shared, id, outcome, deadline }
    }

    /// Returns the result of a proposal if it has one. The proposal must be dropped then.
    pub(super) fn result(&self, pending: &mut Pending) -> Option<Result<(), EtcdError>> {
        match Pin::new(&mut pending.outcome).poll(&mut Context::from_waker(&self.waker)) {
            Poll::Pending if self.shared.clock.now() < pending.deadline => None,
            Poll::Pending => Some(Err(EtcdError::Timeout)),
            Poll::Ready(Err(_)) => Some(Err(EtcdError::Stopped)),
            Poll::Ready(Ok(outcome)) => Some(match outcome.reply {
                Ok(Reply::V3(Err(error))) | Err(error) => Err(error),
                Ok(_) => Ok(()),
            }),
        }
    }

    /// Empties `slot` and returns the result if the proposal there has one.
    pub(super) fn take_result(&self, slot: &mut Option<Pending>) -> Option<Result<(), EtcdError>> {
        let result = self.result(slot.as_mut()?)?;
        *slot = None;
        Some(result)
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        self.shared.waiters.forget(self.id);
    }
}
