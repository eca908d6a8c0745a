//! The methods `Leases` and `Locks`.

use std::collections::BTreeMap;

use apply::Machine;
use bytes::Bytes;
use mvcc::kv::KvView;
use proto::etch as pb;
use types::{EtcdError, LeaseId};

use super::rights::Rights;
use super::{catch_up, number};
use crate::call::Call;
use crate::error::Result;

const LEASES_MAX: usize = 50;
const KEYS_PER_LEASE_MAX: usize = 5;
const CONTENDERS_MAX: usize = 5000;
/// Number of leases and keys after which a scan releases the lock on the store, between two leases.
const STEP_KEYS: usize = 1024;

pub(crate) async fn leases(
    call: &mut Call,
    request: pb::LeasesRequest,
) -> Result<pb::LeasesResponse> {
    catch_up(call).await?;
    let rights = Rights::of(call, false).await?;
    let mut found = Vec::new();
    let after = (request.after != 0).then_some(LeaseId(request.after));
    visit(call, after, |_, id, lease| {
        if lease.keys().all(|key| rights.may_read(key)) {
            found.push(pb::LeaseEntry {
                id: id.0,
                granted_ttl: lease.ttl_seconds,
                ttl: 0,
                key_count: number(lease.keys().len()),
                keys: lease.keys().take(KEYS_PER_LEASE_MAX).cloned().collect(),
            });
        }
        found.len() <= LEASES_MAX
    })
    .await;
    let next = if found.len() > LEASES_MAX { found[LEASES_MAX - 1].id } else { 0 };
    let mut leases = Vec::new();
    for entry in found.into_iter().take(LEASES_MAX) {
        match call.handle().lease_time_to_live(LeaseId(entry.id), false).await {
            Err(EtcdError::LeaseNotFound) => {}
            left => leases.push(pb::LeaseEntry { ttl: left?.ttl_seconds, ..entry }),
        }
    }
    rights.confirm(call, false).await?;
    Ok(pb::LeasesResponse { leases, next })
}

/// Finds the keys that all client libraries make for locks and elections: `NAME/LEASE`, with the ID
/// of the key's own lease in hex.
pub(crate) async fn locks(call: &mut Call, request: pb::LocksRequest) -> Result<pb::LocksResponse> {
    catch_up(call).await?;
    let rights = Rights::of(call, false).await?;
    let (mut queues, mut found) = (BTreeMap::<Bytes, Vec<pb::Contender>>::new(), 0);
    visit(call, None, |machine, id, lease| {
        let suffix = format!("/{:x}", id.0);
        for key in lease.keys().filter(|key| key.ends_with(suffix.as_bytes())) {
            let name = key.slice(..key.len() - suffix.len());
            let pair = machine.store().latest(key).map(mvcc::Latest::view);
            let is_wanted = name.starts_with(&request.prefix) && rights.may_read(key);
            let Some(KvView { create_revision, value, .. }) = pair.filter(|_| is_wanted) else {
                continue;
            };
            found += 1;
            if found > CONTENDERS_MAX {
                return false;
            }
            let excerpt = Bytes::copy_from_slice(browse::excerpt(value, 0));
            let contender = pb::Contender { lease: id.0, create_revision, excerpt };
            queues.entry(name).or_default().push(contender);
        }
        true
    })
    .await;
    rights.confirm(call, false).await?;
    let queue = |(name, mut contenders): (Bytes, Vec<pb::Contender>)| {
        contenders.sort_by_key(|contender| contender.create_revision);
        pb::LockQueue { name, contenders }
    };
    let locks = queues.into_iter().map(queue).collect();
    Ok(pb::LocksResponse { locks, is_cut: found > CONTENDERS_MAX })
}

/// Passes the leases behind `after` to `wants_more` until that says no, and lets others run between
/// the steps.
async fn visit(
    call: &Call,
    mut after: Option<LeaseId>,
    mut wants_more: impl FnMut(&Machine, LeaseId, &lease::Lease) -> bool,
) {
    loop {
        after = call.handle().with_machine(|machine| {
            let mut seen = 0;
            for (id, lease) in machine.leases().after(after) {
                seen += 1 + lease.keys().len();
                if !wants_more(machine, id, lease) {
                    break;
                } else if seen >= STEP_KEYS {
                    return Some(id);
                }
            }
            None
        });
        if after.is_none() {
            return;
        }
        tokio::task::yield_now().await;
    }
}
