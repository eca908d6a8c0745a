//! Decides which watcher receives which event, for new events and for those in history.
//!
//! ```text
//!              start is not published yet          no room, skipped revisions, or a value on disk
//!   create ──┬──────────────────────────▶ synced ──────────────────────────────────────┐
//!            │                              ▲   next is behind what is published        ▼
//!            └──────────────────────────────┴─────────────────────────────────────── behind
//!              start is in the past                                                     │
//!                                                  the history it needs is deleted      ▼
//!                                                                                     ended
//! ```
//!
//! Owns:       all watchers of a member, the last published revision, and the newest revisions in
//!             memory.
//! Uses:       `by_key` and `intervals` to find watchers by key, `chunk` for events from history.
//! Never:      has queues or threads; encodes events. A [`Sink`] takes the events.
//! Invariants: a watcher receives every matching event from its start on, once and in order, with
//!             all events of a revision together. A synced watcher has received everything up to
//!             `published`. See also [`Watchers::check_invariants`].
//! Source:     etcd `mvcc/watchable_store.go` for the visible behaviour.

mod contract;

mod by_key;
mod check;
mod chunk;
mod intervals;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use types::{KeyRange, RangeSet, Revision, limits};

use crate::kv::KvView;
use crate::txn::Event;
use by_key::ByKey;
use intervals::{End, Intervals};

pub use chunk::Chunk;
pub use contract::{Backlog, Created, Horizon, Refusal, Sink, Start, WatchSpec, WatcherKey};

/// Bytes of the latest revisions that stay in memory while no watcher is behind. They serve clients
/// that list keys and then watch from the list's revision.
const RECENT_AT_REST_BYTES: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Synced,
    /// Needs past events and waits for its turn. The watcher that was served longest ago comes
    /// first.
    Behind {
        served: u64,
    },
    /// Needs past events, but its stream has no room for them.
    Blocked,
    Ended,
}

#[derive(Clone, Debug)]
struct Watcher {
    spec: WatchSpec,
    /// The first revision that the watcher has not received yet. For a synced watcher, that
    /// revision may also be later than `next`.
    next: Revision,
    state: State,
    /// Whether the watcher has received no event since the last check for progress notifications.
    is_quiet: bool,
    /// Whether it was synced, and its stream has had room since; see [`Backlog::has_kept_up`].
    has_kept_up: bool,
}

#[derive(Clone, Debug, Default)]
struct Stream {
    next_id: i64,
    ids: BTreeSet<i64>,
    blocked: BTreeSet<i64>,
    /// The number of synced watchers of this stream.
    synced: usize,
    /// Those synced watchers whose start was in the future when they were created: start revision
    /// and watcher ID.
    ahead: BTreeSet<(Revision, i64)>,
}

#[derive(Clone, Debug)]
struct Recent {
    revision: Revision,
    bytes: usize,
    events: Arc<[Event]>,
}

/// All watchers of a member.
#[derive(Clone, Debug)]
pub struct Watchers {
    /// Boxed, because ascending IDs leave the nodes of the map half empty.
    watchers: BTreeMap<WatcherKey, Box<Watcher>>,
    streams: BTreeMap<u64, Stream>,
    keys: ByKey,
    intervals: Intervals,
    /// Watchers that need past events and are not blocked, starting with the one that was served
    /// longest ago.
    waiting: BTreeSet<(u64, WatcherKey)>,
    /// The number of blocked watchers.
    blocked: usize,
    round: u64,
    recent: VecDeque<Recent>,
    recent_bytes: usize,
    recent_bytes_max: usize,
    published: Revision,
    /// The unpublished revisions that come with the events of only these keys.
    narrowed: BTreeMap<Revision, Arc<RangeSet>>,
}

impl Watchers {
    /// Creates an empty set of watchers for a store whose current revision is `published`.
    #[must_use]
    pub fn new(published: Revision) -> Self {
        Self {
            watchers: BTreeMap::new(),
            streams: BTreeMap::new(),
            keys: ByKey::default(),
            intervals: Intervals::default(),
            waiting: BTreeSet::new(),
            blocked: 0,
            round: 0,
            recent: VecDeque::new(),
            recent_bytes: 0,
            recent_bytes_max: limits::WATCH_RECENT_BYTES,
            published,
            narrowed: BTreeMap::new(),
        }
    }

