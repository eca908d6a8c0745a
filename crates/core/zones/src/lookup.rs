//! Builds the answer for each query type from the records. The *apex* of a zone is the zone's own
//! name, such as `shop.lan`.

mod aliases;
mod targets;

use std::net::IpAddr;

use crate::answer::{Answer, Code, Data, Kind, Set, SetBuilder};
use crate::name::Name;
use crate::parsed::{Host, Parsed};
use crate::select::{Found, Selector, VISITS_MAX, keep_one_group};
use crate::zones::{Now, Settings, Zone};

const TTL_DEFAULT_SECONDS: u32 = 300;
/// A record's TTL is limited by the remaining time of its key's lease. As in CoreDNS, a shorter
/// remaining time than this is rounded up to this value.
const LEASE_MIN_SECONDS: u32 = 30;
const LEASE_MAX_SECONDS: u32 = 86_400;

/// The state of one query. Its functions return `None` for a name that does not exist.
pub(crate) struct Lookup<'a> {
    pub(crate) selector: Selector<'a>,
    pub(crate) zones: &'a [Zone],
    pub(crate) settings: &'a Settings,
    pub(crate) is_incomplete: bool,
    pub(crate) now: Now<'a>,
}

impl<'a> Lookup<'a> {
    pub(crate) fn answer(&mut self, name: &Name, kind: Kind) -> Answer {
        // This server is authoritative only, and forwards nothing.
        let Some(zone) = self.zone_of(name) else {
            return Answer { code: Code::Refused, ..Answer::default() };
        };

        let mut additionals = Vec::new();
        let code = match self.find(name, zone, kind, &mut additionals) {
            Some(answers) if !answers.is_empty() => {
                return Answer { answers, additionals, ..Answer::default() };
            }
            // The name may have records that were skipped, because of the memory limit or the limit
            // on keys per query. Resolvers would cache a negative answer, so report a failure
            // instead.
            _ if self.is_incomplete || self.selector.visits >= VISITS_MAX => {
                return Answer { code: Code::Failure, ..Answer::default() };
            }
            // The name has no keys, which normally means NXDOMAIN. The exceptions are the zone's
            // name server `ns.dns.ZONE` and its parents `dns.ZONE` and `ZONE`. The parents must
            // exist because resolvers apply NXDOMAIN for a name to all names under it (RFC 8020).
            None if !zone.server.is_within(name) => Code::NoSuchName,
            // Either the name exists but has no data of this type, or it is one of the exceptions.
            _ => Code::NoError,
        };

        // The SOA tells resolvers how long they may cache a negative answer (RFC 2308).
        Answer { code, authority: Some(self.soa(zone)), ..Answer::default() }
    }

    fn find(
        &mut self,
        name: &Name,
        zone: &Zone,
        kind: Kind,
        additionals: &mut Vec<Set>,
    ) -> Option<Vec<Set>> {
        let is_apex = *name == zone.name;
        match kind {
            Kind::A | Kind::Aaaa | Kind::Txt => self.follow(name, zone, kind, &mut Vec::new()),
            Kind::Srv | Kind::Mx => self.targets(name, zone, kind, additionals),
            Kind::Ns if is_apex => Some(self.name_servers(zone, additionals)),
            Kind::Soa | Kind::Any if is_apex => Some(vec![self.soa(zone)]),
            Kind::Cname => self.cname(name, zone),
            Kind::Ptr => self.pointers(name, zone),
            // ANY gets one set of records (RFC 8482): the first set of the first of these types
            // that has records. For an alias, that set is the CNAME. If there is no set,
            // `Kind::Other` decides between an empty answer and NXDOMAIN.
            Kind::Any => [Kind::A, Kind::Aaaa, Kind::Txt, Kind::Ptr]
                .into_iter()
                .find_map(|kind| self.find(name, zone, kind, additionals)?.into_iter().next())
                .map(|first| vec![first])
                .or_else(|| self.find(name, zone, Kind::Other, additionals)),
            // No record yields data of these types here. If the name exists, the answer must be
            // empty rather than NXDOMAIN, which would tell resolvers that the name has no data of
            // any type.
            Kind::Ns | Kind::Soa | Kind::Other => {
                self.selector.has_name(name, &zone.name).then(Vec::new)
            }
        }
    }

