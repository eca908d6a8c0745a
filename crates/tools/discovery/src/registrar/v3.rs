//! Keeps the v3 entries under one lease.
//!
//! Keys are read before they are written, and written only if they have not changed since. So an
//! entry that is already right wakes no watcher, and a request can be repeated after any failure.
//! Nothing is watched: one request for the keys of the lease shows which entries are missing.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use etch_client::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use etch_client::etcdserverpb::request_op::Request;
use etch_client::etcdserverpb::{
    Compare, DeleteRangeRequest, LeaseGrantRequest, LeaseGrantResponse, LeaseRevokeRequest,
    LeaseTimeToLiveRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use etch_client::mvccpb::KeyValue;
use etch_client::response_op::Response;
use etch_client::{Client, Error, Reason};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;
use tonic::Code;

use super::keeper::{Failure, Keeper, Trouble};
use super::plan::{Action, Holder, Plan};
use crate::outage::{cause, describe, is_outage};

/// Maximum number of keys in a transaction: the default of `--max-txn-ops`. A batch that is refused
/// is halved.
const BATCH_MAX_KEYS: usize = 128;
/// Interval between comparisons of all values. Listing the lease's keys does not detect a value
/// that changed under the same lease.
const RESYNC_PERIOD: Duration = Duration::from_secs(60);
/// Timeout for one attempt to revoke the lease, and the backoff before the next.
const REVOKE_TIME: Duration = Duration::from_secs(2);
const REVOKE_BACKOFF: Duration = Duration::from_millis(100);

/// State that outlives the task when it is aborted.
#[derive(Default)]
pub(super) struct Holdings {
    /// The ID of the lease; 0 while there is none.
    pub(super) lease: AtomicI64,
    pub(super) first_revision: OnceLock<i64>,
    /// The previous state of each wanted key that was taken over from another lease.
    displaced: Mutex<BTreeMap<String, KeyValue>>,
}

impl Holdings {
    fn displaced(&self) -> MutexGuard<'_, BTreeMap<String, KeyValue>> {
        self.displaced.lock()
    }

    /// Restores the former value and lease of each displaced key that we still hold. Returns
    /// whether any of those leases was alive.
    pub(super) async fn hand_back(&self, client: &Client) -> bool {
        let displaced = std::mem::take(&mut *self.displaced());
        let mut is_any_alive = false;
        for KeyValue { key, value, lease, .. } in displaced.into_values() {
            let is_ours = Compare {
                key: key.clone(),
                target: CompareTarget::Lease.into(),
                target_union: Some(TargetUnion::Lease(self.lease.load(Ordering::Relaxed))),
                ..Compare::default()
            };
            let put =
                Request::RequestPut(PutRequest { key, value, lease, ..PutRequest::default() });
            let success = vec![RequestOp { request: Some(put) }];
            let request = TxnRequest { compare: vec![is_ours], success, failure: Vec::new() };
            is_any_alive |= client.txn(request).await.is_ok_and(|response| response.succeeded);
        }
        is_any_alive
    }
}

/// Runs until it is aborted.
pub(super) async fn keep(mut keeper: Keeper, client: Client, holdings: Arc<Holdings>) {
    loop {
        let LeaseGrantResponse { id, header, .. } = grant(&mut keeper, &client).await;
        holdings.first_revision.get_or_init(|| header.unwrap_or_default().revision);
        holdings.lease.store(id, Ordering::Relaxed);
        keeper.plan.claim_all();
        let period = keeper.timing.renewal;
        let mut lease =
            Lease { keeper: &mut keeper, client: &client, holdings: &holdings, id, revision: 0 };
        tokio::select! {
            () = renew(&client, id, period) => {}
            () = lease.keep_entries() => {}
        }
        holdings.lease.store(0, Ordering::Relaxed);
        keeper.trouble("the lease has expired, and the entries with it", None);
    }
}

