//! Starts a member, serves clients and shuts down.

use std::ffi::OsStr;
use std::io;
use std::net::IpAddr;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use api::Api;
use config::datadir::DataOwner;
use config::{ClusterState, Config};
use disk::Disk;
use edge::grpc::{Grpc, GrpcOptions};
use edge::http::{Access, HttpContext};
use edge::{Limits, Router};
use nix::sys::signal::Signal;
use node::boot::{self, BootError, Booted, Founding};
use node::{
    CompactionBudget, Handle, HistoryLimits, Node, Options, Paths, Policies, Start, StopReason,
    Timing,
};
use osdisk::OsDisk;

use crate::api_options;
use crate::bootstrap::{self, Attempt};
use crate::clients::Clients;
use crate::descriptors;
use crate::discovery;
use crate::error::StartError;
use crate::listeners::{Bound, bind};
use crate::proxy_mode;
use crate::repair;
use crate::secure::{ListenerProtocol, bind_clients};
use crate::shutdown;
use crate::waiting;

/// Limit for the threads that restore the state at a start.
const START_THREADS_MAX: usize = 8;
/// Size of a log segment, as in etcd.
const SEGMENT_BYTES: u64 = 64_000_000;
/// How long a start waits for the lock on the data directory, because the previous process may
/// still be stopping.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);
const LOCK_PAUSE: Duration = Duration::from_millis(50);
/// How long a stopping leader lets client requests finish before it transfers its leadership. Slow
/// clients must not delay the next leader.
const HAND_OVER_AFTER: Duration = Duration::from_millis(500);
/// How often the connections to peers are checked before the election clock is advanced.
const ADVANCE_PAUSE: Duration = Duration::from_millis(50);
/// Longest time for which the connections to peers are checked before the election clock is
/// advanced.
const ADVANCE_LIMIT: Duration = Duration::from_secs(5);

/// How long a starting server waits until the version of a new cluster is known, before it logs its
/// last line about the start.
const VERSION_PATIENCE: Duration = Duration::from_secs(1);
const VERSION_PAUSE: Duration = Duration::from_millis(20);

/// How a running server ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exit {
    /// The server was stopped by this signal. The process should now end itself with the same
    /// signal.
    Signal(i32),
    /// The member was removed from the cluster: exit code 0.
    Removed,
    /// The member failed, and the fault has been logged: exit code 1.
    Fault(String),
    /// A file is damaged. The program should start again, which repairs it.
    Repair,
}

/// Runs the server until it ends: as a member or a proxy, depending on the data directory and the
/// flags.
///
/// # Errors
/// [`StartError`] when the server could not start.
pub fn run(config: Config, owner: Option<DataOwner>) -> Result<Exit, StartError> {
    descriptors::prepare();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .thread_name("peer")
        .enable_all()
        .build()
        .map_err(|source| StartError::System { operation: "start runtime", source })?;
    let exit = runtime.block_on(async move {
        if proxy_mode::is_wanted(&config, owner) {
            return proxy_mode::serve(&config, bind_client_urls(&config)?).await;
        }
        serve(config).await
    });
    runtime.shutdown_timeout(Duration::from_secs(1));
    exit
}

