//! Reads past events of the v2 tree from their rows in the database.
//!
//! Source:     docs/decisions/0032-v2-history-in-rows.md.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use backend::{Overlay, Reader, View};
use mvcc::HistoryError;
use types::{Bucket, limits};
use v2store::event_rows::{self, row_key};
use v2store::{EventHead, Searches};

use crate::shared::Shared;
use crate::shared::history::read_error;
use crate::v2_watch::notice::V2Notice;
use crate::v2_watch::removals::{Removed, Subject};

/// The changes of one key among some events.
#[derive(Clone, Debug, Default)]
pub struct V2Changes {
    /// The index of each change and whether it has removed the key, newest first.
    pub changes: Vec<(u64, bool)>,
    /// The index of the oldest event that was looked at, if the history has older ones.
    pub next: Option<u64>,
}

/// Searches one chunk of the events before the index `before` for the changes of a path.
///
/// # Errors
/// The database cannot be read, or has a malformed row.
pub fn changes_of(shared: &Shared, path: &str, before: u64) -> Result<V2Changes, HistoryError> {
    let kept = shared.state.blocking_read().machine.v2_events().bounds();
    let end = before.min(kept.end);
    let start = end.saturating_sub(limits::V2_HISTORY_CHUNK_EVENTS);

    let rows = EventRows::pin_kept(shared, start..end);
    let removals = Subject { path: path.as_bytes(), is_prefix: false }.removals(shared, &rows)?;
    let changes = rows.changes_of(path, &removals)?;
    Ok(V2Changes { changes, next: (start > kept.start).then_some(start) })
}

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

    /// Returns the index of each change of the key at `path`, and whether that change has removed
    /// the key, newest first. `removals` are those of the directories above the key.
    fn changes_of(
        &self,
        path: &str,
        removals: &BTreeMap<u64, Removed>,
    ) -> Result<Vec<(u64, bool)>, HistoryError> {
        let mut changes = Vec::new();
        self.visit(|index, row| {
            let head = EventHead::parse(row)?;
            if let Some(Removed::Key | Removed::Unknown) = removals.get(&index) {
                // The key has no event of its own when a directory above it is removed.
                let is_removed = true;
                changes.push((index, is_removed));
            } else if head.path == path {
                // A directory can have had the key's name. That concerns the key only if the
                // directory has replaced it, which even a refresh can do.
                let event = event_rows::decode(index, row)?;
                let was_key = event.prev_node.is_some_and(|previous| !previous.dir);
                let is_change = if event.node.dir { was_key } else { !head.refresh };
                if is_change {
                    let is_removed = event.node.value.is_none();
                    changes.push((index, is_removed));
                }
            }
            Some(())
        })?;

        changes.reverse();
        Ok(changes)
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
