//! Starts and stops a member.

mod hand_over;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use executor::{Executor, Task};
use member::boot::Booted;
use member::message::Query;
use member::steps::{Attributes, Setup, Steps};
use member::{Options, Shared, SystemClock, Tuning};
use membership::Member;
use peers::{CallPool, Network, Transport};
use tokio::sync::{Notify, mpsc};

use crate::handle::Handle;
use crate::peer_api::NodeApi;
use crate::queries;
use crate::threads::queues::Queues;
use crate::threads::removal::Removal;
use crate::threads::router::Router;
use crate::threads::stop::{Stop, StopReason};
use crate::threads::{step_tasks, step_threads};

/// How long shutdown waits for the archive store to accept the last entries. The next writer adds
/// any that are missing.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(2);
/// How often shutdown checks whether the threads of the archive have ended.
const ARCHIVE_POLL: Duration = Duration::from_millis(4);
/// How often shutdown checks whether a snapshot has been saved.
const SNAPSHOT_POLL: Duration = Duration::from_millis(5);

/// Everything that is needed to start a member.
pub struct Start {
    /// Settings of the member.
    pub options: Options,
    /// The opened files and the restored state, as returned by [`crate::boot::open`].
    pub booted: Booted,
    /// Members known before the log is applied: those of the new cluster, or of the running cluster
    /// that this member joins.
    pub peers: Vec<Member>,
    /// Peer URLs that this member advertises.
    pub peer_urls: Vec<String>,
    /// Name of this member, published through the log.
    pub name: String,
    /// Client URLs of this member, published through the log.
    pub client_urls: Vec<String>,
    /// Whether the v2 API is served. The cluster version must then stay at one that supports v2.
    pub v2_enabled: bool,
    /// Whether v2 nodes are removed when their TTL expires.
    pub v2_expires: bool,
    /// How peers are reached.
    pub network: Network,
    /// Sizes of batches and queues.
    pub tuning: Tuning,
    /// The runtime for infrequent work: snapshots, the pipeline and calls to peers.
    pub runtime: tokio::runtime::Handle,
}

/// A running member. Dropping it ends its tasks as a crash would.
pub struct Node {
    handle: Handle,
    api: Arc<NodeApi>,
    tasks: Vec<Task<()>>,
    threads: Vec<JoinHandle<()>>,
    /// The threads that may be waiting for the store of the archive.
    archivers: Vec<JoinHandle<()>>,
}

impl Drop for Node {
    fn drop(&mut self) {
        self.handle.executor().stop();
    }
}

impl Node {
    /// Starts the steps of a member.
    ///
    /// # Errors
    /// The OS error when a thread cannot be started.
    pub fn start(start: Start) -> std::io::Result<Self> {
        let Start { options, booted, peers, peer_urls, name, client_urls, runtime, .. } = start;
        let local = booted.metadata.node_id;
        let cluster_id = booted.metadata.cluster_id;
        let known: Vec<Member> = booted.machine.membership().members.values().cloned().collect();
        let transport = transport_options(&options, &booted, peer_urls, start.network);
        let calls = CallPool::new(Arc::clone(&transport.network.connector));
        let setup = Setup {
            options,
            tuning: start.tuning,
            duties: duties::Settings { v2_enabled: start.v2_enabled, v2_expires: start.v2_expires },
            attributes: Attributes { name, client_urls },
            clock: Arc::new(SystemClock),
        };

        // The steps need the router, and the router needs the state that the steps share. So the
        // router is created in a callback.
        let executor = Executor::start()?;
        let (query_sender, query_receiver) = mpsc::unbounded_channel();
        let (steps, (router, api)) = Steps::new(booted, setup, |shared| {
            let (router, api) = connect(shared, transport, query_sender, executor, &runtime);
            (Arc::clone(&router) as _, (router, api))
        });

        let published = steps.duties.published();
        let compacted = steps.compact.finished();
        let handle = Handle::new(&router, cluster_id, calls, published, compacted);
        api.attach(handle.clone());
        for peer in known.iter().chain(&peers).filter(|peer| peer.id != local) {
            router.transport.add_peer(peer.id, &peer.peer_urls);
        }

        // Each step whose work is long or waits for the disk gets a thread.
        let spawner = step_threads::Spawner { router: &router };
        let threads = vec![
            spawner.spawn("flusher", steps.flush, |queues| &queues.flush)?,
            spawner.spawn("snapshots", steps.snapshots, |queues| &queues.snapshots)?,
            spawner.spawn("compactor", steps.compact, |queues| &queues.compact)?,
            spawner.spawn("watch-catch-up", steps.catch_up, |queues| &queues.catch_up)?,
            spawner.spawn("v2-history", steps.v2_search, |queues| &queues.v2_search)?,
            spawner.spawn("fetch", steps.fetch, |queues| &queues.fetch)?,
            spawner.spawn("scrub", steps.scrub, |queues| &queues.scrub)?,
        ];
        let mut archivers = Vec::new();
        if let Some((archive, bases)) = steps.archive {
            archivers.push(spawner.spawn_archiver("archive", archive, |queues| &queues.archive)?);
            archivers.push(spawner.spawn_archiver("bases", bases, |queues| &queues.bases)?);
        }

        // The steps on the request path share the executor with the connections.
        let tasks = vec![
            step_tasks::spawn_log(steps.log, &router),
            step_tasks::spawn_apply(steps.apply, &router),
            step_tasks::spawn(steps.publish, |queues| &queues.publish, &router),
            step_tasks::spawn(steps.duties, |queues| &queues.duties, &router),
            step_tasks::spawn_raft(steps.raft, &router),
        ];
        runtime.spawn(queries::respond_to_all(handle.clone(), query_receiver));
        Ok(Self { handle, api, tasks, threads, archivers })
    }

