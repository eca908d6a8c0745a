//! Checks that a watcher receives every requested change once, in order, with all changes of a
//! revision together and with the previous values. A progress notification may arrive only if no
//! earlier change is missing.
//!
//! The received changes are compared one by one with those of the model, from the watcher's next
//! expected revision on. This covers etcd's guarantees "ordered", "unique", "atomic" and
//! "reliable". Clients resume from the next expected revision, which covers "resumable" and
//! "bookmarkable".
//!
//! Source:     etcd's v3 API.

use bytes::Bytes;
use mvcc::kv::{KvView, Pair};
use mvcc::{Event, EventKind, History, HistoryError};

use super::Verdict;
use super::model::{Change, Model};
use crate::Violation;
use crate::requests::v3_key;

/// A change of a key, as a watcher receives it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WatchedEvent {
    pub(crate) revision: i64,
    pub(crate) key: Bytes,
    /// The new value of the key; `None` for a delete.
    pub(crate) value: Option<String>,
    pub(crate) previous: Option<String>,
}

impl WatchedEvent {
    /// Reads the previous value from `rows` if it is on disk, as the sender of the event does.
    pub(crate) fn of(event: &Event, rows: &dyn History) -> Result<Self, HistoryError> {
        let value = |pair: &Pair| {
            let view = KvView::parse(pair).ok()?;
            Some(String::from_utf8_lossy(view.value).into_owned())
        };
        let previous = event.prev.as_ref().map(|pair| pair.load(rows)).transpose()?.flatten();
        Ok(Self {
            revision: KvView::parse(&event.kv).map_or(0, |view| view.mod_revision.0),
            key: event.key.clone(),
            value: if event.kind == EventKind::Put { value(&event.kv) } else { None },
            previous: previous.as_ref().and_then(value),
        })
    }
}

/// The changes that a watcher has requested.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Interest {
    /// The watched keys, as a range of key numbers.
    pub(crate) keys: std::ops::Range<u8>,
    pub(crate) no_put: bool,
    pub(crate) no_delete: bool,
    pub(crate) prev_kv: bool,
}

impl Interest {
    fn changes(&self, model: &Model, from: i64, through: i64) -> Vec<Change> {
        let mut changes = model.changes(self.keys.clone(), from, through);
        changes.retain(|change| match change.value {
            Some(_) => !self.no_put,
            None => !self.no_delete,
        });
        changes
    }

    /// Returns the number of requested changes from revision `from` on, which the watcher has not
    /// received yet.
    pub(super) fn missing(&self, model: &Model, from: i64) -> usize {
        self.changes(model, from, model.revision()).len()
    }

    /// Checks the events that a watcher has received while it expected revision `next`. Returns the
    /// next revision that it expects after these events.
    pub(super) fn told(
        &self,
        model: &Model,
        next: i64,
        events: &[WatchedEvent],
    ) -> Result<i64, Violation> {
        let last = events.last().map_or(next, |event| event.revision);
        let right = self.changes(model, next, last);
        let is_equal = right.len() == events.len()
            && right.iter().zip(events).all(|(right, event)| self.is(model, right, event));
        if is_equal && !events.is_empty() {
            return Ok(last + 1);
        }
        let detail = format!("from {next} on {self:?} was told {events:?}, not {right:?}");
        Err(Violation::new("watch", detail))
    }

    fn is(&self, model: &Model, right: &Change, event: &WatchedEvent) -> bool {
        // If the previous value of the key is already compacted, the event need not contain it.
        let may_lack = !self.prev_kv || right.revision <= model.compacted();
        let previous = event.previous == right.previous && self.prev_kv;
        (right.revision, &v3_key(right.key), &right.value)
            == (event.revision, &event.key, &event.value)
            && (previous || (may_lack && event.previous.is_none()))
    }

    /// Checks a progress notification. The notification promises that all changes up to its
    /// revision were sent, and must not take the client back.
    pub(super) fn progress(
        &self,
        model: &Model,
        next: i64,
        revision: i64,
    ) -> Result<i64, Violation> {
        let missing = self.changes(model, next, revision);
        if missing.is_empty() && (next - 1..=model.revision()).contains(&revision) {
            return Ok(revision + 1);
        }
        let detail = format!("progress {revision} for {self:?} at {next}, which lacks {missing:?}");
        Err(Violation::new("watch progress", detail))
    }
}

/// Checks that a watcher which needs revision `next` was rightly ended because of a compaction.
pub(super) fn compacted(model: &Model, next: i64, compact_revision: i64) -> Verdict {
    if next < compact_revision && compact_revision <= model.compacted() {
        return Ok(());
    }
    let compacted = model.compacted();
    let detail =
        format!("a watcher at {next} ends by {compact_revision}; {compacted} is compacted");
    Err(Violation::new("watch compacted", detail))
}
