//! The reply body of a v2 watch, either for one event (a long-poll) or for many (an event stream).
//!
//! Owns:       [`WatchBody`], which keeps a watcher registered while its client is connected.
//! Uses:       `runtime::V2Events`.
//! Never:      ends a watch by a timeout. A watch lasts until its event occurs, its client
//!             disconnects or loses its permission, or the server stops.
//! Invariants: the body has one line per event. If events may be missing, the body ends in an
//!             error, so that the client sees an incomplete chunked body, as when etcd stops.
//! Source:     etcd 3.4's v2 API.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http_body::{Body, Frame};
use httpserver::ClientProbe;
use runtime::{V2Delivery, V2Events, V2Next};
use shares::Grant;
use tokio::sync::watch;
use types::limits;

use crate::http::member::EventBodies;

/// The keys of a watch, in the extensions of its response.
#[derive(Clone)]
pub(super) struct Watched {
    pub(super) key: String,
    pub(super) recursive: bool,
}

/// Tells whether the client may still read the watched keys.
type Check = Box<dyn Fn() -> BoxFuture<'static, bool> + Send>;

/// The events of a watch, as far as its client may see them.
struct Source {
    events: V2Events,
    bodies: EventBodies,
    guard: Option<Guard>,
}

/// The next line of a watch's response, or `None` at its end.
type Line = Option<Result<Bytes, WatchAbortedError>>;

impl Source {
    async fn next_line(&mut self) -> Line {
        let delivery = match self.next_event().await {
            V2Next::Event(delivery) => delivery,
            V2Next::End => return None,
            V2Next::Cut => return Some(Err(WatchAbortedError)),
        };

        // Like a small response, a small event needs no reservation.
        if let V2Delivery::InMemory(notice) = &delivery
            && notice.event().text_bytes() <= limits::RESPONSE_SMALL_BYTES
        {
            return Some(Ok(notice.body()));
        }
        Some((self.bodies)(delivery).await.ok_or(WatchAbortedError))
    }

    /// Waits for the next event. Returns [`V2Next::Cut`] if the client loses its permission first.
    async fn next_event(&mut self) -> V2Next {
        let Some(guard) = &mut self.guard else { return self.events.next().await };

        let mut next = std::pin::pin!(self.events.next());
        loop {
            // If an event and a change of auth are both ready, either branch may win. So the
            // event's branch also checks whether auth has changed.
            let (next, has_changed) = tokio::select! {
                next = &mut next => (Some(next), guard.changes.borrow_and_update().has_changed()),
                Ok(()) = guard.changes.changed() => (None, true),
            };

            if has_changed && !guard.is_permitted_soon().await {
                return V2Next::Cut;
            }
            if let Some(next) = next {
                return next;
            }
        }
    }
}

/// Checks the permission of a watch again when auth changes.
struct Guard {
    changes: watch::Receiver<()>,
    check: Check,
}

impl Guard {
    /// Whether the check passes now, or after a change within [`api::ACCESS_GRACE`].
    async fn is_permitted_soon(&mut self) -> bool {
        let deadline = tokio::time::Instant::now() + api::ACCESS_GRACE;
        while !(self.check)().await {
            match tokio::time::timeout_at(deadline, self.changes.changed()).await {
                Ok(Ok(())) => {}
                Ok(Err(_closed)) => return false,
                Err(_elapsed) => return false,
            }
        }
        true
    }
}

/// The events of a v2 watch, each as one line of JSON.
pub struct WatchBody {
    state: State,
    /// Tells whether the client is still connected. `None` in HTTP/2 and in tests, where the body
    /// is dropped when the client disconnects.
    client: Option<ClientProbe>,
    _memory: Option<Box<Grant>>,
}

enum State {
    Idle(Box<Source>),
    /// A body cannot hold a future that borrows from the body. So the future owns the source, and
    /// returns it with the next line.
    Waiting(BoxFuture<'static, (Line, Box<Source>)>),
    Over,
}

/// The error that ends a reply body in which events may be missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the watch was aborted")]
pub struct WatchAbortedError;

impl WatchBody {
    pub(super) fn new(
        events: V2Events,
        bodies: EventBodies,
        client: Option<ClientProbe>,
        memory: Option<Grant>,
    ) -> Self {
        Self {
            state: State::Idle(Box::new(Source { events, bodies, guard: None })),
            client,
            _memory: memory.map(Box::new),
        }
    }

    /// Repeats `check` after each change of auth. Call this before the body is polled.
    pub(super) fn guard(&mut self, mut changes: watch::Receiver<()>, check: Check) {
        let State::Idle(source) = &mut self.state else { unreachable!("the watch has begun") };
        // There may have been a change since the request was checked.
        changes.mark_changed();
        source.guard = Some(Guard { changes, check });
    }

    /// Ready if the client has disconnected. Must be called while there is no event to send.
    fn poll_client(&mut self, context: &mut Context<'_>) -> Poll<()> {
        match &self.client {
            Some(client) => client.poll_disconnected(context),
            None => Poll::Pending,
        }
    }
}

impl Body for WatchBody {
    type Data = Bytes;
    type Error = WatchAbortedError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, WatchAbortedError>>> {
        // Start to wait for the next line, unless an earlier poll has done so.
        self.state = match std::mem::replace(&mut self.state, State::Over) {
            State::Idle(mut source) => {
                State::Waiting(Box::pin(async move { (source.next_line().await, source) }))
            }
            state => state,
        };
        let State::Waiting(next) = &mut self.state else { return Poll::Ready(None) };

        let Poll::Ready((line, source)) = next.as_mut().poll(context) else {
            // hyper would notice a disconnect only at its next write, which may never come.
            ready!(self.poll_client(context));
            self.state = State::Over;
            return Poll::Ready(None);
        };

        let goes_on = matches!(line, Some(Ok(_))) && !source.events.is_over();
        self.state = if goes_on { State::Idle(source) } else { State::Over };
        Poll::Ready(line.map(|line| line.map(Frame::data)))
    }

    fn is_end_stream(&self) -> bool {
        matches!(self.state, State::Over)
    }
}
