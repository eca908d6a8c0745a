//! Incremental deletes of many keys: a range, several ranges in one transaction, or a lease's keys.
//!
//! The request takes its revision and reserves a sub revision for each key at once. From then on
//! the store shows the keys as deleted. Their tombstones, rows and events follow
//! step by step. Meanwhile other requests can write, and start further deletes.
//!
//! The keys that wait for their tombstones are kept in *parts*, each with consecutive reserved sub
//! revisions. A part is either a *span*, which stands for the live keys of a range, or a *list* of
//! a lease's keys. A key is *taken early* if it gets its tombstone out of turn, so that a put of
//! that key need not wait for the steps.
//!
//! Owns:       the keys that still lack their tombstones.
//! Uses:       `store`, `writer`.
//! Invariants: together, the steps return the same rows and events as a single-step delete.
//!             Until the last step, the caller must not commit, read or compact rows at or after the
//!             delete's revision, or put a key for which [`Store::is_being_deleted`] is true.
//! Source:     docs/decisions/0051-large-deletes-in-steps.md.

mod parts;

use std::collections::BTreeSet;
use std::ops::Bound;

use bytes::Bytes;
use types::{KeyRange, RevKey, Revision};

use crate::key_entry::KeyEntry;
use crate::latest::Latest;
use crate::store::Store;
use crate::tree::Wanted;
use crate::txn::Outcome;
use crate::writer::Writer;
pub(crate) use parts::Deletions;
use parts::{Keys, List, Part, Span};

/// What the rest of the store needs to show the keys as deleted.
impl Store {
    /// The latest pair of an entry, unless the key is deleted.
    #[inline]
    pub(crate) fn live<'a>(&self, entry: &'a KeyEntry) -> Option<&'a Latest> {
        let latest = entry.latest()?;
        if self.pending_tombstone(entry).is_some() { None } else { Some(latest) }
    }

    /// If a delete covers this key but has not written its tombstone yet, returns the revision of
    /// the next tombstone of the part that has the key. The main revision is that of the delete;
    /// the key's own sub revision may be higher.
    #[inline]
    pub(crate) fn pending_tombstone(&self, entry: &KeyEntry) -> Option<RevKey> {
        // A span's range can include keys that were deleted earlier. They get no second tombstone.
        if self.unfinished_delete().is_none() || entry.latest().is_none() {
            return None;
        }
        self.deletions.covering(entry.key())
    }

    /// If `key` lies in a span whose delete comes before the revision `end`, returns the last entry
    /// of the span that lacks its tombstone. A read that sees the delete finds no live key in the
    /// span, so it can skip to that entry.
    pub(crate) fn end_of_pending(&self, key: &[u8], end: RevKey) -> Option<&KeyEntry> {
        let (_, span) = self.deletions.span_around(key).filter(|(part, _)| part.next < end)?;
        self.index.nth_live(self.index.rank(span.end.as_deref()).checked_sub(1)?)
    }

    /// The number of live keys in `from..until`.
    #[must_use]
    pub fn count_between(&self, from: &[u8], until: Option<&[u8]>) -> usize {
        self.count_without_deletes(from, until, Revision::MAX)
    }

    /// The number of keys in `from..until` that have no tombstone, minus the keys that are covered
    /// by unfinished deletes at or before the revision `through`.
    pub(crate) fn count_without_deletes(
        &self,
        from: &[u8],
        until: Option<&[u8]>,
        through: Revision,
    ) -> usize {
        let all = self.index.count(from, until);
        if all == 0 || self.unfinished_delete().is_none() {
            return all;
        }

        // The index still counts the keys that wait for their tombstones, so they are subtracted.
        let spans =
            self.deletions.overlapping(from, until).filter(|(part, _)| part.next.main <= through);
        let in_spans = spans.map(|(part, span)| match span.clip(from, until) {
            // The whole span is in the range, and its part knows the count without a search.
            clipped if clipped == (&span.start[..], span.end.as_deref()) => part.count,
            (from, until) => self.count_unlisted(from, until),
        });
        all.saturating_sub(in_spans.sum::<usize>() + self.deletions.listed(from, until, through))
    }

    /// The number of keys in `from..until` that have no tombstone and are in no list.
    fn count_unlisted(&self, from: &[u8], until: Option<&[u8]>) -> usize {
        let listed = self.deletions.listed(from, until, Revision::MAX);
        self.index.count(from, until).saturating_sub(listed)
    }

    /// Returns the first `keys_max` live keys of a range.
    pub(crate) fn live_keys(&self, range: &KeyRange, keys_max: usize) -> Vec<Bytes> {
        let is_live = |entry: &&KeyEntry| self.live(entry).is_some();

        if self.unfinished_delete().is_none() {
            let entries = self.entries(range, None, Wanted::LIVE);
            return entries.filter(is_live).take(keys_max).map(copy_key).collect();
        }

        // The spans of unfinished deletes may have millions of keys, none of which is live. Only
        // the gaps between the spans are searched.
        let gaps = self.deletions.gaps(range);
        let entries = gaps.iter().flat_map(|gap| self.entries_in(gap));
        entries.filter(is_live).take(keys_max).map(copy_key).collect()
    }

    fn entries_in<'a>(&'a self, span: &'a Span) -> impl Iterator<Item = &'a KeyEntry> {
        let end = span.end.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        self.index.range(Bound::Included(&span.start), end, Wanted::LIVE)
    }

    /// Marks the live keys of a range as deleted, and returns their number. Later steps write their
    /// tombstones; `first` is the revision of the first tombstone.
    pub(crate) fn defer_range(&mut self, range: &KeyRange, first: RevKey) -> usize {
        // A key that an earlier delete covers belongs to that delete. So each gap between the
        // existing spans becomes a part, and the keys in lists are not counted.
        let mut total = 0;
        for gap in self.deletions.gaps(range) {
            let count = self.count_unlisted(&gap.start, gap.end.as_deref());
            let next = skip(first, total);
            self.deletions.insert(Part { keys: Keys::Span(gap), next, count });
            total += count;
        }
        total
    }

    /// Like [`Store::defer_range`], for the keys of a lease, which must be live. `next` is the
    /// revision of the first tombstone.
    pub(crate) fn defer_keys(&mut self, keys: BTreeSet<Bytes>, next: RevKey) {
        let count = keys.len();
        let keys = Keys::List(List::new(keys));
        self.deletions.insert(Part { keys, next, count });
    }
}

