//! `POST /raft` and `GET /raft/stream/...`: the checks have etcd's order and error messages.
//!
//! Source: internals/peer-protocol.md.

use std::time::Instant;

use http::{HeaderMap, Method, Request, StatusCode};
use hyper::body::Incoming;
use proto::history::Claim;
use proto::raftpb::{Message, MessageType};
use types::NodeId;

use super::body::read_body;
use super::reply::{self, Reply, closing};
use super::requests::with_cluster_id;
use crate::api::{Options, StepError};
use crate::headers;
use crate::limits;
use crate::peer::StreamKind;
use crate::stream_writer::Granted;
use crate::transport::Transport;
use crate::url_picker::parse_urls;

/// Responds to `POST /raft`, which contains a single message.
pub(crate) async fn pipeline(transport: &Transport, request: Request<Incoming>) -> Reply {
    if request.method() != Method::POST {
        return reply::wrong_method(Some("POST"));
    }

    let reply = match incompatible(transport, request.headers()) {
        Some(refusal) => refusal,
        None => step_one(transport, request).await,
    };
    with_cluster_id(transport, reply)
}

/// Returns the response to a request from another cluster or an incompatible version. If the request
/// is acceptable, reports the release of its sender and returns `None`.
pub(crate) fn incompatible(transport: &Transport, received: &HeaderMap) -> Option<Reply> {
    let Options { version, cluster_id, fingerprint, .. } = &transport.shared().options;
    let from = headers::text(received, &headers::SERVER_FROM);
    let verdict = headers::check_compatible(received, version, *cluster_id)
        .and_then(|()| headers::check_fingerprint(received, *fingerprint));
    let Err(refused) = verdict else {
        if let Some(id) = headers::parse_id(&from)
            && let Some(release) = headers::release(received)
        {
            transport.shared().api.release_seen(id, release);
        }
        return None;
    };

    // A request that names no sender does not come from a member of any cluster.
    if refused == headers::CLUSTER_ID_MISMATCH && !from.is_empty() {
        *transport.shared().foreign_peer_at.lock() = Some(Instant::now());
    }

    let should_warn = transport.shared().warnings.admit(format!("{from}: {refused}"));
    if should_warn {
        tracing::warn!(from, reason = refused, "refused a request of a peer");
    }
    Some(reply::error(StatusCode::PRECONDITION_FAILED, refused))
}

/// Stores the peer URLs from the headers of a request, because this member may not know the sender
/// yet.
pub(crate) fn remember_sender(transport: &Transport, received: &HeaderMap) {
    if let Some(from) = headers::parse_id(&headers::text(received, &headers::SERVER_FROM)) {
        remember(transport, received, from);
    }
}

/// Adds `from` as a remote, if its request has at least one usable peer URL.
fn remember(transport: &Transport, received: &HeaderMap, from: NodeId) {
    let urls = headers::text(received, &headers::PEER_URLS);
    let urls: Vec<String> = urls.split(',').map(str::to_owned).collect();
    if !parse_urls(&urls).is_empty() {
        transport.add_remote(from, &urls);
    }
}

/// Reads the message in the body of `POST /raft`, and passes it to the member.
async fn step_one(transport: &Transport, request: Request<Incoming>) -> Reply {
    remember_sender(transport, request.headers());

    let Ok(body) = read_body(request.into_body(), limits::MESSAGE_BYTES_MAX).await else {
        return closing(reply::error(StatusCode::BAD_REQUEST, "error reading raft message"));
    };
    let length = body.len();
    let Ok(message) = Message::decode(body) else {
        return reply::error(StatusCode::BAD_REQUEST, "error unmarshalling raft message");
    };

    let stats = transport.shared().stats.find(NodeId(message.from));
    stats.received_bytes.add(length);
    if message.message_type == MessageType::Snap {
        // A snapshot message to `/raft` comes without its database, so the member could never install
        // the snapshot.
        stats.receive_failures.add(1);
        return reply::error(StatusCode::BAD_REQUEST, "wrong raft message type");
    }

    if let Some(core) = transport.peer_core(NodeId(message.from)) {
        core.activity.note_post();
    }
    stats.received_messages.add(1);
    stats.follower.responded(&message);
    if message.message_type == MessageType::App {
        transport.shared().appends_in.note(1, length);
    }

    match transport.shared().api.raft_message(message) {
        Ok(()) => reply::empty(StatusCode::NO_CONTENT),
        Err(error) => {
            match error {
                StepError::Busy => stats.dropped_incoming.add(1),
                _ => stats.receive_failures.add(1),
            }
            refused(&error)
                .unwrap_or_else(|| closing(error_processing("error processing raft message")))
        }
    }
}

