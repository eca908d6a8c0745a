//! The keys that large deletes have removed, but whose tombstones are not written yet. They can be
//! looked up by the revision of the delete and by key.
//!
//! The parent module defines the terms *part*, *span*, *list* and *taken early*.
//!
//! Invariants: every part has at least one key. Spans do not overlap, and no key is in two lists. A
//!             key in a list can also lie in a span. In that case the list belongs to the earlier
//!             delete, and that delete writes the key's tombstone.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;

use bytes::Bytes;
use types::{KeyRange, RevKey, Revision};

#[derive(Clone, Debug, Default)]
pub(crate) struct Deletions {
    /// All groups of keys that wait for their tombstones. The map key is [`Part::next`], which is
    /// unique and serves as the ID of the part.
    parts: BTreeMap<RevKey, Part>,
    /// The IDs of the parts that are key ranges, by the first key of the range.
    spans: BTreeMap<Bytes, RevKey>,
    /// The IDs of the parts that are the keys of a lease.
    lists: BTreeSet<RevKey>,
}

/// A group of keys that one large delete has removed, and whose tombstones are not written yet. The
/// tombstones get consecutive sub revisions, in key order.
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

/// A key range from `start` to the exclusive `end`; `None` means no end. In a [`Part`], it stands
/// for the keys in the range that have no tombstone yet, without listing them.
#[derive(Clone, Debug)]
pub(super) struct Span {
    pub(super) start: Bytes,
    pub(super) end: Option<Bytes>,
}

/// The keys of a revoked or expired lease that wait for their tombstones. They are listed one by
/// one, because they need not form a range.
#[derive(Clone, Debug)]
pub(super) struct List {
    /// The keys that the steps of the delete have not passed yet, in ascending order.
    keys: VecDeque<Bytes>,
    /// The keys that got their tombstones ahead of the steps, so that they could be put again. They
    /// also stay in `keys`, because each key's position there determines its sub revision.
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

        // The part is stored by the call inside the assertion.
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

    /// The ID of the part with the lowest revision, whose tombstones the next step writes.
    #[inline]
    pub(super) fn first(&self) -> Option<RevKey> {
        self.parts.first_key_value().map(|(id, _)| *id)
    }

    /// The parts of one request.
    pub(super) fn of(&self, revision: Revision) -> impl Iterator<Item = &Part> {
        let ids = RevKey::new(revision, 0)..=RevKey::new(revision, i64::MAX);
        self.parts.range(ids).map(|(_, part)| part)
    }

    /// The ID of the part whose list or range contains `key`. If two parts contain the key, returns
    /// the part of the earlier delete, which writes the tombstone.
    pub(super) fn covering(&self, key: &[u8]) -> Option<RevKey> {
        // Lists are searched first: if a key is both in a list and in a span, the list belongs to
        // the earlier delete.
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

    /// Counts the keys in `from..until` that wait for their tombstones in the [`List`] of a lease.
    /// Only lists whose delete has a revision of at most `through` are counted.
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
        // The callers take `id` from `spans`, so the part is always a span.
        Some((part, part.span()?))
    }

    fn lists(&self) -> impl Iterator<Item = (RevKey, &List)> {
        self.lists.iter().filter_map(|id| match &self.parts[id].keys {
            Keys::List(list) => Some((*id, list)),
            // Not reached: `insert` adds only the IDs of lists to `lists`.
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
    /// Returns the start and the end of the intersection of this span with `from..until`.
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

    /// Removes and returns keys from the front while `fits` accepts them, for the next step.
    /// Keys at the very front that already have their tombstones (see [`List::take_key`]) are
    /// dropped instead; the first result is their number.
    pub(super) fn take_first(
        &mut self,
        mut fits: impl FnMut(&[u8]) -> bool,
    ) -> (usize, Vec<Bytes>) {
        // The leading keys that already have their tombstones are removed from `taken` by the
        // closure, and from `keys` by `drain`.
        let skipped = self.keys.iter().take_while(|key| self.taken.remove(*key)).count();
        self.keys.drain(..skipped);

        // The tombstones of one step get consecutive sub revisions. A key in `taken` has used its
        // sub revision already, so the step must end before the first key in `taken`.
        let consecutive = self.position(self.taken.first().map(AsRef::as_ref));
        let count = self.keys.range(..consecutive).take_while(|key| fits(key)).count();
        (skipped, self.keys.drain(..count).collect())
    }

    /// Records that `key` gets its tombstone now, ahead of the keys before it. Returns the key's
    /// position in the list, which determines the tombstone's sub revision.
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

    /// The number of listed keys before `end`, including those in `taken`.
    fn position(&self, end: Option<&[u8]>) -> usize {
        self.keys.partition_point(|key| is_before(key, end))
    }
}

fn is_before(key: &[u8], end: Option<&[u8]>) -> bool {
    end.is_none_or(|end| key < end)
}
