//! An incremental delete of many keys: a range, several ranges in one transaction, or a lease's
//! keys.
//!
//! The request takes its revision and reserves a sub revision for each key at once. From then on
//! the store shows the keys as deleted. Their tombstones, rows, events and previous pairs follow
//! step by step. Meanwhile other keys can be written.
//!
//! Owns:       the keys that still lack their tombstones.
//! Uses:       `store`, `writer`; `History` for previous pairs that are not in memory.
//! Never:      runs two incremental deletes at a time; a second delete runs in a single step.
//! Invariants: together, the steps return the same rows, events and pairs as a single-step delete.
//!             Until the last step, the caller must not compact, commit, read rows at or after the
//!             delete's revision, or put a key for which [`Store::is_being_deleted`] is true.
//! Source:     docs/decisions/0051-large-deletes-in-steps.md.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Bound;

use bytes::Bytes;
use types::{KeyRange, RevKey, Revision, limits};

use crate::history::{History, HistoryError, Metered};
use crate::key_entry::KeyEntry;
use crate::kv::Pair;
use crate::latest::Latest;
use crate::store::Store;
use crate::txn::Outcome;
use crate::writer::Writer;

/// A request that has not written all its tombstones.
#[derive(Clone, Debug)]
pub(crate) struct Deletion {
    pub(crate) revision: Revision,
    /// The remaining operations, in request order. A key in two parts belongs to the first.
    parts: VecDeque<Part>,
    keys_left: usize,
    /// How many more bytes may be read from the database for the reply; see [`Metered`].
    read_bytes_left: Option<usize>,
}

/// What is left of one operation.
#[derive(Clone, Debug)]
pub(crate) struct Part {
    pub(crate) keys: Keys,
    /// The revision of the next tombstone.
    pub(crate) next: RevKey,
    /// The delete's position in its request, if the reply needs the deleted pairs; see
    /// [`DeleteStep::prev_kvs`].
    pub(crate) reply: Option<usize>,
}

#[derive(Clone, Debug)]
pub(crate) enum Keys {
    /// The live keys from a start key to an optional exclusive end.
    Range(Bytes, Option<Bytes>),
    Listed(BTreeSet<Bytes>),
}

/// What one step adds to the results of its request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteStep {
    /// The revision of the step's first row and event.
    pub first: RevKey,
    /// The number of keys that later steps delete.
    pub keys_left: usize,
    /// Which of the request's executed deletes this step belongs to (counted from zero), and the
    /// next previous pairs for that delete's reply.
    pub prev_kvs: Option<(usize, Vec<Pair>)>,
}

impl Keys {
    pub(crate) fn of(range: KeyRange) -> Self {
        match range {
            KeyRange::One(key) => Self::Range(key.clone(), Some([&key[..], &[0]].concat().into())),
            KeyRange::Interval(start, end) => Self::Range(start, Some(end)),
            KeyRange::From(start) => Self::Range(start, None),
        }
    }

    fn contains(&self, key: &[u8]) -> bool {
        match self {
            Self::Range(start, end) => start <= key && end.as_ref().is_none_or(|end| key < end),
            Self::Listed(keys) => keys.contains(key),
        }
    }

    /// Removes the first keys, examining at most `keys_max`. Also returns whether more remain.
    fn take(&mut self, store: &Store, keys_max: usize) -> (Vec<Bytes>, bool) {
        match self {
            Self::Range(start, end) => {
                let mut entries = store.index.range(Bound::Included(start), before(end.as_deref()));
                let copy = |entry: &KeyEntry| Bytes::copy_from_slice(entry.key());
                let live = entries.by_ref().take(keys_max).filter(|entry| entry.latest().is_some());
                let keys = live.map(copy).collect();
                (keys, entries.next().map(|next| *start = copy(next)).is_some())
            }
            Self::Listed(keys) => {
                let first = std::iter::from_fn(|| keys.pop_first()).take(keys_max).collect();
                (first, !keys.is_empty())
            }
        }
    }
}

