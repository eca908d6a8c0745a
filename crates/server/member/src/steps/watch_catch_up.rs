//! The step that sends past events to watchers that are behind.
//!
//! Invariants: no lock is held while the database is read.

mod history;

use mvcc::HistoryError;
use mvcc::watch::{Chunk, FetchedChunk};

use super::{FatalError, Next, Step};
use crate::host::Host;
use crate::shared::history::RowReader;
use crate::steps::handles::CatchUpHandles;
use crate::watch::Table;

/// Maximum number of a closed stream's watchers that are removed per acquisition of the watcher
/// table's lock. Removing this many takes about a millisecond.
const REMOVED_AT_ONCE: usize = 1000;
/// Maximum number of `prev_kv` lookups per acquisition of the state lock, which blocks writes.
const LOOKUPS_AT_ONCE: usize = 2000;

/// Sends past events to v3 watchers chunk by chunk, and removes the watchers of closed streams.
pub struct CatchUp {
    shared: CatchUpHandles,
    stage: Option<Stage>,
}

/// The next action on a chunk of past events that was read from the database: add the previous
/// values (`prev_kv`), or send the events to the watchers.
enum Stage {
    AddPrevious(Chunk),
    Send(FetchedChunk),
}

impl CatchUp {
    pub(super) fn new(shared: &CatchUpHandles) -> Self {
        Self { shared: shared.clone(), stage: None }
    }

    fn begin(&mut self, host: &dyn Host) -> Result<Next, HistoryError> {
        let state = &*self.shared.state;
        let hub = &self.shared.watch;
        let compacted = state.read().machine.store().compacted_revision();
        let mut table = hub.lock_table();
        let Table { watchers, queues, ended } = &mut *table;

        // A closed stream may have many watchers. They are removed in parts, so that other threads
        // get the table's lock in between.
        if let Some(stream) = ended.last() {
            // `remove_some` returns true once the stream has no watcher left.
            if watchers.remove_some(*stream, REMOVED_AT_ONCE) {
                ended.pop();
            }
            return Ok(Next::Yield);
        }

        // Watchers that are only a little behind are served without reading the database.
        // `catch_up_recent` sends them events from memory. It returns false if no watcher waits, or
        // if the next watcher needs older events.
        let limits = hub.chunk_limits(host.free_memory());
        if watchers.catch_up_recent(
            compacted,
            limits.bytes,
            &mut hub.sink(queues, &|| host.free_memory()),
        ) {
            return Ok(Next::Yield);
        }

        // The database may be slow, so the table is unlocked before the read.
        let Some(backlog) = watchers.plan_backlog() else { return Ok(Next::Idle) };
        drop(table);
        self.stage = Some(Stage::AddPrevious(history::read_chunk(state, backlog, limits)?));
        Ok(Next::Again)
    }

    fn add_previous(&mut self, mut chunk: Chunk) -> Result<Next, HistoryError> {
        let state = &*self.shared.state;
        self.stage = Some(if chunk.needs_look_up() {
            chunk.look_up(state.read().machine.store(), LOOKUPS_AT_ONCE);
            Stage::AddPrevious(chunk)
        } else {
            // Previous values that a compaction has deleted in the meantime are left out.
            Stage::Send(chunk.fetch(&RowReader::new(state.view(), state))?)
        });
        Ok(Next::Again)
    }

    fn send(&mut self, mut chunk: FetchedChunk, host: &dyn Host) -> Next {
        let hub = &self.shared.watch;
        let Table { watchers, queues, .. } = &mut *hub.lock_table();
        // One call serves only a limited number of watchers, and returns true if more watchers
        // remain to be served.
        if watchers.catch_up(&mut chunk, &mut hub.sink(queues, &|| host.free_memory())) {
            self.stage = Some(Stage::Send(chunk));
        }
        Next::Yield
    }
}

impl Step for CatchUp {
    type Message = ();

    fn receive(&mut self, (): ()) {}

    fn run(&mut self, host: &dyn Host) -> Result<Next, FatalError> {
        match self.stage.take() {
            None => self.begin(host),
            Some(Stage::AddPrevious(chunk)) => self.add_previous(chunk),
            Some(Stage::Send(chunk)) => Ok(self.send(chunk, host)),
        }
        .map_err(FatalError::during("read database"))
    }
}
