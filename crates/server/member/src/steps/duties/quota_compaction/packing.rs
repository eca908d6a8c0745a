//! Asks `Flush` to pack the database when compactions have left many half-empty pages.
//!
//! A compaction frees a page only if it deletes nearly all rows of that page. The quota counts
//! whole pages, so the gaps between live rows would fill the quota, and no further compaction could
//! help.

use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;
use types::Revision;

use crate::host::Host;
use crate::message::{Defragmented, Message, ToFlush};

/// The database is packed if the space between rows takes at least this fraction (one in so many
/// bytes) of the pages in use.
const GAPS_ONE_IN: u64 = 8;

#[derive(Default)]
pub(super) struct Packing {
    /// The compacted revision when the last packing began. Only a compaction leaves new gaps
    /// between the rows of v3 keys, so there is no further packing until that revision changes.
    began_at: Option<Revision>,
    running: Option<oneshot::Receiver<Defragmented>>,
}

impl Packing {
    /// Begins to pack if the pages in use (`used_bytes`) are much larger than the rows in them
    /// (`row_bytes`), at most once per compaction.
    pub(super) fn begin_if_sparse(
        &mut self,
        (used_bytes, row_bytes): (u64, u64),
        compacted: Revision,
        host: &dyn Host,
    ) {
        let is_sparse = used_bytes.saturating_sub(row_bytes) >= used_bytes / GAPS_ONE_IN;
        if is_sparse && self.began_at != Some(compacted) && !self.is_running() {
            let (done, running) = oneshot::channel();
            host.send(Message::Flush(ToFlush::Pack(done)));
            self.began_at = Some(compacted);
            self.running = Some(running);
        }
    }

    pub(super) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// Returns true exactly one time for each packing that has ended, and clears `running`. A
    /// request that `Flush` has dropped without a result counts as ended too.
    pub(super) fn poll_end(&mut self) -> bool {
        self.running.take_if(|running| running.try_recv() != Err(TryRecvError::Empty)).is_some()
    }
}