    /// Keeps at most this many bytes of the latest revisions while watchers are behind.
    #[must_use]
    pub fn with_recent_bytes(self, recent_bytes_max: usize) -> Self {
        Self { recent_bytes_max, ..self }
    }

    /// The revision up to which synced watchers have received everything.
    #[must_use]
    pub fn published(&self) -> Revision {
        self.published
    }

    /// Number of watchers.
    #[must_use]
    pub fn len(&self) -> usize {
        self.watchers.len()
    }

    /// Whether there is no watcher.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.watchers.is_empty()
    }

    /// The number of watchers that are behind.
    #[must_use]
    pub fn behind(&self) -> usize {
        self.waiting.len() + self.blocked
    }

    /// Whether a watcher of this stream waits for past events, and the stream has room for them.
    #[must_use]
    pub fn is_catching_up(&self, stream: u64) -> bool {
        self.waiting.iter().any(|(_, key)| key.stream == stream)
    }

    /// Whether a watcher that is behind needs one of these revisions next.
    #[must_use]
    pub fn any_behind_in(&self, revisions: std::ops::Range<Revision>) -> bool {
        self.behind() > 0
            && self.watchers.values().any(|watcher| {
                matches!(watcher.state, State::Behind { .. } | State::Blocked)
                    && revisions.contains(&watcher.next)
            })
    }

    /// Whether a watcher that has kept up may still need rows that a compaction at `at` deletes.
    /// That ends soon: the watcher gets its events, or its stream fills up.
    #[must_use]
    pub fn hold_back(&self, at: Revision) -> bool {
        let mut waiting = self.waiting.iter().filter_map(|(_, key)| self.watchers.get(key));
        (self.published < at && !self.is_empty())
            || waiting.any(|it| it.has_kept_up && it.next <= at)
    }

    /// Returns the keys that are watched now, and lets [`Watchers::publish`] get only their events
    /// for `revision`. A later watcher of other keys reads that revision from history.
    pub fn narrow(&mut self, revision: Revision) -> Arc<RangeSet> {
        let keys = Arc::new(self.watchers.values().map(|it| it.spec.range.clone()).collect());
        self.narrowed.insert(revision, Arc::clone(&keys));
        keys
    }

    /// Adds a watcher; `wanted` is its ID, or 0 for the next free one of the stream.
    ///
    /// # Errors
    /// The [`Refusal`]; nothing has changed.
    pub fn create(
        &mut self,
        stream: u64,
        wanted: i64,
        spec: WatchSpec,
        start: Start,
    ) -> Result<Created, Refusal> {
        if start.revision < Revision::ZERO {
            return Err(Refusal::NegativeStart);
        }
        if let KeyRange::Interval(first, end) = &spec.range
            && end <= first
        {
            return Err(Refusal::EmptyRange);
        }
        let of_stream = self.streams.entry(stream).or_default();
        if wanted != 0 && of_stream.ids.contains(&wanted) {
            return Err(Refusal::DuplicateId);
        }
        let id = of_stream.take_id(wanted);
        let key = WatcherKey { stream, id };
        let next = match start.revision {
            Revision::ZERO => start.current + 1,
            revision => revision,
        };
        let is_gone = next < start.compacted;
        let state = if is_gone { State::Ended } else { State::Behind { served: self.round } };
        let watcher = Watcher { spec, next, state, is_quiet: true, has_kept_up: false };
        self.watchers.insert(key, Box::new(watcher));
        if !is_gone {
            self.add_to_index(key);
        }
        Ok(Created { id, compacted: is_gone.then_some(start.compacted) })
    }

    /// Removes a watcher; returns `false` if the stream has none with this ID.
    pub fn cancel(&mut self, key: WatcherKey) -> bool {
        self.detach(key);
        if self.watchers.remove(&key).is_none() {
            return false;
        }
        if let Some(stream) = self.streams.get_mut(&key.stream) {
            stream.ids.remove(&key.id);
        }
        true
    }

    /// Removes a stream with all its watchers.
    pub fn remove_stream(&mut self, stream: u64) {
        while !self.remove_some(stream, usize::MAX) {}
    }

    /// Removes up to `watchers_max` watchers of a stream, and the stream after its last one.
    /// Returns whether the stream was removed.
    pub fn remove_some(&mut self, stream: u64, watchers_max: usize) -> bool {
        let Some(of_stream) = self.streams.get(&stream) else { return true };
        let ids: Vec<i64> = of_stream.ids.iter().take(watchers_max).copied().collect();
        let is_last = ids.len() == of_stream.ids.len();
        for id in ids {
            self.cancel(WatcherKey { stream, id });
        }
        if is_last {
            self.streams.remove(&stream);
        }
        is_last
    }

    /// Delivers the events of a revision to synced watchers. Revisions must be published in order;
    /// a revision that was already published is ignored.
    pub fn publish(&mut self, revision: Revision, events: Arc<[Event]>, sink: &mut dyn Sink) {
        if revision <= self.published {
            return;
        }
        let narrowed = self.narrowed.remove(&revision);
        if let Some(keys) = &narrowed {
            let covers = |range: &KeyRange| keys.covers(range.start(), range.end().as_deref());
            self.leave_behind(revision, |watcher| !covers(&watcher.spec.range));
        }
        let mut told = self.matches(&events);
        told.sort_unstable();
        self.published = revision;
        let mut wanted = Vec::new();
        for group in told.chunk_by(|(one, _), (other, _)| one == other) {
            wanted.clear();
            wanted.extend(group.iter().map(|(_, position)| &events[*position]));
            self.deliver(group[0].0, revision, &mut wanted, sink);
        }
        if narrowed.is_none() {
            self.remember(revision, events);
        }
    }

    /// Marks all revisions up to `revision` as published without delivering their events, so that
    /// watchers must read these events from history. Used after the installation of a snapshot, and
    /// when too many events are waiting to be published.
    pub fn skip_to(&mut self, revision: Revision) {
        if revision <= self.published {
            return;
        }
        self.narrowed.retain(|narrowed, _| *narrowed > revision);
        self.leave_behind(revision, |_| true);
    }

    /// Marks the revisions up to `revision` as published. The synced watchers for which `misses`
    /// is true must read them from history.
    fn leave_behind(&mut self, revision: Revision, misses: impl Fn(&Watcher) -> bool) {
        let first = self.published + 1;
        self.published = revision;
        self.recent.clear();
        self.recent_bytes = 0;
        let synced = self.watchers.iter().filter(|(_, it)| it.state == State::Synced && misses(it));
        let keys: Vec<WatcherKey> = synced.map(|(key, _)| *key).collect();
        for key in keys {
            self.detach(key);
            if let Some(watcher) = self.watchers.get_mut(&key) {
                watcher.next = watcher.next.max(first);
            }
            self.add_to_index(key);
        }
    }

    /// The revisions that the next watcher needs from history, or `None` if no watcher needs any.
    /// Call [`Watchers::catch_up_recent`] first.
    #[must_use]
    pub fn wanted_history(&self) -> Option<Backlog> {
        let (_, key) = self.waiting.first()?;
        let watcher = self.watchers.get(key)?;
        Some(Backlog { from: watcher.next, to: self.published, has_kept_up: watcher.has_kept_up })
    }

    /// Whether the next chunk of history must include the previous pairs, because one of the next
    /// watchers asked for them. A chunk without previous pairs is not delivered to such a watcher.
    #[must_use]
    pub fn wants_previous(&self) -> bool {
        let wants = |(_, key): &(u64, WatcherKey)| {
            self.watchers.get(key).is_some_and(|watcher| watcher.spec.prev_kv)
        };
        self.waiting.iter().take(limits::WATCH_CATCH_UP_WATCHERS).any(wants)
    }

    /// Delivers events of the newest revisions, which are in memory, to watchers that are behind.
    /// One call delivers about as much as fits into one response: the chunk ends with the revision
    /// that takes it over `bytes_max`. Returns `false` if the next watchers need older revisions
    /// or values, or if no watcher is waiting.
    /// `compacted` is the compacted revision of the store; previous
    /// pairs from before that revision are omitted.
    pub fn catch_up_recent(
        &mut self,
        compacted: Revision,
        bytes_max: usize,
        sink: &mut dyn Sink,
    ) -> bool {
        let Some(Backlog { from, has_kept_up, .. }) = self.wanted_history() else { return false };
        if self.recent.front().is_none_or(|oldest| oldest.revision > from) {
            return false;
        }
        let first = self.recent.partition_point(|recent| recent.revision < from);
        let mut size = ChunkSize::new(bytes_max);
        let mut revisions: Vec<(Revision, Arc<[Event]>)> = Vec::new();
        for recent in self.recent.range(first..) {
            if size.is_full() {
                break;
            }
            size.add(recent.events.len(), recent.bytes);
            let events = Arc::clone(&recent.events);
            let is_visible = has_kept_up || recent.revision > compacted;
            let events = if is_visible { events } else { without_previous(&events) };
            revisions.push((recent.revision, events));
        }
        let is_all = first + revisions.len() == self.recent.len();
        let last = revisions.last().map_or(self.published, |(revision, _)| *revision);
        let through = if is_all { self.published } else { last };
        let mut events = revisions.iter().flat_map(|(_, events)| events.iter());
        if self.wants_previous() && events.any(|event| event.lacks_prev) {
            return false;
        }
        let revisions = &revisions;
        self.serve(&EventSpan { from, through, revisions, has_previous: true, has_kept_up }, sink);
        true
    }

    /// Delivers a chunk of history to watchers that are behind.
    pub fn catch_up(&mut self, chunk: Chunk, sink: &mut dyn Sink) {
        let is_gone = |key: &WatcherKey| {
            self.watchers.get(key).is_some_and(|it| it.next < chunk.horizon.oldest(it.has_kept_up))
        };
        let gone: Vec<WatcherKey> =
            self.waiting.iter().map(|(_, key)| *key).filter(|key| is_gone(key)).collect();
        for key in gone {
            self.detach(key);
            if let Some(watcher) = self.watchers.get_mut(&key) {
                watcher.state = State::Ended;
            }
            sink.compacted(key, chunk.horizon.compacted);
        }
        let chunk = EventSpan {
            from: chunk.from,
            through: chunk.through.min(self.published),
            revisions: &chunk.revisions,
            has_previous: chunk.has_previous,
            has_kept_up: chunk.has_kept_up,
        };
        self.serve(&chunk, sink);
    }

    /// Records that a stream has dropped all its events for a watcher from `first` on, which must
    /// begin a response. They are delivered again after [`Watchers::unblock`].
    ///
    /// # Panics
    /// If `first` is not an event that a [`Sink`] has received.
    pub fn rewind(&mut self, key: WatcherKey, first: &Event) {
        let pair = KvView::parse(&first.kv).expect("events have valid pairs");
        self.block(key, pair.mod_revision);
    }

    /// Records that a stream has room for events again.
    pub fn unblock(&mut self, stream: u64) {
        let Some(of_stream) = self.streams.get_mut(&stream) else { return };
        self.blocked -= of_stream.blocked.len();
        for id in std::mem::take(&mut of_stream.blocked) {
            self.add_to_index(WatcherKey { stream, id });
        }
    }

    /// The revision up to which all watchers of a stream have received everything. `None` while one
    /// of them is behind or waits for a future revision, and for a stream without watchers.
    #[must_use]
    pub fn progress_of(&self, stream: u64) -> Option<Revision> {
        let Stream { ids, synced, ahead, .. } = self.streams.get(&stream)?;
        let are_synced = !ids.is_empty() && *synced == ids.len();
        let have_begun = ahead.last().is_none_or(|(next, _)| *next <= self.published + 1);
        (are_synced && have_begun).then_some(self.published)
    }

    /// Sends progress notifications to those watchers of a stream that asked for them and have had
    /// no event since the last call.
    pub fn notify_progress(&mut self, stream: u64, sink: &mut dyn Sink) {
        let range = WatcherKey { stream, id: i64::MIN }..=WatcherKey { stream, id: i64::MAX };
        let published = self.published;
        for (key, watcher) in self.watchers.range_mut(range) {
            if !watcher.spec.progress_notify {
                continue;
            }
            let has_begun = watcher.next <= published + 1;
            let is_current = watcher.state == State::Synced && has_begun;
            if watcher.is_quiet && is_current {
                sink.progress(*key, published);
            }
            watcher.is_quiet = true;
        }
    }

    fn matches(&self, events: &[Event]) -> Vec<(WatcherKey, usize)> {
        let mut found = Vec::new();
        for (position, event) in events.iter().enumerate() {
            self.keys.visit(&event.key, |key| found.push((key, position)));
            self.intervals.stab(&event.key, &mut |key| found.push((key, position)));
        }
        found
    }

    /// Delivers the events of one revision that are in a watcher's range and pass its filters.
    fn deliver(
        &mut self,
        key: WatcherKey,
        revision: Revision,
        wanted: &mut Vec<&Event>,
        sink: &mut dyn Sink,
    ) {
        let Some(watcher) = self.watchers.get_mut(&key) else { return };
        if revision < watcher.next {
            return;
        }
        wanted.retain(|event| watcher.spec.wants(event));
        if wanted.is_empty() {
            return;
        }
        if watcher.spec.prev_kv && wanted.iter().any(|event| event.lacks_prev) {
            self.detach(key);
            self.watchers.entry(key).and_modify(|watcher| watcher.next = revision);
            self.add_to_index(key);
        } else if sink.events(key, watcher.spec.prev_kv, revision, wanted) {
            watcher.is_quiet = false;
        } else {
            // The watcher must get this revision from history later, because the revision counts as
            // published as soon as `publish` returns.
            self.block(key, revision);
        }
    }

    /// Delivers the events of a chunk to the watchers that need them, starting with the watcher
    /// that was served longest ago. Stops after a certain number of events, so that the caller does
    /// not hold its lock for long.
    fn serve<E: AsRef<[Event]>>(&mut self, chunk: &EventSpan<'_, E>, sink: &mut dyn Sink) {
        self.round += 1;
        let mut looked_at = 0;
        let waiting = self.waiting.iter().take(limits::WATCH_CATCH_UP_WATCHERS);
        let keys: Vec<WatcherKey> = waiting.map(|(_, key)| *key).collect();
        for key in keys {
            let Some(watcher) = self.watchers.get_mut(&key) else { continue };
            let spec = &watcher.spec;
            if !chunk.suits(watcher) {
                continue;
            }
            let wanted: Vec<&Event> = chunk
                .events_from(watcher.next)
                .inspect(|_| looked_at += 1)
                .filter(|event| spec.wants(event) && spec.range.contains(&event.key))
                .collect();
            let has_events = !wanted.is_empty();
            // Some clients resume after the header's revision, so it must not be ahead of the chunk.
            if has_events && !sink.events(key, spec.prev_kv, chunk.through, &wanted) {
                let next = watcher.next;
                self.block(key, next);
                continue;
            }
            watcher.is_quiet &= !has_events;
            watcher.next = chunk.through + 1;
            self.detach(key);
            self.add_to_index(key);
            if looked_at >= limits::WATCH_CATCH_UP_EVENTS {
                return;
            }
        }
    }

    /// Adds a watcher to the synced watchers if its next revision is not published yet, otherwise
    /// to those that wait for past events. The watcher must not be in either set.
    fn add_to_index(&mut self, key: WatcherKey) {
        let Some(watcher) = self.watchers.get_mut(&key) else { return };
        if watcher.next > self.published {
            watcher.state = State::Synced;
            watcher.has_kept_up = true;
            let of_stream = self.streams.entry(key.stream).or_default();
            of_stream.synced += 1;
            if watcher.next > self.published + 1 {
                of_stream.ahead.insert((watcher.next, key.id));
            }
            let range = watcher.spec.range.clone();
            self.index(key, &range);
        } else {
            watcher.state = State::Behind { served: self.round };
            self.waiting.insert((self.round, key));
        }
    }

    /// Marks a watcher as blocked until its stream has room. `next` is the first revision that the
    /// watcher has not received.
    fn block(&mut self, key: WatcherKey, next: Revision) {
        self.detach(key);
        if let Some(watcher) = self.watchers.get_mut(&key) {
            watcher.next = next;
            watcher.state = State::Blocked;
            watcher.has_kept_up = false;
            let of_stream = self.streams.entry(key.stream).or_default();
            self.blocked += usize::from(of_stream.blocked.insert(key.id));
        }
    }

    fn index(&mut self, key: WatcherKey, range: &KeyRange) {
        match range {
            KeyRange::One(one) => self.keys.insert(one, key),
            KeyRange::Interval(start, end) => {
                self.intervals.insert(start, &End::Before(end.clone()), key);
            }
            KeyRange::From(start) => self.intervals.insert(start, &End::Never, key),
        }
    }

    /// Removes a watcher from the set of synced, waiting or blocked watchers that it is in.
    fn detach(&mut self, key: WatcherKey) {
        let Some(watcher) = self.watchers.get(&key) else { return };
        if watcher.state == State::Synced
            && let Some(stream) = self.streams.get_mut(&key.stream)
        {
            stream.synced -= 1;
            stream.ahead.remove(&(watcher.next, key.id));
        }
        match (watcher.state, &watcher.spec.range) {
            (State::Synced, KeyRange::One(one)) => self.keys.remove(one, key),
            (State::Synced, KeyRange::Interval(start, end)) => {
                self.intervals.remove(start, &End::Before(end.clone()), key);
            }
            (State::Synced, KeyRange::From(start)) => {
                self.intervals.remove(start, &End::Never, key);
            }
            (State::Behind { served }, _) => {
                self.waiting.remove(&(served, key));
            }
            (State::Blocked, _) => {
                if let Some(stream) = self.streams.get_mut(&key.stream) {
                    self.blocked -= usize::from(stream.blocked.remove(&key.id));
                }
            }
            (State::Ended, _) => {}
        }
    }

    fn remember(&mut self, revision: Revision, events: Arc<[Event]>) {
        let bytes = events.iter().map(Event::bytes).sum();
        self.recent_bytes += bytes;
        self.recent.push_back(Recent { revision, bytes, events });
        let wanted_bytes = if self.behind() == 0 { RECENT_AT_REST_BYTES } else { usize::MAX };
        let bytes_max = self.recent_bytes_max.min(wanted_bytes);
        while self.recent.len() > limits::WATCH_RECENT_REVISIONS || self.recent_bytes > bytes_max {
            let Some(oldest) = self.recent.pop_front() else { break };
            self.recent_bytes -= oldest.bytes;
        }
    }
}

