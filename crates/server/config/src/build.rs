//! Builds a checked [`Config`] from the given values: first the defaults that depend on other
//! settings, then etcd's checks in etcd's order.
//!
//! Source: the order of the checks is that of 3.5.1.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use crate::auth::{self, AuthSettings};
use crate::automatic::Automatic;
use crate::bootstrap::services::{Fallback, SrvBootstrap, V2Bootstrap, V3Bootstrap};
use crate::duration::parse_nanos;
use crate::flags::{self, Flag, Group, Status, find, parse_bool, parse_signed, parse_unsigned};
use crate::gates::Gates;
use crate::load::{ConfigError, Note, Settings, Source, without_effect};
use crate::observability;
use crate::proxy::{self, ProxyMode, ProxySettings};
use crate::retention;
use crate::security::Security;
use crate::serving::{self, Serving};
use crate::settings::{
    ClusterState, Config, LogFormat, LogLevel, LogOutput, QUOTA_SUGGESTED_MAX_BYTES,
};
use crate::storage::Storage;
use crate::url::{EndpointUrl, join};

/// Default member name.
const DEFAULT_NAME: &str = "default";
/// Default of `--initial-cluster`.
const DEFAULT_CLUSTER: &str = "default=http://localhost:2380";
/// Longest accepted election timeout.
const ELECTION_MAX_MS: u64 = 50_000;
/// Number of v2 events in a `.snap` file. The history of v2 events cannot be limited to fewer.
const V2_HISTORY_EVENTS_MIN: u64 = 1000;
/// Request size above which the start logs a warning: 10 MiB.
const REQUEST_SUGGESTED_MAX_BYTES: u64 = 10 << 20;

/// Builds and checks the settings.
pub(crate) fn config(
    settings: &Settings,
    detect_host: &dyn Fn() -> Option<IpAddr>,
    notes: &mut Vec<Note>,
) -> Result<Config, ConfigError> {
    let reader = Reader { settings };
    check_logger(&reader, notes)?;
    let mut config = reader.config(notes)?;
    config.log_rotation = observability::log_rotation(&reader, &config.log_outputs)?;
    verify_urls(&reader, &config)?;
    verify_one_way_to_members(&reader, &config)?;
    verify_timeouts(&config)?;
    verify_history(&config)?;
    if lacks_advertised(&reader, &config) {
        return Err(ConfigError::AdvertiseMissing);
    }
    use_detected_host(&mut config, detect_host, notes);
    default_cluster(&mut config);
    default_data_dir(&mut config, notes);
    config.security = Security::read(&reader, &config, notes)?;
    config.automatic = Automatic::read(&reader, &config, notes)?;
    warn_about_sizes(&config, notes);
    config.effective = effective(&reader, &config);
    Ok(config)
}

/// Checks the limits of the v2 history, which etcd does not have.
fn verify_history(config: &Config) -> Result<(), ConfigError> {
    if config.v2_history_events < V2_HISTORY_EVENTS_MIN {
        return verify(format!(
            "--v2-history-events={} is too low; the minimum is {V2_HISTORY_EVENTS_MIN}",
            config.v2_history_events
        ));
    }
    Ok(())
}

fn verify<T>(text: impl Into<String>) -> Result<T, ConfigError> {
    Err(ConfigError::Verify(text.into()))
}

/// Reads settings as typed values. A setting that was not given has its default from the flag
/// table. The syntax of given values was checked before, so a value that cannot be parsed here is a
/// bug in the table. It is still reported as an invalid setting.
pub(crate) struct Reader<'a> {
    pub(crate) settings: &'a Settings,
}

