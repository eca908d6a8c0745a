//! The keys that unfinished deletes have not reached, by revision and by key.
//!
//! The parent module defines the terms *part*, *span*, *list* and *taken early*.
//!
//! Invariants: every part has at least one key. Spans do not overlap, and no key is in two lists. A
//!             key in a list can also lie in a span. The list is then the older of the two, and
//!             writes the key's tombstone.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;

use bytes::Bytes;
use types::{KeyRange, RevKey, Revision};

#[derive(Clone, Debug, Default)]
pub(crate) struct Deletions {
    /// By [`Part::next`], which identifies a part.
    parts: BTreeMap<RevKey, Part>,
    /// The parts with a span, by its start.
    spans: BTreeMap<Bytes, RevKey>,
    /// The parts with a list.
    lists: BTreeSet<RevKey>,
}

/// Keys whose tombstones get consecutive sub revisions.
#[derive(Clone, Debug)]
pub(super) struct Part {
    pub(super) keys: Keys,
    /// The revision of the first key's tombstone.
    pub(super) next: RevKey,
    /// The number of tombstones to write.
    pub(super) count: usize,
}

#[derive(Clone, Debug)]
pub(super) enum Keys {
    Span(Span),
    List(List),
}

/// The live keys from a start key to an optional exclusive end.
#[derive(Clone, Debug)]
pub(super) struct Span {
    pub(super) start: Bytes,
    pub(super) end: Option<Bytes>,
}

/// The keys of a lease.
#[derive(Clone, Debug)]
pub(super) struct List {
    /// Ascending.
    keys: VecDeque<Bytes>,
    /// The keys that were taken early. They also stay in `keys`, because a key's position there
    /// determines its sub revision.
    taken: BTreeSet<Bytes>,
}

impl Deletions {
    /// Adds a part, unless it has no keys.
    pub(super) fn insert(&mut self, part: Part) {
        match &part.keys {
            _ if part.count == 0 => return,
            Keys::Span(span) => _ = self.spans.insert(span.start.clone(), part.next),
            Keys::List(_) => _ = self.lists.insert(part.next),
        }
        assert!(self.parts.insert(part.next, part).is_none(), "two parts share a sub revision");
    }

    pub(super) fn remove(&mut self, id: RevKey) -> Option<Part> {
        let part = self.parts.remove(&id)?;
        match &part.keys {
            Keys::Span(span) => _ = self.spans.remove(&span.start),
            Keys::List(_) => _ = self.lists.remove(&id),
        }
        Some(part)
    }

    /// Removes the parts of a request that has failed.
    pub(crate) fn abort(&mut self, revision: Revision) {
        for id in self.of(revision).map(|part| part.next).collect::<Vec<_>>() {
            self.remove(id);
        }
    }

    /// The oldest part.
    #[inline]
    pub(super) fn first(&self) -> Option<RevKey> {
        self.parts.first_key_value().map(|(id, _)| *id)
    }

    /// The parts of one request.
    pub(super) fn of(&self, revision: Revision) -> impl Iterator<Item = &Part> {
        let ids = RevKey::new(revision, 0)..=RevKey::new(revision, i64::MAX);
        self.parts.range(ids).map(|(_, part)| part)
    }

    /// The oldest part that covers a key.
    pub(super) fn covering(&self, key: &[u8]) -> Option<RevKey> {
        // If a key is both in a list and in a span, the list is older.
        let listed = self.lists().find(|(_, list)| list.contains(key)).map(|(id, _)| id);
        listed.or_else(|| self.span_around(key).map(|(part, _)| part.next))
    }

    /// The spans that overlap `from..until`, ascending.
    pub(super) fn overlapping(
        &self,
        from: &[u8],
        until: Option<&[u8]>,
    ) -> impl Iterator<Item = (&Part, &Span)> {
        // Spans do not overlap, so at most one relevant span starts at or before `from`.
        let later = self.spans.range::<[u8], _>((Bound::Excluded(from), Bound::Unbounded));
        let later = later.filter_map(|(_, id)| self.span(id));
        let all = self.span_around(from).into_iter().chain(later);
        all.take_while(move |(_, span)| is_before(&span.start, until))
    }

