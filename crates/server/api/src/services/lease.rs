//! The Lease service.

use apply::Response as Applied;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use proto::etcdserverpb as pb;
use runtime::LeaseTtl;
use runtime::access::RenewalChecks;
use types::{EtcdError, LeaseId};

use crate::call::Call;
use crate::error::Result;
use crate::messages::Stream;
use crate::reply;

pub(crate) async fn grant(
    call: &mut Call,
    mut request: pb::LeaseGrantRequest,
) -> Result<pb::LeaseGrantResponse> {
    call.handle().check_space(apply::lease_cost()).await?;
    while request.id == 0 {
        request.id = call.handle().next_id().0.cast_signed() & i64::MAX;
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

/// Answers a stream of renewals. The next request is read only when the transport asks for the next
/// response, so flow control holds back a client that does not read.
pub(crate) fn keep_alive(
    call: Call,
    requests: Stream<pb::LeaseKeepAliveRequest>,
) -> Stream<pb::LeaseKeepAliveResponse> {
    let state = (RenewalChecks::new(call.parties()), call, requests);
    let responses = stream::try_unfold(state, |(mut checks, call, mut requests)| async {
        let Some(request) = requests.try_next().await? else { return Ok(None) };
        checks.authorize(call.parties(), LeaseId(request.id)).await?;
        Ok(Some((renew(&call, LeaseId(request.id)).await?, (checks, call, requests))))
    });
    responses.boxed()
}

async fn renew(call: &Call, id: LeaseId) -> Result<pb::LeaseKeepAliveResponse> {
    // The response header is read before the lease is renewed. In the other order, the lease could
    // be revoked between the two steps, and the client would see it renewed at a revision at which
    // it no longer exists.
    let header = Some(call.current_header());
    let ttl = match call.handle().lease_renew(id).await {
        Err(EtcdError::LeaseNotFound) => 0,
        renewed => renewed?,
    };
    Ok(pb::LeaseKeepAliveResponse { header, id: id.0, ttl })
}

pub(crate) async fn time_to_live(
    call: &mut Call,
    request: pb::LeaseTimeToLiveRequest,
) -> Result<pb::LeaseTimeToLiveResponse> {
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