    /// Returns the handle through which other crates use this member.
    #[must_use]
    pub fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Accepts hellos from now on. Later calls have no effect.
    pub fn accept_hellos(&self, responder: crate::hello::Responder) {
        drop(self.api.responder.set(responder));
    }

    /// Transfers the leadership if this member has it, then stops the steps and writes their
    /// pending data. Returns why the member stopped.
    pub async fn stop(mut self) -> StopReason {
        // The hand-over and the snapshot both need the steps, which have already ended after a
        // removal or a fatal error.
        if self.handle.stop().reason().is_none() {
            self.hand_over().await;
            self.finish_owed_snapshot().await;
        }

        self.handle.stop().begin(StopReason::Requested);
        for task in std::mem::take(&mut self.tasks) {
            task.await;
        }
        let threads = std::mem::take(&mut self.threads);
        let joined = tokio::task::spawn_blocking(move || {
            for thread in threads {
                drop(thread.join());
            }
        });
        drop(joined.await);

        // The threads of the archive are not joined, because a hung store would block the shutdown.
        let deadline = Instant::now() + ARCHIVE_TIMEOUT;
        while !self.archivers.iter().all(JoinHandle::is_finished) && Instant::now() < deadline {
            tokio::time::sleep(ARCHIVE_POLL).await;
        }

        self.handle.transport().stop().await;
        self.handle.stop().reason().unwrap_or(StopReason::Requested)
    }

    /// Waits for the snapshot that follows a change of the cluster version.
    ///
    /// An operator may change the cluster version, and at once replace this member by Go's etcd of
    /// that version. Without the snapshot that follows the change, Go would stop at an old entry.
    async fn finish_owed_snapshot(&self) {
        let owes_snapshot = &self.handle.inner().shared.owes_snapshot;
        let deadline = Instant::now() + self.handle.options().timing.request_timeout();
        while owes_snapshot.load(Ordering::Relaxed) {
            if Instant::now() >= deadline {
                tracing::warn!(
                    "stopping without a snapshot of the new cluster version, so Go's etcd may fail \
                     to open this data directory; run etch on it until it has saved a snapshot"
                );
                return;
            }
            tokio::time::sleep(SNAPSHOT_POLL).await;
        }
    }
}

/// Returns the settings of the transport to the peers.
fn transport_options(
    options: &Options,
    booted: &Booted,
    peer_urls: Vec<String>,
    network: Network,
) -> peers::Options {
    let defaults = peers::Options::new(
        booted.metadata.node_id,
        booted.metadata.cluster_id,
        options.server_version.clone(),
        options.timing.election_timeout(),
        peer_urls,
    );

    // Peers with different fingerprints refuse each other. Only automatic membership tells the
    // operator how to resolve such a refusal, so the fingerprint is set only in that mode.
    let fingerprint =
        if options.policies.is_automatic { booted.stored.known_fingerprint() } else { None };
    peers::Options {
        network,
        fingerprint,
        archives: options.archive.is_some(),
        removed: booted.stored.committed.removed.clone(),
        ..defaults
    }
}

/// Creates the queues of the steps, and starts the transport to the peers.
fn connect(
    shared: &Arc<Shared>,
    options: peers::Options,
    queries: mpsc::UnboundedSender<Query>,
    executor: Executor,
    runtime: &tokio::runtime::Handle,
) -> (Arc<Router>, Arc<NodeApi>) {
    let shared = Arc::clone(shared);
    let queues = Arc::<Queues>::default();
    let stop = Stop::new(Arc::clone(&shared), Arc::clone(&queues));
    let removal = Arc::new(Removal::new(stop.clone(), runtime.clone()));

    let api =
        Arc::new(NodeApi::new(Arc::clone(&shared), Arc::clone(&queues), Arc::clone(&removal)));
    let transport = Transport::start(options, Arc::clone(&api) as _, runtime, &executor);

    // To reclaim memory, the pools wake the step `Publish`, which takes back queued events.
    let reclaim = {
        let queues = Arc::clone(&queues);
        move || queues.publish.push(())
    };
    let shares = crate::pools::create(shared.memory_limit_bytes(), reclaim);

    let router = Router {
        shared,
        executor,
        queues,
        stop,
        removal,
        transport,
        queries,
        damage_found: Notify::new(),
        shares,
    };
    (Arc::new(router), api)
}
