//! Keeps a lease alive for a caller that drives the renewals itself, and may cancel its calls at any
//! time. `renewer` sends the renewals; this module decides when the lease counts as expired.

use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::client::Client;
use super::error::Error;
use super::etcdserverpb::LeaseKeepAliveResponse;
use super::renewer::{Confirmed, RETRY_INTERVAL_MAX, Renewal, Renewer};
use crate::debug::debug_only;

/// How long the response to a cancelled call is kept for the next call.
const UNCLAIMED_MAX: Duration = Duration::from_millis(250);

/// Renews a lease. It uses the same stream as long as the member responds promptly.
pub struct KeepAlive {
    renewer: Renewer,
    /// When [`KeepAlive::run`] reports the lease as expired; `None` before its first renewal.
    give_up_at: Option<Instant>,
    /// When the last call of [`KeepAlive::run`] ended or was cancelled.
    stopped_at: Instant,
}

debug_only!(KeepAlive, |it| { lease: it.renewer.lease() });

/// Records when a call of [`KeepAlive::run`] stops.
struct Running<'a>(&'a mut KeepAlive);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.stopped_at = Instant::now();
    }
}

impl Client {
    /// Prepares to renew a lease. No request is sent yet.
    #[must_use]
    pub fn keep_alive(&self, id: i64) -> KeepAlive {
        let renewer = Renewer::new(self, id, None);
        KeepAlive { renewer, give_up_at: None, stopped_at: Instant::now() }
    }
}

impl KeepAlive {
    /// Renews the lease once. If the lease no longer exists, the TTL in the response is 0. The TTL
    /// counts from when the request was sent: see [`KeepAlive::deadline`].
    ///
    /// After a cancellation, the next call continues the same renewal, unless its response arrived
    /// more than 250 ms ago.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request. If members fail, this tries others until the caller cancels it.
    pub async fn renew(&mut self) -> Result<LeaseKeepAliveResponse, Error> {
        let called = Instant::now();
        loop {
            let Renewal { response, received, confirmed } = self.renewer.renew_at(called).await?;

            // This renewal also counts for a cancelled `run`, which may be called again.
            if self.give_up_at.is_some() {
                self.give_up_at = Some(confirmed.deadline());
            }

            // The next renewal must not reuse an attempt in flight, nor wait for a retry interval.
            self.renewer.cancel_attempts();
            self.renewer.allow_sending_from(called);

            // An old response to a cancelled call would overstate the remaining TTL.
            if called <= received + UNCLAIMED_MAX {
                return Ok(response);
            }
        }
    }

    /// Renews the lease at once, and then after each third of its TTL. Calls `each` with each
    /// response. After a cancellation, the next call keeps the schedule and the deadline. If that
    /// passed during a break of over a third of the TTL, somebody else may have renewed the lease,
    /// and the cluster gets 2 s to say so.
    ///
    /// # Errors
    /// [`Error::SessionExpired`] if the lease is gone, or if [`KeepAlive::deadline`] passes after
    /// the first call of `each`. Also the errors of [`KeepAlive::renew`].
    pub async fn run(&mut self, each: impl FnMut(&LeaseKeepAliveResponse)) -> Result<(), Error> {
        let last = self.renewer.confirmed();
        if last.is_some_and(|last| self.stopped_at.elapsed() >= last.ttl / 3) {
            self.resume_after_break();
        }

        let running = Running(self);
        running.0.renew_until_expired(each).await
    }

    /// `give_up_at` may have passed during a break, in which nobody called [`Self::run`]. The lease
    /// may still exist, so this method postpones `give_up_at`.
    fn resume_after_break(&mut self) {
        while self.give_up_at.is_some_and(|limit| limit <= Instant::now()) {
            // A response may have arrived during the break.
            if let Some(confirmed) = self.renewer.confirm_finished() {
                self.give_up_at = Some(confirmed.deadline());
                continue;
            }

            // Extend at most once per confirmed renewal. Otherwise a caller that keeps taking
            // breaks would never learn that the lease is lost.
            let is_extended = self.give_up_at != self.renewer.confirmed().map(Confirmed::deadline);
            if is_extended {
                return;
            }

            // Somebody else may have renewed the lease, so give the cluster time to say so.
            self.give_up_at = Some(Instant::now() + RETRY_INTERVAL_MAX);
            self.renewer.cancel_attempts();
        }
    }

    async fn renew_until_expired(
        &mut self,
        mut each: impl FnMut(&LeaseKeepAliveResponse),
    ) -> Result<(), Error> {
        loop {
            let renewal = match self.give_up_at {
                None => self.renewer.establish().await?,
                Some(limit) => match timeout_at(limit, self.renewer.renew_when_due()).await {
                    Ok(renewal) => renewal?,
                    Err(_) => break,
                },
            };

            // The lease is gone, or the response took longer than the TTL.
            if renewal.confirmed.deadline() <= Instant::now() {
                break;
            }

            self.give_up_at = Some(renewal.confirmed.deadline());
            each(&renewal.response);
        }

        self.give_up_at = None;
        Err(Error::SessionExpired)
    }

    /// The time before which the lease cannot expire: when the last confirmed renewal was sent,
    /// plus the TTL. `None` before the first response.
    #[must_use]
    pub fn deadline(&self) -> Option<std::time::Instant> {
        self.renewer.confirmed().map(|last| last.deadline().into_std())
    }
}
