//! Finds one watcher's events in a list of many events, without going through the whole list.

use std::borrow::Borrow;

use types::Revision;

use super::WatchSpec;
use crate::txn::Event;

/// Events with their revisions, in the order in which they happened.
#[derive(Debug)]
pub(super) struct EventList<E> {
    events: Vec<(Revision, E)>,
    /// The positions in `events`, sorted by key.
    by_key: Vec<usize>,
}

impl<E: Borrow<Event>> EventList<E> {
    pub(super) fn new(events: Vec<(Revision, E)>) -> Self {
        let mut by_key: Vec<usize> = (0..events.len()).collect();
        by_key.sort_by_key(|position| &events[*position].1.borrow().key);
        Self { events, by_key }
    }

    /// Returns, in order, the events that a watcher asks for and whose revision is at least `from`.
    pub(super) fn select(&self, spec: &WatchSpec, from: Revision) -> Vec<&Event> {
        let event = |position: usize| self.events[position].1.borrow();

        // In key order, the events of a range are adjacent.
        let start = self.by_key.partition_point(|at| event(*at).key < spec.range.start());
        let rest = &self.by_key[start..];
        let in_range = &rest[..rest.partition_point(|at| spec.range.contains(&event(*at).key))];

        let is_wanted = |at: &usize| {
            let (revision, _) = &self.events[*at];
            *revision >= from && spec.wants(event(*at).kind)
        };
        let mut positions: Vec<usize> = in_range.iter().copied().filter(is_wanted).collect();

        // The watcher needs the events in the order in which they happened, not in key order.
        positions.sort_unstable();
        positions.into_iter().map(event).collect()
    }
}