/// Methods for the caller that drives the steps.
impl Store {
    /// The revision of the oldest request that needs more calls of [`Store::delete_step`], if any.
    #[inline]
    #[must_use]
    pub fn unfinished_delete(&self) -> Option<Revision> {
        self.deletions.first().map(|first| first.main)
    }

    /// Whether the request that created `revision` needs more steps.
    #[must_use]
    pub fn is_unfinished(&self, revision: Revision) -> bool {
        self.deletions.of(revision).next().is_some()
    }

    /// The number of tombstones that the request which created `revision` has yet to write.
    #[must_use]
    pub fn keys_left(&self, revision: Revision) -> usize {
        self.deletions.of(revision).map(|part| part.count).sum()
    }

    /// Whether an unfinished delete covers this key and has not reached it.
    #[must_use]
    pub fn is_being_deleted(&self, key: &[u8]) -> bool {
        self.deletions.covering(key).is_some()
    }

    /// Whether the delete at `revision` still has to write a tombstone in `from..until`.
    #[must_use]
    pub fn is_deleting_between(
        &self,
        revision: Revision,
        from: &[u8],
        until: Option<&[u8]>,
    ) -> bool {
        // The two counts differ only by the keys that this delete covers.
        let count = |through| self.count_without_deletes(from, until, through);
        count(revision) < count(revision - 1)
    }

    /// The ranges that the delete at `revision` has not reached.
    pub fn ranges_being_deleted(&self, revision: Revision) -> impl Iterator<Item = KeyRange> {
        let spans = self.deletions.of(revision).filter_map(Part::span).cloned();
        spans.map(|Span { start, end }| match end {
            Some(end) => KeyRange::Interval(start, end),
            None => KeyRange::From(start),
        })
    }

