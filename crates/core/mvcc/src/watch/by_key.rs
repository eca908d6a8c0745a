//! Finds the watchers of a single key.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

/// The watchers of each watched key.
#[derive(Clone, Debug)]
pub(super) struct ByKey<W>(BTreeMap<Bytes, Watching<W>>);

/// The watchers of one key. Most keys have a single watcher, which is stored directly, because a
/// `BTreeSet` with one element would take 200 bytes.
#[derive(Clone, Debug)]
enum Watching<W> {
    One(W),
    Many(BTreeSet<W>),
}

impl<W: Copy + Ord> ByKey<W> {
    pub(super) fn new() -> Self {
        Self(BTreeMap::new())
    }

    pub(super) fn insert(&mut self, key: &Bytes, watcher: W) {
        let add = |watching: &mut Watching<W>| match watching {
            Watching::One(first) => *watching = Watching::Many([*first, watcher].into()),
            Watching::Many(all) => drop(all.insert(watcher)),
        };
        self.0.entry(key.clone()).and_modify(add).or_insert(Watching::One(watcher));
    }

    pub(super) fn remove(&mut self, key: &[u8], watcher: W) {
        let was_last = match self.0.get_mut(key) {
            Some(Watching::One(only)) => *only == watcher,
            Some(Watching::Many(all)) => all.remove(&watcher) && all.is_empty(),
            None => false,
        };
        if was_last {
            self.0.remove(key);
        }
    }

    /// Passes the watchers of a key to `visit`, in ascending order.
    #[inline]
    pub(super) fn visit(&self, key: &[u8], mut visit: impl FnMut(W)) {
        match self.0.get(key) {
            Some(Watching::One(only)) => visit(*only),
            Some(Watching::Many(all)) => all.iter().copied().for_each(visit),
            None => {}
        }
    }

    pub(super) fn contains(&self, key: &[u8], watcher: W) -> bool {
        self.0.get(key).is_some_and(|watching| match watching {
            Watching::One(only) => *only == watcher,
            Watching::Many(all) => all.contains(&watcher),
        })
    }
}
