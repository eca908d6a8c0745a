//! The queue of responses that wait to be sent on one watch stream.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use mvcc::Event;
use mvcc::watch::{Sink, WatcherKey};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use types::{Revision, limits};

use super::{LargeEvents, SharedEvents, WatchHub, WatchItem};
use crate::options::tuning::Tuning;

/// Size in bytes of the responses that are taken from the queue together and sent in one write. The
/// transport buffers about as much without counting it. With a larger value, the server would
/// notice too late that a client does not read.
const TAKEN_BYTES: usize = limits::RESPONSE_SMALL_BYTES;
/// Go's etcd queues this many responses for a stream, whatever their size, and a compaction cannot
/// cancel what is queued. To match that, the fixed size limit applies only from this length on.
const GO_RESPONSES: usize = 128;

#[derive(Default)]
struct Items {
    items: VecDeque<WatchItem>,
    /// Number of events in `items`.
    events: usize,
    /// Size of `items` in bytes. Events that consecutive responses share count once.
    bytes: usize,
    /// Size of the largest response offered since the queue was last empty. It is added to the
    /// queue's size limit, so that one large delete does not make a watcher fall behind.
    largest_bytes: usize,
    /// Set if the queue has refused events: the size in bytes at which it has room again.
    resume_bytes: Option<usize>,
    /// Size of the previous pairs in `items` that are still in the database.
    bytes_on_disk: usize,
    /// A response that was refused because it alone exceeds the limit.
    oversize: Option<LargeEvents>,
    /// Whether the reader has reserved memory for one large response.
    is_reserved: bool,
    /// Whether a wake-up for the queue's reader is already pending.
    is_woken: bool,
}

impl Items {
    /// The size in bytes that the queue must not exceed, even if there is plenty of free memory.
    fn fixed_limit(&self) -> usize {
        if self.items.len() < GO_RESPONSES {
            return usize::MAX;
        }
        limits::WATCH_STREAM_BYTES + self.largest_bytes
    }

    fn push(&mut self, item: WatchItem) {
        self.forget_oversize_of(&item);
        self.bytes += item.bytes_beside(self.items.back());
        self.bytes_on_disk += item.bytes_on_disk();
        self.events += item.event_count();
        self.items.push_back(item);
    }

    /// Forgets the oversize response if `item` ends its watcher. The watcher needs no memory any
    /// more, and the client may reuse its ID for a new watcher.
    #[inline]
    fn forget_oversize_of(&mut self, item: &WatchItem) {
        if self.oversize.as_ref().is_some_and(|large| item.ended_watcher() == Some(large.id)) {
            self.oversize = None;
        }
    }

    fn remove(&mut self, position: usize) -> Option<WatchItem> {
        let item = self.items.remove(position)?;
        let before = self.items.get(position.wrapping_sub(1));
        let after = self.items.get(position);

        // Events that neighbours share count once. The next response gets a new neighbour, so its
        // part of the size is computed again.
        if let Some(after) = after {
            self.bytes = self.bytes + after.bytes_beside(before) - after.bytes_beside(Some(&item));
        }

        self.bytes -= item.bytes_beside(before);
        self.bytes_on_disk -= item.bytes_on_disk();
        self.events -= item.event_count();
        Some(item)
    }

    /// Removes the queued events and progress responses of a watcher. Returns `false` if the queue
    /// has a response that ends the watcher. The responses after that one stay, because they belong
    /// to a new watcher with the same ID.
    fn drop_watcher(&mut self, watcher: i64) -> bool {
        let mut position = 0;
        while let Some(item) = self.items.get(position) {
            match *item {
                WatchItem::Events { id, .. } | WatchItem::Progress { id: Some(id), .. }
                    if id == watcher =>
                {
                    self.remove(position);
                }
                _ if item.ended_watcher() == Some(watcher) => return false,
                _ => position += 1,
            }
        }
        true
    }
}

