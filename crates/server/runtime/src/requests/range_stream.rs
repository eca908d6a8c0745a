//! Reads a range in chunks, at the pace of its client.

use std::sync::atomic::AtomicBool;

use member::Shared;
use mvcc::kv::Pair;
use mvcc::{CursorStep, RangeCursor, RangeReply};
use proto::etcdserverpb::RangeRequest;
use types::{EtcdError, limits};

use crate::handle::Handle;
use crate::requests::reads::check_wanted;
use crate::requests::rows::{blocking_rows, settle};

/// The result of a range request, returned in chunks. All chunks show the revision at which the
/// range started. The stream does not protect this revision from compaction, because the reader
/// decides how long reading takes. If a compaction removes the revision, the stream ends with an
/// error.
pub struct RangeStream {
    handle: Handle,
    /// The position in the range. `None` while a chunk is being read, and after the last chunk.
    cursor: Option<RangeCursor>,
}

/// A chunk of a [`RangeStream`].
#[derive(Debug)]
pub struct RangeChunk {
    /// Key-value pairs in their stored form.
    pub kvs: Vec<Pair>,
    /// Only in the last chunk: the totals of the whole range, without key-value pairs.
    pub summary: Option<RangeReply>,
}

impl Handle {
    /// Starts a range that is returned in chunks.
    ///
    /// # Errors
    /// The errors of the request itself.
    pub async fn range_stream(&self, request: &RangeRequest) -> Result<RangeStream, EtcdError> {
        let cursor = self.with_machine(|machine| machine.store().cursor(request)).await?;
        Ok(RangeStream { handle: self.clone(), cursor: Some(cursor) })
    }
}

impl RangeStream {
    /// Whether the last chunk has been read.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.cursor.is_none()
    }

    /// Reads the next chunk of the range. A chunk ends after `pairs_max` pairs, or with the pair
    /// that reaches `bytes_max`. Returns `None` after the last chunk.
    ///
    /// # Errors
    /// `Compacted` when a compaction has removed the revision that the range shows.
    pub async fn next(
        &mut self,
        pairs_max: usize,
        bytes_max: usize,
    ) -> Result<Option<RangeChunk>, EtcdError> {
        // The cursor moves to the read thread, and comes back with the chunk.
        let Some(mut cursor) = self.cursor.take() else { return Ok(None) };
        let read = self.handle.blocking(move |inner, wanted| {
            let step = step_chunk(&inner.shared, wanted, &mut cursor, pairs_max.max(1))?;
            let kvs = settle(inner, cursor.drain(bytes_max, &blocking_rows(inner)))?;

            // `bytes_max` may leave pairs in the cursor, even at the end of the range.
            let is_last = step == CursorStep::Done && cursor.pending() == 0;
            let summary = is_last.then(|| cursor.summary());
            Ok((RangeChunk { kvs, summary }, cursor))
        });
        let (chunk, cursor) = read.await?;

        if chunk.summary.is_none() {
            self.cursor = Some(cursor);
        }
        Ok(Some(chunk))
    }
}

/// Reads from the range until there are enough pairs for a chunk or the range ends.
fn step_chunk(
    shared: &Shared,
    wanted: &AtomicBool,
    cursor: &mut RangeCursor,
    pairs_max: usize,
) -> Result<CursorStep, EtcdError> {
    loop {
        check_wanted(wanted)?;

        // A compaction may have run since the last step, while the lock was released.
        let published = shared.state.blocking_read();
        let store = published.machine.store();
        if cursor.read_revision() < store.compacted_revision() {
            return Err(EtcdError::Compacted);
        }

        let step = cursor.step_chunk(store, pairs_max, limits::RANGE_CHUNK_KEYS)?;
        if step == CursorStep::Done || cursor.pending() >= pairs_max {
            return Ok(step);
        }
    }
}
