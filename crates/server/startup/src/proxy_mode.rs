//! Runs the process as a v2 proxy in front of a cluster instead of as a member.
//!
//! Owns:       the client connections and the shutdown of the proxy.
//! Uses:       `v2proxy` to forward requests; `bootstrap` and the flags to find the members.
//! Never:      has a peer listener, a log or a database.
//! Invariants: members stored in the file of an earlier run take precedence over flags and
//!             discovery.
//! Source:     etcd 3.4's v2 API.

use std::sync::Arc;

use config::bootstrap::{BootstrapError, parse_initial_cluster};
use config::datadir::DataOwner;
use config::{Config, ProxyMode};
use frontend::Limits;
use http::Version;
use httpserver::ConnectionSlots;
use nix::sys::signal::Signal;
use peers::Connector;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use v2proxy::{ClusterFile, Proxy, Setup};

use crate::bootstrap;
use crate::clients::{self, ACCEPT_BACKOFF, Listener};
use crate::dial::Dialer;
use crate::error::StartError;
use crate::member_options::{listed_origins, web_pages};
use crate::ports::ClientPort;
use crate::ready::notify_ready;
use crate::run::Exit;
use crate::secure::{Client, Connection, Frontend, ListenerProtocol, Serving, Stream};

/// File descriptors needed per client: its own connection, one to a member, and an idle one kept
/// for the next request.
const DESCRIPTORS_PER_CLIENT: usize = 3;

/// Returns whether the process must run as a proxy. The content of the data directory takes
/// precedence over `--proxy`.
pub(crate) fn is_wanted(config: &Config, owner: Option<DataOwner>) -> bool {
    owner.map_or(config.proxy.mode != ProxyMode::Off, |owner| owner == DataOwner::Proxy)
}

/// Runs the proxy, which serves clients until a signal stops the process.
pub(crate) async fn serve(
    config: &Config,
    ports: Vec<ClientPort>,
    mut signal: impl Future<Output = Signal> + Unpin,
) -> Result<Exit, StartError> {
    tracing::info!("proxy: this proxy supports v2 API only!");
    if config.dns.is_some() {
        tracing::warn!("a v2 proxy does not serve --listen-dns; give that flag to the members");
    }

    let clients_max = crate::descriptors::for_clients(config) / DESCRIPTORS_PER_CLIENT;
    let clients_max = clients_max.clamp(1, Semaphore::MAX_PERMITS);

    // Finding the members may take any length of time.
    let proxy = tokio::select! {
        biased;
        signal = &mut signal => return Ok(Exit::by_signal(signal)),
        proxy = start(config, clients_max) => proxy?,
    };

    let limits = ConnectionLimits {
        connections: Arc::new(Semaphore::new(clients_max)),
        slots: clients::slots(clients_max),
    };
    let (stop, stopped) = watch::channel(false);
    let mut accepting = JoinSet::new();
    for ClientPort { bound, protocol, scope } in ports {
        if scope == frontend::Scope::Metrics || scope.is_console() {
            tracing::warn!(
                "a v2 proxy does not serve --listen-metrics-urls or --listen-console-urls"
            );
            continue;
        }
        let listener = Listener::new(bound)
            .map_err(|source| StartError::System { operation: "serve clients", source })?;
        accepting.spawn(accept(listener, protocol, proxy.clone(), limits.clone(), stopped.clone()));
    }

    for url in &config.flags.listen_client_urls {
        tracing::info!(host = url.as_str(), "proxy started listening on client requests");
    }
    notify_ready();

    // Each listener's task ends after the last of its connections.
    let signal = signal.await;
    stop.send_replace(true);
    while accepting.join_next().await.is_some() {}
    Ok(Exit::by_signal(signal))
}

