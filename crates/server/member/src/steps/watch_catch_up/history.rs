//! Reads past events, one chunk at a time, for watchers that are behind. No lock is held while
//! reading the database.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use backend::{Rows, View};
use bytes::Bytes;
use mvcc::watch::{Backlog, Chunk};
use mvcc::{History, HistoryError};
use types::{Bucket, RevKey, Revision, limits};

use crate::shared::history::read_error;
use crate::shared::state::{Published, State};

/// Reads the events from revision `backlog.from` on, for as many revisions as fit into one
/// response.
pub(super) fn read_chunk(
    state: &State,
    mut backlog: Backlog,
    bytes_max: usize,
) -> Result<Chunk, HistoryError> {
    let Backlog { from, to, .. } = backlog;
    let (flushing, active, view, horizon) = {
        let Published { machine, overlay, .. } = &*state.read();
        let active = rows_between(overlay.active(), (from, to));
        // A commit moves rows from the overlay to the database. The view is taken after the overlay
        // is read, so that a row that moves meanwhile is in at least one of the two.
        (overlay.flushing().cloned(), active, state.view(), machine.store().horizon())
    };

    // The rows of the running commit no longer change. One revision can have a million rows, so
    // they are copied after the lock is released.
    let older = flushing.map(|rows| rows_between(&rows, (from, to))).unwrap_or_default();
    let (rows, last) = join(older, active);

    let pinned = Pinned { rows, view, to: last.unwrap_or(to) };
    backlog.to = pinned.to;
    Chunk::read(&pinned, backlog, horizon, bytes_max)
}

/// Rows copied from the overlay (the uncommitted rows in memory), each with a flag that marks a
/// tombstone. If a size limit cut the copy short, the second field is the last revision that was
/// copied completely.
type Copied = (BTreeMap<RevKey, (bool, Bytes)>, Option<Revision>);

fn join((mut rows, last): Copied, (mut newer, newer_last): Copied) -> Copied {
    // If the copy of the older rows was cut short, appending the newer rows would leave a gap in
    // the revisions. So the newer rows are dropped in that case.
    if last.is_none() {
        rows.append(&mut newer);
    }
    (rows, last.or(newer_last))
}

/// Copies the rows of the revisions `from` to `to`, but at most as many as fit into a chunk.
fn rows_between(changes: &Rows, (from, to): (Revision, Revision)) -> Copied {
    let from = RevKey::new(from, 0).to_live();
    let mut rows = BTreeMap::new();
    let mut bytes = 0;
    let mut last = None;
    for (key, row) in changes.range(Bucket::Key, &from) {
        // A row without a value is a deletion by a compaction, and is not an event. The key always
        // parses, because this member has encoded it.
        let (Some((revision, tombstone)), Some(row)) = (RevKey::parse(&key), row) else { continue };
        if revision.main > to {
            break;
        }

        // Watchers get whole revisions, so the copy ends only between two revisions.
        let is_full =
            rows.len() > limits::WATCH_CATCH_UP_REVISIONS || bytes > limits::WATCH_CATCH_UP_BYTES;
        if is_full && last.is_some_and(|last| last != revision.main) {
            return (rows, last);
        }

        last = Some(revision.main);
        bytes += row.len();
        rows.insert(revision, (tombstone, row));
    }
    (rows, None)
}

/// The rows of the key-value history at one moment, from the overlay and the database.
struct Pinned {
    rows: BTreeMap<RevKey, (bool, Bytes)>,
    view: Arc<dyn View>,
    /// The last revision that can be read. Rows of later revisions may be missing.
    to: Revision,
}

impl History for Pinned {
    fn value(&self, revision: RevKey) -> Result<Option<Bytes>, HistoryError> {
        match self.rows.get(&revision) {
            Some((_, row)) => Ok(Some(row.clone())),
            None => {
                self.view.get(Bucket::Key, &revision.to_live()).map_err(|error| read_error(&error))
            }
        }
    }