    /// The pieces of a range that no span covers, ascending.
    pub(super) fn gaps(&self, range: &KeyRange) -> Vec<Span> {
        let end = range.end();

        // `next` is the start of the next gap, or `None` after a span without an end.
        let mut next = Some(range.start().clone());
        let mut gaps = Vec::new();
        for (_, span) in self.overlapping(range.start(), end.as_deref()) {
            gaps.extend(next.map(|start| Span { start, end: Some(span.start.clone()) }));
            next = span.end.clone();
        }
        gaps.extend(next.map(|start| Span { start, end }));

        // Adjacent spans, and spans that reach beyond the range, leave empty gaps.
        gaps.retain(|gap| is_before(&gap.start, gap.end.as_deref()));
        gaps
    }

    /// Counts the keys in `from..until` that still wait in a list, for the deletes at or before the
    /// revision `through`.
    pub(super) fn listed(&self, from: &[u8], until: Option<&[u8]>, through: Revision) -> usize {
        let lists = self.lists().take_while(|(id, _)| id.main <= through);
        lists.map(|(_, list)| list.count(from, until)).sum()
    }

    /// The span that contains a key, with its part.
    pub(super) fn span_around(&self, key: &[u8]) -> Option<(&Part, &Span)> {
        let mut earlier = self.spans.range::<[u8], _>((Bound::Unbounded, Bound::Included(key)));
        let (_, id) = earlier.next_back()?;
        self.span(id).filter(|(_, span)| is_before(key, span.end.as_deref()))
    }

    fn span(&self, id: &RevKey) -> Option<(&Part, &Span)> {
        let part = &self.parts[id];
        Some((part, part.span()?))
    }

    fn lists(&self) -> impl Iterator<Item = (RevKey, &List)> {
        self.lists.iter().filter_map(|id| match &self.parts[id].keys {
            Keys::List(list) => Some((*id, list)),
            Keys::Span(_) => None,
        })
    }
}

impl Part {
    pub(super) fn span(&self) -> Option<&Span> {
        match &self.keys {
            Keys::Span(span) => Some(span),
            Keys::List(_) => None,
        }
    }
}

impl Span {
    /// Returns the bounds of the keys that are also in `from..until`.
    pub(super) fn clip<'a>(
        &'a self,
        from: &'a [u8],
        until: Option<&'a [u8]>,
    ) -> (&'a [u8], Option<&'a [u8]>) {
        (from.max(&self.start[..]), self.end.as_deref().into_iter().chain(until).min())
    }
}

impl List {
    pub(super) fn new(keys: BTreeSet<Bytes>) -> Self {
        Self { keys: keys.into_iter().collect(), taken: BTreeSet::new() }
    }

    /// Removes the first keys that still need tombstones. Also returns the number of keys before
    /// them that were taken early.
    pub(super) fn take_first(&mut self, keys_max: usize) -> (usize, Vec<Bytes>) {
        // The keys at the front that were taken early leave both `taken` and `keys`.
        let skipped = self.keys.iter().take_while(|key| self.taken.remove(*key)).count();
        self.keys.drain(..skipped);

        // The tombstones of one step get consecutive sub revisions, so the step must end before the
        // next key that was taken early.
        let count = self.position(self.taken.first().map(AsRef::as_ref)).min(keys_max);
        (skipped, self.keys.drain(..count).collect())
    }

    /// Takes a key early, and returns its position.
    pub(super) fn take_key(&mut self, key: Bytes) -> usize {
        let position = self.position(Some(&key));
        self.taken.insert(key);
        position
    }

    fn contains(&self, key: &[u8]) -> bool {
        self.keys.binary_search_by(|listed| listed[..].cmp(key)).is_ok()
            && !self.taken.contains(key)
    }

    fn count(&self, from: &[u8], until: Option<&[u8]>) -> usize {
        let taken = self.taken.range::<[u8], _>((Bound::Included(from), Bound::Unbounded));
        let taken = taken.take_while(|key| is_before(key, until)).count();
        self.position(until).saturating_sub(self.position(Some(from)) + taken)
    }

    /// The number of keys before `end`, including those that were taken early.
    fn position(&self, end: Option<&[u8]>) -> usize {
        self.keys.partition_point(|key| is_before(key, end))
    }
}

fn is_before(key: &[u8], end: Option<&[u8]>) -> bool {
    end.is_none_or(|end| key < end)
}
