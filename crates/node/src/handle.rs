//! The interface of a member for the client-facing crates: proposals, membership changes and
//! status. Reads are in `reads`.

use std::future::Future;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use apply::{Machine, Reply, Response};
use bytes::Bytes;
use consensus::Input;
use membership::strict::{Connections, Rule};
use membership::{ClusterVersion, Member};
use prost::Message as _;
use proto::etcdserverpb::InternalRaftRequest;
use proto::raftpb::{ConfChange, ConfChangeType};
use proto::v2_request::V2Request;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};
use transport::{CallPool, SnapshotBody, Transport};
use types::{ClusterId, EtcdError, LogIndex, NodeId, RequestId, Term, V2Error, limits};
use v2store::Event;

use crate::apply_thread::ApplyQueue;
use crate::batcher;
use crate::checkpoint::Capture;
use crate::counters::Counters;
use crate::leadership::Leadership;
use crate::options::Options;
use crate::profile::{self, Stage};
use crate::quota::QuotaAlarm;
use crate::raft_thread::PinnedBody;
use crate::read_threads::ReadThreads;
use crate::releases::Releases;
use crate::request_id::RequestIds;
use crate::shared::{Shared, StopReason};
use crate::waiters::{BatcherId, Outcome};
use crate::watch::{WatchFigures, WatchStream};

/// Limit for proposals that wait for a leader or an outcome. Once it is reached, further proposals
/// are refused with `too many requests`.
const PROPOSALS_PENDING_MAX: usize = 20_000;
/// Maximum size of a v2 request in bytes: the largest form body, plus the overhead of its log
/// entry. As in etcd, `--max-request-bytes` does not apply to v2.
const V2_REQUEST_MAX_BYTES: u64 = limits::V2_FORM_MAX_BYTES as u64 + 64 * 1024;
/// Pause before retrying a proposal that raft certainly did not accept.
const RETRY_PAUSE: Duration = Duration::from_millis(10);
/// If no forwarded proposal arrives for this many ticks, a former leader assumes that all members
/// know the new leader.
const LATE_TICKS: u32 = 3;

/// The outcome of a v3 proposal.
#[derive(Debug)]
pub struct ProposeReply {
    /// The response to the request.
    pub response: Response,
    /// Revision of the key-value store after the request.
    pub revision: i64,
    /// Term of the log entry that contained the request.
    pub term: Term,
}

/// The status of a member.
#[derive(Clone, Debug)]
pub struct Status {
    /// ID of this member.
    pub member_id: NodeId,
    /// ID of the cluster.
    pub cluster_id: ClusterId,
    /// ID of the leader; 0 when unknown.
    pub leader: NodeId,
    /// Current raft term.
    pub term: Term,
    /// Raft's commit index.
    pub commit: LogIndex,
    /// Index of the last applied entry.
    pub applied: LogIndex,
    /// Current revision of the key-value store.
    pub revision: i64,
    /// Size of the database file in bytes.
    pub db_size: u64,
    /// Bytes in use within the database file.
    pub db_size_in_use: u64,
    /// Whether this member is a learner.
    pub is_learner: bool,
    /// The cluster version; `None` until the cluster has decided on one.
    pub cluster_version: Option<ClusterVersion>,
    /// Active alarms, each with the ID of the member that it concerns and its kind.
    pub alarms: Vec<proto::etcdserverpb::AlarmMember>,
}

/// A cheaply cloned handle to a running member.
#[derive(Clone)]
pub struct Handle {
    inner: Arc<Inner>,
}

pub(crate) struct Inner {
    pub(crate) shared: Arc<Shared>,
    pub(crate) cluster_id: ClusterId,
    pub(crate) options: Options,
    pub(crate) ids: RequestIds,
    pub(crate) pending: AtomicUsize,
    pub(crate) apply: Arc<ApplyQueue>,
    pub(crate) transport: Transport,
    /// Connections for requests that this member forwards to the leader.
    pub(crate) calls: CallPool,
    pub(crate) releases: Releases,
    pub(crate) quota_alarm: QuotaAlarm,
    pub(crate) read_threads: ReadThreads,
    pub(crate) started: std::time::Instant,
    pub(crate) started_at: SystemTime,
}

