//! Reads the changes of v3 keys from the bucket `key`.

use std::ops::ControlFlow;

use apply::Machine;
use backend::{Overlay, Reader};
use mvcc::HistoryError;
use mvcc::kv::KvView;
use proto::etch::{EventsRequest, EventsResponse};
use types::{Bucket, Op, RevKey, Revision};

use super::batch::{Batch, ROWS_MAX};
use super::{Filter, Kept, Touched};
use crate::shared::history::read_error;
use crate::shared::state::{Published, State};

pub(super) fn kept(machine: &Machine) -> Kept {
    let store = machine.store();
    let current = store.current_revision().0;
    let complete = store.unfinished_delete().map_or(current, |delete| delete.0 - 1);
    Kept { forgotten: store.compacted_revision().0, complete, current }
}

pub(super) fn list(
    state: &State,
    request: &EventsRequest,
    is_wanted: Filter<'_>,
) -> Result<EventsResponse, HistoryError> {
    // `after` comes from the client and is not checked yet. If it is negative or too high,
    // `respond` answers below, and `from` is not used.
    let from = RevKey::new(Revision(request.after.max(0).saturating_add(1)), 0).to_live();

    // The rows that are not in the database yet are copied under the state lock. The scan runs
    // after the lock is released, so that it does not delay apply.
    let (kept, waiting, view) = {
        let Published { machine, overlay, .. } = &*state.blocking_read();
        let kept = kept(machine);
        if let Some(response) = kept.respond(request.after) {
            return Ok(response);
        }
        (kept, first_rows(overlay, &from), state.view())
    };
    let mut overlay = Overlay::new();
    overlay.extend(waiting);

    let mut batch = Batch::new(request);
    let mut malformed = None;
    let scanned = Reader::new(&overlay, &view).scan(Bucket::Key, &from, &mut |key, row| {
        let (Some((at, is_delete)), Ok(pair)) = (RevKey::parse(key), KvView::parse(row)) else {
            malformed = Some(HistoryError(format!("malformed row of revision key {key:x?}")));
            return ControlFlow::Break(());
        };

        // This row belongs to a large delete that is still writing its tombstones, or to a later
        // revision. The scan stops here, so that the client does not get only a part of the delete.
        if at.main.0 > kept.complete {
            return ControlFlow::Break(());
        }

        batch.admit(at.main.0, row)?;
        // A restore that raises the revision leaves a row without a key.
        if !pair.key.is_empty() && is_wanted(Touched::Key(pair.key)) {
            batch.push(at.main.0, pair.key, (!is_delete).then_some(pair.value), pair.lease);
        }
        ControlFlow::Continue(())
    });

    scanned.map_err(|error| read_error(&error))?;
    match malformed {
        Some(error) => Err(error),
        None => Ok(batch.finish(kept.complete, &kept)),
    }
}

/// Copies the uncommitted rows that start at the key `from`. It copies at most one row more than
/// fits in a batch, because copying all tombstones of a large delete would hold the state lock for
/// too long.
fn first_rows(overlay: &Overlay, from: &[u8]) -> Vec<Op> {
    let rows = overlay.range(Bucket::Key, from).take(ROWS_MAX + 1);
    rows.map(|(key, value)| Op { bucket: Bucket::Key, key, value }).collect()
}
