//! Serves one accepted connection: tells HTTP/1.1 from HTTP/2 by the first bytes, applies the
//! timeouts, and passes the connection to hyper or to the module `http2`.

mod handler;
mod http2;
mod paced_body;
mod pings;
mod request_body;
mod socket;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::{FutureExt as _, TryFutureExt as _};
use http::{Request, Version};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::sync::watch;

use self::paced_body::PacedBody;
use self::socket::Socket;
use crate::refusals::note_http1_error;
use crate::{ConnectionSlot, Input};

pub use self::handler::{Call, Handler, ResponseBody, ResponseFuture};
pub use self::pings::Pings;
pub use self::request_body::RequestBody;
pub use self::socket::{ClientProbe, Duplex, Upgrade};

/// The bytes that open an HTTP/2 connection without TLS.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// How long to keep reading from a client that got its response before it had sent its whole
/// request. Closing the connection at once could destroy the response before the client reads it.
/// Go's server waits for the same time.
const CLOSE_TIME: Duration = Duration::from_millis(500);
/// During shutdown, a client that reads nothing of its response for this long is disconnected.
const STALL_AT_STOP: Duration = Duration::from_secs(1);

/// Limits of one connection.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Time limit for a TLS handshake, the HTTP/2 preface or an HTTP/1.1 request head, counted from
    /// its first byte. Before that byte, the client may stay idle as long as it holds a
    /// [`ConnectionSlot`].
    pub start_timeout: Duration,
    /// Maximum number of concurrent HTTP/2 streams, `--max-concurrent-streams`.
    pub streams: u32,
    /// Bytes that a client may send on one HTTP/2 stream before the server has read them. It grows
    /// with the client's distance.
    pub stream_window_bytes: u32,
    /// The limit for that growth.
    pub stream_window_max_bytes: u32,
    /// Called in the task of the connection: whether that window may now grow to this size.
    pub may_grow_window: fn(u32) -> bool,
    /// The window for all streams of a connection together.
    pub connection_window_bytes: u32,
    /// Whether a client that pings too often is disconnected.
    pub limits_pings: bool,
    /// Shortest time between two pings from a client, `--grpc-keepalive-min-time`.
    pub ping_min_time: Duration,
    /// Idle time before the server pings a client, `--grpc-keepalive-interval`.
    pub ping_interval: Duration,
    /// Time for the client to acknowledge a ping from the server, `--grpc-keepalive-timeout`.
    pub ping_timeout: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            start_timeout: Duration::from_secs(10),
            streams: u32::MAX,
            stream_window_bytes: 128 << 10,
            stream_window_max_bytes: 2 << 20,
            may_grow_window: |_| true,
            connection_window_bytes: 64 << 20,
            limits_pings: true,
            ping_min_time: Duration::from_secs(5),
            ping_interval: Duration::from_secs(2 * 3600),
            ping_timeout: Duration::from_secs(20),
        }
    }
}

