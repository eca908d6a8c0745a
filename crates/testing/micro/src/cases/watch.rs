//! Measures the search for the watchers of an event.

use std::hint::black_box;
use std::sync::Arc;

use mvcc::kv::Pair;
use mvcc::watch::{Sink, Start, WatchSpec, WatcherKey, Watchers};
use mvcc::{Event, EventKind};
use types::{KeyRange, Revision};

use crate::case::Run;
use crate::input;

/// Number of watchers in the case in which all of them watch the same key.
pub(super) const WATCHERS: u64 = 1_000;
/// Number of watchers in the case in which their ranges do not overlap.
const RANGES: u64 = 10_000;
/// Number of watchers per stream.
const PER_STREAM: u64 = 100;

/// Accepts all events, like a client that reads fast enough.
#[derive(Default)]
struct Taken {
    events: u64,
}

impl Sink for Taken {
    fn events(
        &mut self,
        watcher: WatcherKey,
        _: bool,
        revision: Revision,
        events: &[&Event],
    ) -> bool {
        // Copies the events, as the queue of a real watch stream does.
        let events: Vec<Event> = events.iter().map(|event| (*event).clone()).collect();
        self.events += 1;
        black_box((watcher, revision, events));
        true
    }

    fn compacted(&mut self, watcher: WatcherKey, _: Revision) {
        panic!("{watcher:?} lost its history");
    }

    fn too_large(&mut self, watcher: WatcherKey, _: Revision, _: usize) {
        panic!("{watcher:?} needs too much memory");
    }

    fn progress(&mut self, _: WatcherKey, _: Revision) {}
}

/// Measures events that have many watchers each.
pub(super) fn one_key() -> Run {
    publishing(WATCHERS, WATCHERS, |_| KeyRange::One(input::key(0)))
}

/// Measures events that have only one watcher each, among many watchers of other keys.
pub(super) fn ranges() -> Run {
    publishing(RANGES, 1, |number| {
        KeyRange::Interval(input::key(10 * number), input::key(10 * number + 10))
    })
}

fn publishing(watchers: u64, told: u64, range: impl Fn(u64) -> KeyRange) -> Run {
    let mut hub = Watchers::new(Revision(1));
    let start = Start { revision: Revision::ZERO, current: Revision(1), compacted: Revision(-1) };
    for number in 0..watchers {
        let spec = WatchSpec {
            range: range(number),
            no_put: false,
            no_delete: false,
            prev_kv: false,
            progress_notify: false,
        };
        hub.create(number / PER_STREAM, 0, spec, start).expect("a watcher can be made");
    }
    let mut revision = 1;
    let kv = Pair::from(&input::row(2, 0).value.unwrap_or_default()[..]);
    Box::new(move || {
        revision += 1;
        let events: Arc<[Event]> = Arc::new([event(&kv)]);
        let mut taken = Taken::default();
        hub.publish(Revision(revision), events, &mut taken);
        assert_eq!(taken.events, told);
    })
}

fn event(kv: &Pair) -> Event {
    Event { kind: EventKind::Put, key: input::key(0), kv: kv.clone(), prev: None }
}
