//! A delete of many keys that is carried out in steps.
//!
//! The delete takes its revision at once, and readers see all its keys as deleted from then on. Its
//! tombstones, rows and events follow step by step. Meanwhile other keys can be written.
//!
//! Owns:       the keys that still lack their tombstones.
//! Uses:       `store`, `writer`.
//! Never:      has more than one such delete at a time.
//! Invariants: the steps together return the rows and events of a delete in one go. The caller
//!             applies nothing that touches the remaining keys, and neither commits nor reads rows
//!             from the revision of the delete on before the last step.
//! Source:     docs/decisions/0051-large-deletes-in-steps.md.

use std::ops::Bound;

use bytes::Bytes;
use proto::etcdserverpb::DeleteRangeRequest;
use types::{KeyRange, RevKey};

use crate::store::Store;
use crate::txn::{DeleteReply, Outcome};
use crate::writer::Writer;

/// A delete that has not written all its tombstones.
#[derive(Clone, Debug)]
pub(crate) struct Deletion {
    pub(crate) rest: KeyRange,
    /// The revision of the next tombstone.
    pub(crate) next: RevKey,
}

impl Store {
    /// The revision of the delete that needs more calls of [`Store::delete_step`], if any.
    #[inline]
    #[must_use]
    pub fn unfinished_delete(&self) -> Option<i64> {
        self.deletion.as_ref().map(|deletion| deletion.next.main)
    }

    /// Whether a key is among those that an unfinished delete has not reached.
    #[inline]
    #[must_use]
    pub fn is_being_deleted(&self, key: &[u8]) -> bool {
        self.deletion.as_ref().is_some_and(|deletion| deletion.rest.contains(key))
    }

    /// Like [`Store::is_being_deleted`], for any key in the range of a request.
    #[must_use]
    pub fn overlaps_delete(&self, key: &Bytes, range_end: &Bytes) -> bool {
        let range = KeyRange::from_request(key.clone(), range_end.clone());
        self.deletion.as_ref().is_some_and(|Deletion { rest, .. }| {
            rest.contains(range.start()) || range.contains(rest.start())
        })
    }

    /// The number of keys that a request deletes, if it is carried out in steps.
    #[must_use]
    pub fn deletes_in_steps(&self, request: &DeleteRangeRequest) -> Option<usize> {
        let keys_max = self.limits.delete_at_once_keys;
        let can_be_large = !request.range_end.is_empty() || keys_max == 0;
        (can_be_large && !request.prev_kv)
            .then(|| self.count_live(&range_of(request)))
            .filter(|keys| *keys > keys_max)
    }

    pub(crate) fn begin_deletion(
        &mut self,
        request: &DeleteRangeRequest,
        keys: usize,
    ) -> DeleteReply {
        self.current_revision += 1;
        let revision = self.current_revision;
        self.deletion = Some(Deletion { rest: range_of(request), next: RevKey::new(revision, 0) });
        let deleted = i64::try_from(keys).unwrap_or(i64::MAX);
        DeleteReply { deleted, prev_kvs: Vec::new(), revision }
    }

    /// Writes the next tombstones of the unfinished delete, after visiting at most as many keys as
    /// are deleted at once.
    pub fn delete_step(&mut self) -> Outcome<()> {
        let Some(Deletion { rest, next }) = self.deletion.take() else { return Outcome::of(()) };
        let mut entries = self.entries(&rest, None);
        let visited = entries.by_ref().take(self.limits.delete_at_once_keys.max(1));
        let live = visited.filter(|entry| entry.latest().is_some());
        let keys: Vec<Bytes> = live.map(|entry| Bytes::copy_from_slice(entry.key())).collect();
        let start = entries.next().map(|entry| Bytes::copy_from_slice(entry.key()));
        drop(entries);
        let mut writer = Writer::continuing(self, next);
        keys.iter().for_each(|key| drop(writer.delete(key)));
        let next = writer.next_revision();
        let outcome = writer.commit(());
        self.deletion = match (start, rest) {
            (Some(start), KeyRange::Interval(_, end)) => Some(KeyRange::Interval(start, end)),
            (Some(start), KeyRange::From(_)) => Some(KeyRange::From(start)),
            (None, _) | (_, KeyRange::One(_)) => None,
        }
        .map(|rest| Deletion { rest, next });
        outcome
    }

    /// The number of keys from `from` to before `until` that have a value now.
    #[must_use]
    pub fn count_between(&self, from: &[u8], until: Option<&[u8]>) -> usize {
        let count = |from: &[u8], until: Option<&[u8]>| {
            let until = until.map_or(Bound::Unbounded, Bound::Excluded);
            self.index.count(Bound::Included(from), until).live
        };
        let doomed = match self.deletion.as_ref().map(|deletion| &deletion.rest) {
            None => 0,
            Some(KeyRange::One(key)) => {
                usize::from(from <= &key[..] && until.is_none_or(|until| &key[..] < until))
            }
            Some(KeyRange::From(start)) => count(from.max(start), until),
            Some(KeyRange::Interval(start, end)) => {
                count(from.max(start), Some(until.map_or(end, |until| until.min(end))))
            }
        };
        count(from, until) - doomed
    }
}

fn range_of(request: &DeleteRangeRequest) -> KeyRange {
    KeyRange::from_request(request.key.clone(), request.range_end.clone())
}
