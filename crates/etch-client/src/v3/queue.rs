//! The queue behind a lock or an election.
//!
//! Each session writes the key `NAME/LEASE`. It is the turn of the oldest key; each other session
//! waits until the next older key is deleted.
//!
//! Invariants: a write to an existing key compares its create revision, so that a late one cannot
//!             reach the session's next entry.
//! Source:     Go's package `clientv3/concurrency`, which uses the same keys.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::watch;
use tokio::time::Instant;

use super::deadline::Deadline;
use super::etcdserverpb::range_request::{SortOrder, SortTarget};
use super::etcdserverpb::{Compare, RangeRequest, ResponseHeader, WatchCreateRequest};
use super::messages::response_op::Response;
use super::mvccpb::event::EventType;
use super::{Client, Error, Listing, Operation, RangeResponse, Session, Txn, Watcher, compare, op};
use crate::owned_task::OwnedTask;

/// The interval between attempts of a background request.
pub(super) const BACKOFF: Duration = Duration::from_millis(250);

/// One queue, as one session sees it.
pub(super) struct Queue {
    pub(super) client: Client,
    pub(super) deadline: Deadline,
    pub(super) key: Bytes,
    prefix: String,
    lease: i64,
}

/// A session's key in a queue.
#[derive(Clone)]
pub(super) struct QueueEntry {
    pub(super) queue: Arc<Queue>,
    pub(super) create_revision: i64,
}

/// An entry that has reached the front of its queue: a held lock, or a leadership.
pub(super) struct Turn {
    pub(super) entry: QueueEntry,
    /// The header of a response that showed the entry at the front. Its revision is a lock's
    /// fencing token, as in Go. That revision is before the entry's deletion, so the next holder's
    /// token is higher.
    pub(super) header: ResponseHeader,
    /// When `monitor` found that the entry was gone.
    deleted_at: watch::Sender<Option<Instant>>,
    monitor: OnceLock<OwnedTask<()>>,
}

impl Queue {
    pub(super) fn new(session: &Session, name: &str) -> Arc<Self> {
        Arc::new(Self {
            client: session.client().clone(),
            deadline: session.deadline.clone(),
            key: format!("{name}/{:x}", session.lease()).into(),
            prefix: format!("{name}/"),
            lease: session.lease(),
        })
    }

    /// Writes the session's key unless it exists. `value` also replaces that of an existing key.
    /// Returns a header too if the entry is at the front.
    pub(super) async fn join(
        self: &Arc<Self>,
        value: Option<&[u8]>,
    ) -> Result<(QueueEntry, Option<ResponseHeader>), Error> {
        let txn = Txn::new()
            .when(compare::absent(&self.key))
            .then(op::put_leased(&self.key, value.unwrap_or_default(), self.lease))
            .then(oldest(&self.prefix))
            .or_else(op::get(&self.key))
            .or_else(oldest(&self.prefix));
        let response = txn.commit(&self.client).await?;
        let header = response.header.unwrap_or_default();

        // In both branches, the first operation is about the session's key, and the second reads
        // the oldest key. If the first operation was the put, the key's create revision is the
        // revision of the transaction.
        let pair = |position: usize| match &response.responses.get(position)?.response {
            Some(Response::Range(range)) => range.kvs.first(),
            _ => None,
        };
        let existing = pair(0);
        let front = pair(1);
        let create_revision = existing.map_or(header.revision, |own| own.create_revision);
        let entry = QueueEntry { queue: Arc::clone(self), create_revision };

        if let Some(value) = value
            && existing.is_some_and(|own| own.value != value)
        {
            entry.put(value).await?;
        }

        let is_first = front.is_none_or(|front| front.create_revision == create_revision);
        Ok((entry, is_first.then_some(header)))
    }

    /// Waits until the create revision of the session's key differs from `known`, and returns it.
    /// It is 0 for a missing key. Retries after any error.
    pub(super) async fn wait_for_change(&self, known: i64) -> i64 {
        let awaited = if known == 0 { EventType::Put } else { EventType::Delete };
        loop {
            if let Ok(own) = self.client.range(op::get(&self.key)).await {
                let found = own.kvs.first().map_or(0, |pair| pair.create_revision);
                if found != known {
                    return found;
                }

                let watcher = watch_after(&self.client, op::watch(&self.key, 0), &own);
                if let Ok(Some(found)) = wait_for_event(watcher, awaited).await {
                    return found;
                }
            }
            tokio::time::sleep(BACKOFF).await;
        }
    }
}

