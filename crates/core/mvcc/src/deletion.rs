//! Incremental deletes of many keys: a range, several ranges in one transaction, or a lease's keys.
//!
//! Writing a million tombstones at once would block all other writes for seconds. So a large delete
//! at first only takes its revision and reserves a sub revision for each key. From then on the
//! store shows the keys as deleted. Their tombstones, rows and events follow step by step, and
//! until the last step the delete is *unfinished*. Meanwhile other requests can write, and start
//! further deletes.
//!
//! The keys that wait for their tombstones are kept in *parts*, each with consecutive reserved sub
//! revisions. A part is either a *span*, which stands for the live keys of a range, or a *list* of
//! a lease's keys.
//!
//! A client may put a key again before the steps have reached that key. The key then gets its
//! tombstone at once, ahead of the keys before it, so that the put need not wait. This is called
//! *taking the key early*.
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

use crate::deleted_key::DeletedKey;
use crate::key_entry::KeyEntry;
use crate::latest::Latest;
use crate::limits::{weight, within_weight};
use crate::store::Store;
use crate::tree::Wanted;
use crate::txn::Outcome;
use crate::writer::Writer;
pub(crate) use parts::Deletions;
use parts::{Keys, List, Part, Span};

/// A large delete writes its tombstones in later steps, but its keys must look deleted at once.
/// These methods register the keys of such a delete, and hide them from reads.
impl Store {
    /// The latest pair of an entry, or `None` if the key is deleted. A key also counts as deleted
    /// while it waits for its tombstone from a large delete.
    #[inline]
    pub(crate) fn live<'a>(&self, entry: &'a KeyEntry) -> Option<&'a Latest> {
        let latest = entry.latest()?;
        if self.pending_tombstone(entry).is_some() { None } else { Some(latest) }
    }

    /// If a large delete has removed this key but has not written its tombstone yet, returns
    /// roughly the revision that the tombstone will get.
    ///
    /// The main revision is exact. The sub revision is the first unwritten one of the [`Part`] (the
    /// group of waiting keys) that contains the key, so the key's own sub revision may be higher.
    #[inline]
    pub(crate) fn pending_tombstone(&self, entry: &KeyEntry) -> Option<RevKey> {
        // The range of a large delete can include keys that already have a tombstone from an
        // earlier delete. Those keys get no second tombstone.
        if self.unfinished_delete().is_none() || entry.latest().is_none() {
            return None;
        }
        self.deletions.covering(entry.key())
    }

    /// Lets a read skip the keys that a large range delete has removed, but whose tombstones are
    /// not written yet. The read sees all changes before the revision `end`.
    ///
    /// If `key` lies in a [`Span`] of those keys, and the read sees the delete, returns the last
    /// entry of the span that still lacks its tombstone. The read can continue after that entry.
    pub(crate) fn end_of_pending(&self, key: &[u8], end: RevKey) -> Option<&KeyEntry> {
        let (_, span) = self.deletions.span_around(key).filter(|(part, _)| part.next < end)?;
        // A span always has a key without a tombstone, so the rank of its end is at least 1.
        self.index.nth_live(self.index.rank(span.end.as_deref()).checked_sub(1)?)
    }

    /// The number of live keys in `from..until`.
    #[must_use]
    pub fn count_between(&self, from: &[u8], until: Option<&[u8]>) -> usize {
        self.count_without_deletes(from, until, Revision::MAX)
    }

    /// Counts the keys in `from..until` that have no tombstone. Keys that wait for their tombstone
    /// from a large delete are left out too, if that delete's revision is at most `through`.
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
            // The span lies entirely in `from..until`, so its stored count can be used without a
            // search of the index.
            clipped if clipped == (&span.start[..], span.end.as_deref()) => part.count,
            (from, until) => self.count_unlisted(from, until),
        });
        all.saturating_sub(in_spans.sum::<usize>() + self.deletions.listed(from, until, through))
    }

    /// Counts the keys in `from..until` that have no tombstone, except those that wait for one in
    /// the [`List`] of a revoked or expired lease.
    fn count_unlisted(&self, from: &[u8], until: Option<&[u8]>) -> usize {
        let listed = self.deletions.listed(from, until, Revision::MAX);
        self.index.count(from, until).saturating_sub(listed)
    }

    /// Returns the live keys of a range, or `None` if their [`weight`] is above `weight_max`.
    pub(crate) fn live_keys(&self, range: &KeyRange, weight_max: usize) -> Option<Vec<Bytes>> {
        let is_live = |entry: &&KeyEntry| self.live(entry).is_some();
        let mut left = weight_max;
        let take = |entry: &KeyEntry| {
            left = left.checked_sub(weight(entry.key()))?;
            Some(copy_key(entry))
        };

        if self.unfinished_delete().is_none() {
            return self.entries(range, None, Wanted::LIVE).filter(is_live).map(take).collect();
        }

        // The ranges of unfinished deletes may have millions of keys that are still in the index
        // but count as deleted. To avoid visiting them, only the gaps between those ranges are
        // searched.
        let gaps = self.deletions.gaps(range);
        gaps.iter().flat_map(|gap| self.entries_in(gap)).filter(is_live).map(take).collect()
    }

    fn entries_in<'a>(&'a self, span: &'a Span) -> impl Iterator<Item = &'a KeyEntry> {
        let end = span.end.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        self.index.range(Bound::Included(&span.start), end, Wanted::LIVE)
    }

    /// Marks the live keys of a range as deleted, and returns their number. Later steps write their
    /// tombstones; `first` is the revision of the first tombstone.
    pub(crate) fn defer_range(&mut self, range: &KeyRange, first: RevKey) -> usize {
        // An earlier unfinished delete may have removed some keys of this range already, and will
        // write their tombstones itself. So this delete takes only the gaps between the earlier
        // deletes' ranges, each gap as one `Part`. It does not count the keys in those gaps that
        // an unfinished lease revocation has removed.
        let mut total = 0;
        for gap in self.deletions.gaps(range) {
            let count = self.count_unlisted(&gap.start, gap.end.as_deref());
            let next = skip(first, total);
            self.deletions.insert(Part { keys: Keys::Span(gap), next, count });
            total += count;
        }
        total
    }

    /// Like [`Store::defer_range`], for the keys of a lease. All of `keys` must be live. `next` is
    /// the revision of the first tombstone.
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

    /// Whether `key` is in the range or the lease of a large delete whose steps have not reached
    /// the key yet. Before putting the key, the caller must pass it to [`Store::delete_step`] until
    /// that returns `None`. One call may not be enough, because the key can be both among the keys
    /// of a lease and in the range of a later delete.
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
        // The first count leaves out the waiting keys of all deletes up to `revision`, the second
        // only those of earlier deletes. The difference is the waiting keys of this delete.
        let count = |through| self.count_without_deletes(from, until, through);
        count(revision) < count(revision - 1)
    }

    /// The key ranges in which the large delete at `revision` has yet to write tombstones. The keys
    /// of a lease are not stored as ranges, and are not returned.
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

    /// The index's record of a key that has a tombstone as its last change.
    #[must_use]
    pub fn deleted_key(&self, key: &[u8]) -> Option<DeletedKey> {
        self.index.get(key)?.deleted_key().cloned()
    }

    /// Takes the keys for the next step from the front of `part`, and returns them with the
    /// revision of the first key's tombstone. The caller has removed `part` from `self.deletions`;
    /// the remaining keys are inserted there again.
    fn take_first(&mut self, mut part: Part) -> (RevKey, Vec<Bytes>) {
        let mut fits = within_weight(self.limits.keys_at_once);
        let (skipped, keys) = match &mut part.keys {
            Keys::List(list) => list.take_first(fits),
            Keys::Span(span) => {
                // Entries that already have tombstones count towards the limit too, because
                // visiting them also takes time. No key of the span still waits in a lease's
                // list: that list would belong to an earlier delete, whose steps come first.
                let entries: Vec<_> =
                    self.entries_in(span).take_while(|entry| fits(entry.key())).collect();
                let last = entries.last().expect("a part has a live key");
                let rest = KeyRange::successor(last.key());

                let live = entries.into_iter().filter(|entry| entry.latest().is_some());
                let keys = live.map(copy_key).collect();
                span.start = rest;
                // No sub revisions are skipped. Unlike a list, a span contains no key that got its
                // tombstone ahead of the steps, because `take_key` cuts that key out of the span.
                (0, keys)
            }
        };

        // A list may have begun with `skipped` keys that got their tombstones ahead of the steps
        // (see `take_key`). Their sub revisions are used up, so this step starts after them.
        let first = skip(part.next, skipped);
        let next = skip(first, keys.len());
        let count = part.count - keys.len();
        self.deletions.insert(Part { next, count, ..part });
        (first, keys)
    }

    /// Takes only `key` out of `part`, ahead of the keys before it, so that the key can be put
    /// again. The result is like that of [`Store::take_first`]. If the part is a range, `key` need
    /// not exist in the index.
    fn take_key(&mut self, part: Part, key: &Bytes) -> (RevKey, Vec<Bytes>) {
        // `key` may share the buffer of its request, and storing it would keep that buffer in
        // memory.
        let key = Bytes::copy_from_slice(key);
        let Part { keys, next, count } = part;

        // The tombstone must get the same sub revision as in a single-step delete. That sub
        // revision follows from the number of keys before `key`.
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

                // The key is about to be put again. If it stayed in the span, a later step would
                // delete the new value. So the span is split into the keys before and after it.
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

/// Returns the revision that comes `changes` sub revisions after `revision` in the same request.
fn skip(revision: RevKey, changes: usize) -> RevKey {
    RevKey::new(revision.main, revision.sub.saturating_add_unsigned(changes as u64))
}
