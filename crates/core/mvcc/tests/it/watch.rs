//! Compares the watchers with a list of all events.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use mvcc::kv::{KvView, Pair};
use mvcc::watch::{
    Chunk, ChunkLimits, Created, FetchedChunk, Refusal, Sink, Start, WatchSpec, WatcherKey,
    Watchers,
};
use mvcc::{Event, EventKind, Limits};
use proptest::prelude::*;
use types::{KeyRange, Revision};

use crate::rows::{Counted, Fixture, Reads, Rows, put};

const CHUNK_BYTES: usize = 1 << 20;

/// A message to a watcher.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Message {
    Events { header: i64, events: Vec<(EventKind, Bytes, i64, Option<Pair>)> },
    Compacted(i64),
    TooLarge(i64),
    Progress(i64),
}

/// Records everything that watchers receive; each stream has a limited amount of room.
#[derive(Debug, Default)]
struct Recorder {
    messages: BTreeMap<WatcherKey, Vec<Message>>,
    room: BTreeMap<u64, usize>,
    /// Has the previous pairs that are on disk.
    rows: Rows,
}

impl Sink for Recorder {
    fn events(
        &mut self,
        watcher: WatcherKey,
        prev_kv: bool,
        Revision(header_revision): Revision,
        events: &[&Event],
    ) -> bool {
        let room = self.room.entry(watcher.stream).or_insert(usize::MAX);
        if *room == 0 {
            return false;
        }
        *room = room.saturating_sub(1);
        let view = |event: &&Event| {
            let pair = KvView::parse(&event.kv).unwrap();
            let prev = event.previous().filter(|_| prev_kv);
            let prev = prev.and_then(|pair| pair.load(&self.rows).unwrap());
            (event.kind, event.key.clone(), pair.mod_revision.0, prev)
        };
        let events = events.iter().map(view).collect();
        let messages = self.messages.entry(watcher).or_default();
        messages.push(Message::Events { header: header_revision, events });
        true
    }

    fn compacted(&mut self, watcher: WatcherKey, Revision(compact_revision): Revision) {
        self.messages.entry(watcher).or_default().push(Message::Compacted(compact_revision));
    }

    fn too_large(&mut self, watcher: WatcherKey, Revision(revision): Revision, _: usize) {
        self.messages.entry(watcher).or_default().push(Message::TooLarge(revision));
    }

    fn progress(&mut self, watcher: WatcherKey, Revision(revision): Revision) {
        self.messages.entry(watcher).or_default().push(Message::Progress(revision));
    }
}

impl Recorder {
    /// The keys and revisions of all events that a watcher received.
    fn seen(&self, watcher: WatcherKey) -> Vec<(Bytes, i64)> {
        let events =
            self.messages.get(&watcher).into_iter().flatten().filter_map(
                |messages| match messages {
                    Message::Events { events, .. } => Some(events),
                    Message::Compacted(_) | Message::TooLarge(_) | Message::Progress(_) => None,
                },
            );
        events.flatten().map(|(_, key, revision, _)| (key.clone(), *revision)).collect()
    }
}

/// A store with watchers.
struct Bench {
    fixture: Fixture,
    watchers: Watchers,
    recorder: Recorder,
    log: Vec<(i64, Vec<Event>)>,
    /// What catching up has read.
    reads: Reads,
    revision_bytes: usize,
}

impl Bench {
    fn new() -> Self {
        Self {
            fixture: Fixture::default(),
            watchers: Watchers::new(Revision(1)),
            recorder: Recorder::default(),
            log: Vec::new(),
            reads: Reads::default(),
            revision_bytes: usize::MAX,
        }
    }

    fn take(&mut self, events: Vec<Event>) {
        if !events.is_empty() {
            self.log.push((self.fixture.store.current_revision().0, events));
        }
    }

    fn put(&mut self, key: &str, value: &str) {
        let events = self.fixture.put_request(&put(key, value)).unwrap().events;
        self.take(events);
    }

