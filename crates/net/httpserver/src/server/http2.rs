//! The HTTP/2 server. `h2` implements the protocol; this module limits how much data from a client
//! may wait unread.
//!
//! Clients are slowed down by flow control alone. `h2` counts the frames that nobody has read and
//! closes the connection when there are too many. gRPC sends each message in a frame of its own, so
//! thousands of short messages that wait for their turn would look like an attack. Therefore no
//! frame waits inside `h2`: data that a call does not read yet is copied to a plain buffer at once
//! ([`body`]), and the client gets new credit only when the call reads it. A connection reads a
//! bounded number of bytes before its calls run again ([`turn`]), which bounds all queues of frames
//! and streams in `h2`.
//!
//! Owns:       the connection, its flow-control windows and its pings; the calls, which all run in
//!             the connection's task, so that one write sends all responses that are ready.
//! Uses:       `h2`; the caller supplies the function that handles requests.
//! Never:      closes a connection because the client has sent many well-formed frames.
//! Invariants: streams and connections hold no more unread payload than their windows in [`Limits`].
//! Source:     RFC 9113; docs/decisions/0041-http2-without-hyper.md.

mod body;
mod call;
mod keep_alive;
mod turn;
mod window;

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use h2::server::SendResponse;
use h2::{Reason, RecvStream};
use http::Request;
use tokio::io::{AsyncRead, AsyncWrite};

use super::socket::Socket;
use super::{Call, Limits};
use crate::disconnects::Disconnect;
use crate::frames::HEAD_BYTES;
use keep_alive::KeepAlive;
use turn::{TURN_BYTES, Turn, TurnSocket};
use window::Growth;

pub(crate) use body::Received;

/// Size limit of the headers of one request, as `h2` counts it. A request with larger headers is
/// refused with status 431.
const HEADERS_MAX_BYTES: u32 = 16 << 10;
/// `h2` closes the connection when this many calls are cancelled before the server has accepted
/// them. This limit is never reached: each such call takes two frames with at least 4 bytes of
/// payload, and the server accepts waiting calls after reading at most [`TURN_BYTES`].
const CANCELLED_MAX: usize = 2 * TURN_BYTES / (2 * HEAD_BYTES + 4);

/// What `h2` holds of one response while the socket is busy.
const SEND_BUFFER_BYTES: usize = 128 << 10;

type Handshake<S> = h2::server::Handshake<TurnSocket<Socket<S>>, Bytes>;
type Open<S> = h2::server::Connection<TurnSocket<Socket<S>>, Bytes>;

/// An HTTP/2 connection with its calls. One poll of the connection is called a turn.
struct Connection<S, F, C> {
    state: State<S>,
    /// A second handle to `h2`'s socket, used to flush it.
    socket: Socket<S>,
    /// Starts a call.
    start: F,
    calls: FuturesUnordered<C>,
    turn: Arc<Turn>,
    keep_alive: KeepAlive,
    /// `None` once the stream window has its final size.
    growth: Option<Growth>,
    is_stopping: bool,
}

enum State<S> {
    Handshake(Box<Handshake<S>>),
    Open(Box<Open<S>>),
}

/// Serves a client on `socket`, from which the HTTP/2 preface has not been read yet. The future
/// completes when the connection closes.
pub(crate) fn serve<S, C: Call>(
    socket: Socket<S>,
    limits: &Limits,
    route: impl Fn(Request<Received>) -> C + Unpin,
) -> impl Serving
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    Connection::new(socket, limits, move |request, reply| {
        let (request, unread) = body::receive(request);
        call::serve(route(request), reply, unread)
    })
}

/// A connection that is being served.
pub(crate) trait Serving: Future<Output = Result<(), h2::Error>> + Unpin {
    /// Accepts no more calls, but finishes the calls in progress.
    fn stop(&mut self);
}