impl Reader<'_> {
    pub(crate) fn is_given(&self, name: &str) -> bool {
        self.settings.contains_key(name)
    }

    pub(crate) fn text(&self, name: &str) -> &str {
        match self.settings.get(name) {
            Some(given) => &given.value,
            None => find(name).map_or("", |flag| flag.default),
        }
    }

    pub(crate) fn value<T>(
        &self,
        name: &str,
        read: impl Fn(&str) -> Option<T>,
    ) -> Result<T, ConfigError> {
        let text = self.text(name);
        read(text)
            .ok_or_else(|| ConfigError::Verify(format!("invalid value {text:?} for --{name}")))
    }

    pub(crate) fn unsigned(&self, name: &str) -> Result<u64, ConfigError> {
        self.value(name, parse_unsigned)
    }

    /// Returns the number given for a flag; 0 stands for the flag's default.
    pub(crate) fn unsigned_or_default(&self, name: &str) -> Result<u64, ConfigError> {
        let default = || find(name).and_then(|flag| parse_unsigned(flag.default));
        Ok(match self.unsigned(name)? {
            0 => default().unwrap_or_default(),
            number => number,
        })
    }

    pub(crate) fn switch(&self, name: &str) -> Result<bool, ConfigError> {
        self.value(name, parse_bool)
    }

    pub(crate) fn nanos(&self, name: &str) -> Result<i64, ConfigError> {
        self.value(name, parse_nanos)
    }

    /// Returns the duration given for a flag; negative values count as 0.
    pub(crate) fn duration(&self, name: &str) -> Result<Duration, ConfigError> {
        Ok(serving::positive(self.nanos(name)?).unwrap_or_default())
    }

    /// Like [`Self::duration`], but 0 stands for the flag's default.
    fn duration_or_default(&self, name: &str) -> Result<Duration, ConfigError> {
        match self.nanos(name)? {
            0 => Reader { settings: &Settings::new() }.duration(name),
            _ => self.duration(name),
        }
    }

    fn urls(&self, name: &str) -> Result<Vec<EndpointUrl>, ConfigError> {
        self.value(name, |text| {
            EndpointUrl::parse_list(text).ok().or(text.is_empty().then(Vec::new))
        })
    }

    pub(crate) fn path(&self, name: &str) -> Option<PathBuf> {
        Some(self.text(name)).filter(|text| !text.is_empty()).map(PathBuf::from)
    }

    /// Returns the items of a comma-separated list.
    pub(crate) fn list(&self, name: &str) -> Vec<String> {
        let words = self.text(name).split(',').map(str::trim);
        words.filter(|word| !word.is_empty()).map(str::to_owned).collect()
    }

    /// Returns how many discovery methods are configured.
    fn discoveries(&self) -> usize {
        let kinds = ["discovery", "discovery-srv", "discovery-endpoints"];
        kinds.iter().filter(|name| !self.text(name).is_empty()).count()
    }

    fn config(&self, notes: &mut Vec<Note>) -> Result<Config, ConfigError> {
        let gates = Gates::read(self, notes).or_else(verify)?;
        let mode = self.text("auto-compaction-mode");
        Ok(Config {
            name: self.text("name").to_owned(),
            data_dir: self.path("data-dir").unwrap_or_default(),
            wal_dir: self.path("wal-dir"),
            listen_peer_urls: self.urls("listen-peer-urls")?,
            listen_client_urls: self.urls("listen-client-urls")?,
            initial_advertise_peer_urls: self.urls("initial-advertise-peer-urls")?,
            advertise_client_urls: self.urls("advertise-client-urls")?,
            initial_cluster: self.initial_cluster(),
            v2_bootstrap: self.v2_bootstrap()?,
            proxy: self.proxy()?,
            initial_cluster_token: self.text("initial-cluster-token").to_owned(),
            initial_cluster_state: self.value("initial-cluster-state", ClusterState::parse)?,
            heartbeat_ms: self.unsigned("heartbeat-interval")?,
            election_ms: self.unsigned("election-timeout")?,
            pre_vote: self.switch("pre-vote")?,
            initial_election_tick_advance: self.switch("initial-election-tick-advance")?,
            snapshot_count: self.unsigned_or_default("snapshot-count")?,
            snapshot_catchup_entries: self.unsigned_or_default("snapshot-catchup-entries")?,
            max_wals: self.unsigned("max-wals")?,
            max_snapshots: self.unsigned("max-snapshots")?,
            quota_backend_bytes: self.value("quota-backend-bytes", parse_signed)?,
            clears_quota_alarm: self.text("quota-alarm") == "auto",
            compacts_before_quota: self.switch("compact-before-quota")?,
            retention: retention::parse(mode, self.text("auto-compaction-retention"), notes)
                .or_else(verify)?,
            checkpoints_leases: gates.is_on("LeaseCheckpoint"),
            reports_peer_version: self.switch("report-peer-version")?,
            enable_grpc_gateway: self.switch("enable-grpc-gateway")?,
            auth: self.auth(notes)?,
            max_txn_ops: self.unsigned("max-txn-ops")?,
            max_request_bytes: self.unsigned("max-request-bytes")?,
            serving: self.serving(notes)?,
            security: Security::default(),
            log_rotation: None,
            tracing: observability::tracing(self)?,
            max_learners: u64::try_from(self.value("max-learners", parse_signed)?).unwrap_or(0),
            strict_reconfig_check: self.switch("strict-reconfig-check")?,
            force_new_cluster: self.switch("force-new-cluster")?,
            enable_v2: parse_bool(self.text("enable-v2")),
            v2_history_events: self.unsigned("v2-history-events")?,
            v2_history_bytes: self.unsigned("v2-history-bytes")?,
            storage: Storage::read(self, &gates)?,
            gates,
            listen_client_http_urls: self.urls("listen-client-http-urls")?,
            listen_metrics_urls: self.urls("listen-metrics-urls")?,
            console: self.console()?,
            archive: crate::archive::Archive::read(self, notes)?,
            audit_log: self.path("audit-log"),
            records_authors: self.switch("record-authors")?,
            dns: crate::dns::Dns::read(self, notes)?,
            reuses_ports: self.switch("socket-reuse-port")?,
            peer_links: crate::PeerLinks::read(self)?,
            has_own_peer_urls: self.is_given("initial-advertise-peer-urls"),
            promotes_learners: self.switch("auto-promote")?,
            leader_priority: self.unsigned("leader-priority")?,
            learner_serves_clients: self.switch("learner-serves-clients")?,
            automatic: Automatic::default(),
            srv_bootstrap: SrvBootstrap::read(self),
            v3_bootstrap: V3Bootstrap::read(self)?,
            effective: Vec::new(),
            unsafe_no_fsync: self.switch("unsafe-no-fsync")?,
            log_level: self.value("log-level", LogLevel::parse)?,
            log_format: self.value("log-format", LogFormat::parse)?,
            log_outputs: log_outputs(self, notes)?,
        })
    }

    fn console(&self) -> Result<crate::console::Console, ConfigError> {
        let (name, color) = (self.text("console-name"), self.text("console-color"));
        Ok(crate::console::Console {
            is_enabled: self.switch("enable-console")?,
            listen_urls: self.urls("listen-console-urls")?,
            writes: parse_bool(self.text("console-write")),
            hosts: crate::console::parse_hosts(self.text("console-hosts")).or_else(verify)?,
            label: crate::console::Label::parse("--console-", name, color).or_else(verify)?,
        })
    }

    fn auth(&self, notes: &mut Vec<Note>) -> Result<AuthSettings, ConfigError> {
        let root_password_file = self.path("root-password-file");
        let resets_root_password = self.switch("root-password-reset")?;
        if resets_root_password && root_password_file.is_none() {
            return verify("--root-password-reset needs --root-password-file");
        }
        let gateway_cert_auth = self.switch("gateway-cert-auth")?;
        if gateway_cert_auth && !self.switch("client-cert-auth")? {
            return verify("--gateway-cert-auth needs --client-cert-auth");
        }
        Ok(AuthSettings {
            gateway_cert_auth,
            tokens: auth::token_type(self.text("auth-token"), notes).or_else(verify)?,
            token_ttl: Duration::from_secs(self.unsigned_or_default("auth-token-ttl")?),
            bcrypt_cost: auth::bcrypt_cost(self.unsigned("bcrypt-cost")?, notes),
            root_password_file,
            resets_root_password,
            is_member_list_open: self.switch("auth-open-member-list")?,
        })
    }

    /// Returns `--initial-cluster`. The default of this flag is not used if the members are found
    /// in another way, for example by discovery.
    fn initial_cluster(&self) -> String {
        // In a file, etcd cannot tell the default from a missing key.
        let given = self.settings.get("initial-cluster");
        match given.filter(|it| it.source != Source::File || it.value != DEFAULT_CLUSTER) {
            Some(given) => given.value.clone(),
            None if self.discoveries() > 0 => String::new(),
            None => DEFAULT_CLUSTER.to_owned(),
        }
    }

    fn v2_bootstrap(&self) -> Result<Option<V2Bootstrap>, ConfigError> {
        let given = |name| Some(self.text(name).to_owned()).filter(|text| !text.is_empty());
        let fallback = self.value("discovery-fallback", Fallback::parse)?;
        let proxy = given("discovery-proxy");
        Ok(given("discovery").map(|url| V2Bootstrap { url, proxy, fallback }))
    }

    fn proxy(&self) -> Result<ProxySettings, ConfigError> {
        Ok(ProxySettings {
            mode: self.value("proxy", ProxyMode::parse)?,
            failure_wait: proxy::wait(self.unsigned("proxy-failure-wait")?),
            refresh_interval: proxy::refresh_interval(self.unsigned("proxy-refresh-interval")?),
            dial_timeout: proxy::limit(self.unsigned("proxy-dial-timeout")?),
            write_timeout: proxy::limit(self.unsigned("proxy-write-timeout")?),
            read_timeout: proxy::limit(self.unsigned("proxy-read-timeout")?),
            tls: tls::ClientSettings {
                ca: self.path("trusted-ca-file"),
                cert: self.path("client-cert-file").or(self.path("cert-file")),
                key: self.path("client-key-file").or(self.path("key-file")),
                ..tls::ClientSettings::default()
            },
        })
    }

    fn serving(&self, notes: &mut Vec<Note>) -> Result<Serving, ConfigError> {
        let watch_progress = self.nanos("watch-progress-notify-interval")?;
        let batch = self.value("compaction-batch-limit", parse_signed)?;
        let pause = self.nanos("compaction-sleep-interval")?;
        let (keepalive_interval, keepalive_timeout) = serving::keepalive(
            self.nanos("grpc-keepalive-interval")?,
            self.nanos("grpc-keepalive-timeout")?,
        );
        let min_time = self.nanos("grpc-keepalive-min-time")?;
        Ok(Serving {
            cores: usize::try_from(self.unsigned("cores")?).unwrap_or(usize::MAX),
            origins: self.value("cors", |list| crate::origins::parse(list).ok())?,
            hosts: serving::hosts(self.text("host-whitelist")),
            max_concurrent_streams: serving::concurrent_streams(
                self.unsigned("max-concurrent-streams")?,
            ),
            keepalive_min_time: serving::keepalive_min_time(min_time),
            keepalive_interval,
            keepalive_timeout,
            compaction_batch_rows: serving::compaction_batch_rows(batch),
            compaction_pause: serving::compaction_pause(pause),
            extensive_metrics: self.text("metrics") == "extensive",
            warning_apply_duration: self.duration("warning-apply-duration")?,
            warning_unary_request_duration: self
                .duration_or_default("warning-unary-request-duration")?,
            watch_progress_notify_interval: serving::watch_progress_interval(watch_progress, notes),
        })
    }
}

