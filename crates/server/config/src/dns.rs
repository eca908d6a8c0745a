//! The settings of DNS.

use std::net::SocketAddr;
use std::time::Duration;

use crate::flags::{FLAG, Flag, Flags};
use crate::load::{ConfigError, Note, Settings};

/// `--listen-dns`, and the flags that go with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dns {
    /// `--listen-dns`, sorted, without duplicates, never empty.
    pub addresses: Vec<SocketAddr>,
    /// `--dns-zones`: names that DNS allows, or `.` for all names; never empty.
    pub zones: Vec<String>,
    /// `--dns-prefix`; it begins with a slash.
    pub prefix: String,
    /// `--dns-apex-fallback`.
    pub apex_falls_back: bool,
    /// `--dns-negative-ttl`, in seconds.
    pub negative_ttl: u32,
    /// `--dns-max-stale`, at least a second.
    pub max_stale: Option<Duration>,
    /// `--dns-max-udp-size`, from 512 to 8192 bytes.
    pub max_udp_bytes: u16,
    /// `--dns-max-records`, at least 1.
    pub max_records: Option<usize>,
}

impl Dns {
    /// Returns `None` without `--listen-dns`.
    pub(crate) fn read(
        flags: &Flags,
        settings: &Settings,
        notes: &mut Vec<Note>,
    ) -> Result<Option<Self>, ConfigError> {
        let addresses = addresses(&flags.listen_dns).map_err(ConfigError::Verify)?;
        let zones = flags.dns_zones.clone();
        check_zones(&zones).map_err(ConfigError::Verify)?;
        // CoreDNS takes its `path` with or without the slash.
        let prefix = format!("/{}", flags.dns_prefix.trim_start_matches('/'));
        if addresses.is_empty() {
            let others = [
                FLAG.dns_zones,
                FLAG.dns_prefix,
                FLAG.dns_apex_fallback,
                FLAG.dns_negative_ttl,
                FLAG.dns_max_stale,
                FLAG.dns_max_udp_size,
                FLAG.dns_max_records,
            ];
            let message = "setting has no effect without --listen-dns";
            notes.extend(settings.warn_if_given(&others, message));
            return Ok(None);
        }
        if flags.dns_prefix.is_empty() {
            let text = "--dns-prefix is empty; name a key such as /skydns, or / for the root";
            return Err(ConfigError::Verify(text.to_owned()));
        }
        let invalid = |flag: &Flag, expected: &str| {
            ConfigError::Verify(format!(
                "invalid value {:?} for --{}: expected {expected}",
                settings.text(flag),
                flag.name
            ))
        };
        let negative_ttl = u32::try_from(flags.dns_negative_ttl.0.div_euclid(1_000_000_000));
        let negative_ttl = negative_ttl.ok().filter(|seconds| *seconds <= 86_400);
        let max_stale = match u64::try_from(flags.dns_max_stale.0).map(Duration::from_nanos) {
            Ok(Duration::ZERO) => None,
            Ok(time) if time.as_secs() > 0 => Some(time),
            _ => return Err(invalid(&FLAG.dns_max_stale, "0, or at least 1s")),
        };
        let max_udp_bytes = u16::try_from(flags.dns_max_udp_size);
        let max_udp_bytes = max_udp_bytes.ok().filter(|bytes| (512..=8192).contains(bytes));
        Ok(Some(Self {
            addresses,
            zones,
            prefix,
            apex_falls_back: flags.dns_apex_fallback,
            negative_ttl: negative_ttl
                .ok_or_else(|| invalid(&FLAG.dns_negative_ttl, "0s to 24h"))?,
            max_stale,
            max_udp_bytes: max_udp_bytes
                .ok_or_else(|| invalid(&FLAG.dns_max_udp_size, "512 to 8192"))?,
            max_records: usize::try_from(flags.dns_max_records).ok().filter(|it| *it > 0),
        }))
    }
}

fn addresses(items: &[String]) -> Result<Vec<SocketAddr>, String> {
    let mut addresses = items.iter().map(|item| address(item)).collect::<Result<Vec<_>, _>>()?;
    addresses.sort_unstable();
    addresses.dedup();
    for all in addresses.iter().filter(|it| it.ip().is_unspecified()) {
        let is_part = |it: &&SocketAddr| {
            *it != all && (it.port(), it.is_ipv4()) == (all.port(), all.is_ipv4())
        };
        if let Some(part) = addresses.iter().find(is_part) {
            return Err(format!(
                "--listen-dns has {all}, which includes {part}; remove one of them"
            ));
        }
    }
    Ok(addresses)
}