impl<S, F, C> Connection<S, F, C>
where
    S: AsyncRead + AsyncWrite + Unpin,
    F: Fn(Request<RecvStream>, SendResponse<Bytes>) -> C,
    C: Future<Output = ()>,
{
    fn new(socket: Socket<S>, limits: &Limits, start: F) -> Self {
        let turn = Arc::<Turn>::default();
        let keep_alive = KeepAlive::new(limits.ping_interval, limits.ping_timeout);

        let handshake = h2::server::Builder::new()
            .max_concurrent_streams(limits.streams)
            .initial_window_size(limits.stream_window_bytes)
            .initial_connection_window_size(limits.connection_window_bytes)
            .max_send_buffer_size(SEND_BUFFER_BYTES)
            .max_header_list_size(HEADERS_MAX_BYTES)
            .max_pending_accept_reset_streams(CANCELLED_MAX)
            // `h2` counts the streams that it resets for the whole life of a connection, which may
            // be years. A reset stream costs no more than any other call, and has already
            // ended, so there is no limit.
            .max_local_error_reset_streams(None)
            // No frame waits inside `h2` for long (see the module's description), so no limit is
            // needed.
            .data_frame_budget(usize::MAX)
            .handshake(TurnSocket::new(socket.clone(), Arc::clone(&turn)));

        Self {
            state: State::Handshake(Box::new(handshake)),
            socket,
            start,
            calls: FuturesUnordered::new(),
            turn,
            keep_alive,
            growth: Some(Growth::new(limits)),
            is_stopping: false,
        }
    }

    /// Does all work that is possible now, except the final flush. Ready when the connection ends.
    fn take_turn(&mut self, context: &mut Context<'_>) -> Poll<Result<(), h2::Error>> {
        self.turn.begin();
        let served = self.poll_calls_and_socket(context);
        if served.is_ready() {
            return served;
        }

        self.grow_window(context);

        ready!(self.keep_alive.poll_dead(context, self.turn.last_received()));
        self.close_after_ping_timeout(context);
        Poll::Ready(Ok(()))
    }

    fn poll_calls_and_socket(&mut self, context: &mut Context<'_>) -> Poll<Result<(), h2::Error>> {
        // The calls run first, so that `h2` can write their responses in this turn.
        self.poll_calls(context);
        let calls_before = self.calls.len();
        let served = self.poll_socket(context);
        if served.is_ready() || self.calls.len() == calls_before {
            return served;
        }

        // New calls run while their requests are still in the processor's cache.
        self.poll_calls(context);
        let calls_before = self.calls.len();
        let served = self.poll_socket(context);

        // Calls that have arrived only now were never polled, so nothing else would wake them.
        if self.calls.len() > calls_before {
            context.waker().wake_by_ref();
        }
        served
    }

    /// Gives the stream window its final size, as soon as [`Growth`] has decided on that size.
    fn grow_window(&mut self, context: &mut Context<'_>) {
        let State::Open(connection) = &mut self.state else { return };
        let Some(growth) = &mut self.growth else { return };
        let window_bytes = growth.decide(self.turn.read_bytes(), self.socket.acknowledged_at());
        let Some(window_bytes) = window_bytes else { return };

        // `h2` refuses while earlier settings are unacknowledged. The next turn then tries again.
        let changed = connection.set_initial_window_size(window_bytes);
        if changed.is_ok() {
            self.growth = None;
            // `h2` sends the new setting only when it is polled again.
            context.waker().wake_by_ref();
        }
    }

    fn close_after_ping_timeout(&mut self, context: &mut Context<'_>) {
        Disconnect::PingTimeout.log(self.socket.remote());

        // The client may never read again, so try only once to send it a GOAWAY frame.
        if let State::Open(connection) = &mut self.state {
            connection.abrupt_shutdown(Reason::NO_ERROR);
            drop(self.poll_socket(context));
        }
    }

    /// Reads and writes the socket, and starts the calls that have arrived.
    fn poll_socket(&mut self, context: &mut Context<'_>) -> Poll<Result<(), h2::Error>> {
        loop {
            let connection = match &mut self.state {
                State::Open(connection) => connection,
                State::Handshake(handshake) => {
                    let mut connection = ready!(Pin::new(handshake).poll(context))?;
                    self.keep_alive.begin(connection.ping_pong());

                    // `stop` may have been called during the handshake.
                    if self.is_stopping {
                        connection.graceful_shutdown();
                    }
                    self.state = State::Open(Box::new(connection));
                    continue;
                }
            };

            let Some(call) = ready!(connection.poll_accept(context)) else {
                return Poll::Ready(Ok(()));
            };
            let (request, reply) = call?;
            self.calls.push((self.start)(request, reply));
        }
    }

    /// Runs the calls that can continue.
    fn poll_calls(&mut self, context: &mut Context<'_>) {
        let all = poll_fn(|context| {
            while ready!(self.calls.poll_next_unpin(context)).is_some() {}
            Poll::Ready(())
        });

        // tokio's budget for a task is meant for one call, but this task runs many. The calls
        // cannot starve other tasks, because `FuturesUnordered` yields after it has polled each of
        // them.
        let _ = pin!(tokio::task::unconstrained(all)).poll(context);
    }
}