impl ClusterState {
    fn parse(text: &str) -> Option<Self> {
        match text {
            "new" => Some(Self::New),
            "existing" => Some(Self::Existing),
            "auto" => Some(Self::Auto),
            _ => None,
        }
    }
}

impl LogLevel {
    /// Parses a level, in any case like etcd's logger `zap`; an empty text means `info`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        match text.to_ascii_lowercase().as_str() {
            "debug" => Some(Self::Debug),
            "info" | "" => Some(Self::Info),
            "warn" | "warning" => Some(Self::Warn),
            "error" => Some(Self::Error),
            "dpanic" | "panic" => Some(Self::Panic),
            "fatal" => Some(Self::Fatal),
            _ => None,
        }
    }
}

impl LogFormat {
    /// Parses the name of a log format; an empty text means `json`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        match text {
            "json" | "" => Some(Self::Json),
            "console" => Some(Self::Console),
            _ => None,
        }
    }
}

fn check_logger(reader: &Reader<'_>, notes: &mut Vec<Note>) -> Result<(), ConfigError> {
    match reader.text("logger") {
        "zap" => Ok(()),
        // `capnslog` is the default of etcd 3.4; later versions refuse it.
        name @ "capnslog" => {
            notes.push(without_effect(as_written(reader, "logger", name), "--log-format=console"));
            Ok(())
        }
        other => verify(format!("unknown logger option {other:?}")),
    }
}

