//! The database file as the body of a snapshot.

use std::sync::Arc;
use std::time::Instant;

use backend::View;
use member::Shared;
use peers::SnapshotBody;

/// The content of the database file at one moment, to be sent to another member or to a backup.
pub(crate) struct PinnedBody {
    view: Arc<dyn View>,
    shared: Arc<Shared>,
    began: Instant,
}

impl PinnedBody {
    pub(crate) fn new(view: Arc<dyn View>, shared: Arc<Shared>) -> Self {
        Self { view, shared, began: Instant::now() }
    }
}

impl Drop for PinnedBody {
    fn drop(&mut self) {
        self.shared.stats.database_reads.observe(self.began.elapsed());
    }
}

impl SnapshotBody for PinnedBody {
    fn len(&self) -> u64 {
        self.view.image_len()
    }

    fn read_at(&self, offset: u64, buf: &mut [u8]) -> std::io::Result<usize> {
        self.view.read_image(offset, buf).map_err(std::io::Error::other)
    }
}
