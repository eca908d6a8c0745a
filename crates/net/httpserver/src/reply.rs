//! Builds HTTP replies with the exact texts and headers of Go's `net/http` and etcd.

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode, header};
use hyper::ext::ReasonPhrase;

/// A complete HTTP reply.
pub type Reply = Response<Bytes>;

/// The content type that Go sets for plain text.
const TEXT: &str = "text/plain; charset=utf-8";
/// etcd's CORS headers for the default setting of `--cors`, which allows every origin.
/// The server changes the headers for other settings.
pub const CORS: [(HeaderName, HeaderValue); 3] = [
    (
        header::ACCESS_CONTROL_ALLOW_METHODS,
        HeaderValue::from_static("POST, GET, OPTIONS, PUT, DELETE"),
    ),
    (header::ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*")),
    (
        header::ACCESS_CONTROL_ALLOW_HEADERS,
        HeaderValue::from_static("accept, content-type, authorization"),
    ),
];

/// Number of headers for which a reply has room from the start. Replies to v2 requests have nine.
const HEADERS: usize = 12;

/// A reply without body.
pub fn empty(status: StatusCode) -> Reply {
    let mut reply = Reply::default();
    reply.headers_mut().reserve(HEADERS);
    *reply.status_mut() = status;
    reply
}

/// A reply with a body and its content type.
pub fn with_type(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Reply {
    let mut reply = empty(status);
    set(reply.headers_mut(), header::CONTENT_TYPE, content_type);
    *reply.body_mut() = body.into();
    reply
}

/// A JSON reply.
pub fn json(status: StatusCode, body: impl Into<Bytes>) -> Reply {
    with_type(status, "application/json", body)
}

/// A plain text reply, with the content type that Go's server sets for text.
pub fn text(status: StatusCode, body: impl Into<Bytes>) -> Reply {
    with_type(status, TEXT, body)
}

/// An error reply like that of Go's `http.Error`: the text and a newline, with the header value
/// `nosniff`.
pub fn error(status: StatusCode, body: &str) -> Reply {
    let mut reply = text(status, format!("{body}\n"));
    set(reply.headers_mut(), header::X_CONTENT_TYPE_OPTIONS, "nosniff");
    reply
}

/// An error reply as etcd sends it outside the keys API: `{"message":"..."}` without a newline.
pub fn message(status: StatusCode, message: &str) -> Reply {
    let mut body = String::new();
    let mut object = gojson::Object::open(&mut body);
    object.string("message", message);
    object.finish();
    json(status, body)
}

/// Go's reply for an unknown path.
pub fn not_found() -> Reply {
    error(StatusCode::NOT_FOUND, "404 page not found")
}

/// The reply to a method that the path does not support.
pub fn method_not_allowed(allow: Option<&'static str>) -> Reply {
    let mut reply = error(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed");
    if let Some(allow) = allow {
        set(reply.headers_mut(), header::ALLOW, allow);
    }
    reply
}

/// The reply of Go's server to a request line that it cannot parse. It has no CORS headers, because
/// Go sends it before any handler of etcd runs.
pub fn bad_request() -> Reply {
    text(StatusCode::BAD_REQUEST, "400 Bad Request")
}

/// The reply of Go's server to an HTTP/1.1 request without a host. Go also writes the error message
/// into the status line.
pub fn missing_host() -> Reply {
    let mut reply = text(StatusCode::BAD_REQUEST, "400 Bad Request: missing required Host header");
    let reason = ReasonPhrase::from_static(b"Bad Request: missing required Host header");
    reply.extensions_mut().insert(reason);
    closing(reply)
}

/// Adds the header that announces that the connection closes after this reply.
pub fn closing(mut reply: Reply) -> Reply {
    set(reply.headers_mut(), header::CONNECTION, "close");
    reply
}

/// A redirect to the clean form of a path. Only the reply to a GET request has a body.
pub fn moved(method: &Method, location: &str) -> Reply {
    let mut reply = empty(StatusCode::MOVED_PERMANENTLY);

    if *method == Method::GET {
        let target = escape_html(location);
        *reply.body_mut() = format!("<a href=\"{target}\">Moved Permanently</a>.\n\n").into();
    }
    if *method == Method::GET || *method == Method::HEAD {
        set(reply.headers_mut(), header::CONTENT_TYPE, "text/html; charset=utf-8");
    }

    // This always succeeds: the escaped path and the query of a parsed request are valid header
    // values.
    if let Ok(value) = HeaderValue::from_str(location) {
        reply.headers_mut().insert(header::LOCATION, value);
    }
    reply
}

/// Adds the CORS headers, which every reply of etcd's handlers has.
pub fn add_cors(headers: &mut HeaderMap) {
    for (name, value) in CORS {
        headers.insert(name, value);
    }
}

/// Adds the headers that all replies have. In a reply to HEAD, the body is removed and its length
/// is still announced.
pub fn finish(method: &Method, mut reply: Reply) -> Reply {
    add_cors(reply.headers_mut());
    if *method == Method::HEAD {
        let body = std::mem::take(reply.body_mut());
        if !body.is_empty() {
            reply.headers_mut().insert(header::CONTENT_LENGTH, HeaderValue::from(body.len()));
        }
    }
    reply
}

/// Sets a header to a constant, valid value.
pub fn set(headers: &mut HeaderMap, name: HeaderName, value: &'static str) {
    headers.insert(name, HeaderValue::from_static(value));
}

fn escape_html(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&#34;"),
            '\'' => out.push_str("&#39;"),
            _ => out.push(c),
        }
    }
    out
}
