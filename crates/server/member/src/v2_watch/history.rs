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
use crate::v2_watch::notice::V2Notice;

/// The rows of some v2 events, as they were at one moment.
pub(crate) struct EventRows {
    overlay: Overlay,
    view: Arc<dyn View>,
    indexes: Range<u64>,
}

impl EventRows {
    /// Collects the rows of the events with these indexes. `view` is a view of the database that
    /// was taken while holding the lock on the overlay.
    #[must_use]
    pub(crate) fn pin(overlay: &Overlay, view: Arc<dyn View>, indexes: Range<u64>) -> Self {
        let start = row_key(indexes.start);
        let end = row_key(indexes.end);
        Self { overlay: overlay.part(Bucket::V2Events, &start..&end), view, indexes }
    }

    /// Collects the rows of those events in `indexes` that the history still has. New writes push
    /// the oldest events out at any time, so the bounds are read under the same lock as the rows.
    pub(crate) fn pin_kept(shared: &Shared, indexes: Range<u64>) -> Self {
        let published = shared.state.blocking_read();
        let oldest = published.machine.v2_events().bounds().start;
        let start = indexes.start.max(oldest).min(indexes.end);
        Self::pin(&published.overlay, shared.state.view(), start..indexes.end)
    }

    /// The index of the oldest of these events.
    pub(crate) fn start(&self) -> u64 {
        self.indexes.start
    }

    /// Calls `visit` for the rows in ascending order of their index. Stops at the first index that
    /// has no row and returns it, or returns the end of the range.
    ///
    /// # Errors
    /// The database cannot be read, or `visit` reports a malformed row.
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
            // The scan goes on to the next row that exists. Stop at a gap, so that no caller skips
            // an event without noticing.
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

    /// Passes the events to `searches`. Returns the same as [`EventRows::visit`].
    ///
    /// # Errors
    /// As [`EventRows::visit`].
    pub(crate) fn search<T>(
        &self,
        searches: &mut Searches<T>,
        mut respond: impl FnMut(T, &Arc<V2Notice>),
    ) -> Result<u64, HistoryError> {
        self.visit(|index, row| {
            // The head of a row decides who wants the event, so most rows are never decoded.
            let responded = searches.served_by(index, EventHead::parse(row)?);
            if !responded.is_empty() {
                let event = event_rows::decode(index, row)?;
                let notice = Arc::new(V2Notice::new(Arc::new(event)));
                responded.into_iter().for_each(|tag| respond(tag, &notice));
            }
            Some(())
        })
    }
}

#[cfg(test)]
mod tests;
