//! Proposals of clients: their limits, the wait for a leader, and the wait for the outcome.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use apply::{Reply, Response};
use bytes::Bytes;
use consensus::Input;
use member::readers::OpenRevision;
use member::requests::Proposal;
use member::waiters::Outcome;
use membership::{Kind, Member};
use proto::etcdserverpb::InternalRaftRequest;
use proto::raftpb::{ConfChange, ConfChangeType};
use proto::stamp::Author;
use proto::v2_request::V2Request;
use shares::{Client, Demand, Grant, Resource};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};
use types::{EtcdError, LogIndex, NodeId, RequestId, Revision, Term, V2Error, limits};
use v2store::Event;

use crate::handle::{Handle, Inner};
use crate::requests::trail::{Trail, Wait, without_quorum};

/// Limit for proposals that wait for a leader or an outcome. Once it is reached, further proposals
/// are refused with `too many requests`.
const PROPOSALS_PENDING_MAX: usize = 20_000;
/// A smaller proposal counts as this many bytes, which also limits the number of writes in flight.
const PROPOSAL_MIN_BYTES: usize = 1024;
/// How long the share of a cancelled proposal stays taken. Its entry is still in flight, and a
/// client with a short timeout could otherwise fill the log's queue.
const CANCELLED_HOLD_TIME: Duration = Duration::from_millis(250);
/// Maximum size of a v2 request in bytes: the largest form body, plus the overhead of its log
/// entry. As in etcd, `--max-request-bytes` does not apply to v2.
const V2_REQUEST_MAX_BYTES: u64 = limits::V2_FORM_MAX_BYTES as u64 + 64 * 1024;
/// Backoff before retrying a proposal that raft certainly did not accept.
const RETRY_BACKOFF: Duration = Duration::from_millis(10);

/// The outcome of a v3 proposal.
#[derive(Debug)]
pub struct ProposeReply {
    /// The response to the request. If it is [`Response::Unread`], call [`Handle::complete`].
    pub response: Response,
    /// Revision of the key-value store after the request.
    pub revision: Revision,
    /// Term of the log entry that contained the request.
    pub term: Term,
    /// Protects the rows of an unread response.
    pub(crate) open: Option<Box<OpenRevision>>,
}

/// Guard for a proposal that waits for its outcome. If the client disconnects, dropping the guard
/// removes the proposal from `waiters`.
struct Registered<'a> {
    inner: &'a Inner,
    id: RequestId,
    has_outcome: bool,
    trail: Option<Trail>,
}

impl<'a> Registered<'a> {
    fn new(inner: &'a Inner, id: RequestId) -> Self {
        Self { inner, id, has_outcome: false, trail: Trail::current() }
    }

    /// Records that the proposal has its outcome. It was removed from `waiters` at the same time,
    /// so dropping the guard need not do that.
    fn finish(mut self, outcome: &Outcome, deadline: Instant) {
        if let Some(trail) = &self.trail {
            let times = match outcome.passage.as_deref() {
                Some(times) => *times,
                // A proposal that ends without an entry was refused at once, or has lost its leader.
                None => {
                    let began = deadline - self.inner.shared.options.timing.request_timeout();
                    without_quorum(began.into_std())
                }
            };
            trail.note(times);
        }
        self.has_outcome = true;
    }
}

impl Drop for Registered<'_> {
    fn drop(&mut self) {
        if !self.has_outcome {
            let passage = self.inner.shared.waiters.forget(self.id);
            if let Some(trail) = &self.trail {
                trail.note(passage);
            }
        }
    }
}

/// Counts a proposal until it is dropped.
struct Pending<'a> {
    count: &'a AtomicUsize,
    /// The client's share, until the proposal has its outcome.
    share: Option<Grant>,
}

