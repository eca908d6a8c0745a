//! Lists the changes of a range of keys with their authors.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use bytes::Bytes;
use mvcc::kv::KvView;
use mvcc::{History, HistoryError, Store};
use proto::etch::{Change, ChangesRequest, ChangesResponse, Place};
use proto::stamp::Stamp;
use types::{KeyRange, RevKey, Revision};

use crate::authorship::Authorship;
use crate::block::Series;
use crate::reader::{Reader, Rows};

/// Limit for the changes in one response.
pub const CHANGES_MAX: usize = 1_000;
/// Limit for the keys in one response, in bytes.
const KEYS_MAX_BYTES: usize = 2 << 20;
/// Values are truncated to this many bytes.
pub const VALUE_MAX_BYTES: usize = 256;
/// Maximum number of keys that one call of [`Selection::step`] examines.
const STEP_KEYS: usize = 2_048;
/// A [`Selection`] scans the keys in several passes, each for an older window of revisions. Each
/// window is this many times as large as the previous window.
const PASS_GROWTH: i64 = 8;
/// Once a [`Selection`] has taken this many steps, its next pass over the keys covers all remaining
/// revisions. Otherwise a request with few matches could scan all keys of a frequently written
/// range many times, once for each window of revisions.
const SHORT_STEPS_MAX: usize = 64;

/// Finds the newest v3 changes that match a request. It works in steps, and the store may change
/// between them.
///
/// The key index is ordered by key and not by revision, but it can skip keys that have not changed
/// since a given revision. So the selection makes several passes over the keys until it has enough
/// changes: first for roughly the newest 8 revisions, then for roughly 64 before those, and so on.
pub struct Selection {
    range: KeyRange,
    /// The last key that the current pass has examined; the next step continues after this key.
    /// `None` at the start of a pass.
    reached: Option<Vec<u8>>,
    after: Revision,
    /// The exclusive upper bound of the changes that the current pass looks for. The exclusive
    /// lower bound is `pass_revisions` revisions earlier, or `after` if that is higher.
    before: RevKey,
    pass_revisions: i64,
    steps: usize,
    limit: usize,
    /// The newest matching changes found so far: the revision, the key, and whether the change is a
    /// delete. The oldest is on top of the heap, so that it is dropped first.
    newest: BinaryHeap<Reverse<(RevKey, Bytes, bool)>>,
    key_bytes: usize,
    /// The newest change that was dropped from `newest` because the response would be too large.
    dropped: Option<RevKey>,
    compacted: Revision,
}

impl Selection {
    /// Begins a selection of the changes up to the revision `current`.
    #[must_use]
    pub fn new(request: &ChangesRequest, current: Revision) -> Self {
        let key = request.key.clone();
        // The end of a prefix is found by incrementing its last byte that is below 0xff, so `ab`
        // ends at `ac`. If the prefix has no such byte, the range has no upper bound.
        let range = match key.iter().rposition(|byte| *byte != 0xff) {
            _ if !request.is_prefix => KeyRange::One(key),
            Some(last) => {
                let end = [&key[..last], &[key[last] + 1]].concat();
                KeyRange::Interval(key, end.into())
            }
            None => KeyRange::From(key),
        };

        let end = RevKey::new(current + 1, 0);
        let before = request.before.map(|place| RevKey::new(Revision(place.revision), place.sub));
        // A request without a positive limit gets the maximum.
        let limit = usize::try_from(request.limit).ok().filter(|limit| *limit > 0);

        Self {
            range,
            reached: None,
            after: Revision(request.after.max(0)),
            before: before.map_or(end, |before| before.min(end)),
            pass_revisions: PASS_GROWTH,
            steps: 0,
            limit: limit.map_or(CHANGES_MAX, |limit| limit.min(CHANGES_MAX)),
            newest: BinaryHeap::new(),
            key_bytes: 0,
            dropped: None,
            compacted: Revision::ZERO,
        }
    }

    /// Examines a limited number of further keys, and skips those for which `may_read` returns
    /// false. Returns whether the caller must call `step` again before [`Selection::finish`].
    pub fn step(&mut self, store: &Store, may_read: &dyn Fn(&[u8]) -> bool) -> bool {
        // The store reports -1 if it was never compacted. The response says 0 in that case.
        self.compacted = store.compacted_revision().max(Revision::ZERO);

        let range = self.range.clone();
        let reached = self.reached.take();
        let before = self.before;
        let since = Revision(before.main.0.saturating_sub(self.pass_revisions)).max(self.after);

        // Once a change was dropped because the response is full, no older change can be part of
        // the response. When the closure returns `false`, `visit_changes` skips the remaining,
        // older changes of the same key.
        let mut add = |key: &[u8], at: RevKey, is_delete| {
            let is_newer_than_dropped = Some(at) > self.dropped;
            is_newer_than_dropped && may_read(key) && self.add(at, key, is_delete)
        };
        self.reached =
            store.visit_changes(&range, (reached.as_deref(), STEP_KEYS), (since, before), &mut add);
        self.steps += 1;

        let has_more_keys = self.reached.is_some();
        has_more_keys || self.begin_pass(since)
    }

    /// Begins another pass over the keys, for the next older window of revisions, which ends with
    /// the revision `through`. Returns `false` if no further pass is needed.
    fn begin_pass(&mut self, through: Revision) -> bool {
        // A dropped change means that the response is full, and further passes would find only
        // older changes.
        if self.dropped.is_some() || through == self.after {
            return false;
        }

        let growth = if self.steps < SHORT_STEPS_MAX { PASS_GROWTH } else { i64::MAX };
        self.pass_revisions = self.pass_revisions.saturating_mul(growth);
        self.before = RevKey::new(through + 1, 0);
        true
    }

