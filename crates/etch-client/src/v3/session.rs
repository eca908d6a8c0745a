//! A lease that is kept alive as long as its owner exists. Locks and elections use such a lease.
//!
//! Source:     Go's package `clientv3/concurrency`.

use std::time::Duration;

use tokio::time::Instant;

use super::client::Client;
use super::contender::Contenders;
use super::deadline::Deadline;
use super::error::Error;
use super::etcdserverpb::{LeaseGrantRequest, LeaseRevokeRequest};
use super::keep_alive::{Confirmed, KeepAlive};
use crate::debug::debug_only;
use crate::owned_task::OwnedTask;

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
        let mut keep_alive = KeepAlive::new(client, granted.id, Some(grant));
        let mut deadline = grant.deadline();
        // A slow grant may have used up the TTL. Nobody relies on the lease yet, so a renewal counts
        // even after the deadline.
        if grant.due() <= Instant::now()
            && let Some(Ok(renewal)) = client.in_time(keep_alive.establish()).await
        {
            deadline = renewal.confirmed.deadline();
        }
        let deadline = Deadline::new(deadline);
        Ok(Self {
            client: client.clone(),
            lease: granted.id,
            ttl: grant.ttl,
            _renewal: OwnedTask::spawn(renew(keep_alive, deadline.clone())),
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

    /// Revokes the lease. This deletes all keys that belong to it. Once polled, the request
    /// continues for up to one TTL even if this is cancelled.
    ///
    /// # Errors
    /// Fails if the cluster does not execute the request. The lease then expires after its TTL.
    pub async fn close(self) -> Result<(), Error> {
        self.deadline.set(Instant::now());
        let (mut sender, result) = tokio::sync::oneshot::channel();
        tokio::spawn(async move {
            let is_moot = async {
                sender.closed().await;
                tokio::time::sleep(self.ttl).await;
            };
            let revoke = self.client.lease_revoke(LeaseRevokeRequest { id: self.lease });
            tokio::select! {
                revoked = revoke => drop(sender.send(revoked.map(drop))),
                () = is_moot => {}
            }
        });
        result.await.unwrap_or(Err(Error::SessionExpired))
    }
}

async fn renew(mut keep_alive: KeepAlive, deadline: Deadline) {
    while let Ok(result) = deadline.limit(keep_alive.renew_when_due()).await {
        // A refusal does not end the lease, and the next member may accept the renewal.
        if let Ok(renewal) = result {
            deadline.set(renewal.confirmed.deadline());
        }
    }
}