    /// Visits the rows of the database view first, because all rows of the overlay are newer.
    fn scan(
        &self,
        from: RevKey,
        visit: &mut dyn FnMut(RevKey, bool, &Bytes) -> ControlFlow<()>,
    ) -> Result<(), HistoryError> {
        let mut last = None;
        let mut flow = ControlFlow::Continue(());
        let mut malformed = None;

        self.view
            .scan(Bucket::Key, &from.to_live(), &mut |key, row| {
                let Some((revision, tombstone)) = RevKey::parse(key) else {
                    malformed = Some(format!("malformed revision key {key:x?}"));
                    return ControlFlow::Break(());
                };
                last = Some(revision);
                flow = visit(revision, tombstone, &Bytes::copy_from_slice(row));
                flow
            })
            .map_err(|error| read_error(&error))?;
        if let Some(text) = malformed {
            return Err(HistoryError(text));
        }

        // Right after a commit, its rows are both in the database view and in the overlay. Skip the
        // overlay's rows that the scan above has already visited.
        let newer = self.rows.range(from..).filter(|(revision, _)| Some(**revision) > last);
        for (revision, (tombstone, row)) in newer {
            if flow.is_break() {
                break;
            }
            flow = visit(*revision, *tombstone, row);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use backend::{Engine, MemoryEngine, Overlay};
    use types::Op;

    /// Builds the operation that puts key `k` at a revision.
    fn row(main: i64, sub: i64) -> Op {
        let pair =
            mvcc::kv::KvView { key: b"k", mod_revision: Revision(main), ..Default::default() };
        Op::put(Bucket::Key, RevKey::new(Revision(main), sub).to_live().to_vec(), pair.encode())
    }

    fn revisions(history: &Pinned, from: i64) -> Vec<(i64, i64)> {
        let mut seen = Vec::new();
        let visit = &mut |revision: RevKey, _: bool, _: &Bytes| {
            seen.push((revision.main.0, revision.sub));
            ControlFlow::Continue(())
        };
        history.scan(RevKey::new(Revision(from), 0), visit).unwrap();
        seen
    }

    #[test]
    fn committed_and_unflushed_rows_are_merged_in_order_without_duplicates() {
        let mut engine = MemoryEngine::new();
        let mut overlay = Overlay::new();
        overlay.extend([row(2, 0), row(3, 0), row(3, 1)]);
        engine.commit(&overlay.begin_flush().to_batch()).unwrap();
        // The database view with the committed rows is published before the overlay drops them, so
        // for a moment a row is in both.
        overlay.extend([
            row(4, 0),
            Op::delete(Bucket::Key, RevKey::new(Revision(2), 0).to_live().to_vec()),
        ]);
        let older = rows_between(overlay.flushing().unwrap(), (Revision(3), Revision(4)));
        let (rows, last) = join(older, rows_between(overlay.active(), (Revision(3), Revision(4))));
        assert_eq!(last, None);
        let pinned = Pinned { rows, view: engine.view(), to: Revision(4) };
        assert_eq!(revisions(&pinned, 3), [(3, 0), (3, 1), (4, 0)]);
        assert_eq!(revisions(&pinned, 4), [(4, 0)]);
    }

    #[test]
    fn an_oversized_catch_up_batch_is_cut_at_a_revision_boundary() {
        let mut overlay = Overlay::new();
        let many = i64::try_from(limits::WATCH_CATCH_UP_REVISIONS).unwrap();
        overlay.extend((0..=many + 5).map(|sub| row(2, sub)));
        overlay.extend([row(3, 0), row(4, 0)]);
        assert_eq!(rows_between(overlay.active(), (Revision(1), Revision(1))), Copied::default());
        let newer = rows_between(overlay.active(), (Revision(4), Revision(4)));
        let (rows, last) = join(rows_between(overlay.active(), (Revision(2), Revision(4))), newer);
        assert_eq!(last, Some(Revision(2)));
        assert!(rows.keys().all(|revision| revision.main == Revision(2)));
        assert_eq!(rows.len() as i64, many + 6);
    }
}
