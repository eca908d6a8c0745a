//! The console under `/console`: serves its page and guards the page's API requests.
//!
//! Owns:       the paths under `/console`.
//! Uses:       `consolepage` for the files; the gateway and the v2 API, through the router.
//! Never:      sets a cookie or a CORS header; decides what a user may do.
//! Invariants: a request that a browser sends for another site's page is refused before its body is
//!             read.
//! Source:     docs/reference/console-api.md; docs/decisions/0049-console.md.

mod durations;
mod guard;
mod sampler;

use ::http::request::Parts;
use ::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use consolepage::{API, confine, is_read, screen};
use httpserver::reply::{self, Reply};

use crate::http::path;

pub use guard::ConsoleOptions;
pub(crate) use guard::{Connection, Visitor};
pub(crate) use sampler::sample;

/// The page sends its credentials here, because a reverse proxy may use `Authorization` itself.
const PAGE_AUTHORIZATION: &str = "etch-authorization";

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

/// Redirects a browser that opens `/` to the page.
pub(crate) fn welcome(parts: &Parts) -> Option<Reply> {
    if parts.method != Method::GET || parts.uri.path() != "/" {
        return None;
    }

    // Only browsers ask for HTML.
    let has_html = |list: &HeaderValue| list.to_str().is_ok_and(|list| list.contains("text/html"));
    if !parts.headers.get_all(header::ACCEPT).iter().any(has_html) {
        return None;
    }

    // The location is relative, so that it also works behind a proxy that adds a prefix.
    let mut reply = reply::empty(StatusCode::FOUND);
    reply::set(reply.headers_mut(), header::LOCATION, "console/");
    confine(reply.headers_mut());
    Some(reply)
}

/// Replaces `Authorization` with the page's credentials. Returns whether the page sent the request.
pub(crate) fn adopt_credentials(headers: &mut HeaderMap) -> bool {
    let Some(value) = headers.remove(PAGE_AUTHORIZATION) else { return false };

    // An `Authorization` header is meant for the proxy, even if the page has no credentials.
    headers.remove(header::AUTHORIZATION);
    if value != "none" {
        headers.insert(header::AUTHORIZATION, value);
    }
    true
}

/// Serves a file or `/access`. Checks any other request against the visitor's rights, and strips the
/// console prefix from its path.
pub(crate) fn route(options: &ConsoleOptions, visitor: &Visitor, parts: &mut Parts) -> Route {
    if let Some(reply) = screen(parts) {
        return Route::Done(reply);
    }

    // `screen` has handled every path outside `API`.
    let inner = &parts.uri.path()[API.len()..];
    let Some(decoded) = path::decode(inner) else { return Route::Done(reply::not_found()) };
    // The APIs would redirect a path that is not clean to a location without the console's prefix.
    if path::clean(&decoded) != decoded {
        return Route::Done(reply::not_found());
    }

    let refuse = |text| Route::Done(reply::message(StatusCode::FORBIDDEN, text));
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

    // Strip the prefix, but keep the host. In HTTP/2 only the URI has the host, and without the
    // host the request would seem to come from another site's page.
    let target = parts.uri.path_and_query().map_or("", |target| &target.as_str()[API.len()..]);
    let mut uri = parts.uri.clone().into_parts();
    uri.path_and_query = target.parse().ok();
    let Ok(uri) = Uri::from_parts(uri) else { return Route::Done(reply::bad_request()) };
    parts.uri = uri;
    route
}

/// Tells the page what its visitor may do, and the reason for any restriction.
fn access(options: &ConsoleOptions, visitor: &Visitor) -> Reply {
    let mut json = serde_json::json!({
        "writes_v3": visitor.writes_v3,
        "writes_v2": visitor.writes_v2,
        "closed": visitor.closed,
        "read_only": visitor.read_only,
        "is_proxied": visitor.is_proxied,
        "is_v2_exempt": visitor.is_v2_exempt,
        "name": options.label.name,
        "color": options.label.color,
    });
    if let Some(api::Dns { addresses, prefix, zones }) = &options.dns {
        json["dns"] =
            serde_json::json!({ "addresses": addresses, "prefix": prefix, "zones": zones });
    }

    reply::json(StatusCode::OK, json.to_string())
}
