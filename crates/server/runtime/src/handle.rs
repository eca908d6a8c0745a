//! The interface of a member for the client-facing crates. This file has the status and the
//! watches; other modules add the requests.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use apply::Machine;
use auth::{Authorizer, Identity};
use consensus::Input;
use executor::Executor;
use member::message::{CaptureFor, Message, ToDuties};
use member::shared::stats::Stats;
use member::v2_watch::{Slot, V2Watch};
use member::{Feed, Host as _, Leadership, Options, Shared, WatchStats, WatchStream, requests};
use membership::{ClusterVersion, Member, Membership, Release};
use peers::{BoxFuture, CallPool, SnapshotBody, Transport};
use proto::etch::{TopRequest, TopResponse};
use shares::{Client, Shares};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, timeout_at};
use types::{ClusterId, EtcdError, LeaseId, LogIndex, NodeId, Revision, Term, V2Error};
use v2store::Watch;

use crate::certificates::{Certificates, Lister};
use crate::sync_readings::SyncReadings;
use crate::threads::pinned_body::PinnedBody;
use crate::threads::router::Router;
use crate::threads::stop::{Stop, StopReason};

/// Number of election timeouts without a leader after which calls that need one fail, as in etcd.
const ELECTIONS_AWAITED: u32 = 3;

/// Counts this member's requests, or fails with a message.
pub type LoadCounter =
    Box<dyn Fn(TopRequest) -> BoxFuture<'static, Result<TopResponse, String>> + Send + Sync>;

/// The status of a member.
#[derive(Clone, Debug)]
pub struct Status {
    /// ID of this member.
    pub member_id: NodeId,
    /// ID of the cluster.
    pub cluster_id: ClusterId,
    /// ID of the leader, if one is known.
    pub leader: Option<NodeId>,
    /// Current raft term.
    pub term: Term,
    /// Raft's commit index.
    pub commit: LogIndex,
    /// Index of the last applied entry.
    pub applied: LogIndex,
    /// Current revision of the key-value store.
    pub revision: Revision,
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
    pub(crate) router: Arc<Router>,
    /// Number of proposals that wait for a leader or an outcome.
    pub(crate) pending: AtomicUsize,
    /// Connections for requests that this member forwards to the leader.
    pub(crate) calls: CallPool,
    /// Like `calls`, for lease renewals, which must not queue behind calls that wait for apply.
    pub(crate) renewal_calls: CallPool,
    /// The client to which the work of this member and its peers is charged.
    pub(crate) own_client: Client,
    pub(crate) started: std::time::Instant,
    started_at: SystemTime,
    certificates: OnceLock<Lister>,
    pub(crate) load_counter: OnceLock<LoadCounter>,
    pub(crate) syncs: SyncReadings,
    /// Held while a status request reads the archive, so that a hung store blocks only one thread.
    pub(crate) archive_check: Arc<tokio::sync::Mutex<()>>,
    /// The membership problem that makes `/readyz` fail, if there is one.
    obstacle: watch::Sender<Option<String>>,
    /// Whether the client ports still reject requests.
    is_starting: AtomicBool,
    /// Whether v2 requests bypass v3 auth, as with `--enable-v2=true`.
    pub(crate) is_v2_exempt: AtomicBool,
    cluster_id: ClusterId,
    v2_watchers: Arc<AtomicUsize>,
    /// Whether this member has published its name and client URLs since its start.
    published: watch::Receiver<bool>,
    /// Revision of the last compaction whose rows have been deleted.
    compacted: watch::Receiver<Revision>,
}

