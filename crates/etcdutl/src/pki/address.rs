//! The hosts and ports of a member.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::num::NonZeroU16;
use std::str::FromStr;

use anyhow::{Context as _, Result, bail, ensure};
use serde::{Deserialize, Serialize};

use super::Side;

const CLIENT_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;
/// The limits of DNS.
const NAME_BYTES_MAX: usize = 253;
const LABEL_BYTES_MAX: usize = 63;

/// Where a member is reached, written as `HOST[,HOST...][:CLIENT_PORT:PEER_PORT]`.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct Address {
    /// Never empty. The first one is advertised.
    hosts: Vec<Host>,
    client_port: u16,
    peer_port: u16,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Host {
    Ip(IpAddr),
    Name(String),
}

impl Address {
    /// Returns the advertised host, as it is written in a URL.
    pub(crate) fn host(&self) -> String {
        self.hosts[0].to_string()
    }

    /// Returns the advertised URL. The other hosts are not advertised, because members may share
    /// them, as they do the name of a load balancer.
    pub(crate) fn url(&self, side: Side) -> String {
        format!("https://{}:{}", self.host(), self.port(side))
    }

    /// Returns the URLs to listen on, separated by commas.
    pub(super) fn listen_urls(&self, side: Side) -> String {
        let port = self.port(side);

        // A server cannot listen on a name, whose addresses may also change.
        if self.has_name() {
            return format!("https://0.0.0.0:{port}");
        }
        Vec::from_iter(self.hosts.iter().map(|host| format!("https://{host}:{port}"))).join(",")
    }

    /// Returns the hosts for which the member's certificates are valid.
    pub(super) fn certified_hosts(&self) -> Vec<String> {
        // A member checks the address from which a peer connects. On one machine, that is 127.0.0.1,
        // whichever loopback address the peer listens on.
        // The name is for libraries that cannot verify an address.
        let loopback = [Host::Ip(Ipv4Addr::LOCALHOST.into()), Host::Name("localhost".to_owned())];
        let added = loopback.iter().filter(|host| !self.hosts.contains(host));

        let text = |host: &Host| match host {
            Host::Ip(ip) => ip.to_string(),
            Host::Name(name) => name.clone(),
        };
        self.hosts.iter().chain(added).map(text).collect()
    }

    /// Fails if the URL of one of two members could lead to the other.
    pub(crate) fn check_apart(&self, name: &str, other_name: &str, other: &Self) -> Result<()> {
        let ports = [other.client_port, other.peer_port];
        let port = [self.client_port, self.peer_port].into_iter().find(|it| ports.contains(it));

        let is_shared = |host: &&Host| self.hosts.contains(host) && other.hosts.contains(host);
        let host = [&self.hosts[0], &other.hosts[0]].into_iter().find(is_shared);

        // Members on loopback share a machine, where one with a name takes its ports on all addresses.
        let share_machine = self.is_on_loopback() && other.is_on_loopback();
        let host = host
            .or((share_machine && (self.has_name() || other.has_name())).then(|| &self.hosts[0]));
        if let Some((host, port)) = host.zip(port) {
            bail!(
                "{other_name} and {name} would both use {host}:{port}; choose ports as in {name}={host}:2381:2382"
            );
        }
        Ok(())
    }

    fn has_name(&self) -> bool {
        self.hosts.iter().any(|host| matches!(host, Host::Name(_)))
    }

    fn is_on_loopback(&self) -> bool {
        match &self.hosts[0] {
            Host::Ip(ip) => ip.is_loopback(),
            Host::Name(name) => name == "localhost",
        }
    }

    fn port(&self, side: Side) -> u16 {
        match side {
            Side::Client => self.client_port,
            Side::Peer => self.peer_port,
        }
    }
}

impl FromStr for Address {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        ensure!(!text.contains("://"), "expected a host, not a URL");

        // The colons of an IPv6 address are in brackets, so the ports begin at the first colon after them.
        let after_brackets = text.rfind(']').unwrap_or(0);
        let colon = text[after_brackets..].find(':').map(|colon| after_brackets + colon);
        let (hosts, (client_port, peer_port)) = match colon {
            Some(colon) => (&text[..colon], parse_ports(&text[colon + 1..])?),
            None => (text, (CLIENT_PORT, PEER_PORT)),
        };

