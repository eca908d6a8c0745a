//! Locks: of several sessions, only one holds the lock.
//!
//! Invariants: sessions of this client and of Go's client exclude each other.
//! Source:     Go's `concurrency.Mutex`.

use std::time::Instant;

use super::etcdserverpb::{Compare, ResponseHeader};
use super::queue::Turn;
use super::{Error, Session, contender};
use crate::debug::debug_only;

/// A lock that a session holds. If this is dropped, the session keeps the lock.
pub struct Lock<'a> {
    session: &'a Session,
    turn: Turn,
}

debug_only!(Lock<'_>, |it| { key: String::from_utf8_lossy(it.key()), token: it.token() });

impl<'a> Lock<'a> {
    /// Waits until the session holds the lock.
    ///
    /// After an error or a cancellation, the session leaves the queue in the background. A call
    /// within 100 ms of a cancellation continues the wait at the same position.
    ///
    /// # Errors
    /// Fails if the cluster refuses a request, or if the session's deadline has passed.
    pub async fn acquire(session: &'a Session, name: &str) -> Result<Self, Error> {
        Ok(Self { session, turn: contender::enter(session, name, None).await? })
    }

    /// A key that exists as long as the lock is held.
    #[must_use]
    pub fn key(&self) -> &[u8] {
        self.turn.key()
    }

    /// The header of the response with which the session got the lock.
    #[must_use]
    pub fn header(&self) -> &ResponseHeader {
        &self.turn.header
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

    /// Releases the lock, so that the next session gets it.
    ///
    /// # Errors
    /// Fails if the cluster does not execute the request. It is then retried in the background, as
    /// it is if this is cancelled after its first poll.
    pub async fn release(self) -> Result<(), Error> {
        contender::leave(self.session, self.turn.entry).await
    }
}
