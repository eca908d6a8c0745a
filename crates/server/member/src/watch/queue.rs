//! The queue of responses that wait to be sent on one watch stream.
//!
//! The queue's *reader* is the task that takes the responses out and sends them to the client. A
//! full queue *refuses* further events. The affected watchers then fall behind, and read the events
//! from the history once the queue has room again.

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

/// Maximum size in bytes of the responses that are taken from the queue together and sent in one
/// write. A single response above this size needs a memory reservation.
///
/// The transport buffers roughly this many bytes without charging them to a memory budget. With a
/// larger value, the server would notice too late that a client does not read.
const TAKEN_BYTES: usize = limits::RESPONSE_SMALL_BYTES;
/// The number of responses that Go's etcd queues for a stream, whatever their size.
///
/// Queued events survive a compaction. But a watcher whose events the queue has refused must read
/// them from the history later, and is canceled if they were compacted meanwhile. To avoid
/// canceling watchers that Go would keep, [`Items::fixed_limit`] applies only when the queue has at
/// least this many responses.
const GO_RESPONSES: usize = 128;

#[derive(Default)]
struct Items {
    items: VecDeque<WatchItem>,
    /// Number of events in `items`.
    events: usize,
    /// Size of `items` in bytes. If consecutive responses share their events, those events are
    /// counted only one time.
    bytes: usize,
    /// Size of the largest response offered since the queue was last empty. It is added to
    /// [`Items::fixed_limit`], so that one large delete does not make a watcher fall behind.
    largest_bytes: usize,
    /// Set if the queue has refused events. The affected watchers resume once the queue has shrunk
    /// to this many bytes, and to half of its maximum number of responses.
    ///
    /// `usize::MAX` means that there is no condition on the bytes. It is used if the queue has
    /// refused events only because it had too many responses.
    resume_bytes: Option<usize>,
    /// Size in bytes of the previous key-value pairs (`prev_kv`) that the responses in `items`
    /// refer to, and that must still be read from the database.
    bytes_on_disk: usize,
    /// Describes a response that was refused because it alone exceeds the queue's size limit. The
    /// task that reads the queue must reserve memory before that response can be accepted.
    oversize: Option<LargeEvents>,
    /// Whether the reader has reserved memory for one large response.
    is_reserved: bool,
    /// Whether a wake-up for the queue's reader is already pending.
    is_woken: bool,
}

impl Items {
    /// The size in bytes that the queue must not exceed, even if there is plenty of free memory.
    /// Returns `usize::MAX`, which means "no fixed limit", while the queue has fewer than
    /// [`GO_RESPONSES`] responses. The limit that depends on free memory still applies then.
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

    /// Clears [`Items::oversize`] if `item` ends the watcher that the oversize response was for.
    /// That watcher no longer needs a memory reservation, and the client may reuse its ID for a new
    /// watcher.
    #[inline]
    fn forget_oversize_of(&mut self, item: &WatchItem) {
        if self.oversize.as_ref().is_some_and(|large| item.ended_watcher() == Some(large.id)) {
            self.oversize = None;
        }
    }

    fn remove(&mut self, position: usize) -> Option<WatchItem> {
        let item = self.items.remove(position)?;
        // At position 0, the subtraction wraps around to `usize::MAX`, so `before` is `None`.
        let before = self.items.get(position.wrapping_sub(1));
        let after = self.items.get(position);

        // Adjacent responses can share one copy of their events, which `bytes` counts only once.
        // The response `after` now follows `before` instead of `item`, so what it adds to the size
        // is computed again.
        if let Some(after) = after {
            self.bytes = self.bytes + after.bytes_beside(before) - after.bytes_beside(Some(&item));
        }

        self.bytes -= item.bytes_beside(before);
        self.bytes_on_disk -= item.bytes_on_disk();
        self.events -= item.event_count();
        Some(item)
    }

    /// Removes the queued events and progress responses of a watcher. Returns `false` if the
    /// watcher has already ended, which shows as a queued response such as `Canceled`. Responses
    /// after that final response stay, because they belong to a new watcher with the same ID.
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
    /// The queue's *guaranteed size*: the bytes that it may hold even if the member has no free
    /// memory.
    min_bytes: usize,
    /// Called when watchers fall behind because the queue has refused their events for lack of
    /// memory.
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

