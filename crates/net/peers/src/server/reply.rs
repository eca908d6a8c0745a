//! Responses in the format of Go's HTTP library.

use std::io;

use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode, header};
use http_body_util::combinators::UnsyncBoxBody;

use crate::dial::full;

pub(crate) type Reply = Response<UnsyncBoxBody<Bytes, io::Error>>;

/// Creates a response without a body.
pub(crate) fn empty(status: StatusCode) -> Reply {
    let mut reply = Response::new(full(Bytes::new()));
    *reply.status_mut() = status;
    reply
}

/// Creates a response with this content type and body.
pub(crate) fn bytes(status: StatusCode, content_type: &'static str, body: Bytes) -> Reply {
    let mut reply = Response::new(full(body));
    *reply.status_mut() = status;
    reply.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    reply
}

/// Creates an error like Go's `http.Error`: plain text with a final newline.
pub(crate) fn error(status: StatusCode, text: &str) -> Reply {
    let body = Bytes::from(format!("{text}\n"));
    let mut reply = bytes(status, "text/plain; charset=utf-8", body);
    let nosniff = HeaderValue::from_static("nosniff");
    reply.headers_mut().insert(header::X_CONTENT_TYPE_OPTIONS, nosniff);
    reply
}

/// Creates an error in JSON, for cases in which etcd uses JSON.
pub(crate) fn json_error(status: StatusCode, text: &str) -> Reply {
    let body = serde_json::json!({ "message": text }).to_string();
    bytes(status, "application/json", Bytes::from(body))
}

/// Marks the connection to be closed after this response.
pub(crate) fn closing(mut reply: Reply) -> Reply {
    let close = HeaderValue::from_static("close");
    reply.headers_mut().insert(header::CONNECTION, close);
    reply
}

pub(crate) fn not_found() -> Reply {
    error(StatusCode::NOT_FOUND, "404 page not found")
}

/// Creates a response with status 405. `allow` is the supported method, in cases in which etcd
/// names it.
pub(crate) fn wrong_method(allow: Option<&'static str>) -> Reply {
    let mut reply = error(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed");
    if let Some(allow) = allow {
        reply.headers_mut().insert(header::ALLOW, HeaderValue::from_static(allow));
    }
    reply
}