/// All events from one revision to another.
struct EventSpan<'a, E> {
    from: Revision,
    through: Revision,
    revisions: &'a [(Revision, E)],
    /// Whether the events include the previous pairs.
    has_previous: bool,
    /// Which watchers the events were read for.
    has_kept_up: bool,
}

impl<E: AsRef<[Event]>> EventSpan<'_, E> {
    fn suits(&self, watcher: &Watcher) -> bool {
        (self.from..=self.through).contains(&watcher.next)
            && (self.has_previous || !watcher.spec.prev_kv)
            && self.has_kept_up == watcher.has_kept_up
    }

    fn events_from(&self, revision: Revision) -> impl Iterator<Item = &Event> {
        let first = self.revisions.partition_point(|(at, _)| *at < revision);
        self.revisions[first..].iter().flat_map(|(_, events)| events.as_ref())
    }
}

/// The size of a chunk. It is full when another revision would exceed a limit.
struct ChunkSize {
    revisions: usize,
    events: usize,
    bytes: usize,
    bytes_max: usize,
}

impl ChunkSize {
    fn new(bytes_max: usize) -> Self {
        Self { revisions: 0, events: 0, bytes: 0, bytes_max }
    }

    /// Adds one revision.
    fn add(&mut self, events: usize, bytes: usize) {
        self.revisions += 1;
        self.events += events;
        self.bytes += bytes;
    }

    fn is_full(&self) -> bool {
        self.revisions >= limits::WATCH_CATCH_UP_REVISIONS
            || self.events >= limits::WATCH_CATCH_UP_REVISIONS
            || self.bytes >= self.bytes_max
    }
}

impl Stream {
    fn take_id(&mut self, wanted: i64) -> i64 {
        let id = if wanted == 0 {
            while self.ids.contains(&self.next_id) {
                self.next_id = self.next_id.wrapping_add(1);
            }
            let id = self.next_id;
            self.next_id = self.next_id.wrapping_add(1);
            id
        } else {
            wanted
        };
        self.ids.insert(id);
        id
    }
}

/// Copies of the events without their previous pairs.
fn without_previous(events: &[Event]) -> Arc<[Event]> {
    events.iter().map(|event| Event { prev: None, lacks_prev: false, ..event.clone() }).collect()
}
