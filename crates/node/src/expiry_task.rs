//! Revokes expired leases through the log while this member is the leader.
//!
//! Owns:       the revokes in progress.
//! Uses:       `Leasing`, which selects the leases and limits their number; `Handle`, to propose.
//! Invariants: a revoke is proposed only by the leader of the term in which the lease expired. It
//!             is never forwarded, and never retried in another term.
//! Source:     api-v3.md 4.5.

use std::sync::atomic::Ordering;
use std::time::Duration;

use prost::Message as _;
use proto::etcdserverpb::{InternalRaftRequest, LeaseRevokeRequest};
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;
use types::{EtcdError, LeaseId, Term};

use crate::handle::Handle;

/// Revokes expired leases until the member stops.
pub(crate) async fn run(handle: Handle) {
    let shared = &handle.inner().shared;
    let mut ticks = tokio::time::interval(Duration::from_millis(lease::CHECK_INTERVAL_MS));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut revokes = JoinSet::new();
    let mut stopped = std::pin::pin!(handle.stopped());
    let mut was_slow = false;
    loop {
        tokio::select! {
            _ = ticks.tick() => shared.leasing.check(&shared.raft),
            Some(revoked) = revokes.join_next() => match revoked {
                Ok(id) => shared.leasing.revoke_finished(id),
                Err(error) => tracing::error!(%error, "revoking an expired lease"),
            },
            _ = &mut stopped => return,
        }
        let is_slow = shared.log_is_slow.load(Ordering::Relaxed);
        if was_slow && !is_slow {
            let published = shared.read();
            let extend = 2 * handle.options().timing.election_timeout();
            shared.leasing.start_over(&shared.raft, published.machine.leases(), extend);
        }
        was_slow = is_slow;
        while !is_slow && let Some((term, id)) = shared.leasing.next_revoke(&shared.raft) {
            revokes.spawn(revoke(handle.clone(), term, id));
        }
    }
}

async fn revoke(handle: Handle, term: Term, id: LeaseId) -> LeaseId {
    let outcome = handle
        .propose_as_leader(term, |request| {
            let entry = InternalRaftRequest {
                header: Some(handle.own_header(request)),
                lease_revoke: Some(LeaseRevokeRequest { id: id.0 }),
                ..InternalRaftRequest::default()
            };
            entry.encode_to_vec().into()
        })
        .await;
    match outcome {
        Ok(()) => {
            handle.inner().shared.counters.leases_expired.add(1);
            tracing::debug!(lease = %id, "revoked expired lease");
        }
        // The lease is already gone because a client revoked it, or this member is no longer the
        // leader, or it stops.
        Err(EtcdError::LeaseNotFound | EtcdError::NotLeader | EtcdError::Stopped) => {}
        Err(error) => tracing::warn!(lease = %id, %error, "failed to revoke expired lease"),
    }
    id
}