    /// Adds a change, and drops the oldest changes that exceed the limits. Returns whether there
    /// was room for the added change.
    fn add(&mut self, at: RevKey, key: &[u8], is_delete: bool) -> bool {
        self.key_bytes += key.len();
        self.newest.push(Reverse((at, Bytes::copy_from_slice(key), is_delete)));

        while self.newest.len() > self.changes_max()
            && let Some(Reverse((oldest, key, _))) = self.newest.pop()
        {
            self.key_bytes -= key.len();
            self.dropped = Some(oldest);
        }

        Some(at) > self.dropped
    }

    /// Returns how many changes may be kept. One change is kept even if its key alone is too large,
    /// so that a client that reads page by page makes progress.
    fn changes_max(&self) -> usize {
        if self.key_bytes > KEYS_MAX_BYTES { 1 } else { self.limit }
    }

    /// Builds the response: reads the value, the time and the author of each selected change.
    ///
    /// # Errors
    /// The database cannot be read, or has a malformed row.
    pub fn finish(
        self,
        values: &dyn History,
        rows: &dyn Rows,
    ) -> Result<ChangesResponse, HistoryError> {
        let mut stamps = Reader::new(rows, Series::V3);
        let mut changes = Vec::new();
        let oldest = self.newest.peek().map(|Reverse((at, ..))| *at);

        for Reverse((at, key, is_delete)) in self.newest.into_sorted_vec() {
            // A delete has no value to read. Its empty row parses as a pair with default fields.
            let row = if is_delete { Some(Bytes::new()) } else { values.value(at)? };
            // A compaction may have removed the change after the change was selected.
            let Some(row) = row else { continue };
            let corrupt = |_| HistoryError(format!("malformed row at revision {}", at.main.0));
            let pair = KvView::parse(&row).map_err(corrupt)?;

            let is_created = pair.version == 1;
            let value = (!is_delete).then_some((pair.value, is_created));
            let number = at.main.0.cast_unsigned();
            changes.push(change(key, number, value, stamps.stamp(number)?));
        }

        // If changes were dropped to limit the response, the client needs another page. `next`
        // tells it to request the changes before the oldest selected change.
        let next = if self.dropped.is_some() { oldest } else { None };
        let next = next.map(|at| Place { revision: at.main.0, sub: at.sub });
        Ok(ChangesResponse { changes, next, compacted_revision: self.compacted.0 })
    }
}

/// Describes a change. For a put, `value` holds the new value and whether the key was created; for
/// a delete, it is `None`.
#[must_use]
pub fn change(
    key: Bytes,
    revision: u64,
    value: Option<(&[u8], bool)>,
    stamp: Option<Stamp<'_>>,
) -> Change {
    let (action, value) = match value {
        None => ("delete", &[][..]),
        Some((value, true)) => ("create", value),
        Some((value, false)) => ("update", value),
    };

    let Authorship { unix_ms, cause, user, certificate, address } = stamp.into();
    Change {
        key,
        revision: revision.cast_signed(),
        action: action.to_owned(),
        value: Bytes::copy_from_slice(&value[..value.len().min(VALUE_MAX_BYTES)]),
        value_size: i64::try_from(value.len()).unwrap_or(i64::MAX),
        unix_ms,
        cause,
        user,
        certificate,
        address,
    }
}

#[cfg(test)]
mod tests {
    use mvcc::NoHistory;
    use proto::etcdserverpb::PutRequest;

    use super::*;

    const KEYS: i64 = 20_000;

    /// Returns the key that the test puts at this revision. Keys repeat every [`KEYS`] revisions.
    fn key_at(revision: i64) -> Bytes {
        format!("{:05}", revision * 7_919 % KEYS).into()
    }

    fn store() -> Store {
        let mut store = Store::new();
        for key in (2..KEYS + 100).map(key_at) {
            let put = PutRequest { key, ..Default::default() };
            let _outcome = store.put(&put, &|_| true, &NoHistory).unwrap().unwrap();
        }
        store
    }

    fn select(store: &Store, request: ChangesRequest) -> Selection {
        let request = ChangesRequest { is_prefix: true, ..request };
        let mut selection = Selection::new(&request, store.current_revision());
        while selection.step(store, &|_| true) {}
        selection
    }

    #[test]
    fn the_newest_changes_are_found_without_reading_all_keys() {
        assert_eq!(select(&store(), ChangesRequest { limit: 5, ..Default::default() }).steps, 1);
    }

    #[test]
    fn passes_neither_miss_nor_repeat_a_change() {
        let (store, bounds) = (store(), [i64::MIN, 0, 9, 5_000, KEYS + 91, i64::MAX]);
        let spans = bounds.into_iter().flat_map(|after| bounds.map(|before| (after, before)));
        for (after, before) in spans {
            for (prefix, limit) in [("", 7), ("", 8), ("", 1_000), ("001", 100), ("x", 1)] {
                let mut expected = ((2..KEYS + 100).rev())
                    .filter(|at| after < *at && *at < before)
                    .filter(|at| key_at(*at).starts_with(prefix.as_bytes()));
                let (key, before) = (prefix.into(), Some(Place { revision: before, sub: 0 }));
                let request = ChangesRequest { key, after, before, limit, ..Default::default() };
                let Selection { newest, dropped, limit, .. } = select(&store, request.clone());
                let found = newest.into_sorted_vec().into_iter().map(|Reverse((at, ..))| at.main.0);
                assert!(found.eq(expected.by_ref().take(limit)), "{request:?}");
                assert_eq!(dropped.is_some(), expected.next().is_some(), "{request:?}");
            }
        }
    }
}