fn address(item: &str) -> Result<SocketAddr, String> {
    let parsed = match gourl::split_host(item) {
        ("", Some(port)) => format!("0.0.0.0:{port}").parse(),
        ("localhost", Some(port)) => format!("127.0.0.1:{port}").parse(),
        _ => item.parse::<SocketAddr>(),
    };
    parsed.ok().filter(|address| address.port() != 0).ok_or_else(|| {
        format!(
            "invalid value {item:?} for --listen-dns: expected an IP address and a port from 1 to \
             65535, such as 127.0.0.1:8053 or [::1]:53"
        )
    })
}

fn check_zones(zones: &[String]) -> Result<(), String> {
    if zones.is_empty() {
        return Err(format!("--dns-zones is empty; name a zone such as {}", skydns::ZONE));
    }
    for zone in zones.iter().filter(|zone| *zone != ".") {
        let why = match skydns::check_name(zone) {
            Ok(()) => continue,
            Err(_) if zone.contains('/') => {
                "write a network as its reverse zone: 1.10.in-addr.arpa for 10.1.0.0/16".to_owned()
            }
            Err(error) => error.to_string(),
        };
        return Err(format!("invalid value {zone:?} for --dns-zones: {why}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::load::{Outcome, parse};

    fn read(line: &str) -> String {
        let arguments: Vec<String> = line.split(' ').map(str::to_owned).collect();
        match parse(&arguments, &[], &|| None) {
            Ok(Outcome::Run { config, notes }) => match config.dns {
                Some(dns) => format!("{:?} {} {}", dns.addresses, dns.zones.join(","), dns.prefix),
                None => notes.iter().map(|note| note.message).collect(),
            },
            Ok(_) => panic!("not a start: {line}"),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn stale_answers_are_limited_by_default() {
        let outcome = parse(&["--listen-dns=:53".to_owned()], &[], &|| None);
        let Ok(Outcome::Run { config, .. }) = outcome else { panic!("{outcome:?}") };
        assert_eq!(config.dns.unwrap().max_stale.map(|limit| limit.as_secs()), Some(30));
    }

    #[test]
    fn dns_flags_are_parsed_and_invalid_values_get_a_specific_error() {
        for (line, expected) in [
            ("--listen-dns=127.0.0.1:8053", "[127.0.0.1:8053] service.internal /skydns"),
            ("--listen-dns=[::1]:53,localhost:53,127.0.0.1:53", "[127.0.0.1:53, [::1]:53] "),
            ("--listen-dns=:53 --dns-zones=A.b.,. --dns-prefix=x", "[0.0.0.0:53] A.b.,. /x"),
            ("--listen-dns=0.0.0.0:53,[::]:53", "[0.0.0.0:53, [::]:53] "),
            ("--listen-dns=:53,10.0.0.1:53", "has 0.0.0.0:53, which includes 10.0.0.1:53"),
            ("--listen-dns=127.0.0.1", "\"127.0.0.1\" for --listen-dns: expected an IP address"),
            ("--listen-dns=udp://127.0.0.1:53", "such as 127.0.0.1:8053"),
            ("--listen-dns=127.0.0.1:0", "a port from 1 to 65535"),
            ("--listen-dns=:53 --dns-zones=", "--dns-zones is empty"),
            ("--listen-dns=:53 --dns-prefix=", "--dns-prefix is empty"),
            ("--listen-dns=:53 --dns-zones=a..b", "for --dns-zones: it has an empty label"),
            ("--listen-dns=:53 --dns-zones=10.0.0.0/8", "as its reverse zone"),
            ("--listen-dns=:53 --dns-negative-ttl=-1s", "expected 0s to 24h"),
            ("--listen-dns=:53 --dns-max-stale=10ms", "expected 0, or at least 1s"),
            ("--listen-dns=:53 --dns-max-udp-size=511", "expected 512 to 8192"),
            ("--dns-zones=shop.lan", "setting has no effect without --listen-dns"),
        ] {
            assert!(read(line).contains(expected), "{line}: {}", read(line));
        }
    }
}
