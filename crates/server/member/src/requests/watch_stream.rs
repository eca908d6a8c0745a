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
        // The `Publish` step is not run while no watch stream exists, so the table of watchers may
        // be at an old revision. Running the step advances the table to the current revision.
        host.send(Message::Publish);
        Self { shared: Arc::clone(shared), host, id, queue }
    }

    /// Creates a watcher and queues the response to the client. `wanted` is the ID that the client
    /// has chosen, or 0 to choose a free one. `revision` is the first revision whose events are
    /// sent, or 0 for future events only.
    pub fn create(&self, wanted: i64, spec: WatchSpec, revision: Revision) {
        let (current, compacted) = self.shared.summary.revisions();
        let start = Start { revision, current, compacted };

        // The response is queued while the table of watchers is locked, so that the client gets the
        // response before any event of the new watcher.
        let hub = self.hub();
        let mut table = hub.lock_table();
        let created = table.watchers.create(self.id, wanted, spec, start);
        match created {
            Ok(Created { id, compacted }) => {
                self.queue.push(WatchItem::Created { id, revision: start.current });
                // If the watcher asks for revisions that are compacted already, the client is told
                // that the watcher was created, and then that it has ended.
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

    /// Cancels the watcher `id`, because the user lacks the permission to read one of the watcher's
    /// responses. `later` holds the responses that follow the denied response and that the caller
    /// has already taken from the queue.
    pub fn revoke(&self, id: i64, later: &[WatchItem]) {
        // If the client has already cancelled the watcher, it may have reused the ID for a new
        // watcher, which must not be cancelled.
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
        // The `Publish` step passes events to watchers some time after they are applied. Without
        // waiting for that step, the response could name a revision below that of a write which the
        // client has already seen acknowledged.
        let target = self.current_revision();
        let mut published = self.hub().published.subscribe();
        let mut closing = self.shared.closing();
        let is_told = tokio::select! {
            told = published.wait_for(|published| *published >= target) => told.is_ok(),
            _ = closing.wait_for(|closing| *closing) => false,
        };
        // The wait fails if the member is ending its streams. The client then gets no response.
        if !is_told {
            return;
        }

        let table = self.hub().lock_table();
        // No response is sent, now or later, if the stream has no watchers, or if one of them is
        // behind, has ended or starts at a future revision.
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
        // The default is never used: the call fails only if `is_reserved` is false.
        self.next_within_budget(true).await.map(|(items, _)| items).unwrap_or_default()
    }

    /// Waits for the next responses, and returns either several small responses or one large
    /// response. The second value is their size in bytes, into which their encoding usually fits.
    /// Dropping the future loses no response. `is_reserved` says whether the caller has reserved
    /// memory for a large response.
    ///
    /// An event may refer to a previous value (`prev_kv`) that must still be read from the
    /// database. Compactions wait for such an event only while it is in the queue. So the caller
    /// must take a view of the database at once, before a compaction deletes the value.
    ///
    /// # Errors
    /// The next response is large and `is_reserved` is false. The caller reserves the memory and
    /// calls again, so it holds no events while it waits. If the memory can never be reserved, the
    /// caller calls [`Self::give_up`].
    pub async fn next_within_budget(
        &self,
        is_reserved: bool,
    ) -> Result<(Vec<WatchItem>, usize), LargeEvents> {
        loop {
            match self.queue.next(is_reserved).await {
                Taken::Items(items, bytes) => return Ok((items, bytes)),
                Taken::Large(large) => return Err(large),
                // The queue was too full to accept some events, and has room again. The `CatchUp`
                // step reads the missed events from history for the affected watchers.
                Taken::Room => {
                    let hub = self.hub();
                    hub.lock_table().watchers.unblock(self.id);
                    self.host.send(Message::CatchUp);
                }
            }
        }
    }

    /// Cancels the watcher of a response for which there can never be enough memory, and queues
    /// [`WatchItem::TooLarge`] to tell the client. The other watchers continue.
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

    /// Sets the function that is called when watchers fall behind for lack of memory. Only the
    /// first call has an effect.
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
