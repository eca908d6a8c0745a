//! Watchers: decides which watcher receives which event.
//!
//! Owns:       [`Hub`], the registered watchers by the path that they watch.
//! Uses:       `store` and `history` at registration; `path`.
//! Never:      has buffers, channels or connections. It returns what must be sent as [`Delivery`]
//!             values, and the caller removes watchers whose client does not keep up.
//! Invariants: a one-shot watcher receives one event and is then removed. A watcher receives events
//!             in order. An event that only renews a TTL (a *refresh*) is never delivered.
//! Source:     etcd `v2store/watcher_hub.go`, `v2store/watcher.go`.

use std::collections::BTreeMap;
use std::sync::Arc;

use types::V2Error;

use crate::history::cleared;
use crate::{Event, Search, Store, path};

/// The events that a client asks for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Watch {
    /// The path to watch, with its internal prefix: `/1/foo` for the user key `/foo`. The node need
    /// not exist.
    pub key: String,
    /// Whether to include everything below the key.
    pub recursive: bool,
    /// Whether to deliver more than one event.
    pub stream: bool,
    /// The index of the first event to deliver, or 0 for the next one.
    pub since: u64,
}

/// The ID of a registered watcher. A hub never uses the same ID for another watcher.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WatcherId(pub u64);

/// The result of a registration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Registered {
    /// The history contains a matching event, so nothing was registered. As in etcd, a stream gets
    /// only this event and no later ones (internals/api-quirks.md).
    Past(Arc<Event>),
    /// The watcher is registered for future events.
    Live(WatcherId),
    /// The watcher is registered for future events, but it starts at an index whose event is no
    /// longer in memory. The caller must run the [`Search`] over the events in the database. If the
    /// search finds an event, the client gets that event, and the caller must remove the watcher.
    Older(WatcherId, Search),
}

/// One event to send to one watcher.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// The receiver.
    pub watcher: WatcherId,
    /// Whether the watcher asked for only one event, and has therefore been removed from the hub.
    pub is_last: bool,
}

/// The watchers of one member; they are not replicated.
#[derive(Clone, Debug, Default)]
pub struct Hub {
    by_path: BTreeMap<Arc<str>, BTreeMap<WatcherId, Interest>>,
    paths: BTreeMap<WatcherId, Arc<str>>,
    last_id: u64,
}

#[derive(Clone, Copy, Debug)]
struct Interest {
    recursive: bool,
    stream: bool,
    since: u64,
}

/// The two passes in which etcd looks for watchers of an event.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    /// For each path that the event removed: notifies all watchers of that path.
    Removed,
    /// For the path of the event and each of its parents: notifies the watchers of the path itself,
    /// and the recursive watchers of the parents.
    Walk,
}

impl Hub {
    /// A hub without watchers.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// The number of registered watchers.
    #[must_use]
    pub fn len(&self) -> usize {
        self.paths.len()
    }

    /// Whether no watcher is registered.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    /// Registers a watcher at the current index of the store, or returns a matching event from the
    /// history. Past events match by slightly different rules than new events: for example, a
    /// recursive watcher finds past events of hidden nodes (internals/api-quirks.md).
    ///
    /// `oldest` is the index of the oldest event in the database or, if the database has no events,
    /// of the oldest event in memory.
    ///
    /// # Errors
    /// Code 401 if events at `since` have been dropped.
    pub fn register(
        &mut self,
        store: &Store,
        oldest: u64,
        watch: &Watch,
    ) -> Result<Registered, V2Error> {
        let key = path::clean(&watch.key).into_owned();
        let index = store.index();
        let since = if watch.since == 0 { index + 1 } else { watch.since };

        // The first requested events are only in the database, which this crate cannot read. The
        // watcher is registered before the caller searches them, so that the watcher misses no
        // event that happens during the search.
        let starts_in_database = (oldest..store.history().start_index()).contains(&since);
        if starts_in_database {
            let recursive = watch.recursive;
            let search = Search { key: key.clone(), recursive, from: since, until: index };
            return Ok(Registered::Older(self.insert(key, watch, since), search));
        }

        // The requested events are gone. Starting at a later event would hide the gap.
        if since < oldest {
            return Err(cleared(oldest, since, index));
        }

        // All requested events are in memory, or have not happened yet. `scan` cannot fail, because
        // the two checks above have handled every `since` before the oldest event in memory.
        if let Some(event) = store.history().scan(&key, watch.recursive, since, index)? {
            return Ok(Registered::Past(Arc::clone(event)));
        }
        Ok(Registered::Live(self.insert(key, watch, since)))
    }