impl Handle {
    pub(crate) fn new(
        router: &Arc<Router>,
        cluster_id: ClusterId,
        calls: CallPool,
        published: watch::Receiver<bool>,
        compacted: watch::Receiver<Revision>,
    ) -> Self {
        let inner = Inner {
            shared: Arc::clone(&router.shared),
            obstacle: watch::Sender::default(),
            is_starting: AtomicBool::default(),
            is_v2_exempt: AtomicBool::default(),
            router: Arc::clone(router),
            pending: AtomicUsize::new(0),
            renewal_calls: calls.separate(),
            calls,
            own_client: router.shares.connect(None),
            started: std::time::Instant::now(),
            started_at: SystemTime::now(),
            certificates: OnceLock::new(),
            load_counter: OnceLock::new(),
            syncs: SyncReadings::new(),
            archive_check: Arc::default(),
            cluster_id,
            v2_watchers: Arc::default(),
            published,
            compacted,
        };
        Self { inner: Arc::new(inner) }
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
        &self.inner.shared.options
    }

    /// Returns the pools that the clients share.
    #[must_use]
    pub fn shares(&self) -> &Arc<Shares> {
        &self.inner.router.shares
    }

    /// Returns the connection that the running task serves, or else the member itself.
    #[inline]
    #[must_use]
    pub fn client(&self) -> Client {
        Client::current().unwrap_or_else(|| self.inner.own_client.clone())
    }

    /// Sets the function behind [`Handle::certificates`], which must not block. Only the first call
    /// counts.
    pub fn list_certificates_with(&self, list: impl Fn() -> Certificates + Send + Sync + 'static) {
        self.inner.certificates.get_or_init(|| Box::new(list));
    }

    /// Returns the certificates of this member and of its clients.
    #[must_use]
    pub fn certificates(&self) -> Certificates {
        self.inner.certificates.get().map(|list| list()).unwrap_or_default()
    }

    /// Waits until this member's database no longer holds the rows that a compaction removes.
    ///
    /// As in etcd, there is no timeout; the client decides how long it waits.
    ///
    /// # Errors
    /// `Stopped` when the member stops.
    pub async fn wait_compacted(&self, revision: Revision) -> Result<(), EtcdError> {
        let mut compacted = self.inner.compacted.clone();
        tokio::select! {
            done = compacted.wait_for(|finished| *finished >= revision) => {
                done.map(drop).map_err(|_| EtcdError::Stopped)
            }
            _ = self.stopped() => Err(EtcdError::Stopped),
        }
    }

    /// Calls `look` with the replicated state while holding the read lock, so `look` must return
    /// quickly.
    pub async fn with_machine<R>(&self, look: impl FnOnce(&Machine) -> R) -> R {
        look(&self.inner.shared.state.read_async().await.machine)
    }

    /// Like [`Handle::with_machine`], for a thread that may block.
    ///
    /// # Panics
    /// On a thread of the executor.
    pub fn with_machine_blocking<R>(&self, look: impl FnOnce(&Machine) -> R) -> R {
        look(&self.inner.shared.state.blocking_read().machine)
    }

