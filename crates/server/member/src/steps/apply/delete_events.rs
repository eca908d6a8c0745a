//! Puts the events of a large delete in order, and drops those that nobody watches. If too many
//! remain, it drops all of them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::vec;

use mvcc::Event;
use types::RangeSet;

/// Collects the watch events of a large delete, which writes its tombstones in several steps but
/// has only one revision.
///
/// Watchers must get the events in the order of their sub revisions, called *positions* here. The
/// steps normally run in that order. But if a later entry puts a key that the steps have not
/// reached yet, that key's tombstone is written early, and its event arrives out of order.
pub(super) struct DeleteEvents {
    /// The keys whose events are kept; `None` for all.
    watched: Option<Arc<RangeSet>>,
    /// The events of watched keys at the positions before `next`, in order.
    /// `None` once they have exceeded their memory; watchers then read them from history.
    kept: Option<Vec<Event>>,
    /// The memory that further events may take.
    bytes_left: usize,
    next: usize,
    /// The number of all events in the revision.
    total: usize,
    /// The events that arrived out of order because a later put needed their tombstones, by
    /// position.
    early: BTreeMap<usize, Event>,
    /// If the delete is part of a transaction: the events of the other changes, which were applied
    /// without steps. These events fill the positions that no step provides.
    immediate: vec::IntoIter<Event>,
}

impl DeleteEvents {
    pub(super) fn new(
        immediate: Vec<Event>,
        deferred: usize,
        watched: Option<Arc<RangeSet>>,
        bytes_max: usize,
    ) -> Self {
        Self {
            watched,
            kept: Some(Vec::new()),
            bytes_left: bytes_max,
            next: 0,
            total: immediate.len() + deferred,
            early: BTreeMap::new(),
            immediate: immediate.into_iter(),
        }
    }

    /// Adds the events of a step that ran in order: no later step has an earlier position.
    pub(super) fn add_next(&mut self, position: usize, events: Vec<Event>) {
        self.fill_until(position);
        events.into_iter().for_each(|event| self.push(event));
    }

    /// Adds the events of a step that ran out of order.
    pub(super) fn add_early(&mut self, position: usize, events: Vec<Event>) {
        self.early.extend((position..).zip(events));
    }

    /// Returns the events of the watched keys, in order, or `None` if they did not fit into their
    /// memory. Call it after the delete's last step.
    pub(super) fn finish(mut self) -> Option<Vec<Event>> {
        self.fill_until(self.total);
        self.kept
    }

    fn fill_until(&mut self, position: usize) {
        while self.next < position
            && let Some(event) = self.early.remove(&self.next).or_else(|| self.immediate.next())
        {
            self.push(event);
        }
    }

    fn push(&mut self, event: Event) {
        self.next += 1;
        if self.watched.as_ref().is_some_and(|keys| !keys.contains(&event.key)) {
            return;
        }

        let bytes_left = self.bytes_left.checked_sub(event.memory_bytes());
        if let (Some(kept), Some(bytes_left)) = (&mut self.kept, bytes_left) {
            kept.push(event);
            self.bytes_left = bytes_left;
        } else {
            self.kept = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use mvcc::EventKind;
    use types::KeyRange;

    use super::*;

    fn events(keys: &str) -> Vec<Event> {
        let event = |key| Event {
            kind: EventKind::Delete,
            key: vec![key].into(),
            kv: Default::default(),
            prev: None,
        };
        keys.bytes().map(event).collect()
    }

    #[test]
    fn watched_events_come_out_in_sub_revision_order() {
        let from_d = Arc::new(RangeSet::from_iter([KeyRange::From("d".into())]));
        for (watched, room, expected) in
            [(None, 8, Some("abcdefgh")), (Some(from_d), 5, Some("defgh")), (None, 7, None)]
        {
            let bytes_max = room * events("a")[0].memory_bytes();
            let mut all = DeleteEvents::new(events("aeh"), 5, watched, bytes_max);
            all.add_early(6, events("g"));
            all.add_next(1, events("bc"));
            all.add_early(3, events("d"));
            all.add_next(5, events("f"));
            assert_eq!(all.finish(), expected.map(events));
        }
    }
}
