//! Distinguishes an authority that names one host from everything else that clients send in its
//! place.
//!
//! gRPC clients send what they were told to dial: a URL, a list of addresses, the path of a socket.
//! Go's server does not look at the value.

use std::net::Ipv6Addr;

/// If an authority names no host, each of its bytes is replaced by this one before h2 sees it. The
/// result is never a valid host name.
pub(crate) const FILLER: u8 = b'!';

/// Returns the host of `host` or `host:port`, without the brackets of an IPv6 address. Returns
/// `None` for any other text.
#[must_use]
pub fn host_name(authority: &str) -> Option<&str> {
    let is_name = |name: &str, others: &[u8]| {
        name.bytes().all(|byte| byte.is_ascii_alphanumeric() || others.contains(&byte))
    };

    let (host, port) = if let Some(rest) = authority.strip_prefix('[') {
        // An IPv6 address may have a zone, as in `[fe80::1%eth0]`.
        let (host, port) = rest.split_once(']')?;
        let (address, zone) = host.split_once('%').unwrap_or((host, ""));
        if address.parse::<Ipv6Addr>().is_err() || !is_name(zone, b"-._") {
            return None;
        }
        (host, port)
    } else {
        let (host, port) = authority.split_at(authority.find(':').unwrap_or(authority.len()));
        if host.is_empty() || !is_name(host, b"-._~") {
            return None;
        }
        (host, port)
    };

    // `port` still begins with its colon, unless it is absent.
    let digits = if port.is_empty() { port } else { port.strip_prefix(':')? };
    digits.bytes().all(|byte| byte.is_ascii_digit()).then_some(host)
}

/// Whether Go's server accepts this authority although it names no host. Go refuses control
/// characters in any header, and so does h2.
pub(crate) fn needs_filler(authority: &[u8]) -> bool {
    std::str::from_utf8(authority).ok().and_then(host_name).is_none()
        && !authority.iter().any(|byte| byte.is_ascii_control() && *byte != b'\t')
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_host_name_is_extracted_only_from_a_valid_authority() {
        for (authority, expected) in [
            ("a", Some("a")),
            ("A-1.b_c.:2379", Some("A-1.b_c.")),
            ("a:", Some("a")),
            ("[::1]", Some("::1")),
            ("[fe80::1%25eth0]:1", Some("fe80::1%25eth0")),
            ("", None),
            (":1", None),
            ("::1", None),
            ("[localhost]", None),
            ("[::1]1", None),
            ("localhost:1,b", None),
            ("localhost:1/", None),
            ("user@localhost", None),
        ] {
            assert_eq!(host_name(authority), expected, "{authority}");
        }
    }

    proptest! {
        #[test]
        fn every_authority_that_h2_would_reject_is_marked_for_replacement(text in r"\[?[01af:.%~_-]{0,16}\]?(:[0-9]{0,6})?") {
            let is_accepted = http::uri::Authority::try_from(text.as_str()).is_ok();
            prop_assert!(is_accepted || needs_filler(text.as_bytes()));
        }
    }
}
