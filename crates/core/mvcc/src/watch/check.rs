//! The invariants of the watchers.

use std::collections::BTreeSet;

use types::KeyRange;

use super::{State, Stream, WatcherKey, Watchers};

impl Watchers {
    /// Asserts the invariants.
    ///
    /// # Panics
    /// If an invariant does not hold.
    pub fn check_invariants(&self) {
        self.index.intervals.check_invariants();

        let mut waiting = BTreeSet::new();
        for (key, watcher) in &self.watchers {
            let of_stream = self.streams.get(&key.stream);
            assert!(of_stream.is_some_and(|stream| stream.ids.contains(&key.id)), "{key:?}");
            match watcher.state {
                State::Behind { served } => {
                    assert!(watcher.next <= self.published, "{key:?} is not behind");
                    waiting.insert((served, *key));
                }
                State::Blocked => {
                    assert!(watcher.next <= self.published, "{key:?} is blocked but not behind");
                    assert!(of_stream.is_some_and(|stream| stream.blocked.contains(&key.id)));
                }
                State::Synced | State::Ended => {}
            }

            if let KeyRange::One(one) = &watcher.spec.range {
                let indexed = self.index.keys.contains(one, *key);
                assert_eq!(indexed, watcher.state == State::Synced, "index of {key:?}");
            }
        }
        assert_eq!(self.waiting, waiting, "waiting do not mirror the watchers");

        let blocked: usize = self.streams.values().map(|stream| stream.blocked.len()).sum();
        assert_eq!(self.blocked, blocked, "number of blocked watchers");
        let ids: usize = self.streams.values().map(|stream| stream.ids.len()).sum();
        assert_eq!(ids, self.watchers.len(), "streams do not mirror the watchers");
        for (stream, of_stream) in &self.streams {
            self.check_progress(*stream, of_stream);
        }

        let last = self.recent.back().map(|recent| recent.revision);
        assert!(last.is_none_or(|last| last == self.published), "recent revisions end at {last:?}");
    }

    /// Asserts that the counts which a stream keeps about its synced watchers are correct.
    fn check_progress(&self, stream: u64, of_stream: &Stream) {
        let watcher = |id: &i64| self.watchers.get(&WatcherKey { stream, id: *id });
        let synced = of_stream.ids.iter().filter_map(watcher);
        let synced: Vec<_> = synced.filter(|watcher| watcher.state == State::Synced).collect();
        assert_eq!(of_stream.synced, synced.len(), "synced watchers of stream {stream}");

        // `ahead` lists the watchers that were created with a start revision in the future. An
        // entry stays there after its start revision is reached, so only the start revisions that
        // are still in the future are compared.
        let last = synced.iter().map(|watcher| watcher.next).max();
        let last = last.filter(|next| *next > self.published + 1);
        let ahead = of_stream.ahead.last().map(|(next, _)| *next);
        let ahead = ahead.filter(|next| *next > self.published + 1);
        assert_eq!(ahead, last, "watchers ahead of stream {stream}");
    }
}
