//! The settings of DNS.

use std::net::SocketAddr;

use crate::build::Reader;
use crate::load::{ConfigError, Note};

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
}

impl Dns {
    /// Returns `None` without `--listen-dns`.
    pub(crate) fn read(
        reader: &Reader<'_>,
        notes: &mut Vec<Note>,
    ) -> Result<Option<Self>, ConfigError> {
        let addresses = addresses(&reader.words("listen-dns")).map_err(ConfigError::Verify)?;
        let zones = reader.words("dns-zones");
        check_zones(&zones).map_err(ConfigError::Verify)?;
        // CoreDNS takes its `path` with or without the slash.
        let prefix = format!("/{}", reader.text("dns-prefix").trim_start_matches('/'));
        if addresses.is_empty() {
            let others = ["dns-zones", "dns-prefix", "dns-apex-fallback"];
            for name in others.into_iter().filter(|name| reader.is_given(name)) {
                let note = Note::warn("setting has no effect without --listen-dns");
                notes.push(note.with("setting", format!("--{name}")));
            }
            return Ok(None);
        }
        if reader.text("dns-prefix").is_empty() {
            let text = "--dns-prefix is empty; name a key such as /skydns, or / for the top";
            return Err(ConfigError::Verify(text.to_owned()));
        }
        let apex_falls_back = reader.switch("dns-apex-fallback")?;
        Ok(Some(Self { addresses, zones, prefix, apex_falls_back }))
    }
}

fn addresses(words: &[String]) -> Result<Vec<SocketAddr>, String> {
    let mut addresses = words.iter().map(|word| address(word)).collect::<Result<Vec<_>, _>>()?;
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

fn address(word: &str) -> Result<SocketAddr, String> {
    let parsed = match word.rsplit_once(':') {
        Some(("", port)) => format!("0.0.0.0:{port}").parse(),
        Some(("localhost", port)) => format!("127.0.0.1:{port}").parse(),
        _ => word.parse::<SocketAddr>(),
    };
    parsed.ok().filter(|address| address.port() != 0).ok_or_else(|| {
        format!(
            "invalid value {word:?} for --listen-dns: expected an IP address and a port from 1 to \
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
    fn settings_are_read_or_refused_with_a_cure() {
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
            ("--dns-zones=shop.lan", "setting has no effect without --listen-dns"),
        ] {
            assert!(read(line).contains(expected), "{line}: {}", read(line));
        }
    }
}
