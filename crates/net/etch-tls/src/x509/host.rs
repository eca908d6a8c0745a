//! Whether a certificate is valid for a host.

use std::net::IpAddr;

use super::certificate::Certificate;
use super::refusal::{VerifyError, shown};
use super::uri::consists_of;

/// Checks that the certificate lists `host`, which is a name or an address.
pub(crate) fn check_host(certificate: &Certificate, host: &str) -> Result<(), VerifyError> {
    let (names, address) = (&certificate.extensions.names, address(host));
    let is_listed = match address {
        Some(address) => names.addresses.iter().any(|it| it.to_canonical() == address),
        None => names.dns.iter().any(|pattern| matches(pattern, host)),
    };
    if is_listed {
        return Ok(());
    }
    if names.encoded.is_none() && matches(&certificate.common_name, host) {
        return Err(VerifyError::OnlyCommonName);
    }
    let valid = match address {
        Some(_) => names.addresses.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(", "),
        None => names.dns.join(", "),
    };
    Err(match (valid.is_empty(), address) {
        (true, Some(_)) => VerifyError::NoAddresses(shown(host)),
        (true, None) => VerifyError::NoNames(shown(host)),
        (false, _) => VerifyError::OtherHost { valid: shown(&valid), wanted: shown(host) },
    })
}

/// Returns whether a string is an address, a host name, or a host name with a wildcard.
pub(crate) fn is_host(text: &str) -> bool {
    let name = text.strip_prefix("*.").unwrap_or(text);
    address(text).is_some() || is_host_name(name.strip_suffix('.').unwrap_or(name))
}

fn address(host: &str) -> Option<IpAddr> {
    let inner = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    inner.unwrap_or(host).parse().ok().map(|address: IpAddr| address.to_canonical())
}

/// A wildcard stands for exactly the first label. Anything that is not a host name matches only
/// itself.
fn matches(pattern: &str, host: &str) -> bool {
    let (name, parent) = (host.strip_suffix('.').unwrap_or(host), pattern.strip_prefix("*."));
    if !is_host_name(name) || !is_host_name(parent.unwrap_or(pattern)) {
        return !matches!(host, "" | ".") && pattern.eq_ignore_ascii_case(host);
    }
    match parent {
        Some(parent) => name.split_once('.').is_some_and(|it| it.1.eq_ignore_ascii_case(parent)),
        None => name.eq_ignore_ascii_case(pattern),
    }
}

fn is_host_name(name: &str) -> bool {
    let is_label = |it: &str| !it.is_empty() && !it.starts_with('-') && consists_of(it, "-_");
    name.split('.').all(is_label)
}

/// Returns whether name constraints can be applied to a name: it is empty, or consists of labels
/// of visible characters.
pub(super) fn is_domain(name: &str) -> bool {
    let is_label = |label: &str| !label.is_empty() && label.bytes().all(|it| it.is_ascii_graphic());
    name.is_empty() || name.split('.').all(is_label)
}