/// Guard for a proposal that waits for its outcome. If the client disconnects, dropping the guard
/// removes the proposal from `waiters`.
pub(crate) struct Registered<'a> {
    inner: &'a Inner,
    id: RequestId,
    answered: bool,
}

impl<'a> Registered<'a> {
    pub(crate) fn new(inner: &'a Inner, id: RequestId) -> Self {
        Self { inner, id, answered: false }
    }

    /// Records that the proposal has its outcome. It was removed from `waiters` at the same time,
    /// so dropping the guard need not do that.
    pub(crate) fn answered(mut self) {
        self.answered = true;
    }
}

impl Drop for Registered<'_> {
    fn drop(&mut self) {
        if !self.answered {
            self.inner.shared.waiters.forget(self.id);
        }
    }
}

struct Pending<'a>(&'a AtomicUsize);

impl<'a> Pending<'a> {
    fn enter(count: &'a AtomicUsize) -> Result<Self, EtcdError> {
        let pending = Self(count);
        if count.fetch_add(1, Ordering::Relaxed) >= PROPOSALS_PENDING_MAX {
            return Err(EtcdError::RequestTooManyRequests);
        }
        Ok(pending)
    }
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Handle {
    pub(crate) fn new(inner: Arc<Inner>) -> Self {
        Self { inner }
    }

    /// Returns the ID of this member.
    #[must_use]
    pub fn local(&self) -> NodeId {
        self.inner.shared.local
    }

    /// Returns the ID of the cluster.
    #[must_use]
    pub fn cluster_id(&self) -> ClusterId {
        self.inner.cluster_id
    }

    /// Returns the settings of the member.
    #[must_use]
    pub fn options(&self) -> &Options {
        &self.inner.options
    }

    /// Proposes a v3 request with the permissions of `root`, and waits until it is applied.
    ///
    /// # Errors
    /// The error that every member computed for the request, or the reason why the outcome of the
    /// proposal is unknown.
    pub fn propose(
        &self,
        mut request: InternalRaftRequest,
    ) -> impl Future<Output = Result<ProposeReply, EtcdError>> + Send + use<'_> {
        // The request is encoded before the future is created. The future then holds only the
        // encoded bytes and not the large message.
        let id = self.next_id();
        request.header = Some(self.own_header(id));
        self.propose_encoded(id, request.encode_to_vec().into())
    }

    /// Returns a new request ID for the header of a request.
    #[must_use]
    pub fn next_id(&self) -> RequestId {
        self.inner.ids.next()
    }

    /// Proposes an encoded `InternalRaftRequest` whose header contains `id`, and waits until it is
    /// applied.
    ///
    /// # Errors
    /// As [`Handle::propose`].
    pub async fn propose_encoded(
        &self,
        id: RequestId,
        data: Bytes,
    ) -> Result<ProposeReply, EtcdError> {
        profile::mark(Stage::Received);
        let outcome = self.submit(id, data, self.inner.options.max_request_bytes).await?;
        let Outcome { reply, revision, term, .. } = outcome;
        match reply? {
            Reply::V3(result) => Ok(ProposeReply { response: result?, revision, term }),
            Reply::V2(_) | Reply::Members(_) => Err(EtcdError::Unhealthy),
        }
    }

    /// Proposes a v2 request and waits until it is applied.
    ///
    /// # Errors
    /// The reason why the outcome of the proposal is unknown. Errors of the v2 store are part of
    /// the returned outcome.
    pub fn propose_v2(
        &self,
        mut request: V2Request,
    ) -> impl Future<Output = Result<Result<Event, V2Error>, EtcdError>> + Send {
        let id = self.next_id();
        request.id = id.0;
        let data = request.encode();
        async move {
            match self.submit(id, data, V2_REQUEST_MAX_BYTES).await?.reply? {
                Reply::V2(result) => Ok(result),
                Reply::V3(_) | Reply::Members(_) => Err(EtcdError::Unhealthy),
            }
        }
    }

