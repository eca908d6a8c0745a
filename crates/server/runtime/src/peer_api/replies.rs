//! Builds the HTTP responses of the peer port.

use bytes::Bytes;
use http::StatusCode;
use http::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use peers::PeerReply;
use types::ClusterId;

/// Returns a response with a body of this content type.
pub(super) fn reply(
    status: StatusCode,
    content_type: &'static str,
    body: impl Into<Bytes>,
) -> PeerReply {
    let mut headers = HeaderMap::new();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    PeerReply { status, headers, body: body.into() }
}

/// Returns a successful response with a header that names the cluster.
pub(super) fn cluster_reply(
    cluster_id: ClusterId,
    content_type: &'static str,
    body: impl Into<Bytes>,
) -> PeerReply {
    let mut reply = reply(StatusCode::OK, content_type, body);
    if let Ok(id) = HeaderValue::from_str(&cluster_id.to_string()) {
        reply.headers.insert(HeaderName::from_static("x-etcd-cluster-id"), id);
    }
    reply
}

/// Returns an error response in the format of Go's `http.Error`.
pub(super) fn text(status: StatusCode, message: &str) -> PeerReply {
    let mut reply = reply(status, "text/plain; charset=utf-8", format!("{message}\n"));
    let nosniff = HeaderValue::from_static("nosniff");
    reply.headers.insert(HeaderName::from_static("x-content-type-options"), nosniff);
    reply
}
