//! Decides which requests go through an HTTP proxy, by the same rules as Go programs.
//!
//! Never:      uses a proxy for loopback addresses, unless the proxy was set with
//!             [`HttpProxy::always`].
//! Source:     `http_proxy`, `https_proxy`, `no_proxy` as Go's `net/http` takes them.

use std::net::IpAddr;

use gourl::Url;
use http::uri::Authority;
use http::{HeaderValue, Uri};

use crate::debug::debug_only;

/// The address of a proxy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Hop {
    pub(crate) host: String,
    pub(crate) port: u16,
    /// The value of the `Proxy-Authorization` header.
    pub(crate) authorization: Option<HeaderValue>,
}

/// The proxies for http and https requests.
#[derive(Clone, Default)]
pub struct HttpProxy {
    http: Option<Result<Hop, String>>,
    https: Option<Result<Hop, String>>,
    /// Hosts for which no proxy is used. Empty with [`HttpProxy::always`].
    except: Vec<Except>,
    is_always: bool,
}

// The error for an invalid URL may contain a password.
debug_only!(HttpProxy, |it| { http: it.http.iter().flatten().next(), https: it.https.iter().flatten().next() });

impl HttpProxy {
    /// Uses the proxy at `url` for all requests. `http://` may be omitted.
    ///
    /// # Errors
    /// Fails if the string is not the URL of an HTTP proxy.
    pub fn always(url: &str) -> Result<Self, String> {
        let hop = parse(url)?;
        Ok(Self {
            http: Some(Ok(hop.clone())),
            https: Some(Ok(hop)),
            except: Vec::new(),
            is_always: true,
        })
    }

    /// Reads the variables `http_proxy`, `https_proxy` and `no_proxy`, in upper or lower case. If a
    /// proxy's URL is invalid, the requests that need this proxy will fail.
    #[must_use]
    pub fn from_environment() -> Self {
        Self::from_variables(|name| std::env::var(name).ok())
    }

    fn from_variables(variable: impl Fn(&str) -> Option<String>) -> Self {
        // As in Go, the name in upper case takes precedence, and an empty value counts as unset.
        let either = |name: &str| {
            let found = variable(&name.to_ascii_uppercase()).filter(|value| !value.is_empty());
            found.or_else(|| variable(name).filter(|value| !value.is_empty()))
        };
        let hop = |name: &str| either(name).map(|url| parse(&url));

        let except = either("no_proxy").unwrap_or_default();
        let except = except.split(',').map(|entry| entry.trim().to_ascii_lowercase());
        Self {
            http: hop("http_proxy"),
            https: hop("https_proxy"),
            except: except.filter_map(|entry| Except::parse(&entry)).collect(),
            is_always: false,
        }
    }

    /// Returns the proxy for a request, or the error in the proxy's URL; `None` if the request is
    /// sent directly.
    pub(crate) fn hop(&self, uri: &Uri) -> Option<Result<&Hop, &String>> {
        let (hop, default_port) = match uri.scheme_str() {
            Some("http") => (self.http.as_ref()?, 80),
            Some("https") => (self.https.as_ref()?, 443),
            _ => return None,
        };

        let host = uri.host().unwrap_or_default().to_ascii_lowercase();
        let port = uri.port_u16().unwrap_or(default_port);
        if !self.is_always && self.is_direct(&host, port) {
            return None;
        }
        Some(hop.as_ref())
    }

    fn is_direct(&self, host: &str, port: u16) -> bool {
        let host = host.trim_matches(['[', ']']);
        let address = host.parse::<IpAddr>().ok();
        host == "localhost"
            || address.is_some_and(|address| address.is_loopback())
            || self.except.iter().any(|except| except.covers(host, address, port))
    }
}

/// An entry of `no_proxy`.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Except {
    Everything,
    /// A network: an address and the length of its prefix in bits.
    Network(IpAddr, u32),
    Domain {
        /// The domain with a leading dot, which matches its subdomains.
        suffix: String,
        /// Whether the domain itself matches too.
        includes_itself: bool,
        /// Set if only this port is meant.
        port: Option<u16>,
    },
    /// An address, and a port if only that port is meant.
    Address(IpAddr, Option<u16>),
}

