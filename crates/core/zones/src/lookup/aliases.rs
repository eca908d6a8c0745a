//! Answers A, AAAA, TXT and CNAME queries. A record whose host is a DNS name acts as an alias.
//!
//! Invariants: no name in an answer has two CNAMEs, or a CNAME and other data (RFC 2181, 10.1).

use std::collections::BTreeMap;

use super::{Lookup, kind_of};
use crate::answer::{Data, Kind, Set, SetBuilder};
use crate::name::Name;
use crate::parsed::Host;
use crate::select::Found;
use crate::zones::Zone;

/// Maximum length of a CNAME chain, as in CoreDNS.
const CNAMES_MAX: usize = 11;

impl<'a> Lookup<'a> {
    /// Answers A, AAAA and TXT. `chain` has the names whose CNAMEs have led here.
    pub(super) fn follow(
        &mut self,
        name: &Name,
        zone: &Zone,
        kind: Kind,
        chain: &mut Vec<Name>,
    ) -> Option<Vec<Set>> {
        if self.is_own_server(name, zone) {
            return Some(self.own_addresses(zone, kind).into_iter().collect());
        }

        // Collect the addresses or texts that the records state directly. DNS does not allow a name
        // to have both such data and a CNAME, so a text also rules out an alias.
        let found = self.records(name, zone, kind)?;
        let mut own = SetBuilder::default();
        let mut is_alias = may_be_alias(name, zone, &found);
        for (_, record) in &found {
            match (&record.host, &record.text) {
                (Some(Host::Address(address)), _) if kind == kind_of(address) => {
                    own.add(Data::Address(*address), self.ttl(record));
                }
                (None | Some(Host::Name(_)), Some(text)) if kind == Kind::Txt => {
                    own.add(Data::Txt(text.clone()), self.ttl(record));
                    is_alias = false;
                }
                // The record has nothing for this query: its address is of the other family, its
                // host is a DNS name (handled below), or it has no text. The text of a record whose
                // host is an address is ignored too.
                _ => {}
            }
        }

        // A *service* is a name with a record that has a port or takes mail. A resolver that has
        // cached a CNAME for it would apply the CNAME to SRV and MX queries too, and miss the
        // service's own SRV and MX records. So a service gets a CNAME only if there is no other way
        // to answer, and with a TTL of 0, which prevents caching.
        let mut targets = found.iter().filter_map(|(_, record)| record.target.as_ref());
        let is_service = targets.any(|target| target.port != 0 || target.takes_mail);
        let mut last_resort = None;

        // A record's host may be a DNS name, which must be resolved in turn. The answer is then
        // either a CNAME to that host, or includes the host's addresses as if they belonged to
        // `name`. Texts are never copied like this, so a TXT query follows hosts only for a CNAME.
        // In a reverse zone, hosts are the data of PTR records, and are not followed.
        let follows_hosts = !name.is_reverse() && (is_alias || kind != Kind::Txt);
        if follows_hosts {
            for (target, ttl) in self.host_names(&found) {
                chain.push(name.clone());
                let sets = self.after_cname(target, zone, kind, chain);
                chain.pop();
                let Some(mut sets) = sets else { continue };

                let cname_ttl = if is_service { 0 } else { ttl };
                sets.insert(0, Set::of_one(name, cname_ttl, Data::Cname(target.clone())));
                // The last set is where the chain of CNAMEs ends.
                let last = &sets[sets.len() - 1];
                match &last.data[0] {
                    // A name can have only one CNAME, so use the first host that `after_cname`
                    // accepts.
                    _ if is_alias && !is_service => return Some(sets),
                    // `name` should not get a CNAME, so the answer lists the host's addresses
                    // directly under `name`.
                    Data::Address(_) => {
                        for address in &last.data {
                            own.add(address.clone(), ttl.min(last.ttl));
                        }
                    }
                    // The addresses of a host outside the zones are unknown here, so only a CNAME
                    // can lead the resolver to them.
                    Data::Cname(end) if is_alias && self.zone_of(end).is_none() => {
                        last_resort = Some(sets)
                    }
                    // The host adds nothing. Either the chain ends in a text, which is never
                    // copied. Or it ends in a CNAME: to a name without data in a zone of this
                    // server, or to an outside name although `name` must not be an alias.
                    _ => {}
                }
            }
        }

        Some(own.finish(name).map(|set| vec![set]).or(last_resort).unwrap_or_default())
    }

