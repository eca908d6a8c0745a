//! The step that reads entries from the log's files for followers that are behind.
//!
//! Never:      stops the member: a follower whose entries cannot be read gets a snapshot.
//! Source:     docs/decisions/0066.

use std::collections::{BTreeMap, VecDeque};

use consensus::Input;
use types::{NodeId, with_causes};
use wal::Lookup;

use super::{FatalError, Next, Step};
use crate::host::Host;
use crate::steps::handles::FetchHandles;

/// The file positions of followers are cached. If the cache has more than this many followers, it
/// is cleared when a request arrives while no other request is queued.
const LOOKUPS_MAX: usize = 16;

/// Reads entries from the WAL for followers that need entries which are no longer in memory. It
/// serves raft's requests round-robin, and queues at most one request for each follower.
pub struct Fetch {
    shared: FetchHandles,
    requests: VecDeque<consensus::Fetch>,
    lookups: BTreeMap<NodeId, Lookup>,
}

impl Fetch {
    pub(super) fn new(shared: &FetchHandles) -> Self {
        Self { shared: shared.clone(), requests: VecDeque::new(), lookups: BTreeMap::new() }
    }
}

impl Step for Fetch {
    type Message = consensus::Fetch;

    fn receive(&mut self, request: consensus::Fetch) {
        // A queued request may be in the middle of a scan, whose position is in `lookups`. So the
        // cache is cleared only while no request is queued.
        if self.requests.is_empty() && self.lookups.len() > LOOKUPS_MAX {
            self.lookups.clear();
        }

        // If a request for the same follower is still queued, raft made it in an earlier term, so
        // the new request replaces it.
        self.requests.retain(|earlier| earlier.to != request.to);
        self.requests.push_back(request);
    }

    fn run(&mut self, host: &dyn Host) -> Result<Next, FatalError> {
        let Some(request) = self.requests.pop_front() else { return Ok(Next::Idle) };
        let consensus::Fetch { to, first, last, settled } = request;
        let disk = self.shared.options.disk.as_ref();
        let dir = &self.shared.options.paths.wal;

        match self.lookups.entry(to).or_default().read(
            disk,
            dir,
            (first..=last, usize::MAX),
            settled,
        ) {
            // The scan of the WAL has not reached the end of the requested entries yet. Requeue the
            // request, so that a long scan does not delay the other followers.
            Ok(None) => self.requests.push_back(request),
            Ok(Some(entries)) => host.send(Input::Fetched(request, entries).into()),
            Err(error) => {
                let error = with_causes(&error);
                tracing::warn!(%to, %first, error, "cannot read the log for a follower, which \
                    gets a snapshot instead");
                host.send(Input::Fetched(request, Vec::new()).into());
            }
        }

        Ok(if self.requests.is_empty() { Next::Idle } else { Next::Again })
    }
}
