//! The step that sends past events to watchers that are behind.
//!
//! Invariants: no lock is held while the database is read.

mod history;

use mvcc::HistoryError;
use mvcc::watch::Chunk;

use super::{FatalError, Next, Step};
use crate::host::Host;
use crate::steps::handles::CatchUpHandles;
use crate::watch::Table;

/// Maximum number of watchers of closed streams removed per acquisition of the watcher table's
/// lock. Removing this many takes about a millisecond.
const REMOVED_AT_ONCE: usize = 1000;
/// Maximum number of previous pairs looked up under one lock of the store, which blocks writes.
const LOOKUPS_AT_ONCE: usize = 2000;

/// Sends past events to v3 watchers chunk by chunk, and removes the watchers of closed streams.
pub struct CatchUp {
    shared: CatchUpHandles,
    chunk: Option<(Chunk, Stage)>,
}

/// What happens next to a chunk that was read.
enum Stage {
    FindPrevious,
    ReadPrevious,
    Send,
}

impl CatchUp {
    pub(super) fn new(shared: &CatchUpHandles) -> Self {
        Self { shared: shared.clone(), chunk: None }
    }

    fn begin(&mut self, host: &dyn Host) -> Result<Next, HistoryError> {
        let (state, hub) = (&*self.shared.state, &self.shared.watch);
        let compacted = state.read().machine.store().compacted_revision();
        let mut table = hub.lock_table();
        let Table { watchers, queues, ended } = &mut *table;
        if let Some(stream) = ended.last() {
            if watchers.remove_some(*stream, REMOVED_AT_ONCE) {
                ended.pop();
            }
            return Ok(Next::Yield);
        }
        let bytes_max = hub.chunk_bytes(&|| host.free_memory());
        if watchers.catch_up_recent(
            compacted,
            bytes_max,
            &mut hub.sink(queues, &|| host.free_memory()),
        ) {
            return Ok(Next::Yield);
        }
        let Some(revisions) = watchers.wanted_history() else { return Ok(Next::Idle) };
        let stage = if watchers.wants_previous() { Stage::FindPrevious } else { Stage::Send };
        drop(table);
        self.chunk = Some((history::read_chunk(state, revisions, bytes_max)?, stage));
        Ok(Next::Again)
    }

    fn proceed(
        &mut self,
        mut chunk: Chunk,
        stage: Stage,
        host: &dyn Host,
    ) -> Result<Next, HistoryError> {
        let (state, hub) = (&*self.shared.state, &self.shared.watch);
        let next = match stage {
            Stage::FindPrevious => {
                let has_more = chunk.look_up(state.read().machine.store(), LOOKUPS_AT_ONCE);
                if has_more { Stage::FindPrevious } else { Stage::ReadPrevious }
            }
            Stage::ReadPrevious => {
                // Previous values that a compaction has deleted in the meantime are left out.
                chunk.fetch(state)?;
                Stage::Send
            }
            Stage::Send => {
                let Table { watchers, queues, .. } = &mut *hub.lock_table();
                watchers.catch_up(chunk, &mut hub.sink(queues, &|| host.free_memory()));
                return Ok(Next::Yield);
            }
        };
        self.chunk = Some((chunk, next));
        Ok(Next::Again)
    }
}

impl Step for CatchUp {
    type Message = ();

    fn receive(&mut self, (): ()) {}

    fn run(&mut self, host: &dyn Host) -> Result<Next, FatalError> {
        match self.chunk.take() {
            None => self.begin(host),
            Some((chunk, stage)) => self.proceed(chunk, stage, host),
        }
        .map_err(FatalError::during("read database"))
    }
}
