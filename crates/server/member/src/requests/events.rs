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

/// Tells whether a client gets a change.
pub type Filter<'a> = &'a dyn Fn(Touched<'_>) -> bool;

/// The range of changes that a store can report. In v2, revisions are indexes.
struct Kept {
    /// The changes up to this revision may be gone.
    forgotten: i64,
    /// The rows of all changes up to this revision are written. A large delete writes its rows
    /// later.
    complete: i64,
    current: i64,
}

/// Responds to a request if that needs no rows, as for a client that is up to date.
#[must_use]
pub fn respond_from_memory(machine: &Machine, request: &EventsRequest) -> Option<EventsResponse> {
    let kept = if request.v2 { v2::kept(machine) } else { v3::kept(machine) };
    kept.respond(request.after)
}

/// Returns the oldest changes that follow the request's revision and that `is_wanted` accepts. The
/// filter also applies the request's prefix. Blocks while it reads the database.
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
    /// Returns the response, unless there are rows to read.
    fn respond(&self, after: i64) -> Option<EventsResponse> {
        let at = |revision| EventsResponse { revision, ..EventsResponse::default() };
        if after < 0 {
            // The client only asks where to start.
            Some(at(self.current))
        } else if after < self.forgotten || after > self.current {
            // The changes that the client needs are gone, or its revision is ahead of this store.
            Some(self.gap())
        } else if after >= self.complete {
            // The client has every change whose rows are written.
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
