//! The queue of responses that wait to be sent on one watch stream.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use mvcc::Event;
use mvcc::watch::{Refusal, Sink, WatcherKey};
use tokio::sync::Notify;
use types::Revision;

use super::{SharedEvents, WatchHub};
use crate::host::Host;
use crate::options::tuning::Tuning;

/// Bytes that a response counts towards the limits in addition to its events.
const ITEM_BYTES: usize = 128;
/// Size in bytes of the responses that are taken from the queue together and sent in one write. The
/// transport buffers about as much without counting it. With a larger value, the server would
/// notice too late that a client does not read.
const TAKEN_BYTES: usize = 32 * 1024;

/// One response on a watch stream, not encoded yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchItem {
    /// A watcher was created.
    Created {
        /// ID of the watcher.
        id: i64,
        /// Current revision of the key-value store.
        revision: Revision,
    },
    /// The server refused to create a watcher.
    Refused {
        /// The reason for the refusal.
        refusal: Refusal,
        /// Current revision of the key-value store.
        revision: Revision,
    },
    /// A watcher was canceled because the client requested it.
    Canceled {
        /// ID of the watcher.
        id: i64,
        /// Current revision of the key-value store.
        revision: Revision,
    },
    /// A watcher ended, because revisions that it needs were compacted.
    Compacted {
        /// ID of the watcher.
        id: i64,
        /// The oldest revision that was not compacted.
        compact_revision: Revision,
    },
    /// Events for a watcher, in order. The events of one revision are never split between two
    /// responses.
    Events {
        /// ID of the watcher.
        id: i64,
        /// Whether the client has requested the previous key-value pairs.
        prev_kv: bool,
        /// The revision for the header of the response.
        revision: Revision,
        /// The events.
        events: SharedEvents,
    },
    /// Tells the client that it has received all events up to `revision`.
    Progress {
        /// ID of the watcher; `None` when the response is about all watchers of the stream.
        id: Option<i64>,
        /// The revision up to which all events have been sent.
        revision: Revision,
    },
}

impl WatchItem {
    /// Returns the number of events in this response.
    #[must_use]
    pub fn event_count(&self) -> usize {
        if let Self::Events { events, .. } = self { events.len() } else { 0 }
    }

    fn bytes(&self) -> usize {
        let events = match self {
            Self::Events { events, .. } => events.bytes(),
            _ => 0,
        };
        ITEM_BYTES + events
    }

    /// The memory that this response adds to that of its neighbour in a queue.
    fn bytes_beside(&self, neighbour: Option<&Self>) -> usize {
        match (self, neighbour) {
            (Self::Events { events, .. }, Some(Self::Events { events: others, .. }))
                if events.is_shared_with(others) =>
            {
                0
            }
            _ => self.bytes(),
        }
    }
}

#[derive(Default)]
struct Items {
    items: VecDeque<WatchItem>,
    /// Number of events in `items`.
    events: usize,
    /// Size of `items` in bytes. Events that consecutive responses share count once.
    bytes: usize,
    /// Set if the queue has refused events: the size in bytes at which it has room again.
    resume_bytes: Option<usize>,
    /// Whether a wake-up for the queue's reader is already pending.
    is_woken: bool,
}

impl Items {
    fn push(&mut self, item: WatchItem) {
        self.bytes += item.bytes_beside(self.items.back());
        self.events += item.event_count();
        self.items.push_back(item);
    }