async fn serve(config: Config) -> Result<Exit, StartError> {
    let api_options = api_options::load(&config)?;
    let peers = bind_peers(&config.listen_peer_urls)?;
    let clients = bind_client_urls(&config)?;
    let options = options_of(&config);
    let (booted, peer_members) = match open(&config, &options).await {
        Err(StartError::Discovery(error)) if discovery::falls_back(&config, &error) => {
            drop(peers);
            return proxy_mode::serve(&config, clients).await;
        }
        opened => opened?,
    };
    let v2_default = V2Default { flag: config.enable_v2, adopted: booted.adopted };
    let known = booted.machine.membership().members.len().max(peer_members.len());
    let initial = peer_members.clone();
    let node = Node::start(Start {
        options: options.clone(),
        booted,
        peers: peer_members,
        peer_urls: texts(&config.initial_advertise_peer_urls),
        name: config.name.clone(),
        client_urls: texts(&config.advertise_client_urls),
        v2_enabled: v2_default.flag.unwrap_or(!v2_default.adopted),
        v2_expires: true,
        runtime: tokio::runtime::Handle::current(),
    });
    let node = node.map_err(|source| StartError::System { operation: "start threads", source })?;
    let handle = node.handle().clone();
    for bound in peers {
        let listener = bound
            .into_peer_listener()
            .map_err(|source| StartError::System { operation: "serve peers", source })?;
        let transport = handle.transport().clone();
        tokio::spawn(async move { transport.serve(listener, std::future::pending()).await });
    }
    tokio::spawn(advance_ticks(handle.clone(), known));
    tokio::spawn(waiting::log_until_leader(handle.clone(), initial));
    let ended = serve_clients(&config, api_options, &handle, clients, v2_default).await?;
    let (exit, served) = ended;
    if let Some(served) = served {
        handle.close_streams();
        let mut stopping = pin!(served.stop(options.timing.request_timeout()));
        if tokio::time::timeout(HAND_OVER_AFTER, &mut stopping).await.is_err() {
            node.hand_over().await;
            stopping.await;
        }
    }
    let reason = node.stop().await;
    Ok(exit.unwrap_or(match reason {
        StopReason::Removed => Exit::Removed,
        StopReason::Fault(_) if config.self_repair && handle.is_database_damaged() => Exit::Repair,
        StopReason::Fault(text) => Exit::Fault(text),
        StopReason::Requested => Exit::Signal(Signal::SIGTERM as i32),
    }))
}

fn bind_client_urls(config: &Config) -> Result<Vec<(Bound, ListenerProtocol)>, StartError> {
    let acceptor = config.client_tls.as_ref().map(tls::server).transpose()?;
    let clients = bind_clients(&config.listen_client_urls, acceptor.as_ref())?;
    tracing::info!(kind = "client", urls = ?texts(&config.listen_client_urls), "configured listeners");
    Ok(clients)
}

/// The settings that decide whether the v2 API is served.
#[derive(Clone, Copy, Debug)]
struct V2Default {
    flag: Option<bool>,
    adopted: bool,
}

impl V2Default {
    /// Decides whether the v2 API is served: as `--enable-v2` says, if it is set. Otherwise v2 is
    /// on if this implementation created the data directory, or if the directory holds v2 keys.
    /// Call this only after the log has been replayed.
    fn decide(self, handle: &Handle) -> bool {
        let has_keys = || handle.with_machine(|machine| machine.v2().has_children("/1"));
        self.flag.unwrap_or_else(|| !self.adopted || has_keys())
    }
}

type Ended = (Option<Exit>, Option<Clients>);

/// Serves clients from the time when the member has published itself to the cluster until a signal
/// arrives or the member stops.
async fn serve_clients(
    config: &Config,
    api_options: api::Options,
    handle: &Handle,
    listeners: Vec<(Bound, ListenerProtocol)>,
    v2_default: V2Default,
) -> Result<Ended, StartError> {
    let signal = shutdown::requested();
    tokio::pin!(signal);
    tokio::select! {
        () = handle.published() => {}
        signal = &mut signal => return Ok((Some(Exit::Signal(signal as i32)), None)),
        _ = handle.stopped() => return Ok((None, None)),
    }
    let grpc = Grpc::new(Api::new(handle.clone(), api_options), &grpc_options(config));
    let mut context = HttpContext::new(handle, v2_default.decide(handle));
    context.v2_needs_v3_root &= config.enable_v2.is_none();
    context.gateway_enabled = config.enable_grpc_gateway;
    context.access =
        Access { hosts: config.serving.hosts.clone(), origins: config.serving.origins.clone() };
    context.client_cert_auth = config.client_tls.as_ref().is_some_and(|tls| tls.client_cert_auth);
    let router = Router::new(handle.clone(), grpc, context);
    let system = |source| StartError::System { operation: "serve clients", source };
    let clients = Clients::start(handle, &router, limits_of(config)).map_err(system)?;
    for (bound, protocol) in listeners {
        tokio::spawn(clients.accept(bound, protocol).map_err(system)?);
    }
    log_ready(config);
    tokio::spawn(log_endpoints(handle.clone(), config::url::join(&config.advertise_client_urls)));
    notify_ready();
    let exit = tokio::select! {
        signal = &mut signal => {
            tracing::info!(signal = %signal, "received signal; shutting down");
            Some(Exit::Signal(signal as i32))
        }
        () = repair::wanted(handle), if config.self_repair => Some(Exit::Repair),
        _ = handle.stopped() => None,
    };
    Ok((exit, Some(clients)))
}

