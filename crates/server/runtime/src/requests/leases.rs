//! Lease requests from clients and from other members.
//!
//! Owns:       the choice of the member that handles a request: grants and revokes go through the
//!             log; renewals and queries about the remaining time are forwarded to the leader.
//! Uses:       `Leasing` for deadlines, `peers::CallPool` to reach the leader.
//! Never:      decides when a lease expires.
//! Invariants: a lease is reported as missing or overdue only by a leader that a quorum confirms.
//! Source:     etcd's v3 API; internals/peer-protocol.md.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::try_join_all;
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{HeaderMap, Method, StatusCode};
use lease::Renewal;
use member::requests::renewals;
use membership::Release;
use peers::client::Call;
use prost::Message as _;
use proto::etcdserverpb as pb;
use proto::leasepb::{LeaseInternalRequest, LeaseInternalResponse};
use tokio::time::{Instant, timeout_at};
use types::{EtcdError, LeaseId, NodeId, Revision};

use crate::handle::Handle;
use crate::requests::renewal_batch;

/// The peer port's path for the remaining time of a lease.
pub(crate) const TTL_PATH: &str = "/leases/internal";
/// The peer port's path for the renewal of one lease.
pub(crate) const RENEW_PATH: &str = "/leases";
/// Number of concurrent renewals per stream, if the leader does not accept batches. Each renewal
/// needs a connection.
const SINGLE_RENEWALS_MAX: usize = 16;
/// Timeout for the request to each of the leader's URLs, if the leader has recently changed its
/// URLs and may still be listening at a former one.
const MOVED_TIMEOUT: Duration = Duration::from_secs(1);
/// Backoff before retrying a request to the leader.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// The remaining time of a lease.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeaseTtl {
    /// Remaining time in whole seconds, rounded down; negative when the lease is overdue.
    pub ttl_seconds: i64,
    /// The granted time to live, in seconds.
    pub granted_ttl_seconds: i64,
    /// The keys attached to the lease, if requested.
    pub keys: Vec<Bytes>,
}

impl Handle {
    /// Asks the leader to renew at most [`lease::RENEWALS_MAX`] leases. The results may cover only a
    /// prefix of `ids`; the caller must ask again for the other leases, and for undecided ones.
    ///
    /// # Errors
    /// The reason why no leader could be asked within the request timeout.
    pub async fn renew_leases(&self, ids: &[LeaseId]) -> Result<Vec<Renewal>, EtcdError> {
        let deadline = self.deadline();
        loop {
            let leader = self.leader_to_ask(deadline).await?;
            let results = if leader == self.local() {
                self.renew_here(ids, deadline).await?
            } else {
                Box::pin(self.forward_renewals(leader, ids, deadline)).await?
            };
            if let Some(results) = results {
                return Ok(results);
            }

            back_off(deadline).await?;
        }
    }

    /// Asks the leader for the remaining time of a lease. If there is no leader, waits for the next
    /// one.
    ///
    /// # Errors
    /// `LeaseNotFound` when the lease does not exist; otherwise the reason why the leader could not
    /// be asked.
    pub async fn lease_time_to_live(
        &self,
        id: LeaseId,
        with_keys: bool,
    ) -> Result<LeaseTtl, EtcdError> {
        let deadline = self.deadline();
        loop {
            let leader = self.leader_to_ask(deadline).await?;
            if leader == self.local() {
                match self.time_to_live_here(id, with_keys).await {
                    // This member no longer leads, or has not applied the first entry of its term
                    // yet.
                    Err(EtcdError::LeaderChanged) => {}
                    response => return response,
                }
            } else {
                let request = pb::LeaseTimeToLiveRequest { id: id.0, keys: with_keys };
                let body = LeaseInternalRequest { lease_time_to_live_request: Some(request) };
                let body = body.encode_to_vec().into();
                let decode = |body| decode_time_to_live(id, body);
                if let Some(found) = self.ask(leader, TTL_PATH, body, deadline, decode).await? {
                    return Ok(found);
                }
            }

            back_off(deadline).await?;
        }
    }

