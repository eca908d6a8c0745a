//! Reads the changes of v2 keys from the database, which stores each v2 event as a row.

use apply::Machine;
use mvcc::HistoryError;
use proto::etch::{EventsRequest, EventsResponse};
use types::limits;
use v2store::path::KEYS;
use v2store::{Action, EventHead, event_rows};

use super::batch::Batch;
use super::{Filter, Kept, Touched};
use crate::shared::state::{Published, State};
use crate::v2_watch::history::EventRows;

pub(super) fn kept(machine: &Machine) -> Kept {
    let forgotten = machine.v2_events().first().saturating_sub(1).cast_signed();
    let current = machine.v2().index().cast_signed();
    Kept { forgotten, complete: current, current }
}

pub(super) fn list(
    state: &State,
    request: &EventsRequest,
    is_wanted: Filter<'_>,
) -> Result<EventsResponse, HistoryError> {
    // Only a point-in-time view of the rows is taken under the state lock. The rows are read after
    // the lock is released, so that the read does not delay apply.
    let (kept, rows, last) = {
        let Published { machine, overlay, .. } = &*state.blocking_read();
        let kept = kept(machine);
        if let Some(response) = kept.respond(request.after) {
            return Ok(response);
        }

        // `after` is not negative, because `respond` has answered such requests.
        let after = request.after.cast_unsigned();
        let last = kept.complete.cast_unsigned().min(after + limits::V2_HISTORY_CHUNK_EVENTS);
        (kept, EventRows::pin(overlay, state.view(), after + 1..last + 1), last)
    };

    let mut batch = Batch::new(request);
    let first_unread = rows.visit_while(|index, row| {
        let flow = batch.admit(index.cast_signed(), row);
        if flow.is_continue() {
            add(&mut batch, index, row, is_wanted)?;
        }
        Some(flow)
    })?;

    // If the scan stopped before `last` although the batch was not full, the row of an event is
    // missing. The response then reports a gap.
    let lacks_row = first_unread <= last && !batch.is_ended();
    Ok(if lacks_row { kept.gap() } else { batch.finish(last.cast_signed(), &kept) })
}

/// Adds the event of a row, if it is wanted. Returns `None` if the row is malformed.
fn add(batch: &mut Batch, index: u64, row: &[u8], is_wanted: Filter<'_>) -> Option<()> {
    let head = EventHead::parse(row)?;
    // Only user keys are listed. Refreshes of a TTL are left out, as they are for watchers.
    let Some(path) = head.path.strip_prefix(KEYS) else { return Some(()) };
    if !path.starts_with('/') || head.refresh {
        return Some(());
    }

    let event = event_rows::decode(index, row)?;
    let is_directory = head.removes_directory || event.node.dir;
    let key = [path, if is_directory { "/" } else { "" }].concat().into_bytes();
    let touched = if head.removes_directory { Touched::Tree(&key) } else { Touched::Key(&key) };

    if is_wanted(touched) {
        let is_delete =
            matches!(event.action, Action::Delete | Action::CompareAndDelete | Action::Expire);
        let value = event.node.value.as_deref().unwrap_or_default().as_bytes();
        let no_lease = 0;
        batch.push(index.cast_signed(), &key, (!is_delete).then_some(value), no_lease);
    }
    Some(())
}