impl QueueEntry {
    /// Waits until there is no older key. Fails with [`Error::SessionExpired`] if the entry is gone.
    pub(super) async fn wait_for_turn(&self) -> Result<ResponseHeader, Error> {
        let Queue { client, key, prefix, .. } = &*self.queue;
        let own_and_previous = RangeRequest {
            limit: 2,
            sort_order: SortOrder::Descend.into(),
            max_create_revision: self.create_revision,
            ..oldest(prefix)
        };

        // The previous key's session may leave without having had its turn. So read the queue again
        // after each deletion.
        loop {
            let mut found = client.range(own_and_previous.clone()).await?;
            let header = found.header.unwrap_or_default();
            if found.kvs.first().is_none_or(|own| own.key != key) {
                return Err(Error::SessionExpired);
            }

            // `watch_after` needs exactly the pairs of the watched range, which is the previous key.
            found.kvs.remove(0);
            let Some(previous) = found.kvs.first() else { return Ok(header) };
            let watcher = watch_after(client, op::watch(&previous.key, 0), &found);
            wait_for_event(watcher, EventType::Delete).await?;
        }
    }

    pub(super) fn fence(&self) -> Compare {
        compare::created_at(&self.queue.key, self.create_revision)
    }

    /// Returns whether the entry still exists.
    pub(super) async fn put(&self, value: &[u8]) -> Result<bool, Error> {
        self.write(op::put_leased(&self.queue.key, value, self.queue.lease)).await
    }

    pub(super) async fn delete(&self) -> Result<(), Error> {
        self.write(op::delete(&self.queue.key)).await.map(drop)
    }

    async fn write(&self, request: impl Operation) -> Result<bool, Error> {
        let txn = Txn::new().when(self.fence()).then(request);
        Ok(txn.commit(&self.queue.client).await?.succeeded)
    }
}

impl Turn {
    pub(super) fn new(entry: QueueEntry, header: ResponseHeader) -> Self {
        Self { entry, header, deleted_at: watch::Sender::new(None), monitor: OnceLock::new() }
    }

    pub(super) fn key(&self) -> &[u8] {
        &self.entry.queue.key
    }

    pub(super) fn deadline(&self) -> std::time::Instant {
        let of_lease = self.entry.queue.deadline.time();
        let deadline = match *self.deleted_at.borrow() {
            Some(deleted_at) => deleted_at.min(of_lease),
            None => of_lease,
        };
        deadline.into_std()
    }

    /// The first call starts the watch, so that a short critical section does not pay for one.
    pub(super) async fn lost(&self) {
        self.monitor.get_or_init(|| {
            let QueueEntry { queue, create_revision } = self.entry.clone();
            let deleted_at = self.deleted_at.clone();
            OwnedTask::spawn(async move {
                if queue.deadline.limit(queue.wait_for_change(create_revision)).await.is_ok() {
                    deleted_at.send_replace(Some(Instant::now()));
                }
            })
        });

        let mut deleted_at = self.deleted_at.subscribe();
        tokio::select! {
            _ = deleted_at.wait_for(Option::is_some) => {}
            () = self.entry.queue.deadline.passed() => {}
        }
    }
}

/// Watches a range after `read`, which has all of its pairs. They let the watcher detect a replaced
/// cluster even if that has passed the revision.
pub(super) fn watch_after(
    client: &Client,
    request: WatchCreateRequest,
    read: &RangeResponse,
) -> Watcher {
    let mut listing = Listing::default();
    listing.add(read);
    client.watch(request).after_listing(listing)
}

/// Returns the create revision in the first event of this type, or `None` if the watch is cancelled
/// first, for example by a compaction.
pub(super) async fn wait_for_event(
    mut watcher: Watcher,
    awaited: EventType,
) -> Result<Option<i64>, Error> {
    loop {
        let response = watcher.next().await?;
        let event = response.events.into_iter().find(|event| event.r#type() == awaited);
        if let Some(event) = event {
            return Ok(Some(event.kv.unwrap_or_default().create_revision));
        }
        if response.canceled {
            return Ok(None);
        }
    }
}

/// Reads the key at the front of a queue.
pub(super) fn oldest(prefix: &str) -> RangeRequest {
    RangeRequest {
        limit: 1,
        sort_order: SortOrder::Ascend.into(),
        sort_target: SortTarget::Create.into(),
        ..op::get_prefix(prefix)
    }
}
