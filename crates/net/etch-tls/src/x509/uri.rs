//! URIs among the names of a certificate, which Go reads with `net/url`.

use std::net::Ipv6Addr;

use gourl::Url;

use super::host::is_domain;

/// Returns the host of a URI with its port, which is empty if the URI names no host. Returns `None`
/// if the URI is malformed.
pub(super) fn host(uri: &str) -> Option<&str> {
    let url = Url::parse(uri).ok()?;
    let name = url.hostname();

    // Go's check of certificates is stricter about hosts than its older releases were.
    let is_valid = if url.host.starts_with('[') {
        name.parse::<Ipv6Addr>().is_ok()
    } else {
        let is_web = matches!(url.scheme(), Some("http" | "https"));
        !(name.contains('[') || (is_web && name.contains(':'))) && is_domain(url.host)
    };
    is_valid.then_some(url.host)
}

/// Returns whether a string has only letters, digits and the characters in `others`.
pub(super) fn consists_of(text: &str, others: &str) -> bool {
    text.chars().all(|it| it.is_ascii_alphanumeric() || others.contains(it))
}
