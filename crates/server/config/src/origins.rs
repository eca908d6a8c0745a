//! Reads `--cors`: the origins of the web pages that may call the server (RFC 6454).

use std::collections::BTreeSet;
use std::net::Ipv6Addr;

use crate::url::{EndpointUrl, Scheme, UrlError};

/// The value of a flag that allows all hosts or origins.
pub(crate) const ANY: &str = "*";

/// Returns each origin as it was written and as browsers send it; `None` allows all.
pub(crate) fn parse(list: &str) -> Result<Option<BTreeSet<String>>, UrlError> {
    if list == ANY {
        return Ok(None);
    }
    let mut origins = BTreeSet::new();
    for text in list.split(',').map(str::trim) {
        let url = match EndpointUrl::parse(text) {
            Err(missing @ UrlError::HostPort(_)) => with_default_port(text).ok_or(missing)?,
            parsed => parsed?,
        };
        origins.extend(as_browsers_send(&url));
        origins.insert(url.to_string());
    }
    Ok(Some(origins))
}

/// Reads an origin as the address bar shows it: without a port, and perhaps with a slash.
fn with_default_port(text: &str) -> Option<EndpointUrl> {
    let port = if gourl::Url::split(text).scheme() == Some("https") { 443 } else { 80 };
    let url = EndpointUrl::parse(&format!("{}:{port}", text.trim_end_matches('/'))).ok();
    url.filter(|url| !url.host().is_empty())
}

fn as_browsers_send(url: &EndpointUrl) -> Option<String> {
    let host = url.host().to_lowercase();
    let host = host.parse::<Ipv6Addr>().map_or(host, |address| format!("[{address}]"));
    let scheme = url.scheme().as_str();
    match (url.scheme(), url.port()) {
        (Scheme::Unix | Scheme::Unixs, _) => None,
        (Scheme::Http, 80) | (Scheme::Https, 443) => Some(format!("{scheme}://{host}")),
        (_, port) => Some(format!("{scheme}://{host}:{port}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cors_origins_are_normalized_to_the_form_browsers_send() {
        for (given, sent, is_allowed) in [
            ("https://a.example:443", "https://a.example", true),
            ("https://A.example/", "https://a.example", true),
            ("http://a:1, http://b", "http://b", true),
            ("http://[0::0001]:080", "http://[::1]", true),
            ("http://a:443", "http://a", false),
            ("https://a", "http://a", false),
            ("https://a", "https://a:8443", false),
        ] {
            assert_eq!(parse(given).unwrap().unwrap().contains(sent), is_allowed, "{given} {sent}");
        }
        for bad in ["a", "https://", "https://a/page", "http://a:1,*"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }
}
