//! Keeps web pages away from a server that relies on being reachable only from its own machine.
//!
//! Any site can make its visitor's browser send requests to loopback: across origins, or as its own
//! origin after it has pointed its host name there (DNS rebinding).
//!
//! Never:      trusts a header that a page's script can set, such as `X-Forwarded-For`.
//! Source:     the Fetch standard; docs/decisions/0049-console.md.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Once;

use gourl::Url;
use http::request::Parts;
use http::{HeaderName, header};

use crate::authority::host_name;
use crate::origin::authority_of;

const FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
const FETCH_MODE: HeaderName = HeaderName::from_static("sec-fetch-mode");
const REFUSAL: &str = "etch: requests from the web pages of other sites are refused; to admit a \
    site, start etcd with --cors=ORIGIN, or with --console-hosts=NAME for a reverse proxy";

/// The pages that may send requests, besides those of the server's own origin. Names are in lower
/// case.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WebPages {
    /// Whether all pages are admitted, `--cors=*`.
    pub admits_all: bool,
    /// The origins in `--cors`.
    pub origins: BTreeSet<String>,
    /// The hosts whose pages are admitted at any port, `--console-hosts`.
    pub hosts: BTreeSet<String>,
    /// The names that the operator has given this server. No other site controls them.
    pub own_names: BTreeSet<String>,
}

impl WebPages {
    /// Returns the error message if a foreign page sends this request over loopback. Requests over
    /// a network are not refused, because a server on a network may have clients that are web
    /// pages. `is_plain` tells whether the connection lacks TLS.
    pub fn refusal(
        &self,
        parts: &Parts,
        remote: Option<SocketAddr>,
        is_plain: bool,
    ) -> Option<&'static str> {
        if !self.is_foreign(parts, is_plain) {
            return None;
        }

        // A container's published port gets its connections from another address.
        let is_local = remote.is_some_and(|remote| remote.ip().to_canonical().is_loopback())
            || host_name(authority_of(parts)).is_some_and(is_loopback);
        if !is_local {
            return None;
        }

        // The browser hides the response from the page's developer.
        static WARNING: Once = Once::new();
        WARNING.call_once(|| {
            tracing::warn!(page = page_of(parts).map(|page| page.host), "{REFUSAL}");
        });
        Some(REFUSAL)
    }

    /// Whether a browser sends this request for a page that is not admitted.
    #[must_use]
    pub fn is_foreign(&self, parts: &Parts, is_plain: bool) -> bool {
        if self.admits_all || !has_browser_header(parts) || !may_be_browser(parts) {
            return false;
        }

        // Browsers send this header only to `https` and loopback URLs, which cannot be rebound. It
        // stays true behind a proxy that replaces `Host`.
        let site = parts.headers.get(FETCH_SITE);
        let is_same_origin = site.is_some_and(|site| site == "same-origin" || site == "none");

        // After DNS rebinding, a request names the other site as its host. Rebinding works only
        // without TLS, because this server has no certificate for that name.
        let authority = authority_of(parts);
        let is_own_host = !is_plain || host_name(authority).is_some_and(|host| self.is_own(host));

        let Some(page) = page_of(parts) else {
            // A page can withhold its address from its GET requests.
            return if site.is_some() { !is_same_origin } else { !is_own_host };
        };

        // `null` is the origin of a sandboxed frame or of a local file.
        let Some(scheme) = page.scheme() else { return true };

        // The operator may have admitted the page.
        let page_authority = &page.host.to_ascii_lowercase();
        let origin = format!("{scheme}://{page_authority}");
        let page_host = host_name(page_authority).unwrap_or_default();
        if self.origins.contains(&origin) || self.hosts.contains(page_host) {
            return false;
        }

        let is_secure = scheme == "https";
        if is_same_origin && (is_secure || is_loopback(page_host)) {
            return false;
        }

        // WebSocket handshakes lack `Sec-Fetch-Site`. A secure page cannot open a plain socket, so
        // its handshake has come through a proxy that has the certificate for the name.
        let is_secure_socket = is_secure && parts.headers.contains_key(header::SEC_WEBSOCKET_KEY);
        let is_own_page =
            page_authority.eq_ignore_ascii_case(authority) && (is_own_host || is_secure_socket);
        !is_own_page
    }

    /// Whether no other site can point this host at the server.
    fn is_own(&self, host: &str) -> bool {
        is_loopback(host)
            || host.parse::<IpAddr>().is_ok()
            || self.own_names.contains(&host.to_ascii_lowercase())
    }
}

/// Whether a request has any header that [`may_be_browser`] counts. Most have none, and one pass
/// over their few headers costs much less than a lookup of each name.
fn has_browser_header(parts: &Parts) -> bool {
    parts.headers.iter().any(|(name, value)| match name.as_str() {
        "origin" | "referer" | "accept-language" | "sec-fetch-site" => true,
        "user-agent" => value.as_bytes().starts_with(b"Mozilla/"),
        _ => false,
    })
}

