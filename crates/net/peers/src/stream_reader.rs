//! The receiving end of a stream: connects to the peer repeatedly, and reads its messages.
//!
//! Owns:       for each peer and type of stream, a task that connects and an urgent one that reads.
//! Uses:       the codecs, `dial`, `inbound`; not hyper, which would add a task and a channel.
//! Never:      sends raft messages.
//! Invariants: two attempts to connect are at least [`limits::REDIAL_INTERVAL`] apart; a stream
//!             without data for the read timeout is closed.
//! Source:     internals/peer-protocol.md.

mod body;
mod messages;
mod response;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use executor::Priority;
use http::{StatusCode, header};
use tokio::time::{Instant, sleep_until, timeout};

use crate::activity::LastStream;
use crate::client::with_causes;
use crate::dial::{self, DialError, PeerUrl};
use crate::headers::{self, MajorMinor};
use crate::limits;
use crate::message_codec::StreamError;
use crate::peer::{PeerCore, StreamKind};
use response::Response;

/// How a stream ended.
#[derive(Debug, thiserror::Error)]
enum ReadError {
    #[error("peer has no usable URL")]
    NoUrl,
    #[error("peer says that this member has been removed")]
    Removed,
    #[error("peer refused the stream: {status} {text}")]
    Refused { status: StatusCode, text: String },
    #[error("peer's version does not support this stream")]
    Unsupported,
    #[error("dial stream")]
    Dial(#[from] DialError),
    #[error("no data on the stream for {0:?}")]
    Silent(Duration),
    #[error("stream connection lost")]
    Broken(#[source] io::Error),
    #[error("stream ended inside a message")]
    CutShort,
    #[error("stream cannot be decoded")]
    Malformed(#[from] StreamError),
    /// The peer closed the stream, because it was replaced or because the peer is stopping.
    #[error("stream ended")]
    Closed,
}

impl ReadError {
    /// Returns whether the connection was refused, because no process listens on the port.
    fn is_refusal(&self) -> bool {
        matches!(self, Self::Dial(DialError::Connect(error))
            if error.kind() == io::ErrorKind::ConnectionRefused)
    }

    /// Returns whether the peer is still checking its data at its start, and serves no streams yet.
    fn is_not_started(&self) -> bool {
        matches!(self, Self::Refused { status: StatusCode::SERVICE_UNAVAILABLE, .. })
    }

    /// Returns whether an open stream was closed or has broken, as happens when the peer's process
    /// exits. A silent stream and a failed attempt to connect do not count.
    fn is_disconnect(&self) -> bool {
        matches!(self, Self::Closed | Self::CutShort | Self::Broken(_))
    }
}

/// Keeps a stream from the peer open until the task is cancelled.
pub(crate) async fn run(core: Arc<PeerCore>, kind: StreamKind) {
    let mut logged = None;
    let mut disconnected_at: Option<Instant> = None;
    loop {
        let started = Instant::now();
        let ended = match core.picker.pick() {
            Some(url) => session(&core, kind, &url).await,
            None => ReadError::NoUrl,
        };

        // If a connection is refused soon after a stream has ended, the peer's process has most
        // likely exited. If that peer was the leader, raft need not wait for the election timeout.
        if ended.is_disconnect() {
            disconnected_at = Some(Instant::now());
        } else if ended.is_refusal() {
            if disconnected_at.is_some_and(|at| at.elapsed() < limits::EXIT_DETECTION_MAX) {
                core.shared.api.exited(core.id);
            }
            disconnected_at = None;
        }

        let mut interval = limits::REDIAL_INTERVAL;
        if matches!(ended, ReadError::Removed) {
            core.shared.api.removed_from_cluster();
            interval = limits::REDIAL_INTERVAL_REMOVED;
        }

        // The clean end of a stream is not logged. Forget the last logged error, so that the next
        // error is logged even if it is the same.
        if matches!(ended, ReadError::Closed) {
            logged = None;
        } else {
            log_down(&core, kind, Down::of(&core, &ended), &mut logged);
        }

        sleep_until(started + interval).await;
    }
}

/// Why a stream is down.
#[derive(PartialEq, Eq)]
struct Down {
    reason: String,
    /// Whether the peer has probably not started yet, or was stopped on purpose.
    is_expected: bool,
}

impl Down {
    fn of(core: &PeerCore, ended: &ReadError) -> Self {
        let has_stopped = core.activity.has_just_stopped(Instant::now().into_std());
        let is_not_serving = ended.is_refusal() || ended.is_not_started();
        let is_expected = is_not_serving && (core.shared.is_starting() || has_stopped);
        Self { reason: with_causes(ended), is_expected }
    }
}

/// Logs why a stream is down. The reader reconnects ten times per second, so the reason is logged
/// only when it changes.
fn log_down(core: &PeerCore, kind: StreamKind, down: Down, logged: &mut Option<Down>) {
    if logged.as_ref() == Some(&down) {
        return;
    }

    let peer = core.id;
    let stream = kind.path();
    let reason = &down.reason;
    if down.is_expected {
        tracing::debug!(%peer, stream, reason, "stream is down");
    } else {
        // A suppressed warning does not count as logged, so a later attempt logs the warning.
        let should_warn = core.shared.warnings.admit(format!("{peer} {stream}: {reason}"));
        if !should_warn {
            return;
        }
        tracing::warn!(%peer, stream, reason, "stream is down");
    }
    *logged = Some(down);
}

/// Connects once, and reads messages until the stream ends.
async fn session(core: &Arc<PeerCore>, kind: StreamKind, url: &PeerUrl) -> ReadError {
    let response = match open(core, kind, url).await {
        Ok(opened) => opened,
        Err(ended) => {
            core.failed(url, &with_causes(&ended));
            return ended;
        }
    };

    // Start scripts wait for this line (docs/guides/observability.md). It is logged here, because
    // only an accepted stream shows that this member is still in the cluster.
    tracing::info!(peer = %core.id, stream = kind.path(), "established TCP streaming connection with remote peer");
    core.activity.note(LastStream::Opened);
    core.activity.activate(core.id);
    core.picker.reached(url);

    // Connecting has normal priority, but raft's messages must not wait behind other work.
    let read = messages::read(Arc::clone(core), kind, response);
    let ended = core.shared.executor.spawn(Priority::Urgent, read).await;

    // The peer may only have replaced the stream, so a clean end leaves the peer active. If the
    // peer has stopped, the next attempt to connect marks it as inactive.
    if matches!(ended, ReadError::Closed) {
        core.activity.note(LastStream::Closed(Instant::now().into_std()));
    } else {
        core.activity.note(LastStream::Lost);
        core.stats.receive_failures.add(1);
        core.activity.deactivate(core.id, &core.stats, &with_causes(&ended));
    }
    ended
}

/// Connects and requests the stream. Returns the response if the peer has granted it.
async fn open(core: &PeerCore, kind: StreamKind, url: &PeerUrl) -> Result<Response, ReadError> {
    let options = &core.shared.options;
    let io = dial::connect(&*options.network.connector, url, core.shared.dial_timeout()).await?;

    let request = request(core, kind, url);
    let sent = Instant::now();
    let received = timeout(limits::IO_TIMEOUT, Response::to(&request, io)).await;
    let received = received.map_err(|_elapsed| DialError::Timeout(limits::IO_TIMEOUT))?;
    let (head, response) = received.map_err(DialError::Io)?;
    core.contact.responded_in(sent.elapsed());

    let status = head.status;
    let version = headers::peer_version(&head.headers);
    let local = MajorMinor::parse(&options.version);
    let supported = match (version, local) {
        (Some(version), Some(local)) => version.supports_streams(local),
        _ => false,
    };
    match status {
        StatusCode::GONE => Err(ReadError::Removed),
        StatusCode::OK if supported => {
            if let Some(release) = headers::release(&head.headers) {
                core.shared.api.release_seen(core.id, release);
            }
            Ok(response)
        }
        StatusCode::OK => Err(ReadError::Unsupported),
        _ => {
            let text = response.read_up_to(limits::ERROR_BODY_BYTES_MAX);
            let text = match timeout(limits::IO_TIMEOUT, text).await {
                Ok(Some(text)) => text,
                Ok(None) | Err(_) => Vec::new(),
            };
            let text = String::from_utf8_lossy(&text).trim_end().to_owned();

            if text == headers::CLUSTER_ID_MISMATCH {
                let should_warn = core.shared.warnings.admit(format!("to {}: {text}", core.id));
                if should_warn {
                    tracing::warn!(peer = %core.id, error = text, "request sent was ignored by remote peer due to cluster ID mismatch");
                }
            }
            Err(ReadError::Refused { status, text })
        }
    }
}

/// Returns the bytes of the request for a stream.
fn request(core: &PeerCore, kind: StreamKind, url: &PeerUrl) -> Vec<u8> {
    let options = &core.shared.options;
    let mut fields = headers::request_headers(options);
    fields.insert(headers::RAFT_TO, headers::value(&core.id.to_string()));
    fields.insert(headers::ETCH_HISTORY, core.shared.api.claim(core.id).encode().into());
    if kind == StreamKind::Append {
        fields.insert(headers::ETCH_ACCEPTS, headers::value(headers::READ_INDEX));
    }
    fields.insert(header::HOST, url.host_header());

    let start = format!("GET /raft/stream/{}/{} HTTP/1.1\r\n", kind.path(), options.local_id);
    headers::head(&start, &fields)
}
