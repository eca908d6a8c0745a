//! Responses created by the proxy itself, with etcd's texts, and the CORS headers.
//!
//! Source:     etcd 3.4's v2 API; Go's etcd (`cors`).

use std::collections::BTreeSet;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode, header};
use http_body::{Body, Frame, SizeHint};
use http_body_util::{Either, Full};

use crate::upstream::MemberBody;

/// A response created by the proxy, or one of a member that is being forwarded.
pub(crate) type Reply = Response<Either<Full<Bytes>, MemberBody>>;

/// The body of a [`Reply`], as the server takes it.
pub(crate) struct ReplyBody(pub(crate) Either<Full<Bytes>, MemberBody>);

impl Body for ReplyBody {
    type Data = Bytes;
    type Error = Box<dyn std::error::Error + Send + Sync>;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        Pin::new(&mut self.0).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_end_stream()
    }

    /// Unknown without a body, so that HTTP/2 adds no `content-length: 0` to a response to HEAD.
    fn size_hint(&self) -> SizeHint {
        if self.is_end_stream() { SizeHint::default() } else { self.0.size_hint() }
    }
}

impl httpserver::ResponseBody for ReplyBody {
    fn is_grpc(&self) -> bool {
        false
    }
}

const CORS: [(HeaderName, &str); 3] = [
    (header::ACCESS_CONTROL_ALLOW_METHODS, "POST, GET, OPTIONS, PUT, DELETE"),
    (header::ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
    (header::ACCESS_CONTROL_ALLOW_HEADERS, "accept, content-type, authorization"),
];

pub(crate) fn own(status: StatusCode, kind: &'static str, body: impl Into<Bytes>) -> Reply {
    let mut reply = Response::new(Either::Left(Full::new(body.into())));
    *reply.status_mut() = status;
    if !kind.is_empty() {
        reply.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    }
    reply
}

pub(crate) fn empty(status: StatusCode) -> Reply {
    own(status, "", Bytes::new())
}

pub(crate) fn text(status: StatusCode, body: impl Into<Bytes>) -> Reply {
    own(status, "text/plain; charset=utf-8", body)
}

/// Returns `{"message":"httpproxy: ..."}`.
pub(crate) fn message(status: StatusCode, message: &str) -> Reply {
    let mut body = String::new();
    let mut object = gojson::Object::open(&mut body);
    object.string("message", &format!("httpproxy: {message}"));
    object.finish();
    own(status, "application/json", body)
}

pub(crate) fn method_not_allowed(allowed: &'static str) -> Reply {
    let mut reply = text(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n");
    let headers = reply.headers_mut();
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(header::ALLOW, HeaderValue::from_static(allowed));
    reply
}

/// The allowed origins of `--cors`; `None` allows all.
pub(crate) type Origins = Option<BTreeSet<String>>;

/// Adds the CORS headers. Members send them too, and browsers refuse duplicates. Therefore those of
/// the member are kept, unless the proxy has its own list of origins.
pub(crate) fn add_cors_headers(
    origins: &Origins,
    origin: Option<&HeaderValue>,
    is_of_member: bool,
    headers: &mut HeaderMap,
) {
    let Some(origins) = origins else {
        if !is_of_member {
            allow(headers, HeaderValue::from_static("*"));
        }
        return;
    };
    CORS.iter().for_each(|(name, _)| drop(headers.remove(name)));
    let is_listed =
        |origin: &&HeaderValue| origin.to_str().is_ok_and(|origin| origins.contains(origin));
    if let Some(origin) = origin.filter(is_listed) {
        allow(headers, origin.clone());
    }
}

fn allow(headers: &mut HeaderMap, origin: HeaderValue) {
    for (name, value) in CORS {
        headers.insert(name, HeaderValue::from_static(value));
    }
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
}
