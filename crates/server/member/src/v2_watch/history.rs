//! Reads past events of the v2 tree from their rows in the database.
//!
//! Source:     docs/decisions/0032-v2-history-in-rows.md.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use backend::{Overlay, Reader, View};
use mvcc::HistoryError;
use types::Bucket;
use v2store::event_rows::{self, row_key};
use v2store::{EventHead, Searches};

use crate::shared::Shared;
use crate::shared::history::read_error;
use crate::v2_watch::notice::{Offer, V2Delivery, V2EventRow, V2Notice};

/// A read snapshot of the database rows for a range of v2 events. Later writes do not change it.
pub(crate) struct EventRows {
    overlay: Overlay,
    view: Arc<dyn View>,
    indexes: Range<u64>,
}

impl EventRows {
    /// Takes a snapshot of the rows of the events with these indexes. `overlay` holds the writes
    /// that are not committed to the database yet, and `view` shows the database. The caller must
    /// have taken `view` while holding the lock on the overlay, so that the two are consistent.
    #[must_use]
    pub(crate) fn pin(overlay: &Overlay, view: Arc<dyn View>, indexes: Range<u64>) -> Self {
        let start = row_key(indexes.start);
        let end = row_key(indexes.end);
        Self { overlay: overlay.part(Bucket::V2Events, &start..&end), view, indexes }
    }

    /// Takes a snapshot of the rows of those events in `indexes` that the history still has. A new
    /// write can drop the oldest events from the history at any time, so the oldest available index
    /// is read under the same lock as the rows.
    pub(crate) fn pin_kept(shared: &Shared, indexes: Range<u64>) -> Self {
        let published = shared.state.blocking_read();
        let oldest = published.machine.v2_events().bounds().start;
        let start = indexes.start.max(oldest).min(indexes.end);
        Self::pin(&published.overlay, shared.state.view(), start..indexes.end)
    }

    /// The first index of the range. After [`EventRows::pin_kept`], it is higher than the requested
    /// start if the history no longer has the older events.
    pub(crate) fn start(&self) -> u64 {
        self.indexes.start
    }

    /// Calls `visit` for the rows in ascending order of their index. Stops at the first index that
    /// has no row and returns that index, or returns the end of the range.
    ///
    /// # Errors
    /// The database cannot be read, or `visit` returns `None`, which means that a row is malformed.
    pub(crate) fn visit(
        &self,
        mut visit: impl FnMut(u64, &[u8]) -> Option<()>,
    ) -> Result<u64, HistoryError> {
        self.visit_while(|index, row| visit(index, row).map(ControlFlow::Continue))
    }

    /// Like [`EventRows::visit`], but also stops at the index for which `visit` breaks.
    ///
    /// # Errors
    /// As [`EventRows::visit`].
    pub(crate) fn visit_while(
        &self,
        mut visit: impl FnMut(u64, &[u8]) -> Option<ControlFlow<()>>,
    ) -> Result<u64, HistoryError> {
        let Range { mut start, end } = self.indexes;
        let mut malformed = None;
        let reader = Reader::new(&self.overlay, &self.view);
        let scanned = reader.scan(Bucket::V2Events, &row_key(start), &mut |key, row| {
            // If an event has no row, the scan would silently continue with the next row that
            // exists. Stop at the gap instead, so that no caller skips an event without noticing.
            if start >= end || key != row_key(start) {
                return ControlFlow::Break(());
            }

            let Some(flow) = visit(start, row) else {
                malformed = Some(format!("malformed row of v2 event {start}"));
                return ControlFlow::Break(());
            };
            flow?;

            start += 1;
            ControlFlow::Continue(())
        });

        scanned.map_err(|error| read_error(&error))?;
        match malformed {
            Some(message) => Err(HistoryError(message)),
            None => Ok(start),
        }
    }

    /// Matches these events against `searches`, the watchers that look for a past event. A search
    /// that matches is removed, and `respond` is called with its tag (the caller's value of type
    /// `T`) and the event. Returns the index at which reading stopped, like [`EventRows::visit`].
    ///
    /// # Errors
    /// As [`EventRows::visit`].
    pub(crate) fn search<T>(
        &self,
        searches: &mut Searches<T>,
        mut respond: impl FnMut(T, V2Delivery),
    ) -> Result<u64, HistoryError> {
        self.visit(|index, row| {
            // The event's path and flags (`EventHead`) are enough to find the matching searches, so
            // most rows are never fully decoded.
            let responded = searches.served_by(index, EventHead::parse(row)?);
            if !responded.is_empty() {
                let event = event_rows::decode(index, row)?;

                // Many searches could hold many different large events. So a large event is not
                // kept, but read again once its client has reserved the memory.
                let fits = false;
                let mut offer = Offer::new(Arc::new(V2Notice::new(Arc::new(event))), fits);
                responded.into_iter().for_each(|tag| respond(tag, offer.for_watcher(0)));
            }
            Some(())
        })
    }
}

impl V2EventRow {
    /// Reads the event, which may block. Returns `None` if the history no longer has it.
    ///
    /// # Errors
    /// The database cannot be read, or the row is malformed.
    pub fn read(self, shared: &Shared) -> Result<Option<V2Notice>, HistoryError> {
        let mut event = None;
        EventRows::pin_kept(shared, self.index..self.index + 1).visit(|index, row| {
            event = Some(event_rows::decode(index, row)?);
            Some(())
        })?;
        Ok(event.map(|event| V2Notice::new(Arc::new(event))))
    }
}

#[cfg(test)]
mod tests;