/// Finds the members, and returns the proxy that forwards to them.
async fn start(config: &Config, clients_max: usize) -> Result<Proxy, StartError> {
    let dialer = Arc::new(Dialer::new(&config.proxy.tls)?);
    let has_peer_tls =
        config.security.to_peers.ca.is_some() || config.security.to_peers.cert.is_some();
    let file = ClusterFile::below(&config.flags.data_dir)?;
    let peer_urls = peer_urls(config, &file).await?;

    let setup = Setup {
        requests_max: clients_max,
        settings: config.proxy.clone(),
        origins: listed_origins(config),
        pages: web_pages(config),
        peer_urls,
        file,
        clients: Arc::clone(&dialer) as Arc<dyn Connector>,
        peers: if has_peer_tls { Arc::new(Dialer::to_peers(config)?) } else { dialer },
    };
    Ok(Proxy::start(setup).await)
}

/// Returns the peer URLs from which the proxy can request the member list.
async fn peer_urls(config: &Config, file: &ClusterFile) -> Result<Vec<String>, StartError> {
    if let Some(peer_urls) = file.read()? {
        let path = file.path().display();
        if config.v2_bootstrap.is_some() {
            tracing::warn!(
                cluster_file = %path,
                "discovery token ignored since the proxy has already been initialized; valid cluster file found"
            );
        }
        tracing::info!(?peer_urls, cluster_file = %path, "proxy using peer URLs from cluster file");
        return Ok(peer_urls);
    }

    let cluster = match (&config.v2_bootstrap, &config.srv_bootstrap) {
        (Some(service), _) => bootstrap::v2::find_cluster(service).await?,
        (None, Some(records)) => bootstrap::srv::find_cluster(records, None).await?,
        (None, None) => config.flags.initial_cluster.clone(),
    };
    let members = parse_initial_cluster(&cluster).map_err(BootstrapError::Map)?;
    let mut peer_urls: Vec<String> =
        members.iter().flat_map(|(_, urls)| urls).map(|url| url.as_str().to_owned()).collect();
    if peer_urls.is_empty() {
        return Err(BootstrapError::Unset.into());
    }

    peer_urls.sort();
    tracing::info!(?peer_urls, "proxy using peer URLs");
    Ok(peer_urls)
}

/// The limits for all connections and for idle ones, which the listeners of the proxy share.
#[derive(Clone)]
struct ConnectionLimits {
    connections: Arc<Semaphore>,
    slots: Arc<ConnectionSlots>,
}

/// Accepts client connections until the proxy stops. Once the limit for connections is reached,
/// further ones wait in the kernel.
async fn accept(
    listener: Listener,
    protocol: ListenerProtocol,
    proxy: Proxy,
    limits: ConnectionLimits,
    mut stopped: watch::Receiver<bool>,
) {
    let handshake_timeout = Limits::default().start_timeout;
    let mut served = JoinSet::new();
    loop {
        let next = async {
            let permit = Arc::clone(&limits.connections).acquire_owned().await;
            (permit, listener.accept().await)
        };
        tokio::select! {
            (permit, accepted) = next => match accepted {
                Ok(socket) => {
                    let connection = Connection {
                        frontend: Box::new(ProxyFrontend(proxy.clone())),
                        handshake_timeout,
                        slot: limits.slots.take(),
                        has_data: false,
                        stopped: stopped.clone(),
                    };
                    let protocol = protocol.clone();
                    served.spawn(async move {
                        connection.serve(socket, protocol).await;
                        drop(permit);
                    });
                }
                Err(error) => {
                    tracing::warn!(%error, "failed to accept a client connection");
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                }
            },
            Some(_) = served.join_next(), if !served.is_empty() => {}
            () = clients::stop_requested(&mut stopped) => break,
        }
    }

    while served.join_next().await.is_some() {}
}

/// Passes the connections of a client listener to the proxy.
struct ProxyFrontend(Proxy);

impl Frontend for ProxyFrontend {
    fn serve(
        self: Box<Self>,
        stream: Box<dyn Stream>,
        client: Client,
        stopped: watch::Receiver<bool>,
    ) -> Serving {
        let version = if client.speaks_http2 { Version::HTTP_2 } else { Version::HTTP_11 };
        Box::pin(async move {
            self.0.serve(stream, version, client.remote, client.slot, stopped).await;
        })
    }
}
