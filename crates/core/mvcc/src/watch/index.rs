//! Finds the watchers whose range contains a key.

use types::KeyRange;

use super::by_key::ByKey;
use super::intervals::{End, Intervals};

/// Finds the watchers whose range contains a given key. `W` is the type that identifies a watcher.
#[derive(Clone, Debug)]
pub(super) struct Index<W> {
    pub(super) keys: ByKey<W>,
    pub(super) intervals: Intervals<W>,
}

impl<W: Copy + Ord> Index<W> {
    pub(super) fn new() -> Self {
        Self { keys: ByKey::new(), intervals: Intervals::new() }
    }

    pub(super) fn insert(&mut self, range: &KeyRange, watcher: W) {
        match range {
            KeyRange::One(key) => self.keys.insert(key, watcher),
            KeyRange::Interval(start, end) => {
                self.intervals.insert(start, &End::Before(end.clone()), watcher);
            }
            KeyRange::From(start) => self.intervals.insert(start, &End::Never, watcher),
        }
    }

    pub(super) fn remove(&mut self, range: &KeyRange, watcher: W) {
        match range {
            KeyRange::One(key) => self.keys.remove(key, watcher),
            KeyRange::Interval(start, end) => {
                self.intervals.remove(start, &End::Before(end.clone()), watcher);
            }
            KeyRange::From(start) => self.intervals.remove(start, &End::Never, watcher),
        }
    }

    /// Passes the watchers of a key to `visit`.
    #[inline]
    pub(super) fn visit(&self, key: &[u8], mut visit: impl FnMut(W)) {
        self.keys.visit(key, &mut visit);
        self.intervals.stab(key, &mut visit);
    }
}
