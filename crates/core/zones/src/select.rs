//! Finds the records that a name stands for.

use crate::index::Index;
use crate::name::Name;
use crate::parsed::Parsed;

/// Maximum number of keys that one query reads, including the keys read to resolve CNAMEs and SRV,
/// MX or NS targets. Further keys are ignored. Even the largest DNS packet holds far fewer records.
pub(crate) const VISITS_MAX: usize = 100_000;

/// A record with its path.
pub(crate) type Found<'a> = (&'a [u8], &'a Parsed);

/// Reads the index for one query. It tracks how much it reads and under which prefix, so that the
/// cache can decide whether to keep the answer and when the answer becomes stale.
pub(crate) struct Selector<'a> {
    index: &'a Index,
    /// The number of keys and paths that were looked at.
    pub(crate) visits: usize,
    /// The common prefix of all paths that were looked at.
    pub(crate) scope: Option<Vec<u8>>,
}

impl<'a> Selector<'a> {
    pub(crate) fn new(index: &'a Index) -> Self {
        Self { index, visits: 0, scope: None }
    }

    /// Returns the records at and under a name, in the order of their keys; `None` if the name does
    /// not exist. In the part of `name` before the zone's name, `*` and `any` match any label:
    /// `web.*.shop.lan` finds both `web.eu.shop.lan` and `web.us.shop.lan`.
    pub(crate) fn matching(&mut self, name: &Name, zone: &Name) -> Option<Vec<Found<'a>>> {
        let path = path_of(name)?;

        // `fixed` is the length of the path before its first wildcard. It starts at the length of
        // the zone's path, which is as long as the zone's name in wire format without the final
        // zero.
        let mut fixed = zone.as_bytes().len() - 1;
        for label in labels(&path[fixed..]).take_while(|label| !is_wildcard(label)) {
            fixed += 1 + label.len();
        }

        if fixed == path.len() {
            return self.within(&path).or_else(|| self.substitutes(&path, zone));
        }

        // The index can only look up a prefix, so compare the remaining labels key by key.
        let mut found = self.within(&path[..fixed])?;
        found.retain(|(key, _)| {
            let mut stored = labels(&key[fixed..]);
            labels(&path[fixed..]).all(|asked| {
                stored.next().is_some_and(|label| is_wildcard(asked) || label == asked)
            })
        });
        Some(found)
    }

    /// Whether a name exists.
    pub(crate) fn has_name(&mut self, name: &Name, zone: &Name) -> bool {
        path_of(name).is_some_and(|path| self.exists(&path)) || self.matching(name, zone).is_some()
    }

    /// Returns the records for a name that has no keys of its own, but can be answered from other
    /// keys. This applies to `_SERVICE._tcp.ZONE`, to `TAG.SERVICE.ZONE`, and to a name that is
    /// covered by a wildcard key, which ends in `/*`.
    fn substitutes(&mut self, path: &[u8], zone: &Name) -> Option<Vec<Found<'a>>> {
        let zone_bytes = zone.as_bytes().len() - 1;
        // The zone's own name has no parent inside the zone, so no other key can answer for it.
        let (parent, label) = split_last(path).filter(|(parent, _)| parent.len() >= zone_bytes)?;
        let is_in_service = parent.len() > zone_bytes;

        // Some resolvers ask for each parent of a name first, and stop at NXDOMAIN (RFC 8020). So
        // `_tcp` and `_udp` must exist, or such a resolver would never ask for `_SERVICE._tcp`.
        if is_protocol(label) && (!is_in_service || self.exists(parent)) {
            return Some(Vec::new());
        }

        let found = match (split_last(parent), label.strip_prefix(b"_")) {
            // The name has only one label before the zone's name, but `_SERVICE._tcp` and
            // `TAG.SERVICE` both need two.
            _ if !is_in_service => None,
            // `_web._tcp.ZONE` resolves like `web.ZONE`.
            (Some((domain, protocol)), Some(service)) if is_protocol(protocol) => {
                self.within(&[domain, b"/", service].concat())
            }
            // `TAG.web.ZONE` resolves to the instances of `web` with that tag.
            _ if self.index.has_tag(label) => self.within(parent).map(|mut found| {
                found.retain(|(_, record)| record.tags.iter().any(|tag| **tag == *label));
                found
            }),
            // The name is not `_SERVICE._tcp` or `_SERVICE._udp`, and no record has its first label
            // as a tag. Only a wildcard key can still answer for it.
            _ => None,
        };

        found.filter(|found| !found.is_empty()).or_else(|| {
            let star = self.stored_wildcard(path, zone)?;
            self.within(&star)
        })
    }

    /// Returns the records at and under a path, but only as many as [`VISITS_MAX`] still allows for
    /// this query. So `None` means either that there are no records, or that the limit is used up.
    pub(crate) fn within(&mut self, path: &[u8]) -> Option<Vec<Found<'a>>> {
        self.note(path);
        let allowed = VISITS_MAX.saturating_sub(self.visits);
        let found: Vec<_> = self.index.within(path).take(allowed).collect();
        self.visits += found.len();
        (!found.is_empty()).then_some(found)
    }

    /// Returns the records exactly at a path.
    pub(crate) fn at(&mut self, path: &[u8]) -> Vec<Found<'a>> {
        self.note(path);
        self.index.within(path).take_while(|(found, _)| *found == path).collect()
    }

    /// Returns the path of the wildcard that would cover a missing name: the `*` under its closest
    /// existing ancestor (RFC 4592).
    fn stored_wildcard(&mut self, mut path: &[u8], zone: &Name) -> Option<Vec<u8>> {
        // The zone's path is one byte shorter than its name in wire format. So the loop runs while
        // `path` is longer than the zone's path, and the apex is the last ancestor that it tries.
        while path.len() >= zone.as_bytes().len() {
            path = &path[..path.iter().rposition(|byte| *byte == b'/')?];
            if self.exists(path) {
                return Some([path, b"/*"].concat());
            }
        }
        None
    }

    fn exists(&mut self, path: &[u8]) -> bool {
        self.note(path);
        self.index.within(path).next().is_some()
    }

    /// Counts a lookup of `path`, and shortens `scope` until it is a prefix of `path`. The cache
    /// drops an answer when a key that starts with the answer's scope changes.
    fn note(&mut self, path: &[u8]) {
        self.visits += 1;
        let scope = self.scope.get_or_insert_with(|| path.to_vec());
        scope.truncate(scope.iter().zip(path).take_while(|(left, right)| left == right).count());
    }
}

