//! Keeps keys that expired during an outage in the rendered files, until their owners have had time
//! to register again.
//!
//! While the cluster is unreachable, healthy instances cannot renew their leases. A watch does not
//! notice a short outage, so a read each second measures the gaps in our own contact.
//!
//! Invariants: a key is kept only if it was removed when its lease could have expired, and for at
//!             most the grace period, counted while the cluster responds.
//! Source:     decision 0073.

mod leases;
mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use client::v3::etcdserverpb::{LeaseTimeToLiveRequest, RangeRequest};
use client::v3::mvccpb::KeyValue;
use futures_util::StreamExt as _;
use parking_lot::{Mutex, MutexGuard};
use registry::{DISABLED_PREFIX, STATUS_PREFIX};
use tokio::time::{Instant, sleep, timeout};

use crate::span::Subtree;
use crate::store::{Expiry, Found, Needs, Store};
use leases::Leases;
pub(crate) use leases::PROBE_INTERVAL;
use writes::{Identity, Write, Writes};

const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// The interval and batch size for requesting the remaining TTLs of leases.
const TTL_INTERVAL: Duration = Duration::from_millis(250);
const TTL_REQUESTS_MAX: usize = 8;
/// How many failing, and how many disabled, instances are read to find kept keys among them.
const STATUS_KEYS_MAX: i64 = 10_000;

/// What all files share.
pub(crate) struct Grace {
    began: Instant,
    leases: Mutex<Leases>,
    /// Locked after `leases`.
    writes: Mutex<Writes>,
}

/// The expiring keys of one file, as of its last read.
#[derive(Default)]
pub(crate) struct Expiring {
    keys: BTreeMap<Bytes, Known>,
    held_for: Option<Duration>,
}

struct Known {
    identity: Arc<Identity>,
    value: Bytes,
    lease: Arc<Expiry>,
    /// The last v3 revision at which the key is known to have had this lease.
    revision: i64,
    hold: Option<Hold>,
}

/// The times of a key that the store no longer has.
#[derive(Clone, Copy)]
struct Hold {
    missing_since: Duration,
    /// The contact time at which it is dropped.
    until: Duration,
}

impl Expiring {
    /// The time until the kept keys must be looked at again.
    pub(crate) fn held_for(&self) -> Option<Duration> {
        self.held_for
    }

    /// Drops the kept keys of instances that are failing or disabled: they will not return soon.
    /// If their status cannot be read, they stay until the grace period ends.
    pub(crate) async fn drop_out_of_service(&mut self, client: &client::v3::Client) {
        if self.held_for.is_none() {
            return;
        }
        for prefix in [STATUS_PREFIX, DISABLED_PREFIX] {
            let (key, end) = Subtree::tree(prefix).range_below();
            let request = RangeRequest {
                key: key.into(),
                range_end: end.into(),
                keys_only: true,
                limit: STATUS_KEYS_MAX,
                ..RangeRequest::default()
            };
            for status in client.range(request).await.map(|it| it.kvs).unwrap_or_default() {
                let key = status.key.get(prefix.len()..).unwrap_or_default();
                if self.keys.get(key).is_some_and(|known| known.hold.is_some()) {
                    self.keys.remove(key);
                }
            }
        }
    }
}

impl Grace {
    /// Starts two tasks. They send nothing while no file has an expiring key.
    pub(crate) fn start(store: &Store, period: Duration) -> Arc<Self> {
        let leases = Mutex::new(Leases::new(period));
        let grace = Arc::new(Self { began: Instant::now(), leases, writes: Mutex::default() });
        let client = store.v3.with_time_limit(Some(PROBE_TIMEOUT));
        tokio::spawn(probe(Arc::downgrade(&grace), client.clone(), store.v2.keys.clone()));
        tokio::spawn(request_ttls(Arc::downgrade(&grace), client));
        grace
    }

