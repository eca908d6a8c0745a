//! The methods `Leases` and `Locks`.

use std::collections::BTreeMap;

use apply::Machine;
use bytes::Bytes;
use mvcc::Latest;
use mvcc::kv::KvView;
use proto::etch as pb;
use runtime::Handle;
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

/// Lists one page of the leases whose keys the user may all read.
pub(crate) async fn leases(
    call: &mut Call,
    request: pb::LeasesRequest,
) -> Result<pb::LeasesResponse> {
    catch_up(call).await?;
    let rights = Rights::of(call, false).await?;

    // One lease more than a page is collected, to learn whether a next page exists.
    let mut found = Vec::new();
    let after = (request.after != 0).then_some(LeaseId(request.after));
    visit(call, after, |machine, id, lease| {
        let leases = machine.leases();
        let keys = || leases.keys(id);
        if keys().all(|key| rights.may_read(key)) {
            found.push(pb::LeaseEntry {
                id: id.0,
                granted_ttl: lease.ttl_seconds,
                ttl: 0,
                key_count: number(keys().count()),
                keys: keys().take(KEYS_PER_LEASE_MAX).cloned().collect(),
            });
        }
        found.len() <= LEASES_MAX
    })
    .await;
    let next = if found.len() > LEASES_MAX { found[LEASES_MAX - 1].id } else { 0 };

    // Only the leader knows the remaining TTLs. A lease may have expired since the scan.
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

    // One contender more than the limit is collected, to learn whether the list is cut.
    let mut found = Vec::new();
    visit(call, None, |machine, id, _| {
        let suffixes = key_suffixes(id);
        let leases = machine.leases();
        let contenders = leases.keys(id).filter_map(|key| {
            let name = suffixes.iter().find_map(|suffix| key.strip_suffix(suffix.as_bytes()))?;
            if !key.starts_with(&request.prefix) || !rights.may_read(key) {
                return None;
            }
            let latest = machine.store().latest(key)?;
            Some((key.slice_ref(name), latest.clone()))
        });
        found.extend(contenders.take(CONTENDERS_MAX + 1 - found.len()));
        found.len() <= CONTENDERS_MAX
    })
    .await;
    let is_cut = found.len() > CONTENDERS_MAX;
    found.truncate(CONTENDERS_MAX);

    let handle = call.handle().clone();
    let mut locks = call.api.browsing.pages.run(move || queues(&handle, found)).await?;

    // The user learns that a lock is blocked, but not by a key that the user may not read.
    for lock in &mut locks {
        if !rights.may_read(&lock.blocker) {
            lock.blocker = Bytes::new();
        }
    }

    rights.confirm(call, false).await?;
    Ok(pb::LocksResponse { locks, is_cut })
}

/// Returns the endings that the key of a contender with this lease may have.
fn key_suffixes(LeaseId(id): LeaseId) -> Vec<String> {
    let mut suffixes = vec![format!("/{id:x}")];

    // Rust formats a negative ID in two's complement. The Lock and Election services and Go's client
    // write a minus sign instead.
    if id < 0 {
        suffixes.push(format!("/-{:x}", id.unsigned_abs()));
    }
    suffixes
}

/// Groups contenders by the names of their locks. Blocks while it reads values from the database.
fn queues(handle: &Handle, contenders: Vec<(Bytes, Latest)>) -> Vec<pb::LockQueue> {
    let mut queues = BTreeMap::<Bytes, Vec<pb::Contender>>::new();
    for (name, latest) in contenders {
        let Some(pair) = handle.load_pair(&latest) else { continue };
        let KvView { create_revision, value, lease, .. } = KvView::parse(&pair).unwrap_or_default();
        let excerpt = Bytes::copy_from_slice(browse::excerpt(value, 0));
        queues.entry(name).or_default().push(pb::Contender {
            lease,
            create_revision: create_revision.0,
            excerpt,
        });
    }

    let queue = |(name, mut contenders): (Bytes, Vec<pb::Contender>)| {
        contenders.sort_by_key(|contender| contender.create_revision);
        let first = contenders[0].create_revision;
        let blocker = handle.with_machine_blocking(|machine| older_key(machine, &name, first));
        pb::LockQueue {
            name,
            contenders,
            is_blocked: blocker.is_some(),
            blocker: blocker.unwrap_or_default(),
        }
    };
    queues.into_iter().map(queue).collect()
}

/// Returns the oldest key under a lock's name, if it was created before `revision`. Clients wait for
/// every such key, whether or not it belongs to the lock.
fn older_key(machine: &Machine, name: &[u8], revision: i64) -> Option<Bytes> {
    // `0` follows `/` in ASCII, so this range has exactly the keys with the prefix `NAME/`.
    let from = [name, b"/"].concat();
    let until = [name, b"0"].concat();

    let mut oldest_key = None;
    let mut oldest_revision = revision;
    machine.store().scan_latest(&from, Some(&until), CONTENDERS_MAX, |latest| {
        let KvView { key, create_revision, .. } = latest.without_value();
        if create_revision.0 < oldest_revision {
            oldest_key = Some(key);
            oldest_revision = create_revision.0;
        }
    });
    oldest_key.map(Bytes::copy_from_slice)
}

/// Passes the leases after `after` to `wants_more` until it returns false, and lets others run
/// between the steps.
async fn visit(
    call: &Call,
    mut after: Option<LeaseId>,
    mut wants_more: impl FnMut(&Machine, LeaseId, &lease::Lease) -> bool,
) {
    loop {
        // A step returns the lease after which to continue, or `None` at the end.
        after = call
            .handle()
            .with_machine(|machine| {
                let mut seen = 0;
                for (id, lease) in machine.leases().after(after) {
                    seen += 1 + machine.leases().attached(id);
                    if !wants_more(machine, id, lease) {
                        break;
                    }
                    if seen >= STEP_KEYS {
                        return Some(id);
                    }
                }
                None
            })
            .await;
        if after.is_none() {
            return;
        }

        tokio::task::yield_now().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_key_with_a_negative_lease_is_found_in_both_spellings() {
        assert_eq!(key_suffixes(LeaseId(255)), ["/ff"]);
        assert_eq!(key_suffixes(LeaseId(-255)), ["/ffffffffffffff01", "/-ff"]);
    }
}