    /// Adds a response without events, such as the response to a client's request, even if the
    /// queue is full. Requests cannot make the queue grow without limit, because the server reads
    /// further requests only while the queue has room.
    pub(crate) fn push(&self, item: WatchItem) {
        self.lock().push(item);
        self.changed.notify_one();
    }

    /// Adds a response with events if the queue has room.
    ///
    /// The queue may always grow to its guaranteed size, `min_bytes`. Beyond that size, the limit
    /// depends on free memory, and `bytes_max` is called to compute it. If the task that reads the
    /// queue has reserved memory, and the queue is within its guaranteed size, the response may
    /// have any size.
    fn offer(&self, item: WatchItem, bytes_max: impl FnOnce() -> usize) -> Offered {
        let mut items = self.lock();

        // The queue has too many responses; their size is not the problem. So `resume_bytes` is set
        // to `usize::MAX`, which means "any size": the watchers resume as soon as the queue is down
        // to half of `responses_max`. A threshold that an earlier refusal has set is kept.
        if items.items.len() >= self.responses_max {
            items.resume_bytes.get_or_insert(usize::MAX);
            return Offered::Refused;
        }

        let more = item.bytes_beside(items.items.back());
        items.largest_bytes = if items.bytes == 0 { more } else { more.max(items.largest_bytes) };

        // The size limit is not checked in three cases: the response adds no bytes, because it
        // shares its events with the previous response; the reader has reserved memory for it; or
        // the queue stays within its guaranteed size.
        let is_reserved = items.is_reserved && items.bytes <= self.min_bytes;
        if more > 0 && !is_reserved && items.bytes + more > self.min_bytes {
            let bytes_max = bytes_max().min(items.fixed_limit());
            if items.bytes + more > bytes_max {
                self.hold_back(&mut items, &item, more, bytes_max);
                return Offered::Refused;
            }
        }

        items.push(item);
        // This also sets `is_woken`, so that only the first of several offers wakes the reader.
        if std::mem::replace(&mut items.is_woken, true) { Offered::Taken } else { Offered::Tell }
    }

