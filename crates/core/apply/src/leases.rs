//! Applies log entries that grant, revoke or checkpoint leases.
//!
//! Owns:       the rows of the `lease` bucket.
//! Uses:       `lease::Table`, and `kv` to delete the keys of a revoked lease.
//! Never:      reads a clock; the leader removes expired leases by proposing a revoke.
//! Invariants: a lease is in the table in memory if and only if its row is in the bucket.
//! Source:     internals/peer-protocol.md; etcd's v3 API.

use membership::ClusterVersion;
use prost::Message as _;
use proto::etcdserverpb::{LeaseCheckpointRequest, LeaseGrantRequest, LeaseRevokeRequest};
use proto::leasepb;
use types::{Bucket, LeaseId, Op};

use crate::alarms::lease_cost;
use crate::contract::{Applied, Local, Response};
use crate::kv::{V3Result, within_quota};
use crate::machine::Machine;
use crate::position::lease_key;

/// From this cluster version on, a lease's checkpoint (its logged remaining TTL) is stored in the
/// database row of the lease, as Go etcd does by default. A checkpoint that is hidden from Go is
/// never stored; see [`Machine::checkpoint_entry`].
pub(crate) const CHECKPOINT_PERSISTED_FROM: ClusterVersion = ClusterVersion { major: 3, minor: 6 };

impl Machine {
    pub(crate) fn grant_entry(
        &mut self,
        request: &LeaseGrantRequest,
        applied: &mut Applied,
    ) -> V3Result {
        self.alarms.check_write(lease_cost)?;

        // An alarm that is already raised has refused the grant above. Without an alarm, exceeding
        // the quota changes only the reply, as with a put: the lease is granted anyway.
        let over_quota = self.is_over_quota(lease_cost());
        let id = LeaseId(request.id);
        let ttl =
            self.leases.write().grant(id, request.ttl, self.settings.lease_ttl_min_seconds())?;

        let no_checkpoint = 0;
        applied.ops.push(row(id, ttl, no_checkpoint));
        applied.local.push(Local::LeaseGranted { id, ttl_seconds: ttl });
        within_quota(over_quota, Response::LeaseGrant { id, ttl }, applied)
    }

    pub(crate) fn revoke_entry(
        &mut self,
        request: &LeaseRevokeRequest,
        applied: &mut Applied,
    ) -> V3Result {
        self.alarms.check_corrupt()?;

        let keys = self.leases.write().revoke(LeaseId(request.id))?;
        let outcome = self.kv.delete_keys(keys);
        let (reply, _) = self.add_results(outcome, applied);
        applied.revoked_keys = reply.deleted.cast_unsigned();

        applied.ops.push(Op::delete(Bucket::Lease, lease_key(request.id)));
        applied.local.push(Local::LeaseRevoked(LeaseId(request.id)));
        Ok(Response::LeaseRevoke)
    }

    /// Applies an entry with *checkpoints*: the remaining TTLs of leases, from which the next
    /// leader continues instead of restarting the full TTLs. Unknown leases are skipped, because
    /// they were revoked while the entry was being committed.
    ///
    /// A remaining TTL of 0 deletes the stored checkpoint of a lease at any cluster version.
    /// Otherwise a member could find the old checkpoint after a restart and expire the lease too
    /// early.
    ///
    /// A negative remaining TTL is a checkpoint that is *hidden from Go*: -9 means that 9 seconds
    /// remain, but Go's etcd ignores negative values. A checkpoint that is hidden from Go is never
    /// stored, because Go could open the database, renew the lease, and leave the outdated
    /// checkpoint in the row.
    pub(crate) fn checkpoint_entry(
        &mut self,
        request: &LeaseCheckpointRequest,
        applied: &mut Applied,
    ) -> Response {
        let is_persisted =
            self.cluster.version().is_some_and(|version| version >= CHECKPOINT_PERSISTED_FROM);

        for checkpoint in &request.checkpoints {
            let id = LeaseId(checkpoint.id);
            let mut leases = self.leases.write();
            let Some(lease) = leases.get(id) else { continue };

            // `stored` is the remaining TTL to write to the lease's row, or `None` to leave the row
            // alone. A negative value (hidden from Go) is not stored. But if it replaces a
            // checkpoint that Go can see, the row may still hold the older checkpoint, so the row
            // is reset to 0.
            let stored = match checkpoint.remaining_ttl {
                0 => Some(0),
                visible @ 1.. => is_persisted.then_some(visible),
                _ => lease.has_visible_checkpoint().then_some(0),
            };
            applied.ops.extend(stored.map(|remaining| row(id, lease.ttl_seconds, remaining)));

            leases.checkpoint(id, checkpoint.remaining_ttl);
            let remaining_seconds = checkpoint.remaining_ttl.saturating_abs();
            applied.local.push(Local::LeaseCheckpointed { id, remaining_seconds });
        }

        Response::LeaseCheckpoint
    }
}

fn row(id: LeaseId, ttl: i64, remaining_ttl: i64) -> Op {
    let lease = leasepb::Lease { id: id.0, ttl, remaining_ttl };
    Op::put(Bucket::Lease, lease_key(id.0), lease.encode_to_vec())
}