/// What the rest of the store needs to show the keys as deleted.
impl Store {
    /// The latest pair of an entry, unless the key is deleted.
    #[inline]
    pub(crate) fn live<'a>(&self, entry: &'a KeyEntry) -> Option<&'a Latest> {
        entry.latest().filter(|_| self.pending_tombstone(entry).is_none())
    }

    /// The revision of the unfinished delete, if it covers this key but has not written its
    /// tombstone yet.
    #[inline]
    pub(crate) fn pending_tombstone(&self, entry: &KeyEntry) -> Option<Revision> {
        let revision = self.unfinished_delete()?;
        (entry.latest().is_some() && self.is_being_deleted(entry.key())).then_some(revision)
    }

    /// The number of live keys in `from..until`.
    #[must_use]
    pub fn count_between(&self, from: &[u8], until: Option<&[u8]>) -> usize {
        let count = |from: &[u8], until: Option<&[u8]>| {
            self.index.count(Bound::Included(from), before(until)).live
        };
        let all = count(from, until);
        let Some(deletion) = self.deletion.as_ref().filter(|_| all > 0) else { return all };
        let (mut deleted, mut ranges) = (0, Vec::new());
        for part in &deletion.parts {
            match &part.keys {
                Keys::Range(start, end) => ranges.push((&start[..], end.as_deref())),
                Keys::Listed(keys) => {
                    deleted +=
                        keys.range::<[u8], _>((Bound::Included(from), before(until))).count();
                }
            }
        }
        // The ranges may overlap, so each is counted from the end of those before it.
        ranges.sort_unstable();
        let mut counted_until = from;
        for (start, end) in ranges {
            deleted += count(start.max(counted_until), end.into_iter().chain(until).min());
            let Some(end) = end else { break };
            counted_until = counted_until.max(end);
        }
        all.saturating_sub(deleted)
    }

    /// Whether the request that creates `revision` may leave keys to later steps.
    pub(crate) fn can_defer(&self, revision: Revision) -> bool {
        self.unfinished_delete().is_none_or(|unfinished| unfinished == revision)
    }

    /// Leaves `count` keys to later steps.
    pub(crate) fn defer(&mut self, part: Part, count: usize) {
        let deletion = self.deletion.get_or_insert_with(|| Deletion {
            revision: part.next.main,
            parts: VecDeque::new(),
            keys_left: 0,
            read_bytes_left: Some(limits::REPLY_READ_BYTES_MAX),
        });
        deletion.parts.push_back(part);
        deletion.keys_left += count;
    }
}

/// Methods for the caller that drives the steps.
impl Store {
    /// The revision of the request that needs more calls of [`Store::delete_step`], if any.
    #[inline]
    #[must_use]
    pub fn unfinished_delete(&self) -> Option<Revision> {
        self.deletion.as_ref().map(|deletion| deletion.revision)
    }

    /// Whether an unfinished delete covers this key and has not reached it.
    #[must_use]
    pub fn is_being_deleted(&self, key: &[u8]) -> bool {
        self.parts().any(|part| part.keys.contains(key))
    }

    /// Whether an unfinished delete has yet to reach some key in `from..until`.
    #[must_use]
    pub fn is_deleting_between(&self, from: &[u8], until: Option<&[u8]>) -> bool {
        self.count_between(from, until)
            < self.index.count(Bound::Included(from), before(until)).live
    }

    /// The ranges that an unfinished delete has not reached.
    pub fn ranges_being_deleted(&self) -> impl Iterator<Item = KeyRange> {
        self.parts().filter_map(|part| match &part.keys {
            Keys::Range(start, Some(end)) => Some(KeyRange::Interval(start.clone(), end.clone())),
            Keys::Range(start, None) => Some(KeyRange::From(start.clone())),
            Keys::Listed(_) => None,
        })
    }

    /// Whether the reply to the unfinished delete still needs previous pairs from later steps.
    #[must_use]
    pub fn owes_prev_kvs(&self) -> bool {
        self.parts().any(|part| part.reply.is_some())
    }

    /// Writes the next tombstones of the unfinished delete, if there is one. Visits at most
    /// `delete_at_once_keys` keys.
    ///
    /// # Errors
    ///
    /// If the deleted values cannot be read.
    pub fn delete_step(
        &mut self,
        history: &dyn History,
    ) -> Result<Option<Outcome<DeleteStep>>, HistoryError> {
        let Some(mut deletion) = self.deletion.take() else { return Ok(None) };
        let Some(mut part) = deletion.parts.pop_front() else { return Ok(None) };
        let (keys, has_more) = part.keys.take(self, self.limits.delete_at_once_keys.max(1));
        let (first, mut writer) = (part.next, Writer::continuing(self, part.next));
        let pairs: Vec<Latest> = keys.iter().filter_map(|key| writer.delete(key)).collect();
        part.next = writer.next_revision();
        deletion.keys_left = deletion.keys_left.saturating_sub(pairs.len());
        let history = Metered::resume(history, deletion.read_bytes_left);
        let load = || pairs.iter().map(|it| it.load_locked(&history)).collect::<Result<_, _>>();
        let prev_kvs = part.reply.map(|reply| load().map(|pairs| (reply, pairs))).transpose()?;
        deletion.read_bytes_left = history.bytes_left();
        let outcome = writer.commit(DeleteStep { first, keys_left: deletion.keys_left, prev_kvs });
        if has_more {
            deletion.parts.push_front(part);
        }
        self.deletion = (!deletion.parts.is_empty()).then_some(deletion);
        Ok(Some(Outcome { is_reply_too_large: history.check().is_err(), ..outcome }))
    }

    fn parts(&self) -> impl Iterator<Item = &Part> {
        self.deletion.iter().flat_map(|deletion| &deletion.parts)
    }
}

fn before(end: Option<&[u8]>) -> Bound<&[u8]> {
    end.map_or(Bound::Unbounded, Bound::Excluded)
}