/// The queue of responses for one watch stream.
pub(crate) struct Queue {
    items: Mutex<Items>,
    /// Signals that there is a new response.
    changed: Notify,
    responses_max: usize,
    /// The size that the queue may have without free memory.
    min_bytes: usize,
    pub(crate) on_held_back: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

/// What the reader of a queue receives next.
pub(crate) enum Taken {
    /// Responses, and their size in bytes.
    Items(Vec<WatchItem>, usize),
    /// There is room again for watchers whose events the queue has refused.
    Room,
    /// The reader must reserve memory for the next response.
    Large(LargeEvents),
}

impl Queue {
    /// Creates the queue of a stream.
    pub(crate) fn new(tuning: &Tuning) -> Self {
        Self {
            items: Mutex::default(),
            changed: Notify::new(),
            responses_max: tuning.watch_responses,
            min_bytes: tuning.watch_min_bytes,
            on_held_back: OnceLock::new(),
        }
    }

    /// Wakes the task that waits for responses in this queue.
    fn tell_reader(&self) {
        self.lock().is_woken = false;
        self.changed.notify_one();
    }

    /// Adds the response to a client's request. This response is never refused, because further
    /// requests are read only while the queue has room.
    pub(crate) fn push(&self, item: WatchItem) {
        self.lock().push(item);
        self.changed.notify_one();
    }

    /// Adds a response with events if the queue has room. If the reader has reserved memory and the
    /// queue is within its guaranteed size, the response may have any size. `bytes_max` is called
    /// only if the queue would exceed its guaranteed size.
    fn offer(&self, item: WatchItem, bytes_max: impl FnOnce() -> usize) -> Offered {
        let mut items = self.lock();

        // The queue is full by its number of responses, not by its size. `usize::MAX` lets the
        // watchers resume at any size, as soon as half of the responses are taken.
        if items.items.len() >= self.responses_max {
            items.resume_bytes.get_or_insert(usize::MAX);
            return Offered::Refused;
        }

        let more = item.bytes_beside(items.items.back());
        items.largest_bytes = if items.bytes == 0 { more } else { more.max(items.largest_bytes) };

        // Free memory does not matter if the response shares its events with the previous one, if
        // the reader has reserved memory for it, or if the queue stays within its guaranteed size.
        let is_reserved = items.is_reserved && items.bytes <= self.min_bytes;
        if more > 0 && !is_reserved && items.bytes + more > self.min_bytes {
            let bytes_max = bytes_max().min(items.fixed_limit());
            if items.bytes + more > bytes_max {
                self.hold_back(&mut items, &item, more, bytes_max);
                return Offered::Refused;
            }
        }

        items.push(item);
        if std::mem::replace(&mut items.is_woken, true) { Offered::Taken } else { Offered::Tell }
    }

    /// Frees memory by dropping the newest events, until the queue has its guaranteed size or the
    /// size of the first response, if the reader has reserved memory for that. Calls `rewind` with
    /// the watcher and the first event of each dropped response.
    pub(super) fn take_back(&self, mut rewind: impl FnMut(i64, &Event)) {
        let mut items = self.lock();
        let reserved_bytes = match items.items.front() {
            Some(first) if items.is_reserved => first.bytes(),
            _ => 0,
        };
        let kept_bytes = self.min_bytes.max(reserved_bytes);

        // A watcher that has ended cannot read its events again, so they must stay. The walk goes
        // from the newest response to the oldest, and so meets a watcher's end before its events.
        let mut ended = BTreeSet::new();
        for position in (0..items.items.len()).rev() {
            match &items.items[position] {
                _ if items.bytes <= kept_bytes => break,
                WatchItem::Events { id, events, .. } if !ended.contains(id) => {
                    rewind(*id, &events[0])
                }
                // Dropped too: it would tell the client that it has received the earlier events.
                WatchItem::Progress { .. } => {}
                other => {
                    ended.extend(other.ended_watcher());
                    continue;
                }
            }

            if let Some(item) = items.remove(position) {
                self.hold_back(&mut items, &item, item.bytes(), self.min_bytes);
            }
        }
    }

