//! Finds out from the v2 history what a path held when a directory above it was removed.
//!
//! The removal of a directory is a single event, which does not say what the directory contained.
//! To list that event as the delete of a key, one must know whether the key existed at the time.
//! The newest earlier event that concerns the key's path tells that.

use std::ops::ControlFlow;

use mvcc::HistoryError;
use types::limits;
use v2store::{Action, EventHead, event_rows};

use crate::shared::Shared;
use crate::v2_watch::history::EventRows;

/// What a path holds at one point of the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Occupant {
    Nothing,
    Key,
    Directory,
    /// The events that would tell have not been read, or have left the history.
    Unknown,
}

impl Occupant {
    /// Returns the state from which [`Occupant::follow`] can read `rows`.
    ///
    /// Older events are read only if they matter: if the first event in `rows` that concerns
    /// `path` is the removal of a directory above it. That search ends at the previous event that
    /// concerns `path`, so the searches for consecutive ranges read the history at most once more.
    ///
    /// # Errors
    /// The database cannot be read, or has a malformed row.
    pub(crate) fn before(
        shared: &Shared,
        path: &str,
        rows: &EventRows,
    ) -> Result<Self, HistoryError> {
        let mut directory_created = None;
        rows.visit_while(|index, row| {
            let head = EventHead::parse(row)?;
            if removes_ancestor(head, path) {
                directory_created = Some(event_rows::decode(index, row)?.prev_node?.created_index);
                return Some(ControlFlow::Break(()));
            }

            let concerns_path = head.path == path || is_below(head.path, path);
            Some(if concerns_path { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
        let Some(directory_created) = directory_created else { return Ok(Self::Unknown) };

        // Search backwards, chunk by chunk. Nothing can be older than the directory that holds it.
        let mut end = rows.start();
        while end > directory_created {
            let start = end.saturating_sub(limits::V2_HISTORY_CHUNK_EVENTS).max(directory_created);
            let older = EventRows::pin_kept(shared, start..end);

            let mut occupant = Self::Unknown;
            older.visit(|index, row| occupant.follow(path, index, row))?;

            let is_end_of_history = older.start() > start;
            if occupant != Self::Unknown || is_end_of_history {
                return Ok(occupant);
            }
            end = start;
        }

        Ok(Self::Nothing)
    }

    /// Becomes what `path` holds after an event. Returns `None` if the event's row is malformed.
    pub(crate) fn follow(&mut self, path: &str, index: u64, row: &[u8]) -> Option<()> {
        let head = EventHead::parse(row)?;
        if removes_ancestor(head, path) {
            *self = Self::Nothing;
        } else if is_below(head.path, path) {
            // A write creates the missing directories above its key, without events of their own.
            *self = Self::Directory;
        } else if head.path == path {
            let event = event_rows::decode(index, row)?;
            *self = match event.action {
                Action::Delete | Action::CompareAndDelete | Action::Expire => Self::Nothing,
                _ if event.node.dir => Self::Directory,
                _ => Self::Key,
            };
        }
        Some(())
    }
}

/// Whether an event removes a directory that `path` lies in, at any depth.
pub(crate) fn removes_ancestor(event: EventHead<'_>, path: &str) -> bool {
    event.removes_directory && is_below(path, event.path)
}

fn is_below(path: &str, directory: &str) -> bool {
    path.strip_prefix(directory).is_some_and(|rest| rest.starts_with('/'))
}