    /// Adds the keys that must be kept to a read that has just succeeded, and updates `expiring`.
    /// Returns how many keys are kept for the first time.
    pub(crate) fn restore(
        &self,
        expiring: &mut Expiring,
        needs: &Needs,
        found: &mut Found,
    ) -> usize {
        let mut leases = self.leases();
        let mut writes = self.writes();
        let now = self.began.elapsed();
        // A template without keys is rendered without a request.
        if !needs.keys.is_empty() || !needs.services.is_empty() {
            leases.contact(now);
        }
        let present = found.expiries.iter().map(|(key, expiry)| {
            let value = found.values[key].clone();
            let identity = writes.track(Identity::of(key, &value, Some(*expiry)));
            let lease = leases.track(*expiry, key);
            (key.clone(), Known { identity, value, lease, revision: found.revision, hold: None })
        });
        let mut missing = std::mem::replace(&mut expiring.keys, present.collect());
        missing.retain(|key, _| !found.values.contains_key(key));
        expiring.held_for = None;
        let mut returned = None::<BTreeSet<_>>;
        let mut count = 0;
        for (key, mut known) in missing {
            let was_held = known.hold.is_some();
            if found.revision < known.revision {
                // A restore lowered the revision, so the old one would hide new writes.
                known.revision = 0;
            }
            // The key returned and left again since the last read, so its new lease decides.
            if let Some(write) = writes.last(&known.identity)
                && known.revision < write.revision
                && write.revision <= found.revision
            {
                let Some(lease) = write.lease.clone() else { continue };
                leases.replaced(*known.lease, *lease);
                known = Known { lease, revision: write.revision, hold: None, ..known };
            }
            let missing_since = known.hold.map_or(now, |hold| hold.missing_since);
            let Some(until) = leases.hold_until(*known.lease, missing_since) else { continue };
            // Further outages do not extend the time.
            let until = known.hold.map_or(until, |hold| hold.until);
            if until <= leases.contact_time() {
                continue;
            }
            let returned = returned.get_or_insert_with(|| {
                expiring.keys.values().map(|it| Arc::clone(&it.identity)).collect()
            });
            if returned.contains(&known.identity) {
                continue;
            }
            known.hold = Some(Hold { missing_since, until });
            count += usize::from(!was_held);
            // The key was removed on purpose if its lease turns out to be alive.
            let left = if leases.may_be_alive(*known.lease) {
                TTL_INTERVAL
            } else {
                PROBE_INTERVAL.min(until - leases.contact_time())
            };
            expiring.held_for = Some(expiring.held_for.map_or(left, |other| other.min(left)));
            found.restore(&key, &known.value);
            expiring.keys.insert(key, known);
        }
        count
    }

    /// Notes a put that a v3 watch has reported.
    pub(crate) fn written(&self, pair: &KeyValue) {
        let expiry = Expiry::of_lease(pair.lease);
        let mut leases = self.leases();
        self.writes().record(&Identity::of(&pair.key, &pair.value, expiry), || Write {
            revision: pair.mod_revision,
            lease: expiry.map(|expiry| leases.track(expiry, &pair.key)),
        });
    }

    /// Forgets the puts, because a restore may have discarded them.
    pub(crate) fn forget_writes(&self) {
        self.writes().clear();
    }

    /// Whether this process started during an outage, and instances may not have returned yet.
    pub(crate) fn may_lack_unseen_keys(&self) -> bool {
        self.leases().may_lack_unseen_keys()
    }

    fn leases(&self) -> MutexGuard<'_, Leases> {
        self.leases.lock()
    }

    fn writes(&self) -> MutexGuard<'_, Writes> {
        self.writes.lock()
    }
}

/// Reads one of the expiring keys at each interval, because the user may read no other.
async fn probe(grace: Weak<Grace>, v3: client::v3::Client, v2: client::Keys) {
    while let Some(grace) = grace.upgrade() {
        sleep(PROBE_INTERVAL).await;
        grace.writes().prune();
        let Some((expiry, key)) = grace.leases().any() else { continue };
        let has_responded = match expiry {
            Expiry::Lease(_) => v3
                .range(RangeRequest { key, count_only: true, ..RangeRequest::default() })
                .await
                .is_ok(),
            Expiry::Ttl(_) => {
                let read = v2.get(&key, client::Get { quorum: true, ..client::Get::default() });
                matches!(timeout(PROBE_TIMEOUT, read).await, Ok(Ok(_) | Err(client::Error::Key(_))))
            }
        };
        if has_responded {
            grace.leases().contact(grace.began.elapsed());
        }
    }
}

async fn request_ttls(grace: Weak<Grace>, client: client::v3::Client) {
    while let Some(grace) = grace.upgrade() {
        sleep(TTL_INTERVAL).await;
        let due = grace.leases().due(grace.began.elapsed());
        let (client, began) = (&client, grace.began);
        let requests = futures_util::stream::iter(due).map(|id| async move {
            (
                id,
                began.elapsed(),
                client.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false }).await,
            )
        });
        let mut responses = requests.buffer_unordered(TTL_REQUESTS_MAX);
        while let Some((id, asked, Ok(response))) = responses.next().await {
            let seconds =
                |count: i64| Duration::from_secs(count.clamp(0, u32::MAX.into()).unsigned_abs());
            match seconds(response.granted_ttl) {
                Duration::ZERO => grace.leases().gone(id, began.elapsed()),
                granted => grace.leases().alive(id, granted, asked + seconds(response.ttl)),
            }
        }
    }
}

#[cfg(test)]
mod tests;
