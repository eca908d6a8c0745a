//! Decides which requests `--host-whitelist` and `--cors` allow.
//!
//! Source:     etcd `server/embed/serve.go` (accessController), compared with 3.5.1.

use std::collections::BTreeSet;

use ::http::request::Parts;
use ::http::{HeaderMap, HeaderValue, StatusCode, Version, header};
use httpserver::reply::{self, CORS, Reply};
use httpserver::{WebPages, authority_of, is_from_other_origin};

/// Headers that only a proxy adds.
const PROXY_HEADERS: [&str; 7] = [
    "forwarded",
    "via",
    "x-etcd-proxy",
    "x-forwarded-for",
    "x-forwarded-host",
    "x-forwarded-proto",
    "x-real-ip",
];

/// The hosts and origins that HTTP requests may name; gRPC is not affected.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Access {
    /// Hosts that an unencrypted request may name, or `None` for any.
    pub hosts: Option<BTreeSet<String>>,
    /// Origins from which browsers may send requests, or `None` for any.
    pub origins: Option<BTreeSet<String>>,
    /// The pages that may send requests over loopback without a login.
    pub pages: WebPages,
}

impl Access {
    /// Returns the error reply if a request names a host that is not in `hosts`. This prevents DNS
    /// rebinding: an attack in which a malicious site points its own host name to this server, so
    /// that browsers let its pages send requests here.
    pub(crate) fn refusal(&self, parts: &Parts) -> Option<Reply> {
        let hosts = self.hosts.as_ref()?;
        let host = host_of(parts);
        if hosts.contains(host) {
            return None;
        }

        tracing::warn!(host, "rejecting HTTP request to prevent DNS rebinding attacks");
        let text = types::http_text::unknown_host(host);
        Some(reply::error(StatusCode::MISDIRECTED_REQUEST, &text))
    }

    /// Returns the error reply if a page of an origin that is not in `origins` tries to write. CORS
    /// alone only hides the response from such a page.
    pub(crate) fn foreign_write_refusal(&self, parts: &Parts) -> Option<Reply> {
        let origins = self.origins.as_ref()?;
        if parts.method.is_safe() {
            return None;
        }

        // Browsers also send `Origin` for this server's own pages, which need not be listed.
        let origin = parts.headers.get(header::ORIGIN)?.to_str().unwrap_or_default();
        if origins.contains(origin) || !is_from_other_origin(parts) {
            return None;
        }
        Some(reply::error(StatusCode::FORBIDDEN, "the origin is not listed in --cors"))
    }

    /// Replaces the `*` in the CORS headers with the origin of the request, or removes the CORS
    /// headers if the origin is not allowed.
    pub(crate) fn restrict(&self, origin: Option<&HeaderValue>, headers: &mut HeaderMap) {
        let Some(origins) = &self.origins else { return };
        if !headers.contains_key(header::ACCESS_CONTROL_ALLOW_ORIGIN) {
            return;
        }

        if let Some(origin) = origin
            && origin.to_str().is_ok_and(|origin| origins.contains(origin))
        {
            headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
        } else {
            for (name, _) in CORS.iter() {
                headers.remove(name);
            }
        }
    }
}

/// Whether a request shows any sign of a reverse proxy. A bare `proxy_pass` adds no header, but
/// speaks HTTP/1.0 and replaces the host, which then differs from that of the browser's page.
pub(crate) fn is_proxied(parts: &Parts) -> bool {
    let mut page_urls =
        [header::ORIGIN, header::REFERER].into_iter().filter_map(|name| parts.headers.get(name));
    let is_host_replaced = page_urls.any(|url| {
        let authority = url.to_str().ok().and_then(|url| url.split('/').nth(2));
        authority.is_none_or(|authority| !authority.eq_ignore_ascii_case(authority_of(parts)))
    });

    is_host_replaced
        || parts.version == Version::HTTP_10
        || PROXY_HEADERS.iter().any(|name| parts.headers.contains_key(*name))
}

/// Whether a request has an `Authorization` header that is not empty.
pub(crate) fn has_credentials(parts: &Parts) -> bool {
    parts.headers.get(header::AUTHORIZATION).is_some_and(|value| !value.is_empty())
}

/// Returns the host that a request names, without the port.
fn host_of(parts: &Parts) -> &str {
    without_port(authority_of(parts))
}

/// Removes the port from a host as Go's `net.SplitHostPort` does; a host without a port stays
/// unchanged, and so does a list such as `localhost:1,other`.
fn without_port(host: &str) -> &str {
    let Some((name, port)) = host.rsplit_once(':') else { return host };
    if !port.bytes().all(|byte| byte.is_ascii_digit()) {
        return host;
    }

    match name.strip_prefix('[').and_then(|name| name.strip_suffix(']')) {
        Some(address) => address,
        // In a bare IPv6 address such as `::1`, the last group only looks like a port.
        None if name.contains([':', '[', ']']) => host,
        None => name,
    }
}

#[cfg(test)]
mod tests {
    use ::http::Request;

    use super::*;

    fn set(names: &[&str]) -> Option<BTreeSet<String>> {
        Some(names.iter().map(|name| (*name).to_owned()).collect())
    }

    fn refused(hosts: &[&str], host: &str) -> bool {
        let access = Access { hosts: set(hosts), ..Access::default() };
        let request = Request::builder().uri("/version").header("host", host).body(()).unwrap();
        access.refusal(&request.into_parts().0).is_some()
    }

    #[test]
    fn hosts_are_compared_without_their_port() {
        for (host, is_refused) in [
            ("foo", false),
            ("foo:99", false),
            ("foo:99,bar", true),
            ("foo:99/", true),
            ("bar", true),
            ("foo.bar", true),
            ("[::1]:2379", false),
            ("[::1]", true),
            ("::1", false),
            ("", true),
        ] {
            assert_eq!(refused(&["foo", "::1"], host), is_refused, "{host}");
        }
        // If the list contains only an empty host, no other host is allowed, although etcd's help
        // text says otherwise.
        assert!(refused(&[""], "foo"));
        let any = Access::default();
        let request = Request::builder().uri("http://h:1/version").body(()).unwrap();
        assert!(any.refusal(&request.into_parts().0).is_none());
    }

    #[test]
    fn cors_headers_name_allowed_origins_only() {
        let access = Access { origins: set(&["http://a:1"]), ..Access::default() };
        let responded = |origin: Option<&'static str>| {
            let mut headers = HeaderMap::new();
            reply::add_cors(&mut headers);
            let origin = origin.map(HeaderValue::from_static);
            access.restrict(origin.as_ref(), &mut headers);
            let allowed = headers.get("access-control-allow-origin");
            (headers.len(), allowed.map(|value| value.to_str().unwrap().to_owned()))
        };
        assert_eq!(responded(Some("http://a:1")), (3, Some("http://a:1".to_owned())));
        assert_eq!(responded(Some("http://b:1")), (0, None));
        assert_eq!(responded(None), (0, None));
    }
}
