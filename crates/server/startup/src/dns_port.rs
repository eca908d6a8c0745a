//! Binds the addresses of `--listen-dns`, and shows the stats of DNS as metrics.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use config::Config;
use dns::{Limits, Name, Port, Server, Settings, Stats};
use frontend::http::Families;
use gonet::ListenOptions;
use platform::{Transport, port_user};

use crate::error::StartError;
use crate::{descriptors, memory};

/// The parsed records may use the process's memory limit divided by this number.
const MEMORY_SHARE: u64 = 8;

/// Starts the DNS server, if there is one. It answers SERVFAIL until it gets a member.
pub(crate) fn open(config: &Config) -> Result<Option<Server>, StartError> {
    let Some(dns) = &config.dns else { return Ok(None) };
    let ports = dns.addresses.iter().map(|address| {
        let shares_port = |other: &SocketAddr| {
            other.port() == address.port() && other.is_ipv4() != address.is_ipv4()
        };
        let keeps_to_family = dns.addresses.iter().any(shares_port);
        let reuses_port = config.flags.socket_reuse_port;
        bind(*address, ListenOptions { reuses_port, keeps_to_family })
    });
    let ports = ports.collect::<Result<_, _>>()?;

    let settings = Settings {
        prefix: dns.prefix.clone(),
        zones: dns.zones.iter().map(|zone| Name::parse(zone).expect("`config` checks")).collect(),
        apex_falls_back: dns.apex_falls_back,
        memory_bytes: usize::try_from(memory::Memory::of(config).limit_bytes / MEMORY_SHARE)
            .unwrap_or(usize::MAX),
        negative_ttl: dns.negative_ttl,
        own_addresses: own_addresses(config, &dns.addresses),
    };
    let limits = Limits {
        udp_bytes: dns.max_udp_bytes,
        records: dns.max_records.unwrap_or(usize::MAX),
        staleness: dns.max_stale,
    };
    let server =
        Server::start(ports, settings, limits, dns::TcpLimits::new(descriptors::for_dns()));
    let server = server.map_err(|source| StartError::System { operation: "serve DNS", source })?;

    let addresses: Vec<String> = dns.addresses.iter().map(ToString::to_string).collect();
    tracing::info!(kind = "dns", ?addresses, zones = ?dns.zones, prefix = dns.prefix, "configured listeners");
    Ok(Some(server))
}

/// Returns the addresses at which resolvers reach this member: those that it listens on, else
/// those that it advertises, else those of its interfaces.
fn own_addresses(config: &Config, listeners: &[SocketAddr]) -> Vec<IpAddr> {
    let is_public = |ip: &IpAddr| !ip.is_unspecified() && !ip.is_loopback();
    let bound: Vec<IpAddr> = listeners.iter().map(SocketAddr::ip).collect();
    let mut found: Vec<IpAddr> = bound.iter().copied().filter(is_public).collect();
    if !bound.iter().any(IpAddr::is_unspecified) {
        return if found.is_empty() { bound } else { found };
    }

    // A wildcard address does not show at which addresses clients reach this machine, so the
    // advertised client addresses are used.
    let advertised =
        config.flags.advertise_client_urls.iter().filter_map(|url| url.host().parse().ok());
    found.extend(advertised.filter(is_public));

    if found.is_empty() {
        let interfaces = nix::ifaddrs::getifaddrs().into_iter().flatten();
        let mut addresses = interfaces
            .filter_map(|interface| Some(interface.address?.as_sockaddr_in()?.ip().into()));
        found.push(addresses.find(is_public).unwrap_or(Ipv4Addr::LOCALHOST.into()));
    }
    found
}

/// Binds an address for both TCP and UDP.
fn bind(address: SocketAddr, options: ListenOptions) -> Result<Port, StartError> {
    let failed = |network, transport, error: io::Error| {
        let user = match error.kind() {
            ErrorKind::AddrInUse => {
                format!("; {}; stop it, or change --listen-dns", port_user(address, transport))
            }
            ErrorKind::PermissionDenied => {
                "; give --listen-dns a port above 1023, or the server CAP_NET_BIND_SERVICE"
                    .to_owned()
            }
            _ => "; give --listen-dns an address of this machine".to_owned(),
        };
        StartError::Listen { network, address: address.to_string(), error, user }
    };

    let tcp =
        gonet::listen(address, options).map_err(|error| failed("tcp", Transport::Tcp, error))?;
    Port::beside(tcp).map_err(|error| failed("udp", Transport::Udp, error))
}

pub(crate) fn add_metrics(stats: &Stats, families: &mut Families) {
    for (kind, count) in stats.questions() {
        let help = "DNS queries by type.";
        families.counter("etcd_dns_questions_total", help, &[("type", kind)], count as f64);
    }
    for (protocol, code, count) in stats.responses() {
        let labels = [("code", code), ("protocol", protocol)];
        families.counter("etcd_dns_responses_total", "DNS responses.", &labels, count as f64);
    }

    for (name, help, count) in [
        (
            "etcd_dns_truncated_responses_total",
            "DNS responses that were truncated.",
            &stats.truncated,
        ),
        (
            "etcd_dns_responses_without_leader_total",
            "DNS responses made while the member knew no leader; they may be out of date.",
            &stats.without_leader,
        ),
        (
            "etcd_dns_dropped_packets_total",
            "Packets that were not DNS queries, or whose response could not be sent.",
            &stats.dropped,
        ),
        ("etcd_dns_loads_total", "Full reloads of the DNS records.", &stats.loads),
    ] {
        families.counter(name, help, &[], count.value() as f64);
    }

    for (name, help, count) in [
        ("etcd_dns_records", "Keys in the DNS zones.", &stats.records),
        ("etcd_dns_broken_records", "Keys that are missing from DNS answers.", &stats.broken),
        ("etcd_dns_records_bytes", "Memory used by the parsed DNS records.", &stats.bytes),
        (
            "etcd_dns_records_incomplete",
            "1 if DNS records were left out for lack of memory.",
            &stats.incomplete,
        ),
        ("etcd_dns_tcp_connections", "Open DNS connections over TCP.", &stats.connections),
    ] {
        families.gauge(name, help, count.value() as f64);
    }
}
