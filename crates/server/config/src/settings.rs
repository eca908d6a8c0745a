//! The checked settings.

use std::path::PathBuf;

use crate::auth::AuthSettings;
use crate::bootstrap::services::V2Bootstrap;
use crate::observability::{LogRotation, Tracing};
use crate::proxy::ProxySettings;
use crate::serving::Serving;
use crate::url::EndpointUrl;

/// All settings of the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// `--name`: the name of this member, which `initial_cluster` must contain.
    pub name: String,
    /// `--data-dir`, never empty: `<name>.etcd` when not given.
    pub data_dir: PathBuf,
    /// `--wal-dir`: the directory of the log, if it is not under the data directory.
    pub wal_dir: Option<PathBuf>,
    /// `--listen-peer-urls`, sorted, without duplicates, never empty.
    pub listen_peer_urls: Vec<EndpointUrl>,
    /// `--listen-client-urls`, sorted, without duplicates, never empty.
    pub listen_client_urls: Vec<EndpointUrl>,
    /// `--initial-advertise-peer-urls`, sorted, without duplicates, never empty.
    pub initial_advertise_peer_urls: Vec<EndpointUrl>,
    /// `--advertise-client-urls`, sorted, without duplicates, never empty.
    pub advertise_client_urls: Vec<EndpointUrl>,
    /// `--initial-cluster`, or its default. It is parsed in [`crate::bootstrap`], because only a
    /// member without a log uses it, and etcd accepts any text otherwise.
    pub initial_cluster: String,
    /// `--discovery`: an alternative to `initial_cluster` for a member without a log.
    pub v2_bootstrap: Option<V2Bootstrap>,
    /// `--proxy` and the related flags.
    pub proxy: ProxySettings,
    /// `--initial-cluster-token`, which is part of the hash for the IDs of a new cluster.
    pub initial_cluster_token: String,
    /// `--initial-cluster-state`.
    pub initial_cluster_state: ClusterState,
    /// `--heartbeat-interval` in milliseconds, which is one raft tick; above 0.
    pub heartbeat_ms: u64,
    /// `--election-timeout` in milliseconds; at least five heartbeat intervals, at most 50000.
    pub election_ms: u64,
    /// `--pre-vote`.
    pub pre_vote: bool,
    /// `--initial-election-tick-advance`.
    pub initial_election_tick_advance: bool,
    /// `--snapshot-count`: number of applied entries between two snapshots on disk.
    pub snapshot_count: u64,
    /// `--snapshot-catchup-entries`: number of entries kept before a snapshot for slow followers.
    pub snapshot_catchup_entries: u64,
    /// `--max-wals`: number of log segments to keep; 0 keeps all.
    pub max_wals: u64,
    /// `--max-snapshots`: number of snapshot files to keep; 0 keeps all.
    pub max_snapshots: u64,
    /// `--quota-backend-bytes` as given; see [`Config::quota_limit_bytes`].
    pub quota_backend_bytes: i64,
    /// Whether `--quota-alarm` is `auto`.
    pub clears_quota_alarm: bool,
    /// `--compact-before-quota`.
    pub compacts_before_quota: bool,
    /// `--auto-compaction-mode` and `--auto-compaction-retention`; `None` keeps all history.
    pub retention: Option<duties::Retention>,
    /// `--experimental-enable-lease-checkpoint`.
    pub checkpoints_leases: bool,
    /// `--enable-grpc-gateway`.
    pub enable_grpc_gateway: bool,
    /// `--report-peer-version`.
    pub reports_peer_version: bool,
    /// Settings for tokens and passwords of the v3 API.
    pub auth: AuthSettings,
    /// `--max-txn-ops`.
    pub max_txn_ops: u64,
    /// `--max-request-bytes`.
    pub max_request_bytes: u64,
    /// Settings for serving clients.
    pub serving: Serving,
    /// `--max-learners`; as in etcd, a negative number means 0.
    pub max_learners: u64,
    /// `--strict-reconfig-check`.
    pub strict_reconfig_check: bool,
    /// `--force-new-cluster`.
    pub force_new_cluster: bool,
    /// `--enable-v2`; `None` when not given, and the content of the data directory decides.
    pub enable_v2: Option<bool>,
    /// `--v2-history-events`: number of v2 events kept for watchers; at least 1000.
    pub v2_history_events: u64,
    /// `--v2-history-bytes`: maximum size of these events in the database.
    pub v2_history_bytes: u64,
    /// How the data is written and checked.
    pub storage: crate::storage::Storage,
    /// `--feature-gates`.
    pub gates: crate::gates::Gates,
    /// `--listen-client-http-urls`; usually empty.
    pub listen_client_http_urls: Vec<EndpointUrl>,
    /// `--listen-metrics-urls`; usually empty.
    pub listen_metrics_urls: Vec<EndpointUrl>,
    /// The flags of the console.
    pub console: crate::console::Console,
    /// `--archive-url` with its settings.
    pub archive: Option<crate::archive::Archive>,
    /// `--audit-log`.
    pub audit_log: Option<PathBuf>,
    /// `--record-authors`.
    pub records_authors: bool,
    /// `--listen-dns` with its settings.
    pub dns: Option<crate::dns::Dns>,
    /// `--socket-reuse-port`.
    pub reuses_ports: bool,
    /// When connections to other members count as lost.
    pub peer_links: crate::PeerLinks,
    /// Whether `--initial-advertise-peer-urls` was given.
    pub has_own_peer_urls: bool,
    /// `--auto-promote`.
    pub promotes_learners: bool,
    /// `--leader-priority`.
    pub leader_priority: u64,
    /// `--learner-serves-clients`.
    pub learner_serves_clients: bool,
    /// The settings for [`ClusterState::Auto`].
    pub automatic: crate::automatic::Automatic,
    /// `--discovery-srv`.
    pub srv_bootstrap: Option<crate::SrvBootstrap>,
    /// `--discovery-endpoints`.
    pub v3_bootstrap: Option<crate::V3Bootstrap>,
    /// TLS of all listeners, and of connections to peers.
    pub security: crate::Security,
    /// The value of each flag that has an effect, without passwords.
    pub effective: Vec<(&'static str, String)>,
    /// `--unsafe-no-fsync`.
    pub unsafe_no_fsync: bool,
    /// `--log-level`.
    pub log_level: LogLevel,
    /// `--log-format`.
    pub log_format: LogFormat,
    /// `--log-outputs`, sorted, without duplicates, never empty.
    pub log_outputs: Vec<LogOutput>,
    /// `--enable-log-rotation` with its settings.
    pub log_rotation: Option<LogRotation>,
    /// `--enable-distributed-tracing` with its settings.
    pub tracing: Option<Tracing>,
}