    fn insert(&mut self, key: String, watch: &Watch, since: u64) -> WatcherId {
        self.last_id += 1;
        let id = WatcherId(self.last_id);

        let key: Arc<str> = key.into();
        let interest = Interest { recursive: watch.recursive, stream: watch.stream, since };
        self.by_path.entry(Arc::clone(&key)).or_default().insert(id, interest);
        self.paths.insert(id, key);
        id
    }

    /// Removes a watcher, if it still exists.
    pub fn remove(&mut self, id: WatcherId) {
        if let Some(key) = self.paths.remove(&id)
            && let Some(watchers) = self.by_path.get_mut(&key)
        {
            watchers.remove(&id);
            if watchers.is_empty() {
                self.by_path.remove(&key);
            }
        }
    }

    /// Removes and returns all watchers that wait for an event at or before `index`. A member calls
    /// this if it has jumped to `index` by installing a snapshot and cannot replay the skipped
    /// events, because these watchers may have missed their event.
    pub fn remove_outdated(&mut self, index: u64) -> Vec<WatcherId> {
        let waiting = self.by_path.values().flatten();
        let outdated: Vec<WatcherId> =
            waiting.filter(|(_, interest)| interest.since <= index).map(|(id, _)| *id).collect();

        for id in &outdated {
            self.remove(*id);
        }
        outdated
    }

    /// Returns the deliveries for a new event. `removed` are the paths of all nodes that it removed
    /// ([`crate::Applied::removed`]). If the event removes `/a`, a stream that watches `/a` itself
    /// gets two deliveries, because etcd notifies it twice (internals/api-quirks.md).
    #[must_use]
    pub fn notify(&mut self, event: &Event, removed: &[String]) -> Vec<Delivery> {
        let mut deliveries = Vec::new();
        if event.refresh || self.is_empty() {
            return deliveries;
        }

        // Deleting a directory yields only one event. The watchers of the nodes in the directory
        // receive that event too, or they would never learn that their node is gone.
        for path in removed {
            self.tell(path, event, Pass::Removed, &mut deliveries);
        }

        // Any other interested watcher is on the path of the event or on one of its parents.
        for path in prefixes(&event.node.key) {
            self.tell(path, event, Pass::Walk, &mut deliveries);
        }
        deliveries
    }

    /// Adds the deliveries for the watchers of one path, and removes the one-shot watchers that get
    /// a delivery.
    fn tell(&mut self, path: &str, event: &Event, pass: Pass, deliveries: &mut Vec<Delivery>) {
        let Some(watchers) = self.by_path.get_mut(path) else { return };

        // A node whose name starts with `_` is hidden: its events reach a watcher of that node, but
        // not the watchers of the directories above it.
        let event_key = &*event.node.key;
        let is_own = event_key == path;
        if !is_own && is_hidden_from(path, event_key) {
            return;
        }

        let index = event.node.modified_index;
        let paths = &mut self.paths;
        watchers.retain(|id, interest| {
            let covers_event = interest.recursive || is_own || pass == Pass::Removed;
            // A watcher may wait for a future index, and then skips the events before it.
            let is_notified = covers_event && index >= interest.since;
            let is_last = is_notified && !interest.stream;

            if is_notified {
                deliveries.push(Delivery { watcher: *id, is_last });
            }
            if is_last {
                paths.remove(id);
            }
            !is_last
        });

        if watchers.is_empty() {
            self.by_path.remove(path);
        }
    }
}

/// A clean path and all its parent paths, starting with the root.
pub(crate) fn prefixes(key: &str) -> impl Iterator<Item = &str> {
    let inner = key.char_indices().skip(1).filter(|(_, c)| *c == '/').map(|(at, _)| &key[..at]);
    let own = (key != "/").then_some(key);
    std::iter::once("/").chain(inner).chain(own)
}

/// Whether `event_key` has a hidden element after the watched path. For example, `/a/_b/c` is
/// hidden from a watcher of `/a`, but not from a watcher of `/a/_b`. The removal of a directory is
/// never hidden from the watchers of the nodes under it.
fn is_hidden_from(watched: &str, event_key: &str) -> bool {
    // A watched path under a directory that the event removed is longer than the event's key.
    let Some(below) = event_key.get(watched.len()..) else { return false };
    path::elements(below).any(path::is_hidden)
}

#[cfg(test)]
mod tests;