    /// Adds a member with a new ID, if enough members are connected according to `rule`.
    ///
    /// # Errors
    /// Those of the strict reconfiguration check, the membership rules and the proposal.
    pub async fn add_member(
        &self,
        peer_urls: &[String],
        is_learner: bool,
        rule: Rule,
    ) -> Result<(Member, Vec<Member>), EtcdError> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let seconds = i64::try_from(now).unwrap_or(i64::MAX);
        let member = membership::bootstrap::joining_member(peer_urls, is_learner, seconds)
            .ok_or(EtcdError::MemberBadURLs)?;
        self.check_strictly(|machine, connections| {
            machine.membership().check_add(is_learner, connections, rule)
        })?;
        let change_type =
            if is_learner { ConfChangeType::AddLearnerNode } else { ConfChangeType::AddNode };
        let context = membership::json::conf_change_context(&member, false);
        let members = self.change_members(change_type, member.id, context).await?;
        Ok((member, members))
    }

    /// Permanently removes a member.
    ///
    /// # Errors
    /// Those of the strict reconfiguration check, the membership rules and the proposal.
    pub async fn remove_member(&self, id: NodeId) -> Result<Vec<Member>, EtcdError> {
        self.check_strictly(|machine, connections| {
            machine.membership().check_remove(id, connections)
        })?;
        self.change_members(ConfChangeType::RemoveNode, id, Bytes::new()).await
    }

    /// Changes the peer URLs of a member.
    ///
    /// # Errors
    /// Those of the membership rules and the proposal.
    pub async fn update_member(
        &self,
        id: NodeId,
        peer_urls: &[String],
    ) -> Result<Vec<Member>, EtcdError> {
        let context =
            self.with_machine(|machine| machine.membership().update_context(id, peer_urls));
        self.change_members(ConfChangeType::UpdateNode, id, context).await
    }

    /// Waits until this member's database no longer holds the rows that a compaction removes.
    ///
    /// As in etcd, there is no time limit; the client decides how long it waits.
    ///
    /// # Errors
    /// `Stopped` when the member stops.
    pub async fn wait_compacted(&self, revision: i64) -> Result<(), EtcdError> {
        let mut compacted = self.inner.shared.compacted.subscribe();
        let mut stop = self.inner.shared.watch_stop();
        tokio::select! {
            done = compacted.wait_for(|finished| *finished >= revision) => {
                done.map(drop).map_err(|_| EtcdError::Stopped)
            }
            _ = stop.wait_for(Option::is_some) => Err(EtcdError::Stopped),
        }
    }

    /// Calls `look` with the replicated state while holding the read lock, so `look` must return
    /// quickly.
    pub fn with_machine<R>(&self, look: impl FnOnce(&Machine) -> R) -> R {
        look(&self.inner.shared.read().machine)
    }

    /// Returns the status of this member.
    #[must_use]
    pub fn status(&self) -> Status {
        let shared = &self.inner.shared;
        let raft = shared.raft.borrow().clone();
        let sizes = shared.sizes();
        let published = shared.read();
        let machine = &published.machine;
        let local = machine.membership().members.get(&shared.local);
        Status {
            member_id: shared.local,
            cluster_id: self.inner.cluster_id,
            leader: raft.leader,
            term: raft.term,
            commit: shared.committed(),
            applied: shared.applied(),
            revision: machine.store().current_revision(),
            db_size: sizes.total_bytes,
            db_size_in_use: sizes.in_use_bytes,
            is_learner: local.is_some_and(|member| member.is_learner),
            cluster_version: machine.cluster_version(),
            alarms: machine.alarms(),
        }
    }

    /// Returns whether this member is a learner; takes no lock.
    #[must_use]
    pub fn is_learner(&self) -> bool {
        self.inner.shared.is_learner.load(Ordering::Relaxed)
    }

    /// Returns whether v2 auth is enabled in the state that this member has applied; takes no lock.
    #[must_use]
    pub fn is_v2_auth_on(&self) -> bool {
        self.inner.shared.is_v2_auth_on()
    }

    /// Waits until this member has had no leader for three election timeouts (api-v3.md 9.4).
    pub async fn leader_lost(&self) {
        let mut raft = self.inner.shared.raft.subscribe();
        let timeout = 3 * self.inner.options.timing.election_timeout();
        loop {
            if raft.wait_for(|view| view.leader == NodeId(0)).await.is_err() {
                return;
            }
            let found = raft.wait_for(|view| view.leader != NodeId(0));
            if tokio::time::timeout(timeout, found).await.is_err() {
                return;
            }
        }
    }

    /// Returns the leader that this member knows; 0 when unknown.
    #[must_use]
    pub fn leader(&self) -> NodeId {
        self.inner.shared.raft.borrow().leader
    }

    /// Returns the last known leader, and when this member learned of it.
    #[must_use]
    pub fn leadership(&self) -> Leadership {
        self.inner.shared.leadership()
    }

    /// Returns when this member was started.
    #[must_use]
    pub fn started(&self) -> SystemTime {
        self.inner.started_at
    }

    /// Returns raft's status, once the raft thread has published it.
    #[must_use]
    pub fn raft_status(&self) -> Option<consensus::Status> {
        self.inner.shared.status.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the counters of this member.
    #[must_use]
    pub fn counters(&self) -> &Counters {
        &self.inner.shared.counters
    }

    /// Returns the number of proposals that wait for their outcome.
    #[must_use]
    pub fn proposals_pending(&self) -> usize {
        self.inner.pending.load(Ordering::Relaxed)
    }

    /// Returns the transport to the peers, so that its counters can be read.
    #[must_use]
    pub fn transport(&self) -> &Transport {
        &self.inner.transport
    }

    /// Advances raft's clock, so that the first election starts sooner.
    pub fn advance_ticks(&self, ticks: usize) {
        for _ in 0..ticks {
            self.inner.shared.inbox.control(Input::Tick);
        }
    }

    /// Waits until this member has published its name and client URLs through the log. It does so
    /// after each start.
    pub async fn published(&self) {
        let mut published = self.inner.shared.published_self.subscribe();
        drop(published.wait_for(|done| *done).await);
    }

    /// Called after this member has transferred its leadership. Members that do not know the new
    /// leader yet still send their proposals here, and raft forwards them. Returns when no proposal
    /// has arrived for some ticks, at the latest after one election timeout.
    pub(crate) async fn pass_on_late_proposals(&self) {
        let (shared, timing) = (&self.inner.shared, &self.inner.options.timing);
        let limit = Instant::now() + timing.election_timeout();
        let mut before = None;
        while Instant::now() < limit && shared.stop_reason().is_none() {
            let forwarded = shared.forwarded.load(Ordering::Relaxed);
            if before.replace(forwarded) == Some(forwarded) {
                return;
            }
            tokio::time::sleep(LATE_TICKS * timing.tick).await;
        }
    }

    /// Ends all streams to clients, so that their connections can be closed.
    pub fn close_streams(&self) {
        self.inner.shared.closing.send_replace(true);
    }

    /// Opens a watch stream.
    #[must_use]
    pub fn watch_stream(&self) -> WatchStream {
        WatchStream::open(&self.inner.shared)
    }

    /// Returns numbers about watch streams and their watchers, for metrics.
    #[must_use]
    pub fn watch_figures(&self) -> WatchFigures {
        self.inner.shared.watch.figures()
    }

    /// Returns the commit index last published by raft; takes no lock.
    #[must_use]
    pub fn committed(&self) -> LogIndex {
        self.inner.shared.committed()
    }

    /// Returns the term last published by raft.
    #[must_use]
    pub fn term(&self) -> Term {
        self.inner.shared.raft.borrow().term
    }

    /// Returns an image of the whole database at one moment, including everything applied before
    /// the call. The database does not reuse the image's pages until the image is dropped, so the
    /// file may grow meanwhile.
    ///
    /// # Errors
    /// [`EtcdError::Timeout`] when no commit finishes in time, [`EtcdError::Stopped`].
    pub async fn database_image(&self) -> Result<Box<dyn SnapshotBody>, EtcdError> {
        let shared = &self.inner.shared;
        let (sender, receiver) = oneshot::channel();
        let captured = Box::new(move |capture: Capture| drop(sender.send(capture.view)));
        shared.flush_signals(|signals| signals.captures.push(captured));
        let view = timeout_at(self.deadline(), receiver).await.map_err(|_| EtcdError::Timeout)?;
        let view = view.map_err(|_| EtcdError::Stopped)?;
        Ok(Box::new(PinnedBody::new(view, Arc::clone(shared))))
    }

    /// Waits until streams to clients must end, because the server or this member stops.
    pub async fn streams_closing(&self) {
        let mut closing = self.inner.shared.closing.subscribe();
        drop(closing.wait_for(|closing| *closing).await);
    }

    /// Waits until the member stops.
    pub async fn stopped(&self) -> StopReason {
        let mut stop = self.inner.shared.watch_stop();
        match stop.wait_for(Option::is_some).await {
            Ok(reason) => reason.clone().unwrap_or(StopReason::Requested),
            Err(_) => StopReason::Requested,
        }
    }

    /// Waits between two rounds of a background task. Returns `false` if the member stops.
    pub(crate) async fn sleep(&self, pause: Duration) -> bool {
        tokio::time::timeout(pause, self.stopped()).await.is_err()
    }

    /// Batches the requests of the runtime that runs this future, so that they are passed to raft
    /// together. It must be spawned on a runtime with a single thread. Requests on other runtimes
    /// are not batched.
    pub fn batcher(&self) -> impl Future<Output = ()> + Send + use<> {
        batcher::work(Arc::clone(&self.inner.shared), Arc::clone(&self.inner.apply))
    }

    pub(crate) fn submit_in_background(&self, make: impl FnOnce(RequestId) -> Bytes) {
        let id = self.inner.ids.next();
        let _ = self.inner.shared.inbox.client(Input::Propose(vec![(id, make(id))]));
    }

    pub(crate) fn inner(&self) -> &Arc<Inner> {
        &self.inner
    }

    pub(crate) async fn change_members(
        &self,
        change_type: ConfChangeType,
        node_id: NodeId,
        context: Bytes,
    ) -> Result<Vec<Member>, EtcdError> {
        let deadline = self.deadline();
        let _pending = Pending::enter(&self.inner.pending)?;
        let id = self.inner.ids.next();
        let change = ConfChange { id: id.0, change_type, node_id: node_id.0, context };
        let outcome = loop {
            let leader = self.leader_by(deadline).await?;
            let outcome = self.change_and_wait(id, leader, change.clone(), deadline).await?;
            match outcome.reply {
                Err(EtcdError::NoLeader) => self.pause(deadline).await?,
                _ => break outcome,
            }
        };
        match outcome.reply? {
            Reply::Members(result) => result.map_err(|error| error.to_etcd_error()),
            Reply::V3(_) | Reply::V2(_) => Err(EtcdError::Unhealthy),
        }
    }

    async fn submit(
        &self,
        id: RequestId,
        data: Bytes,
        size_max: u64,
    ) -> Result<Outcome, EtcdError> {
        let outcome = self.try_submit(id, data, size_max).await;
        if outcome.is_err() {
            self.inner.shared.counters.proposals_failed.add(1);
        }
        outcome
    }

    /// Proposes a request, and repeats that until raft accepts it. Repeating is safe, because a
    /// proposal that raft refused is certainly not in the log.
    async fn try_submit(
        &self,
        id: RequestId,
        data: Bytes,
        size_max: u64,
    ) -> Result<Outcome, EtcdError> {
        let inner = &*self.inner;
        check_lag(inner.shared.committed(), inner.shared.applied())?;
        let _pending = Pending::enter(&inner.pending)?;
        if data.len() as u64 > size_max {
            return Err(EtcdError::RequestTooLarge);
        }
        let deadline = self.deadline();
        loop {
            // Waiting for a leader is rare, so this future is boxed. That keeps the future of each
            // request small, which matters because every caller copies it.
            let leader = match self.leader() {
                NodeId(0) => Box::pin(self.leader_by(deadline)).await?,
                leader => leader,
            };
            let receiver = batcher::post_proposal(&inner.shared, id, leader, data.clone());
            let outcome = self.outcome(id, receiver, deadline).await?;
            match outcome.reply {
                Err(EtcdError::NoLeader) => Box::pin(self.pause(deadline)).await?,
                _ => return Ok(outcome),
            }
        }
    }

    /// Waits briefly before retrying a proposal that raft did not accept.
    async fn pause(&self, deadline: Instant) -> Result<(), EtcdError> {
        tokio::time::sleep_until(deadline.min(Instant::now() + RETRY_PAUSE)).await;
        if Instant::now() >= deadline { Err(self.timeout_error(deadline)) } else { Ok(()) }
    }

    async fn change_and_wait(
        &self,
        id: RequestId,
        leader: NodeId,
        change: ConfChange,
        deadline: Instant,
    ) -> Result<Outcome, EtcdError> {
        let inner = &*self.inner;
        let term = inner.shared.raft.borrow().term;
        let (sender, receiver) = oneshot::channel();
        inner.shared.waiters.propose(BatcherId::NONE, leader, term, [(id, sender)]);
        let registered = Registered::new(inner, id);
        // The leader may have changed after it was read above. In that case `waiters` learned of
        // the change before this proposal was registered, and will not reject it. So it is rejected
        // here.
        if inner.shared.raft.borrow().leader != leader {
            return Ok(Outcome::not_taken());
        }
        let input = Input::ProposeConfChange(id, change);
        inner.shared.inbox.client(input).map_err(|_| EtcdError::RequestTooManyRequests)?;
        let outcome = self.outcome(id, receiver, deadline).await;
        drop(registered);
        outcome
    }

    async fn outcome(
        &self,
        id: RequestId,
        receiver: oneshot::Receiver<Outcome>,
        deadline: Instant,
    ) -> Result<Outcome, EtcdError> {
        let registered = Registered::new(&self.inner, id);
        match timeout_at(deadline, receiver).await {
            Ok(Ok(outcome)) => {
                registered.answered();
                profile::mark(Stage::Answered);
                Ok(outcome)
            }
            Ok(Err(_)) => Err(EtcdError::Stopped),
            Err(_) => Err(self.timeout_error(deadline)),
        }
    }

    pub(crate) async fn leader_by(&self, deadline: Instant) -> Result<NodeId, EtcdError> {
        let leader = self.leader();
        if leader != NodeId(0) {
            return Ok(leader);
        }
        let mut raft = self.inner.shared.raft.subscribe();
        let mut stop = self.inner.shared.watch_stop();
        let known = async {
            tokio::select! {
                found = raft.wait_for(|view| view.leader != NodeId(0)) => {
                    found.map(|view| view.leader).map_err(|_| EtcdError::Stopped)
                }
                _ = stop.wait_for(Option::is_some) => Err(EtcdError::Stopped),
            }
        };
        timeout_at(deadline, known).await.map_err(|_| EtcdError::Timeout)?
    }

    pub(crate) fn check_strictly(
        &self,
        check: impl FnOnce(&Machine, &Connections) -> Result<(), EtcdError>,
    ) -> Result<(), EtcdError> {
        if !self.inner.options.strict_reconfig_check {
            return Ok(());
        }
        let connections = self.connections();
        self.with_machine(|machine| check(machine, &connections))
    }

    fn connections(&self) -> Connections {
        let inner = &*self.inner;
        let now = std::time::Instant::now();
        let millis = |at: std::time::Instant| {
            let since = at.saturating_duration_since(inner.started);
            u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
        };
        let ids: Vec<NodeId> =
            self.with_machine(|machine| machine.membership().members.keys().copied().collect());
        let active = ids
            .into_iter()
            .filter_map(|id| inner.transport.active_since(id).map(|since| (id, millis(since))));
        Connections {
            local: inner.shared.local,
            active_since_ms: active.collect(),
            now_ms: millis(now),
        }
    }

    pub(crate) fn deadline(&self) -> Instant {
        Instant::now() + self.inner.options.timing.request_timeout()
    }
}

/// Refuses proposals while this member has applied far fewer entries than are committed.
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
