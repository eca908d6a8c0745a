//! Lists the changes since a revision, for clients that follow a store with short requests.
//!
//! Owns:       nothing between two requests.
//! Uses:       the rows of both stores, which are in the order of their revisions; `authors`.
//! Never:      looks at a key that has not changed; waits for raft.
//! Invariants: a response has all wanted changes up to its revision, or says that there is a gap.
//! Source:     docs/reference/console-api.md.

mod batch;
mod v2;
mod v3;

use apply::Machine;
use authors::{Authorship, Reader, Series};
use mvcc::HistoryError;
use proto::etch::{EventsRequest, EventsResponse};

use crate::shared::state::State;

/// What a change has touched.
#[derive(Clone, Copy, Debug)]
pub enum Touched<'a> {
    /// A key, or a v2 directory without its content. The key of a directory ends with a slash.
    Key(&'a [u8]),
    /// A v2 directory that was removed with everything under it.
    Tree(&'a [u8]),
}

/// Decides whether a change is included in the response to a client.
pub type Filter<'a> = &'a dyn Fn(Touched<'_>) -> bool;

/// The range of revisions whose changes a store can still report. For the v2 store, these numbers
/// are v2 indexes instead of revisions.
struct Kept {
    /// The changes up to this revision may be gone.
    forgotten: i64,
    /// All changes up to this revision can be read. The revision is below `current` while a large
    /// delete is unfinished: such a delete takes its revision at once, but writes its tombstones
    /// later.
    complete: i64,
    current: i64,
}

/// Returns the response to a request if no database read is needed, for example because the client
/// already has all changes. If the result is `None`, the caller must use [`list`].
#[must_use]
pub fn respond_from_memory(machine: &Machine, request: &EventsRequest) -> Option<EventsResponse> {
    let kept = if request.v2 { v2::kept(machine) } else { v3::kept(machine) };
    kept.respond(request.after)
}

/// Returns the oldest changes that follow the request's revision and that `is_wanted` accepts. This
/// function ignores the request's prefix, so `is_wanted` must check the prefix. Blocks while it
/// reads the database.
///
/// # Errors
/// The database cannot be read, or has a malformed row.
pub fn list(
    state: &State,
    request: &EventsRequest,
    is_wanted: Filter<'_>,
) -> Result<EventsResponse, HistoryError> {
    let (series, mut response) = if request.v2 {
        (Series::V2, v2::list(state, request, is_wanted)?)
    } else {
        (Series::V3, v3::list(state, request, is_wanted)?)
    };

    // The time and the author of a change are not in its row, but in a bucket of their own.
    let stamps = state.stamps();
    let mut stamps = Reader::new(&stamps, series);
    for event in &mut response.events {
        Authorship {
            unix_ms: event.unix_ms,
            cause: event.cause,
            user: event.user,
            certificate: event.certificate,
            address: event.address,
        } = stamps.stamp(event.revision.cast_unsigned())?.into();
    }
    Ok(response)
}

impl Kept {
    /// Returns the response for a client that has all changes up to the revision `after`. Returns
    /// `None` if there are later changes, which must be read from the database.
    fn respond(&self, after: i64) -> Option<EventsResponse> {
        let at = |revision| EventsResponse { revision, ..EventsResponse::default() };
        if after < 0 {
            // A negative revision asks for no changes, only for the current revision.
            Some(at(self.current))
        } else if after < self.forgotten || after > self.current {
            // The changes that the client needs are gone, or its revision is ahead of this store.
            Some(self.gap())
        } else if after >= self.complete {
            // The client already has every change that can be read so far.
            Some(at(after))
        } else {
            None
        }
    }

    fn gap(&self) -> EventsResponse {
        EventsResponse { revision: self.current, has_gap: true, ..EventsResponse::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_read_only_from_uncompacted_and_fully_applied_revisions() {
        let kept = Kept { forgotten: 5, complete: 8, current: 10 };
        let (gap, rows) = (Some((10, true)), None);
        for (after, expected) in [
            (i64::MIN, Some((10, false))),
            (-1, Some((10, false))),
            (0, gap),
            (4, gap),
            (5, rows),
            (7, rows),
            (8, Some((8, false))),
            (10, Some((10, false))),
            (11, gap),
            (i64::MAX, gap),
        ] {
            assert_eq!(
                kept.respond(after).map(|it| (it.revision, it.has_gap)),
                expected,
                "{after}"
            );
        }
    }
}