    /// Records that there was no room for `item`, which would have added `bytes`.
    fn hold_back(&self, items: &mut Items, item: &WatchItem, bytes: usize, bytes_max: usize) {
        // Even an empty queue would refuse this response. The reader must reserve memory for it.
        if bytes > bytes_max {
            items.oversize = item.as_large();
            self.changed.notify_one();
        }

        // The watchers resume when the queue has drained to half, so that they are not refused
        // again immediately.
        let before = items.resume_bytes.replace(items.bytes.min(bytes_max) / 2);

        // A limit at the guaranteed size means that memory is short. That is reported only when the
        // queue first runs into this limit. An empty queue reports nothing, because its reader asks
        // the memory pool for a reservation, and the pool reports any wait itself.
        let lacks_memory = bytes_max == self.min_bytes;
        let is_new_limit = before.is_none_or(|resume_bytes| resume_bytes > bytes_max);
        if lacks_memory && items.bytes > 0 && is_new_limit {
            self.on_held_back.get().iter().for_each(|report| report());
        }
    }

    /// Waits for the next responses, or for room in the queue. The future can be dropped without
    /// losing responses.
    pub(crate) async fn next(&self, is_reserved: bool) -> Taken {
        loop {
            if let Some(taken) = self.take(is_reserved) {
                return taken;
            }
            self.changed.notified().await;
        }
    }

    /// Replaces a response for which there can never be enough memory with a notice. Calls `end`
    /// unless its watcher has ended already.
    pub(crate) fn give_up(&self, response: LargeEvents, end: impl FnOnce()) {
        let LargeEvents { id, revision, bytes } = response;
        let notice = WatchItem::TooLarge { id, revision, bytes };
        let items = &mut *self.lock();

        // If the response is at the front of the queue, it is dropped with all later events of its
        // watcher.
        if items.items.front().and_then(WatchItem::as_large) == Some(response) {
            if items.drop_watcher(id) {
                end();
            }

            // The notice comes before any progress response that would cover the dropped events.
            items.forget_oversize_of(&notice);
            items.bytes += notice.bytes();
            items.items.push_front(notice);
        } else if items.items.iter().all(|item| item.ended_watcher() != Some(id)) {
            // The queue has refused the response or taken it back, so all queued responses precede
            // it and stay valid.
            end();
            items.push(notice);
        }
    }

    /// Whether a queued response needs a previous pair that a compaction at `at` may delete.
    pub(crate) fn needs_rows_before(&self, at: Revision) -> bool {
        let items = self.lock();
        let needs_rows = |item: &WatchItem| match item {
            WatchItem::Events { events, .. } if events.bytes_on_disk() > 0 => {
                let (first, _) = events.revisions();
                first <= at
            }
            _ => false,
        };
        items.bytes_on_disk > 0 && items.items.iter().any(needs_rows)
    }

    /// Whether one of the queued responses matches.
    pub(crate) fn contains(&self, matches: impl Fn(&WatchItem) -> bool) -> bool {
        self.lock().items.iter().any(matches)
    }

    /// Returns the number of queued events.
    pub(crate) fn events(&self) -> usize {
        self.lock().events
    }

    pub(crate) fn has_room(&self) -> bool {
        self.lock().items.len() < self.responses_max
    }

    /// Returns what the reader receives next, or `None` if it must wait.
    fn take(&self, is_reserved: bool) -> Option<Taken> {
        let items = &mut *self.lock();
        let is_short = items.items.len() <= self.responses_max / 2;
        items.is_reserved = is_reserved;

        // The queue has refused events, and has drained far enough to accept them again.
        if items.resume_bytes.is_some_and(|bytes| is_short && items.bytes <= bytes) {
            // Without a reservation, an oversize response would only be refused again.
            if let Some(large) = items.oversize.take()
                && !is_reserved
            {
                return Some(Taken::Large(large));
            }
            items.resume_bytes = None;
            return Some(Taken::Room);
        }

        // A large response needs a reservation, and uses it up.
        let first = items.items.front()?;
        let mut bytes = first.response_bytes();
        if bytes > TAKEN_BYTES && !std::mem::take(&mut items.is_reserved) {
            return first.as_large().map(Taken::Large);
        }

        // Small responses are taken together, so that they are sent in one write.
        let mut count = 1;
        while let Some(more) = items.items.get(count).map(WatchItem::response_bytes)
            && bytes + more <= TAKEN_BYTES
        {
            bytes += more;
            count += 1;
        }
        let taken: Vec<WatchItem> = items.items.drain(..count).collect();

        // Events that a response shares with the next one count until that response is taken too.
        let neighbours = taken.iter().skip(1).map(Some).chain([items.items.front()]);
        for (item, next) in taken.iter().zip(neighbours) {
            items.bytes -= item.bytes_beside(next);
            items.bytes_on_disk -= item.bytes_on_disk();
            items.events -= item.event_count();
        }
        Some(Taken::Items(taken, bytes))
    }