    /// Calls `check` with a user's permissions, without waiting for an entry that is being applied.
    pub fn with_authorizer<R>(
        &self,
        identity: Identity<'_>,
        check: impl FnOnce(&Authorizer<'_>) -> R,
    ) -> R {
        self.inner.shared.logins.with_authorizer(identity, check)
    }

    /// Returns the members and the cluster version, without waiting for an entry that is being
    /// applied.
    #[must_use]
    pub fn membership(&self) -> Arc<Membership> {
        self.inner.shared.summary.membership()
    }

    /// Returns the revision of the key-value store, without waiting for an entry that is being applied.
    #[must_use]
    pub fn current_revision(&self) -> Revision {
        self.inner.shared.summary.revision()
    }

    /// Opens the [`Feed`] of the keys with these prefixes.
    ///
    /// # Panics
    /// If the member has had a feed before.
    #[must_use]
    pub fn feed(&self, prefixes: Vec<Vec<u8>>) -> Feed {
        Feed::open(&self.inner.shared, prefixes)
    }

    /// Returns the remaining seconds of a lease if this member knows them, as only the leader does.
    #[must_use]
    pub fn lease_seconds(&self, id: LeaseId) -> Option<i64> {
        self.inner.shared.leasing.remaining_seconds(id)
    }

    /// Returns the status of this member.
    pub async fn status(&self) -> Status {
        let shared = &self.inner.shared;
        let published = shared.state.read_async().await;
        let raft = shared.raft.view();
        let sizes = shared.state.sizes();
        let machine = &published.machine;
        let local = machine.membership().members.get(&shared.local);
        Status {
            member_id: shared.local,
            cluster_id: self.inner.cluster_id,
            leader: raft.leader,
            term: raft.term,
            commit: shared.raft.committed(),
            applied: shared.state.applied(),
            revision: machine.store().current_revision(),
            db_size: sizes.total_bytes,
            db_size_in_use: sizes.in_use_bytes,
            is_learner: local.is_some_and(|member| member.is_learner),
            cluster_version: machine.cluster_version(),
            alarms: machine.alarms(),
        }
    }

    /// Returns the bytes that count towards the quota: the pages in use, without the v2 history.
    #[must_use]
    pub fn quota_used_bytes(&self) -> u64 {
        self.inner.shared.quota.used_bytes()
    }

    /// Sets or clears the membership problem that [`Handle::why_unready`] reports.
    pub fn set_obstacle(&self, reason: Option<String>) {
        self.inner().obstacle.send_replace(reason);
    }

    /// Records whether the client ports still reject requests, for [`Handle::why_unready`].
    pub fn set_starting(&self, is_starting: bool) {
        self.inner().is_starting.store(is_starting, Ordering::Relaxed);
    }

    /// Returns why `/readyz` must fail even if reads succeed.
    #[must_use]
    pub fn why_unready(&self) -> Option<String> {
        let is_starting = self.inner().is_starting.load(Ordering::Relaxed);
        if let Some(obstacle) = &*self.inner().obstacle.borrow() {
            return Some(obstacle.clone());
        }
        is_starting.then(|| "waiting for a leader, and to catch up with it".to_owned())
    }

    /// Whether this member is a learner without `--learner-serves-clients`.
    #[must_use]
    pub fn is_restricted_learner(&self) -> bool {
        self.inner.shared.state.is_learner() && !self.options().policies.is_standby
    }

    /// Returns whether v2 auth is enabled in the state that this member has applied; takes no lock.
    #[must_use]
    pub fn is_v2_auth_on(&self) -> bool {
        self.inner.shared.state.is_v2_auth_on()
    }

    /// Returns the auth revision, or `None` while v3 auth is off; takes no lock.
    #[must_use]
    pub fn auth_revision(&self) -> Option<u64> {
        self.inner.shared.logins.auth_revision()
    }

    /// Returns the password of a v3 user that exists.
    #[must_use]
    pub fn password(&self, name: &str) -> Option<requests::access::Password> {
        self.inner.shared.logins.password(name)
    }

    /// Returns a receiver that is notified of each change of v2's or v3's auth.
    #[must_use]
    pub fn auth_changes(&self) -> watch::Receiver<()> {
        self.inner.shared.logins.changes()
    }

    /// Returns the user of the simple token with this random part, and extends its lifetime.
    #[must_use]
    pub fn token_user(&self, secret: &str) -> Option<Arc<str>> {
        self.inner.shared.logins.token_user(secret)
    }

    /// Returns the releases of all other members; `None` for one that this member has not heard
    /// from. For a member that is down, this is the release that it last ran.
    #[must_use]
    pub fn peer_releases(&self) -> Vec<Option<Release>> {
        let membership = self.membership();
        let peers = membership.members.keys().filter(|id| **id != self.local());
        peers.map(|id| self.inner.shared.releases.of(*id)).collect()
    }

    /// Returns a member that cannot apply v2 writes, and its release.
    #[must_use]
    pub fn member_without_v2(&self) -> Option<(Member, Release)> {
        let releases = &self.inner.shared.releases;
        if !releases.any_limited() {
            return None;
        }

        let membership = self.membership();
        let (member, release) = releases.without_v2(&membership)?;
        Some((member.clone(), release))
    }

    /// Returns the version of etcd that this member reports to clients.
    #[must_use]
    pub fn client_version(&self) -> String {
        let own = self.options().client_version.unwrap_or(&self.options().server_version);
        membership::announced_version(own, self.membership().version)
    }

    /// Returns the release of another member, if this member has heard from it.
    #[must_use]
    pub fn release_of(&self, id: NodeId) -> Option<Release> {
        self.inner.shared.releases.of(id)
    }

    /// Waits until this member has had no leader for three election timeouts.
    pub async fn leader_lost(&self) {
        let mut raft = self.inner.shared.raft.subscribe();
        loop {
            if raft.wait_for(|view| view.leader.is_none()).await.is_err() {
                return;
            }

            // An ordinary election also leaves this member without a leader for a moment.
            if !self.finds_leader().await {
                return;
            }
        }
    }

    /// Waits for the end of an election, and returns whether this member then has a leader. Gives
    /// up three election timeouts after the last leader was lost, and at once if this member has
    /// never had one.
    pub async fn finds_leader(&self) -> bool {
        let Shared { raft, options, .. } = &*self.inner.shared;
        let mut views = raft.subscribe();
        let timeout = ELECTIONS_AWAITED * options.timing.election_timeout();
        let deadline = match raft.leaderless_since() {
            Some(since) => (since + timeout).into(),
            None => Instant::now(),
        };

        let found = timeout_at(deadline, views.wait_for(|view| view.leader.is_some())).await;
        matches!(found, Ok(Ok(_)))
    }

    /// Returns the leader that this member knows.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        self.inner.shared.raft.view().leader
    }

