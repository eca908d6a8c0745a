//! Elections: several sessions campaign for the same name, and one of them becomes the leader. All clients can read the
//! value that the leader sets.
//!
//! Invariants: sessions of this client and of Go's client can take part in the same election.
//! Source:     Go's `concurrency.Election`.

use std::time::Instant;

use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _};

use super::etcdserverpb::Compare;
use super::mvccpb::KeyValue;
use super::mvccpb::event::EventType;
use super::queue::{Turn, oldest, wait_for_event, watch_after};
use super::{Client, Error, Event, Session, contender, op};
use crate::debug::debug_only;

/// The leadership in an election, held by a session. If this is dropped, the session keeps leading.
pub struct Election<'a> {
    session: &'a Session,
    turn: Turn,
}

debug_only!(Election<'_>, |it| { key: String::from_utf8_lossy(it.key()), token: it.token() });

impl<'a> Election<'a> {
    /// Waits until the session is the leader. Other clients can read `value` from then on.
    ///
    /// After an error or a cancellation, the session leaves the queue in the background. A call with
    /// the same value within 100 ms of a cancellation continues the wait at the same position.
    ///
    /// # Errors
    /// Fails if the cluster refuses a request, or if the session's deadline has passed.
    pub async fn campaign(session: &'a Session, name: &str, value: &[u8]) -> Result<Self, Error> {
        Ok(Self { session, turn: contender::enter(session, name, Some(op::owned(value))).await? })
    }

    /// The key of the leader.
    #[must_use]
    pub fn key(&self) -> &[u8] {
        self.turn.key()
    }

    /// A fencing token for other systems: the create revision of the leader's key. It increases with
    /// each new leader, like `ETCD_LOCK_REV` of `etcdctl elect` and `Rev` of Go's `Election`.
    #[must_use]
    pub fn token(&self) -> i64 {
        self.turn.entry.create_revision
    }

    /// A transaction condition that is true only while the leadership is held.
    #[must_use]
    pub fn fence(&self) -> Compare {
        self.turn.entry.fence()
    }

    /// The time before which the leadership cannot expire: see [`Session::deadline`]. It also stays in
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

    /// Changes the value of the leader.
    ///
    /// # Errors
    /// [`Error::SessionExpired`] if the session is no longer the leader; otherwise the error of the request.
    pub async fn proclaim(&self, value: &[u8]) -> Result<(), Error> {
        self.session.deadline.check()?;
        let is_leader = self.turn.entry.put(value).await?;
        if is_leader { Ok(()) } else { Err(Error::SessionExpired) }
    }

    /// Gives up the leadership, so that the next session becomes the leader.
    ///
    /// # Errors
    /// Fails if the cluster does not execute the request. It is then retried in the background, as
    /// it is if this is cancelled after its first poll.
    pub async fn resign(self) -> Result<(), Error> {
        contender::leave(self.session, self.turn.entry).await
    }

    /// Returns the current leader, and then each new leader and each new value. The stream ends
    /// only with an error, if the cluster refuses a request.
    pub fn leaders(client: &Client, name: &str) -> BoxStream<'static, Result<KeyValue, Error>> {
        let prefix = format!("{name}/");
        let observer =
            Observer { client: client.clone(), prefix, changes: stream::empty().boxed() };
        Box::pin(stream::try_unfold(observer, async |mut observer| {
            Ok(Some((observer.next().await?, observer)))
        }))
    }

    /// Calls `each` with the items of [`Election::leaders`]. Each call starts over, so use that
    /// stream in a `select!` loop.
    ///
    /// # Errors
    /// Fails if the cluster refuses a request, or if `each` returns an error.
    pub async fn observe<E: From<Error>>(
        client: &Client,
        name: &str,
        mut each: impl FnMut(&KeyValue) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut leaders = Self::leaders(client, name);
        while let Some(leader) = leaders.try_next().await? {
            each(&leader)?;
        }
        Ok(())
    }
}

/// The state of [`Election::leaders`].
struct Observer {
    client: Client,
    prefix: String,
    /// The events of the current leader's key. They end if the watch is cancelled.
    changes: BoxStream<'static, Result<Event, Error>>,
}

impl Observer {
    async fn next(&mut self) -> Result<KeyValue, Error> {
        // A put of the leader's key is a new value from the same leader.
        let change = self.changes.try_next().await?;
        if let Some(event) = change
            && event.r#type() == EventType::Put
        {
            return Ok(event.kv.unwrap_or_default());
        }

        // The leader's key was deleted, or no watch is running. Find the current leader.
        loop {
            let found = self.client.range(oldest(&self.prefix)).await?;
            if let Some(leader) = found.kvs.first() {
                let responses =
                    watch_after(&self.client, op::watch(&leader.key, 0), &found).into_stream();
                let events = responses.map_ok(|response| stream::iter(response.events).map(Ok));
                self.changes = events.try_flatten().boxed();
                return Ok(leader.clone());
            }

            // Nobody leads, so wait for the first candidate.
            let candidates = op::watch_prefix(&self.prefix, 0);
            wait_for_event(watch_after(&self.client, candidates, &found), EventType::Put).await?;
        }
    }
}
