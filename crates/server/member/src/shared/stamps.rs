//! A point-in-time view of the *stamps*: the rows that record the time and author of each change.

use std::sync::Arc;

use authors::Visit;
use backend::{Overlay, Reader, View};
use mvcc::HistoryError;
use types::Bucket;

use crate::shared::history::read_error;
use crate::shared::state::State;

/// A point-in-time view of the bucket `etchAuthors`, which records the time and the author (the
/// *stamp*) of each change. It can be read without a lock.
pub struct Stamps {
    overlay: Overlay,
    view: Arc<dyn View>,
}

impl State {
    /// Returns a view of the times and authors of all changes applied so far.
    pub fn stamps(&self) -> Stamps {
        let published = self.blocking_read();
        let mut overlay = published.overlay.part(Bucket::Authors, &[][..]..&[u8::MAX][..]);
        overlay.extend(published.machine.authors().open_rows());
        Stamps { overlay, view: self.view() }
    }
}

impl authors::Rows for Stamps {
    fn scan(&self, from: &[u8], visit: Visit<'_>) -> Result<(), HistoryError> {
        let reader = Reader::new(&self.overlay, &self.view);
        reader.scan(Bucket::Authors, from, visit).map_err(|error| read_error(&error))
    }
}
