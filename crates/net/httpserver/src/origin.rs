//! Compares the site that a browser request comes from with the site that it is sent to.

use http::header;
use http::request::Parts;

/// Whether this is a cross-origin browser request. Other clients send neither of the headers
/// checked here.
pub fn is_from_other_origin(parts: &Parts) -> bool {
    if let Some(site) = parts.headers.get("sec-fetch-site") {
        return site != "same-origin" && site != "none";
    }

    // An origin without a scheme is `null`, which a sandboxed frame or a local file sends.
    let Some(origin) = parts.headers.get(header::ORIGIN) else { return false };
    let origin = gourl::Url::split(origin.to_str().unwrap_or_default());
    origin.scheme().is_none() || !origin.rest.eq_ignore_ascii_case(authority_of(parts))
}

/// Returns the host and port that a request names.
pub fn authority_of(parts: &Parts) -> &str {
    let named = parts.headers.get(header::HOST).and_then(|value| value.to_str().ok());
    // As in Go, the URI's authority takes precedence over the `Host` header.
    parts.uri.authority().map(|authority| authority.as_str()).or(named).unwrap_or_default()
}
