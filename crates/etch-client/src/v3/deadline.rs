//! The time until which a lease is certain to exist.
//!
//! Invariants: a deadline that has passed never moves again. Readers compare it with the clock
//!             themselves, so they depend on no other task.

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::error::Error;

/// Clones share one deadline.
#[derive(Clone)]
pub(super) struct Deadline(watch::Sender<Instant>);

impl Deadline {
    pub(super) fn new(time: Instant) -> Self {
        Self(watch::Sender::new(time))
    }

    pub(super) fn time(&self) -> Instant {
        *self.0.borrow()
    }

    /// Moves the deadline, unless it has passed.
    pub(super) fn set(&self, time: Instant) {
        self.0.send_modify(|current| {
            if Instant::now() < *current {
                *current = time;
            }
        });
    }

    /// Fails with [`Error::SessionExpired`] if the deadline has passed.
    pub(super) fn check(&self) -> Result<(), Error> {
        // The clock is read under the lock, so that `set` cannot contradict the result.
        let current = self.0.borrow();
        if Instant::now() < *current { Ok(()) } else { Err(Error::SessionExpired) }
    }

    /// Waits until the deadline differs from `known`.
    pub(super) async fn changed(&self, known: Instant) {
        // This cannot fail, because `self` is a sender.
        let _ = self.0.subscribe().wait_for(|time| *time != known).await;
    }

    pub(super) async fn passed(&self) {
        while self.check().is_ok() {
            // A change ends the wait too, because it can make the deadline earlier.
            let time = self.time();
            let _ = timeout_at(time, self.changed(time)).await;
        }
    }

    /// Runs `work`, but fails with [`Error::SessionExpired`] as soon as the deadline has passed.
    pub(super) async fn limit<T>(&self, work: impl Future<Output = T>) -> Result<T, Error> {
        tokio::select! {
            biased;
            () = self.passed() => Err(Error::SessionExpired),
            output = work => self.check().map(|()| output),
        }
    }
}
