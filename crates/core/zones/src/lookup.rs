//! Makes the answer for each type of question out of the records.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::answer::{Answer, Code, Data, Kind, Set, SetBuilder};
use crate::name::Name;
use crate::parsed::{Host, Parsed, Target};
use crate::select::{Found, Selector, VISITS_MAX, keep_one_group};
use crate::zones::{Now, Zone};

/// The most CNAMEs in a row, as in CoreDNS.
const CNAMES_MAX: usize = 11;
const TTL_DEFAULT_SECONDS: u32 = 300;
/// The remaining time of a lease counts as at least this much, as in CoreDNS.
const LEASE_MIN_SECONDS: u32 = 30;
const LEASE_MAX_SECONDS: u32 = 86_400;
/// The TTL of the SOA, and so of negative answers.
const SOA_TTL_SECONDS: u32 = 30;

/// The addresses of targets, and the CNAMEs on the way to them.
type Additionals = BTreeMap<(Kind, Name), SetBuilder>;

/// The work on one question. Its functions return `None` for a name that does not exist.
pub(crate) struct Lookup<'a> {
    pub(crate) selector: Selector<'a>,
    pub(crate) zones: &'a [Zone],
    pub(crate) apex_falls_back: bool,
    pub(crate) is_incomplete: bool,
    pub(crate) now: Now<'a>,
}

impl<'a> Lookup<'a> {
    pub(crate) fn answer(&mut self, name: &Name, kind: Kind) -> Answer {
        let Some(zone) = self.zone_of(name) else {
            return Answer { code: Code::Refused, ..Answer::default() };
        };
        let mut additionals = Vec::new();
        let found = match kind {
            Kind::A | Kind::Aaaa | Kind::Txt => self.follow(name, zone, kind, &mut Vec::new()),
            Kind::Srv | Kind::Mx => self.targets(name, zone, kind, &mut additionals),
            Kind::Ns if *name == zone.name => self.targets(name, zone, kind, &mut additionals),
            Kind::Cname => self.pointer(name, zone, Data::Cname),
            Kind::Ptr => self.pointer(name, zone, Data::Ptr),
            Kind::Soa => Some(vec![self.soa(zone)]),
            Kind::Ns | Kind::Other => self.selector.exact(name, &zone.name).map(|_| Vec::new()),
        };
        let code = match found {
            Some(answers) if !answers.is_empty() => {
                return Answer { answers, additionals, ..Answer::default() };
            }
            _ if self.is_incomplete || self.selector.visits >= VISITS_MAX => {
                return Answer { code: Code::Failure, ..Answer::default() };
            }
            // After NXDOMAIN for the zone itself, resolvers would assume it for all names in it
            // (RFC 8020).
            None if *name != zone.name => Code::NoSuchName,
            _ => Code::NoError,
        };
        Answer { code, authority: Some(self.soa(zone)), ..Answer::default() }
    }

    /// Answers A, AAAA and TXT: the data of the name, and the first of its CNAMEs that leads
    /// somewhere. `chain` has the names whose CNAMEs have led here.
    fn follow(
        &mut self,
        name: &Name,
        zone: &Zone,
        kind: Kind,
        chain: &mut Vec<Name>,
    ) -> Option<Vec<Set>> {
        let (mut own, mut aliased) = (SetBuilder::default(), None);
        for (_, record) in self.records(name, zone, kind)? {
            match (&record.host, &record.text) {
                (Some(Host::Address(address)), _) if kind == kind_of(address) => {
                    own.add(Data::Address(*address), self.ttl(record));
                }
                (None | Some(Host::Name(_)), Some(text)) if kind == Kind::Txt => {
                    own.add(Data::Txt(text.clone()), self.ttl(record));
                }
                (Some(Host::Name(target)), _) if aliased.is_none() => {
                    chain.push(name.clone());
                    aliased = self.behind(target, zone, kind, chain).map(|mut sets| {
                        let cname = Data::Cname(target.clone());
                        sets.insert(0, Set::of_one(name, self.ttl(record), cname));
                        sets
                    });
                    chain.pop();
                }
                _ => {}
            }
        }
        Some(own.finish(name).into_iter().chain(aliased.into_iter().flatten()).collect())
    }

    /// Returns what follows a CNAME from the last name of `chain`, or `None` to leave it out.
    fn behind(
        &mut self,
        target: &Name,
        zone: &Zone,
        kind: Kind,
        chain: &mut Vec<Name>,
    ) -> Option<Vec<Set>> {
        // The records of a target below the name are in the answer already.
        let is_loop = chain.contains(target) || target.is_within(chain.last()?);
        if is_loop || chain.len() > CNAMES_MAX {
            return None;
        }
        let sets = self.zone_of(target).and_then(|zone| self.follow(target, zone, kind, chain));
        // A name outside the zone is the resolver's to find.
        Some(sets.unwrap_or_default()).filter(|it| !it.is_empty() || !target.is_within(&zone.name))
    }

