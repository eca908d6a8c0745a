//! The checked settings.

use std::path::PathBuf;

use crate::auth::TokenType;
use crate::bootstrap::services::V2Bootstrap;
use crate::flags::{FLAG, Flags};
use crate::observability::{LogRotation, Tracing};
use crate::proxy::ProxySettings;
use crate::url::EndpointUrl;

/// All settings of the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The flags, with the defaults that depend on other flags filled in.
    pub flags: Flags,
    /// `--feature-gates`.
    pub gates: crate::gates::Gates,
    /// `--auto-compaction-mode` and `--auto-compaction-retention`; `None` keeps all history.
    pub retention: Option<duties::Retention>,
    /// `--auth-token`.
    pub tokens: TokenType,
    /// `--bcrypt-cost`, from 4 to 31.
    pub bcrypt_cost: u32,
    /// `--console-name` and `--console-color`.
    pub console_label: crate::console::Label,
    /// `--proxy` and the related flags.
    pub proxy: ProxySettings,
    /// `--archive-url` with its settings.
    pub archive: Option<crate::archive::Archive>,
    /// `--listen-dns` with its settings.
    pub dns: Option<crate::dns::Dns>,
    /// Whether `--initial-advertise-peer-urls` was given.
    pub has_own_peer_urls: bool,
    /// The settings for [`ClusterState::Auto`].
    pub automatic: crate::automatic::Automatic,
    /// `--discovery`.
    pub v2_bootstrap: Option<V2Bootstrap>,
    /// `--discovery-srv`.
    pub srv_bootstrap: Option<crate::SrvBootstrap>,
    /// `--discovery-endpoints`.
    pub v3_bootstrap: Option<crate::V3Bootstrap>,
    /// TLS of all listeners, and of connections to peers.
    pub security: crate::Security,
    /// `--log-outputs`, sorted, without duplicates, never empty.
    pub log_outputs: Vec<LogOutput>,
    /// `--enable-log-rotation` with its settings.
    pub log_rotation: Option<LogRotation>,
    /// `--enable-distributed-tracing` with its settings.
    pub tracing: Option<Tracing>,
    /// The value of each flag that has an effect, without passwords.
    pub effective: Vec<(&'static str, String)>,
}

/// Limit for the database size when `--quota-backend-bytes` is 0: 2 GiB.
pub const QUOTA_DEFAULT_BYTES: u64 = 2 << 30;
/// A quota above this size causes a warning at startup: 8 GiB.
pub const QUOTA_SUGGESTED_MAX_BYTES: u64 = 8 << 30;

impl Config {
    /// Returns the limit for the database size; `None` when a negative value disabled it.
    #[must_use]
    pub fn quota_limit_bytes(&self) -> Option<u64> {
        match u64::try_from(self.flags.quota_backend_bytes) {
            Err(_) => None,
            Ok(0) => Some(QUOTA_DEFAULT_BYTES),
            Ok(bytes) => Some(bytes),
        }
    }

    /// Returns the URLs of all listeners, by the names of their flags.
    #[must_use]
    pub fn listen_urls(&self) -> [(&'static str, &[EndpointUrl]); 5] {
        [
            (FLAG.listen_peer_urls.name, &self.flags.listen_peer_urls),
            (FLAG.listen_client_urls.name, &self.flags.listen_client_urls),
            (FLAG.listen_client_http_urls.name, &self.flags.listen_client_http_urls),
            (FLAG.listen_metrics_urls.name, &self.flags.listen_metrics_urls),
            (FLAG.listen_console_urls.name, &self.flags.listen_console_urls),
        ]
    }

    /// Returns the election timeout as a number of heartbeat intervals; at least 5.
    #[must_use]
    pub fn election_ticks(&self) -> u64 {
        self.flags.election_timeout / self.flags.heartbeat_interval.max(1)
    }

    /// Returns `--max-learners`; as in etcd, a negative number means 0.
    #[must_use]
    pub fn learners_max(&self) -> usize {
        usize::try_from(self.flags.max_learners.max(0)).unwrap_or(usize::MAX)
    }

    /// Returns the directory of the `.wal` files.
    #[must_use]
    pub fn wal_path(&self) -> PathBuf {
        self.flags.wal_dir.clone().unwrap_or_else(|| self.flags.data_dir.join("member").join("wal"))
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

/// `--quota-alarm`: who disarms the NOSPACE alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuotaAlarm {
    /// The member, when there is room again.
    Auto,
    /// The operator.
    Manual,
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
