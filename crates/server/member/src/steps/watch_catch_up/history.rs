//! Reads past events, one chunk at a time, for watchers that are behind. No lock is held while
//! reading the database.

use backend::{Overlay, Rows};
use mvcc::HistoryError;
use mvcc::watch::{Backlog, Chunk, ChunkLimits};
use types::{Bucket, Op, RevKey, Revision, limits};

use crate::shared::history::OverlayHistory;
use crate::shared::state::{Published, State};

/// Reads the events from revision `backlog.from` on, for as many revisions as fit into one
/// response.
pub(super) fn read_chunk(
    state: &State,
    mut backlog: Backlog,
    limits: ChunkLimits,
) -> Result<Chunk, HistoryError> {
    let (overlay, view, horizon) = {
        let Published { machine, overlay, .. } = &*state.read();
        let (overlay, last) = copy_revisions(overlay, backlog.from, backlog.to);
        backlog.to = last;
        // A commit moves rows from the overlay to the database. The view is taken after the overlay
        // is read, so that a row that moves meanwhile is in at least one of the two.
        (overlay, state.view(), machine.store().horizon())
    };

    Chunk::read(&OverlayHistory { overlay: &overlay, view: &view }, backlog, horizon, limits)
}

/// Copies the uncommitted rows of the revisions `from` to `to`, so that they can be read without
/// the lock. Also returns the last revision that the copy has, which is before `to` if more rows
/// wait than fit into a chunk.
fn copy_revisions(overlay: &Overlay, from: Revision, to: Revision) -> (Overlay, Revision) {
    // One revision can have millions of rows, but only as the tombstones of a large delete. Those
    // are shared, and so are the rows of the running commit.
    let mut copy = overlay.shared_rows();
    let (rows, last) = rows_between(overlay.active(), from, to);
    copy.extend(rows);
    (copy, last)
}

fn rows_between(changes: &Rows, from: Revision, to: Revision) -> (Vec<Op>, Revision) {
    let from = RevKey::new(from, 0).to_live();
    let mut rows = Vec::new();
    let mut bytes = 0;
    let mut last = None;
    for (key, row) in changes.range_without_tombstones(Bucket::Key, &from) {
        // A row without a value is a deletion by a compaction, and is not an event. The key always
        // parses, because this member has encoded it.
        let (Some((revision, _)), Some(row)) = (RevKey::parse(&key), row) else { continue };
        if revision.main > to {
            break;
        }

        // Watchers get whole revisions, so the copy ends only between two revisions.
        let is_full =
            rows.len() > limits::WATCH_CATCH_UP_REVISIONS || bytes > limits::WATCH_CATCH_UP_BYTES;
        if is_full && last != Some(revision.main) {
            return (rows, revision.main - 1);
        }

        last = Some(revision.main);
        bytes += row.len();
        rows.push(Op::put(Bucket::Key, key, row));
    }
    (rows, to)
}

#[cfg(test)]
mod tests {
    use std::ops::ControlFlow;

    use backend::{Engine, MemoryEngine};
    use mvcc::History;

    use super::*;

    /// Builds the operation that puts key `k` at a revision.
    fn row(main: i64, sub: i64) -> Op {
        let pair =
            mvcc::kv::KvView { key: b"k", mod_revision: Revision(main), ..Default::default() };
        Op::put(Bucket::Key, RevKey::new(Revision(main), sub).to_live().to_vec(), pair.encode())
    }

    fn revisions(overlay: &Overlay, engine: &MemoryEngine, from: i64) -> Vec<(i64, i64)> {
        let mut seen = Vec::new();
        let history = OverlayHistory { overlay, view: &engine.view() };
        let scanned = history.scan(RevKey::new(Revision(from), 0), &mut |revision, _, _| {
            seen.push((revision.main.0, revision.sub));
            ControlFlow::Continue(())
        });
        scanned.unwrap();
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
        let compacted = Op::delete(Bucket::Key, row(2, 0).key);
        overlay.extend([row(4, 0), row(5, 0), compacted]);
        overlay.add_tombstones(RevKey::new(Revision(4), 1), vec![b"k"[..].into()]);

        let (copy, last) = copy_revisions(&overlay, Revision(3), Revision(4));
        assert_eq!(last, Revision(4));
        assert_eq!(revisions(&copy, &engine, 3), [(3, 0), (3, 1), (4, 0), (4, 1)]);
        assert_eq!(revisions(&copy, &engine, 4), [(4, 0), (4, 1)]);
    }

    #[test]
    fn an_oversized_catch_up_batch_is_cut_at_a_revision_boundary() {
        let mut overlay = Overlay::new();
        let many = i64::try_from(limits::WATCH_CATCH_UP_REVISIONS).unwrap();
        overlay.extend((0..=many + 5).map(|sub| row(2, sub)));
        overlay.extend([row(3, 0), row(4, 0)]);

        let (copy, last) = copy_revisions(&overlay, Revision(2), Revision(4));
        assert_eq!(last, Revision(2));
        let expected = Vec::from_iter((0..=many + 5).map(|sub| (2, sub)));
        assert_eq!(revisions(&copy, &MemoryEngine::new(), 2), expected);
    }
}
