//! The watch stream of one client.

use std::sync::Arc;

use mvcc::watch::{Created, Refusal, Start, WatchSpec, WatcherKey};
use types::Revision;

use crate::host::Host;
use crate::message::Message;
use crate::shared::Shared;
use crate::watch::{LargeEvents, Queue, Table, Taken, WatchHub, WatchItem};

/// The watch stream of a client, with its watchers. When the stream is dropped, its watchers are
/// removed, with a short delay if there are many.
pub struct WatchStream {
    shared: Arc<Shared>,
    host: Arc<dyn Host>,
    id: u64,
    queue: Arc<Queue>,
}

impl WatchStream {
    /// Opens a stream without watchers.
    pub fn open(shared: &Arc<Shared>, host: Arc<dyn Host>) -> Self {
        let (id, queue) = shared.watch.open();
        // While there was no stream, `Publish` was not run, so the table of watchers may be at an
        // old revision. This run moves it to the current one.
        host.send(Message::Publish);
        Self { shared: Arc::clone(shared), host, id, queue }
    }

    /// Creates a watcher and queues the response to the client. `wanted` is the ID that the client
    /// has chosen, or 0 to choose a free one. `revision` is the first revision whose events are
    /// sent, or 0 for future events only.
    pub fn create(&self, wanted: i64, spec: WatchSpec, revision: Revision) {
        let (current, compacted) = self.shared.summary.revisions();
        let start = Start { revision, current, compacted };

        // The response is queued under the table's lock, so that no event of the new watcher can
        // get ahead of it.
        let hub = self.hub();
        let mut table = hub.lock_table();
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

        let is_behind = table.watchers.wants_history();
        drop(table);
        if is_behind {
            self.host.send(Message::CatchUp);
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

    /// Cancels the watcher of a response that the user may not read. `later` are the responses
    /// after it that the caller has already taken.
    pub fn revoke(&self, id: i64, later: &[WatchItem]) {
        // If the client has cancelled that watcher already, its ID may belong to a new watcher.
        let cancels_it = |item: &WatchItem| match *item {
            WatchItem::Canceled { id: canceled, .. } => canceled == id,
            _ => false,
        };
        if !later.iter().any(cancels_it) && !self.queue.contains(cancels_it) {
            self.cancel(id);
        }
    }

    /// Queues a progress response for the whole stream, if all its watchers have received all past
    /// events. The client then has everything that was applied before this call.
    pub async fn request_progress(&self) {
        // Publishing lags behind apply. Without this wait, the response could name a revision below
        // that of a write which the client has already seen acknowledged.
        let target = self.current_revision();
        let mut published = self.hub().published.subscribe();
        let mut closing = self.shared.closing();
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
        watchers.notify_progress(self.id, &mut hub.sink(queues, &|| self.host.free_memory()));
    }

    /// Like [`Self::next_within_budget`], for a reader that has no memory budget and accepts
    /// responses of any size.
    pub async fn next(&self) -> Vec<WatchItem> {
        self.next_within_budget(true).await.map(|(items, _)| items).unwrap_or_default()
    }

    /// Returns the next responses, up to the size of one chunk. The second value is their size in
    /// bytes, into which their encoding usually fits. The future can be dropped without losing any.
    ///
    /// A response may refer to previous pairs on disk. Once it has left the queue, a compaction no
    /// longer waits for it, so the caller must take a view of the database at once.
    ///
    /// # Errors
    /// If the next response is not small and `is_reserved` is false. The caller reserves the memory
    /// and calls again, so it holds no events while it waits. If the memory can never be reserved,
    /// the caller calls [`Self::give_up`].
    pub async fn next_within_budget(
        &self,
        is_reserved: bool,
    ) -> Result<(Vec<WatchItem>, usize), LargeEvents> {
        loop {
            match self.queue.next(is_reserved).await {
                Taken::Items(items, bytes) => return Ok((items, bytes)),
                Taken::Large(large) => return Err(large),
                // The queue has refused events earlier. Their watchers can read them from history.
                Taken::Room => {
                    let hub = self.hub();
                    hub.lock_table().watchers.unblock(self.id);
                    self.host.send(Message::CatchUp);
                }
            }
        }
    }

    /// Ends the watcher of a response that can never be sent, and queues [`WatchItem::TooLarge`]
    /// for it. The other watchers continue.
    pub fn give_up(&self, response: LargeEvents) {
        let mut table = self.hub().lock_table();
        let key = WatcherKey { stream: self.id, id: response.id };
        self.queue.give_up(response, || table.watchers.end(key));
    }

    /// Returns whether a watcher waits for the member to read its past events.
    #[must_use]
    pub fn is_catching_up(&self) -> bool {
        self.hub().lock_table().watchers.is_catching_up(self.id)
    }

    /// Sets the function that is called when watchers fall behind for lack of memory.
    pub fn on_held_back(&self, report: impl Fn() + Send + Sync + 'static) {
        drop(self.queue.on_held_back.set(Box::new(report)));
    }

    /// Returns whether the queue has room for the responses to further requests of the client.
    #[must_use]
    pub fn has_room(&self) -> bool {
        self.queue.has_room()
    }

    fn hub(&self) -> &WatchHub {
        &self.shared.watch
    }

    fn current_revision(&self) -> Revision {
        self.shared.summary.revision()
    }
}

impl Drop for WatchStream {
    fn drop(&mut self) {
        self.hub().close(self.id);
        self.host.send(Message::CatchUp);
    }
}
