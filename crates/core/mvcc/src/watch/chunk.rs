//! A chunk of history, converted to events.
//!
//! It is built in three steps, and only the second needs a lock on the store. [`Chunk::read`] reads
//! rows from a read view of the database, which the caller must open at the moment when it reads
//! the compacted revision. [`Chunk::look_up`] finds the revisions of the previous pairs.
//! [`Chunk::fetch`] reads those pairs.
//!
//! Owns:       nothing.
//! Uses:       `history`, `kv`, the store's index.
//! Never:      contains only some of the changes of a revision.
//! Invariants: `revisions` ascend and contain every change from `from` to `through`.
//! Source:     etcd's v3 API; internals/disk-formats.md.

use std::ops::ControlFlow;

use bytes::Bytes;
use types::{RevKey, Revision};

use super::{Backlog, ChunkSize, Horizon};
use crate::history::{History, HistoryError};
use crate::kv::{KvView, Pair};
use crate::latest::Latest;
use crate::store::Store;
use crate::txn::{Event, EventKind};

/// The events of some consecutive revisions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chunk {
    pub(super) from: Revision,
    pub(super) through: Revision,
    pub(super) horizon: Horizon,
    pub(super) has_kept_up: bool,
    pub(super) revisions: Vec<(Revision, Vec<Event>)>,
    pub(super) has_previous: bool,
    /// The positions of the next revision and event for [`Chunk::look_up`].
    next_lookup: (usize, usize),
    /// The previous pairs that are still missing: the position of the revision in `revisions`, the
    /// position of the event in it, and the row that holds the previous pair.
    wanted: Vec<(usize, usize, RevKey)>,
}

impl Store {
    /// How far back the history goes.
    #[must_use]
    pub fn horizon(&self) -> Horizon {
        Horizon { compacted: self.compacted_revision, complete: self.trimmed_revision }
    }
}

impl Chunk {
    /// Reads complete revisions from `from` to at most `to`, about as many as fit into one
    /// response. The chunk ends with the revision that takes it over `bytes_max`.
    ///
    /// Read `horizon` from the store under the same lock that opens `history`. Watchers that need
    /// older revisions are ended.
    ///
    /// # Errors
    /// If the rows cannot be read.
    pub fn read(
        history: &dyn History,
        Backlog { from, to, has_kept_up }: Backlog,
        horizon: Horizon,
        bytes_max: usize,
    ) -> Result<Self, HistoryError> {
        let mut chunk = Self {
            from,
            through: to,
            horizon,
            has_kept_up,
            revisions: Vec::new(),
            has_previous: false,
            next_lookup: (0, 0),
            wanted: Vec::new(),
        };
        let first = from.max(horizon.oldest(has_kept_up));
        let mut size = ChunkSize::new(bytes_max);
        let (mut rows, mut bytes) = (0, 0);
        let mut malformed = None;
        history.scan(RevKey::new(first, 0), &mut |revision, tombstone, row| {
            if revision.main > to {
                return ControlFlow::Break(());
            }
            let last = chunk.revisions.last().map(|(last, _)| *last);
            if last.is_some_and(|last| last != revision.main) {
                size.add(std::mem::take(&mut rows), std::mem::take(&mut bytes));
                if size.is_full() {
                    chunk.through = revision.main - 1;
                    return ControlFlow::Break(());
                }
            }
            // A restore that raises the revision (`--bump-revision`) adds a row with an empty value
            // (internals/disk-formats.md).
            if row.is_empty() {
                return ControlFlow::Continue(());
            }
            match event(revision.main, tombstone, row) {
                Ok(event) => chunk.push(revision.main, event),
                Err(fault) => {
                    malformed = Some(fault);
                    return ControlFlow::Break(());
                }
            }
            rows += 1;
            bytes += row.len();
            ControlFlow::Continue(())
        })?;
        malformed.map_or(Ok(chunk), Err)
    }

    /// Finds the revisions of the previous pairs for the next `events_max` events, and returns
    /// whether more follow. Pairs that were compacted after [`Chunk::read`] are omitted.
    pub fn look_up(&mut self, store: &Store, events_max: usize) -> bool {
        let (first, mut skipped) = self.next_lookup;
        let mut budget = 0..events_max;
        for (place, (revision, events)) in self.revisions.iter_mut().enumerate().skip(first) {
            let (before, skipped) = (*revision - 1, std::mem::take(&mut skipped));
            if before < store.horizon().oldest(self.has_kept_up) {
                continue;
            }
            for (position, event) in events.iter_mut().enumerate().skip(skipped) {
                if budget.next().is_none() {
                    self.next_lookup = (place, position);
                    return true;
                }
                let Some(entry) = store.index.get(&event.key) else { continue };
                let Some(at) = entry.visible_at(before) else { continue };
                match entry.latest_at(at).and_then(Latest::whole) {
                    Some(pair) => event.prev = Some(pair.clone()),
                    None => self.wanted.push((place, position, entry.change(at).revision())),
                }
            }
        }
        self.has_previous = true;
        false
    }

    /// Reads the previous pairs. `history` must be the view of the database that [`Chunk::read`]
    /// used.
    ///
    /// # Errors
    /// If the rows cannot be read.
    pub fn fetch(&mut self, history: &dyn History) -> Result<(), HistoryError> {
        for (place, position, revision) in std::mem::take(&mut self.wanted) {
            self.revisions[place].1[position].prev =
                history.value(revision)?.map(|row| Pair::from(&row[..]));
        }
        Ok(())
    }

    fn push(&mut self, revision: Revision, event: Event) {
        match self.revisions.last_mut() {
            Some((last, events)) if *last == revision => events.push(event),
            _ => self.revisions.push((revision, vec![event])),
        }
    }
}

fn event(revision: Revision, tombstone: bool, row: &Bytes) -> Result<Event, HistoryError> {
    let view = KvView::parse(row).map_err(|error| HistoryError(error.to_string()))?;
    // A slice would keep a second copy of the value alive.
    let key = Bytes::copy_from_slice(view.key);
    Ok(if tombstone {
        let kv = KvView { key: &key, mod_revision: revision, ..KvView::default() }.encode_pair();
        Event { kind: EventKind::Delete, key, kv, prev: None, lacks_prev: false }
    } else {
        Event { kind: EventKind::Put, key, kv: Pair::from(&row[..]), prev: None, lacks_prev: false }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    struct RaisedRevision;

    impl History for RaisedRevision {
        fn value(&self, _: RevKey) -> Result<Option<Bytes>, HistoryError> {
            Ok(None)
        }

        fn scan(
            &self,
            from: RevKey,
            visit: &mut dyn FnMut(RevKey, bool, &Bytes) -> ControlFlow<()>,
        ) -> Result<(), HistoryError> {
            let _ = visit(from, false, &Bytes::new());
            Ok(())
        }
    }

    #[test]
    fn a_revision_bump_produces_no_event() {
        let backlog = Backlog { from: Revision(9), to: Revision(9), has_kept_up: false };
        assert!(
            Chunk::read(&RaisedRevision, backlog, Store::new().horizon(), 1000)
                .unwrap()
                .revisions
                .is_empty()
        );
    }
}