    /// Like [`Bench::put`], but does not check the whole store.
    fn put_unchecked(&mut self, key: &str) {
        let Fixture { store, rows } = &mut self.fixture;
        let outcome = store.put(&put(key, "v"), &|_| true, rows).unwrap().unwrap();
        rows.write(&outcome.ops);
    }

    fn delete(&mut self, key: &str, end: &str) {
        let events = self.fixture.delete(key, end).events;
        self.take(events);
    }

    /// Publishes the revisions that are not published yet.
    fn publish(&mut self) {
        self.recorder.rows = self.fixture.rows.clone();
        let published = self.watchers.published();
        for (revision, events) in self.log.iter().filter(|(revision, _)| *revision > published.0) {
            self.watchers.publish(
                Revision(*revision),
                Arc::from(events.clone()),
                &mut self.recorder,
            );
            self.watchers.check_invariants();
        }
    }

    fn start(&self, revision: i64) -> Start {
        Start {
            revision: Revision(revision),
            current: self.fixture.store.current_revision(),
            compacted: self.fixture.store.compacted_revision(),
        }
    }

    fn create(&mut self, stream: u64, spec: WatchSpec, revision: i64) -> WatcherKey {
        let start = self.start(revision);
        let Created { id, compacted } = self.watchers.create(stream, 0, spec, start).unwrap();
        assert_eq!(compacted, None);
        self.watchers.check_invariants();
        WatcherKey { stream, id }
    }

    /// Runs one step of catching up; returns `false` if no watcher needs it.
    fn catch_up(&mut self) -> bool {
        self.catch_up_by(CHUNK_BYTES)
    }

    fn catch_up_by(&mut self, bytes_max: usize) -> bool {
        let compacted = self.fixture.store.compacted_revision();
        self.recorder.rows = self.fixture.rows.clone();
        if self.watchers.catch_up_recent(compacted, bytes_max, &mut self.recorder) {
            self.watchers.check_invariants();
            return true;
        }
        let Some(chunk) = self.read_chunk(bytes_max) else { return false };
        self.send(chunk);
        true
    }

    fn read_chunk(&mut self, bytes_max: usize) -> Option<FetchedChunk> {
        let Fixture { store, rows } = &self.fixture;
        let history = Counted { rows, reads: &self.reads };
        let backlog = self.watchers.plan_backlog()?;
        let limits = ChunkLimits { bytes: bytes_max, revision_bytes: self.revision_bytes };
        let mut chunk = Chunk::read(&history, backlog, store.horizon(), limits).unwrap();
        while chunk.needs_look_up() {
            chunk.look_up(store, 2);
        }
        Some(chunk.fetch(&history).unwrap())
    }

    fn send(&mut self, mut chunk: FetchedChunk) {
        while self.watchers.catch_up(&mut chunk, &mut self.recorder) {}
        self.watchers.check_invariants();
    }

    /// Removes all watchers, and the revisions in memory.
    fn restart(&mut self) {
        self.watchers = Watchers::new(self.fixture.store.current_revision());
    }

    fn catch_up_all(&mut self) {
        while self.catch_up() {}
    }
}

fn all() -> WatchSpec {
    spec(KeyRange::From(Bytes::from("\0")))
}

fn one(key: &'static str) -> WatchSpec {
    spec(KeyRange::One(Bytes::from(key)))
}

fn spec(range: KeyRange) -> WatchSpec {
    WatchSpec { range, no_put: false, no_delete: false, prev_kv: false, progress_notify: false }
}