fn log_outputs(reader: &Reader<'_>, notes: &mut Vec<Note>) -> Result<Vec<LogOutput>, ConfigError> {
    // The log output for systemd's journal. Usually systemd sends standard error to the journal
    // anyway.
    const JOURNAL: &str = "systemd/journal";
    let mut names: Vec<&str> = reader.text("log-outputs").split(',').collect();
    if names.contains(&JOURNAL) {
        notes.push(without_effect(as_written(reader, "log-outputs", JOURNAL), "stderr"));
        names.retain(|name| *name != JOURNAL);
        names.push("stderr");
    }
    names.sort_unstable();
    names.dedup();
    if names.len() > 1 && names.contains(&"default") {
        return verify("multi logoutput for \"default\" is not supported yet");
    }
    let read = |name: &str| match name {
        "" => verify("--log-outputs is empty"),
        "default" | "stderr" => Ok(LogOutput::Stderr),
        "stdout" => Ok(LogOutput::Stdout),
        path => Ok(LogOutput::File(PathBuf::from(path))),
    };
    names.into_iter().map(read).collect()
}

/// Returns a part of a setting in the form in which the user wrote it.
fn as_written(reader: &Reader<'_>, name: &'static str, value: &str) -> String {
    let flag = find(name).expect("the table contains every name that is read");
    source_of(reader, name).as_written(flag, value)
}

