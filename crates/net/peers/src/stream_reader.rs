//! The receiving end of a stream: connects to the peer repeatedly, and reads its messages.
//!
//! Owns:       one task per peer and type of stream.
//! Uses:       the codecs, `dial`, `inbound`.
//! Never:      sends raft messages.
//! Invariants: two attempts to connect are at least [`limits::REDIAL_INTERVAL`] apart; a stream
//!             without data for the read timeout is closed.
//! Source:     peer-protocol.md 4.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use http::{Request, Response, StatusCode};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use proto::raftpb::{Message, MessageType};
use tokio::time::{Instant, sleep_until};

use crate::activity::LastStream;
use crate::client::with_causes;
use crate::dial::{Connection, DialError, PeerUrl, full, read_up_to};
use crate::headers::{self, MajorMinor};
use crate::message_codec::StreamError;
use crate::peer::{PeerCore, StreamKind};
use crate::{inbound, limits, lost_host, message_codec, msgapp_codec};

/// How a stream ended.
#[derive(Debug, thiserror::Error)]
enum Ended {
    #[error("peer has no usable URL")]
    NoUrl,
    #[error("peer says that this member has been removed")]
    Removed,
    #[error("peer refused the stream: {status} {text}")]
    Refused { status: StatusCode, text: String },
    #[error("peer is of a version without this stream")]
    Unsupported,
    #[error("dial stream")]
    Dial(#[from] DialError),
    #[error("no data on the stream for {0:?}")]
    Silent(Duration),
    #[error("connection of stream broke")]
    Broken(#[source] hyper::Error),
    #[error("stream ended inside a message")]
    CutShort,
    #[error("stream cannot be decoded")]
    Malformed(#[from] StreamError),
    /// The peer closed the stream, because it was replaced or because the peer is stopping.
    #[error("stream ended")]
    Closed,
}

impl Ended {
    /// Returns whether the connection was refused, because no process listens on the port.
    fn is_refusal(&self) -> bool {
        matches!(self, Self::Dial(DialError::Connect(error))
            if error.kind() == io::ErrorKind::ConnectionRefused)
    }

    /// Returns whether an open stream has broken, as opposed to one without data or a failed
    /// attempt to connect.
    fn follows_open_stream(&self) -> bool {
        matches!(self, Self::Closed | Self::CutShort | Self::Broken(_))
    }
}

/// Keeps a stream from the peer open until the task is aborted.
pub(crate) async fn run(core: Arc<PeerCore>, kind: StreamKind) {
    let mut logged = None;
    let mut lost_at: Option<Instant> = None;
    loop {
        let started = Instant::now();
        let ended = match core.picker.pick() {
            Some(url) => session(&core, kind, &url).await,
            None => Ended::NoUrl,
        };
        if ended.follows_open_stream() {
            lost_at = Some(Instant::now());
        } else if ended.is_refusal()
            && lost_at.take().is_some_and(|lost_at| lost_at.elapsed() < limits::EXIT_DETECTION_MAX)
        {
            core.shared.api.exited(core.id);
        }
        let mut interval = limits::REDIAL_INTERVAL;
        if matches!(ended, Ended::Removed) {
            core.shared.api.removed_from_cluster();
            interval = limits::REDIAL_INTERVAL_REMOVED;
        }
        if matches!(ended, Ended::Closed) {
            logged = None;
        } else {
            let has_stopped = core.activity.has_just_stopped(Instant::now().into_std());
            let is_expected = ended.is_refusal() && (core.shared.is_starting() || has_stopped);
            log_down(&core, kind, Down { reason: with_causes(&ended), is_expected }, &mut logged);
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

/// Logs why a stream is down. Connecting is tried ten times per second, so the reason is logged
/// only when it changes.
fn log_down(core: &PeerCore, kind: StreamKind, down: Down, logged: &mut Option<Down>) {
    if logged.as_ref() == Some(&down) {
        return;
    }
    let (peer, stream, reason) = (core.id, kind.path(), &down.reason);
    if down.is_expected {
        tracing::debug!(%peer, stream, reason, "stream is down");
    } else if core.shared.warnings.admit(format!("{peer} {stream}: {reason}")) {
        tracing::warn!(%peer, stream, reason, "stream is down");
    } else {
        return;
    }
    *logged = Some(down);
}

/// Connects once, and reads messages until the stream ends.
async fn session(core: &PeerCore, kind: StreamKind, url: &PeerUrl) -> Ended {
    let (connection, response) = match dial(core, kind, url).await {
        Ok(opened) => opened,
        Err(ended) => {
            core.failed(url, &with_causes(&ended));
            return ended;
        }
    };
    core.activity.note(LastStream::Opened);
    core.activity.activate(core.id);
    core.picker.reached(url);
    let ended = read(core, kind, response.into_body()).await;
    drop(connection);
    if matches!(ended, Ended::Closed) {
        core.activity.note(LastStream::Closed(Instant::now().into_std()));
    } else {
        core.activity.note(LastStream::Lost);
        core.stats.receive_failures.add(1);
        core.activity.deactivate(core.id, &core.stats, &with_causes(&ended));
    }
    ended
}

async fn dial(
    core: &PeerCore,
    kind: StreamKind,
    url: &PeerUrl,
) -> Result<(Connection, Response<Incoming>), Ended> {
    let options = &core.shared.options;
    let mut connection = core.dial(url, limits::IO_TIMEOUT).await?;
    let mut request = Request::new(full(""));
    let path = format!("/raft/stream/{}/{}", kind.path(), options.local_id);
    *request.uri_mut() = path.parse().unwrap_or_default();
    *request.headers_mut() = headers::request_headers(options);
    request.headers_mut().insert(headers::RAFT_TO, headers::value(&core.id.to_string()));
    let sent = Instant::now();
    let response = connection.send_within(request, limits::IO_TIMEOUT).await?;
    core.contact.answered_in(sent.elapsed());

    let status = response.status();
    let version = headers::peer_version(response.headers());
    let local = MajorMinor::parse(&options.version);
    let supported = match (version, local) {
        (Some(version), Some(local)) => version.supports_streams(local),
        _ => false,
    };
    match status {
        StatusCode::GONE => Err(Ended::Removed),
        StatusCode::OK if supported => {
            if let Some(release) = headers::release(response.headers()) {
                core.shared.api.release_seen(core.id, release);
            }
            Ok((connection, response))
        }
        StatusCode::OK => Err(Ended::Unsupported),
        _ => {
            let text = read_up_to(response.into_body(), limits::ERROR_BODY_BYTES_MAX).await;
            let text = text.unwrap_or_default();
            let text = String::from_utf8_lossy(&text).trim_end().to_owned();
            Err(Ended::Refused { status, text })
        }
    }
}

enum Decoder {
    Append(msgapp_codec::Decoder),
    Message(message_codec::Decoder),
}

impl Decoder {
    fn new(core: &PeerCore, kind: StreamKind) -> Self {
        let limit = limits::MESSAGE_BYTES_MAX;
        match kind {
            StreamKind::Append => {
                let local = core.shared.options.local_id;
                Self::Append(msgapp_codec::Decoder::new(local, core.id, limit))
            }
            StreamKind::Message => Self::Message(message_codec::Decoder::new(limit)),
        }
    }

    fn push(&mut self, chunk: &[u8]) {
        match self {
            Self::Append(decoder) => decoder.push(chunk),
            Self::Message(decoder) => decoder.push(chunk),
        }
    }

    /// Returns the next message that is not a link heartbeat.
    fn next_message(&mut self) -> Result<Option<Message>, StreamError> {
        loop {
            let message = match self {
                Self::Append(decoder) => return decoder.next_message(),
                Self::Message(decoder) => decoder.next_message()?,
            };
            match message {
                Some(message) if message_codec::is_link_heartbeat(&message) => {}
                other => return Ok(other),
            }
        }
    }

    fn is_empty(&self) -> bool {
        match self {
            Self::Append(decoder) => decoder.is_empty(),
            Self::Message(decoder) => decoder.is_empty(),
        }
    }
}

async fn read(core: &PeerCore, kind: StreamKind, mut body: Incoming) -> Ended {
    let mut decoder = Decoder::new(core, kind);
    // Number of bytes received since the last append message.
    let mut bytes = 0;
    loop {
        let limit = core.shared.options.network.read_timeout;
        let frame = match tokio::time::timeout(limit, body.frame()).await {
            Err(_elapsed) => return Ended::Silent(limit),
            Ok(None) if decoder.is_empty() => return Ended::Closed,
            Ok(None) => return Ended::CutShort,
            Ok(Some(Err(error))) => return Ended::Broken(error),
            Ok(Some(Ok(frame))) => frame,
        };
        let Ok(data) = frame.into_data() else { continue };
        core.stats.received_bytes.add(data.len());
        core.contact.heard();
        decoder.push(&data);
        bytes += data.len();
        let mut appends = 0;
        loop {
            match decoder.next_message() {
                Ok(Some(message)) => {
                    appends += usize::from(message.message_type == MessageType::App);
                    if message.message_type == MessageType::Heartbeat {
                        lost_host::note_heartbeat(core);
                    }
                    inbound::from_stream(&*core.shared.api, &core.stats, message);
                }
                Ok(None) => break,
                Err(error) => return error.into(),
            }
        }
        core.shared.appends_in.note(appends, bytes);
        if appends > 0 || decoder.is_empty() {
            bytes = 0;
        }
    }
}
