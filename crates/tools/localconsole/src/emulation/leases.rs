//! The method `Leases`. etcd cannot page the lease IDs, nor the keys of one lease.

use bytes::Bytes;
use etch_client::Reason;
use etch_client::etcdserverpb::LeaseTimeToLiveRequest;
use futures_util::future::try_join_all;
use proto::etch as pb;

use super::scan::RESPONSE_MAX_BYTES;
use super::{CONCURRENCY, Store, number};
use crate::Result;

const LEASES_MAX: usize = 50;
const KEYS_PER_LEASE_MAX: usize = 5;

pub(super) async fn list(store: &Store, request: pb::LeasesRequest) -> Result<pb::LeasesResponse> {
    let client = store.client.with_response_limit(RESPONSE_MAX_BYTES);
    let all = client.lease_leases(Default::default()).await?.leases;
    let mut ids: Vec<i64> = all.iter().map(|lease| lease.id).collect();
    ids.retain(|id| request.after == 0 || *id > request.after);
    ids.sort_unstable();
    let next = if ids.len() > LEASES_MAX { ids[LEASES_MAX - 1] } else { 0 };
    ids.truncate(LEASES_MAX);
    let mut leases = Vec::new();
    for ids in ids.chunks(CONCURRENCY) {
        let entries = try_join_all(ids.iter().map(|id| entry(store, *id))).await?;
        leases.extend(entries.into_iter().flatten());
    }
    Ok(pb::LeasesResponse { leases, next })
}

/// Returns `None` if the lease has expired, or has a key that the user may not read.
async fn entry(store: &Store, id: i64) -> Result<Option<pb::LeaseEntry>> {
    let client = store.client.with_response_limit(RESPONSE_MAX_BYTES);
    let mut lease = match client.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: true }).await
    {
        Err(error) if error.is(Reason::PermissionDenied) => return Ok(None),
        lease => lease?,
    };
    let is_readable = |key: &Bytes| store.rights.readable.iter().any(|span| span.contains(key));
    if lease.granted_ttl == 0 || !lease.keys.iter().all(is_readable) {
        return Ok(None);
    }
    lease.keys.sort_unstable();
    let keys = lease.keys.iter().take(KEYS_PER_LEASE_MAX).map(|key| Bytes::copy_from_slice(key));
    Ok(Some(pb::LeaseEntry {
        id,
        granted_ttl: lease.granted_ttl,
        ttl: lease.ttl,
        key_count: number(lease.keys.len()),
        keys: keys.collect(),
    }))
}
