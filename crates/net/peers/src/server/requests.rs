//! The table of paths, and the handlers of simple requests.
//!
//! Source: internals/peer-protocol.md.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use http::{Method, Request, Response, StatusCode};
use httpserver::WebPages;
use hyper::body::Incoming;

use super::body::{BodyError, read_body};
use super::reply::{self, Reply};
use super::{raft, snapshot};
use crate::api::PeerRequest;
use crate::dial::full;
use crate::headers;
use crate::limits;
use crate::transport::Transport;

const JSON: &str = "application/json";

/// Responds to one request.
pub(crate) async fn respond(transport: Transport, request: Request<Incoming>) -> Reply {
    // Without TLS, a web page could otherwise pose as a member. Users and roles do not apply here.
    let (parts, body) = request.into_parts();
    if WebPages::default().is_foreign(&parts, true) {
        return reply::error(StatusCode::FORBIDDEN, "etch: the peer port serves no web pages");
    }

    let request = Request::from_parts(parts, body);
    let path = request.uri().path();
    match path {
        "/raft" => raft::pipeline(&transport, request).await,
        "/raft/probing" => probing(),
        "/raft/snapshot" => snapshot::receive(transport, request).await,
        "/members" => members(&transport, request.method()),
        "/version" => version(&transport, request.method()),
        "/members/hashkv" | "/downgrade/enabled" | "/etch/status" | "/etch/presence" => {
            extra(&transport, request, &Method::GET, Some("GET")).await
        }
        "/leases" | "/leases/internal" | "/etch/leases" | "/etch/hello" | "/etch/top" => {
            extra(&transport, request, &Method::POST, None).await
        }
        _ if path.starts_with("/raft/stream/") => raft::stream(&transport, &request),
        _ if path.starts_with("/members/promote/") => {
            extra(&transport, request, &Method::POST, Some("POST")).await
        }
        _ => reply::not_found(),
    }
}

/// Responds to a probe, whatever its method.
fn probing() -> Reply {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let body = format!("{{\"OK\":true,\"Now\":\"{}\"}}\n", rfc3339(now));
    reply::bytes(StatusCode::OK, "text/plain; charset=utf-8", Bytes::from(body))
}

fn members(transport: &Transport, method: &Method) -> Reply {
    if method != Method::GET {
        return reply::wrong_method(Some("GET"));
    }
    let body = Bytes::from(transport.shared().api.members_json());
    with_cluster_id(transport, reply::bytes(StatusCode::OK, JSON, body))
}

fn version(transport: &Transport, method: &Method) -> Reply {
    if method != Method::GET {
        return reply::wrong_method(Some("GET"));
    }
    let body = Bytes::from(transport.shared().api.version_json());
    reply::bytes(StatusCode::OK, JSON, body)
}

/// Adds the cluster ID header, which most responses have.
pub(crate) fn with_cluster_id(transport: &Transport, mut reply: Reply) -> Reply {
    let value = headers::value(&transport.shared().options.cluster_id.to_string());
    reply.headers_mut().insert(headers::CLUSTER_ID, value);
    reply
}

/// Passes a request to the member. A request with another method than `method` is refused, with
/// `allow` in the `Allow` header.
async fn extra(
    transport: &Transport,
    request: Request<Incoming>,
    method: &Method,
    allow: Option<&'static str>,
) -> Reply {
    if request.method() != method {
        return reply::wrong_method(allow);
    }
    let (parts, body) = request.into_parts();

    // Of these paths, only `/members/hashkv` checks the cluster, and only if the sender names one.
    let cluster_id = transport.shared().options.cluster_id.to_string();
    let claimed = headers::text(&parts.headers, &headers::CLUSTER_ID);
    let is_other_cluster = !claimed.is_empty() && claimed != cluster_id;
    if parts.uri.path() == "/members/hashkv" && is_other_cluster {
        let reply = reply::error(StatusCode::PRECONDITION_FAILED, headers::CLUSTER_ID_MISMATCH);
        return with_cluster_id(transport, reply);
    }

    let body = match read_body(body, limits::EXTRA_BODY_BYTES_MAX).await {
        Ok(body) => body,
        Err(BodyError::TooLarge) => {
            return reply::error(StatusCode::PAYLOAD_TOO_LARGE, "request body too large");
        }
        Err(BodyError::Broken) => {
            return reply::error(StatusCode::BAD_REQUEST, "error reading body");
        }
    };

    let Some(response) = transport.shared().api.extra(PeerRequest { parts, body }).await else {
        return reply::not_found();
    };

    let mut reply = Response::new(full(response.body));
    *reply.status_mut() = response.status;
    *reply.headers_mut() = response.headers;
    reply.headers_mut().entry(headers::CLUSTER_ID).or_insert(headers::value(&cluster_id));
    reply
}

fn rfc3339(since_epoch: Duration) -> String {
    gojson::time::format(i64::try_from(since_epoch.as_nanos()).unwrap_or(i64::MAX))
}
