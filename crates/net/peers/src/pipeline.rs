//! The pipeline: one `POST /raft` per message, for peers without an open stream.
//!
//! Owns:       four workers per peer and one connection for each.
//! Uses:       `dial`.
//! Never:      guarantees the order of messages; raft does not need it.
//! Invariants: a message is sent at most twice, and the second time only when a reused connection
//!             turned out to be closed. Proposals and read requests are never resent: a proposal
//!             could be executed twice, and a duplicate read request can make an older leader serve
//!             a stale read.
//! Source:     internals/peer-protocol.md.

use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderValue, Method, Request, Response, StatusCode, Uri, header};
use hyper::body::Incoming;
use proto::raftpb::MessageType;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::client::with_causes;
use crate::dial::{Connection, DialError, PeerUrl, full, read_up_to};
use crate::peer::{PeerCore, queue};
use crate::{headers, limits};

type Queue = Arc<Mutex<queue::Receiver>>;

/// Starts the workers of a peer.
pub(crate) fn start(core: &Arc<PeerCore>, tasks: &mut JoinSet<()>) -> queue::Sender {
    let (sender, receiver) =
        queue::bounded(limits::PIPELINE_QUEUE_MAX, limits::PIPELINE_QUEUE_BYTES_MAX);

    let queue: Queue = Arc::new(Mutex::new(receiver));
    for _worker in 0..limits::PIPELINE_WORKERS {
        let worker = work(Arc::clone(core), Arc::clone(&queue));
        tasks.spawn_on(worker, &core.shared.runtime);
    }
    sender
}

/// Why a message was not delivered.
#[derive(Debug, thiserror::Error)]
enum PostError {
    #[error("peer has no usable URL")]
    NoUrl,
    #[error("peer says that this member has been removed")]
    Removed,
    #[error("peer returned {status}: {text}")]
    Refused { status: StatusCode, text: String },
    #[error("post message")]
    Exchange(#[from] DialError),
}

/// A connection that can be reused for the next message.
struct Kept {
    connection: Connection,
    url: PeerUrl,
    used: Instant,
}

/// Sends messages from the queue one at a time, until the peer is dropped.
async fn work(core: Arc<PeerCore>, queue: Queue) {
    let mut kept = None;
    loop {
        let message = queue.lock().await.recv().await;
        let Some(message) = message else { return };

        let is_append = message.message_type == MessageType::App;
        let body = message.encode();
        let Some(url) = core.picker.pick() else {
            report(&core, &PostError::NoUrl, is_append);
            continue;
        };

        // `post` sends a message again if a reused connection fails. Proposals and read requests
        // must not arrive twice, so they get a new connection.
        if matches!(message.message_type, MessageType::Prop | MessageType::ReadIndex) {
            kept = None;
        }

        let began = Instant::now();
        match post(&core, &mut kept, &url, &body).await {
            Ok(()) => {
                core.activity.activate(core.id);
                if is_append {
                    core.stats.follower.exchanged(began.elapsed());
                    core.shared.appends_out.note(1, body.len());
                }
                core.stats.sent_messages.add(1);
                core.stats.sent_bytes.add(body.len());
            }
            Err(error) => {
                core.failed(&url, &with_causes(&error));
                report(&core, &error, is_append);
            }
        }
    }
}

/// Counts a message that was not delivered, and tells the local member.
fn report(core: &PeerCore, error: &PostError, is_append: bool) {
    if is_append {
        core.stats.follower.failed.add(1);
    }
    tracing::debug!(peer = %core.id, %error, "message was not delivered");
    core.stats.send_failures.add(1);

    core.shared.api.unreachable(core.id);
    if matches!(error, PostError::Removed) {
        core.shared.api.removed_from_cluster();
    }
}

/// Posts an encoded message, on the `kept` connection if that is still usable. After a success,
/// `kept` holds the connection that was used.
async fn post(
    core: &PeerCore,
    kept: &mut Option<Kept>,
    url: &PeerUrl,
    body: &Bytes,
) -> Result<(), PostError> {
    if let Some(mut reused) = take_reusable(kept, url) {
        // The peer may have closed the reused connection. In that case the message is sent again on
        // a new one; the messages sent here may safely arrive twice.
        let request = request(core, body);
        let sent = reused.connection.send_within(request, limits::PIPELINE_POST_TIMEOUT).await;
        if let Ok(response) = sent {
            return finish(response, reused.connection, url, kept).await;
        }
    }

    let mut connection = core.dial(url, limits::IO_TIMEOUT).await?;
    let request = request(core, body);
    let response = connection.send_within(request, limits::PIPELINE_POST_TIMEOUT).await?;
    finish(response, connection, url, kept).await
}

/// Takes the kept connection. Closes it instead if it leads to another URL, or has been idle for so
/// long that the peer may be about to close it.
fn take_reusable(kept: &mut Option<Kept>, url: &PeerUrl) -> Option<Kept> {
    let kept = kept.take()?;
    let is_reusable = kept.url == *url && kept.used.elapsed() < limits::PIPELINE_IDLE_MAX;
    is_reusable.then_some(kept)
}

fn request(core: &PeerCore, body: &Bytes) -> Request<crate::dial::OutBody> {
    let mut request = Request::new(full(body.clone()));
    *request.method_mut() = Method::POST;
    *request.uri_mut() = Uri::from_static("/raft");
    *request.headers_mut() = headers::request_headers(&core.shared.options);
    let protobuf = HeaderValue::from_static("application/protobuf");
    request.headers_mut().insert(header::CONTENT_TYPE, protobuf);
    request
}

/// Reads the response; after a success the connection is kept for reuse.
async fn finish(
    response: Response<Incoming>,
    connection: Connection,
    url: &PeerUrl,
    kept: &mut Option<Kept>,
) -> Result<(), PostError> {
    let status = response.status();
    let body = read_up_to(response.into_body(), limits::ERROR_BODY_BYTES_MAX).await;
    if status == StatusCode::NO_CONTENT {
        *kept = Some(Kept { connection, url: url.clone(), used: Instant::now() });
        return Ok(());
    }

    let text = String::from_utf8_lossy(&body.unwrap_or_default()).trim_end().to_owned();
    if headers::tells_of_removal(status, &text) {
        return Err(PostError::Removed);
    }
    Err(PostError::Refused { status, text })
}