impl Except {
    fn parse(text: &str) -> Option<Self> {
        if text.is_empty() {
            return None;
        }
        if text == "*" {
            return Some(Self::Everything);
        }
        if let Some((address, bits)) = text.split_once('/') {
            return Some(Self::Network(address.parse().ok()?, bits.parse().ok()?));
        }

        // Try an address without a port first, because an IPv6 address contains colons.
        if let Ok(address) = text.trim_matches(['[', ']']).parse() {
            return Some(Self::Address(address, None));
        }
        let (host, port) = gourl::split_host(text);
        let port = port.map(str::parse).transpose().ok()?;
        if let Ok(address) = host.parse() {
            return Some(Self::Address(address, port));
        }

        // `*.example` and `.example` match only the subdomains; `example` also matches itself.
        let domain = if host.starts_with("*.") { &host[1..] } else { host };
        let suffix = format!(".{}", domain.trim_start_matches('.'));
        Some(Self::Domain { suffix, includes_itself: !domain.starts_with('.'), port })
    }

    fn covers(&self, host: &str, address: Option<IpAddr>, port: u16) -> bool {
        let is_port = |wanted: &Option<u16>| wanted.is_none_or(|wanted| wanted == port);
        match self {
            Self::Everything => true,
            Self::Network(network, bits) => {
                address.is_some_and(|address| is_within(address, *network, *bits))
            }
            Self::Address(except, wanted) => address == Some(*except) && is_port(wanted),
            Self::Domain { suffix, includes_itself, port: wanted } => {
                let is_subdomain = host.ends_with(suffix.as_str());
                let is_itself = *includes_itself && suffix[1..] == *host;
                (is_subdomain || is_itself) && is_port(wanted)
            }
        }
    }
}

fn is_within(address: IpAddr, network: IpAddr, bits: u32) -> bool {
    match (address, network) {
        (IpAddr::V4(address), IpAddr::V4(network)) => {
            let differing = address.to_bits() ^ network.to_bits();
            bits <= 32 && differing.leading_zeros() >= bits
        }
        (IpAddr::V6(address), IpAddr::V6(network)) => {
            let differing = address.to_bits() ^ network.to_bits();
            bits <= 128 && differing.leading_zeros() >= bits
        }
        _ => false,
    }
}

fn parse(text: &str) -> Result<Hop, String> {
    let bad = || format!("invalid proxy address {text:?}");
    let url = Url::split(text);
    if !matches!(url.scheme(), None | Some("http")) || url.host.parse::<Authority>().is_err() {
        return Err(bad());
    }

    let authorization = match url.credentials() {
        Some((name, password)) => {
            let plain = |text: &str| crate::escape::unescape(text).ok_or_else(bad);
            let password = plain(password.unwrap_or_default())?;
            Some(crate::credentials::basic_auth(&plain(name)?, &password))
        }
        None => None,
    };
    Ok(Hop { host: url.hostname(), port: url.port_or(80).unwrap_or(80), authorization })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn http_proxy_and_no_proxy_variables_are_interpreted_like_go() {
        let variables = |name: &str| match name {
            "http_proxy" => Some("proxy.example:3128".to_owned()),
            "NO_PROXY" => Some(
                "a.example, .b.example,*.d.example,10.0.0.1,10.1.0.0/16,fd00::1,e.example:80"
                    .to_owned(),
            ),
            _ => None,
        };
        let proxy = HttpProxy::from_variables(variables);
        for (uri, is_proxied) in [
            ("http://x.example/", true),
            ("https://x.example/", false),
            ("http://localhost:2379/", false),
            ("http://127.0.0.9:2379/", false),
            ("http://[::1]:2379/", false),
            ("http://a.example:1/", false),
            ("http://c.a.example/", false),
            ("http://b.example/", true),
            ("http://c.b.example/", false),
            ("http://10.0.0.1/", false),
            ("http://10.1.2.3:2379/", false),
            ("http://10.2.2.3:2379/", true),
            ("http://[fd00::1]:2379/", false),
            ("http://[fd00::2]:2379/", true),
            ("http://x.d.example/", false),
            ("http://d.example/", true),
            ("http://e.example/", false),
            ("http://e.example:81/", true),
        ] {
            assert_eq!(proxy.hop(&uri.parse().unwrap()).is_some(), is_proxied, "{uri}");
        }
    }

    #[test]
    fn an_explicit_proxy_is_used_even_for_localhost() {
        let proxy = HttpProxy::always("http://u:p@127.0.0.1:1").unwrap();
        let hop = proxy.hop(&Uri::from_static("https://localhost/")).unwrap().unwrap();
        assert_eq!((hop.host.as_str(), hop.port), ("127.0.0.1", 1));
        assert_eq!(hop.authorization.as_ref().unwrap(), "Basic dTpw");
        let escaped = HttpProxy::always("http://u:p%40@127.0.0.1:1").unwrap();
        let hop = escaped.hop(&Uri::from_static("http://localhost/")).unwrap().unwrap();
        assert_eq!(hop.authorization.as_ref().unwrap(), "Basic dTpwQA==");
        assert!(HttpProxy::always("socks5://a:1").is_err());
    }
}