/// Serves a connection until it closes, until it is idle while too many connections are idle, or
/// until `stop` becomes true. After `stop`, requests in progress are still finished, unless the
/// client has stopped reading.
pub async fn serve_connection<S, H: Handler>(
    mut stream: S,
    handler: H,
    limits: Limits,
    slot: ConnectionSlot,
    mut stop: watch::Receiver<bool>,
) where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    // Unless the handler dictates the HTTP version, the first bytes show it.
    let first = match handler.version() {
        Some(_) => Ok(Vec::new()),
        None => tokio::select! {
            first = first_bytes(&mut stream, &slot, limits.start_timeout) => first,
            () = wait_for_stop(&mut stop) => return,
        },
    };
    let Ok(first) = first else { return };

    let activity = Arc::new(Activity { pending: 0.into(), written_bytes: handler.written_bytes() });
    let responding = Arc::clone(&activity);
    let remote = handler.client();

    if first == PREFACE || handler.version() == Some(Version::HTTP_2) {
        let input = Input::http2(first, &slot);
        let request_hook = input.request_hook();
        let pings = Pings::new(limits.limits_pings.then_some(limits.ping_min_time));
        let socket = Socket::new(input, Some(pings), remote, stream, Arc::clone(&activity));

        let route = move |mut request: Request<http2::Received>| {
            request_hook.receive(&mut request);
            handler.call(request.map(RequestBody::from), PendingRequest::begin(&responding))
        };
        let connection = http2::serve(socket, &limits, route);
        serve_until(connection, http2::Serving::stop, stop, &activity).await;
        return;
    }

    // Anything else is served as HTTP/1. hyper consumes the socket, so keep a `ClientProbe` to
    // reach the socket afterwards. Each request gets a probe too, to notice a disconnect or to
    // upgrade.
    let input = Input::http1(first, slot, limits.start_timeout);
    let request_hook = input.request_hook();
    let socket = Socket::new(input, None, remote, stream, Arc::clone(&activity));
    let client = socket.probe();
    let probe = client.clone();
    let service = service_fn(move |mut request: Request<Incoming>| {
        request_hook.receive(&mut request);
        let mut request = request.map(RequestBody::from);
        request.extensions_mut().insert(probe.clone());
        handler
            .respond(request, PendingRequest::begin(&responding))
            .map_ok(|response| response.map(PacedBody::new))
    });

    let connection = Box::pin(http1_builder::<H>().serve_connection(TokioIo::new(socket), service));
    let failure = serve_until(
        connection,
        |connection| connection.as_mut().graceful_shutdown(),
        stop.clone(),
        &activity,
    )
    .await;
    if let Some(error) = failure {
        note_http1_error(&error, remote);
    }

    // If a handler has switched protocols, the connection continues without hyper.
    if let Some(upgraded) = client.upgraded() {
        serve_until(upgraded.never_error(), |_| {}, stop, &activity).await;
    }

    drop(tokio::time::timeout(CLOSE_TIME, client.close()).await);
}

fn http1_builder<H: Handler>() -> http1::Builder {
    let mut builder = http1::Builder::new();
    builder
        .half_close(H::ALLOWS_HALF_CLOSE)
        // The socket enforces the time limit for request heads.
        .header_read_timeout(None)
        // Otherwise hyper copies each response into a buffer that never shrinks.
        .writev(true)
        .title_case_headers(true);
    builder
}

/// Runs a connection until it closes. If `stop` becomes true, `finish` starts a graceful shutdown.
/// Returns the error that has ended the connection, if any.
async fn serve_until<C, E>(
    mut connection: C,
    finish: impl FnOnce(&mut C),
    mut stop: watch::Receiver<bool>,
    activity: &Activity,
) -> Option<E>
where
    C: Future<Output = Result<(), E>> + Unpin,
    E: std::fmt::Display,
{
    let log_end = |ended: Result<(), E>| {
        ended.err().inspect(|error| tracing::debug!(%error, "client connection ended"))
    };

    tokio::select! {
        ended = &mut connection => log_end(ended),
        () = wait_for_stop(&mut stop) => {
            finish(&mut connection);

            // A client that does not read its responses would delay the shutdown for ever.
            tokio::select! {
                ended = &mut connection => log_end(ended),
                () = activity.stalled() => {
                    tracing::debug!("closed a stalled connection at shutdown");
                    None
                }
            }
        }
    }
}

/// The requests and responses in progress on a connection.
#[derive(Default)]
struct Activity {
    /// Number of requests whose response has not started.
    pending: AtomicUsize,
    written_bytes: Arc<AtomicU64>,
}

