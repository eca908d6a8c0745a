//! Starts a member, serves clients and shuts down.

use std::future::pending;
use std::ops::ControlFlow;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use api::Api;
use api::audit::Audit;
use config::datadir::DataOwner;
use config::url::texts;
use config::{ClusterState, Config};
use frontend::traces::Exporter;
use joining::Ending;
use membership::Member;
use nix::sys::signal::Signal;
use peers::Network;
use peers::client::Client;
use runtime::boot::{Booted, Found};
use runtime::{Handle, Node, Options, Start, StopReason};
use tokio::runtime::Builder;

use crate::automatic::Automatic;
use crate::clients::Clients;
use crate::dial::Dialer;
use crate::error::StartError;
use crate::member_options::{limits_of, options_of, tuning_of};
use crate::open::Opened;
use crate::ports::Ports;
use crate::secrets::Secrets;
use crate::serving::{Serving, V2Default, router_of};
use crate::{
    address, api_options, bootstrap, certificates, descriptors, dns_port, force, open, original,
    ports, proxy_mode, renewal, repair, shutdown, waiting,
};

/// How long a stopping leader lets client requests finish before it transfers its leadership. Slow
/// clients must not delay the next leader.
const HAND_OVER_AFTER: Duration = Duration::from_millis(500);
/// How often the connections to peers are checked before the election clock is advanced.
const ADVANCE_INTERVAL: Duration = Duration::from_millis(50);
/// Longest time for which the connections to peers are checked before the election clock is
/// advanced.
const ADVANCE_TIMEOUT: Duration = Duration::from_secs(5);

const REPAIR: Exit = Exit::Restart("restarting to repair corrupt files");

/// How a running server ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exit {
    /// The server was stopped by this signal. The process should now terminate itself with the same
    /// signal.
    Signal(i32),
    /// The member was removed from the cluster: exit code 0.
    Removed,
    /// The member failed, and the error has been logged: exit code 1.
    FatalError(String),
    /// The process should log this message and restart.
    Restart(&'static str),
}

impl Exit {
    pub(crate) fn by_signal(signal: Signal) -> Self {
        Self::Signal(signal as i32)
    }
}

/// Runs the server until it ends: as a member or a proxy, depending on the data directory and the
/// flags. A member records its requests in `audit`.
///
/// # Errors
/// [`StartError`] when the server could not start.
pub fn run(
    mut config: Config,
    owner: Option<DataOwner>,
    audit: Option<Arc<dyn Audit>>,
) -> Result<Exit, StartError> {
    // Fit the process to the memory, cores and file descriptors that it may use.
    let wanted_cores = usize::try_from(config.flags.cores).unwrap_or(usize::MAX);
    let memory = crate::memory::Memory::of(&config);
    memory.guard();
    let cores = platform::choose_cores(wanted_cores, memory.limit_bytes);
    tracing::info!(cores = cores.count, source = cores.source, "sized the thread pools");
    descriptors::prepare(&config);

    // A member serves clients and peers on its executor, and uses this runtime only for infrequent
    // work. A proxy has no executor, and serves its clients here.
    let is_proxy = proxy_mode::is_wanted(&config, owner);
    let mut builder =
        if is_proxy { Builder::new_multi_thread() } else { Builder::new_current_thread() };
    let runtime = builder
        .worker_threads(cores.count.min(2))
        .thread_name("background")
        .enable_all()
        .build()
        .map_err(|source| StartError::System { operation: "start runtime", source })?;

    let exit = runtime.block_on(async move {
        // As PID 1, a process ignores each signal for which it has no handler. So every phase that
        // may wait also waits for this future.
        let signal = pin!(shutdown::requested());

        renewal::prepare(&config.security)?;
        if is_proxy {
            let clients = ports::for_clients(&mut config)?;
            return proxy_mode::serve(&config, clients, signal).await;
        }
        serve(config, audit, signal).await
    });
    runtime.shutdown_timeout(Duration::from_secs(1));
    exit
}