    /// Answers a CNAME query with the CNAME that an A, AAAA or TXT query for `name` would get.
    pub(super) fn cname(&mut self, name: &Name, zone: &Zone) -> Option<Vec<Set>> {
        for kind in [Kind::A, Kind::Aaaa, Kind::Txt] {
            let sets = self.follow(name, zone, kind, &mut Vec::new())?;
            let Some(first) = sets.into_iter().next() else { continue };

            // A name with other data has no CNAME.
            let is_alias = matches!(first.data[0], Data::Cname(_));
            return Some(is_alias.then_some(first).into_iter().collect());
        }

        Some(Vec::new())
    }

    /// Whether `name` is the zone's name server, and no record gives it an address.
    fn is_own_server(&mut self, name: &Name, zone: &Zone) -> bool {
        *name == zone.server
            && !self.records(name, zone, Kind::Ns).is_some_and(|found| has_address(&found))
    }

    /// Returns the hosts that are DNS names rather than addresses, starting with a random one. Each
    /// comes with the smallest TTL of the records that name it.
    fn host_names(&self, found: &[Found<'a>]) -> Vec<(&'a Name, u32)> {
        let mut targets = Vec::new();
        let mut ttls = BTreeMap::new();
        for &(_, record) in found {
            let Some(Host::Name(target)) = &record.host else { continue };
            targets.push(target);
            let smallest = ttls.entry(target).or_insert(u32::MAX);
            *smallest = self.ttl(record).min(*smallest);
        }
        let mut named: Vec<_> = targets.into_iter().map(|target| (target, ttls[target])).collect();

        // `checked_rem` fails if no record has a DNS name as its host.
        let first = (self.now.choice as usize).checked_rem(named.len()).unwrap_or(0);
        named.rotate_left(first);
        named
    }

    /// Resolves `target`, the candidate for a CNAME of the last name in `chain`. Returns the sets
    /// that follow that CNAME in the answer, which may be none if `target` is outside `zone`.
    /// Returns `None` if the CNAME must not be used: it forms a loop, makes the chain too long, or
    /// points to a name in `zone` without data.
    fn after_cname(
        &mut self,
        target: &Name,
        zone: &Zone,
        kind: Kind,
        chain: &mut Vec<Name>,
    ) -> Option<Vec<Set>> {
        // A name resolves to all records under it, so a target under `from` would only repeat
        // records that the answer already has. Treat it as a loop. The zone's own name is exempt,
        // because it does not normally resolve to the records under it.
        // The `?` cannot return, because `follow` has just added its own name to `chain`.
        let from = chain.last()?;
        let is_loop = chain.contains(target) || (target.is_within(from) && *from != zone.name);
        if is_loop || chain.len() > CNAMES_MAX {
            return None;
        }

        let sets = self.zone_of(target).and_then(|zone| self.follow(target, zone, kind, chain));
        let sets = sets.unwrap_or_default();

        // If a target inside the zone has no data, a CNAME to it is useless. A target outside the
        // zone may have data on another server, so the client's resolver must look it up.
        let is_dead_end = sets.is_empty() && target.is_within(&zone.name);
        if is_dead_end { None } else { Some(sets) }
    }
}

/// Whether `name` may be answered with a CNAME. DNS forbids other data next to a CNAME. This rules
/// out a name with addresses, and the zone's own name, which always has an SOA record.
fn may_be_alias(name: &Name, zone: &Zone, found: &[Found<'_>]) -> bool {
    *name != zone.name && !has_address(found)
}

fn has_address(found: &[Found<'_>]) -> bool {
    found.iter().any(|(_, record)| matches!(record.host, Some(Host::Address(_))))
}
