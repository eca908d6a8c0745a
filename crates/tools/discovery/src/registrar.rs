//! Keeps entries in the stores for as long as their owners want them.
//!
//! Reading order: `wanted` (what the caller has asked for), `plan` (what is left to do in one store),
//! `keeper` (what both stores have in common), then `v3` and `v2`.

mod keeper;
mod plan;
mod v2;
mod v3;
mod wanted;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use etch_client::Client;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::entry::{Entry, Store};
use keeper::{Keeper, Progress, Report};
pub use wanted::LimitError;
use wanted::Wanted;

/// How long entries outlive their registrar, and how often it renews them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// The TTL of the lease and of v2 entries, at least 1.
    pub ttl_seconds: u32,
    /// The time between renewals: more than zero, and less than the TTL.
    pub renewal: Duration,
}

impl Timing {
    /// Renews after each third of the TTL, so that one renewal may fail.
    #[must_use]
    pub fn of_ttl(ttl_seconds: u32) -> Self {
        Self { ttl_seconds, renewal: Duration::from_secs(ttl_seconds.into()) / 3 }
    }

    fn ttl(self) -> Duration {
        Duration::from_secs(self.ttl_seconds.into())
    }
}

/// The cluster rejects an entry: for example, the user has no permission or the database is full.
/// The registrar keeps retrying.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct RefusedError(String);

/// Registers entries, in the background. All v3 entries share one lease.
///
/// A new or changed entry overwrites its key. Each renewal then checks the key, and rewrites it if
/// it was deleted or overwritten. The exception is a key that another client now holds under a
/// lease or TTL: the registrar neither writes nor deletes it until it is free.
///
/// If the registrar is dropped without [`Registrar::close`], its entries expire after their TTL.
pub struct Registrar {
    client: Client,
    timing: Timing,
    wanted: watch::Sender<Wanted>,
    holdings: Arc<v3::Holdings>,
    v3: Task,
    v2: Task,
}

/// The task that maintains one store.
struct Task {
    handle: JoinHandle<()>,
    progress: watch::Receiver<Progress>,
}

impl Drop for Task {
    fn drop(&mut self) {
        self.handle.abort();
    }
}

impl Registrar {
    /// Starts without entries, on the current tokio runtime. The cluster need not be reachable.
    ///
    /// `report` gets one line for the user when a problem begins, and one when it is over.
    #[must_use]
    pub fn start(
        client: &Client,
        timing: Timing,
        report: impl Fn(&str, Option<crate::Symptom>) + Send + Sync + 'static,
    ) -> Self {
        // The keepers report outages themselves.
        let client = client.with_outage_report(|_| {});
        let report: Report = Arc::new(report);
        let wanted = watch::Sender::new(Wanted::default());
        let holdings = Arc::<v3::Holdings>::default();

        let (keeper, progress) = Keeper::new(Store::V3, timing, &wanted, &report);
        let handle = tokio::spawn(v3::keep(keeper, client.clone(), Arc::clone(&holdings)));
        let v3 = Task { handle, progress };

        let (keeper, progress) = Keeper::new(Store::V2, timing, &wanted, &report);
        let v2 = Task { handle: tokio::spawn(v2::keep(keeper, client.clone())), progress };
        Self { client, timing, wanted, holdings, v3, v2 }
    }

    /// Replaces the entries of an owner. If several owners have one key, the last to set it decides
    /// the value, and the key stays until none of them wants it.
    ///
    /// # Errors
    /// An entry is too large, or there would be too many. Nothing has changed then.
    pub fn set(&self, owner: &str, entries: Vec<Entry>) -> Result<(), LimitError> {
        let mut outcome = Ok(false);
        self.wanted.send_if_modified(|wanted| {
            outcome = wanted.set(owner, entries);
            outcome == Ok(true)
        });
        outcome.map(drop)
    }

    /// Removes an owner's entries.
    pub fn remove(&self, owner: &str) {
        self.wanted.send_if_modified(|wanted| wanted.remove(owner));
    }

    /// Lets an owner's entries expire one TTL from now. They are not written again.
    pub fn abandon(&self, owner: &str) {
        let now = Instant::now();
        self.wanted.send_if_modified(|wanted| wanted.abandon(owner, now, self.timing.ttl()));
    }

    /// Whether the cluster has granted a lease, which precedes any write to v3.
    #[must_use]
    pub fn has_lease(&self) -> bool {
        self.holdings.lease.load(Ordering::Relaxed) != 0
    }

    /// The store's revision when the first lease was granted.
    #[must_use]
    pub fn first_revision(&self) -> Option<i64> {
        self.holdings.first_revision.get().copied()
    }

    /// Compares all entries with the stores, and writes those that differ.
    pub fn resync(&self) {
        self.wanted.send_modify(Wanted::resync);
    }

    /// Waits until the stores reflect all earlier calls, however long an outage lasts.
    ///
    /// # Errors
    /// The cluster refuses an entry.
    pub async fn settled(&self) -> Result<(), RefusedError> {
        self.settled_in(&self.v3).await?;
        self.settled_in(&self.v2).await
    }

    /// Removes all entries but keeps the lease, so that templates can tell the removal from an
    /// expiry. Returns `false` if it does not finish within `limit`.
    pub async fn withdraw(&self, limit: Duration) -> bool {
        self.wanted.send_modify(Wanted::clear);
        tokio::time::timeout(limit, self.settled()).await == Ok(Ok(()))
    }

    /// Removes all entries, including abandoned ones, and revokes the lease. Returns `false` if
    /// that has not been done within `limit`; what is left expires after its TTL.
    pub async fn close(&self, limit: Duration) -> bool {
        self.v3.handle.abort();
        self.wanted.send_modify(Wanted::clear);
        let revoked = v3::revoke(&self.client, self.holdings.lease.load(Ordering::Relaxed));
        let both = async { tokio::join!(revoked, self.settled_in(&self.v2)) };
        matches!(tokio::time::timeout(limit, both).await, Ok((true, Ok(()))))
    }

    /// Like [`Registrar::close`], but keys that were taken from another registrar go back to it
    /// without a gap. Returns `false`, and changes nothing, if no such registrar's lease is alive.
    pub async fn hand_back(&self, limit: Duration) -> bool {
        let deadline = Instant::now() + limit;
        if tokio::time::timeout_at(deadline, self.holdings.hand_back(&self.client)).await
            != Ok(true)
        {
            return false;
        }
        // The other registrar takes the v2 keys over before they expire.
        self.v2.handle.abort();
        self.v3.handle.abort();
        let revoked = v3::revoke(&self.client, self.holdings.lease.load(Ordering::Relaxed));
        let _ = tokio::time::timeout_at(deadline, revoked).await;
        true
    }

    async fn settled_in(&self, task: &Task) -> Result<(), RefusedError> {
        let version = self.wanted.borrow().version();
        let mut progress = task.progress.clone();
        match progress.wait_for(|progress| progress.version >= version).await {
            Ok(progress) => progress.refusal.clone().map_or(Ok(()), |text| Err(RefusedError(text))),
            Err(_) => Err(RefusedError("the registrar has stopped".to_owned())),
        }
    }
}