/// Limit for the database size when `--quota-backend-bytes` is 0: 2 GiB.
pub const QUOTA_DEFAULT_BYTES: u64 = 2 << 30;
/// A quota above this size causes a warning at startup: 8 GiB.
pub const QUOTA_SUGGESTED_MAX_BYTES: u64 = 8 << 30;

impl Config {
    /// Returns the limit for the database size; `None` when a negative value disabled it.
    #[must_use]
    pub fn quota_limit_bytes(&self) -> Option<u64> {
        match u64::try_from(self.quota_backend_bytes) {
            Err(_) => None,
            Ok(0) => Some(QUOTA_DEFAULT_BYTES),
            Ok(bytes) => Some(bytes),
        }
    }

    /// Returns the URLs of all listeners, by the names of their flags.
    #[must_use]
    pub fn listen_urls(&self) -> [(&'static str, &[EndpointUrl]); 5] {
        [
            ("listen-peer-urls", &self.listen_peer_urls),
            ("listen-client-urls", &self.listen_client_urls),
            ("listen-client-http-urls", &self.listen_client_http_urls),
            ("listen-metrics-urls", &self.listen_metrics_urls),
            ("listen-console-urls", &self.console.listen_urls),
        ]
    }

    /// Returns the election timeout as a number of heartbeat intervals; at least 5.
    #[must_use]
    pub fn election_ticks(&self) -> u64 {
        self.election_ms / self.heartbeat_ms.max(1)
    }

    /// Returns the directory of the `.wal` files.
    #[must_use]
    pub fn wal_path(&self) -> PathBuf {
        self.wal_dir.clone().unwrap_or_else(|| self.data_dir.join("member").join("wal"))
    }
}

/// `--initial-cluster-state`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterState {
    /// Create a cluster of the members in `--initial-cluster`.
    New,
    /// Join a running cluster, to which this member was added before.
    Existing,
    /// Bootstrap, join or replace a member, depending on the state of the others.
    Auto,
}

/// `--log-level`, in order of increasing severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogLevel {
    /// Log all events.
    Debug,
    /// State changes and above.
    Info,
    /// Unexpected events without lasting effect, and above.
    Warn,
    /// Errors that need an administrator, and above.
    Error,
    /// Only events that end the process with a panic, and above.
    Panic,
    /// Only events that end the process.
    Fatal,
}

/// `--log-format`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// One JSON object per line.
    Json,
    /// Tab-separated columns, with the fields as JSON at the end.
    Console,
}

/// One of the `--log-outputs`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogOutput {
    /// Standard error; also called `default`.
    Stderr,
    /// Standard output.
    Stdout,
    /// A file, to which the log is appended.
    File(PathBuf),
}