    /// Answers PTR from the record at the name, and from the records one level under it, which is
    /// where external-dns stores them. A child whose label looks like part of an address, such as
    /// `7` under `0.0.10.in-addr.arpa`, is a reverse name of its own and is skipped.
    fn pointers(&mut self, name: &Name, zone: &Zone) -> Option<Vec<Set>> {
        let own = name.path();
        let is_own = |path: &[u8]| match path.strip_prefix(&*own) {
            // A key under the name.
            Some([b'/', label @ ..]) => {
                // A label of a reverse name has up to three decimal digits for IPv4, and one
                // hexadecimal digit for IPv6.
                let is_address = label.len() <= 3 && label.iter().all(u8::is_ascii_hexdigit);
                !is_address && label != b"*" && !label.contains(&b'/')
            }
            // The key of the name itself.
            Some(_) => true,
            // The key is neither at nor under the name. Accept it only if it is a wildcard key,
            // which ends in `/*` and answers for names without keys.
            None => path.ends_with(b"/*"),
        };

        let mut set = SetBuilder::default();
        for (path, record) in self.selector.matching(name, &zone.name)? {
            if is_own(path)
                && let Some(Host::Name(target)) = &record.host
            {
                set.add(Data::Ptr(target.clone()), self.ttl(record));
            }
        }
        Some(set.finish(name).into_iter().collect())
    }

    /// Returns this member's addresses as those of the zone's name server.
    fn own_addresses(&self, zone: &Zone, kind: Kind) -> Option<Set> {
        let mut set = SetBuilder::default();
        for address in self.settings.own_addresses.iter().filter(|it| kind_of(it) == kind) {
            set.add(Data::Address(*address), TTL_DEFAULT_SECONDS);
        }
        set.finish(&zone.server)
    }

    fn soa(&self, zone: &Zone) -> Set {
        let server = zone.server.clone();
        let mailbox = zone.mailbox.clone();
        let soa = Data::Soa { server, mailbox, serial: self.now.unix_seconds };
        Set::of_one(&zone.name, self.settings.negative_ttl, soa)
    }

    /// Returns the records from which the answer to a query is built, or `None` if the name does
    /// not exist. Records without usable data, and records that `keep_one_group` excludes, are left
    /// out.
    fn records(&mut self, name: &Name, zone: &Zone, kind: Kind) -> Option<Vec<Found<'a>>> {
        let selector = &mut self.selector;
        let mut found = match kind {
            // The name servers of a zone are stored under its key `dns/ns`.
            Kind::Ns => selector.within(&zone.server.path())?,
            // A name normally resolves to all records under it. For the zone's own name (the
            // *apex*), that would be the whole zone, so its addresses are stored under `dns/apex`
            // instead. If there are no keys there, the answer uses only the record at the zone's
            // own key, or the whole zone if `--dns-apex-fallback` is set.
            Kind::A | Kind::Aaaa if *name == zone.name => {
                match selector.within(&[&zone.path[..], b"/dns/apex"].concat()) {
                    Some(found) => found,
                    None if self.settings.apex_falls_back => selector.within(&zone.path)?,
                    None => selector.at(&zone.path),
                }
            }
            _ => selector.matching(name, &zone.name)?,
        };

        // A record without a `host` field is useful only for a TXT query, and only if it has a
        // text.
        found.retain(|(_, record)| {
            record.host.is_some() || (kind == Kind::Txt && record.text.is_some())
        });
        keep_one_group(&mut found);
        Some(found)
    }

    /// Returns the seconds for which resolvers may cache a record. In the record, a TTL of 0 means
    /// that none is set, and a lease of 0 that the key has no lease.
    fn ttl(&self, record: &Parsed) -> u32 {
        match (record.ttl, record.lease) {
            (0, 0) => TTL_DEFAULT_SECONDS,
            // A lease never lowers a TTL below `LEASE_MIN_SECONDS`. So if the record's TTL is at
            // most that value, the lease's remaining time need not be looked up.
            (ttl, 0) | (ttl @ 1..=LEASE_MIN_SECONDS, _) => ttl,
            (ttl, lease) => {
                // Only the raft leader knows how much time a lease has left. Other members assume
                // `LEASE_MIN_SECONDS`, so that their TTL is never longer than the leader's
                // (decision 0059).
                let left = (self.now.lease_seconds)(lease).unwrap_or(0);
                let left = left.clamp(LEASE_MIN_SECONDS.into(), LEASE_MAX_SECONDS.into());
                let left = u32::try_from(left).expect("the bounds have this type");
                if ttl == 0 { left } else { ttl.min(left) }
            }
        }
    }

    /// Returns the innermost zone of a name; subzones come before their parents in `zones`.
    fn zone_of(&self, name: &Name) -> Option<&'a Zone> {
        self.zones.iter().find(|zone| name.is_within(&zone.name))
    }
}

fn kind_of(address: &IpAddr) -> Kind {
    if address.is_ipv4() { Kind::A } else { Kind::Aaaa }
}
