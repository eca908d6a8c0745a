//! Keeps keys that expired during an outage in the rendered files, until their owners have had time
//! to register again.
//!
//! While the cluster is unreachable, healthy instances cannot renew their leases. A watch does not
//! notice a short outage, so a read each second measures the gaps in our own contact.
//!
//! Owns:       the clock and the requests. All decisions are in [`machine`].
//! Source:     decision 0073.

mod leases;
mod machine;
mod writes;

use std::sync::{Arc, Weak};
use std::time::Duration;

use etch_client::etcdserverpb::{LeaseTimeToLiveRequest, RangeRequest};
use futures_util::StreamExt as _;
use futures_util::future::join;
use parking_lot::Mutex;
use registry::{DISABLED_PREFIX, STATUS_PREFIX};
use tokio::time::{Instant, sleep, timeout};

use crate::span::Subtree;
use crate::store::{Expiry, Found, Needs, Store};
pub(crate) use machine::{Expiring, Input, PROBE_INTERVAL};
use machine::{Machine, TTL_INTERVAL};

const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// How many requests for the remaining TTLs of leases run at once.
const TTL_REQUESTS_MAX: usize = 8;
/// How many failing, and how many disabled, instances are read to find kept keys among them.
const STATUS_KEYS_MAX: i64 = 10_000;

/// The machine that all files share, with its clock.
pub(crate) struct Grace {
    began: Instant,
    machine: Mutex<Machine>,
}

impl Grace {
    /// Starts a task, which sends nothing while no file has an expiring key.
    pub(crate) fn start(store: &Store, period: Duration) -> Arc<Self> {
        let grace = Arc::new(Self { began: Instant::now(), machine: Machine::new(period).into() });
        let client = store.v3.client.with_time_limit(Some(PROBE_TIMEOUT));
        let probes = probe(Arc::downgrade(&grace), client.clone(), store.v2.keys.clone());
        // Concurrent, because a probe that waits for many TTLs would look like an outage.
        tokio::spawn(join(probes, request_ttls(Arc::downgrade(&grace), client)));
        grace
    }

    pub(crate) fn handle(&self, input: Input<'_>) {
        self.machine.lock().handle(self.began.elapsed(), input);
    }

    /// Passes a read that has just succeeded to [`Machine::read`].
    pub(crate) fn restore(&self, file: &mut Expiring, needs: &Needs, found: &mut Found) -> usize {
        let mut machine = self.machine.lock();
        let now = self.began.elapsed();
        // A template without keys is rendered without a request.
        if needs.all().next().is_some() {
            machine.handle(now, Input::Contact);
        }
        machine.read(now, file, found)
    }

    /// Whether this process started during an outage, and instances may not have returned yet.
    pub(crate) fn may_lack_unseen_keys(&self) -> bool {
        self.machine.lock().may_lack_unseen_keys()
    }
}

/// Drops the kept keys of instances that are failing or disabled: they will not return soon.
/// If their status cannot be read, they stay until the grace period ends.
pub(crate) async fn drop_out_of_service(file: &mut Expiring, client: &etch_client::Client) {
    if file.held_for().is_none() {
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
            file.release(status.key.get(prefix.len()..).unwrap_or_default());
        }
    }
}

async fn probe(grace: Weak<Grace>, v3: etch_client::Client, v2: etch_client::v2::Keys) {
    while let Some(grace) = grace.upgrade() {
        sleep(PROBE_INTERVAL).await;
        let next = grace.machine.lock().next_probe();
        let Some((expiry, key)) = next else {
            grace.handle(Input::Idle);
            continue;
        };
        let has_responded = match expiry {
            Expiry::Lease(_) => v3
                .range(RangeRequest { key, count_only: true, ..RangeRequest::default() })
                .await
                .is_ok(),
            Expiry::Ttl(_) => {
                let read = v2.get(
                    &key,
                    etch_client::v2::Get { quorum: true, ..etch_client::v2::Get::default() },
                );
                matches!(
                    timeout(PROBE_TIMEOUT, read).await,
                    Ok(Ok(_) | Err(etch_client::v2::Error::Key(_)))
                )
            }
        };
        if has_responded {
            grace.handle(Input::Contact);
        }
    }
}

async fn request_ttls(grace: Weak<Grace>, client: etch_client::Client) {
    while let Some(grace) = grace.upgrade() {
        sleep(TTL_INTERVAL).await;
        let due = grace.machine.lock().due_leases(grace.began.elapsed());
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
            grace.handle(match seconds(response.granted_ttl) {
                Duration::ZERO => Input::LeaseGone { id },
                granted => {
                    Input::LeaseAlive { id, granted, valid_until: asked + seconds(response.ttl) }
                }
            });
        }
    }
}

#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;
