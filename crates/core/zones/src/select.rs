//! Finds the records that a name stands for.

use crate::index::Index;
use crate::name::Name;
use crate::parsed::Parsed;

/// The most keys that one question looks at, CNAMEs and targets included. The answer is then made
/// of those; the largest packet holds far fewer.
pub(crate) const VISITS_MAX: usize = 100_000;

/// A record with its path.
pub(crate) type Found<'a> = (&'a [u8], &'a Parsed);

/// Reads the index for one question, and notes what it has read.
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

    /// Returns the records at and below a name, in the order of their keys; `None` if the name does
    /// not exist. Below the zone, the labels `*` and `any` stand for any label.
    pub(crate) fn matching(&mut self, name: &Name, zone: &Name) -> Option<Vec<Found<'a>>> {
        let path = path_of(name)?;
        let mut fixed = zone.as_bytes().len() - 1;
        for label in labels(&path[fixed..]).take_while(|label| !is_wildcard(label)) {
            fixed += 1 + label.len();
        }
        if fixed == path.len() {
            return self.within(&path).or_else(|| {
                let star = self.stored_wildcard(&path, zone)?;
                self.within(&star)
            });
        }
        let mut found = self.within(&path[..fixed])?;
        found.retain(|(key, _)| {
            let mut stored = labels(&key[fixed..]);
            labels(&path[fixed..])
                .all(|asked| stored.next().is_some_and(|it| is_wildcard(asked) || it == asked))
        });
        Some(found)
    }

    /// Returns the record exactly at a name, if there is one; `None` if the name does not exist.
    pub(crate) fn exact(&mut self, name: &Name, zone: &Name) -> Option<Option<&'a Parsed>> {
        let mut path = path_of(name)?;
        if labels(&path[zone.as_bytes().len() - 1..]).any(is_wildcard) {
            self.matching(name, zone)?;
        } else if !self.exists(&path) {
            path = self.stored_wildcard(&path, zone).filter(|star| self.exists(star))?;
        }
        Some(self.index.at(&path))
    }

    /// Returns the records at and below a path; `None` if there are none.
    pub(crate) fn within(&mut self, path: &[u8]) -> Option<Vec<Found<'a>>> {
        self.note(path);
        let allowed = VISITS_MAX.saturating_sub(self.visits);
        let found: Vec<_> = self.index.within(path).take(allowed).collect();
        self.visits += found.len();
        (!found.is_empty()).then_some(found)
    }

    /// Returns the path of the `*` that would stand for a missing name: that below the nearest
    /// parent that exists (RFC 4592).
    fn stored_wildcard(&mut self, mut path: &[u8], zone: &Name) -> Option<Vec<u8>> {
        while path.len() >= zone.as_bytes().len() {
            path = &path[..path.iter().rposition(|it| *it == b'/')?];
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

    fn note(&mut self, path: &[u8]) {
        self.visits += 1;
        let scope = self.scope.get_or_insert_with(|| path.to_vec());
        scope.truncate(scope.iter().zip(path).take_while(|(left, right)| left == right).count());
    }
}

/// Keeps only the records of the group that the shortest key has, and those without a group. If two
/// groups have equally short keys, all records stay.
///
/// As in CoreDNS, the search for the shortest key ends at a shorter one that has no group.
pub(crate) fn keep_one_group(found: &mut Vec<Found<'_>>) {
    if found.iter().all(|(_, record)| record.group.is_empty()) {
        return;
    }
    let depth = |(path, _): &Found<'_>| labels(path).count();
    let (mut shortest, mut searched) = (found[0], 0);
    for next in found.iter() {
        if depth(next) < depth(&shortest) {
            if next.1.group.is_empty() {
                break;
            }
            shortest = *next;
        }
        searched += 1;
    }
    let group = &shortest.1.group;
    let belongs = |(_, record): &Found<'_>| record.group.is_empty() || record.group == *group;
    let is_rival = |other: &Found<'_>| !belongs(other) && depth(other) == depth(&shortest);
    if !group.is_empty() && !found[..searched].iter().any(is_rival) {
        found.retain(belongs);
    }
}

/// A label with a slash cannot be part of a key.
fn path_of(name: &Name) -> Option<Vec<u8>> {
    name.labels().all(|label| !label.contains(&b'/')).then(|| name.path())
}

fn labels(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    path.split(|it| *it == b'/').skip(1)
}

fn is_wildcard(label: &[u8]) -> bool {
    matches!(label, b"*" | b"any")
}