    /// Returns the last known leader, and when this member learned of it.
    #[must_use]
    pub fn leadership(&self) -> Leadership {
        self.inner.shared.raft.leadership()
    }

    /// Returns when this member was started.
    #[must_use]
    pub fn started(&self) -> SystemTime {
        self.inner.started_at
    }

    /// Returns raft's status, once raft has published it.
    #[must_use]
    pub fn raft_status(&self) -> Option<consensus::Status> {
        self.inner.shared.raft.status()
    }

    /// Returns the counters of this member.
    #[must_use]
    pub fn stats(&self) -> &Stats {
        &self.inner.shared.stats
    }

    /// Returns the number of proposals that wait for their outcome.
    #[must_use]
    pub fn proposals_pending(&self) -> usize {
        self.inner.pending.load(Ordering::Relaxed)
    }

    /// Returns the transport to the peers, so that its counters can be read.
    #[must_use]
    pub fn transport(&self) -> &Transport {
        &self.inner.router.transport
    }

    /// Advances raft's clock, so that the first election starts sooner.
    pub fn advance_ticks(&self, ticks: usize) {
        for _ in 0..ticks {
            self.send(Input::Tick);
        }
    }

    /// Waits until this member has published its name and client URLs through the log. It does so
    /// after each start.
    pub async fn published(&self) {
        let mut published = self.inner.published.clone();
        if published.wait_for(|done| *done).await.is_err() {
            // The member has stopped before it could publish itself, so wait forever.
            std::future::pending().await
        }
    }

    /// Compares this member's data with that of the peers that respond. If it differs, and no
    /// majority agrees with it, the member stops, and the result is false.
    pub async fn passes_initial_check(&self) -> bool {
        let (sender, passed) = oneshot::channel();
        self.send(Message::Duties(ToDuties::CheckHashes(sender)));
        tokio::select! {
            Ok(()) = passed => true,
            _ = self.stopped() => false,
        }
    }

    /// Ends all streams to clients, so that their connections can be closed.
    pub fn close_streams(&self) {
        self.inner.shared.close_streams();
    }

    /// Opens a watch stream.
    #[must_use]
    pub fn watch_stream(&self) -> WatchStream {
        WatchStream::open(&self.inner.shared, Arc::clone(&self.inner.router) as _)
    }

