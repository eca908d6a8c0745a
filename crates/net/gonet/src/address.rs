//! Addresses of the form `host:port`.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6, ToSocketAddrs as _};

/// A host and a TCP port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// A name, or an IP address without brackets. An IPv6 address may end in `%` and a zone. An
    /// empty host means this machine.
    pub host: String,
    /// The port.
    pub port: u16,
}

/// Why a string is not `host:port`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("address {text:?}: {reason}; write host:port, with an IPv6 address in brackets")]
pub struct AddressError {
    text: String,
    reason: &'static str,
}

impl From<AddressError> for std::io::Error {
    fn from(error: AddressError) -> Self {
        Self::new(std::io::ErrorKind::InvalidInput, error)
    }
}

impl Address {
    /// Creates an address from a host without brackets.
    #[must_use]
    pub fn new(host: &str, port: u16) -> Self {
        Self { host: host.to_owned(), port }
    }

    /// Parses `host:port` or `[host]:port`. An empty port means 0.
    ///
    /// # Errors
    /// The port is missing or invalid, or a colon or bracket is in the wrong place.
    pub fn parse(text: &str) -> Result<Self, AddressError> {
        let error = |reason| AddressError { text: text.to_owned(), reason };
        let (host, port) = text.rsplit_once(':').ok_or_else(|| error("missing port"))?;
        let inside = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let host = inside.unwrap_or(host);
        if text.ends_with(']') {
            return Err(error("missing port"));
        }
        if host.contains(['[', ']']) {
            return Err(error("unexpected bracket"));
        }
        if inside.is_none() && host.contains(':') {
            return Err(error("too many colons"));
        }
        Ok(Self::new(host, parse_port(port).ok_or_else(|| error("invalid port"))?))
    }

    /// Like [`Address::parse`], for the part of a URL between `//` and the path.
    ///
    /// # Errors
    /// As [`Address::parse`].
    pub fn parse_authority(text: &str) -> Result<Self, AddressError> {
        Self::parse(text).map(|it| Self { host: gourl::Url::split(text).hostname(), ..it })
    }

    /// Returns the socket address, unless the host is a name. `0.0.0.0` stands for an empty host.
    #[must_use]
    pub fn literal(&self) -> Option<SocketAddr> {
        if self.host.is_empty() {
            return Some((Ipv4Addr::UNSPECIFIED, self.port).into());
        }
        let address = match self.host.split_once('%') {
            None => SocketAddr::new(self.host.parse::<IpAddr>().ok()?, self.port),
            Some((_, "")) => return None,
            Some((ip, zone)) => {
                SocketAddrV6::new(ip.parse::<Ipv6Addr>().ok()?, self.port, 0, index_of(zone)).into()
            }
        };
        Some(canonical(address))
    }

    /// Returns the host as a certificate names it: without a zone or the trailing dot.
    #[must_use]
    pub fn server_name(&self) -> &str {
        self.host.split('%').next().unwrap_or_default().trim_end_matches('.')
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

/// Converts `[::ffff:10.0.0.1]:1` to `10.0.0.1:1`. A listener for both families reports its IPv4
/// clients in the first form.
#[must_use]
pub fn canonical(address: SocketAddr) -> SocketAddr {
    match address.ip().to_canonical() {
        ip @ IpAddr::V4(_) => SocketAddr::new(ip, address.port()),
        IpAddr::V6(_) => address,
    }
}

fn parse_port(text: &str) -> Option<u16> {
    match text {
        "" => Some(0),
        _ if text.eq_ignore_ascii_case("http") => Some(80),
        _ if text.eq_ignore_ascii_case("https") => Some(443),
        _ => text.parse().ok(),
    }
}

/// Returns the number of a network interface, or 0 if it is unknown.
fn index_of(zone: &str) -> u32 {
    // Let the C library look up the interface. A literal address causes no DNS query.
    let by_name = || match (format!("fe80::1%{zone}"), 0).to_socket_addrs().ok()?.next()? {
        SocketAddr::V6(address) => Some(address.scope_id()),
        SocketAddr::V4(_) => None,
    };
    zone.parse().ok().or_else(by_name).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_ip_literals_convert_to_socket_addresses_without_a_lookup() {
        for (text, literal) in [
            ("10.0.0.1:080", Some("10.0.0.1:80")),
            (":https", Some("0.0.0.0:443")),
            ("[10.0.0.1]:", Some("10.0.0.1:0")),
            ("[::FFFF:10.0.0.1]:1", Some("10.0.0.1:1")),
            ("[fe80::1%257]:1", Some("[fe80::1%7]:1")),
            ("010.0.0.1:1", None),
            ("10.0.0.1%7:1", None),
            ("localhost:1", None),
        ] {
            let found = Address::parse_authority(text).unwrap().literal();
            assert_eq!(found.map(|it| it.to_string()).as_deref(), literal, "{text}");
        }
    }

    #[test]
    fn parse_errors_give_the_reason() {
        for (text, reason) in [
            ("a", "missing port"),
            ("[::1]", "missing port"),
            ("::1:80", "too many colons"),
            ("[::1:80", "unexpected bracket"),
            ("a:65536", "invalid port"),
        ] {
            assert_eq!(Address::parse(text).unwrap_err().reason, reason, "{text}");
        }
    }

    #[test]
    fn the_tls_server_name_omits_the_ipv6_zone_and_trailing_dot() {
        assert_eq!(Address::new("fe80::1%eth0", 1).server_name(), "fe80::1");
        assert_eq!(Address::new("a.example.", 1).server_name(), "a.example");
    }
}