/// Runs a member, from binding its ports to its shutdown.
async fn serve(
    mut config: Config,
    audit: Option<Arc<dyn Audit>>,
    mut signal: impl Future<Output = Signal> + Unpin,
) -> Result<Exit, StartError> {
    let api_options = api::Options { audit, ..api_options::load(&config)? };
    let exporter = start_exporter(&config)?;

    // Binding replaces port 0 in `config`, so it precedes everything that reads the URLs.
    let peers = ports::for_peers(&mut config)?;
    let clients = ports::for_clients(&mut config)?;
    let dns = dns_port::open(&config)?;

    let mut options = options_of(&config)?;
    let Secrets { root_password, join_key, .. } = Secrets::read(&config)?;
    let network = network_of(&config, &options, peers.len())?;
    let client = Client::new(Arc::clone(&network.connector));
    let automatic = (config.flags.initial_cluster_state == ClusterState::Auto)
        .then(|| Automatic::new(&config, &options, client.clone(), join_key))
        .transpose()?;

    // Open the data directory. This may wait for other members for any length of time.
    let ports = Ports { peers: &peers, clients: &clients };
    let opened = tokio::select! {
        biased;
        signal = &mut signal => return Ok(Exit::by_signal(signal)),
        opened = open_checked(&config, &mut options, &client, automatic.as_ref(), ports) => opened,
    };
    let Opened { booted, known: initial_members } = match opened {
        Err(StartError::Bootstrap(error)) if bootstrap::v2::falls_back(&config, &error) => {
            drop((peers, dns));
            return proxy_mode::serve(&config, clients, signal).await;
        }
        Err(error) => return Err(error),
        Ok(ControlFlow::Break(exit)) => return Ok(exit),
        Ok(ControlFlow::Continue(opened)) => opened,
    };

    // Start the member. Peers are served at once, because the member needs a quorum to become
    // ready.
    let v2_default = V2Default { flag: config.flags.enable_v2, found: booted.found };
    let node = start_node(&config, options, network, booted, initial_members.clone())?;
    let handle = node.handle().clone();
    let supervisor = automatic.as_ref().map(|automatic| automatic.supervise(&node)).transpose()?;
    peers.into_iter().try_for_each(|port| port.serve(handle.transport().clone()))?;

    // Serve clients until a signal arrives, a repair is due, automatic membership demands a stop,
    // or the member stops by itself.
    let audit = api_options.audit.clone();
    let api = Api::new(handle.clone(), api_options);
    let router = router_of(&config, &api, audit, exporter.as_ref(), dns.as_ref());
    let connections_max = descriptors::for_clients(&config);
    let served = Clients::new(handle.executor().clone(), limits_of(&config), connections_max);
    let mut spare_ports = if automatic.is_some() { ports::duplicate(&clients)? } else { vec![] };
    let serving = async {
        let frontend =
            Serving { config: &config, api, router, v2_default, root_password, initial_members };
        let is_ready = frontend.open(&served, clients, dns.as_ref(), automatic.as_ref()).await?;
        // If no repair can follow, wait forever: another branch of the `select!` ends the server.
        if !(is_ready && config.repairs_itself()) {
            pending::<()>().await;
        }
        repair::wanted(&handle).await;
        Ok::<_, StartError>(REPAIR)
    };
    let (chosen_exit, ending) = tokio::select! {
        signal = &mut signal => (Some(Exit::by_signal(signal)), None),
        exit = serving => (Some(exit?), None),
        Some(ending) = async { Some(supervisor?.await) } => (None, Some(ending)),
        _ = handle.stopped() => (None, None),
    };

    // A removed member keeps serving probes on the spare ports. After a signal or before a repair,
    // the ports must refuse connections from now on.
    if chosen_exit.is_some() {
        spare_ports.clear();
    }
    let own_exit = stop(&config, node, served, exporter).await;
    let exit = chosen_exit.unwrap_or(own_exit);
    drop(dns);

    // With automatic membership, the reason for the stop may decide how the next start goes.
    let was_member = v2_default.found == Found::Fresh || handle.leadership().leader.is_some();
    let ending = final_ending(&handle, &exit, ending);
    let (Some(automatic), Some(ending)) = (&automatic, ending) else { return Ok(exit) };
    tokio::select! {
        biased;
        signal = signal => Ok(Exit::by_signal(signal)),
        exit = automatic.conclude(ending, was_member, &spare_ports) => exit,
    }
}

/// Starts the exporter of traces, if tracing is on.
fn start_exporter(config: &Config) -> Result<Option<Exporter>, StartError> {
    let exporter = config.tracing.as_ref().map(Exporter::start).transpose();
    exporter.map_err(|source| StartError::System { operation: "start tracing", source })
}

/// Returns what automatic membership must act on after the member has stopped, if anything.
/// `diagnosed` is the ending that automatic membership found while the member was running.
fn final_ending(handle: &Handle, exit: &Exit, diagnosed: Option<Ending>) -> Option<Ending> {
    let removal = (*exit == Exit::Removed).then_some(Ending::Removed);
    runtime::hello::divergence(handle).or(diagnosed).or(removal)
}

