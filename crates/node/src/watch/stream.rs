//! The watch stream of one client.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use mvcc::watch::{Created, Refusal, Start, WatchSpec, WatcherKey};

use super::queue::{Queue, Queues, Taken, WatchCharge, WatchItem};
use super::{Table, WatchHub};
use crate::shared::Shared;

/// The watch stream of a client, with its watchers. When the stream is dropped, its watchers are
/// removed, with a short delay if there are many.
pub struct WatchStream {
    shared: Arc<Shared>,
    id: u64,
    queue: Arc<Queue>,
}

impl WatchStream {
    pub(crate) fn open(shared: &Arc<Shared>) -> Self {
        let hub = &shared.watch;
        let id = hub.next_stream.fetch_add(1, Ordering::Relaxed);
        let waker = hub.wakers.of_current_runtime();
        let queue = Arc::new(Queue::new(Arc::clone(&hub.queued_bytes), waker));
        hub.streams.fetch_add(1, Ordering::AcqRel);
        hub.lock_table().queues.insert(id, Arc::clone(&queue));
        // The new stream must start after the revisions that were published while there was no
        // stream. If the apply thread has seen no stream, it may still be recording such a
        // revision. Taking the lock once waits until that is done.
        drop(hub.lock_waiting());
        hub.waiting_waker.notify_one();
        Self { shared: Arc::clone(shared), id, queue }
    }

    /// Creates a watcher and queues the response to the client. `wanted` is the ID that the client
    /// has chosen, or 0 to choose a free one. `revision` is the first revision whose events are
    /// sent, or 0 for future events only.
    pub fn create(&self, wanted: i64, spec: WatchSpec, revision: i64) {
        let start = {
            let published = self.shared.read();
            let store = published.machine.store();
            Start {
                revision,
                current: store.current_revision(),
                compacted: store.compacted_revision(),
            }
        };
        let hub = self.hub();
        let mut table = hub.lock_table();
        table.make_room();
        let created = table.watchers.create(self.id, wanted, spec, start);
        match created {
            Ok(Created { id, compacted }) => {
                self.queue.push(WatchItem::Created { id, revision: start.current });
                if let Some(compact_revision) = compacted {
                    self.queue.push(WatchItem::Compacted { id, compact_revision });
                }
            }
            Err(refusal) => {
                self.queue.push(WatchItem::Refused { refusal, revision: start.current });
            }
        }
        let is_behind = table.watchers.wanted_history().is_some();
        drop(table);
        if is_behind {
            hub.catch_up_waker.notify_one();
        }
    }

    /// Queues the response that refuses a watcher, in order with the responses of [`Self::create`].
    pub fn refuse(&self, refusal: Refusal) {
        self.queue.push(WatchItem::Refused { refusal, revision: self.current_revision() });
    }

    /// Removes a watcher and queues the response to the client. Does nothing if the watcher does
    /// not exist.
    pub fn cancel(&self, id: i64) {
        let revision = self.current_revision();
        let mut table = self.hub().lock_table();
        if table.watchers.cancel(WatcherKey { stream: self.id, id }) {
            self.queue.push(WatchItem::Canceled { id, revision });
        }
    }

    /// Queues a progress response for the whole stream, if all its watchers have received all past
    /// events. The client then has everything that was applied before this call.
    pub async fn request_progress(&self) {
        let target = self.current_revision();
        let mut published = self.hub().published.subscribe();
        let mut closing = self.shared.closing.subscribe();
        let is_told = tokio::select! {
            told = published.wait_for(|published| *published >= target) => told.is_ok(),
            _ = closing.wait_for(|closing| *closing) => false,
        };
        if !is_told {
            return;
        }
        let table = self.hub().lock_table();
        if let Some(revision) = table.watchers.progress_of(self.id) {
            self.queue.push(WatchItem::Progress { id: None, revision });
        }
    }

    /// Queues a progress response for each watcher that has requested such responses and has had no
    /// event since the last call.
    pub fn notify_progress(&self) {
        let hub = self.hub();
        let Table { watchers, queues, .. } = &mut *hub.lock_table();
        let mut sink: Queues<'_> = hub.sink(queues);
        watchers.notify_progress(self.id, &mut sink);
    }

    /// Returns the next responses, up to the size of one chunk. The second value counts them
    /// towards the stream's limit until it is dropped. The future can be dropped without losing
    /// responses.
    pub async fn next(&self) -> (Vec<WatchItem>, WatchCharge) {
        loop {
            match self.queue.next().await {
                Taken::Items(items, charge) => return (items, charge),
                Taken::Room => {
                    let hub = self.hub();
                    hub.lock_table().watchers.unblock(self.id);
                    hub.catch_up_waker.notify_one();
                }
            }
        }
    }

    /// Returns whether the queue has room for the responses to further requests of the client.
    #[must_use]
    pub fn has_room(&self) -> bool {
        self.queue.has_room()
    }

    fn hub(&self) -> &WatchHub {
        &self.shared.watch
    }

    fn current_revision(&self) -> i64 {
        self.shared.read().machine.store().current_revision()
    }
}

impl Drop for WatchStream {
    fn drop(&mut self) {
        let hub = self.hub();
        let mut table = hub.lock_table();
        table.queues.remove(&self.id);
        table.ended.push(self.id);
        drop(table);
        hub.catch_up_waker.notify_one();
        hub.streams.fetch_sub(1, Ordering::AcqRel);
    }
}
