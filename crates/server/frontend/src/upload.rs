//! Reserves memory for a large request before the rest of it is read. While a request waits here,
//! flow control holds its sender back.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use shares::{Client, Demand, Grant, Resource};
use types::{EtcdError, limits};

/// A request is in memory as it was received, as a log entry, and as a stored key-value pair.
const COPIES: usize = 3;

/// The memory for one call's requests, one at a time.
#[derive(Default)]
pub(crate) struct Upload {
    /// Set if the requests may be read outside the task of their connection.
    client: Option<Client>,
    /// `None` between requests, and for a small request.
    state: Option<Box<State>>,
}

enum State {
    Waiting(BoxFuture<'static, Result<Grant, EtcdError>>),
    Receiving(Grant),
}

impl Upload {
    /// For a stream of requests, which another task may read.
    pub(crate) fn of_stream() -> Self {
        Self { client: Client::current(), state: None }
    }

    /// Ready when reading may continue for the current request, which has up to `bytes`.
    pub(crate) fn poll_reserve(
        &mut self,
        bytes: usize,
        context: &mut Context<'_>,
    ) -> Poll<Result<(), EtcdError>> {
        // A large request joins the queue once. A small one needs no reservation.
        if self.state.is_none()
            && bytes > limits::REQUEST_SMALL_BYTES
            && let Some(client) = self.client.clone().or_else(Client::current)
        {
            // While the request waits, its client can send at most one flow-control window of data.
            let waiting_bytes = bytes.min(client.window_bytes());
            let demand = Demand { waiting_bytes, ..bytes.saturating_mul(COPIES).into() };
            let wait = async move { client.acquire(Resource::RequestMemory, demand).await };
            self.state = Some(Box::new(State::Waiting(Box::pin(wait))));
        }

        if let Some(State::Waiting(wait)) = self.state.as_deref_mut() {
            let granted = ready!(wait.as_mut().poll(context));
            // The finished future must not be polled again, even if `?` returns an error.
            self.state = None;
            self.state = Some(Box::new(State::Receiving(granted?)));
        }
        Poll::Ready(Ok(()))
    }

    pub(crate) async fn reserve(&mut self, bytes: usize) -> Result<(), EtcdError> {
        poll_fn(|context| self.poll_reserve(bytes, context)).await
    }

    /// Whether memory is reserved for the current request.
    pub(crate) fn is_reserved(&self) -> bool {
        matches!(self.state.as_deref(), Some(State::Receiving(_)))
    }

    /// Records that the client has sent more.
    #[inline]
    pub(crate) fn received(&self, bytes: usize) {
        if let Some(State::Receiving(grant)) = self.state.as_deref() {
            grant.received(bytes);
        }
    }

    /// Ends the current request. Its memory stays reserved until the result is dropped.
    #[inline]
    pub(crate) fn finish(&mut self, request: Bytes) -> Bytes {
        let Some(State::Receiving(mut grant)) = self.state.take().map(|state| *state) else {
            return request;
        };

        // The reservation was for the largest possible size, so return the surplus.
        grant.end_transfer();
        grant.release(grant.amount().saturating_sub(COPIES * request.len()));
        Arc::new(grant).attach(request)
    }
}
