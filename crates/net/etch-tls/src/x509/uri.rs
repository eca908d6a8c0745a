//! URIs among the names of a certificate, which Go reads with `net/url`.

use std::net::Ipv6Addr;

use super::host::is_domain;

/// Returns the host of a URI with its port, which is empty if the URI names no host. Returns `None`
/// if the URI is malformed.
pub(super) fn host(uri: &str) -> Option<&str> {
    let (uri, fragment) = uri.split_once('#').unwrap_or((uri, ""));
    if uri.contains(|it: char| it.is_ascii_control()) || !has_whole_escapes(fragment) {
        return None;
    }
    let uri = uri.split_once('?').map_or(uri, |(before, _query)| before);
    let (scheme, rest) =
        uri.split_once(':').filter(|(scheme, _)| is_scheme(scheme)).unwrap_or(("", uri));
    if !scheme.is_empty() && !rest.starts_with('/') {
        return Some("");
    }
    let has_authority = !scheme.is_empty() || !rest.starts_with("///");
    let Some(rest) = rest.strip_prefix("//").filter(|_| has_authority) else {
        let first = rest.split_once('/').map_or(rest, |(first, _)| first);
        return (!first.contains(':') && has_whole_escapes(rest)).then_some("");
    };
    let authority = rest.split_once('/').map_or(rest, |(authority, _path)| authority);
    let (user, host) = authority.rsplit_once('@').unwrap_or(("", authority));
    let is_web = ["http", "https"].iter().any(|web| scheme.eq_ignore_ascii_case(web));
    let is_user = consists_of(user, "-._:~!$&'()*+,;=%@");
    (is_user && has_whole_escapes(rest) && is_host_and_port(host, is_web)).then_some(host)
}

fn is_scheme(text: &str) -> bool {
    text.starts_with(|it: char| it.is_ascii_alphabetic()) && consists_of(text, "+-.")
}

fn is_host_and_port(text: &str, is_web: bool) -> bool {
    let is_port = |port: &str| port.bytes().all(|byte| byte.is_ascii_digit());
    if let Some(bracketed) = text.strip_prefix('[') {
        return bracketed.split_once(']').is_some_and(|(address, rest)| {
            address.parse::<Ipv6Addr>().is_ok()
                && (rest.is_empty() || rest.strip_prefix(':').is_some_and(is_port))
        });
    }
    let parts = if is_web { text.split_once(':') } else { text.rsplit_once(':') };
    parts.is_none_or(|(_, port)| is_port(port))
        && consists_of(text, "-._:~!$&'()*+,;=]<>\"")
        && is_domain(text)
}

/// Returns whether a string has only letters, digits and the characters in `others`.
pub(super) fn consists_of(text: &str, others: &str) -> bool {
    text.chars().all(|it| it.is_ascii_alphanumeric() || others.contains(it))
}

fn has_whole_escapes(text: &str) -> bool {
    let begins_in_hex =
        |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    text.split('%').skip(1).all(begins_in_hex)
}