    /// Frees memory by dropping the newest queued events, until the queue is down to its guaranteed
    /// size, `min_bytes`. If the reader has reserved memory for the first response, and that
    /// response is larger than `min_bytes`, the queue shrinks only to the size of that response.
    ///
    /// Calls `rewind` with the watcher ID and the first event of each dropped response, so that the
    /// watcher reads the dropped events from the history later.
    pub(super) fn take_back(&self, mut rewind: impl FnMut(i64, &Event)) {
        let mut items = self.lock();
        let reserved_bytes = match items.items.front() {
            Some(first) if items.is_reserved => first.bytes(),
            _ => 0,
        };
        let kept_bytes = self.min_bytes.max(reserved_bytes);

        // A watcher that has ended cannot read dropped events from the history, so its events must
        // stay queued. The loop goes from the newest response to the oldest, so it sees the
        // response that ends a watcher before it sees that watcher's events.
        let mut ended = BTreeSet::new();
        for position in (0..items.items.len()).rev() {
            match &items.items[position] {
                _ if items.bytes <= kept_bytes => break,
                WatchItem::Events { id, events, .. } if !ended.contains(id) => {
                    rewind(*id, &events[0])
                }
                // A progress response is dropped too. Otherwise it would tell the client that all
                // earlier events were delivered, although some of them may be dropped here.
                WatchItem::Progress { .. } => {}
                // These responses stay: those that create, refuse or end a watcher, and the events
                // of a watcher that has ended.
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

    /// Records that `item` was refused or dropped for lack of room, and sets the size at which the
    /// watchers resume. `bytes` is what `item` would add to the queue's size, and `bytes_max` is
    /// the queue's current limit.
    fn hold_back(&self, items: &mut Items, item: &WatchItem, bytes: usize, bytes_max: usize) {
        // Even an empty queue would refuse this response. The reader must reserve memory for it.
        if bytes > bytes_max {
            items.oversize = item.as_large();
            self.changed.notify_one();
        }

        // The watchers resume only when the queue has drained to half of its current size (or of
        // its limit, if that is smaller), so that their events are not refused again immediately.
        let before = items.resume_bytes.replace(items.bytes.min(bytes_max) / 2);

        // The limit depends on free memory, but never falls below `min_bytes`. So a limit equal to
        // `min_bytes` means that memory is short, which is reported through `on_held_back`.
        //
        // The shortage is reported only when the queue first runs into this limit. That is the case
        // if no watcher was waiting to resume, or if an earlier refusal set a threshold above this
        // limit, such as `usize::MAX` for a queue that had too many responses. An empty queue
        // reports nothing, because its reader asks the memory pool for a reservation, and the pool
        // itself reports any wait.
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

    /// Handles a response that can never fit into memory: the client gets [`WatchItem::TooLarge`]
    /// instead, which ends the response's watcher. Calls `end` to stop that watcher, unless a
    /// queued response has already ended it. If the watcher has ended and `response` is not at the
    /// front of the queue, nothing is done, and the client gets no `TooLarge`.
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

            // The notice goes to the front. Otherwise a queued progress response for the whole
            // stream could reach the client first, and claim that the dropped events were
            // delivered.
            items.forget_oversize_of(&notice);
            items.bytes += notice.bytes();
            items.items.push_front(notice);
        } else if items.items.iter().all(|item| item.ended_watcher() != Some(id)) {
            // The large response is not in the queue: it was refused, or dropped by `take_back`.
            // The queued responses of its watcher have earlier events and stay valid, so the notice
            // goes to the back.
            end();
            items.push(notice);
        }
    }

    /// Whether a queued response refers to a previous key-value pair (`prev_kv`) that must still be
    /// read from the database, and that a compaction at `at` may delete.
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

        // The queue has refused events, and has drained far enough to accept them again. If the
        // only reason was too many responses, `resume_bytes` is `usize::MAX`, so `is_short` alone
        // decides.
        if items.resume_bytes.is_some_and(|bytes| is_short && items.bytes <= bytes) {
            // A refused response that alone exceeds the queue's limit would only be refused again.
            // So the reader must reserve memory for it before the watchers resume. `oversize` is
            // cleared even if the reader has a reservation already. `resume_bytes` stays set when
            // `Large` is returned, so that a later call returns `Room`.
            if let Some(large) = items.oversize.take()
                && !is_reserved
            {
                return Some(Taken::Large(large));
            }
            items.resume_bytes = None;
            return Some(Taken::Room);
        }

        // The reader may take a response above `TAKEN_BYTES` only if it has reserved memory. A
        // reservation covers one response, so the flag is reset here.
        let first = items.items.front()?;
        let mut bytes = first.response_bytes();
        if bytes > TAKEN_BYTES && !std::mem::take(&mut items.is_reserved) {
            // `as_large` never returns `None` here, because a response without events is far
            // smaller than `TAKEN_BYTES`.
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

        // Adjacent responses can share one copy of their events. The copy stays in memory until the
        // last of these responses is taken, so only that response subtracts the copy's size.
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
    /// The size limit in bytes for each queue. It depends on free memory, so it is computed only
    /// when a queue first needs it, and then reused for all queues.
    bytes_max: Option<usize>,
    told: Vec<Arc<Queue>>,
    /// The events of the most recent response, kept because the next watcher often gets the same
    /// events and can share the copy. Index 0 is for watchers without `prev_kv`, and index 1 for
    /// watchers with it.
    last: [Option<SharedEvents>; 2],
    /// Number of events that the queues have accepted. It is added to the hub's `events_sent` when
    /// this value is dropped.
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

    fn too_large(&mut self, watcher: WatcherKey, revision: Revision, bytes: usize) {
        if let Some(queue) = self.queues.get(&watcher.stream) {
            queue.push(WatchItem::TooLarge { id: watcher.id, revision, bytes });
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
