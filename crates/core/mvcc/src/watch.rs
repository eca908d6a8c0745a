//! Decides which watcher receives which event, for new events and for those in history.
//!
//! ```text
//!              start is not published yet          no room, or skipped revisions
//!   create ──┬──────────────────────────▶ synced ──────────────────────────────────────┐
//!            │                              ▲   has received all that is published      ▼
//!            └──────────────────────────────┴─────────────────────────────────────── behind
//!              start is in the past                                                     │
//!                                                  the history it needs is deleted      ▼
//!                                                                                     ended
//! ```
//!
//! A revision is *published* once its events were offered to the synced watchers, which happens
//! some time after it is applied. A watcher is *behind* if it still needs a published revision;
//! etcd calls that unsynced. A watcher that is behind is *blocked* while its stream has no room for
//! events.
//!
//! To save memory, a large delete can discard the events of all keys that were not watched when the
//! delete began. Its revision is then *narrowed*.
//!
//! Owns:       all watchers of a member, the last published revision, and the newest revisions in
//!             memory.
//! Uses:       `index` to find watchers by key; `catch_up` and `chunk` for events from history.
//! Never:      has queues or threads; encodes events. A [`Sink`] takes the events.
//! Invariants: a watcher receives every matching event from its start on, once and in order, with
//!             all events of a revision together. A synced watcher has received everything up to
//!             `published`. See also [`Watchers::check_invariants`].
//! Source:     etcd `mvcc/watchable_store.go` for the visible behaviour.

mod contract;

mod by_key;
mod catch_up;
mod check;
mod chunk;
mod event_list;
mod index;
mod intervals;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use types::{KeyRange, RangeSet, Revision, limits};

use crate::kv::KvView;
use crate::txn::Event;
use event_list::EventList;
use index::Index;

pub use chunk::{Chunk, ChunkLimits, FetchedChunk};
pub use contract::{Backlog, Created, Horizon, Refusal, Sink, Start, WatchSpec, WatcherKey};

/// The size limit for the events of past revisions that stay in memory while no watcher is behind.
/// A client typically lists keys and then watches from the list's revision, which may be slightly
/// old by then. These events let its watcher catch up without a read of the database.
const RECENT_AT_REST_BYTES: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Synced,
    /// Needs past events, and waits in the queue `Watchers::waiting` for its turn.
    Behind {
        /// The watcher's sort key in the queue: the value of the counter `Watchers::round` when the
        /// watcher joined.
        served: u64,
    },
    /// Needs past events, but its stream has no room for them.
    Blocked,
    Ended,
}

#[derive(Clone, Debug)]
struct Watcher {
    spec: WatchSpec,
    /// The first revision that the watcher has not received yet. `publish` does not update this
    /// field, so a synced watcher may already have received later revisions.
    next: Revision,
    state: State,
    /// Whether the watcher has received no event since the last check for progress notifications.
    is_quiet: bool,
    /// Whether the watcher has been synced at some time, and its stream has not been full since. If
    /// this is true and the watcher is behind, the cause is not a slow client: the member did not
    /// keep the watcher's events in memory. See [`Backlog::has_kept_up`].
    has_kept_up: bool,
}

#[derive(Clone, Debug, Default)]
struct Stream {
    next_id: i64,
    ids: BTreeSet<i64>,
    blocked: BTreeSet<i64>,
    /// The number of synced watchers of this stream.
    synced: usize,
    /// The start revision and the ID of each synced watcher that was created with a start revision
    /// in the future. The stream must report no progress while such a start is still in the
    /// future; see [`Watchers::progress_of`].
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
    /// Finds the synced watchers whose range contains a key.
    index: Index<WatcherKey>,
    /// The queue of the watchers that are behind and not blocked. It is sorted by the value that
    /// `round` had when each watcher joined, so the watcher that has waited longest comes first.
    waiting: BTreeSet<(u64, WatcherKey)>,
    /// The number of blocked watchers.
    blocked: usize,
    /// A counter that grows with each delivery of past events. It serves as the timestamp in
    /// `waiting`.
    round: u64,
    /// Counts the calls of `plan_backlog`, which alternates between two ways to choose watchers.
    backlogs: u64,
    /// The events of the newest revisions, without gaps up to `published`. Watchers that are only
    /// slightly behind catch up from these events instead of from the database.
    recent: VecDeque<Recent>,
    recent_bytes: usize,
    recent_bytes_max: usize,
    published: Revision,
    /// The unpublished revisions of large deletes that keep events only for some keys, each with
    /// those keys; see [`Watchers::narrow`].
    narrowed: BTreeMap<Revision, Arc<RangeSet>>,
}

