//! Lists the changes of v2 keys with their times and authors.

use std::collections::VecDeque;

use authors::{CHANGES_MAX, Reader, Series};
use bytes::Bytes;
use mvcc::HistoryError;
use proto::etch::{ChangesRequest, ChangesResponse, Place};
use types::limits;
use v2store::path::KEYS;
use v2store::{Action, EventHead, event_rows};

use crate::shared::Shared;
use crate::v2_watch::history::EventRows;

/// Limit for the events that are searched for one response.
const SEARCHED_MAX: u64 = 100_000;
/// Limit for the changes in one response, whose keys may have 32 KB each.
const LISTED_MAX: usize = CHANGES_MAX / 4;

/// Returns the newest changes that a request asks for, of the keys that `may_read` accepts. A
/// directory that is deleted counts as a change of all keys under it.
///
/// # Errors
/// The database cannot be read, or has a malformed row.
pub fn list(
    shared: &Shared,
    request: &ChangesRequest,
    may_read: &dyn Fn(&[u8]) -> bool,
) -> Result<ChangesResponse, HistoryError> {
    let limit = usize::try_from(request.limit).ok().filter(|limit| (1..LISTED_MAX).contains(limit));
    let (limit, stamps) = (limit.unwrap_or(LISTED_MAX), shared.state.stamps());
    let kept = shared.state.blocking_read().machine.v2_events().bounds();
    let first = kept.start.max(request.after.max(0).cast_unsigned() + 1);
    let before = request
        .before
        .map_or(kept.end, |position| kept.end.min(position.revision.max(0).cast_unsigned()));
    let (mut end, mut changes, mut stamps) = (before, Vec::new(), Reader::new(&stamps, Series::V2));
    while first < end && changes.len() < limit && before - end < SEARCHED_MAX {
        let start = end.saturating_sub(limits::V2_HISTORY_CHUNK_EVENTS).max(first);
        let rows =
            EventRows::pin(&shared.state.blocking_read().overlay, shared.state.view(), start..end);
        let (room, mut found) = (limit - changes.len(), VecDeque::new());
        rows.visit(|index, row| {
            if let Some(key) =
                shown_key(request, EventHead::parse(row)?).filter(|key| may_read(key))
            {
                found.push_front((
                    index,
                    Bytes::copy_from_slice(key),
                    event_rows::decode(index, row)?,
                ));
                found.truncate(room);
            }
            Some(())
        })?;
        end = found.back().filter(|_| found.len() == room).map_or(start, |(index, ..)| *index);
        for (index, key, event) in found {
            let exists =
                !matches!(event.action, Action::Delete | Action::CompareAndDelete | Action::Expire);
            let value = event.node.value.as_deref().unwrap_or_default().as_bytes();
            let value = exists.then_some((value, event.prev_node.is_none()));
            changes.push(authors::change(key, index, value, stamps.stamp(index)?));
        }
    }
    let next = (first < end).then(|| Place { revision: end.cast_signed(), sub: 0 });
    Ok(ChangesResponse {
        changes,
        next,
        compacted_revision: kept.start.saturating_sub(1).cast_signed(),
    })
}

/// Returns the key under which an event is listed, if the request asks for it.
fn shown_key<'a>(request: &'a ChangesRequest, event: EventHead<'a>) -> Option<&'a [u8]> {
    let key = event
        .path
        .strip_prefix(KEYS)
        .filter(|key| key.starts_with('/') && !event.refresh)?
        .as_bytes();
    if key == request.key || (request.is_prefix && key.starts_with(&request.key)) {
        return Some(key);
    }
    let is_below = request.key.strip_prefix(key).is_some_and(|rest| rest.starts_with(b"/"));
    (event.removes_directory && is_below).then_some(&request.key)
}