/// Opens the data directory, and checks that the member may start from it. Returns `Break` if the
/// process must end or restart instead.
async fn open_checked(
    config: &Config,
    options: &mut Options,
    client: &Client,
    automatic: Option<&Automatic>,
    ports: Ports<'_>,
) -> Result<ControlFlow<Exit, Opened>, StartError> {
    if let Some(automatic) = automatic {
        return automatic.open(options, ports).await;
    }

    let opened = if options.force_new_cluster {
        force::open(config, options, client, ports).await?
    } else {
        // Record that this start has no `--force-new-cluster`, so that a later use of the flag
        // counts as new.
        force::forget(options)?;
        open::or_bootstrap(config, options, client).await?
    };

    // If the data is a copy of a running member's, only a signal ends this wait.
    original::hold_back_copy(config, client, &opened, ports).await?;
    Ok(ControlFlow::Continue(opened))
}

/// Returns the settings for connections to and from peers. The peer `ports` share one limit.
fn network_of(config: &Config, options: &Options, ports: usize) -> Result<Network, StartError> {
    let read_timeout = config.flags.raft_read_timeout.0;
    let write_timeout = config.flags.raft_write_timeout.0;
    let detects_lost_host = config.flags.detect_lost_host;
    Ok(Network {
        connector: Arc::new(Dialer::to_peers(config)?),
        read_timeout,
        write_timeout,
        heartbeat_interval: detects_lost_host.then_some(options.timing.tick),
        connections_max: descriptors::for_peers().div_ceil(ports.max(1)),
    })
}

/// Starts the member's steps, and the background tasks that accompany it.
fn start_node(
    config: &Config,
    options: Options,
    network: Network,
    booted: Booted,
    peers: Vec<Member>,
) -> Result<Node, StartError> {
    let member_count = booted.machine.membership().members.len().max(peers.len());
    let node = Node::start(Start {
        options,
        v2_enabled: config.flags.enable_v2.unwrap_or(!booted.found.is_adopted()),
        booted,
        peers: peers.clone(),
        peer_urls: texts(&config.flags.initial_advertise_peer_urls),
        name: config.flags.name.clone(),
        client_urls: texts(&config.flags.advertise_client_urls),
        v2_expires: true,
        network,
        tuning: tuning_of(config),
        runtime: tokio::runtime::Handle::current(),
    });
    let node = node.map_err(|source| StartError::System { operation: "start threads", source })?;

    let handle = node.handle();
    handle.list_certificates_with(certificates::lister(&config.security));
    tokio::spawn(crate::memory::follow_limit(handle.clone(), config.clone()));
    tokio::spawn(advance_ticks(handle.clone(), member_count));
    tokio::spawn(waiting::log_until_leader(handle.clone(), peers));
    tokio::spawn(address::announce_if_changed(handle.clone(), config.clone()));
    Ok(node)
}

/// Lets requests finish, and stops the member. Returns the exit that follows from its own state.
async fn stop(config: &Config, node: Node, served: Clients, exporter: Option<Exporter>) -> Exit {
    // Streams never end by themselves, and would keep their connections open.
    let handle = node.handle().clone();
    handle.close_streams();

    // If clients are slow to finish, the leadership is transferred without waiting for them.
    let mut stopping = pin!(served.stop(handle.options().timing.request_timeout()));
    let in_time = tokio::time::timeout(HAND_OVER_AFTER, &mut stopping).await;
    if in_time.is_err() {
        node.hand_over().await;
        stopping.await;
    }

    let reason = node.stop().await;
    if let Some(exporter) = exporter {
        exporter.stop().await;
    }

    match reason {
        StopReason::Removed => Exit::Removed,
        StopReason::FatalError(_) if config.repairs_itself() && handle.is_database_damaged() => {
            REPAIR
        }
        StopReason::FatalError(text) => Exit::FatalError(text),
        StopReason::Requested => Exit::by_signal(Signal::SIGTERM),
    }
}

/// Once at least two peers are connected, shortens the first election timeout to two ticks
/// (internals/peer-protocol.md). If there were a leader, it would send a heartbeat in that time. The
/// only member of a cluster does not wait for an election timeout at all.
async fn advance_ticks(handle: Handle, members: usize) {
    let ticks = handle.options().timing.election_ticks;
    if members == 1 || !handle.options().tick_advance {
        return;
    }

    let deadline = tokio::time::Instant::now() + ADVANCE_TIMEOUT;
    while tokio::time::Instant::now() < deadline {
        if handle.leader().is_some() {
            return;
        }
        if handle.transport().connected_peers().len() > 1 {
            handle.advance_ticks(ticks.saturating_sub(2));
            return;
        }
        tokio::time::sleep(ADVANCE_INTERVAL).await;
    }
}
