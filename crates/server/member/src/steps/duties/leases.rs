//! Revokes expired leases. `Leasing` selects the leases, and limits how many revocations are in
//! progress at once.
//!
//! Source:     etcd's v3 API; docs/decisions/0010-lease-expiry.md.

use std::time::{Duration, Instant};

use proto::etcdserverpb::{InternalRaftRequest, LeaseRevokeRequest};
use proto::stamp::{self, Author};
use types::{EtcdError, LeaseId};

use super::proposer::{Pending, Proposer};
use crate::steps::handles::DutiesHandles;

/// Revokes expired leases.
pub(super) struct LeaseExpiry {
    check_at: Instant,
    revokes: Vec<(LeaseId, Pending)>,
}

impl LeaseExpiry {
    pub(super) fn new(now: Instant) -> Self {
        Self { check_at: now, revokes: Vec::new() }
    }

    /// Collects the results of earlier revocations, and proposes revocations for expired leases.
    /// Returns when to look for expired leases next; `None` if this member does not lead or there
    /// are no leases.
    pub(super) fn run(&mut self, shared: &DutiesHandles, proposer: &Proposer) -> Option<Instant> {
        self.revokes.retain_mut(|(id, pending)| {
            let Some(result) = pending.result() else { return true };
            revoke_ended(shared, *id, result);
            false
        });

        let now = shared.clock.now();
        if now >= self.check_at {
            self.check_at = now + Duration::from_millis(lease::CHECK_INTERVAL_MS);
            shared.leasing.check();
        }

        // If this member loses the leadership, the next leader may renew the lease. So a revocation
        // is proposed only for the term in which the lease expired, and is never forwarded to
        // another leader.
        while let Some((term, lease)) = shared.leasing.next_revoke() {
            let lease_revoke = Some(LeaseRevokeRequest { id: lease.0 });
            let request = InternalRaftRequest { lease_revoke, ..InternalRaftRequest::default() };
            let pending = proposer.propose_in(term, |id| {
                let mut data = Vec::from(shared.logins.encode_own(id, request));
                if shared.options.policies.records_authors {
                    stamp::append(&mut data, shared.clock.unix_ms(), &Author::EXPIRY);
                }
                data.into()
            });
            self.revokes.push((lease, pending));
        }

        shared.leasing.until_check().map(|wait| self.check_at.max(now + wait))
    }
}

fn revoke_ended(shared: &DutiesHandles, lease: LeaseId, result: Result<(), EtcdError>) {
    shared.leasing.revoke_finished(lease);
    match result {
        Ok(()) => {
            shared.stats.leases_expired.add(1);
            tracing::debug!(%lease, "revoked expired lease");
        }
        // A client has revoked the lease, or this member is no longer the leader, or it is
        // stopping.
        Err(EtcdError::LeaseNotFound | EtcdError::NotLeader | EtcdError::Stopped) => {}
        Err(error) => tracing::warn!(%lease, %error, "failed to revoke expired lease"),
    }
}