/// Logs that the start is complete.
fn log_ready(config: &Config) {
    tracing::info!("ready to serve client requests");
    for url in &config.listen_client_urls {
        let address = url.address();
        if url.scheme().is_tls() {
            tracing::info!(address, "serving client traffic securely");
        } else if is_local(url) {
            tracing::info!(address, "serving client traffic of this machine");
        } else {
            tracing::info!(
                address,
                "serving client traffic insecurely; this is strongly discouraged!"
            );
        }
    }
}

/// Ends the log of the start with a line that can be copied into a shell. The leader of a new
/// cluster logs the cluster version at about the same time, so this function waits a moment for
/// that log line.
async fn log_endpoints(handle: Handle, endpoints: String) {
    let deadline = tokio::time::Instant::now() + VERSION_PATIENCE;
    let mut has_version = false;
    while !has_version && tokio::time::Instant::now() < deadline {
        // The cluster version can be read slightly earlier than it is logged. So there is a pause
        // even after it was found.
        has_version = handle.with_machine(|machine| machine.cluster_version().is_some());
        tokio::time::sleep(VERSION_PAUSE).await;
    }
    tracing::info!("clients can connect: etcdctl --endpoints={endpoints}");
}

/// Returns whether `url` accepts connections only from processes on this machine.
fn is_local(url: &config::EndpointUrl) -> bool {
    let ip = url.host().parse::<IpAddr>();
    url.scheme().is_unix() || url.host() == "localhost" || ip.is_ok_and(|ip| ip.is_loopback())
}

fn bind_peers(urls: &[config::EndpointUrl]) -> Result<Vec<Bound>, StartError> {
    let bound: Result<Vec<Bound>, StartError> = urls.iter().map(bind).collect();
    if bound.is_ok() {
        tracing::info!(kind = "peer", urls = ?texts(urls), "configured listeners");
    }
    bound
}

async fn open(
    config: &Config,
    options: &Options,
) -> Result<(Booted, Vec<membership::Member>), StartError> {
    let has_log = boot::has_log(options)
        .map_err(|source| StartError::System { operation: "look for log", source })?;
    if has_log {
        if config.discovery.is_some() {
            tracing::warn!(
                "discovery token is ignored since cluster already initialized; valid logs are found"
            );
        }
        let booted = match open_with(options, None).await {
            Err(StartError::Boot(error)) => {
                let peers = repair::begin(config, options, error).await?;
                return Ok((open_with(options, None).await?, peers));
            }
            opened => opened?,
        };
        let cut_short = booted.unfounded && config.initial_cluster_state == ClusterState::New;
        if !cut_short {
            return Ok((booted, Vec::new()));
        }
    }
    let attempt = if has_log { Attempt::Again } else { Attempt::First };
    let plan = bootstrap::plan(config, options.cluster_version_max(), attempt).await?;
    Ok((open_with(options, Some(plan.founding)).await?, plan.peers))
}

async fn open_with(options: &Options, founding: Option<Founding>) -> Result<Booted, StartError> {
    let options = options.clone();
    let opened = tokio::task::spawn_blocking(move || open_with_retry(&options, founding.as_ref()));
    let booted = opened.await.map_err(|error| StartError::System {
        operation: "open data directory",
        source: io::Error::other(error),
    })??;
    Ok(booted)
}

/// Opens the data directory; retries for a while if another process has locked it.
fn open_with_retry(options: &Options, founding: Option<&Founding>) -> Result<Booted, BootError> {
    let deadline = Instant::now() + LOCK_TIMEOUT;
    let mut warned = false;
    loop {
        match boot::open(options, founding) {
            Err(BootError::InUse { path }) if Instant::now() < deadline => {
                if !warned {
                    warned = true;
                    tracing::warn!(path = %path.display(), "db file is flocked by another process");
                }
                std::thread::sleep(LOCK_PAUSE);
            }
            result => return result,
        }
    }
}

