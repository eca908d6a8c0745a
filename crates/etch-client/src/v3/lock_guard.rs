//! A lock that owns its lease, and is released when it is dropped.

use std::time::Instant;

use super::etcdserverpb::{Compare, ResponseHeader};
use super::queue::{Queue, QueueEntry, Turn};
use super::{Client, Error, Session};
use crate::debug::debug_only;

/// A held lock. It excludes [`super::Lock`], `etcdctl lock` and Go's `concurrency.Mutex`.
///
/// A paused process can lose its lock without noticing. So guard writes with [`LockGuard::fence`]:
///
/// ```no_run
/// # use etch_client::{Client, Error, Txn, op};
/// # async fn example(etcd: Client) -> Result<(), Error> {
/// let guard = etcd.lock("report", 10).await?;
/// let written = Txn::new().when(guard.fence()).then(op::put("k", "v")).commit(&etcd).await?;
/// assert!(written.succeeded);
/// guard.release().await
/// # }
/// ```
#[must_use = "the lock is released when this is dropped"]
pub struct LockGuard {
    session: OwnedSession,
    turn: Turn,
}

debug_only!(LockGuard, |it| { key: String::from_utf8_lossy(it.key()), token: it.token() });

/// Revokes its lease in the background when it is dropped.
struct OwnedSession(Option<Session>);

impl Client {
    /// Waits for a lock, without a timeout; dropping the future leaves the queue. If this process
    /// dies, the lock is released after `ttl_seconds`.
    ///
    /// # Errors
    /// Fails if the cluster rejects a request, or if the lease expires while waiting.
    pub async fn lock(&self, name: &str, ttl_seconds: i64) -> Result<LockGuard, Error> {
        let (session, entry, header) = self.enqueue(name, ttl_seconds).await?;
        let header = match header {
            Some(header) => header,
            None => entry.queue.deadline.limit(entry.wait_for_turn()).await??,
        };
        Ok(LockGuard { session, turn: Turn::new(entry, header) })
    }

    /// Like [`Client::lock`], but returns `None` if somebody else holds the lock.
    ///
    /// # Errors
    /// Fails if the cluster rejects a request, or if no member responds in time.
    pub async fn try_lock(&self, name: &str, ttl_seconds: i64) -> Result<Option<LockGuard>, Error> {
        let (session, entry, header) = self.enqueue(name, ttl_seconds).await?;
        match header {
            Some(header) => Ok(Some(LockGuard { session, turn: Turn::new(entry, header) })),
            None => session.close().await.map(|()| None),
        }
    }

    /// Joins the queue with a new session. Returns a header too if the entry is at the front.
    ///
    /// After an error or a cancellation, revoking the lease is all the cleanup that is needed. It
    /// deletes the key, and makes a write that is still in flight fail.
    async fn enqueue(
        &self,
        name: &str,
        ttl_seconds: i64,
    ) -> Result<(OwnedSession, QueueEntry, Option<ResponseHeader>), Error> {
        let session = Session::new(self, ttl_seconds).await?;
        let queue = Queue::new(&session, name);
        let session = OwnedSession(Some(session));
        let (entry, header) = queue.deadline.limit(queue.join(None)).await??;
        Ok((session, entry, header))
    }
}

impl LockGuard {
    /// The key that exists while the lock is held.
    #[must_use]
    pub fn key(&self) -> &[u8] {
        self.turn.key()
    }

    /// A fencing token for other systems: a revision at which the lock was held. It increases with
    /// each new holder, like `ETCD_LOCK_REV` and the revision in the header of Go's `Mutex`.
    #[must_use]
    pub fn token(&self) -> i64 {
        self.turn.header.revision
    }

    /// A transaction condition that is true only while the lock is held.
    #[must_use]
    pub fn fence(&self) -> Compare {
        self.turn.entry.fence()
    }

    /// The time before which the lock cannot expire: see [`Session::deadline`]. It also stays in
    /// the past once [`Self::lost`] has completed.
    #[must_use]
    pub fn deadline(&self) -> Instant {
        self.turn.deadline()
    }

    /// Completes when the deadline has passed or the key is deleted. It can be cancelled and called
    /// again at any rate.
    pub async fn lost(&self) {
        self.turn.lost().await;
    }

    /// Releases the lock, and waits until that is done.
    ///
    /// # Errors
    /// Fails if the lease has expired, or cannot be revoked. It then expires after its TTL.
    pub async fn release(self) -> Result<(), Error> {
        self.session.close().await
    }
}

impl OwnedSession {
    async fn close(mut self) -> Result<(), Error> {
        self.0.take().expect("only taken here and on drop").close().await
    }
}

impl Drop for OwnedSession {
    fn drop(&mut self) {
        let Some(session) = self.0.take() else { return };

        // Outside a runtime, no request can be sent. The lease then expires after its TTL.
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(session.close());
        }
    }
}
