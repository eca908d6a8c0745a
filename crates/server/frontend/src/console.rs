//! The console under `/console`: serves its page and guards the page's API requests.
//!
//! Owns:       the paths below `/console`, and the headers that confine the page.
//! Uses:       `bundle` for the files; the gateway and the v2 API, through the router.
//! Never:      sets a cookie or a CORS header; decides what a user may do.
//! Invariants: a request that a browser sends for another site's page is refused before its body is
//!             read.
//! Source:     docs/reference/console-api.md; docs/decisions/0049-console.md.

mod bundle;
mod durations;
mod files;
mod guard;
mod methods;
mod sampler;

use ::http::request::Parts;
use ::http::{HeaderMap, HeaderName, Method, StatusCode, Uri, header};

use crate::http::path;
use crate::http::reply::{self, CORS, Reply};

pub(crate) use guard::Visitor;
pub use guard::{ConsoleDns, ConsoleOptions};
pub use methods::GatewayMethod;
pub(crate) use sampler::sample;

/// The prefix of the paths that the page calls.
pub const API: &str = "/console/api";
/// The page sends its credentials here, because a reverse proxy may use `Authorization` itself.
const PAGE_AUTHORIZATION: &str = "etch-authorization";
/// The gateway methods outside `etch/` that a read-only console allows.
const V3_READS: &[&str] = &[
    "auth/authenticate",
    "auth/role/get",
    "auth/role/list",
    "auth/user/get",
    "auth/user/list",
    "cluster/member/list",
    "kv/range",
    "lease/timetolive",
    "maintenance/snapshot",
    "watch",
];
/// The methods under `etch/` that write. All others there are read-only.
const OWN_WRITES: &[&str] =
    &["etch/archive/base", "etch/change-password", "etch/make-leader", "etch/raise-version"];
/// The page loads only its own files, talks only to its own origin, and cannot turn text into HTML.
const PAGE_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    img-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'none'; \
    frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

/// What happens to a request for the console.
pub(crate) enum Route {
    /// Send this reply.
    Done(Reply),
    /// Forward the request to the JSON gateway.
    V3,
    /// Forward the request to the v2 API.
    V2,
}

/// Whether a path belongs to the console.
pub(crate) fn has_path(path: &str) -> bool {
    path.strip_prefix("/console").is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Sends a browser that opens `/` on to the page. Other clients do not ask for HTML.
pub(crate) fn welcome(parts: &Parts) -> Option<Reply> {
    let accepted = parts.headers.get_all(header::ACCEPT).into_iter();
    let mut accepted = accepted.filter_map(|list| list.to_str().ok());
    let is_start = parts.method == Method::GET && parts.uri.path() == "/";
    (is_start && accepted.any(|list| list.contains("text/html"))).then(|| {
        let mut reply = reply::empty(StatusCode::FOUND);
        // The location is relative, so that it holds behind a proxy that adds a prefix.
        reply::set(reply.headers_mut(), header::LOCATION, "console/");
        confine(reply.headers_mut());
        reply
    })
}

/// Handles a request for a file, and rejects an API request from another site. Returns `None` for
/// any other request under [`API`].
#[must_use]
pub fn screen(parts: &Parts) -> Option<Reply> {
    if !parts.uri.path().strip_prefix(API).is_some_and(|inner| inner.starts_with('/')) {
        return Some(reply::finish(&parts.method, files::respond(parts)));
    }
    let text = "etch: the console takes no requests from other sites";
    crate::http::is_from_other_origin(parts).then(|| reply::message(StatusCode::FORBIDDEN, text))
}

/// Replaces `Authorization` with the page's credentials. Returns whether the page sent the request.
pub(crate) fn adopt_credentials(headers: &mut HeaderMap) -> bool {
    let Some(value) = headers.remove(PAGE_AUTHORIZATION) else { return false };
    headers.remove(header::AUTHORIZATION);
    if value != "none" {
        headers.insert(header::AUTHORIZATION, value);
    }
    true
}

/// Serves a file, or validates an API request and strips the console prefix from its path.
pub(crate) fn route(options: &ConsoleOptions, visitor: &Visitor, parts: &mut Parts) -> Route {
    if let Some(reply) = screen(parts) {
        return Route::Done(reply);
    }
    let inner = &parts.uri.path()[API.len()..];
    let refuse = |text| Route::Done(reply::message(StatusCode::FORBIDDEN, text));
    // The APIs would redirect such a path to one without the prefix.
    let Some(decoded) = path::decode(inner).filter(|it| path::clean(it) == *it) else {
        return Route::Done(reply::not_found());
    };
    let (route, is_permitted) = if inner.starts_with("/v3/") {
        // The gateway decodes the path, so another spelling must not turn a write into a read.
        (Route::V3, is_read(&decoded["/v3/".len()..]) || visitor.writes_v3)
    } else if inner.starts_with("/v2/keys/") || inner.starts_with("/v2/auth/") {
        if !visitor.reads_v2 {
            return refuse(types::grpc_text::NEEDS_LOGIN);
        }
        (Route::V2, parts.method == Method::GET || visitor.writes_v2)
    } else if inner == "/access" {
        return Route::Done(access(options, visitor));
    } else {
        return Route::Done(reply::not_found());
    };
    if !is_permitted {
        return refuse("etch: the console is read-only here; see --console-write");
    }
    let target = parts.uri.path_and_query().map_or("", |target| &target.as_str()[API.len()..]);
    let Ok(uri) = target.parse::<Uri>() else { return Route::Done(reply::bad_request()) };
    parts.uri = uri;
    route
}

fn is_read(method: &str) -> bool {
    (method.starts_with("etch/") && !OWN_WRITES.contains(&method)) || V3_READS.contains(&method)
}

/// Tells the page what its visitor may do, and the reason for any restriction.
fn access(options: &ConsoleOptions, visitor: &Visitor) -> Reply {
    let mut json = serde_json::json!({
        "writes_v3": visitor.writes_v3,
        "writes_v2": visitor.writes_v2,
        "closed": visitor.closed,
        "read_only": visitor.read_only,
        "is_proxied": visitor.is_proxied,
        "name": options.label.name,
        "color": options.label.color,
    });
    if let Some(ConsoleDns { addresses, prefix, zones }) = &options.dns {
        json["dns"] =
            serde_json::json!({ "addresses": addresses, "prefix": prefix, "zones": zones });
    }
    reply::json(StatusCode::OK, json.to_string())
}

/// Gives a response the headers that keep other sites away from it.
pub fn confine(headers: &mut HeaderMap) {
    CORS.iter().for_each(|(name, _)| drop(headers.remove(name)));
    reply::set(headers, header::CONTENT_SECURITY_POLICY, PAGE_POLICY);
    reply::set(headers, header::X_CONTENT_TYPE_OPTIONS, "nosniff");
    reply::set(headers, header::REFERRER_POLICY, "same-origin");
    reply::set(headers, HeaderName::from_static("cross-origin-resource-policy"), "same-origin");
    if !headers.contains_key(header::CACHE_CONTROL) {
        reply::set(headers, header::CACHE_CONTROL, "no-store");
    }
}
