//! Lets a step send queries, mostly to other members, without blocking. The [`Host`] carries them
//! out, and the step is woken when a query completes, with or without a response.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use tokio::sync::oneshot;
use types::NodeId;

use crate::host::Host;
use crate::message::{Message, Peer, Query};
use crate::steps::handles::DutiesHandles;

#[derive(Clone)]
pub(super) struct Asker {
    host: Arc<dyn Host>,
    waker: Waker,
}

/// A query in flight, from which the step collects the response with [`Asked::poll`].
pub(super) struct Asked<T> {
    response: oneshot::Receiver<T>,
    waker: Waker,
}

/// One query that was sent to several members, with the responses that have arrived so far.
#[derive(Default)]
pub(super) struct Round<T> {
    open: Vec<(NodeId, Asked<T>)>,
    responses: Vec<(NodeId, Option<T>)>,
}

struct SendResponded(Arc<dyn Host>, fn() -> Message);

impl Wake for SendResponded {
    fn wake(self: Arc<Self>) {
        self.0.send(self.1());
    }
}

impl Asker {
    /// `responded` creates the message that wakes the step.
    pub(super) fn new(host: Arc<dyn Host>, responded: fn() -> Message) -> Self {
        Self { waker: Arc::new(SendResponded(Arc::clone(&host), responded)).into(), host }
    }

    /// Returns a waker that schedules the step.
    pub(super) fn waker(&self) -> &Waker {
        &self.waker
    }

    /// Returns both ends of a response channel.
    pub(super) fn channel<T>(&self) -> (oneshot::Sender<T>, Asked<T>) {
        let (sender, response) = oneshot::channel();
        let mut asked = Asked { response, waker: self.waker.clone() };
        // This registers the waker. There can be no response yet.
        drop(asked.poll());
        (sender, asked)
    }

    pub(super) fn ask<T>(&self, query: impl FnOnce(oneshot::Sender<T>) -> Query) -> Asked<T> {
        let (sender, asked) = self.channel();
        self.host.send(Message::Ask(query(sender)));
        asked
    }

    /// Sends a query to all other members at once. `timeout` applies separately to each peer URL of
    /// a member.
    pub(super) fn ask_peers<T>(
        &self,
        shared: &DutiesHandles,
        timeout: Duration,
        query: impl Fn(Peer, oneshot::Sender<T>) -> Query,
    ) -> Round<T> {
        let members = shared.state.read().machine.membership().members.clone();
        self.ask_each(members.into_values().filter(|it| it.id != shared.local), timeout, query)
    }

    /// Asks the servers at these members' peer URLs to identify themselves and report their state.
    pub(super) fn ask_presence(
        &self,
        shared: &DutiesHandles,
        members: impl IntoIterator<Item = membership::Member>,
    ) -> Round<joining::Presence> {
        let timeout = 2 * shared.options.timing.election_timeout();
        self.ask_each(members.into_iter(), timeout, Query::Presence)
    }

    /// Like [`Self::ask_peers`], for these members.
    pub(super) fn ask_each<T>(
        &self,
        members: impl Iterator<Item = membership::Member>,
        timeout: Duration,
        query: impl Fn(Peer, oneshot::Sender<T>) -> Query,
    ) -> Round<T> {
        let ask = |member: membership::Member| {
            let peer = Peer { id: member.id, urls: member.peer_urls, timeout };
            (member.id, self.ask(|sender| query(peer, sender)))
        };
        let open: Vec<_> = members.map(ask).collect();

        // Normally a response wakes the step. With nobody to ask, none will arrive, so wake the
        // step here to let it collect the empty result.
        if open.is_empty() {
            self.waker.wake_by_ref();
        }
        Round { open, responses: Vec::new() }
    }
}

impl<T> Asked<T> {
    /// Takes the response, or `Ready(None)` if there will be no response. Do not call this again
    /// after it has returned `Ready`.
    pub(super) fn poll(&mut self) -> Poll<Option<T>> {
        Pin::new(&mut self.response).poll(&mut Context::from_waker(&self.waker)).map(Result::ok)
    }
}

impl<T> Round<T> {
    /// Takes the responses if none is outstanding. A member that did not respond has `None`.
    pub(super) fn take_responses(&mut self) -> Option<Vec<(NodeId, Option<T>)>> {
        self.open.retain_mut(|(id, asked)| match asked.poll() {
            Poll::Ready(response) => {
                self.responses.push((*id, response));
                false
            }
            Poll::Pending => true,
        });

        self.open.is_empty().then(|| std::mem::take(&mut self.responses))
    }
}