    /// Writes the next tombstones of the oldest unfinished delete, visiting at most
    /// [`Limits::keys_at_once`](crate::Limits) keys. With a `key`, writes only the tombstone of
    /// that key instead, so that the key can be put again.
    ///
    /// Returns `None` if no delete is unfinished, or if none covers `key`. The `reply` of the
    /// outcome is the revision of the step's first row and event.
    pub fn delete_step(&mut self, key: Option<&Bytes>) -> Option<Outcome<RevKey>> {
        let id = match key {
            Some(key) => self.deletions.covering(key),
            None => self.deletions.first(),
        };
        let part = self.deletions.remove(id?)?;
        let (first, keys) = match key {
            Some(key) => self.take_key(part, key),
            None => self.take_first(part),
        };

        let mut writer = Writer::continuing(self, first);
        for key in &keys {
            writer.delete(key);
        }
        Some(writer.commit(first))
    }

    /// Returns the first keys of the oldest part, with the revision of the first key's tombstone.
    /// The rest of the part stays pending.
    fn take_first(&mut self, mut part: Part) -> (RevKey, Vec<Bytes>) {
        let keys_max = self.limits.keys_at_once.max(1);
        let (skipped, keys) = match &mut part.keys {
            Keys::List(list) => list.take_first(keys_max),
            Keys::Span(span) => {
                // Entries that already have tombstones count towards the limit too, because
                // visiting them also takes time.
                let entries: Vec<_> = self.entries_in(span).take(keys_max).collect();
                let last = entries.last().expect("a part has a live key");
                let rest = KeyRange::successor(last.key());

                let live = entries.into_iter().filter(|entry| entry.latest().is_some());
                let keys = live.map(copy_key).collect();
                span.start = rest;
                // A span has no keys to skip, because taking a key early splits the span.
                (0, keys)
            }
        };

        // The skipped keys were taken early, and their tombstones have used their sub revisions.
        let first = skip(part.next, skipped);
        let next = skip(first, keys.len());
        let count = part.count - keys.len();
        self.deletions.insert(Part { next, count, ..part });
        (first, keys)
    }

    /// Like [`Store::take_first`], for one key that the part covers. The key need not exist.
    fn take_key(&mut self, part: Part, key: &Bytes) -> (RevKey, Vec<Bytes>) {
        // `key` may share the buffer of its request, and storing it would keep that buffer in
        // memory.
        let key = Bytes::copy_from_slice(key);
        let Part { keys, next, count } = part;

        // The tombstone must get the same sub revision as in a single-step delete, which follows
        // from the number of keys before it.
        let before = match keys {
            Keys::List(mut list) => {
                let before = list.take_key(key.clone());
                self.deletions.insert(Part { keys: Keys::List(list), next, count: count - 1 });
                before
            }
            Keys::Span(Span { start, end }) => {
                let before = self.count_unlisted(&start, Some(&key));
                let exists = self.index.get(&key).and_then(KeyEntry::latest).is_some();
                let passed = before + usize::from(exists);

                // The span is split around the key, so that later steps do not delete a new pair
                // of that key.
                let keys = Keys::Span(Span { start, end: Some(key.clone()) });
                self.deletions.insert(Part { keys, next, count: before });

                let keys = Keys::Span(Span { start: KeyRange::successor(&key), end });
                let next = skip(next, passed);
                let count = count - passed;
                self.deletions.insert(Part { keys, next, count });
                before
            }
        };

        (skip(next, before), vec![key])
    }
}

fn copy_key(entry: &KeyEntry) -> Bytes {
    Bytes::copy_from_slice(entry.key())
}

/// Returns the revision that comes `changes` after `revision` in the same request.
fn skip(revision: RevKey, changes: usize) -> RevKey {
    RevKey::new(revision.main, revision.sub.saturating_add_unsigned(changes as u64))
}
