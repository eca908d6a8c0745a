//! Lists the indexes at which one v2 key has changed, for the console.

use std::collections::BTreeMap;

use mvcc::HistoryError;
use types::limits;
use v2store::{EventHead, event_rows};

use crate::shared::Shared;
use crate::v2_watch::history::EventRows;
use crate::v2_watch::removals::{Removed, Subject};

/// What an event has done to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum V2Change {
    /// The key got a value.
    Written,
    /// The key was deleted, has expired, or was replaced by a directory.
    Removed,
    /// A directory above the key was removed, and the history is too short to tell whether the key
    /// existed then.
    RemovedIfItExisted,
}

/// The changes of one v2 key that [`changes_of`] has found in one chunk of the history.
#[derive(Clone, Debug, Default)]
pub struct V2Changes {
    /// Each change with its index, newest first.
    pub changes: Vec<(u64, V2Change)>,
    /// The value to pass as `before` to continue the search with older events; `None` if the
    /// history has no older events.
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
    let changes = changes_in(&rows, path, &removals)?;
    Ok(V2Changes { changes, next: (start > kept.start).then_some(start) })
}

/// Returns each change of the key at `path` with its index, newest first. `removals` holds the
/// events that have removed a directory above the key.
fn changes_in(
    rows: &EventRows,
    path: &str,
    removals: &BTreeMap<u64, Removed>,
) -> Result<Vec<(u64, V2Change)>, HistoryError> {
    let mut changes = Vec::new();
    rows.visit(|index, row| {
        let head = EventHead::parse(row)?;

        // The key has no event of its own when a directory above it is removed. If `path` named a
        // directory at that time (`Removed::Directory`), no branch applies and nothing is listed.
        let removed = removals.get(&index);
        if removed == Some(&Removed::Key) {
            changes.push((index, V2Change::Removed));
        } else if removed == Some(&Removed::Unknown) {
            changes.push((index, V2Change::RemovedIfItExisted));
        } else if head.path == path {
            // At other times, `path` may have named a directory instead of the key. An event of
            // that directory is a change of the key only if the directory replaced the key, which
            // even a TTL refresh can do. A refresh of the key itself is not a change.
            let event = event_rows::decode(index, row)?;
            let was_key = event.prev_node.is_some_and(|previous| !previous.dir);
            let is_change = if event.node.dir { was_key } else { !head.refresh };
            if is_change {
                let has_value = event.node.value.is_some();
                changes
                    .push((index, if has_value { V2Change::Written } else { V2Change::Removed }));
            }
        }
        Some(())
    })?;

    changes.reverse();
    Ok(changes)
}

#[cfg(test)]
mod tests {
    use backend::{Engine, MemoryEngine, Overlay};
    use types::Op;
    use v2store::{EventLog, HistoryLimits, Lifetime, Store};

    use super::*;

    #[test]
    fn the_events_of_a_directory_are_not_changes_of_a_key_with_its_name() {
        let mut store = Store::new();
        let mut log = EventLog::new(HistoryLimits { events: 1000, bytes: 1 << 30 }, 0, 0..0);
        let applied = [
            store.set("/1/x", true, "", Lifetime::default()),
            store.delete("/1/x", true, false),
            store.set("/1/x", false, "v", Lifetime::default()),
            // A directory replaces the key.
            store.set("/1/x", true, "", Lifetime::default()),
        ];

        let mut ops: Vec<Op> = Vec::new();
        for event in applied.iter().flat_map(|applied| applied.events.iter()) {
            log.push(event, &mut ops);
        }
        let mut overlay = Overlay::new();
        overlay.extend(ops);

        let rows = EventRows::pin(&overlay, MemoryEngine::new().view(), 1..5);
        assert_eq!(
            changes_in(&rows, "/1/x", &BTreeMap::new()).unwrap(),
            [(4, V2Change::Removed), (3, V2Change::Written)]
        );
    }
}
