//! Reads values that are not in memory.
//!
//! Reading a few values from the page cache takes less time than a switch to another thread. So a
//! small read first runs on the thread of its request, and gives up if it would wait for the disk.

use std::cell::Cell;
use std::sync::Arc;

use backend::View;
use member::shared::history::{OverlayHistory, RowReader};
use member::shared::state::Published;
use mvcc::{History, HistoryError, ReplyMemory, Room};
use shares::{Client, Resource};
use types::{EtcdError, limits};

use crate::handle::{Handle, Inner};
use crate::threads::read_threads;
use crate::threads::stop::StopReason;

/// The rows of the database at one moment, and all that are written later. Drop it soon, because
/// the database cannot reuse their pages meanwhile.
pub struct PinnedRows {
    handle: Handle,
    view: Arc<dyn View>,
}

/// The memory of a response that needs no reservation.
#[derive(Default)]
struct SmallReply {
    bytes: Cell<usize>,
}

impl Handle {
    /// Keeps the rows readable that the database has now, even if a compaction deletes them.
    #[must_use]
    pub fn pin_rows(&self) -> PinnedRows {
        PinnedRows { handle: self.clone(), view: self.inner().shared.state.view() }
    }
}

impl PinnedRows {
    /// Runs `read`, which may be called twice. `is_small` says that it reads only a few values.
    ///
    /// # Errors
    /// `RequestTooManyRequests` if the client's wait for a thread fails; `Stopped` if the database
    /// cannot be read.
    pub async fn read<R: Send + 'static>(
        &self,
        client: &Client,
        is_small: bool,
        read: impl Fn(&dyn History) -> Result<R, HistoryError> + Send + 'static,
    ) -> Result<R, EtcdError> {
        let inner = Arc::clone(self.handle.inner());

        // Any failure here is ignored: the read on a thread finds the real errors again.
        if is_small {
            let published = inner.shared.state.read_async().await;
            let newer =
                OverlayHistory { overlay: &published.overlay, view: &inner.shared.state.view() };
            if let Ok(done) = read(&RowReader::nonblocking(Arc::clone(&self.view), &newer)) {
                return Ok(done);
            }
        }

        let threads = if is_small { Resource::ShortReads } else { Resource::LongReads };
        let view = Arc::clone(&self.view);
        read_threads::run(client, threads, move |_| {
            settle(&inner, read(&RowReader::new(view, &*inner.shared.state)).map(Ok))
        })
        .await
    }
}

impl ReplyMemory for SmallReply {
    fn reserve(&self, bytes: usize) -> Room {
        self.bytes.set(self.bytes.get() + bytes);
        if self.bytes.get() <= limits::RESPONSE_SMALL_BYTES { Room::Now } else { Room::Never }
    }
}

/// Runs `read` while the caller holds the lock on `published`. Returns `None` if `read` fails for
/// any reason. The caller must then repeat the read on a thread, which also finds the real errors.
pub(crate) fn read_without_blocking<R>(
    inner: &Inner,
    published: &Published,
    read: impl FnOnce(&dyn History, &dyn ReplyMemory) -> Result<Result<R, EtcdError>, HistoryError>,
) -> Option<R> {
    let rows = OverlayHistory { overlay: &published.overlay, view: &inner.shared.state.view() };
    let reader = RowReader::nonblocking(Arc::clone(rows.view), &rows);
    match read(&reader, &SmallReply::default()) {
        Ok(Ok(reply)) => Some(reply),
        Ok(Err(_)) | Err(_) => None,
    }
}

/// Returns a reader for a thread that may block.
pub(crate) fn blocking_rows(inner: &Inner) -> RowReader<'_> {
    RowReader::new(inner.shared.state.view(), &*inner.shared.state)
}

/// Converts the result of a read. If the database could not be read, that is fatal for this
/// member: the member stops, and the client gets an error in place of a wrong response.
pub(crate) fn settle<T>(
    inner: &Inner,
    read: Result<Result<T, EtcdError>, HistoryError>,
) -> Result<T, EtcdError> {
    read.unwrap_or_else(|error| {
        inner.router.stop.begin(StopReason::FatalError(format!("read database: {error}")));
        Err(EtcdError::Stopped)
    })
}
