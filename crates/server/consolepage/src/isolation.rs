//! Keeps other sites away from the page and its API.

use http::request::Parts;
use http::{HeaderMap, HeaderName, StatusCode, header};
use httpserver::reply::{self, CORS, Reply};

use crate::files;

/// The prefix of the paths that the page calls.
pub const API: &str = "/console/api";
/// The page loads only its own files, talks only to its own origin, and cannot turn text into HTML.
const PAGE_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    img-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'none'; \
    frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

/// Handles a request for a file, and rejects an API request from another site. Returns `None` for
/// any other request under [`API`].
#[must_use]
pub fn screen(parts: &Parts) -> Option<Reply> {
    if !parts.uri.path().strip_prefix(API).is_some_and(|inner| inner.starts_with('/')) {
        return Some(reply::finish(&parts.method, files::respond(parts)));
    }
    let text = "etch: the console takes no requests from other sites";
    httpserver::is_from_other_origin(parts).then(|| reply::message(StatusCode::FORBIDDEN, text))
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
