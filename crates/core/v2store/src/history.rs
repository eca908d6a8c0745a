//! The newest 1000 events of the store, which `.snap` files hold, in a ring buffer like etcd's. If
//! they are large, it has fewer.
//!
//! Owns:       [`History`].
//! Uses:       `event`.
//! Never:      waits for future events (`watch` does that); contains older events (`event_log`
//!             keeps those as rows of the database).
//! Invariants: events are in ascending order of their index. The positions are those of Go's ring
//!             buffer, because the snapshot contains them.
//! Source:     internals/api-quirks.md; etcd `v2store/event_history.go`.

use std::collections::VecDeque;
use std::sync::Arc;

use types::{V2Code, V2Error};

use crate::{Action, Event};

/// Maximum number of events in memory; at this limit, a new event replaces the oldest one.
pub const CAPACITY: usize = 1000;

/// The newest events of the store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    events: VecDeque<Arc<Event>>,
    /// The slot that the oldest event would have in the ring buffer of Go's etcd. It is tracked
    /// because snapshots store the events in the layout of that ring buffer.
    front: usize,
    start_index: u64,
    last_index: u64,
    bytes: usize,
}

impl History {
    /// A history without events, whose store is at `index`.
    #[must_use]
    pub fn empty_at(index: u64) -> Self {
        // For a store that never had an event, Go sets the first and the last index of the history
        // to 0. Any other empty history starts after `index`, so that a watch from an older index
        // fails with code 401 instead of waiting forever.
        let start_index = if index == 0 { 0 } else { index.saturating_add(1) };
        Self { start_index, last_index: index, ..Self::default() }
    }

    /// Begins to restore the history of a store at `index`. The first event that is pushed takes
    /// the slot `front`.
    #[must_use]
    pub fn resumed(front: usize, index: u64) -> Self {
        Self { front: front % CAPACITY, ..Self::empty_at(index) }
    }

    /// Adds an event, which must be newer than the others.
    pub fn push(&mut self, event: Arc<Event>) {
        self.last_index = event.node.modified_index;
        self.bytes += event.text_bytes();
        if self.events.len() == CAPACITY {
            self.drop_oldest();
        }

        self.events.push_back(event);
        self.start_index = self.events[0].node.modified_index;
    }

    /// Drops the oldest events until the others take at most `bytes_max`. The newest one stays.
    pub fn trim(&mut self, bytes_max: usize) {
        while self.bytes > bytes_max && self.events.len() > 1 {
            self.drop_oldest();
            self.start_index = self.events[0].node.modified_index;
        }
    }

    fn drop_oldest(&mut self) {
        self.bytes -= self.events.pop_front().map_or(0, |oldest| oldest.text_bytes());
        self.front = (self.front + 1) % CAPACITY;
    }

    /// The events, oldest first.
    pub fn events(&self) -> impl ExactSizeIterator<Item = &Arc<Event>> {
        self.events.iter()
    }

    /// The size of the keys and values in all events, including the previous ones.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The index of the oldest event.
    #[must_use]
    pub fn start_index(&self) -> u64 {
        self.start_index
    }

    /// The index of the newest event.
    #[must_use]
    pub fn last_index(&self) -> u64 {
        self.last_index
    }

    /// Returns two slot numbers in the ring buffer of Go's etcd, for snapshots: the slot of the
    /// oldest event, and the slot that the next event will take.
    #[must_use]
    pub fn ring(&self) -> (usize, usize) {
        (self.front, (self.front + self.events.len()) % CAPACITY)
    }

    /// Returns the first event at or after `since` that matches a watch of `key` (a clean path), or
    /// `None` if there is none yet. `store_index` appears in errors.
    ///
    /// # Errors
    /// Code 401 if events at `since` have been dropped.
    pub fn scan(
        &self,
        key: &str,
        recursive: bool,
        since: u64,
        store_index: u64,
    ) -> Result<Option<&Arc<Event>>, V2Error> {
        if since < self.start_index {
            return Err(cleared(self.start_index, since, store_index));
        }

        let first = self.events.partition_point(|event| event.node.modified_index < since);
        let mut rest = self.events.range(first..);
        Ok(rest.find(|event| !event.refresh && matches(event, key, recursive)))
    }
}

/// Returns error 401, for a watcher that asks for events from index `since` although the history
/// only reaches back to index `oldest`.
#[must_use]
pub fn cleared(oldest: u64, since: u64, store_index: u64) -> V2Error {
    let cause = format!("the requested history has been cleared [{oldest}/{since}]");
    V2Error::new(V2Code::EventIndexCleared, cause, store_index)
}

fn matches(event: &Event, key: &str, recursive: bool) -> bool {
    let event_key = &*event.node.key;
    if event_key == key {
        return true;
    }
    if recursive && is_below(event_key, key) {
        return true;
    }

    // Go compares the paths as text here, not by elements: a watcher of `/foo12` also receives the
    // removal of directory `/foo1`. This behaviour is kept, because scripts can see it
    // (internals/api-quirks.md).
    let removes_directory = matches!(event.action, Action::Delete | Action::Expire)
        && event.prev_node.as_ref().is_some_and(|node| node.dir);
    removes_directory && key.starts_with(event_key)
}

fn is_below(key: &str, directory: &str) -> bool {
    directory == "/" || key.strip_prefix(directory).is_some_and(|rest| rest.starts_with('/'))
}

#[cfg(test)]
mod tests;