impl Watchers {
    /// Creates an empty set of watchers. Pass the store's current revision as `published`: live
    /// delivery begins with the revision after it.
    #[must_use]
    pub fn new(published: Revision) -> Self {
        Self {
            watchers: BTreeMap::new(),
            streams: BTreeMap::new(),
            index: Index::new(),
            waiting: BTreeSet::new(),
            blocked: 0,
            round: 0,
            backlogs: 0,
            recent: VecDeque::new(),
            recent_bytes: 0,
            recent_bytes_max: limits::WATCH_RECENT_BYTES,
            published,
            narrowed: BTreeMap::new(),
        }
    }

    /// Sets the size limit for the events of past revisions that are kept in memory, so that
    /// watchers can catch up without a read of the database.
    pub fn set_recent_bytes(&mut self, bytes_max: usize) {
        self.recent_bytes_max = bytes_max;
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

    /// The number of watchers that still need past events; etcd calls them unsynced. This includes
    /// the watchers whose streams are full.
    #[must_use]
    pub fn behind(&self) -> usize {
        self.waiting.len() + self.blocked
    }

    /// Whether a watcher of this stream waits for past events, and the stream has room for them.
    #[must_use]
    pub fn is_catching_up(&self, stream: u64) -> bool {
        self.waiting.iter().any(|(_, key)| key.stream == stream)
    }

    /// Whether there is an unsynced watcher whose first missing revision lies in `revisions`.
    #[must_use]
    pub fn any_behind_in(&self, revisions: std::ops::Range<Revision>) -> bool {
        self.behind() > 0
            && self.watchers.values().any(|watcher| {
                matches!(watcher.state, State::Behind { .. } | State::Blocked)
                    && revisions.contains(&watcher.next)
            })
    }

    /// Whether a compaction at `at` must wait before it deletes rows.
    ///
    /// Even a watcher whose client reads fast enough can lack events, because this member has not
    /// delivered them yet. The watcher has then [kept up](Backlog::has_kept_up), and must not lose
    /// the events to a compaction. A slow client cannot prolong the wait: its watcher either gets
    /// the events, or fills its stream and no longer counts as having kept up.
    #[must_use]
    pub fn hold_back(&self, at: Revision) -> bool {
        // Some revisions up to `at` have not been delivered to the synced watchers yet. `skip_to`
        // may still drop their events from memory, and the watchers would then need the rows.
        if self.published < at && !self.is_empty() {
            return true;
        }

        let mut waiting = self.waiting.iter().filter_map(|(_, key)| self.watchers.get(key));
        waiting.any(|watcher| watcher.has_kept_up && watcher.next <= at)
    }

    /// Lets a large delete at `revision` save memory by keeping only the events that a watcher can
    /// receive. Returns the keys that are watched now. The caller needs to pass only the events of
    /// these keys to [`Watchers::publish`]. If a watcher of other keys is created before that call,
    /// the watcher reads the revision from the database.
    pub fn narrow(&mut self, revision: Revision) -> Arc<RangeSet> {
        let ranges = self.watchers.values().map(|watcher| watcher.spec.range.clone());
        let keys = Arc::new(ranges.collect());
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

        // Start revision 0 asks for the changes after the store's current revision. `published`
        // may lag behind the store, so starting after `published` could give the client events
        // from before its request.
        let next = match start.revision {
            Revision::ZERO => start.current + 1,
            revision => revision,
        };

        // A start revision that is already compacted is not a `Refusal`. The watcher is created and
        // gets its ID, but ends at once.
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

    /// Removes up to `watchers_max` watchers of a stream. If no watcher of the stream remains, also
    /// removes the stream. Returns whether the stream was removed.
    pub fn remove_some(&mut self, stream: u64, watchers_max: usize) -> bool {
        // A stream gets its entry with its first watcher, so a stream that never had a watcher has
        // no entry.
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

        // A large delete keeps events only for the keys that were watched when it began. A watcher
        // of other keys would miss events, so it must read this revision from history.
        let narrowed = self.narrowed.remove(&revision);
        if let Some(keys) = &narrowed {
            let covers = |range: &KeyRange| keys.covers(range.start(), range.end().as_deref());
            self.leave_behind(revision, |watcher| !covers(&watcher.spec.range));
        }
        self.published = revision;

        // An `EventList` sorts the events by key, to find each watcher's events quickly. A revision
        // with a single event does not need that work.
        let matched = self.matches(&events);
        if let [event] = &*events {
            matched.into_iter().for_each(|key| self.deliver(key, revision, &[event], sink));
        } else if !matched.is_empty() {
            let list = EventList::new(events.iter().map(|event| (revision, event)).collect());
            for key in matched {
                // The lookup cannot fail: a watcher leaves the index before it is removed, and
                // `deliver` removes no watcher.
                let Some(watcher) = self.watchers.get(&key) else { continue };
                self.deliver(key, revision, &list.select(&watcher.spec, revision), sink);
            }
        }

        // If a large delete has kept only the events of some keys (see `narrow`), those events must
        // not be stored in `recent`. A watcher that caught up from them would miss the other
        // events.
        if narrowed.is_none() {
            self.remember(revision, events);
        }
    }

    /// Advances [`Watchers::published`] to `revision` without delivering events. The synced
    /// watchers that start at or before `revision` become unsynced, and read the skipped events
    /// from the database. Used after the installation of a snapshot, and when too many events are
    /// waiting to be published.
    pub fn skip_to(&mut self, revision: Revision) {
        // For example, an installed snapshot might contain no new change of a v3 key.
        if revision <= self.published {
            return;
        }

        self.narrowed.retain(|narrowed, _| *narrowed > revision);
        self.leave_behind(revision, |_| true);
    }

    /// Advances `published` to `revision` without delivering events. The synced watchers for which
    /// `misses` is true must read the skipped revisions from the database; the others stay synced.
    fn leave_behind(&mut self, revision: Revision, misses: impl Fn(&Watcher) -> bool) {
        let first = self.published + 1;
        self.published = revision;

        // The skipped revisions are not added to `recent`. If the older revisions stayed there, it
        // would have a gap, and a watcher that caught up from it would miss events.
        self.recent.clear();
        self.recent_bytes = 0;

        let synced = self
            .watchers
            .iter()
            .filter(|(_, watcher)| watcher.state == State::Synced && misses(watcher));
        let keys: Vec<WatcherKey> = synced.map(|(key, _)| *key).collect();
        for key in keys {
            self.detach(key);
            if let Some(watcher) = self.watchers.get_mut(&key) {
                // `publish` does not advance `next`, so the field may be stale: a synced watcher
                // has received everything before `first`. A watcher whose start revision is after
                // `first` keeps its start revision.
                watcher.next = watcher.next.max(first);
            }
            self.add_to_index(key);
        }
    }

    /// Ends a watcher. It keeps its ID until it is cancelled, and gets nothing more.
    pub fn end(&mut self, key: WatcherKey) {
        self.detach(key);
        if let Some(watcher) = self.watchers.get_mut(&key) {
            watcher.state = State::Ended;
        }
    }

    /// Moves a watcher back to the event `first`, after its stream has discarded the watcher's
    /// queued events from `first` on to free memory. `first` must be the first event of a response,
    /// so that no revision is delivered in part. The watcher gets nothing until
    /// [`Watchers::unblock`] is called, and then gets the discarded events again.
    ///
    /// The caller must not rewind a watcher that has ended, because that would revive the watcher.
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

    /// The revision up to which all watchers of a stream have received everything. `None` if one of
    /// them is behind, has ended or waits for a future revision, and for a stream without watchers.
    #[must_use]
    pub fn progress_of(&self, stream: u64) -> Option<Revision> {
        let Stream { ids, synced, ahead, .. } = self.streams.get(&stream)?;
        let are_synced = !ids.is_empty() && *synced == ids.len();
        // No progress is reported while a watcher's start revision is in the future, because a
        // client resumes after the last reported revision. For example, a watcher starts at 100,
        // and progress at 50 is reported. After a disconnect, the client would watch from 51, and
        // get the unwanted revisions 51 to 99.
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

            // The notification promises that the watcher has everything up to `published`, which
            // is false for a watcher that is behind. A watcher whose start revision is in the
            // future gets no notification either: after a disconnect, its client would resume after
            // `published`, and get events from before the start revision.
            let has_begun = watcher.next <= published + 1;
            let is_current = watcher.state == State::Synced && has_begun;
            if watcher.is_quiet && is_current {
                sink.progress(*key, published);
            }

            watcher.is_quiet = true;
        }
    }

    /// Returns the synced watchers that watch the key of at least one event, in ascending order.
    fn matches(&self, events: &[Event]) -> Vec<WatcherKey> {
        let remove_repeats = |keys: &mut Vec<WatcherKey>| {
            keys.sort_unstable();
            keys.dedup();
        };

        let mut found = Vec::new();
        for event in events {
            self.index.visit(&event.key, |key| found.push(key));
            // A delete of a million keys would add a watcher of that range to `found` a million
            // times, so duplicates are removed during the loop. Waiting until `found` has over
            // twice as many items as there are watchers means that each sort at least halves it.
            let found_max = 2 * self.watchers.len();
            if found.len() > found_max {
                remove_repeats(&mut found);
            }
        }

        remove_repeats(&mut found);
        found
    }

    /// Delivers events of one revision to a synced watcher. The events must be in the watcher's
    /// range. If there are several events, the caller must also have applied the watcher's filters
    /// (`no_put`, `no_delete`).
    fn deliver(
        &mut self,
        key: WatcherKey,
        revision: Revision,
        events: &[&Event],
        sink: &mut dyn Sink,
    ) {
        let Some(watcher) = self.watchers.get_mut(&key) else { return };

        // A watcher that starts in the future is synced, but must get no earlier events.
        if revision < watcher.next {
            return;
        }
        // `publish` applies the watcher's filters only if the revision has several events. For a
        // revision with a single event, they are applied here. `events` is empty if the revision
        // has several events and the filters have removed all those in the watcher's range.
        let is_wanted = events.first().is_some_and(|event| watcher.spec.wants(event.kind));
        if !is_wanted {
            return;
        }

        if sink.events(key, watcher.spec.prev_kv, revision, events) {
            watcher.is_quiet = false;
        } else {
            // The stream is full, and `publish` offers each revision only once. So the watcher
            // becomes unsynced, and catches up from this revision when the stream has room again.
            self.block(key, revision);
        }
    }

    /// Makes a watcher synced if it needs no revision up to `published`. Otherwise, puts it into
    /// the queue of watchers that wait for past events. The watcher must not be in `index` or
    /// `waiting` yet.
    fn add_to_index(&mut self, key: WatcherKey) {
        let Some(watcher) = self.watchers.get_mut(&key) else { return };
        if watcher.next > self.published {
            watcher.state = State::Synced;
            watcher.has_kept_up = true;

            // `progress_of` must know whether all watchers of the stream are synced, and whether
            // any starts in the future. With `synced` and `ahead`, it need not visit each watcher.
            let of_stream = self.streams.entry(key.stream).or_default();
            of_stream.synced += 1;
            let starts_in_future = watcher.next > self.published + 1;
            if starts_in_future {
                of_stream.ahead.insert((watcher.next, key.id));
            }

            self.index.insert(&watcher.spec.range, key);
        } else {
            // The queue is sorted by `round`, which never decreases. So the watcher comes after the
            // watchers that were already waiting before the last delivery of past events.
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

    /// Removes a watcher from the set of synced, waiting or blocked watchers that it is in.
    fn detach(&mut self, key: WatcherKey) {
        let Some(watcher) = self.watchers.get(&key) else { return };

        if watcher.state == State::Synced
            && let Some(stream) = self.streams.get_mut(&key.stream)
        {
            stream.synced -= 1;
            stream.ahead.remove(&(watcher.next, key.id));
        }

        match watcher.state {
            State::Synced => self.index.remove(&watcher.spec.range, key),
            State::Behind { served } => {
                self.waiting.remove(&(served, key));
            }
            State::Blocked => {
                if let Some(stream) = self.streams.get_mut(&key.stream) {
                    self.blocked -= usize::from(stream.blocked.remove(&key.id));
                }
            }
            State::Ended => {}
        }
    }

    /// Keeps the events of a revision in `recent`, for watchers that need to catch up. Drops the
    /// oldest revisions from `recent` while it exceeds its limits.
    fn remember(&mut self, revision: Revision, events: Arc<[Event]>) {
        let bytes = events.iter().map(Event::bytes).sum();
        self.recent_bytes += bytes;
        self.recent.push_back(Recent { revision, bytes, events });

        // `recent` lets watchers that are behind catch up without a read of the database. While no
        // watcher is behind, only new watchers can use it, so it gets less memory.
        let wanted_bytes = if self.behind() == 0 { RECENT_AT_REST_BYTES } else { usize::MAX };
        let bytes_max = self.recent_bytes_max.min(wanted_bytes);
        while self.recent.len() > limits::WATCH_RECENT_REVISIONS || self.recent_bytes > bytes_max {
            // An empty `recent` exceeds no limit, so there always is a revision to drop.
            let Some(oldest) = self.recent.pop_front() else { break };
            self.recent_bytes -= oldest.bytes;
        }
    }
}

impl Stream {
    /// Registers the ID `wanted`, or the next free ID if `wanted` is 0.
    fn take_id(&mut self, wanted: i64) -> i64 {
        let id = if wanted == 0 {
            // Clients can choose IDs themselves, so the counter may run into IDs that are in use.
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
