//! Writes the remaining time of leases to the log while this member is the leader.
//!
//! Source:     docs/decisions/0010-lease-expiry.md.

use std::time::Duration;

use prost::Message as _;
use proto::etcdserverpb::{InternalRaftRequest, LeaseCheckpoint, LeaseCheckpointRequest};
use types::{LeaseId, RequestId};

use crate::handle::Handle;
use crate::releases::Release;

/// Pause between two batches of leases.
const PAUSE: Duration = Duration::from_millis(250);

/// Proposes checkpoints until the member stops.
pub(crate) async fn run(handle: Handle) {
    let shared = &handle.inner().shared;
    while handle.options().policies.checkpoints_leases && handle.sleep(PAUSE).await {
        // Followers ask too, so that they know the release of a leader that they must replace.
        // A Go leader without checkpoints would renew a lease only up to its last checkpoint.
        let is_safe = handle.peer_releases().await.iter().all(|peer| *peer == Release::Etch);
        let due = handle.with_machine(|machine| {
            shared.leasing.begin_checkpoints(&shared.raft, machine.leases(), is_safe)
        });
        let Some((term, due)) = due else { continue };
        let encode = |id: RequestId| {
            let header = Some(handle.own_header(id));
            InternalRaftRequest { header, ..request(&due) }.encode_to_vec().into()
        };
        // An entry that timed out may still be applied. Renewals of these leases must wait until a
        // later copy of it is applied.
        while handle.propose_as_leader(term, encode).await.is_err()
            && handle.sleep(PAUSE).await
            && (handle.leader(), handle.term()) == (handle.local(), term)
        {}
        if shared.stop_reason().is_none() {
            shared.leasing.finish_checkpoints();
        }
    }
}

/// Returns the request that records the remaining seconds of leases; 0 clears a checkpoint.
pub(crate) fn request(leases: &[(LeaseId, i64)]) -> InternalRaftRequest {
    let checkpoint = |&(LeaseId(id), remaining_ttl)| LeaseCheckpoint { id, remaining_ttl };
    let checkpoints = leases.iter().map(checkpoint).collect();
    let lease_checkpoint = Some(LeaseCheckpointRequest { checkpoints });
    InternalRaftRequest { lease_checkpoint, ..InternalRaftRequest::default() }
}