    fn lock(&self) -> MutexGuard<'_, Items> {
        self.items.lock()
    }
}

/// The result of offering events to a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Offered {
    Refused,
    /// The queue has accepted the events, and its reader is already going to be woken.
    Taken,
    /// The queue has accepted the events, and its reader must be woken.
    Tell,
}

/// The queues of all streams, as the destination of watch events. The readers of queues with new
/// events are woken when this value is dropped.
pub(crate) struct Queues<'a> {
    queues: &'a BTreeMap<u64, Arc<Queue>>,
    hub: &'a WatchHub,
    free: &'a dyn Fn() -> usize,
    /// The limit of each queue, once one has needed it.
    bytes_max: Option<usize>,
    told: Vec<Arc<Queue>>,
    /// The events of the last response without and with previous pairs. The next watcher often gets
    /// the same ones.
    last: [Option<SharedEvents>; 2],
    /// Number of events added to queues, and not yet to `events_sent`.
    taken: u64,
    /// Number of responses offered to queues through this sink, including refused ones.
    pub(crate) deliveries: u64,
}

impl<'a> Queues<'a> {
    pub(crate) fn new(
        hub: &'a WatchHub,
        queues: &'a BTreeMap<u64, Arc<Queue>>,
        free: &'a dyn Fn() -> usize,
    ) -> Self {
        Self {
            queues,
            hub,
            free,
            bytes_max: None,
            told: Vec::new(),
            last: [None, None],
            taken: 0,
            deliveries: 0,
        }
    }
}

impl Drop for Queues<'_> {
    fn drop(&mut self) {
        self.hub.events_sent.fetch_add(self.taken, Ordering::Relaxed);
        self.told.iter().for_each(|queue| queue.tell_reader());
    }
}

impl Sink for Queues<'_> {
    fn events(
        &mut self,
        watcher: WatcherKey,
        prev_kv: bool,
        header_revision: Revision,
        events: &[&Event],
    ) -> bool {
        // The stream of this watcher is closed, so its events are dropped. The watcher itself is
        // removed soon.
        let Some(queue) = self.queues.get(&watcher.stream) else { return true };

        // Watchers that get the same events one after the other share one copy and one encoding.
        let last = &mut self.last[usize::from(prev_kv)];
        if last.as_ref().is_some_and(|last| !last.are_copies_of(events)) {
            *last = None;
        }

        let item = WatchItem::Events {
            id: watcher.id,
            revision: header_revision,
            events: last.get_or_insert_with(|| SharedEvents::new(events, prev_kv)).clone(),
        };

        let offered = queue.offer(item, || {
            let bytes_max = *self.bytes_max.get_or_insert_with(|| self.hub.queue_bytes(self.free));
            if bytes_max > queue.min_bytes {
                self.hub.has_long_queues.store(true, Ordering::Relaxed);
            }
            bytes_max
        });

        self.deliveries += 1;
        if offered == Offered::Tell {
            self.told.push(Arc::clone(queue));
        }
        let taken = offered != Offered::Refused;
        if taken {
            self.taken += events.len() as u64;
        }
        taken
    }

    fn compacted(&mut self, watcher: WatcherKey, compact_revision: Revision) {
        if let Some(queue) = self.queues.get(&watcher.stream) {
            queue.push(WatchItem::Compacted { id: watcher.id, compact_revision });
        }
    }

    fn progress(&mut self, watcher: WatcherKey, revision: Revision) {
        if let Some(queue) = self.queues.get(&watcher.stream) {
            queue.push(WatchItem::Progress { id: Some(watcher.id), revision });
        }
    }
}

#[cfg(test)]
mod tests;