fn source_of(reader: &Reader<'_>, name: &str) -> Source {
    reader.settings.get(name).map_or(Source::CommandLine, |given| given.source)
}

fn verify_urls(reader: &Reader<'_>, config: &Config) -> Result<(), ConfigError> {
    config.listen_urls().into_iter().try_for_each(|(_, urls)| check_bound(urls))?;
    if !config.console.is_enabled && !config.console.listen_urls.is_empty() {
        return verify("--listen-console-urls contradicts --enable-console=false".to_owned());
    }
    let is_taken = |url: &&EndpointUrl| {
        config.listen_client_urls.iter().any(|it| it.address() == url.address())
    };
    if let Some(url) = config.listen_client_http_urls.iter().find(is_taken) {
        return verify(format!(
            "cannot bind both --listen-client-urls and --listen-client-http-urls on the same url {url}"
        ));
    }
    check_advertised("initial-advertise-peer-urls", &config.initial_advertise_peer_urls)?;
    // If listeners are given explicitly, etcd drops the default of the advertised URLs, so there
    // are no advertised URLs to check.
    if lacks_advertised(reader, config) {
        return Ok(());
    }
    check_advertised("advertise-client-urls", &config.advertise_client_urls)
}

/// Returns whether listeners were given without the URLs to advertise to clients. A process that
/// may become a proxy does not need these URLs, and etcd does not check a file for them.
fn lacks_advertised(reader: &Reader<'_>, config: &Config) -> bool {
    let may_fall_back =
        config.v2_bootstrap.as_ref().is_some_and(|service| service.fallback == Fallback::Proxy);
    let may_be_proxy = config.proxy.mode != ProxyMode::Off || may_fall_back;
    !may_be_proxy
        && reader.is_given("listen-client-urls")
        && source_of(reader, "listen-client-urls") != Source::File
        && !reader.is_given("advertise-client-urls")
}

/// Checks that the members come from only one source: a list or a discovery service.
fn verify_one_way_to_members(reader: &Reader<'_>, config: &Config) -> Result<(), ConfigError> {
    if reader.discoveries() + usize::from(!config.initial_cluster.is_empty()) > 1 {
        return verify(
            "multiple discovery or bootstrap flags are set. Choose one of \"initial-cluster\", \
             \"discovery\" or \"discovery-srv\"",
        );
    }
    Ok(())
}

/// Checks that listen URLs contain IP addresses, because names could later resolve to a different
/// address.
fn check_bound(urls: &[EndpointUrl]) -> Result<(), ConfigError> {
    let is_address = |url: &EndpointUrl| {
        url.scheme().is_unix() || url.host() == "localhost" || url.host().parse::<IpAddr>().is_ok()
    };
    match urls.iter().find(|url| !is_address(url)) {
        Some(url) => verify(format!("expected IP in URL for binding ({url})")),
        None => Ok(()),
    }
}

fn check_advertised(name: &str, urls: &[EndpointUrl]) -> Result<(), ConfigError> {
    match urls.iter().find(|url| !url.scheme().is_unix() && url.host().is_empty()) {
        Some(url) => verify(format!(
            "--{name} {:?} must be \"host:port\" (unexpected empty host ({url}))",
            join(urls)
        )),
        None => Ok(()),
    }
}

fn verify_timeouts(config: &Config) -> Result<(), ConfigError> {
    let (heartbeat, election) = (config.heartbeat_ms, config.election_ms);
    if heartbeat == 0 {
        return verify("--heartbeat-interval must be >0 (set to 0ms)");
    }
    if election == 0 {
        return verify("--election-timeout must be >0 (set to 0ms)");
    }
    if heartbeat.saturating_mul(5) > election {
        return verify(format!(
            "--election-timeout[{election}ms] should be at least as 5 times as \
             --heartbeat-interval[{heartbeat}ms]"
        ));
    }
    if election > ELECTION_MAX_MS {
        return verify(format!(
            "--election-timeout[{election}ms] is too long, and should be set less than 50000ms"
        ));
    }
    Ok(())
}