    /// Answers SRV, MX and NS, and adds the addresses of their targets to `additionals`.
    fn targets(
        &mut self,
        name: &Name,
        zone: &Zone,
        kind: Kind,
        additionals: &mut Vec<Set>,
    ) -> Option<Vec<Set>> {
        let found = self.records(name, zone, kind)?;
        let mut weights = BTreeMap::<u16, f64>::new();
        for target in found.iter().filter_map(|(_, record)| record.target.as_ref()) {
            *weights.entry(target.priority).or_default() += f64::from(target.weight);
        }
        let (mut set, mut addresses) = (SetBuilder::default(), Additionals::new());
        let (mut endpoints, mut named) = (BTreeSet::new(), BTreeSet::new());
        for (_, record) in found {
            let (Some(host), Some(target)) = (&record.host, &record.target) else { continue };
            let Target { port, priority, .. } = *target;
            let data = match (kind, host, target.name.clone()) {
                (Kind::Srv, _, name) => {
                    let weight = percent(target.weight, weights[&priority]);
                    Data::Srv { priority, weight, port, target: name }
                }
                (Kind::Mx, _, name) if target.takes_mail => {
                    Data::Mx { preference: priority, target: name }
                }
                (Kind::Ns, Host::Address(_), name) => Data::Ns(name),
                _ => continue,
            };
            let ttl = self.ttl(record);
            match host {
                Host::Name(name) => drop(named.insert(name)),
                Host::Address(address) => {
                    let of_target = addresses.entry((kind_of(address), target.name.clone()));
                    of_target.or_default().add(Data::Address(*address), ttl);
                    // With `targetstrip`, several records share a target.
                    if kind == Kind::Srv && !endpoints.insert((&target.name, port)) {
                        continue;
                    }
                }
            }
            set.add(data, ttl);
        }
        for target in named {
            self.resolve(target, zone, &mut addresses);
        }
        additionals.extend(addresses.into_iter().filter_map(|((_, name), it)| it.finish(&name)));
        Some(set.finish(name).into_iter().collect())
    }

    /// Adds the addresses of a target that is a name, and the CNAMEs on the way to them. As in
    /// CoreDNS, these are only the IPv4 addresses if the target is in the zone of the question.
    fn resolve(&mut self, target: &Name, asked: &Zone, additionals: &mut Additionals) {
        let Some(zone) = self.zone_of(target) else { return };
        let kinds: &[Kind] =
            if target.is_within(&asked.name) { &[Kind::A] } else { &[Kind::A, Kind::Aaaa] };
        for kind in kinds {
            for set in self.follow(target, zone, *kind, &mut Vec::new()).unwrap_or_default() {
                let kind = if matches!(set.data[0], Data::Cname(_)) { Kind::Cname } else { *kind };
                match additionals.entry((kind, set.owner)) {
                    Entry::Occupied(_) if kind == Kind::Cname => {}
                    entry => {
                        let all = entry.or_default();
                        set.data.into_iter().for_each(|data| all.add(data, set.ttl));
                    }
                }
            }
        }
    }

    /// Answers CNAME and PTR.
    fn pointer(&mut self, name: &Name, zone: &Zone, data: fn(Name) -> Data) -> Option<Vec<Set>> {
        Some(match self.selector.exact(name, &zone.name)? {
            Some(record @ Parsed { host: Some(Host::Name(target)), .. }) => {
                vec![Set::of_one(name, self.ttl(record), data(target.clone()))]
            }
            _ => Vec::new(),
        })
    }

    fn soa(&self, zone: &Zone) -> Set {
        let (server, mailbox) = (zone.server.clone(), zone.mailbox.clone());
        let soa = Data::Soa { server, mailbox, serial: self.now.unix_seconds };
        Set::of_one(&zone.name, SOA_TTL_SECONDS, soa)
    }

    /// Returns the records that count for a question.
    fn records(&mut self, name: &Name, zone: &Zone, kind: Kind) -> Option<Vec<Found<'a>>> {
        let selector = &mut self.selector;
        let mut found = match kind {
            Kind::Ns => selector.within(&zone.server.path())?,
            Kind::A | Kind::Aaaa if *name == zone.name => {
                match selector.within(&[&zone.path[..], b"/dns/apex"].concat()) {
                    Some(found) => found,
                    None if self.apex_falls_back => selector.within(&zone.path)?,
                    None => vec![(&[][..], selector.exact(name, name)??)],
                }
            }
            _ => selector.matching(name, &zone.name)?,
        };
        found.retain(|(_, it)| it.host.is_some() || (kind == Kind::Txt && it.text.is_some()));
        keep_one_group(&mut found);
        Some(found)
    }

    fn ttl(&self, record: &Parsed) -> u32 {
        match (record.ttl, record.lease) {
            (0, 0) => TTL_DEFAULT_SECONDS,
            (ttl, 0) | (ttl @ 1..=LEASE_MIN_SECONDS, _) => ttl,
            (ttl, lease) => {
                // An unknown time counts as the shortest, so that no answer outlives its lease.
                let left = (self.now.lease_seconds)(lease).unwrap_or(0);
                let left = left.clamp(LEASE_MIN_SECONDS.into(), LEASE_MAX_SECONDS.into());
                let left = u32::try_from(left).expect("the bounds have this type");
                if ttl == 0 { left } else { ttl.min(left) }
            }
        }
    }

    fn zone_of(&self, name: &Name) -> Option<&'a Zone> {
        self.zones.iter().find(|zone| name.is_within(&zone.name))
    }
}

fn kind_of(address: &IpAddr) -> Kind {
    if address.is_ipv4() { Kind::A } else { Kind::Aaaa }
}

/// Returns a weight's share of a sum, at least 1. The order of the operations decides how CoreDNS
/// rounds.
#[expect(clippy::cast_possible_truncation, reason = "a share is at most 100, and is rounded down")]
fn percent(weight: u32, sum: f64) -> u16 {
    ((100.0 / sum * f64::from(weight)) as u16).max(1)
}