    fn remove(&mut self, position: usize) -> Option<WatchItem> {
        let item = self.items.remove(position)?;
        let (before, after) = (self.items.get(position.wrapping_sub(1)), self.items.get(position));
        if let Some(after) = after {
            self.bytes = self.bytes + after.bytes_beside(before) - after.bytes_beside(Some(&item));
        }
        self.bytes -= item.bytes_beside(before);
        self.events -= item.event_count();
        Some(item)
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

    /// Adds a response with events if the queue has room. An empty queue accepts events of any
    /// size. `bytes_max` is called only for a queue that exceeds its guaranteed size.
    fn offer(&self, item: WatchItem, bytes_max: impl FnOnce() -> usize) -> Offered {
        let mut items = self.lock();
        if items.items.len() >= self.responses_max {
            items.resume_bytes.get_or_insert(usize::MAX);
            return Offered::Refused;
        }
        let more = item.bytes_beside(items.items.back());
        if more > 0 && items.bytes > 0 && items.bytes + more > self.min_bytes {
            let bytes_max = bytes_max();
            if items.bytes + more > bytes_max {
                self.hold_back(&mut items, bytes_max);
                return Offered::Refused;
            }
        }
        items.push(item);
        if std::mem::replace(&mut items.is_woken, true) { Offered::Taken } else { Offered::Tell }
    }

    /// Drops the newest events, down to the guaranteed size or the first response. Calls `rewind`
    /// with the watcher and the first event of each dropped response.
    pub(super) fn take_back(&self, mut rewind: impl FnMut(i64, &Event)) {
        let mut items = self.lock();
        let kept_bytes = self.min_bytes.max(items.items.front().map_or(0, WatchItem::bytes));
        let mut ended = BTreeSet::new();
        for position in (1..items.items.len()).rev() {
            match &items.items[position] {
                _ if items.bytes <= kept_bytes => break,
                WatchItem::Events { id, events, .. } if !ended.contains(id) => {
                    rewind(*id, &events[0])
                }
                // It would vouch for the dropped events before it.
                WatchItem::Progress { .. } => {}
                WatchItem::Canceled { id, .. } | WatchItem::Compacted { id, .. } => {
                    ended.insert(*id);
                    continue;
                }
                _ => continue,
            }
            items.remove(position);
            self.hold_back(&mut items, self.min_bytes);
        }
    }

    fn hold_back(&self, items: &mut Items, bytes_max: usize) {
        let before = items.resume_bytes.replace(items.bytes.min(bytes_max) / 2);
        if bytes_max == self.min_bytes && before.is_none_or(|before| before > bytes_max) {
            self.on_held_back.get().iter().for_each(|report| report());
        }
    }

    /// Waits for the next responses, or for room in the queue. The future can be dropped without
    /// losing responses.
    pub(crate) async fn next(&self) -> Taken {
        loop {
            if let Some(taken) = self.take() {
                return taken;
            }
            self.changed.notified().await;
        }
    }

    /// Returns the number of queued events.
    pub(crate) fn events(&self) -> usize {
        self.lock().events
    }

    pub(crate) fn has_room(&self) -> bool {
        self.lock().items.len() < self.responses_max
    }

    fn take(&self) -> Option<Taken> {
        let items = &mut *self.lock();
        let is_short = items.items.len() <= self.responses_max / 2;
        if items.resume_bytes.take_if(|bytes| is_short && items.bytes <= *bytes).is_some() {
            return Some(Taken::Room);
        }
        let (mut bytes, mut count) = (items.items.front()?.bytes(), 1);
        while let Some(more) = items.items.get(count).map(WatchItem::bytes)
            && bytes + more <= TAKEN_BYTES
        {
            (bytes, count) = (bytes + more, count + 1);
        }
        let taken: Vec<WatchItem> = items.items.drain(..count).collect();
        let neighbours = taken.iter().skip(1).map(Some).chain([items.items.front()]);
        for (item, next) in taken.iter().zip(neighbours) {
            items.bytes -= item.bytes_beside(next);
            items.events -= item.event_count();
        }
        Some(Taken::Items(taken, bytes))
    }

    fn lock(&self) -> MutexGuard<'_, Items> {
        self.items.lock().unwrap_or_else(PoisonError::into_inner)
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
    host: &'a dyn Host,
    /// The limit of each queue, once one has needed it.
    bytes_max: Option<usize>,
    told: Vec<Arc<Queue>>,
    /// The events of the last response. The next watcher often gets the same ones.
    last: Option<SharedEvents>,
    /// Number of events added to queues, and not yet to `events_sent`.
    taken: u64,
    /// Number of responses added since the table of watchers was locked.
    pub(crate) deliveries: u64,
}

impl<'a> Queues<'a> {
    pub(crate) fn new(
        hub: &'a WatchHub,
        queues: &'a BTreeMap<u64, Arc<Queue>>,
        host: &'a dyn Host,
    ) -> Self {
        Self {
            queues,
            hub,
            host,
            bytes_max: None,
            told: Vec::new(),
            last: None,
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
        self.last.take_if(|last| !last.are_copies_of(events));
        let item = WatchItem::Events {
            id: watcher.id,
            prev_kv,
            revision: header_revision,
            events: self.last.get_or_insert_with(|| SharedEvents::new(events)).clone(),
        };
        let offered = queue.offer(item, || {
            let bytes_max = *self.bytes_max.get_or_insert_with(|| self.hub.queue_bytes(self.host));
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
