//! The console below `/console`: its page, and the guarded way from the page to the APIs.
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
mod sampler;

use ::http::request::Parts;
use ::http::{HeaderMap, HeaderName, Method, StatusCode, Uri, header};

use crate::http::path;
use crate::http::reply::{self, CORS, Reply};

pub(crate) use guard::Visitor;
pub use guard::{ConsoleDns, ConsoleOptions};
pub(crate) use sampler::sample;

const API: &str = "/console/api";
/// The methods of the gateway that change nothing, besides most of those below `etch/`.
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
/// The methods below `etch/` that change something.
const OWN_WRITES: &[&str] = &["etch/make-leader"];
/// The page loads only its own files, talks only to its own origin, and cannot turn text into HTML.
const PAGE_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    img-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'none'; \
    frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

/// What happens to a request for the console.
pub(crate) enum Route {
    /// It is answered with this.
    Done(Reply),
    /// It is now a request for the gateway.
    V3,
    /// It is now a request for the v2 API.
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

/// Answers a request for a file, or checks one for an API and takes the prefix off its path.
pub(crate) fn route(options: &ConsoleOptions, visitor: &Visitor, parts: &mut Parts) -> Route {
    let path = parts.uri.path();
    let Some(inner) = path.strip_prefix(API).filter(|inner| inner.starts_with('/')) else {
        return Route::Done(reply::finish(&parts.method, files::answer(parts)));
    };
    let refuse = |text| Route::Done(reply::message(StatusCode::FORBIDDEN, text));
    if crate::http::is_from_other_origin(parts) {
        return refuse("etch: the console takes no requests from other sites");
    }
    // The APIs would redirect such a path to one without the prefix.
    let Some(decoded) = path::decode(inner).filter(|it| path::clean(it) == *it) else {
        return Route::Done(reply::not_found());
    };
    let (route, is_permitted) = if inner.starts_with("/v3/") {
        // The gateway decodes the path, so another spelling must not turn a write into a read.
        let method = &decoded["/v3/".len()..];
        let is_own_read = method.starts_with("etch/") && !OWN_WRITES.contains(&method);
        let is_read = is_own_read || V3_READS.contains(&method);
        (Route::V3, is_read || visitor.writes_v3)
    } else if inner.starts_with("/v2/keys/") || inner.starts_with("/v2/auth/") {
        if !visitor.reads_v2 {
            return refuse(types::grpc_text::NEEDS_LOGIN);
        }
        (Route::V2, parts.method == Method::GET || visitor.writes_v2)
    } else if inner == "/access" {
        let Visitor { writes_v3, writes_v2, .. } = visitor;
        let mut json = serde_json::json!({ "writes_v3": writes_v3, "writes_v2": writes_v2 });
        if let Some(ConsoleDns { addresses, prefix, zones }) = &options.dns {
            json["dns"] =
                serde_json::json!({ "addresses": addresses, "prefix": prefix, "zones": zones });
        }
        return Route::Done(reply::json(StatusCode::OK, json.to_string()));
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

/// Gives a response the headers that keep other sites away from it.
pub(crate) fn confine(headers: &mut HeaderMap) {
    CORS.iter().for_each(|(name, _)| drop(headers.remove(name)));
    reply::set(headers, header::CONTENT_SECURITY_POLICY, PAGE_POLICY);
    reply::set(headers, header::X_CONTENT_TYPE_OPTIONS, "nosniff");
    reply::set(headers, header::REFERRER_POLICY, "same-origin");
    reply::set(headers, HeaderName::from_static("cross-origin-resource-policy"), "same-origin");
    if !headers.contains_key(header::CACHE_CONTROL) {
        reply::set(headers, header::CACHE_CONTROL, "no-store");
    }
}