fn pairs(expected: &[(&'static str, i64)]) -> Vec<(Bytes, i64)> {
    expected.iter().map(|(key, revision)| (Bytes::from(*key), *revision)).collect()
}

#[test]
fn a_watcher_without_a_start_revision_receives_only_new_events() {
    let mut bench = Bench::new();
    bench.put("a", "1");
    let watcher = bench.create(1, all(), 0);
    bench.put("a", "2");
    bench.delete("a", "");
    bench.publish();
    assert_eq!(bench.recorder.seen(watcher), pairs(&[("a", 3), ("a", 4)]));
    assert_eq!(
        bench.recorder.messages[&watcher][1],
        Message::Events { header: 4, events: vec![(EventKind::Delete, Bytes::from("a"), 4, None)] }
    );
}

#[test]
fn a_watcher_at_a_past_revision_gets_old_events_then_new_ones() {
    for is_recent in [true, false] {
        let mut bench = Bench::new();
        bench.put("a", "1");
        bench.put("b", "1");
        bench.put("a", "2");
        bench.publish();
        if !is_recent {
            bench.restart();
        }
        let watcher = bench.create(1, one("a"), 2);
        assert_eq!(bench.watchers.progress_of(1), None);
        bench.put("a", "3");
        bench.catch_up_all();
        assert_eq!(bench.recorder.seen(watcher), pairs(&[("a", 2), ("a", 4)]));
        assert_eq!(bench.watchers.progress_of(1), Some(Revision(4)));
        bench.publish();
        assert_eq!(bench.recorder.seen(watcher), pairs(&[("a", 2), ("a", 4), ("a", 5)]));
    }
}

#[test]
fn old_values_stay_in_memory_only_for_a_watcher_that_is_behind() {
    for (room, kept) in [(usize::MAX, 3), (0, 20)] {
        let mut bench = Bench::new();
        bench.create(1, all(), 0);
        bench.recorder.room.insert(1, room);
        (0..20).for_each(|_| bench.put("a", &"v".repeat(200_000)));
        let holders = |bench: &Bench| -> Vec<usize> {
            bench.log.iter().map(|(_, events)| Arc::strong_count(&events[0].kv)).collect()
        };
        let before = holders(&bench);
        bench.publish();
        let held = holders(&bench).into_iter().zip(before).filter(|(now, then)| now > then);
        assert_eq!(held.count(), kept, "room for {room}");
    }
}

#[test]
fn a_watcher_at_a_future_revision_receives_no_earlier_events() {
    let mut bench = Bench::new();
    let watcher = bench.create(1, all(), 4);
    for value in ["1", "2", "3", "4"] {
        bench.put("a", value);
        bench.publish();
        assert_eq!(
            bench.watchers.progress_of(1).is_some(),
            bench.watchers.published() >= Revision(3)
        );
    }
    assert_eq!(bench.recorder.seen(watcher), pairs(&[("a", 4), ("a", 5)]));
}

#[test]
fn a_watcher_created_between_apply_and_publish_misses_nothing() {
    let mut bench = Bench::new();
    bench.put("a", "1");
    let now = bench.create(1, all(), 0);
    let past = bench.create(1, all(), 2);
    bench.publish();
    bench.put("a", "2");
    bench.publish();
    assert_eq!(bench.recorder.seen(now), pairs(&[("a", 3)]));
    assert_eq!(bench.recorder.seen(past), pairs(&[("a", 2), ("a", 3)]));
}

#[test]
fn a_watcher_at_a_compacted_revision_ends_with_a_compaction_notice() {
    let mut bench = Bench::new();
    for value in ["1", "2", "3", "4"] {
        bench.put("a", value);
    }
    bench.publish();
    bench.watchers = Watchers::new(Revision(5));
    let late = bench.create(1, all(), 3);
    let at = bench.create(1, all(), 4);
    bench.fixture.compact(4).unwrap();
    let start = bench.start(3);
    let created = bench.watchers.create(1, 0, all(), start);
    assert_eq!(created, Ok(Created { id: 2, compacted: Some(Revision(4)) }));
    bench.catch_up_all();
    assert_eq!(bench.recorder.messages[&late], [Message::Compacted(4)]);
    assert_eq!(bench.recorder.seen(at), pairs(&[("a", 4), ("a", 5)]));
    // A watcher that has ended keeps its ID until it is cancelled. Until then, its stream reports
    // no progress.
    assert_eq!(bench.watchers.progress_of(1), None);
    assert!(bench.watchers.cancel(late) && bench.watchers.cancel(WatcherKey { stream: 1, id: 2 }));
    assert_eq!(bench.watchers.progress_of(1), Some(Revision(5)));
}

#[test]
fn automatic_watcher_ids_ascend_and_are_not_reused() {
    let mut bench = Bench::new();
    let start = bench.start(0);
    let id = |bench: &mut Bench, wanted| bench.watchers.create(1, wanted, all(), start);
    let created = |id| Ok(Created { id, compacted: None });
    assert_eq!(id(&mut bench, 0), created(0));
    assert_eq!(id(&mut bench, 2), created(2));
    assert_eq!(id(&mut bench, -7), created(-7));
    assert_eq!(id(&mut bench, 2), Err(Refusal::DuplicateId));
    assert_eq!(id(&mut bench, 0), created(1));
    assert_eq!(id(&mut bench, 0), created(3));
    assert!(bench.watchers.cancel(WatcherKey { stream: 1, id: 3 }));
    assert!(!bench.watchers.cancel(WatcherKey { stream: 1, id: 3 }));
    assert_eq!(id(&mut bench, 0), created(4));
    assert_eq!(id(&mut bench, 3), created(3));
    let empty = spec(KeyRange::Interval(Bytes::from("b"), Bytes::from("b")));
    assert_eq!(bench.watchers.create(1, 0, empty, start), Err(Refusal::EmptyRange));
    let negative = bench.start(-1);
    assert_eq!(bench.watchers.create(1, 0, all(), negative), Err(Refusal::NegativeStart));
    bench.watchers.remove_stream(1);
    assert!(bench.watchers.is_empty());
    assert_eq!(id(&mut bench, 0), created(0));
}

#[test]
fn filters_and_prev_kv_apply_to_both_live_and_past_events() {
    for is_live in [true, false] {
        let mut bench = Bench::new();
        let quiet = WatchSpec { no_put: true, no_delete: true, ..all() };
        let deletes = WatchSpec { no_put: true, prev_kv: true, ..all() };
        let puts = WatchSpec { no_delete: true, prev_kv: true, ..all() };
        let specs = [quiet, deletes, puts];
        let mut keys = Vec::new();
        if is_live {
            keys = specs.clone().map(|spec| bench.create(1, spec, 0)).to_vec();
        }
        bench.put("a", "1");
        bench.put("a", "2");
        bench.delete("a", "");
        bench.put("a", "3");
        bench.publish();
        if !is_live {
            bench.restart();
            keys = specs.map(|spec| bench.create(1, spec, 1)).to_vec();
            bench.catch_up_all();
        }
        let messages = |key: usize| {
            let messages = bench.recorder.messages.get(&keys[key]).cloned().unwrap_or_default();
            let events = messages.into_iter().flat_map(|messages| match messages {
                Message::Events { events, .. } => events,
                Message::Compacted(_) | Message::TooLarge(_) | Message::Progress(_) => Vec::new(),
            });
            let view = |(_, _, revision, prev): (EventKind, Bytes, i64, Option<Pair>)| {
                let value = |pair: Pair| KvView::parse(&pair).unwrap().value.to_vec();
                (revision, prev.map(value))
            };
            events.map(view).collect::<Vec<_>>()
        };
        assert_eq!(messages(0), []);
        assert_eq!(messages(1), [(4, Some(b"2".to_vec()))]);
        assert_eq!(messages(2), [(2, None), (3, Some(b"1".to_vec())), (5, None)]);
    }
}

#[test]
fn prev_kv_is_omitted_if_the_previous_value_was_compacted() {
    for is_recent in [true, false] {
        let mut bench = Bench::new();
        for value in ["1", "2", "3"] {
            bench.put("a", value);
        }
        bench.publish();
        bench.fixture.compact_fully(3);
        if !is_recent {
            bench.restart();
        }
        let watcher = bench.create(1, WatchSpec { prev_kv: true, ..all() }, 3);
        bench.catch_up_all();
        let [Message::Events { events, .. }] = bench.recorder.messages[&watcher].as_slice() else {
            panic!()
        };
        let previous: Vec<_> =
            events.iter().map(|(.., revision, prev)| (*revision, prev.is_some())).collect();
        assert_eq!(previous, [(3, false), (4, true)]);
    }
}

#[test]
fn a_watcher_created_during_a_history_read_still_gets_prev_kv() {
    let mut bench = Bench::new();
    bench.put("a", "1");
    bench.put("a", "2");
    bench.publish();
    bench.restart();
    let plain = bench.create(1, all(), 2);
    let chunk = bench.read_chunk(CHUNK_BYTES).unwrap();
    // While the chunk was read, a watcher was created that wants previous pairs.
    let late = bench.create(2, WatchSpec { prev_kv: true, ..all() }, 3);
    bench.send(chunk);
    assert_eq!(bench.recorder.seen(plain), pairs(&[("a", 2), ("a", 3)]));
    assert_eq!(bench.recorder.seen(late), []);
    bench.catch_up_all();
    let [Message::Events { events, .. }] = bench.recorder.messages[&late].as_slice() else {
        panic!()
    };
    assert!(events[0].3.is_some());
}

#[test]
fn a_history_chunk_ends_at_the_revision_that_reaches_the_byte_limit() {
    for is_recent in [true, false] {
        let mut bench = Bench::new();
        for _ in 0..3 {
            bench.put("a", "0123456789");
        }
        bench.publish();
        if !is_recent {
            bench.restart();
        }
        let watcher = bench.create(1, all(), 2);
        for revision in 2..=4 {
            assert!(bench.catch_up_by(10));
            assert_eq!(bench.recorder.seen(watcher).last().unwrap().1, revision);
        }
    }
}

#[test]
fn progress_is_reported_to_idle_watchers_only() {
    let mut bench = Bench::new();
    let spec = WatchSpec { progress_notify: true, ..one("a") };
    let watcher = bench.create(1, spec.clone(), 0);
    let other = bench.create(2, spec, 0);
    bench.put("b", "1");
    bench.publish();
    bench.watchers.notify_progress(1, &mut bench.recorder);
    assert_eq!(bench.recorder.messages[&watcher], [Message::Progress(2)]);
    bench.put("a", "1");
    bench.publish();
    bench.watchers.notify_progress(1, &mut bench.recorder);
    bench.watchers.notify_progress(1, &mut bench.recorder);
    assert_eq!(bench.recorder.messages[&watcher].len(), 3);
    assert_eq!(bench.recorder.messages[&watcher][2], Message::Progress(3));
    assert_eq!(bench.recorder.messages[&other].len(), 1);
    assert_eq!(bench.watchers.progress_of(3), None);
}

#[test]
fn a_full_watch_stream_loses_no_events_and_delays_no_other_stream() {
    let mut bench = Bench::new();
    let slow = bench.create(1, all(), 0);
    let fast = bench.create(2, all(), 0);
    bench.recorder.room.insert(1, 1);
    for value in ["1", "2", "3"] {
        bench.put("a", value);
        bench.publish();
    }
    assert_eq!(bench.recorder.seen(fast).len(), 3);
    assert_eq!(bench.recorder.seen(slow), pairs(&[("a", 2)]));
    assert_eq!(bench.watchers.behind(), 1);
    assert!(!bench.catch_up(), "a blocked watcher has no turn");
    bench.recorder.room.insert(1, 1);
    bench.watchers.unblock(1);
    bench.catch_up_all();
    assert_eq!(bench.recorder.seen(slow), pairs(&[("a", 2), ("a", 3), ("a", 4)]));
    assert_eq!(bench.watchers.behind(), 0);
}

#[test]
fn revisions_that_were_never_published_reach_watchers_from_history() {
    let mut bench = Bench::new();
    let watcher = bench.create(1, all(), 0);
    let future = bench.create(1, all(), 9);
    bench.put("a", "1");
    bench.put("a", "2");
    bench.watchers.skip_to(Revision(3));
    bench.watchers.check_invariants();
    assert_eq!(bench.watchers.progress_of(1), None);
    bench.put("a", "3");
    bench.publish();
    bench.catch_up_all();
    assert_eq!(bench.recorder.seen(watcher), pairs(&[("a", 2), ("a", 3), ("a", 4)]));
    assert_eq!(bench.recorder.seen(future), []);
}

#[test]
fn a_response_covers_at_most_a_thousand_complete_revisions() {
    let mut bench = Bench::new();
    for number in 0..1500 {
        bench.put(if number % 2 == 0 { "a" } else { "b" }, "x");
    }
    bench.delete("a", "z");
    bench.publish();
    bench.restart();
    let watcher = bench.create(1, all(), 1);
    bench.catch_up_all();
    let messages = &bench.recorder.messages[&watcher];
    let sizes: Vec<usize> = messages
        .iter()
        .map(|messages| match messages {
            Message::Events { events, .. } => events.len(),
            Message::Compacted(_) | Message::TooLarge(_) | Message::Progress(_) => 0,
        })
        .collect();
    assert_eq!(sizes, [1000, 502]);
}

/// A step of the property test below.
#[derive(Clone, Debug)]
enum Step {
    Put(u8),
    Delete(u8, u8),
    Publish,
    Skip,
    Compact(u8),
    Create { stream: u64, range: (u8, u8), back: i64 },
    Cancel(usize),
    Room(u64, usize),
    CatchUp,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => (0_u8..6).prop_map(Step::Put),
        2 => (0_u8..6, 0_u8..6).prop_map(|(one, other)| Step::Delete(one, other)),
        4 => Just(Step::Publish),
        1 => Just(Step::Skip),
        1 => (0_u8..8).prop_map(Step::Compact),
        3 => (0_u64..3, (0_u8..6, 0_u8..7), -3_i64..8)
            .prop_map(|(stream, range, back)| Step::Create { stream, range, back }),
        1 => (0_usize..8).prop_map(Step::Cancel),
        2 => (0_u64..3, 0_usize..4).prop_map(|(stream, room)| Step::Room(stream, room)),
        3 => Just(Step::CatchUp),
    ]
}

fn name(number: u8) -> String {
    format!("k{number}")
}

proptest! {
    /// For any sequence of steps, each watcher has received exactly the events from its start on,
    /// in order; or the first of them, and then the notice that the rest is compacted.
    #[test]
    fn every_event_is_delivered_once_and_in_order(steps in proptest::collection::vec(step(), 1..80)) {
        let mut bench = Bench::new();
        let mut created: Vec<(WatcherKey, KeyRange, i64)> = Vec::new();
        for step in steps {
            match step {
                Step::Put(key) => bench.put(&name(key), "v"),
                Step::Delete(one, other) => bench.delete(&name(one), &name(other)),
                Step::Publish => bench.publish(),
                Step::Skip => bench.watchers.skip_to(bench.fixture.store.current_revision()),
                Step::Compact(back) => {
                    let at = bench.fixture.store.current_revision() - i64::from(back);
                    if at > bench.fixture.store.compacted_revision() {
                        bench.fixture.compact_fully(at.0);
                    }
                }
                Step::Create { stream, range: (one, other), back } => {
                    let (key, end) = (name(one), if other == 6 { "\0".into() } else { name(other) });
                    let range = KeyRange::from_request(key.into(), Bytes::from(end));
                    let current = bench.fixture.store.current_revision();
                    let start = bench.start((current - back).max(Revision::ZERO).0);
                    if let Ok(Created { id, compacted: None }) =
                        bench.watchers.create(stream, 0, spec(range.clone()), start)
                    {
                        let from = if start.revision == Revision::ZERO { current + 1 } else { start.revision };
                        created.push((WatcherKey { stream, id }, range, from.0));
                    }
                }
                Step::Cancel(number) => {
                    if let Some((key, ..)) = created.get(number).cloned() {
                        created.remove(number);
                        bench.watchers.cancel(key);
                    }
                }
                Step::Room(stream, room) => {
                    bench.recorder.room.insert(stream, room);
                    bench.watchers.unblock(stream);
                }
                Step::CatchUp => drop(bench.catch_up()),
            }
            bench.watchers.check_invariants();
        }
        bench.recorder.room.clear();
        for stream in 0..3 {
            bench.watchers.unblock(stream);
        }
        bench.publish();
        bench.catch_up_all();
        for (key, range, from) in created {
            let expected: Vec<(Bytes, i64)> = bench
                .log
                .iter()
                .filter(|(revision, _)| *revision >= from)
                .flat_map(|(revision, events)| {
                    let matching = events.iter().filter(|event| range.contains(&event.key));
                    matching.map(|event| (event.key.clone(), *revision)).collect::<Vec<_>>()
                })
                .collect();
            let seen = bench.recorder.seen(key);
            let last = bench.recorder.messages.get(&key).and_then(|messages| messages.last()).cloned();
            if let Some(Message::Compacted(_)) = last {
                prop_assert!(expected.starts_with(&seen), "{key:?}: {seen:?} of {expected:?}");
            } else {
                prop_assert_eq!(seen, expected, "{:?}", key);
            }
        }
    }
}

#[test]
fn a_watcher_whose_previous_values_are_on_disk_stays_synced() {
    let run = |memory_bytes| {
        let mut bench = Bench::new();
        bench.fixture.store.set_limits(Limits { memory_bytes, ..Limits::NONE });
        bench.put("k", &"first".repeat(9));
        let watcher = bench.create(0, WatchSpec { prev_kv: true, ..all() }, 0);
        bench.put("k", &"second".repeat(9));
        bench.delete("k", "");
        bench.publish();

        assert_eq!(bench.watchers.progress_of(0), Some(Revision(4)));
        let previous = bench.log[1..].iter().map(|(_, events)| events[0].prev.clone().unwrap());
        let sizes = Vec::from_iter(previous.map(|pair| pair.size()));
        (bench.recorder.messages.remove(&watcher), sizes)
    };
    assert_eq!(run(0), run(usize::MAX));
}

#[test]
fn watchers_that_resume_together_share_the_reads_and_get_only_their_previous_values() {
    const QUIET: usize = 600;
    const DELETED: usize = 2000;
    let mut bench = Bench::new();
    for number in 0..DELETED {
        bench.put_unchecked(&format!("d{number:04}"));
    }
    bench.delete("d", "e");
    bench.restart();

    // Each starts earlier than the one before, and before the delete.
    let with_previous = |range| WatchSpec { prev_kv: true, ..spec(range) };
    for (start, number) in (2..2000).rev().zip(0..QUIET) {
        let (spec, start) =
            (with_previous(KeyRange::One(format!("q{number}").into())), bench.start(start));
        bench.watchers.create(1, 0, spec, start).unwrap();
    }
    let now = bench.fixture.store.current_revision().0;
    let puts = WatchSpec { no_delete: true, ..with_previous(KeyRange::From("d".into())) };
    let [no_deletes, one_key] =
        [puts, with_previous(KeyRange::One("d0007".into()))].map(|it| bench.create(2, it, now));
    bench.catch_up_all();

    assert_eq!(bench.watchers.behind(), 0);
    assert_eq!(bench.recorder.seen(no_deletes), []);
    assert_eq!(bench.recorder.seen(one_key), pairs(&[("d0007", now)]));
    assert_eq!(bench.reads.values.get(), 1);
    assert!(bench.reads.scanned.get() <= 2 * (DELETED + QUIET), "{:?}", bench.reads);
}

#[test]
fn previous_values_count_towards_a_chunk_and_those_beyond_it_stay_on_disk() {
    /// Notes the revisions of each response, and how many previous pairs it has in memory.
    struct Sizes(Vec<(i64, usize, usize)>);

    impl Sink for Sizes {
        fn events(&mut self, _: WatcherKey, _: bool, header: Revision, events: &[&Event]) -> bool {
            let previous = Vec::from_iter(events.iter().map(|event| event.prev.as_ref().unwrap()));
            assert!(previous.iter().all(|pair| pair.size() > 1000), "the size is known");
            let in_memory = previous.iter().filter_map(|pair| pair.in_memory()).count();
            self.0.push((header.0, events.len(), in_memory));
            true
        }

        fn compacted(&mut self, _: WatcherKey, _: Revision) {}

        fn too_large(&mut self, _: WatcherKey, _: Revision, _: usize) {}

        fn progress(&mut self, _: WatcherKey, _: Revision) {}
    }

    let mut bench = Bench::new();
    (0..10).for_each(|number| bench.put(&name(number), &"v".repeat(1000)));
    (0..4).for_each(|number| bench.delete(&name(number), ""));
    bench.delete("k", "l");
    bench.restart();
    bench.create(0, WatchSpec { prev_kv: true, ..all() }, 12);

    let mut sizes = Sizes(Vec::new());
    while let Some(mut chunk) = bench.read_chunk(2500) {
        assert!(!bench.watchers.catch_up(&mut chunk, &mut sizes));
    }
    assert_eq!(sizes.0, [(14, 3, 3), (16, 7, 3)]);
}

#[test]
fn a_chunk_is_not_delivered_to_a_watcher_that_has_taken_over_the_id() {
    let mut bench = Bench::new();
    bench.put("a", "");
    bench.put("b", "");
    bench.restart();
    let (watcher, start) = (WatcherKey { stream: 0, id: 7 }, bench.start(2));
    bench.watchers.create(0, 7, one("a"), start).unwrap();
    let chunk = bench.read_chunk(CHUNK_BYTES).unwrap();

    bench.watchers.cancel(watcher);
    bench.watchers.create(0, 7, one("b"), start).unwrap();
    bench.send(chunk);
    bench.catch_up_all();
    assert_eq!(bench.recorder.seen(watcher), pairs(&[("b", 3)]));
}

#[test]
fn watchers_that_come_after_a_revision_was_narrowed_get_all_their_events() {
    let mut bench = Bench::new();
    bench.put("a", "");
    bench.put("b", "");
    bench.publish();
    let before = bench.create(0, one("a"), 0);
    let watched = bench.watchers.narrow(Revision(4));
    bench.delete("a", "z");
    bench.log[2].1.retain(|event| watched.contains(&event.key));
    assert_eq!(bench.log[2].1.len(), 1);
    let during = bench.create(0, all(), 4);
    bench.publish();
    assert_eq!(bench.recorder.seen(before), [("a".into(), 4)]);
    let after = bench.create(0, all(), 4);
    bench.catch_up_all();
    for watcher in [during, after] {
        assert_eq!(bench.recorder.seen(watcher), [("a".into(), 4), ("b".into(), 4)]);
    }
}

#[test]
fn a_revision_beyond_memory_ends_only_the_watchers_that_need_too_much_of_it() {
    let keys = ["a1", "a2", "a3", "b1", "b2", "b3"];
    let mut bench = Bench::new();
    keys.iter().for_each(|key| bench.put(key, ""));
    bench.delete("a", "z");
    bench.revision_bytes = 3 * bench.log[6].1[0].memory_bytes();
    bench.put("a1", "");
    bench.restart();

    let range = |from: &'static str, to: &'static str| WatchSpec {
        range: KeyRange::Interval(from.into(), to.into()),
        ..all()
    };
    let halves = [bench.create(0, range("a", "b"), 8), bench.create(1, range("b", "c"), 8)];
    let early = bench.create(2, all(), 7);
    let late = bench.create(3, all(), 9);
    let puts_only = bench.create(4, WatchSpec { no_delete: true, ..all() }, 8);
    bench.catch_up_all();

    let seen = |watcher| bench.recorder.seen(watcher);
    assert_eq!(seen(halves[0]), pairs(&[("a1", 8), ("a2", 8), ("a3", 8), ("a1", 9)]));
    assert_eq!(seen(halves[1]), pairs(&[("b1", 8), ("b2", 8), ("b3", 8)]));
    assert_eq!(seen(late), pairs(&[("a1", 9)]));
    assert_eq!(seen(puts_only), pairs(&[("a1", 9)]));
    assert_eq!(seen(early), pairs(&[("b3", 7)]));
    assert_eq!(bench.recorder.messages[&early].last(), Some(&Message::TooLarge(8)));
}
