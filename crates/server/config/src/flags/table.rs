//! The declarations of all flags that the help lists.
//!
//! A row has the help, the name with `_` for `-`, the [type](super::value), the default and the
//! section of the help. A `pub(crate)` flag must not be used as it is: a field or method of
//! [`crate::Config`] checks it or combines it with others.

use std::collections::BTreeSet;
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::time::Duration;

use super::declare::flags;
use super::value::{Color, DurationOrDefault, Hosts, Nanos, Origins, PeerTimeout, Urls, Value};
use super::{Flag, Group, Status};
use crate::automatic::ArchiveRestore;
use crate::load::Settings;
use crate::{ClusterState, Fallback, LogFormat, LogLevel, ProxyMode, QuotaAlarm};

flags! {
    /// Name of this member; must be unique in the cluster.
    pub name: String = "default", Member;
    /// Read all settings from this file (YAML, JSON or ETCD_NAME=value), and no others.
    pub(crate) config_file: Option<PathBuf> = "", Member;
    /// Data directory of this member (default: ${name}.etcd).
    pub data_dir: PathBuf = "", Member;

    /// Separate directory for the write-ahead log, for example on another disk.
    pub wal_dir: Option<PathBuf> = "", Storage;
    /// Number of applied entries after which a snapshot is written to disk.
    pub snapshot_count: NonZeroU64 = "10000", Storage;
    /// Number of log entries kept before a snapshot, so that slow followers can catch up without
    /// one.
    pub snapshot_catchup_entries: NonZeroU64 = "5000", Storage;

    /// Interval of the leader's heartbeats, in milliseconds.
    pub heartbeat_interval: u64 = "100", Clustering;
    /// Time without a leader before an election starts, in milliseconds.
    pub election_timeout: u64 = "1000", Clustering;
    /// Shorten the first election timeout after a start.
    pub initial_election_tick_advance: bool = "true", Clustering;

    /// URLs to listen on for other members.
    pub listen_peer_urls: Urls = "http://localhost:2380", Member;
    /// URLs to listen on for clients.
    pub listen_client_urls: Urls = "http://localhost:2379", Member;
    /// URLs for all client requests but gRPC; --listen-client-urls then serves only gRPC.
    pub listen_client_http_urls: Urls = "", Member;
    /// Additional URLs for /metrics, /health, /livez and /readyz.
    pub listen_metrics_urls: Urls = "", Member;
    /// Additional URLs for the web console; they serve nothing else.
    pub listen_console_urls: Urls = "", Member;
    /// Set SO_REUSEPORT on all listeners.
    pub socket_reuse_port: bool = "false", Member;
    /// Features to enable or disable, as Name=true,Name=false; for example
    /// InitialCorruptCheck=true.
    pub feature_gates: String = "", Member;

    /// Longest time until a change is committed to the database (0 means 900ms, or 1 MiB of
    /// changes).
    pub(crate) backend_batch_interval: Option<Duration> = "0s", Storage;
    /// Number of changed rows after which the database is committed early (0 means 10000).
    pub(crate) backend_batch_limit: i64 = "0", Storage;
    /// Defragment at startup if that frees at least this much (0 disables it).
    pub(crate) bootstrap_defrag_threshold_megabytes: u64 = "0", Storage;
    /// Interval at which the leader compares the data of all members (0 disables it).
    pub corrupt_check_time: Option<Duration> = "0s", Storage;
    /// Interval at which the leader compares compactions, with CompactHashCheck=true.
    pub(crate) compact_hash_check_time: Duration = "1m", Storage;
    /// Number of snapshot files to keep (0 keeps all).
    pub max_snapshots: u64 = "5", Storage;
    /// Number of write-ahead log files to keep (0 keeps all).
    pub max_wals: u64 = "5", Storage;
    /// Database size above which writes are refused, in bytes (0 means 2 GiB, negative means no
    /// limit).
    pub(crate) quota_backend_bytes: i64 = "0", Storage;
    /// 'auto' disarms the NOSPACE alarm when the database is below 90 % of its quota again;
    /// 'manual' leaves that to the operator.
    pub quota_alarm: QuotaAlarm = "auto", Storage;
    /// Compact the oldest history before it fills the quota, even within
    /// --auto-compaction-retention.
    pub compact_before_quota: bool = "false", Storage;
    /// Set corrupt files aside and fetch their content from the other members.
    pub(crate) self_repair: bool = "true", Storage;
    /// Interval between scans for file corruption (0 disables them).
    pub scrub_interval: Option<Duration> = "24h", Storage;
    /// Read rate of the corruption scan (0 means the default).
    pub scrub_bytes_per_second: NonZeroU64 = "4194304", Storage;
    /// Whether --auto-compaction-retention is a time ('periodic') or a number of revisions
    /// ('revision').
    pub(crate) auto_compaction_mode: String = "periodic", Storage;
    /// History to keep: hours or a duration such as 30m, or revisions (0 keeps all).
    pub(crate) auto_compaction_retention: String = "0", Storage;

    /// Replicate the remaining time of leases, so that a new leader does not start them over.
    pub(crate) experimental_enable_lease_checkpoint: bool = "true", Clients;
    /// Tell clients the version that peers see (3.5.33 or the cluster's), not 3.7.
    pub report_peer_version: bool = "false", Clients;
    /// Serve the v3 API as JSON under /v3.
    pub enable_grpc_gateway: bool = "true", Clients;
    /// Maximum number of operations in a transaction.
    pub max_txn_ops: u64 = "128", Clients;
    /// Maximum size of a client request, in bytes.
    pub max_request_bytes: u64 = "1572864", Clients;

    /// Number of revisions that a compaction deletes in one batch (0 means 1000).
    pub(crate) compaction_batch_limit: i64 = "0", Storage;
    /// Interval between compaction batches (0 means 10ms).
    pub(crate) compaction_sleep_interval: Option<Duration> = "0s", Storage;

    /// 'extensive' adds the duration of gRPC calls to /metrics.
    pub(crate) metrics: String = "basic", Logging;
    /// Log a warning when applying a request takes longer than this.
    pub warning_apply_duration: Duration = "100ms", Logging;
    /// Log a warning when a client request takes longer than this.
    pub warning_unary_request_duration: DurationOrDefault = "300ms", Logging;

    /// Maximum number of concurrent calls on one gRPC connection, and in the whole JSON gateway.
    pub(crate) max_concurrent_streams: u32 = "4294967295", Clients;
    /// Minimum interval between two pings of a client. Over TLS, it applies only with --listen-client-http-urls.
    pub(crate) grpc_keepalive_min_time: Option<Duration> = "5s", Clients;
    /// Idle time before the server pings a client. Over TLS, it applies only with --listen-client-http-urls.
    pub(crate) grpc_keepalive_interval: Option<Duration> = "2h", Clients;
    /// Time to wait for the reply to a ping before the connection is closed.
    pub(crate) grpc_keepalive_timeout: Option<Duration> = "20s", Clients;
    /// Origins (URLs) whose web pages may send requests, separated by commas (* allows all).
    /// Default: all, except over loopback while auth is off.
    pub cors: Option<Origins> = "", Clients;
    /// Host names accepted in HTTP requests without TLS, separated by commas (* allows all).
    pub host_whitelist: Hosts = "*", Clients;
    /// Interval of progress notifications for idle watches (0 means 10m; at least 100ms).
    pub(crate) watch_progress_notify_interval: Option<Duration> = "0s", Clients;
    /// Serve the web console at /console.
    pub enable_console: bool = "true", Clients;
    /// Allow changes through the console. Default: for signed-in users, and without auth for
    /// browsers on this machine.
    pub console_write: Option<bool> = "", Clients;
    /// Further host names at which the console and the HTTP APIs open in a browser without auth,
    /// such as a reverse proxy's.
    pub console_hosts: Vec<String> = "", Clients;
    /// Cluster name that the console shows.
    pub(crate) console_name: String = "", Clients;
    /// Color of the console's header: red, orange, yellow, green, blue or purple.
    pub(crate) console_color: Color = "none", Clients;
    /// Serve the v2 API. Default: true, but false for a data directory that Go etcd created and
    /// that has no v2 keys.
    pub enable_v2: Option<bool> = "", Clients;

    /// Number of CPU cores for which thread pools are sized, up to 1024. 0 takes GOMAXPROCS or else
    /// the visible cores, and lowers a number above 2 to one per 64 MiB of memory.
    pub cores: u64 = "0", Member;
    /// Memory that the member may use, in bytes, and at least 128 MiB. Requests that would exceed it
    /// wait or are rejected, and so are new keys. 0 follows the limit of the machine or container.
    pub memory_limit_bytes: u64 = "0", Member;

    /// Memory for current v3 keys and values, in bytes. Further values are read from the database.
    /// 0 is a quarter of the memory limit, or of GOMEMLIMIT if that is lower, and at most 256 MiB.
    pub value_memory_bytes: u64 = "0", Storage;
    /// Number of v2 events kept for requests with waitIndex (at least 1000, the number that etcd
    /// keeps).
    pub v2_history_events: u64 = "100000", Storage;
    /// Maximum size of v2 events in the database, in bytes. The latest 1000 are always kept.
    pub v2_history_bytes: u64 = "536870912", Storage;

    /// Peer URLs of this member to advertise to other members.
    pub initial_advertise_peer_urls: Urls = "http://localhost:2380", Clustering;
    /// Members of a new cluster, as name=peer-url,name=peer-url (default: this member only).
    pub initial_cluster: String = "", Clustering;
    /// 'new' to create a cluster, 'existing' to join one, 'auto' to do whichever is needed.
    pub initial_cluster_state: ClusterState = "new", Clustering;
    /// Token for a new cluster. Clusters with different tokens have different IDs, even if their
    /// URLs are equal.
    pub initial_cluster_token: String = "etcd-cluster", Clustering;

    /// URL of a v2 directory through which the members of a new cluster find each other; replaces
    /// --initial-cluster.
    pub(crate) discovery: Option<String> = "", Discovery;
    /// What to do when the cluster found by discovery is full: 'proxy' (run as a proxy for it) or
    /// 'exit'.
    pub discovery_fallback: Fallback = "proxy", Discovery;
    /// HTTP proxy for requests to the discovery URL.
    pub(crate) discovery_proxy: Option<String> = "", Discovery;
    /// Domain whose SRV records list the members; replaces --initial-cluster.
    pub(crate) discovery_srv: Option<String> = "", Discovery;
    /// Suffix for the SRV service name of --discovery-srv.
    pub(crate) discovery_srv_name: String = "", Discovery;
    /// Endpoints of a v3 cluster through which the members find each other.
    pub(crate) discovery_endpoints: Vec<String> = "", Discovery;
    /// Name of the new cluster at --discovery-endpoints.
    pub(crate) discovery_token: String = "", Discovery;
    /// User for --discovery-endpoints, as name or name:password.
    pub(crate) discovery_user: String = "", Discovery;
    /// Password of this user.
    pub(crate) discovery_password: String = "", Discovery;
    /// CA certificates to verify --discovery-endpoints with.
    pub(crate) discovery_cacert: Option<PathBuf> = "", Discovery;
    /// Client certificate for --discovery-endpoints.
    pub(crate) discovery_cert: Option<PathBuf> = "", Discovery;
    /// Private key of --discovery-cert.
    pub(crate) discovery_key: Option<PathBuf> = "", Discovery;
    /// Use no TLS for endpoints without a scheme, unless a certificate is given.
    pub(crate) discovery_insecure_transport: bool = "true", Discovery;
    /// Accept any certificate from --discovery-endpoints.
    pub(crate) discovery_insecure_skip_tls_verify: bool = "false", Discovery;
    /// Timeout for connecting to --discovery-endpoints.
    pub(crate) discovery_dial_timeout: Duration = "2s", Discovery;
    /// Timeout for one request to --discovery-endpoints.
    pub(crate) discovery_request_timeout: Duration = "5s", Discovery;
    /// Idle time before --discovery-endpoints are pinged.
    pub(crate) discovery_keepalive_time: Duration = "2s", Discovery;
    /// Time to wait for the reply to a ping.
    pub(crate) discovery_keepalive_timeout: Duration = "6s", Discovery;

    /// Client URLs of this member to advertise to clients.
    pub advertise_client_urls: Urls = "http://localhost:2379", Clustering;
    /// Refuse membership changes that would cause a loss of quorum.
    pub strict_reconfig_check: bool = "true", Clustering;
    /// Start an election before the election timeout if the leader is silent and its machine does
    /// not respond to connection attempts.
    pub detect_lost_host: bool = "true", Clustering;
    /// Hold a pre-vote before an election, so that a disconnected member does not disturb the
    /// leader.
    pub pre_vote: bool = "true", Clustering;
    /// Maximum number of learners in the cluster; must be equal on all members.
    pub(crate) max_learners: i64 = "1", Clustering;
    /// While this member leads, promote learners that have caught up.
    pub auto_promote: bool = "false", Clustering;
    /// Time without data after which a stream from a member is closed (at least 5s).
    pub raft_read_timeout: PeerTimeout = "5s", Clustering;
    /// Time for which a write to a member may be blocked (at least 5s).
    pub raft_write_timeout: PeerTimeout = "5s", Clustering;

    /// 'on' or 'readonly' to run as a v2 proxy for the initial cluster instead of as a member.
    pub(crate) proxy: ProxyMode = "off", Proxy;
    /// Time before a failed member is tried again, in milliseconds.
    pub(crate) proxy_failure_wait: u64 = "5000", Proxy;
    /// Interval for refreshing the list of members, in milliseconds (at least 100).
    pub(crate) proxy_refresh_interval: u64 = "30000", Proxy;
    /// Timeout for connecting to a member, in milliseconds (0 means no limit).
    pub(crate) proxy_dial_timeout: u64 = "1000", Proxy;
    /// Timeout for writing to a member, in milliseconds (0 means no limit).
    pub(crate) proxy_write_timeout: u64 = "5000", Proxy;
    /// Timeout for reading from a member, in milliseconds; it also ends watches (0 means no limit).
    pub(crate) proxy_read_timeout: u64 = "0", Proxy;

    /// Type of logger; only 'zap', etcd's structured logger, is supported.
    pub(crate) logger: String = "zap", Logging;
    /// Log outputs, separated by commas: 'default' (standard error), 'stderr', 'stdout' or file
    /// names.
    pub(crate) log_outputs: BTreeSet<String> = "default", Logging;
    /// Minimum log level: debug, info, warn, error, panic or fatal.
    pub log_level: LogLevel = "info", Logging;
    /// Log format: 'json' or 'console'.
    pub log_format: LogFormat = "json", Logging;
    /// Send spans of client calls to an OpenTelemetry collector.
    pub(crate) enable_distributed_tracing: bool = "false", Logging;
    /// Host and port of the collector (OTLP over gRPC, without TLS).
    pub(crate) distributed_tracing_address: String = "localhost:4317", Logging;
    /// The attribute service.name of spans.
    pub(crate) distributed_tracing_service_name: String = "etcd", Logging;
    /// The attribute service.instance.id of spans.
    pub(crate) distributed_tracing_instance_id: String = "", Logging;
    /// How many in a million calls without a traceparent are traced.
    pub(crate) distributed_tracing_sampling_rate: i64 = "0", Logging;
    /// Rotate the one file in --log-outputs.
    pub(crate) enable_log_rotation: bool = "false", Logging;
    /// Size of the log file in MiB, and age in days, number, names and compression of backups.
    pub(crate) log_rotation_config_json: String =
        r#"{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}"#,
        Logging;

    /// Start with the existing data as a cluster with this member only, unless a quorum responds.
    pub force_new_cluster: bool = "false", Unsafe;
    /// Do not sync writes to disk. A crash can lose acknowledged writes.
    pub unsafe_no_fsync: bool = "false", Unsafe;

    /// Server certificate for https clients; reloaded when the file changes.
    pub(crate) cert_file: Option<PathBuf> = "", Security;
    /// Private key of --cert-file.
    pub(crate) key_file: Option<PathBuf> = "", Security;
    /// Require a client certificate from https clients.
    pub(crate) client_cert_auth: bool = "false", Security;
    /// CA certificates to verify client certificates with; implies --client-cert-auth.
    pub(crate) trusted_ca_file: Option<PathBuf> = "", Security;
    /// List of revoked client certificates (CRL); reloaded when the file changes.
    pub(crate) client_crl_file: Option<PathBuf> = "", Security;
    /// Host names, separated by commas; a client certificate must be valid for at least one of
    /// them.
    pub(crate) client_cert_allowed_hostname: Vec<String> = "", Security;
    /// Common names, separated by commas; a client certificate must have one of them.
    pub(crate) client_cert_allowed_cn: Vec<String> = "", Security;
    /// Certificate that a v2 proxy presents to members (default: --cert-file).
    pub(crate) client_cert_file: Option<PathBuf> = "", Security;
    /// Private key of --client-cert-file.
    pub(crate) client_key_file: Option<PathBuf> = "", Security;
    /// Use a self-signed certificate for https clients.
    pub(crate) auto_tls: bool = "false", Security;
    /// Lifetime of self-signed certificates, in years.
    pub(crate) self_signed_cert_validity: NonZeroU64 = "1", Security;

    /// Certificate for connections between members.
    pub(crate) peer_cert_file: Option<PathBuf> = "", PeerSecurity;
    /// Private key of --peer-cert-file.
    pub(crate) peer_key_file: Option<PathBuf> = "", PeerSecurity;
    /// CA certificates to verify members with; implies --peer-client-cert-auth.
    pub(crate) peer_trusted_ca_file: Option<PathBuf> = "", PeerSecurity;
    /// Require a certificate from members that connect.
    pub(crate) peer_client_cert_auth: bool = "false", PeerSecurity;
    /// Certificate for connecting to members (default: --peer-cert-file).
    pub(crate) peer_client_cert_file: Option<PathBuf> = "", PeerSecurity;
    /// Private key of --peer-client-cert-file.
    pub(crate) peer_client_key_file: Option<PathBuf> = "", PeerSecurity;
    /// List of revoked peer certificates (CRL).
    pub(crate) peer_crl_file: Option<PathBuf> = "", PeerSecurity;
    /// Common names, separated by commas; a member that connects must have one of them.
    pub(crate) peer_cert_allowed_cn: Vec<String> = "", PeerSecurity;
    /// Host names, separated by commas; a connecting member's certificate must be valid for one of
    /// them.
    pub(crate) peer_cert_allowed_hostname: Vec<String> = "", PeerSecurity;
    /// Do not check that a connecting peer's certificate lists its address.
    pub(crate) peer_skip_client_san_verification: bool = "false", PeerSecurity;
    /// Use a self-signed certificate between members, and accept any of theirs.
    pub(crate) peer_auto_tls: bool = "false", PeerSecurity;

    /// Cipher suites for TLS 1.2, with Go's names and separated by commas (default: all).
    pub(crate) cipher_suites: Vec<String> = "", Security;
    /// Minimum TLS version.
    pub(crate) tls_min_version: String = "TLS1.2", Security;
    /// Maximum TLS version.
    pub(crate) tls_max_version: String = "", Security;
    /// Type of v3 auth tokens: 'simple', or
    /// 'jwt,sign-method=RS256,priv-key=FILE,pub-key=FILE,ttl=5m'.
    pub(crate) auth_token: String = "simple", Security;
    /// Idle time after which a simple token expires, in seconds.
    pub auth_token_ttl: NonZeroU64 = "300", Security;
    /// Let clients list the members without a login while v3 auth is on.
    pub auth_open_member_list: bool = "false", Security;
    /// Name the services in /metrics, which needs no login, even while auth is on.
    pub auth_open_service_names: bool = "false", Security;
    /// With --client-cert-auth: the certificate's name is the user of JSON requests too.
    pub gateway_cert_auth: bool = "false", Security;
    /// Hashing cost for new v3 passwords, from 4 to 31.
    pub(crate) bcrypt_cost: u64 = "10", Security;

    /// Addresses at which to answer DNS queries over UDP and TCP, as IP:PORT,IP:PORT. Anyone who
    /// can reach them can read the records of the zones, even with auth.
    pub(crate) listen_dns: Vec<String> = "", Dns;
    /// Comma-separated zones to serve; all other names are refused. For PTR, add a reverse zone
    /// such as 10.in-addr.arpa.
    pub(crate) dns_zones: Vec<String> = skydns::ZONE, Dns;
    /// Key prefix of the records: web.service.internal is /skydns/internal/service/web.
    pub(crate) dns_prefix: String = skydns::PREFIX, Dns;
    /// Answer the name of a zone with all addresses in it, unless it has records under dns/apex.
    pub(crate) dns_apex_fallback: bool = "true", Dns;
    /// How long resolvers may cache negative answers (NXDOMAIN or no records).
    pub(crate) dns_negative_ttl: Nanos = "2s", Dns;
    /// Answer SERVFAIL after this long without a quorum, if the other members could have one, so
    /// that resolvers try another member. 0 means never.
    pub(crate) dns_max_stale: Nanos = "30s", Dns;
    /// Maximum size of a UDP response in bytes, from 512 to 8192. 1232 avoids fragmentation.
    pub(crate) dns_max_udp_size: u64 = "8192", Dns;
    /// Send a changing subset if a name has more records of one type; 0 means no limit. BIND
    /// accepts 100 by default.
    pub(crate) dns_max_records: u64 = "0", Dns;

    /// Keep the time, user and address of each change, for `etcdctl history` and `revert`.
    pub record_authors: bool = "true", Storage;

    /// File that gets one JSON line per request to this member, including reads and denied
    /// requests.
    pub audit_log: Option<PathBuf> = "", Logging;
    /// Whether --audit-log also gets the reads that succeed.
    pub audit_log_reads: bool = "true", Logging;

    /// Where to keep all changes, as file:///DIR or s3://BUCKET/PREFIX. Must be the same on all
    /// members. Credentials, region and endpoint are looked up as in the AWS tools.
    pub(crate) archive_url: String = "", Archive;
    /// How often changes are uploaded, from 100ms to 1h. Changes since the last upload are lost if
    /// the site is lost.
    pub(crate) archive_interval: String = "1s", Archive;
    /// How far back the archive can restore, such as 36h or 30d; 0 deletes nothing.
    pub(crate) archive_retention: String = "7d", Archive;
    /// Encrypt the archive to these age public keys, as age1...,age1...
    pub(crate) archive_recipient: Vec<String> = "", Archive;

    /// File with the secret that members share for 'auto', if they have no peer certificates.
    pub(crate) join_secret_file: Option<PathBuf> = "", Clustering;
    /// With 'auto': ID of the member whose data continues the cluster if the majority is empty or
    /// the volumes have moved.
    pub(crate) recover_from: String = "", Clustering;
    /// With 'auto': comma-separated IDs of members that set their data aside and start empty.
    pub(crate) set_aside: String = "", Clustering;
    /// With 'auto': a removed member that is restarted joins again, if --initial-cluster lists it.
    pub(crate) rejoin_after_removal: bool = "true", Clustering;
    /// With 'auto': snapshot file to start from if all members are empty. Each needs the same file.
    pub(crate) restore_snapshot: Option<PathBuf> = "", Clustering;
    /// While healthy, take over from a leader with a lower priority.
    pub leader_priority: u64 = "0", Clustering;
    /// As a learner, serve all calls, and never get promoted automatically.
    pub learner_serves_clients: bool = "false", Clustering;

    /// If all members are empty but the archive is not: 'wait', restore ('auto') or start empty
    /// ('never').
    pub(crate) archive_restore: ArchiveRestore = "wait", Archive;
    /// If all members are empty, restore the state at this time, such as 2026-12-24T17:59:00Z.
    pub(crate) archive_restore_time: String = "", Archive;
    /// If all members are empty, restore from this history of the archive.
    pub(crate) archive_restore_history: String = "", Archive;
    /// Secret key file from age-keygen, for restoring the archive.
    pub(crate) archive_identity_file: Option<PathBuf> = "", Archive;

    /// If auth is off, give root the password in this file and enable auth before serving clients.
    pub root_password_file: Option<PathBuf> = "", Security;
    /// At startup, set root's password from --root-password-file if it differs.
    pub root_password_reset: bool = "false", Security;
}
