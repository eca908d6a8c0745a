//! Searches past events for many watchers in one pass.
//!
//! Owns:       [`Searches`], the searches without a result so far.
//! Uses:       `watch` for the parent paths of a key.
//! Never:      reads events; the caller passes them in ascending order.
//! Invariants: each search ends with the first event that `History::scan` would find for it.
//! Source:     internals/api-quirks.md (past events match by other rules than new ones).

use std::collections::BTreeMap;

use crate::EventHead;
use crate::watch::prefixes;

/// The past events that a watcher asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Search {
    /// The watched path, normalized and with its internal prefix: `/1/foo` for the user key `/foo`.
    pub key: String,
    /// Whether to include everything below the key.
    pub recursive: bool,
    /// The index of the first event to check.
    pub from: u64,
    /// The index of the last event to check; the watcher receives later ones as they happen.
    pub until: u64,
}

/// The searches that have not found an event yet, grouped by the watched path. Each search has a
/// *tag* of type `T`, which the caller chooses and gets back when the search ends.
#[derive(Debug)]
pub struct Searches<T> {
    by_key: BTreeMap<String, Vec<(Search, T)>>,
}

impl<T> Default for Searches<T> {
    fn default() -> Self {
        Self { by_key: BTreeMap::new() }
    }
}

impl<T> Searches<T> {
    /// Adds a search.
    pub fn add(&mut self, search: Search, tag: T) {
        self.by_key.entry(search.key.clone()).or_default().push((search, tag));
    }

    /// Whether no search is pending.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }

    /// The lowest index that a pending search must check.
    #[must_use]
    pub fn lowest(&self) -> Option<u64> {
        self.by_key.values().flatten().map(|(search, _)| search.from).min()
    }

    /// Removes and returns the searches for which `is_over` is true.
    pub fn take(&mut self, mut is_over: impl FnMut(&Search, &T) -> bool) -> Vec<(Search, T)> {
        let mut taken = Vec::new();
        self.by_key.retain(|_, searches| {
            taken.extend(searches.extract_if(.., |(search, tag)| is_over(search, tag)));
            !searches.is_empty()
        });
        taken
    }

    /// Removes the searches that match the event at `index`, and returns their tags.
    pub fn served_by(&mut self, index: u64, event: EventHead<'_>) -> Vec<T> {
        let mut served = Vec::new();
        if event.refresh {
            return served;
        }

        // The event matches searches for its own path, and recursive searches for any parent.
        // Hidden nodes (names that start with `_`) are not filtered out: as in etcd, a recursive
        // watcher finds their past events, although it is not sent their new events
        // (internals/api-quirks.md).
        for path in prefixes(event.path) {
            let is_own = path == event.path;
            self.take_at(path, index, &mut served, |search| is_own || search.recursive);
        }

        if event.removes_directory {
            // Paths are compared as text here, not by elements: the removal of `/foo1` also matches
            // a search for `/foo12`, as in etcd (internals/api-quirks.md).
            let from = event.path.to_owned();
            let below = self.by_key.range(from..).map(|(key, _)| key);
            let below = below.take_while(|key| key.starts_with(event.path)).cloned();
            for key in below.collect::<Vec<_>>() {
                self.take_at(&key, index, &mut served, |_| true);
            }
        }

        served
    }

    /// Ends the searches that the event at `index` satisfies, and adds their tags to `served`. A
    /// search ends if it watches `path`, its range of indexes includes `index`, and `wants_event`
    /// returns true for it.
    fn take_at(
        &mut self,
        path: &str,
        index: u64,
        served: &mut Vec<T>,
        wants_event: impl Fn(&Search) -> bool,
    ) {
        let Some(searches) = self.by_key.get_mut(path) else { return };

        let is_served =
            |search: &Search| (search.from..=search.until).contains(&index) && wants_event(search);
        served.extend(searches.extract_if(.., |(search, _)| is_served(search)).map(|(_, tag)| tag));

        // `Searches::is_empty` only checks whether `by_key` is empty, so a path without searches
        // must not stay in the map.
        if searches.is_empty() {
            self.by_key.remove(path);
        }
    }
}

#[cfg(test)]
mod tests;