impl<S, F, C> Serving for Connection<S, F, C>
where
    S: AsyncRead + AsyncWrite + Unpin,
    F: Fn(Request<RecvStream>, SendResponse<Bytes>) -> C + Unpin,
    C: Future<Output = ()>,
{
    fn stop(&mut self) {
        self.is_stopping = true;
        if let State::Open(connection) = &mut self.state {
            connection.graceful_shutdown();
        }
    }
}

impl<S, F, C> Future for Connection<S, F, C>
where
    S: AsyncRead + AsyncWrite + Unpin,
    F: Fn(Request<RecvStream>, SendResponse<Bytes>) -> C + Unpin,
    C: Future<Output = ()>,
{
    type Output = Result<(), h2::Error>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let served = self.take_turn(context);

        // Requests that have arrived meanwhile, also on this connection, must not wait for the rest
        // of a long transfer.
        if self.turn.is_long() {
            executor::poll_sockets_soon();
        }

        // `TurnSocket` ignores the flushes of `h2`. This flush sends all responses of the turn.
        match Pin::new(&mut self.socket).poll_flush(context) {
            Poll::Ready(Err(error)) if served.is_pending() => {
                tracing::debug!(%error, "client connection ended");
                Poll::Ready(Ok(()))
            }
            _ => served,
        }
    }
}

#[cfg(test)]
mod tests {
    use http::Response;
    use http_body_util::combinators::BoxBody;
    use http_body_util::{BodyExt as _, Full};
    use nix::sys::socket::{AddressFamily, SockFlag, SockType, socketpair};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::UnixStream;

    use super::*;
    use crate::server::{PREFACE, ResponseBody, ResponseFuture};
    use crate::{ConnectionSlot, Input};

    type Page = BoxBody<Bytes, Box<dyn std::error::Error + Send + Sync>>;

    impl ResponseBody for Page {
        fn is_grpc(&self) -> bool {
            false
        }
    }

    /// Size of a response that does not fit into the test's connection, so that the server cannot
    /// write its last frame either.
    const RESPONSE_BYTES: usize = 60_000;

    /// Empty settings, and the request headers of `GET http://a/` in a HEADERS frame.
    const REQUEST: &[u8] = b"\0\0\0\x04\0\0\0\0\0\0\0\x06\x01\x05\0\0\0\x01\x82\x86\x84\x41\x01a";

    fn socket<S>(stream: S) -> Socket<S> {
        let input = Input::http2(PREFACE.to_vec(), &ConnectionSlot::unlimited());
        Socket::new(input, None, None, stream, Arc::default())
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_neither_reads_nor_acknowledges_pings_is_disconnected() {
        let (ours, mut theirs) = tokio::io::duplex(1024);
        let route = |_| -> ResponseFuture<Page> {
            let body = Full::new(vec![0; RESPONSE_BYTES].into()).map_err(Into::into).boxed();
            Box::pin(async { Ok(Response::new(body)) })
        };
        theirs.write_all(REQUEST).await.unwrap();
        let limits = Limits::default();
        let begun = tokio::time::Instant::now();
        serve(socket(ours), &limits, route).await.unwrap();
        let timeout = limits.ping_interval + limits.ping_timeout;
        assert_eq!(begun.elapsed().as_secs(), timeout.as_secs());
    }

    #[tokio::test]
    async fn a_response_and_its_trailers_leave_in_one_write() {
        // Each read of this socket returns what one write has sent.
        let (ours, theirs) =
            socketpair(AddressFamily::Unix, SockType::SeqPacket, None, SockFlag::SOCK_NONBLOCK)
                .unwrap();
        let open = |end: std::os::fd::OwnedFd| UnixStream::from_std(end.into()).unwrap();
        let (ours, mut theirs) = (open(ours), open(theirs));
        let route = |_| -> ResponseFuture<Page> {
            let trailers = async { Some(Ok(http::HeaderMap::new())) };
            let body = Full::new(vec![7; 5000].into()).with_trailers(trailers);
            Box::pin(async { Ok(Response::new(body.map_err(Into::into).boxed())) })
        };
        theirs.write_all(REQUEST).await.unwrap();
        let (limits, mut written) = (Limits::default(), Vec::with_capacity(RESPONSE_BYTES));
        let read = async {
            while written.len() < 5000 {
                written.clear();
                theirs.read_buf(&mut written).await.unwrap();
            }
        };
        tokio::select! {
            ended = serve(socket(ours), &limits, route) => panic!("{ended:?}"),
            () = read => {}
        }
        assert_ne!(written.last(), Some(&7), "the write ends with the body");
    }
}
