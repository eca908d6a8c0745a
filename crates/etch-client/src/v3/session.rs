//! A lease that is kept alive as long as its owner exists. Locks and elections use such a lease.
//!
//! Source:     Go's package `clientv3/concurrency`.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, sleep_until};

use super::client::Client;
use super::contender::Contenders;
use super::deadline::Deadline;
use super::error::Error;
use super::error_kind::ErrorKind;
use super::etcdserverpb::{LeaseGrantRequest, LeaseRevokeRequest};
use super::renewer::{Confirmed, Renewer};
use crate::debug::debug_only;
use crate::owned_task::OwnedTask;

/// How long a revocation may lack a response before another one is sent.
const RESEND_INTERVAL: Duration = Duration::from_secs(1);
/// Backoff after a member has failed to revoke the lease.
const BACKOFF: Duration = Duration::from_millis(100);
/// Maximum number of revocations in flight. A further one waits for one of them to fail.
const REVOCATIONS_MAX: usize = 16;

/// A lease and the task that renews it. If this is dropped, the lease expires after its TTL.
pub struct Session {
    client: Client,
    lease: i64,
    ttl: Duration,
    pub(super) deadline: Deadline,
    pub(super) contenders: Contenders,
    _renewal: OwnedTask<()>,
}

debug_only!(Session, |it| { lease: it.lease, ttl: it.ttl });

impl Session {
    /// Creates a lease with this TTL and keeps it alive.
    ///
    /// # Errors
    /// Fails if the lease cannot be created.
    pub async fn new(client: &Client, ttl_seconds: i64) -> Result<Self, Error> {
        let sent = Instant::now();
        let granted = client.lease_grant(LeaseGrantRequest { ttl: ttl_seconds, id: 0 }).await?;
        let grant = Confirmed::new(sent, granted.ttl);
        let mut renewer = Renewer::new(client, granted.id, Some(grant));

        // A slow grant may have used up the TTL. Nobody relies on the lease yet, so a renewal counts
        // even after the deadline.
        let mut deadline = grant.deadline();
        if grant.due() <= Instant::now()
            && let Some(Ok(renewal)) = client.in_time(renewer.establish()).await
        {
            deadline = renewal.confirmed.deadline();
        }

        let deadline = Deadline::new(deadline);
        Ok(Self {
            client: client.clone(),
            lease: granted.id,
            ttl: grant.ttl,
            _renewal: OwnedTask::spawn(renew(renewer, deadline.clone())),
            deadline,
            contenders: Contenders::default(),
        })
    }

    /// The ID of the session's lease.
    #[must_use]
    pub fn lease(&self) -> i64 {
        self.lease
    }

    /// The TTL that the cluster has granted, which may be longer than the requested one.
    #[must_use]
    pub fn ttl(&self) -> Duration {
        self.ttl
    }

    /// The client with which the session was created.
    #[must_use]
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// The time before which the lease cannot expire: when the last confirmed renewal or the grant
    /// was sent, plus the TTL. Once it has passed, or the lease is known to be gone, it stays in
    /// the past, and the lease is no longer renewed.
    #[must_use]
    pub fn deadline(&self) -> std::time::Instant {
        self.deadline.time().into_std()
    }

    /// Waits until [`Session::deadline`] differs from `known`.
    pub async fn deadline_changed(&self, known: std::time::Instant) {
        self.deadline.changed(known.into()).await;
    }

    /// Waits until [`Session::deadline`] has passed.
    pub async fn expired(&self) {
        self.deadline.passed().await;
    }

    /// Revokes the lease. This deletes all keys that belong to it. The request is repeated if a
    /// member or the leader fails. Once polled, it continues for up to one TTL even if this is
    /// cancelled or times out.
    ///
    /// # Errors
    /// Fails if the lease was gone already, if the cluster refuses the request, or if no member
    /// responds in time. The lease then expires after its TTL.
    pub async fn close(self) -> Result<(), Error> {
        // Holders must stop relying on the lease before it is revoked. This also ends the renewals.
        let was_alive = self.deadline.check().is_ok();
        self.deadline.set(Instant::now());

        // A task sends the revocation, so that it survives a cancellation of this call.
        let client = self.client.clone();
        let (mut sender, result) = tokio::sync::oneshot::channel();
        tokio::spawn(async move {
            // One TTL after the caller has left, the lease expires by itself.
            let is_moot = async {
                sender.closed().await;
                tokio::time::sleep(self.ttl).await;
            };
            tokio::select! {
                revoked = revoke(&self.client, self.lease, was_alive) => drop(sender.send(revoked)),
                () = is_moot => {}
            }
        });

        let result = client.in_time(result).await.ok_or_else(|| client.timed_out(None))?;
        result.unwrap_or(Err(Error::SessionExpired))
    }
}

/// Sends revocations until one has an outcome. Unlike other writes, this one can be repeated,
/// because nobody grants the ID again. An overdue one is not given up: the path may just be slow.
async fn revoke(client: &Client, id: i64, was_alive: bool) -> Result<(), Error> {
    let mut in_flight = FuturesUnordered::new();
    let mut sent = 0;
    let mut send_at = Instant::now();

    loop {
        if send_at <= Instant::now() && in_flight.len() < REVOCATIONS_MAX {
            in_flight.push(client.lease_revoke(LeaseRevokeRequest { id }));
            sent += 1;
            send_at = Instant::now() + RESEND_INTERVAL;
        }

        let has_room = in_flight.len() < REVOCATIONS_MAX;
        let error = tokio::select! {
            Some(result) = in_flight.next() => match result {
                Ok(_) => return Ok(()),
                Err(error) => error,
            },
            () = sleep_until(send_at), if has_room => continue,
        };

        // Another of our requests has revoked the lease, and its response is lost or late.
        if error.kind() == ErrorKind::LeaseNotFound && was_alive && sent > 1 {
            return Ok(());
        }

        let is_timeout = matches!(error, Error::DeadlineExceeded { .. });
        if !error.is_passing_for_read() && !is_timeout {
            return Err(error);
        }
        send_at = send_at.min(Instant::now() + BACKOFF);
    }
}

/// Renews the lease, and moves the deadline with each renewal, until the deadline has passed.
async fn renew(mut renewer: Renewer, deadline: Deadline) {
    while let Ok(result) = deadline.limit(renewer.renew_when_due()).await {
        // A refusal does not end the lease, and the next member may accept the renewal.
        if let Ok(renewal) = result {
            deadline.set(renewal.confirmed.deadline());
        }
    }
}