/// Revokes a lease, retrying through outages. Returns `false` if the cluster refuses.
pub(super) async fn revoke(client: &Client, id: i64) -> bool {
    if id == 0 {
        return true;
    }
    let client = client.with_time_limit(Some(REVOKE_TIME));
    loop {
        match client.lease_revoke(LeaseRevokeRequest { id }).await {
            Ok(_) => return true,
            Err(error) if error.is(Reason::LeaseNotFound) => return true,
            Err(error) if is_outage(&error) => tokio::time::sleep(REVOKE_BACKOFF).await,
            Err(_) => return false,
        }
    }
}

/// Creates a lease as soon as an entry needs one.
async fn grant(keeper: &mut Keeper, client: &Client) -> LeaseGrantResponse {
    loop {
        keeper.follow();
        if keeper.plan.wanted().is_empty() {
            keeper.plan = Plan::default();
            keeper.rest(Instant::now() + RESYNC_PERIOD).await;
            continue;
        }
        let request = LeaseGrantRequest { ttl: keeper.timing.ttl_seconds.into(), id: 0 };
        match client.with_time_limit(Some(keeper.response_timeout())).lease_grant(request).await {
            Ok(granted) => return granted,
            Err(error) => keeper.failed(failure(&error)).await,
        }
    }
}

/// Renews the lease until the cluster reports it gone. The local clock cannot detect expiry,
/// because a cluster extends its leases after an outage.
async fn renew(client: &Client, id: i64, period: Duration) {
    let mut keep_alive = client.keep_alive(id);
    loop {
        tokio::time::sleep(period).await;
        // An error is not reported here: the entry writes hit the same one and report it.
        if keep_alive.renew().await.is_ok_and(|renewed| renewed.ttl <= 0) {
            return;
        }
    }
}

struct Lease<'a> {
    keeper: &'a mut Keeper,
    client: &'a Client,
    holdings: &'a Holdings,
    id: i64,
    /// The revision of the last response.
    revision: i64,
}