pub(crate) fn error_processing(text: &str) -> Reply {
    reply::error(StatusCode::INTERNAL_SERVER_ERROR, text)
}

/// Returns the response for errors with a special status. Status 403 makes a sender running Go etcd
/// stop permanently, so only a removed sender may get it. After status 412, Go etcd logs the text
/// of the response and retries later.
pub(crate) fn refused(error: &StepError) -> Option<Reply> {
    match error {
        StepError::Removed => Some(reply::json_error(StatusCode::FORBIDDEN, &error.to_string())),
        StepError::Mismatch => {
            Some(reply::error(StatusCode::PRECONDITION_FAILED, &error.to_string()))
        }
        StepError::Busy | StepError::Other(_) => None,
    }
}

/// Responds to a peer that requests a stream: refuses it with the reason, or returns a response
/// with the extension [`Granted`], whose body the caller must provide.
pub(crate) fn stream(transport: &Transport, request: &Request<Incoming>) -> Reply {
    if request.method() != Method::GET {
        return reply::wrong_method(Some("GET"));
    }

    let mut reply = match incompatible(transport, request.headers()) {
        Some(refusal) => refusal,
        None => grant(transport, request).unwrap_or_else(|refusal| *refusal),
    };
    headers::name_release(&transport.shared().options, reply.headers_mut());
    with_cluster_id(transport, reply)
}

/// Checks a stream request of a compatible sender. The error is the response that refuses it.
fn grant(transport: &Transport, request: &Request<Incoming>) -> Result<Reply, Box<Reply>> {
    let refuse = |status, text| Err(Box::new(reply::error(status, text)));
    let shared = transport.shared();

    // The path is `/raft/stream/KIND/FROM`.
    let path = request.uri().path();
    let (dir, from) = path.rsplit_once('/').unwrap_or_default();
    let kind = match dir.strip_prefix("/raft/stream/") {
        Some("message") => StreamKind::Message,
        Some("msgapp") => StreamKind::Append,
        _ => return refuse(StatusCode::NOT_FOUND, "invalid path"),
    };
    let Some(from) = headers::parse_id(from) else {
        return refuse(StatusCode::NOT_FOUND, "invalid from");
    };

    // A member stops when it hears of its removal. If the sender's history contradicts this
    // member's history, a removal recorded here does not apply to the sender, so the sender is not
    // told.
    let claim = headers::text(request.headers(), &headers::ETCH_HISTORY).parse().unwrap_or(0);
    if shared.api.is_removed(from) && !shared.api.claim(from).contradicts(Claim::decode(claim)) {
        return refuse(StatusCode::GONE, "removed member");
    }

    // This member may not have applied the sender's addition yet. The sender then gets no stream,
    // but as a remote it can receive messages through the pipeline.
    let Some(core) = transport.peer_core(from) else {
        remember(transport, request.headers(), from);
        let should_warn = shared.warnings.admit(format!("{from}: unknown member"));
        if should_warn {
            tracing::warn!(from = %from, "refused a stream from an unknown member");
        }
        return refuse(StatusCode::NOT_FOUND, "error sender not found");
    };

    // The sender expects another member at this URL.
    let to = headers::text(request.headers(), &headers::RAFT_TO);
    if to != shared.options.local_id.to_string() {
        let should_warn = shared.warnings.admit(format!("{from}: ID mismatch"));
        if should_warn {
            tracing::warn!(from = %from, to, "ignored streaming request; ID mismatch");
        }
        return refuse(StatusCode::PRECONDITION_FAILED, "to field mismatch");
    }

    let mut reply = reply::empty(StatusCode::OK);
    let accepted = headers::text(request.headers(), &headers::ETCH_ACCEPTS);
    let accepts_read_index = accepted.split(',').any(|name| name.trim() == headers::READ_INDEX);
    let version = request.version();
    reply.extensions_mut().insert(Granted { core, kind, version, accepts_read_index });
    Ok(reply)
}