    /// Registers a watcher of this member's v2 tree.
    ///
    /// # Errors
    /// `Stopped` when the member stops.
    /// The inner error has code 401: the events that the watcher asks for have been deleted.
    pub async fn watch_v2(&self, watch: Watch) -> Result<Result<V2Watch, V2Error>, EtcdError> {
        let Inner { router, v2_watchers, .. } = &*self.inner;
        let watcher = (watch, Slot::take(v2_watchers));
        tokio::select! {
            registered = requests::watch_v2(router.as_ref(), watcher) => registered,
            () = self.streams_closing() => Err(EtcdError::Stopped),
        }
    }

    /// Returns the number of watchers of this member's v2 tree, including those being registered.
    #[must_use]
    pub fn v2_watchers(&self) -> usize {
        self.inner.v2_watchers.load(Ordering::Relaxed)
    }

    /// Returns numbers about watch streams and their watchers, for metrics.
    #[must_use]
    pub fn watch_stats(&self) -> WatchStats {
        self.inner.shared.watch_stats()
    }

    /// Returns the commit index last published by raft; takes no lock.
    #[must_use]
    pub fn committed(&self) -> LogIndex {
        self.inner.shared.raft.committed()
    }

    /// Returns the term last published by raft.
    #[must_use]
    pub fn term(&self) -> Term {
        self.inner.shared.raft.view().term
    }

    /// Returns an image of the whole database at one moment, including everything applied before
    /// the call. The database does not reuse the image's pages until the image is dropped, so the
    /// file may grow meanwhile.
    ///
    /// # Errors
    /// [`EtcdError::Timeout`] when no commit finishes in time, [`EtcdError::Stopped`].
    pub async fn database_image(&self) -> Result<Box<dyn SnapshotBody>, EtcdError> {
        let view = self.commit_view().await?;
        Ok(Box::new(PinnedBody::new(view, Arc::clone(&self.inner.shared))))
    }

    /// Commits what is applied to the database, and returns a view of that.
    pub(crate) async fn commit_view(&self) -> Result<Arc<dyn backend::View>, EtcdError> {
        let (sender, receiver) = oneshot::channel();
        self.send(CaptureFor::Backup(sender));
        let view = timeout_at(self.deadline(), receiver).await.map_err(|_| EtcdError::Timeout)?;
        view.map_err(|_| EtcdError::Stopped)
    }

    /// Waits until streams to clients must end, because the server or this member stops.
    pub async fn streams_closing(&self) {
        let mut closing = self.inner.shared.closing();
        drop(closing.wait_for(|closing| *closing).await);
    }

    /// Waits until the member stops.
    pub async fn stopped(&self) -> StopReason {
        self.stop().wait().await
    }

    /// Sleeps for `duration`. Returns `false` if the member stops first.
    pub(crate) async fn sleep(&self, duration: Duration) -> bool {
        tokio::time::timeout(duration, self.stopped()).await.is_err()
    }

    /// Returns the executor of the steps. A request is cheapest if its connection runs there too.
    #[must_use]
    pub fn executor(&self) -> &Executor {
        &self.inner.router.executor
    }

    pub(crate) fn send(&self, message: impl Into<Message>) {
        self.inner.router.send(message.into());
    }

    pub(crate) fn stop(&self) -> &Stop {
        &self.inner.router.stop
    }

    pub(crate) fn inner(&self) -> &Arc<Inner> {
        &self.inner
    }

    /// Returns the leader. If there is none, waits for one until `deadline`.
    pub(crate) async fn leader_by(&self, deadline: Instant) -> Result<NodeId, EtcdError> {
        if let Some(leader) = self.leader() {
            return Ok(leader);
        }

        let mut raft = self.inner.shared.raft.subscribe();
        let known = async {
            tokio::select! {
                found = raft.wait_for(|view| view.leader.is_some()) => {
                    found.ok().and_then(|view| view.leader).ok_or(EtcdError::Stopped)
                }
                _ = self.stopped() => Err(EtcdError::Stopped),
            }
        };
        timeout_at(deadline, known).await.map_err(|_| EtcdError::Timeout)?
    }

    /// Returns the deadline of a request that begins now.
    pub(crate) fn deadline(&self) -> Instant {
        Instant::now() + self.inner.shared.options.timing.request_timeout()
    }
}
