//! Lists the changes of a range of keys with their authors.

mod page;
mod walk;

#[cfg(test)]
mod tests;

use bytes::Bytes;
use mvcc::kv::KvView;
use mvcc::{History, HistoryError, Store};
use proto::etch::{Change, ChangesRequest, ChangesResponse, Place};
use proto::stamp::Stamp;
use types::{KeyRange, RevKey, Revision};

use self::page::Page;
use self::walk::Walk;
use crate::authorship::Authorship;
use crate::block::Series;
use crate::reader::{Reader, Rows};

/// Limit for the changes in one response.
pub const CHANGES_MAX: usize = 1_000;
/// Values are truncated to this many bytes.
pub const VALUE_MAX_BYTES: usize = 256;
/// Maximum number of keys that one call of [`Selection::step`] examines.
const STEP_KEYS: usize = 2_048;
/// The first pass over the keys covers this many revisions, and each further pass at least this many
/// times as many as the previous pass.
const PASS_GROWTH: i64 = 8;

/// Finds the newest v3 changes that match a request. It works in steps, and the store may change
/// between them.
///
/// The key index is ordered by key and not by revision, but it can skip keys that have not changed
/// since a given revision. So the selection makes several passes over the keys until it has enough
/// changes: first for roughly the newest 8 revisions, then for roughly 64 before those, and so on.
///
/// For an older page of a large range, these passes examine most keys, again for each page. The
/// database has the changes in the order of their revisions, but those of all keys. Which way is
/// shorter is not known in advance, so both take turns, and the first to finish supplies the page.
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
    pass_steps: i64,
    page: Page,
    walk: Walk,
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
        let limit = limit.map_or(CHANGES_MAX, |limit| limit.min(CHANGES_MAX));
        let after = Revision(request.after.max(0));
        let before = before.map_or(end, |before| before.min(end));

        Self {
            range,
            reached: None,
            after,
            before,
            pass_revisions: PASS_GROWTH,
            pass_steps: 0,
            page: Page::new(limit),
            walk: Walk::new(after, before, Page::new(limit)),
            compacted: Revision::ZERO,
        }
    }

    /// Examines a limited number of further keys, and skips those for which `may_read` returns
    /// false. Returns whether the caller must call [`Selection::read_rows`] and `step` again before
    /// [`Selection::finish`].
    pub fn step(&mut self, store: &Store, may_read: &dyn Fn(&[u8]) -> bool) -> bool {
        // The store reports -1 if it was never compacted. The response says 0 in that case.
        self.compacted = store.compacted_revision().max(Revision::ZERO);

        let is_walk_complete = self.walk.check(store, may_read);
        if is_walk_complete {
            std::mem::swap(&mut self.page, &mut self.walk.page);
            return false;
        }

        let reached = self.reached.take();
        let since =
            Revision(self.before.main.0.saturating_sub(self.pass_revisions)).max(self.after);

        // When the closure returns `false`, `visit_changes` skips the remaining, older changes of
        // the same key.
        let mut add =
            |key: &[u8], at, is_delete| may_read(key) && self.page.add(at, key, is_delete);
        let keys = (reached.as_deref(), STEP_KEYS);
        self.reached = store.visit_changes(&self.range, keys, (since, self.before), &mut add);
        self.pass_steps += 1;

        let has_more_keys = self.reached.is_some();
        has_more_keys || self.begin_pass(since)
    }

    /// Whether [`Selection::read_rows`] would read anything. As long as each pass needs only one
    /// step, the index is fast enough.
    #[must_use]
    pub fn needs_rows(&self) -> bool {
        self.reached.is_some()
    }

    /// Gives the search in the database its turn. This is separate from [`Selection::step`], so that
    /// the caller need not lock the store while the disk is read.
    ///
    /// # Errors
    /// The database cannot be read, or has a malformed row.
    pub fn read_rows(&mut self, values: &dyn History) -> Result<(), HistoryError> {
        if !self.needs_rows() {
            return Ok(());
        }
        self.walk.read(&self.range, values)
    }

    /// Begins another pass over the keys, for the next older window of revisions, which ends with
    /// the revision `through`. Returns `false` if no further pass is needed.
    fn begin_pass(&mut self, through: Revision) -> bool {
        // Further passes would find only older changes.
        if self.page.has_overflowed() || through == self.after {
            return false;
        }

        // The next pass examines at least the same keys. So the longer a pass takes, the more the
        // window grows, and the fewer passes follow.
        self.pass_revisions = self.pass_revisions.saturating_mul(PASS_GROWTH * self.pass_steps);
        self.pass_steps = 0;
        self.before = RevKey::new(through + 1, 0);
        true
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
        let has_more = self.page.has_overflowed();
        let selected = self.page.into_changes();
        let oldest = selected.last().map(|(at, ..)| *at);

        for (at, key, is_delete) in selected {
            // A delete has no value to read. Its empty row parses as a pair with default fields.
            let row = if is_delete { Some(Bytes::new()) } else { values.value(at)? };
            // A compaction may have removed the change after the change was selected.
            let Some(row) = row else { continue };
            let pair = KvView::parse(&row).map_err(|_| malformed_row(at))?;

            let is_created = pair.version == 1;
            let value = (!is_delete).then_some((pair.value, is_created));
            let number = at.main.0.cast_unsigned();
            changes.push(change(key, number, value, stamps.stamp(number)?));
        }

        // If changes were dropped to limit the response, the client needs another page. `next`
        // tells it to request the changes before the oldest selected change.
        let next = if has_more { oldest } else { None };
        let next = next.map(|at| Place { revision: at.main.0, sub: at.sub });
        Ok(ChangesResponse { changes, next, compacted_revision: self.compacted.0 })
    }
}

fn malformed_row(at: RevKey) -> HistoryError {
    HistoryError(format!("malformed row at revision {}", at.main.0))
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
