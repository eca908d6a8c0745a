//! Starts the only member of a cluster for a test, and serves it over in-memory connections.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use frontend::grpc::{Grpc, GrpcOptions};
use frontend::http::HttpContext;
use frontend::{ConsoleOptions, Limits, Router, serve_connection};
use httpserver::ConnectionSlot;
use hyper_util::rt::TokioIo;
use runtime::boot::{self, BootstrapData};
use runtime::{CompactionBudget, Node, Options, Paths, Start, Timing};
use simdisk::SimDisk;
use tokio::io::DuplexStream;
use tokio::sync::watch;
use tonic::transport::{Channel, Endpoint};

/// Buffer size of an in-memory connection.
const PIPE_BYTES: usize = 64 * 1024;
const PEER_URL: &str = "http://127.0.0.9:2380";

/// The client address that the server sees in all tests.
pub(crate) const CLIENT: SocketAddr =
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(127, 0, 0, 7)), 40_000);

/// Settings of the member that tests may change.
pub(crate) struct Setup {
    pub(crate) options: Options,
    pub(crate) api: api::Options,
    pub(crate) grpc: GrpcOptions,
    pub(crate) limits: Limits,
    pub(crate) console: ConsoleOptions,
}

/// A running member.
pub(crate) struct Member {
    pub(crate) node: Node,
    pub(crate) router: Router,
    limits: Limits,
    stop: watch::Sender<bool>,
}

impl Setup {
    pub(crate) fn new() -> Self {
        let disk = SimDisk::new(1);
        let options = Options {
            disk: disk.disk(),
            paths: Paths::new(Path::new("/data"), None),
            timing: Timing { tick: Duration::from_millis(10), election_ticks: 10 },
            pre_vote: true,
            tick_advance: true,
            snapshot_count: 10_000,
            catchup_entries: 5_000,
            max_wals: 5,
            max_snapshots: 5,
            quota_bytes: 2 << 30,
            v2_history: runtime::HistoryLimits { events: 100_000, bytes: 1 << 28 },
            store: runtime::StoreLimits::NONE,
            max_request_bytes: types::limits::REQUEST_SIZE_MAX_BYTES,
            warning_apply_duration: Duration::from_secs(60),
            compaction: CompactionBudget::default(),
            max_learners: 1,
            no_sync: false,
            strict_reconfig_check: true,
            force_new_cluster: false,
            server_version: "3.5.33".to_owned(),
            client_version: None,
            seed: 1,
            segment_bytes: 4 << 20,
            policies: runtime::Policies::default(),
            archive: None,
            start_threads: 2,
        };
        let grpc = GrpcOptions {
            extensive_metrics: false,
            warning_unary_request_duration: Duration::from_secs(60),
        };
        let api = api::Options { bcrypt_cost: 4, ..api::Options::default() };
        Self { options, api, grpc, limits: Limits::default(), console: ConsoleOptions::default() }
    }

    /// Starts the member and waits until it accepts requests.
    pub(crate) async fn start(self) -> Member {
        let node = self.start_node();
        let handle = node.handle().clone();
        handle.advance_ticks(self.options.timing.election_ticks);
        handle.published().await;
        // Wait for the cluster version, as the server does, so that its entry is not applied in the
        // middle of a test.
        while handle.status().await.cluster_version.is_none() {
            tokio::task::yield_now().await;
        }
        let grpc = Grpc::new(api::Api::new(handle.clone(), self.api), &self.grpc);
        let context =
            HttpContext { console: Some(self.console), ..HttpContext::new(&handle, true) };
        let router = Router::new(handle, grpc, context);
        Member { node, router, limits: self.limits, stop: watch::Sender::new(false) }
    }

    /// Starts one member of a cluster of two. The other member does not exist, so there is never a
    /// leader.
    pub(crate) fn start_without_quorum(self) -> Member {
        let node = self.start_bootstrapping(&["a", "b"]);
        let handle = node.handle().clone();
        let grpc = Grpc::new(api::Api::new(handle.clone(), self.api), &self.grpc);
        let context = HttpContext::new(&handle, true);
        let router = Router::new(handle, grpc, context);
        Member { node, router, limits: self.limits, stop: watch::Sender::new(false) }
    }

    fn start_node(&self) -> Node {
        self.start_bootstrapping(&["a"])
    }

    fn start_bootstrapping(&self, names: &[&str]) -> Node {
        let named: BTreeMap<String, Vec<String>> = names
            .iter()
            .enumerate()
            .map(|(at, name)| ((*name).to_owned(), vec![PEER_URL.replace('9', &at.to_string())]))
            .collect();
        let (members, cluster_id) = membership::bootstrap::initial_members(&named, "test").unwrap();
        let local = members.iter().find(|member| member.name == "a").unwrap().id;
        let bootstrap_data = BootstrapData { local, cluster_id, members: members.clone() };
        let booted = boot::open(&self.options, Some(&bootstrap_data)).unwrap();
        Node::start(Start {
            options: self.options.clone(),
            booted,
            peers: members,
            peer_urls: vec![PEER_URL.to_owned()],
            name: "a".to_owned(),
            client_urls: vec!["http://127.0.0.9:2379".to_owned()],
            v2_enabled: true,
            network: Default::default(),
            tuning: Default::default(),
            v2_expires: true,
            runtime: tokio::runtime::Handle::current(),
        })
        .unwrap()
    }
}

impl Member {
    /// Opens an in-memory connection and returns the client's end.
    pub(crate) fn connect(&self) -> DuplexStream {
        self.connect_to(self.router.for_client(Some(CLIENT)))
    }

    /// Like [`Member::connect`], with the router of a certain listener and client.
    pub(crate) fn connect_to(&self, router: Router) -> DuplexStream {
        let (ours, theirs) = tokio::io::duplex(PIPE_BYTES);
        let (limits, stop) = (self.limits, self.stop.subscribe());
        tokio::spawn(serve_connection(theirs, router, limits, ConnectionSlot::unlimited(), stop));
        ours
    }

    /// Starts a graceful shutdown of all connections.
    pub(crate) fn end_connections(&self) {
        self.stop.send_replace(true);
    }

    /// Opens a connection and returns a gRPC channel that uses it.
    pub(crate) async fn channel(&self) -> Channel {
        let mut stream = Some(self.connect());
        let connector = tower::service_fn(move |_| {
            let stream = stream.take().map(TokioIo::new);
            async move { stream.ok_or_else(|| std::io::Error::other("one connection only")) }
        });
        Endpoint::from_static("http://member").connect_with_connector(connector).await.unwrap()
    }
}
