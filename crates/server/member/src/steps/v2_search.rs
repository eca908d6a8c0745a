//! The step that searches the v2 history for watchers that ask for past events.
//!
//! Never:      holds the lock on the replicated state while reading; keeps a view of the database
//!             for longer than one chunk.
//! Invariants: a search returns the first matching event, or nothing if there is none, or code 401
//!             if events that it needed were deleted before it could check them.
//! Source:     docs/decisions/0032-v2-history-in-rows.md; internals/api-quirks.md.

use mvcc::HistoryError;
use tokio::sync::oneshot;
use types::{V2Error, limits};
use v2store::{Searches, history};

use super::{FatalError, Next, Step};
use crate::host::Host;
use crate::message::ToV2Search;
use crate::steps::handles::V2SearchHandles;
use crate::v2_watch::history::EventRows;
use crate::v2_watch::notice::V2Delivery;

type Found = Result<Option<V2Delivery>, V2Error>;

/// Serves all waiting searches with one scan of the v2 history (a *pass*). A search that arrives
/// during a pass joins it, unless the pass has already gone past the first event that the search
/// needs. So ten thousand clients that reconnect after a restart cost little more than one client.
pub struct V2Search {
    shared: V2SearchHandles,
    waiting: Vec<ToV2Search>,
    running: Searches<oneshot::Sender<Found>>,
    /// Index of the next event that the current scan of the history will read; 0 between scans.
    next: u64,
}

impl V2Search {
    pub(super) fn new(shared: &V2SearchHandles) -> Self {
        let shared = shared.clone();
        Self { shared, waiting: Vec::new(), running: Searches::default(), next: 0 }
    }
}

impl Step for V2Search {
    type Message = ToV2Search;

    fn receive(&mut self, search: ToV2Search) {
        self.waiting.push(search);
    }

    fn run(&mut self, _: &dyn Host) -> Result<Next, FatalError> {
        let Self { shared, waiting, running, next } = self;

        // A new search joins the current scan of the history, unless the scan has already gone past
        // the first event that the search needs.
        for (search, reply) in waiting.extract_if(.., |(search, _)| search.from >= *next) {
            running.add(search, reply);
        }

        // End the searches whose last event the scan has passed without finding a match, and the
        // searches whose clients have disconnected.
        for (_, reply) in running.take(|search, reply| search.until < *next || reply.is_closed()) {
            drop(reply.send(Ok(None)));
        }

        // No search is left, so this scan is over. Searches that arrived too late to join it begin
        // the next scan.
        let Some(lowest) = running.lowest() else {
            *running = Searches::default();
            *next = 0;
            return Ok(if waiting.is_empty() { Next::Idle } else { Next::Again });
        };

        let read = read_chunk(shared, running, lowest.max(*next));
        *next = read.map_err(FatalError::during("read v2 history"))?;
        Ok(Next::Again)
    }
}

/// Passes one chunk of the history to the searches. Returns the index at which the next chunk
/// begins, or the highest possible index after the last chunk.
fn read_chunk(
    shared: &V2SearchHandles,
    searches: &mut Searches<oneshot::Sender<Found>>,
    from: u64,
) -> Result<u64, HistoryError> {
    let (rows, end) = {
        let published = shared.state.read();
        let bounds = published.machine.v2_events().bounds();
        let end = bounds.end.min(from + limits::V2_HISTORY_CHUNK_EVENTS);
        (EventRows::pin(&published.overlay, shared.state.view(), from..end), end)
    };

    let next = rows.search(searches, |reply, found| drop(reply.send(Ok(Some(found)))))?;
    if next >= end {
        // The whole chunk was read. An empty chunk means that the history has ended.
        return Ok(if from < end { next } else { u64::MAX });
    }

    // The read stopped at a missing event, so old events have been deleted from the history.
    // Searches that begin before the oldest remaining event may have missed a match, and fail with
    // etcd's error 401 (event index cleared).
    let (oldest, index) = {
        let published = shared.state.read();
        let machine = &published.machine;
        (machine.v2_events().first().max(next + 1), machine.v2().index())
    };
    for (search, reply) in searches.take(|search, _| search.from < oldest) {
        drop(reply.send(Err(history::cleared(oldest, search.from, index))));
    }
    Ok(oldest)
}