impl Activity {
    fn wrote(&self, bytes: usize) {
        self.written_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Returns once every request has a response and the client has stopped reading the responses
    /// in progress.
    async fn stalled(&self) {
        let is_waiting_for_handler = || self.pending.load(Ordering::Relaxed) > 0;
        let written_bytes = || self.written_bytes.load(Ordering::Relaxed);

        loop {
            let was_waiting_for_handler = is_waiting_for_handler();
            let written_before = written_bytes();
            tokio::time::sleep(STALL_AT_STOP).await;

            // While a handler still works, the client is not to blame if nothing is written.
            if was_waiting_for_handler || is_waiting_for_handler() {
                continue;
            }
            if written_bytes() == written_before {
                return;
            }
        }
    }
}

/// Counts a request until its response starts.
pub struct PendingRequest(Arc<Activity>);

impl PendingRequest {
    fn begin(activity: &Arc<Activity>) -> Self {
        activity.pending.fetch_add(1, Ordering::Relaxed);
        Self(Arc::clone(activity))
    }
}

impl Drop for PendingRequest {
    fn drop(&mut self) {
        self.0.pending.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Waits until `stop` becomes true or its sender is dropped.
async fn wait_for_stop(stop: &mut watch::Receiver<bool>) {
    let _ = stop.wait_for(|stop| *stop).await.is_ok();
}

/// Reads the first bytes of a connection, until they show whether the client uses HTTP/2. Fails if
/// the connection ends before that, or must close because too many are idle.
async fn first_bytes<S>(
    stream: &mut S,
    slot: &ConnectionSlot,
    start_timeout: Duration,
) -> io::Result<Vec<u8>>
where
    S: AsyncRead + Unpin,
{
    // Until its first byte, the connection counts as idle and has no time limit.
    let mut first = vec![0; PREFACE.len()];
    let mut filled = tokio::select! {
        read = stream.read(&mut first) => read?,
        () = slot.must_close() => 0,
    };
    slot.set_busy();
    if filled == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }

    // An HTTP/1 request can be shorter than the preface, so stop at the first difference.
    let rest = async {
        while filled < PREFACE.len() && PREFACE.starts_with(&first[..filled]) {
            match stream.read(&mut first[filled..]).await? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                read => filled += read,
            }
        }
        first.truncate(filled);
        Ok(first)
    };
    tokio::time::timeout(start_timeout, rest).await?
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn first_of(bytes: &[u8]) -> io::Result<Vec<u8>> {
        first_bytes(&mut &*bytes, &ConnectionSlot::unlimited(), Duration::from_secs(10)).await
    }

    #[tokio::test]
    async fn http_version_detection_reads_at_most_the_http2_preface_length() {
        assert_eq!(first_of(b"GET / HTTP/1.1\r\n\r\n").await.unwrap().len(), 18);
        assert_eq!(first_of(b"GET / HTTP/1.1\r\nHost: abc").await.unwrap().len(), PREFACE.len());
        assert_eq!(first_of(b"G").await.unwrap(), b"G");
        let mut whole = PREFACE.to_vec();
        whole.extend_from_slice(b"frames");
        assert_eq!(first_of(&whole).await.unwrap(), PREFACE);
        assert!(first_of(&PREFACE[..10]).await.is_err());
        assert!(first_of(b"").await.is_err());
    }

    #[tokio::test]
    async fn shutdown_closes_only_clients_that_do_not_read() {
        let activity = Arc::<Activity>::default();
        let limit = 3 * STALL_AT_STOP;
        let request = PendingRequest::begin(&activity);
        assert!(tokio::time::timeout(limit, activity.stalled()).await.is_err(), "it waits");
        drop(request);
        let reading = async {
            let mut ticks = tokio::time::interval(STALL_AT_STOP / 10);
            loop {
                ticks.tick().await;
                activity.written_bytes.fetch_add(1, Ordering::Relaxed);
            }
        };
        let read_on = async {
            tokio::select! {
                () = reading => {}
                () = activity.stalled() => {}
            }
        };
        assert!(tokio::time::timeout(limit, read_on).await.is_err(), "it reads");
        assert!(tokio::time::timeout(limit, activity.stalled()).await.is_ok());
    }
}