    /// Returns the leases that this member knows, and the current revision of its store. On the
    /// leader, the leases are sorted by expiry time, the earliest first.
    pub async fn leases(&self) -> (Vec<LeaseId>, Revision) {
        let shared = &self.inner().shared;
        let (mut expiries, revision) = {
            let published = shared.state.read_async().await;
            let machine = &published.machine;
            let revision = machine.store().current_revision();
            let Some(expiries) = shared.leasing.expiries() else {
                return (machine.leases().ids().collect(), revision);
            };
            (expiries, revision)
        };

        // Sorting many leases is slow. It happens after the lock on the replicated state was
        // released, so that it does not block apply.
        expiries.sort_unstable();
        (expiries.into_iter().map(|(_, id)| id).collect(), revision)
    }

    /// Renews leases on this member. Returns `None` if it cannot be sure that it is the leader.
    pub(crate) async fn renew_here(
        &self,
        ids: &[LeaseId],
        deadline: Instant,
    ) -> Result<Option<Vec<Renewal>>, EtcdError> {
        let attempt = renewals::renew(&self.inner().shared, self.inner().router.as_ref(), ids);
        timeout_at(deadline, attempt).await.map_err(|_| EtcdError::Timeout)
    }

    /// Sends renewals to the leader. Returns `None` if the caller must retry.
    async fn forward_renewals(
        &self,
        leader: NodeId,
        ids: &[LeaseId],
        deadline: Instant,
    ) -> Result<Option<Vec<Renewal>>, EtcdError> {
        // Only etch accepts a batch of renewals.
        if matches!(self.inner().shared.releases.of(leader), Some(Release::Etch(_))) {
            let body = renewal_batch::encode_request(ids);
            let decode = |body: Bytes| {
                renewal_batch::decode_response(&body).filter(|results| results.len() == ids.len())
            };
            match self.ask(leader, renewal_batch::PATH, body, deadline, decode).await {
                // Here, status 404 means that the leader's version does not have this path.
                Err(EtcdError::LeaseNotFound) => {}
                results => return results,
            }
        }

        // Otherwise each renewal is a request of its own.
        let forward = |&id: &LeaseId| async move {
            let body = pb::LeaseKeepAliveRequest { id: id.0 }.encode_to_vec().into();
            let decode = |body| decode_renewed_ttl(id, body);
            match self.ask(leader, RENEW_PATH, body, deadline, decode).await {
                Ok(Some(ttl)) => Ok(Renewal::Renewed(ttl)),
                Ok(None) => Ok(Renewal::Undecided),
                Err(EtcdError::LeaseNotFound) => Ok(Renewal::NotFound),
                Err(error) => Err(error),
            }
        };
        let results = try_join_all(ids.iter().take(SINGLE_RENEWALS_MAX).map(forward)).await?;

        let is_any_decided = results.iter().any(|result| *result != Renewal::Undecided);
        Ok(is_any_decided.then_some(results))
    }

    /// Returns the remaining time of a lease from the deadlines that this member keeps as the
    /// leader.
    pub(crate) async fn time_to_live_here(
        &self,
        id: LeaseId,
        with_keys: bool,
    ) -> Result<LeaseTtl, EtcdError> {
        let shared = &self.inner().shared;

        // A leader that was replaced knows neither the new grants nor the new renewals.
        self.linearize().await?;
        let published = shared.state.read_async().await;

        // Until a leader has deadlines, its table may lack a lease that another leader has granted.
        if !shared.leasing.has_deadlines() {
            return Err(EtcdError::LeaderChanged);
        }

        let leases = published.machine.leases();
        let lease = leases.get(id).ok_or(EtcdError::LeaseNotFound)?;
        let ttl_seconds = shared.leasing.remaining_seconds(id);
        let keys = if with_keys { leases.keys(id).cloned().collect() } else { Vec::new() };
        Ok(LeaseTtl {
            ttl_seconds: ttl_seconds.ok_or(EtcdError::LeaderChanged)?,
            granted_ttl_seconds: lease.ttl_seconds,
            keys,
        })
    }

