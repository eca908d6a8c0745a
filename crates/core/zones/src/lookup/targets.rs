//! Answers SRV, MX and NS, with the addresses of their targets.
//!
//! Invariants: a target inside the queried zone is listed only if it has an address, or is an alias
//!             that is not a dead end. The root zone is exempt.

use std::collections::{BTreeMap, BTreeSet};

use super::{Lookup, TTL_DEFAULT_SECONDS, kind_of};
use crate::answer::{Data, Kind, Set, SetBuilder};
use crate::name::Name;
use crate::parsed::{Host, Target};
use crate::weights::Weights;
use crate::zones::Zone;

/// The addresses of the hosts that an SRV, MX or NS answer points to, by type (A or AAAA) and host
/// name. They become the additional section of the answer.
type Addresses = BTreeMap<(Kind, Name), SetBuilder>;

impl Lookup<'_> {
    /// Answers NS. If the zone has no name server records, the answer names this member.
    pub(super) fn name_servers(&mut self, zone: &Zone, additionals: &mut Vec<Set>) -> Vec<Set> {
        let stored = self.targets(&zone.name, zone, Kind::Ns, additionals);
        if let Some(sets) = stored
            && !sets.is_empty()
        {
            return sets;
        }

        additionals.extend(
            [Kind::A, Kind::Aaaa].into_iter().filter_map(|kind| self.own_addresses(zone, kind)),
        );
        vec![Set::of_one(&zone.name, TTL_DEFAULT_SECONDS, Data::Ns(zone.server.clone()))]
    }

    /// Answers SRV, MX or NS from the records, and adds the targets' addresses to `additionals`.
    pub(super) fn targets(
        &mut self,
        name: &Name,
        zone: &Zone,
        kind: Kind,
        additionals: &mut Vec<Set>,
    ) -> Option<Vec<Set>> {
        let found = self.records(name, zone, kind)?;

        // The SRV weight of a record depends on the weights of all records with the same priority,
        // so collect the weights of each priority first.
        let mut weights = BTreeMap::<u16, Weights>::new();
        for target in found.iter().filter_map(|(_, record)| record.target.as_ref()) {
            weights.entry(target.priority).or_default().add(target.weight);
        }

        let mut set = SetBuilder::default();
        let mut addresses = Addresses::new();
        let mut endpoints = BTreeSet::new();
        let mut resolves = BTreeMap::new();
        for (_, record) in found {
            // `records` has left out the records without a host. But a record has no `target` if
            // its key, port, priority or weight is invalid.
            let (Some(host), Some(target)) = (&record.host, &record.target) else { continue };
            let Target { port, priority, .. } = *target;

            let data = match (kind, host, target.name.clone()) {
                (Kind::Srv, _, name) => {
                    let weight = weights[&priority].scale(target.weight);
                    Data::Srv { priority, weight, port, target: name }
                }
                (Kind::Mx, _, name) if target.takes_mail => {
                    Data::Mx { preference: priority, target: name }
                }
                // Only a record whose host is an IP address counts as a name server.
                (Kind::Ns, Host::Address(_), name) => Data::Ns(name),
                // An MX query skips a record that takes no mail, and an NS query skips a record
                // whose host is a DNS name.
                _ => continue,
            };

            let ttl = self.ttl(record);
            let is_wanted = match host {
                // A target that does not resolve is useless to the client. Several records can name
                // the same host, so each host is resolved only once.
                Host::Name(name) => *resolves
                    .entry(name)
                    .or_insert_with(|| self.resolve(name, zone, &mut addresses)),
                Host::Address(address) => {
                    let of_target = addresses.entry((kind_of(address), target.name.clone()));
                    of_target.or_default().add(Data::Address(*address), ttl);
                    // The record limits the set's TTL even if the record is left out as a duplicate
                    // below.
                    set.limit_ttl(ttl);

                    // A record's `targetstrip` field removes leading labels from the target name
                    // that is derived from its key, so several records can have the same target.
                    // SRV lists each pair of target and port once, even if the records differ in
                    // priority or weight.
                    kind != Kind::Srv || endpoints.insert((&target.name, port))
                }
            };
            if is_wanted {
                set.add(data, ttl);
            }
        }

        additionals.extend(addresses.into_iter().filter_map(|((_, name), set)| set.finish(&name)));
        Some(set.finish(name).into_iter().collect())
    }

    /// Adds the addresses of the host name `target` to `addresses`. Returns whether the answer
    /// should list `target`. The result is false only if `target` is inside the queried zone
    /// `asked` and does not resolve.
    fn resolve(&mut self, target: &Name, asked: &Zone, addresses: &mut Addresses) -> bool {
        // Nothing is known about a name outside the zones, so assume that it resolves.
        let Some(zone) = self.zone_of(target) else { return true };

        // A target without addresses is dropped only if it is inside the queried zone. The root
        // zone `.` (whose path is empty) is exempt: it contains every name of the internet, so a
        // missing key proves nothing there.
        let mut resolves = !target.is_within(&asked.name) || asked.path.is_empty();
        for kind in [Kind::A, Kind::Aaaa] {
            let sets = self.follow(target, zone, kind, &mut Vec::new()).unwrap_or_default();
            let Some(Set { owner, ttl, data }) = sets.into_iter().next() else { continue };
            resolves = true;

            // If the target is an alias, its first set is a CNAME, which adds no address.
            let all = addresses.entry((kind, owner)).or_default();
            data.into_iter()
                .filter(|data| matches!(data, Data::Address(_)))
                .for_each(|address| all.add(address, ttl));
        }

        resolves
    }
}
