//! The flags for DNS.

use super::table::shown;
use super::{Flag, Group, Kind};

pub(super) static DNS: &[Flag] = &[
    shown(
        "listen-dns",
        Kind::Text,
        "",
        Group::Dns,
        "Addresses at which to answer DNS questions over UDP and TCP, as IP:PORT,IP:PORT. \
        Everybody who reaches them can read the records of the zones, even with auth.",
    ),
    shown(
        "dns-zones",
        Kind::Text,
        skydns::ZONE,
        Group::Dns,
        "Zones to answer for, with commas; all other names are refused. For PTR, add a reverse \
        zone such as 10.in-addr.arpa.",
    ),
    shown(
        "dns-prefix",
        Kind::Text,
        skydns::PREFIX,
        Group::Dns,
        "Key below which the records are: web.service.internal is /skydns/internal/service/web.",
    ),
    shown(
        "dns-apex-fallback",
        Kind::Bool,
        "true",
        Group::Dns,
        "Answer the name of a zone with all addresses in it, unless it has records below dns/apex.",
    ),
];
