//! Lists the changes of v2 keys with their times and authors. The time and author of an event are
//! its *stamp*.

use std::collections::VecDeque;

use authors::{Authorship, CHANGES_MAX, Reader, Series};
use bytes::Bytes;
use mvcc::HistoryError;
use proto::etch::{Change, ChangesRequest, ChangesResponse, Place};
use types::limits;
use v2store::path::KEYS;
use v2store::{Action, Event, EventHead, event_rows};

use crate::shared::Shared;
use crate::v2_watch::history::EventRows;
use crate::v2_watch::removals::{Removed, Subject};

/// The number of events after which the search for one response stops. The client continues the
/// search with another request.
const SEARCHED_MAX: u64 = 100_000;
/// Maximum number of changes in one response. It is lower than the general limit [`CHANGES_MAX`],
/// because a v2 key can be up to 32 KB long.
const LISTED_MAX: usize = CHANGES_MAX / 4;

/// Returns the newest changes that a request asks for, of the keys that `may_read` accepts.
///
/// The removal of a directory above the requested key is listed as a delete of that key if the key
/// existed then. If the history is too short to tell, the removal is listed as what is known for
/// certain: a delete of the directory.
///
/// # Errors
/// The database cannot be read, or has a malformed row.
pub fn list(
    shared: &Shared,
    request: &ChangesRequest,
    may_read: &dyn Fn(&[u8]) -> bool,
) -> Result<ChangesResponse, HistoryError> {
    // A limit of 0, or any other limit out of range, asks for as many changes as possible.
    let limit = usize::try_from(request.limit).ok().filter(|limit| (1..LISTED_MAX).contains(limit));
    let limit = limit.unwrap_or(LISTED_MAX);
    let stamps = shared.state.stamps();

    // Search the requested indexes, as far as the history still has their events.
    let kept = shared.state.blocking_read().machine.v2_events().bounds();
    let first = kept.start.max(request.after.max(0).cast_unsigned() + 1);
    let before = match request.before {
        Some(position) => kept.end.min(position.revision.max(0).cast_unsigned()),
        None => kept.end,
    };

    let path = [KEYS.as_bytes(), &request.key].concat();
    let subject = Subject { path: &path, is_prefix: request.is_prefix };

    // The response lists the newest changes first, so the events are searched backwards, in chunks.
    // `first..end` remains to be searched. Each chunk is read from a new view (read snapshot) of
    // the database, because the database cannot reuse the pages of a view while the view is open.
    let mut end = before;
    let mut changes = Vec::new();
    let mut stamps = Reader::new(&stamps, Series::V2);
    while first < end && changes.len() < limit && before - end < SEARCHED_MAX {
        // The next request reads the unlisted part of the last chunk again. So the first chunk is
        // no longer than the response, and the chunks grow only as more events are searched.
        let events = (before - end).clamp(limit as u64, limits::V2_HISTORY_CHUNK_EVENTS);
        let start = end.saturating_sub(events).max(first);
        let rows = EventRows::pin_kept(shared, start..end);
        let removals = subject.removals(shared, &rows)?;

        // The rows of a chunk are visited oldest first, but the response needs the newest `room`
        // matches. So each match goes to the front of `found`, and the oldest matches are dropped
        // from its back.
        let room = limit - changes.len();
        let mut found = VecDeque::new();
        rows.visit(|index, row| {
            let removed = removals.get(&index).copied();
            if let Some(key) = listed_key(request, EventHead::parse(row)?, removed, may_read) {
                // An event holds whole values, which may be megabytes. A listed change holds only
                // the first bytes, so the event is converted at once instead of being kept.
                found.push_front((index, change_of(key, index, &event_rows::decode(index, row)?)));
                found.truncate(room);
            }
            Some(())
        })?;

        // If the response is full, older matches of this chunk may have been dropped from `found`.
        // The next request must then continue before the oldest listed change, not before the
        // chunk.
        end = match found.back() {
            Some((oldest_index, ..)) if found.len() == room => *oldest_index,
            // The chunk had fewer than `room` matches, or none, so all of them are listed.
            _ => start,
        };
        for (index, change) in found {
            let Authorship { unix_ms, cause, user, certificate, address } =
                stamps.stamp(index)?.into();
            changes.push(Change { unix_ms, cause, user, certificate, address, ..change });
        }
    }

    // If a full response or `SEARCHED_MAX` has ended the search early, `next` tells the client
    // where to continue. `sub` is always 0: it orders the changes within one v3 revision, but a v2
    // index has only one event.
    let next = (first < end).then(|| Place { revision: end.cast_signed(), sub: 0 });
    Ok(ChangesResponse {
        changes,
        next,
        compacted_revision: kept.start.saturating_sub(1).cast_signed(),
    })
}

/// Describes an event without its time and author.
fn change_of(key: &[u8], index: u64, event: &Event) -> Change {
    let exists =
        !matches!(event.action, Action::Delete | Action::CompareAndDelete | Action::Expire);
    // A directory has no value, and is listed with an empty value.
    let value = event.node.value.as_deref().unwrap_or_default().as_bytes();
    let is_created = event.prev_node.is_none();
    authors::change(Bytes::copy_from_slice(key), index, exists.then_some((value, is_created)), None)
}

/// Returns the key under which an event is listed, or `None` if the event is not listed. `removed`
/// is set if the event has removed a directory that held, or may have held, requested keys.
fn listed_key<'a>(
    request: &'a ChangesRequest,
    event: EventHead<'a>,
    removed: Option<Removed>,
    may_read: &dyn Fn(&[u8]) -> bool,
) -> Option<&'a [u8]> {
    // Only user keys are listed, and a refresh (which only renews a TTL) is not a change.
    let key = event.path.strip_prefix(KEYS)?;
    if !key.starts_with('/') || event.refresh {
        return None;
    }

    let key = key.as_bytes();
    if key == request.key || (request.is_prefix && key.starts_with(&request.key)) {
        return may_read(key).then_some(key);
    }

    // A request for `/app/` also lists the removal of the directory `/app` itself, even if that
    // directory was empty.
    let names_directory = event.removes_directory && request.key.strip_suffix(b"/") == Some(key);
    let listed: &[u8] = match removed {
        _ if names_directory => &request.key,
        Some(Removed::Key | Removed::Directory) => &request.key,
        Some(Removed::Unknown) => key,
        None => return None,
    };

    // The user need not be allowed to read the directory. The directory's name is a part of the
    // requested key, so listing that name reveals nothing else.
    may_read(&request.key).then_some(listed)
}