impl Lease<'_> {
    /// Returns when the lease is gone.
    async fn keep_entries(&mut self) {
        let period = self.keeper.timing.renewal;
        let (mut audit_at, mut resync_at) = (Instant::now() + period, Instant::now());
        let mut size = BATCH_MAX_KEYS;
        loop {
            self.keeper.follow();
            let batch = self.keeper.plan.batch(size);
            let outcome = if !batch.is_empty() {
                self.carry_out(&batch).await
            } else if Instant::now() >= audit_at {
                if Instant::now() >= resync_at {
                    resync_at = Instant::now() + RESYNC_PERIOD;
                    self.keeper.plan.doubt_all();
                }
                self.audit().await.map(|()| audit_at = Instant::now() + period)
            } else {
                size = BATCH_MAX_KEYS;
                self.keeper.rest(audit_at).await;
                continue;
            };
            match outcome.map_err(|error| (error.is(Reason::LeaseNotFound), failure(&error))) {
                Ok(()) => self.keeper.responded(),
                Err((true, _)) => return,
                Err((_, Failure::KeyRefused(reason))) => match batch.as_slice() {
                    // The lease has a key that the user may no longer read.
                    [] => {
                        self.keeper.plan.doubt_all();
                        audit_at = Instant::now() + period;
                    }
                    [key] => self.keeper.refused(key, &reason),
                    _ => size = batch.len() / 2,
                },
                Err((_, failure)) => {
                    // The cluster may come back from a backup.
                    resync_at = Instant::now();
                    self.keeper.failed(failure).await;
                }
            }
        }
    }

    fn client(&self) -> Client {
        self.client.with_time_limit(Some(self.keeper.response_timeout()))
    }

    /// Finds out which keys the lease has.
    async fn audit(&mut self) -> Result<(), Error> {
        let request = LeaseTimeToLiveRequest { id: self.id, keys: true };
        let lease = self.client().lease_time_to_live(request).await?;
        if lease.ttl < 0 && lease.granted_ttl == 0 {
            return Err(tonic::Status::not_found("etcdserver: requested lease not found").into());
        }
        let revision = lease.header.map_or(0, |header| header.revision);
        // The cluster has been restored, or this member lags behind the previous one.
        if revision < std::mem::replace(&mut self.revision, revision) {
            self.keeper.plan.doubt_all();
        }
        let keys = lease.keys.iter().filter_map(|key| String::from_utf8(key.to_vec()).ok());
        self.keeper.plan.compare(&keys.collect());
        Ok(())
    }

    /// Applies the plan to these keys. If any key changes concurrently, all remain pending.
    async fn carry_out(&mut self, keys: &[String]) -> Result<(), Error> {
        let (mut request, mut is_yielded) = (TxnRequest::default(), Vec::new());
        for (key, found) in keys.iter().zip(self.read(keys).await?) {
            let holder = match found.lease {
                0 => Holder::Nobody,
                lease if lease == self.id => Holder::Us,
                _ => Holder::Other,
            };
            let action = self.keeper.plan.action(key, holder, &found.value);
            is_yielded.push(action == Action::Yield);
            let want = self.keeper.plan.wanted().get(key);
            if want.is_none() {
                self.holdings.displaced().remove(key);
            } else if holder == Holder::Other && matches!(action, Action::Put(_)) {
                self.holdings.displaced().insert(key.clone(), found.clone());
            }
            let lease = if want.is_some_and(|want| want.is_permanent) { 0 } else { self.id };
            if let Some(write) = write(key, action, lease) {
                request.compare.push(is_unchanged(key, found.mod_revision));
                request.success.push(RequestOp { request: Some(write) });
            }
        }
        if !request.success.is_empty() {
            let written = self.client().txn(request).await?;
            self.revision = written.header.map_or(0, |header| header.revision);
            if !written.succeeded {
                return Ok(());
            }
        }
        for (key, is_yielded) in keys.iter().zip(is_yielded) {
            if is_yielded { self.keeper.yielded(key) } else { self.keeper.done(key) }
        }
        Ok(())
    }

    /// Returns one pair for each key; an empty one if the key does not exist.
    async fn read(&self, keys: &[String]) -> Result<Vec<KeyValue>, Error> {
        let reads = keys.iter().map(|key| {
            let range = RangeRequest { key: key.clone().into(), ..RangeRequest::default() };
            RequestOp { request: Some(Request::RequestRange(range)) }
        });
        let request = TxnRequest { success: reads.collect(), ..TxnRequest::default() };
        let responses = self.client().txn(request).await?.responses.into_iter();
        let pairs = responses.map(|response| match response.response {
            Some(Response::Range(mut range)) => range.kvs.pop().unwrap_or_default(),
            _ => KeyValue::default(),
        });
        Ok(pairs.chain(std::iter::repeat(KeyValue::default())).take(keys.len()).collect())
    }
}

fn write(key: &str, action: Action<'_>, lease: i64) -> Option<Request> {
    let key = key.to_owned().into();
    match action {
        Action::Nothing | Action::Yield => None,
        Action::Put(value) => {
            let value = value.to_owned().into();
            Some(Request::RequestPut(PutRequest { key, value, lease, ..PutRequest::default() }))
        }
        Action::Delete => {
            let request = DeleteRangeRequest { key, ..DeleteRangeRequest::default() };
            Some(Request::RequestDeleteRange(request))
        }
    }
}

fn is_unchanged(key: &str, mod_revision: i64) -> Compare {
    Compare {
        key: key.to_owned().into(),
        result: CompareResult::Equal.into(),
        target: CompareTarget::Mod.into(),
        target_union: Some(TargetUnion::ModRevision(mod_revision)),
        ..Compare::default()
    }
}

fn failure(error: &Error) -> Failure {
    let trouble = |text| Trouble { text, symptom: crate::outage::symptom(error) };
    let is_about_keys = error.is_too_large()
        || error.code() == Some(Code::PermissionDenied)
        || error.is(Reason::EmptyKey);
    match (is_about_keys, is_outage(error)) {
        (true, _) => Failure::KeyRefused(trouble(cause(error))),
        (false, true) => Failure::Outage(trouble(describe(error))),
        (false, false) => Failure::Refused(trouble(cause(error))),
    }
}