/// Lists the values of all flags that have an effect, with the defaults that depend on others.
fn effective(reader: &Reader<'_>, config: &Config) -> Vec<(&'static str, String)> {
    let value = |flag: &Flag| match flag.name {
        "data-dir" => config.data_dir.display().to_string(),
        "initial-cluster" => config.initial_cluster.clone(),
        "advertise-client-urls" => join(&config.advertise_client_urls),
        "initial-advertise-peer-urls" => join(&config.initial_advertise_peer_urls),
        name => flag.loggable(reader.text(name)),
    };
    let discovers = flags::all().any(|it| it.group == Group::Discovery && reader.is_given(it.name));
    let flags = flags::all().filter(|flag| match flag.group {
        Group::Hidden => flag.status == Status::Gate && reader.is_given(flag.name),
        Group::Discovery => discovers,
        Group::Archive => config.archive.is_some(),
        Group::Dns => config.dns.is_some(),
        _ => true,
    });
    flags.map(|flag| (flag.name, value(flag))).collect()
}

/// If a member listens on all addresses and would advertise `localhost`, it advertises the address
/// of the default route instead, as in etcd. Other members could not reach it at `localhost`.
fn use_detected_host(
    config: &mut Config,
    detect_host: &dyn Fn() -> Option<IpAddr>,
    notes: &mut Vec<Note>,
) {
    let is_open = |listen: &[EndpointUrl]| listen.first().is_some_and(|u| u.host() == "0.0.0.0");
    let peers = is_open(&config.listen_peer_urls)
        && join(&config.initial_advertise_peer_urls) == default_of("initial-advertise-peer-urls");
    let clients = is_open(&config.listen_client_urls)
        && join(&config.advertise_client_urls) == default_of("advertise-client-urls");
    if !peers && !clients {
        return;
    }
    let Some(host) = detect_host() else {
        notes.push(Note::info("failed to detect default host"));
        return;
    };
    let at_port_of = |listen: &[EndpointUrl]| {
        let port = listen.first().map_or(0, EndpointUrl::port);
        vec![EndpointUrl::http(host, port)]
    };
    if peers {
        config.initial_advertise_peer_urls = at_port_of(&config.listen_peer_urls);
    }
    if clients {
        config.advertise_client_urls = at_port_of(&config.listen_client_urls);
    }
    notes.push(Note::info("detected default host for advertise").with("host", host.to_string()));
}

fn default_of(name: &str) -> &'static str {
    find(name).map_or("", |flag| flag.default)
}

/// If `--name` but not `--initial-cluster` is given, this member is the only one in its cluster.
/// Like etcd, this function compares strings: an explicitly given default counts as not given. With
/// a custom peer URL but no name, the default of `--initial-cluster` stays.
fn default_cluster(config: &mut Config) {
    if config.name == DEFAULT_NAME || config.initial_cluster != DEFAULT_CLUSTER {
        return;
    }
    let name = if config.name.is_empty() { DEFAULT_NAME } else { &config.name };
    let members: Vec<String> =
        config.initial_advertise_peer_urls.iter().map(|url| format!("{name}={url}")).collect();
    config.initial_cluster = members.join(",");
}

fn default_data_dir(config: &mut Config, notes: &mut Vec<Note>) {
    if config.data_dir.as_os_str().is_empty() {
        config.data_dir = PathBuf::from(format!("{}.etcd", config.name));
        notes.push(
            Note::info("'data-dir' was empty; using default")
                .with("data-dir", config.data_dir.display().to_string()),
        );
    }
}

fn warn_about_sizes(config: &Config, notes: &mut Vec<Note>) {
    let over = |message, given: u64, limit: u64| {
        Note::warn(message)
            .with("given", given.to_string())
            .with("suggested-maximum", limit.to_string())
    };
    if config.max_request_bytes > REQUEST_SUGGESTED_MAX_BYTES {
        let message = "exceeded recommended request limit";
        notes.push(over(message, config.max_request_bytes, REQUEST_SUGGESTED_MAX_BYTES));
    }
    match config.quota_limit_bytes() {
        None => notes.push(Note::info("disabled backend quota")),
        Some(bytes) if bytes > QUOTA_SUGGESTED_MAX_BYTES => {
            notes.push(over("quota exceeds the maximum value", bytes, QUOTA_SUGGESTED_MAX_BYTES));
        }
        Some(_) => {}
    }
}

#[cfg(test)]
mod tests;