        let mut parsed = Vec::new();
        for host in hosts.split(',') {
            let host = Host::parse(host)?;
            ensure!(!parsed.contains(&host), "{host} is given twice");
            parsed.push(host);
        }
        Ok(Self { hosts: parsed, client_port, peer_port })
    }
}

fn parse_ports(text: &str) -> Result<(u16, u16)> {
    let port = |text: &str| text.parse().ok().map(NonZeroU16::get);
    let ports = text.split_once(':').and_then(|(client, peer)| port(client).zip(port(peer)));
    let (client, peer) = ports.context(
        "expected both ports after the last host, as in 10.0.0.1:2379:2380, and an IPv6 address in brackets",
    )?;

    ensure!(client != peer, "clients and peers need different ports");
    Ok((client, peer))
}

impl Host {
    fn parse(text: &str) -> Result<Self> {
        let in_brackets = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        let ip = match in_brackets {
            Some(inner) => inner.parse::<Ipv6Addr>().ok().map(|ip| ip.to_canonical()),
            None => text.parse::<Ipv4Addr>().ok().map(IpAddr::V4),
        };

        match ip {
            Some(ip) if ip.is_unspecified() || ip.is_multicast() => {
                bail!("nobody can connect to {text}; give the machine's own address")
            }
            Some(ip) => Ok(Self::Ip(ip)),
            None if is_dns_name(text) => Ok(Self::Name(text.to_ascii_lowercase())),
            None => bail!("{text:?} is neither an IP address nor a host name"),
        }
    }
}

fn is_dns_name(text: &str) -> bool {
    let is_label = |label: &str| {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        let has_outer_hyphen = label.starts_with('-') || label.ends_with('-');
        (1..=LABEL_BYTES_MAX).contains(&label.len())
            && label.bytes().all(is_allowed)
            && !has_outer_hyphen
    };

    // A mistyped address such as 10.0.0.256 must not pass as a name.
    let last = text.rsplit('.').next().unwrap_or_default();
    let ends_in_number = last.bytes().all(|byte| byte.is_ascii_digit());
    text.len() <= NAME_BYTES_MAX && text.split('.').all(is_label) && !ends_in_number
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ip(IpAddr::V4(ip)) => write!(f, "{ip}"),
            Self::Ip(IpAddr::V6(ip)) => write!(f, "[{ip}]"),
            Self::Name(name) => f.write_str(name),
        }
    }
}

impl TryFrom<String> for Address {
    type Error = anyhow::Error;

    fn try_from(text: String) -> Result<Self> {
        text.parse()
    }
}

impl From<Address> for String {
    fn from(Address { hosts, client_port, peer_port }: Address) -> Self {
        let hosts = Vec::from_iter(hosts.iter().map(Host::to_string)).join(",");
        format!("{hosts}:{client_port}:{peer_port}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_host_is_advertised_and_a_name_listens_everywhere() {
        for (text, advertised, listened) in [
            ("10.0.0.1", "https://10.0.0.1:2379", "https://10.0.0.1:2379"),
            ("DB.example.com:1:2", "https://db.example.com:1", "https://0.0.0.0:1"),
            ("10.0.0.1,lb", "https://10.0.0.1:2379", "https://0.0.0.0:2379"),
            (
                "[fd00::1],10.0.0.1:7:8",
                "https://[fd00::1]:7",
                "https://[fd00::1]:7,https://10.0.0.1:7",
            ),
        ] {
            let stored = String::from(text.parse::<Address>().unwrap());
            let address: Address = stored.parse().unwrap();
            assert_eq!(address.url(Side::Client), advertised);
            assert_eq!(address.listen_urls(Side::Client), listened);
        }
    }

    #[test]
    fn malformed_or_ambiguous_addresses_are_refused() {
        let refused = "|a,|a,a|10.0.0.256|010.0.0.1|0.0.0.0|[::]|::1|fd00::1:2379:2380|[a]|a:2379|a:1:1\
                       |a:0:1|a:1:65536|a:1:2,b|a:1:2,[::1]|https://a|*.a|a.|-a|a b|ä";
        for text in refused.split('|') {
            assert!(text.parse::<Address>().is_err(), "{text}");
        }
    }
}