impl<'a> Pending<'a> {
    fn enter(count: &'a AtomicUsize, share: Option<Grant>) -> Result<Self, EtcdError> {
        // Create the guard before the increment, so that its `drop` also undoes the increment when
        // the proposal is refused.
        let pending = Self { count, share };
        let others = count.fetch_add(1, Ordering::Relaxed);
        if others >= PROPOSALS_PENDING_MAX {
            return Err(EtcdError::RequestTooManyRequests);
        }
        Ok(pending)
    }
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        self.count.fetch_sub(1, Ordering::Relaxed);

        // If the share is still here, the proposal has no outcome, and its entry may be in flight.
        if let Some(share) = self.share.take()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            runtime.spawn(async move {
                tokio::time::sleep(CANCELLED_HOLD_TIME).await;
                drop(share);
            });
        }
    }
}

impl Handle {
    /// Proposes a v3 request with the permissions of `root`, and waits until it is applied.
    ///
    /// # Errors
    /// The error that every member computed for the request, or the reason why it was not proposed,
    /// or why its outcome is unknown.
    pub fn propose(
        &self,
        request: InternalRaftRequest,
    ) -> impl Future<Output = Result<ProposeReply, EtcdError>> + Send + use<'_> {
        // The request is encoded before the future is created. The future then holds only the
        // encoded bytes and not the large message.
        let id = self.next_id();
        let client = self.inner().own_client.clone();
        self.propose_encoded(client, id, self.inner().shared.logins.encode_own(id, request), 0)
    }

    /// Appends the time and the author to an encoded request, unless authors are not recorded.
    /// Returns the number of bytes that this has added.
    #[inline]
    pub fn stamp(&self, request: &mut Vec<u8>, author: &Author<'_>) -> usize {
        self.inner().shared.stamp(request, author)
    }

    /// Returns a new request ID for the header of a request.
    #[must_use]
    pub fn next_id(&self) -> RequestId {
        self.inner().shared.next_id()
    }

    /// Proposes an encoded `InternalRaftRequest` whose header contains `id`, and waits until it is
    /// applied. The `stamp_bytes` at its end do not count towards `--max-request-bytes`.
    ///
    /// # Errors
    /// As [`Handle::propose`].
    pub async fn propose_encoded(
        &self,
        client: Client,
        id: RequestId,
        data: Bytes,
        stamp_bytes: usize,
    ) -> Result<ProposeReply, EtcdError> {
        // Most entries are of a kind that even etcd 3.4 can apply, and need no further check.
        if let Some(kind) = Kind::of(&data).filter(|kind| !kind.is_known_to(None)) {
            self.require_all_can_apply(kind)?;
        }

        let size_max = self.options().max_request_bytes.saturating_add(stamp_bytes as u64);
        let outcome = self.submit(&client, id, data, size_max).await?;

        let Outcome { reply, revision, term, open, .. } = outcome;
        match reply? {
            Reply::V3(result) => Ok(ProposeReply { response: result?, revision, term, open }),
            Reply::V2(_) | Reply::Members(_) => Err(EtcdError::Unhealthy),
        }
    }

    /// Rejects a kind of entry that would make some member stop.
    #[cold]
    fn require_all_can_apply(&self, kind: &Kind) -> Result<(), EtcdError> {
        let shared = &self.inner().shared;
        let membership = self.membership();
        let unable = shared.releases.unable(kind, &membership, shared.local);
        let Some(member) = unable else { return Ok(()) };

        let release = shared.releases.of(member.id);
        let release = release.map_or("unknown".into(), |release| release.to_string());
        tracing::warn!(
            member = member.label(),
            release,
            "refused a request that a member could not apply; upgrade or start that member"
        );
        Err(EtcdError::NotCapable)
    }

    /// Proposes a v2 request and waits until it is applied.
    ///
    /// # Errors
    /// The reason why the request was not proposed, or why its outcome is unknown. Errors of the v2
    /// store are part of the returned outcome.
    pub fn propose_v2(
        &self,
        mut request: V2Request,
        author: &Author<'_>,
    ) -> impl Future<Output = Result<Result<Event, V2Error>, EtcdError>> + Send + use<'_> {
        let memory_check = self.key_memory_check(|| apply::Addition::of_v2(&request));

        // As in `propose`, the future holds only the encoded request.
        let id = self.next_id();
        request.id = id.0;
        let mut data = Vec::with_capacity(request.encoded_len() + author.field_max_bytes());
        request.encode_into(&mut data);
        self.stamp(&mut data, author);
        let data = Bytes::from(data);

        async move {
            if let Some(check) = memory_check {
                check.await?;
            }
            match self.submit(&self.client(), id, data, V2_REQUEST_MAX_BYTES).await?.reply? {
                Reply::V2(result) => Ok(result.map(|event| *event).map_err(|error| *error)),
                // A v2 entry always gets a v2 reply, so this would be a bug.
                Reply::V3(_) | Reply::Members(_) => Err(EtcdError::Unhealthy),
            }
        }
    }

    /// Proposes a configuration change, and returns the members after it is applied.
    pub(crate) async fn change_members(
        &self,
        change_type: ConfChangeType,
        node_id: NodeId,
        context: Bytes,
    ) -> Result<Vec<Member>, EtcdError> {
        let deadline = self.deadline();
        let _pending = Pending::enter(&self.inner().pending, None)?;
        let id = self.inner().shared.next_id();
        let change = ConfChange { id: id.0, change_type, node_id: node_id.0, context };

        // `NoLeader` means that raft has not accepted the change, so a retry cannot apply it twice.
        let outcome = loop {
            let leader = self.wait_for_leader(deadline).await?;
            let outcome = self.change_and_wait(id, leader, change.clone(), deadline).await?;
            match outcome.reply {
                Err(EtcdError::NoLeader) => self.back_off(deadline).await?,
                _ => break outcome,
            }
        };

        match outcome.reply? {
            Reply::Members(result) => result.map_err(|error| error.to_etcd_error()),
            Reply::V3(_) | Reply::V2(_) => Err(EtcdError::Unhealthy),
        }
    }

    /// Like [`Self::try_submit`], and counts a failure in the metrics.
    async fn submit(
        &self,
        client: &Client,
        id: RequestId,
        data: Bytes,
        size_max: u64,
    ) -> Result<Outcome, EtcdError> {
        let outcome = self.try_submit(client, id, data, size_max).await;
        if outcome.is_err() {
            self.inner().shared.stats.proposals_failed.add(1);
        }
        outcome
    }

    /// Proposes a request, and retries until raft accepts it. Retrying is safe, because a proposal
    /// that raft refused is certainly not in the log.
    async fn try_submit(
        &self,
        client: &Client,
        id: RequestId,
        data: Bytes,
        size_max: u64,
    ) -> Result<Outcome, EtcdError> {
        let inner = self.inner();
        if data.len() as u64 > size_max {
            return Err(EtcdError::RequestTooLarge);
        }

        // Take the client's share of the write capacity. This wait and those below are rare, so
        // their futures are boxed. That keeps the future of each request small, which matters
        // because every caller copies it.
        let cost = data.len().max(PROPOSAL_MIN_BYTES);
        let share = match client.try_acquire(Resource::Writes, cost) {
            Some(share) => share,
            None => {
                let mut demand = Demand::from(cost);
                // Only a small request counts towards the queue's size and gets the request
                // timeout. A larger request has already been granted its memory, and a burst of
                // large requests takes long to write.
                if data.len() <= limits::REQUEST_SMALL_BYTES {
                    demand.waiting_bytes = data.len();
                    demand.timeout = inner.shared.options.timing.request_timeout();
                }
                Box::pin(client.acquire(Resource::Writes, demand)).await?
            }
        };
        let mut pending = Pending::enter(&inner.pending, Some(share))?;
        let deadline = self.deadline();

        // Wait for apply to catch up. If apply still lags at the deadline, return the error of
        // `check_lag` and not a timeout, because nothing was proposed.
        while let Err(error) =
            check_lag(inner.shared.raft.committed(), inner.shared.state.applied())
        {
            Box::pin(self.back_off(deadline)).await.map_err(|_| error)?;
        }

        loop {
            let leader = match self.leader() {
                None => Box::pin(self.wait_for_leader(deadline)).await?,
                Some(leader) => leader,
            };

            let (sender, receiver) = oneshot::channel();
            let proposal = Proposal { id, leader: Some(leader), data: data.clone(), sender };
            let queued = inner.router.queues.raft.propose(proposal, inner.shared.proposal_bytes());
            queued.map_err(|_| EtcdError::RequestTooManyRequests)?;

            let outcome = self.outcome(id, receiver, deadline).await?;
            match outcome.reply {
                Err(EtcdError::NoLeader) => Box::pin(self.back_off(deadline)).await?,
                _ => {
                    // Release the share now. Dropping `pending` would hold it for a while longer.
                    pending.share = None;
                    return Ok(outcome);
                }
            }
        }
    }

    async fn wait_for_leader(&self, deadline: Instant) -> Result<NodeId, EtcdError> {
        let _wait = Wait::begin(without_quorum);
        self.leader_by(deadline).await
    }

    /// Waits briefly before a retry. Fails if the deadline has passed.
    async fn back_off(&self, deadline: Instant) -> Result<(), EtcdError> {
        tokio::time::sleep_until(deadline.min(Instant::now() + RETRY_BACKOFF)).await;
        if Instant::now() >= deadline { Err(self.timeout_error(deadline)) } else { Ok(()) }
    }

    /// Proposes a configuration change once, and waits for its outcome.
    async fn change_and_wait(
        &self,
        id: RequestId,
        leader: NodeId,
        change: ConfChange,
        deadline: Instant,
    ) -> Result<Outcome, EtcdError> {
        let inner = self.inner();
        let term = inner.shared.raft.view().term;
        let (sender, receiver) = oneshot::channel();
        inner.shared.waiters.propose(leader, term, [(id, sender)]);
        let registered = Registered::new(inner, id);

        // The leader may have changed after the caller read it. In that case `waiters` learned of
        // the change before this proposal was registered, and will not reject it. So it is rejected
        // here.
        if inner.shared.raft.view().leader != Some(leader) {
            return Ok(Outcome::not_taken());
        }

        let input = Input::ProposeConfChange(id, change);
        inner.router.queues.raft.command(input).map_err(|_| EtcdError::RequestTooManyRequests)?;
        let outcome = self.outcome(id, receiver, deadline).await;
        drop(registered);
        outcome
    }

    /// Waits for the outcome of a queued proposal.
    async fn outcome(
        &self,
        id: RequestId,
        receiver: oneshot::Receiver<Outcome>,
        deadline: Instant,
    ) -> Result<Outcome, EtcdError> {
        let registered = Registered::new(self.inner(), id);

        // The receiver is dropped before the guard, so raft cannot register the proposal after the
        // guard has removed it from `waiters`.
        let outcome = timeout_at(deadline, receiver).await;
        match outcome {
            Ok(Ok(outcome)) => {
                registered.finish(&outcome, deadline);
                Ok(outcome)
            }
            Ok(Err(_)) => Err(EtcdError::Stopped),
            Err(_) => Err(self.timeout_error(deadline)),
        }
    }
}

/// Fails while this member has applied far fewer entries than are committed.
fn check_lag(committed: LogIndex, applied: LogIndex) -> Result<(), EtcdError> {
    if committed.0.saturating_sub(applied.0) > limits::APPLIED_LAG_MAX {
        return Err(EtcdError::RequestTooManyRequests);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proposals_are_refused_only_while_apply_is_far_behind() {
        let check = |committed, applied| check_lag(LogIndex(committed), LogIndex(applied));
        assert_eq!(check(5_000, 0), Ok(()));
        assert_eq!(check(5_001, 0), Err(EtcdError::RequestTooManyRequests));
        assert_eq!(check(10_000, 5_000), Ok(()));
        // Directly after the installation of a snapshot, the applied index may be ahead of the
        // commit index.
        assert_eq!(check(0, 9_000), Ok(()));
    }
}