    async fn leader_to_ask(&self, deadline: Instant) -> Result<NodeId, EtcdError> {
        self.leader_by(deadline).await.map_err(|error| match error {
            EtcdError::Timeout => EtcdError::NoLeader,
            other => other,
        })
    }

    /// Sends a request to the leader, trying its peer URLs in turn. Returns `None` if there was no
    /// usable response or the member that was asked no longer leads. The caller then retries.
    async fn ask<T>(
        &self,
        leader: NodeId,
        path: &str,
        body: Bytes,
        deadline: Instant,
        decode: impl Fn(Bytes) -> Option<T>,
    ) -> Result<Option<T>, EtcdError> {
        let membership = self.inner().shared.summary.membership();
        let member = membership.members.get(&leader);
        let urls = member.map(|member| member.peer_urls.clone()).unwrap_or_default();
        let current_count = urls.len();

        // When a member changes its URLs, the others learn the new ones before the member restarts
        // with them. Until then it listens at its former URLs.
        let former = self.transport().former_urls(leader);
        let timeout = if former.is_empty() { Duration::MAX } else { MOVED_TIMEOUT };

        // A TTL query waits for apply on the leader. Renewals must not queue behind such a query,
        // so they have their own pool of connections.
        let pool = if path == TTL_PATH { &self.inner().calls } else { &self.inner().renewal_calls };
        let mut raft = self.inner().shared.raft.subscribe();
        let mut headers = HeaderMap::new();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/protobuf"));
        let call = Call { method: Method::POST, path: path.to_owned(), headers, body };

        let mut has_responded = false;
        for (position, url) in urls.into_iter().chain(former).enumerate() {
            // The former URLs are only for a leader that does not respond at its current ones.
            let is_former = position >= current_count;
            if is_former && has_responded {
                break;
            }

            let limit = deadline.saturating_duration_since(Instant::now()).min(timeout);
            let response = tokio::select! {
                response = pool.call(&url, &call, limit) => response,
                _ = raft.wait_for(|view| view.leader != Some(leader)) => return Ok(None),
                _ = self.stopped() => return Err(EtcdError::Stopped),
            };
            has_responded |= response.is_ok();

            match response {
                // A "not found" from a former URL of the leader proves nothing, because another
                // server may use that URL by now.
                Ok(response) if response.status == StatusCode::NOT_FOUND && !is_former => {
                    return Err(EtcdError::LeaseNotFound);
                }
                Ok(response) if response.status == StatusCode::OK => {
                    if let Some(found) = decode(response.body) {
                        return Ok(Some(found));
                    }
                    tracing::warn!(%leader, url, path, "leader's response cannot be read");
                }
                Ok(response) => {
                    tracing::debug!(%leader, url, path, status = %response.status, "leader refused");
                }
                Err(error) => tracing::debug!(%leader, path, %error, "cannot reach the leader"),
            }
        }
        Ok(None)
    }
}

/// Returns `None` if the body is malformed or is about another lease.
fn decode_renewed_ttl(id: LeaseId, body: Bytes) -> Option<i64> {
    let response = pb::LeaseKeepAliveResponse::decode(body).ok()?;
    (response.id == id.0).then_some(response.ttl)
}

/// Returns `None` if the body is malformed or is about another lease.
fn decode_time_to_live(id: LeaseId, body: Bytes) -> Option<LeaseTtl> {
    let response = LeaseInternalResponse::decode(body).ok()?.lease_time_to_live_response?;
    (response.id == id.0).then_some(LeaseTtl {
        ttl_seconds: response.ttl,
        granted_ttl_seconds: response.granted_ttl,
        keys: response.keys,
    })
}

/// Waits briefly before a retry. Returns an error if the deadline would pass during the wait.
pub(crate) async fn back_off(deadline: Instant) -> Result<(), EtcdError> {
    if Instant::now() + RETRY_BACKOFF >= deadline {
        return Err(EtcdError::Timeout);
    }
    tokio::time::sleep(RETRY_BACKOFF).await;
    Ok(())
}