fn options_of(config: &Config) -> Options {
    let ticks = usize::try_from(config.election_ticks()).unwrap_or(usize::MAX);
    let timing = Timing { tick: Duration::from_millis(config.heartbeat_ms), election_ticks: ticks };
    Options {
        disk: Arc::new(OsDisk) as Arc<dyn Disk>,
        paths: Paths::new(Path::new(&config.data_dir), config.wal_dir.as_deref()),
        timing,
        pre_vote: config.pre_vote,
        tick_advance: config.initial_election_tick_advance,
        snapshot_count: config.snapshot_count,
        catchup_entries: config.snapshot_catchup_entries,
        max_wals: config.max_wals,
        max_snapshots: config.max_snapshots,
        quota_bytes: config
            .quota_limit_bytes()
            .map_or(0, |bytes| i64::try_from(bytes).unwrap_or(i64::MAX)),
        v2_history: HistoryLimits {
            events: config.v2_history_events,
            bytes: config.v2_history_bytes,
        },
        max_request_bytes: config.max_request_bytes,
        warning_apply_duration: config.serving.warning_apply_duration,
        compaction: CompactionBudget {
            batch_rows: config.serving.compaction_batch_rows,
            pause: config.serving.compaction_pause,
        },
        policies: Policies {
            retention: config.retention,
            clears_quota_alarm: config.clears_quota_alarm,
            checkpoints_leases: config.checkpoints_leases,
            token_ttl: config.auth.token_ttl,
            scrub_interval: config.scrub_interval,
            scrub_bytes_per_second: config.scrub_bytes_per_second,
        },
        max_learners: usize::try_from(config.max_learners).unwrap_or(usize::MAX),
        no_sync: config.unsafe_no_fsync,
        strict_reconfig_check: config.strict_reconfig_check,
        force_new_cluster: config.force_new_cluster,
        server_version: config::version::SERVER.to_owned(),
        seed: seed(),
        segment_bytes: SEGMENT_BYTES,
        start_threads: start_threads(),
    }
}

fn grpc_options(config: &Config) -> GrpcOptions {
    GrpcOptions {
        extensive_metrics: config.serving.extensive_metrics,
        warning_unary_request_duration: config.serving.warning_unary_request_duration,
    }
}

fn limits_of(config: &Config) -> Limits {
    Limits {
        streams: config.serving.max_concurrent_streams,
        ping_min_time: config.serving.keepalive_min_time,
        ping_interval: config.serving.keepalive_interval,
        ping_timeout: config.serving.keepalive_timeout,
        ..Limits::default()
    }
}

/// Returns how many threads restore the state at a start: one for each processor, up to a limit
/// above which merging the results costs more than the threads save.
fn start_threads() -> usize {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    processors.min(START_THREADS_MAX)
}

/// Returns a seed that differs between members started at the same moment, so that their election
/// jitter differs.
fn seed() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let nanos = u64::try_from(now.as_nanos() & u128::from(u64::MAX)).unwrap_or(0);
    nanos ^ (u64::from(std::process::id()) << 32)
}

/// Once peers are connected, shortens the first election timeout to two ticks (peer-protocol.md 8).
/// If there were a leader, it would already have sent a heartbeat. The only member of a cluster
/// does not wait for peers at all.
async fn advance_ticks(handle: Handle, members: usize) {
    let ticks = handle.options().timing.election_ticks;
    if members == 1 || !handle.options().tick_advance {
        return;
    }
    let deadline = tokio::time::Instant::now() + ADVANCE_LIMIT;
    while tokio::time::Instant::now() < deadline {
        if handle.leader() != types::NodeId(0) {
            return;
        }
        if handle.transport().connected_peers().len() > 1 {
            handle.advance_ticks(ticks.saturating_sub(2));
            return;
        }
        tokio::time::sleep(ADVANCE_PAUSE).await;
    }
}

/// Tells the process supervisor (for example systemd) that the server is ready, if `$NOTIFY_SOCKET`
/// is set.
pub(crate) fn notify_ready() {
    let Some(path) = std::env::var_os("NOTIFY_SOCKET") else { return };
    let sent = notify(&path, b"READY=1");
    if let Err(error) = sent {
        tracing::warn!(%error, "failed to notify the supervisor");
    }
}

/// Sends `message` to the unix socket of the supervisor. An `address` that begins with `@` is an
/// abstract socket address and not the path of a file.
fn notify(address: &OsStr, message: &[u8]) -> io::Result<usize> {
    let socket = UnixDatagram::unbound()?;
    match address.as_bytes().strip_prefix(b"@") {
        Some(name) => socket.send_to_addr(message, &SocketAddr::from_abstract_name(name)?),
        None => socket.send_to(message, address),
    }
}

fn texts(urls: &[config::EndpointUrl]) -> Vec<String> {
    urls.iter().map(|url| url.as_str().to_owned()).collect()
}