/// Filters the records by their `group` field, so that an answer does not mix groups. The record
/// whose key has the fewest labels (the *shortest* key) decides the group, and the records of other
/// groups are dropped. Records without a group stay. All records stay if the deciding record has no
/// group, or if a record of another group has an equally short key.
///
/// As in CoreDNS, the search for the shortest key stops early when it meets a record that has a
/// shorter key than all records before it, but no group.
pub(crate) fn keep_one_group(found: &mut Vec<Found<'_>>) {
    if found.iter().all(|(_, record)| record.group.is_empty()) {
        return;
    }

    // Find the record with the shortest key. The loop may stop early, and only the `searched`
    // records before the stop are later checked for an equally short key of another group.
    let depth = |(path, _): &Found<'_>| labels(path).count();
    // `found` is not empty, because the check above returns for an empty list.
    let mut shortest = found[0];
    let mut searched = 0;
    for next in found.iter() {
        if depth(next) < depth(&shortest) {
            let (_, record) = next;
            if record.group.is_empty() {
                break;
            }
            shortest = *next;
        }
        searched += 1;
    }

    let (_, shortest_record) = shortest;
    let group = &shortest_record.group;
    let belongs = |(_, record): &Found<'_>| record.group.is_empty() || record.group == *group;
    let is_rival = |other: &Found<'_>| !belongs(other) && depth(other) == depth(&shortest);
    if !group.is_empty() && !found[..searched].iter().any(is_rival) {
        found.retain(belongs);
    }
}

/// Returns the path under which the keys of `name` are stored. Returns `None` if a label contains a
/// slash or a zero byte, because no key maps to such a name.
fn path_of(name: &Name) -> Option<Vec<u8>> {
    let has_key = name.labels().all(|label| !label.iter().any(|byte| matches!(byte, b'/' | 0)));
    has_key.then(|| name.path())
}

fn labels(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    path.split(|byte| *byte == b'/').skip(1)
}

fn is_wildcard(label: &[u8]) -> bool {
    matches!(label, b"*" | b"any")
}

fn is_protocol(label: &[u8]) -> bool {
    matches!(label, b"_tcp" | b"_udp")
}

fn split_last(path: &[u8]) -> Option<(&[u8], &[u8])> {
    let slash = path.iter().rposition(|byte| *byte == b'/')?;
    Some((&path[..slash], &path[slash + 1..]))
}
