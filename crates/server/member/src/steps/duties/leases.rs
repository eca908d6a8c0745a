//! The leader's work on leases. `Leasing` selects the leases and limits their number.
//!
//! Source:     etcd's v3 API; docs/decisions/0010-lease-expiry.md.

use std::time::{Duration, Instant};

use membership::Release;
use proto::etcdserverpb::{InternalRaftRequest, LeaseRevokeRequest};
use proto::stamp::{self, Author};
use types::{EtcdError, LeaseId, Term};

use super::proposer::{Pending, Proposer, take_result};
use super::timer::Timer;
use crate::requests::lease_checkpoints;
use crate::steps::handles::DutiesHandles;

/// Minimum interval between checkpoint batches.
const CHECKPOINT_INTERVAL: Duration = Duration::from_millis(250);

/// Revokes expired leases.
pub(super) struct LeaseExpiry {
    check_at: Instant,
    revokes: Vec<(LeaseId, Pending)>,
}

impl LeaseExpiry {
    pub(super) fn new(now: Instant) -> Self {
        Self { check_at: now, revokes: Vec::new() }
    }

    /// Returns the time of the next check, if a lease has a deadline.
    pub(super) fn run(&mut self, shared: &DutiesHandles, proposer: &Proposer) -> Option<Instant> {
        self.revokes.retain_mut(|(id, pending)| {
            pending.result().map(|result| revoke_ended(shared, *id, result)).is_none()
        });
        let now = shared.clock.now();
        if now >= self.check_at {
            self.check_at = now + Duration::from_millis(lease::CHECK_INTERVAL_MS);
            shared.leasing.check();
        }
        let is_slow = shared.raft.log_is_slow();
        if !is_slow && shared.raft.take_log_was_slow() {
            shared.leasing.postpone(shared.options.timing.lease_grace());
        }
        while !is_slow && let Some((term, lease)) = shared.leasing.next_revoke() {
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
        // Nothing reports the end of a slow write, after which the leases need a grace period.
        let wait =
            shared.leasing.until_check().map(|wait| if is_slow { Duration::ZERO } else { wait });
        wait.map(|wait| self.check_at.max(now + wait))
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

/// Writes the remaining time of leases to the log, one batch per interval.
pub(super) struct LeaseCheckpoints {
    timer: Timer,
    /// The batch that is not known to be applied. An entry that timed out may still be applied, so
    /// renewals of these leases wait until a later copy of it is applied, or the term ends.
    batch: Option<(Term, Vec<(LeaseId, i64)>)>,
    pending: Option<Pending>,
}

impl LeaseCheckpoints {
    pub(super) fn new(now: Instant) -> Self {
        Self { timer: Timer::start(CHECKPOINT_INTERVAL, now), batch: None, pending: None }
    }

    /// Returns when the next batch may be due, if this member leads.
    pub(super) fn run(&mut self, shared: &DutiesHandles, proposer: &Proposer) -> Option<Instant> {
        let is_applied = take_result(&mut self.pending) == Some(Ok(()));
        let led_term = shared.raft.view().led_term();
        if self.batch.take_if(|(term, _)| is_applied || led_term != Some(*term)).is_some() {
            self.pending = None;
            shared.leasing.finish_checkpoints();
        }
        if self.timer.fires(shared.clock.now()) && led_term.is_some() && self.pending.is_none() {
            self.propose(shared, proposer);
        }
        let wait = shared.leasing.until_checkpoints().filter(|_| led_term.is_some());
        wait.map(|wait| self.timer.ends().max(shared.clock.now() + wait))
    }

    fn propose(&mut self, shared: &DutiesHandles, proposer: &Proposer) {
        if self.batch.is_none() {
            let published = shared.state.read();
            // A Go leader without checkpoints would renew a lease only up to its last checkpoint.
            let mut members = published.machine.membership().members.keys();
            let is_safe = members.all(|id| {
                *id == shared.local || matches!(shared.releases.of(*id), Some(Release::Etch(_)))
            });
            self.batch = shared.leasing.begin_checkpoints(&published.machine.leases(), is_safe);
        }
        if let Some((term, leases)) = &self.batch {
            let encode = |id| shared.logins.encode_own(id, lease_checkpoints(leases));
            self.pending = Some(proposer.propose_in(*term, encode));
        }
    }
}