/// Whether a request has headers that no page can make a browser omit, and that programs lack.
fn may_be_browser(parts: &Parts) -> bool {
    let has = |name| parts.headers.contains_key(name);
    if has(header::ORIGIN) {
        // WebSocket libraries such as Python's send an `Origin` too, but no `User-Agent`.
        return has(header::USER_AGENT) || !has(header::SEC_WEBSOCKET_KEY);
    }

    // A program that follows our redirect names our own URL as the referrer.
    let is_own = |page: Url<'_>| {
        page.scheme().is_some() && page.host.eq_ignore_ascii_case(authority_of(parts))
    };
    let is_referred = has(header::REFERER) && !page_of(parts).is_some_and(is_own);

    // The `fetch` of Node.js sends a language and a mode. A browser sends the site with the mode.
    let has_language = has(header::ACCEPT_LANGUAGE) && !has(FETCH_MODE);

    // Headless Chromium sends no language, but lets no page hide its engine.
    let agent = parts.headers.get(header::USER_AGENT).and_then(|agent| agent.to_str().ok());
    let has_engine = agent.is_some_and(|agent| agent.contains("AppleWebKit/"));

    is_referred || has(FETCH_SITE) || has_language || has_engine
}

/// The URL of the page that has sent a request, if the request names it.
fn page_of(parts: &Parts) -> Option<Url<'_>> {
    let url = parts.headers.get(header::ORIGIN).or_else(|| parts.headers.get(header::REFERER))?;
    Some(Url::split(url.to_str().unwrap_or_default()))
}

/// Browsers resolve `localhost` and the names under it themselves.
fn is_loopback(host: &str) -> bool {
    host.rsplit('.').next().is_some_and(|domain| domain.eq_ignore_ascii_case("localhost"))
        || host.parse::<IpAddr>().is_ok_and(|address| address.to_canonical().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOCKET: &str = "sec-websocket-key=k";

    fn request(host: &str, headers: &str) -> Parts {
        let mut request = http::Request::builder().header("host", host);
        for (name, value) in headers.split_whitespace().filter_map(|it| it.split_once('=')) {
            request = request.header(name, value);
        }
        request.body(()).unwrap().into_parts().0
    }

    fn pages() -> WebPages {
        WebPages {
            admits_all: false,
            origins: ["http://app.test".to_owned()].into(),
            hosts: ["proxy.test".to_owned()].into(),
            own_names: ["member.test".to_owned()].into(),
        }
    }

    #[test]
    fn pages_of_other_sites_are_foreign() {
        for (host, headers) in [
            ("localhost:1", "origin=https://other.test"),
            ("localhost:1", "origin=http://localhost:2"),
            ("localhost:1", "origin=http://app.test:2"),
            ("localhost:1", "origin=http://member.test:2"),
            ("localhost:1", "origin=null sec-fetch-site=same-origin"),
            ("localhost:1", "referer=http://other.test/localhost:1"),
            ("localhost:1", "referer=http://localhost:1@other.test/"),
            ("localhost:1", "sec-fetch-site=cross-site"),
            ("localhost:1", &format!("origin=https://other.test user-agent=b {SOCKET}")),
            ("other.test:1", "origin=http://other.test:1 x-forwarded-for=a"),
            ("other.test:1", "origin=https://other.test:1"),
            ("other.test:1", "referer=http://other.test:1/ sec-fetch-site=same-origin"),
            ("other.test:1", &format!("origin=http://other.test:1 user-agent=b {SOCKET}")),
            ("localhost.other.test:1", "accept-language="),
            ("other.test:1", "user-agent=Mozilla/5.0,AppleWebKit/537.36"),
            ("other.test:1", "referer=http://other.test:1/ accept-language=en"),
        ] {
            let parts = request(host, headers);
            assert!(pages().is_foreign(&parts, true), "{host} {headers}");
            assert!(!WebPages { admits_all: true, ..pages() }.is_foreign(&parts, true));
        }
    }

    #[test]
    fn programs_and_admitted_pages_are_not_foreign() {
        for (host, headers) in [
            ("any.test", ""),
            ("any.test", "user-agent=Mozilla/5.0"),
            ("any.test:1", "referer=http://any.test:1/v2/keys//k"),
            ("any.test", "accept-language=* sec-fetch-mode=cors"),
            ("127.0.0.1:1", &format!("origin=http://any.test {SOCKET}")),
            ("[::1]:1", "origin=http://[::1]:1"),
            ("Member.test:1", "referer=http://member.test:1/page"),
            ("10.0.0.1:1", "accept-language=en"),
            ("localhost:1", "referer=http://app.test/page sec-fetch-site=cross-site"),
            ("localhost:1", "origin=http://proxy.test:8080"),
            ("localhost:1", "origin=https://any.test sec-fetch-site=same-origin"),
            ("localhost:1", "origin=http://localhost:8080 sec-fetch-site=same-origin"),
            ("any.test", "sec-fetch-site=none"),
            ("any.test", &format!("origin=https://any.test user-agent=b {SOCKET}")),
        ] {
            assert!(!pages().is_foreign(&request(host, headers), true), "{host} {headers}");
        }
        assert!(!pages().is_foreign(&request("any.test", "origin=https://any.test"), false));
    }

    #[test]
    fn only_requests_over_loopback_are_refused() {
        for (remote, host, is_refused) in [
            ("127.0.0.1:9", "0.0.0.0:1", true),
            ("172.17.0.1:9", "localhost:1", true),
            ("10.0.0.2:9", "10.0.0.1:1", false),
        ] {
            let parts = request(host, "origin=http://other.test");
            let refusal = pages().refusal(&parts, remote.parse().ok(), true);
            assert_eq!(refusal.is_some(), is_refused, "{remote} {host}");
        }
    }
}
