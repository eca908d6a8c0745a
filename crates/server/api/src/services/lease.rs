//! The Lease service.

mod renewals;

use apply::Response as Applied;
use proto::etcdserverpb as pb;
use runtime::LeaseTtl;
use types::{EtcdError, LeaseId};

use crate::call::Call;
use crate::error::Result;
use crate::reply;
pub(crate) use renewals::keep_alive;

/// Grants a lease. The caller has identified the user, and a grant needs no further permission.
pub(crate) async fn grant(
    call: &mut Call,
    mut request: pb::LeaseGrantRequest,
) -> Result<pb::LeaseGrantResponse> {
    if let Some(check) = call.handle().key_memory_check(|| Some(apply::Addition::Lease)) {
        check.await?;
    }
    let _space = call.handle().check_space(apply::lease_cost()).await?;

    // The ID 0 asks the server to choose one. The ID is chosen before the proposal, so that all
    // members apply the same ID. The mask keeps the ID from being negative.
    while request.id == 0 {
        request.id = call.handle().next_id().0.cast_signed() & i64::MAX;
    }
    if let Some(subjects) = &mut call.subjects {
        subjects.lease = Some(LeaseId(request.id));
    }

    let done = call.propose(|entry| entry.lease_grant = Some(request)).await?;
    let Applied::LeaseGrant { id: LeaseId(id), ttl } = done.response else {
        return Err(reply::mismatch(&done.response));
    };
    Ok(pb::LeaseGrantResponse {
        header: Some(call.header_of(&done)),
        id,
        ttl,
        error: String::new(),
    })
}

pub(crate) async fn revoke(
    call: &mut Call,
    request: pb::LeaseRevokeRequest,
) -> Result<pb::LeaseRevokeResponse> {
    call.authorize(|may| may.write_lease(LeaseId(request.id))).await?;
    let done = call.propose(|entry| entry.lease_revoke = Some(request)).await?;
    Ok(pb::LeaseRevokeResponse { header: Some(call.header_of(&done)) })
}

pub(crate) async fn time_to_live(
    call: &mut Call,
    request: pb::LeaseTimeToLiveRequest,
) -> Result<pb::LeaseTimeToLiveResponse> {
    // As in etcd, an unknown lease is not an error. It has the TTL -1.
    let found = match call.handle().lease_time_to_live(LeaseId(request.id), request.keys).await {
        Err(EtcdError::LeaseNotFound) => LeaseTtl { ttl_seconds: -1, ..LeaseTtl::default() },
        found => found?,
    };

    // The leader may know keys that this member does not have yet, so authorize its list.
    call.authorize(|may| found.keys.iter().try_for_each(|key| may.read(key, &[]))).await?;

    Ok(pb::LeaseTimeToLiveResponse {
        header: Some(call.current_header()),
        id: request.id,
        ttl: found.ttl_seconds,
        granted_ttl: found.granted_ttl_seconds,
        keys: found.keys,
    })
}

pub(crate) async fn list(
    call: &mut Call,
    _: pb::LeaseLeasesRequest,
) -> Result<pb::LeaseLeasesResponse> {
    let (leases, revision) = call.handle().leases().await;
    call.authorize(|may| may.read_leases()).await?;
    let leases = leases.into_iter().map(|id| pb::LeaseStatus { id: id.0 }).collect();
    Ok(pb::LeaseLeasesResponse { header: Some(call.header(revision)), leases })
}
