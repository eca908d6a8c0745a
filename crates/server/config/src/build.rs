//! Builds a checked [`Config`] from the given values: first the defaults that depend on other
//! settings, then etcd's checks in etcd's order.
//!
//! Source: the order of the checks is that of 3.5.1.

use std::net::IpAddr;
use std::path::PathBuf;

use crate::archive::Archive;
use crate::automatic::Automatic;
use crate::bootstrap::services::{Fallback, SrvBootstrap, V2Bootstrap, V3Bootstrap};
use crate::console::{self, Label};
use crate::dns::Dns;
use crate::flags::{self, FLAG, Flag, Flags, Group, Status};
use crate::gates::Gates;
use crate::load::{ConfigError, Note, Settings, Source, without_effect};
use crate::proxy::{ProxyMode, ProxySettings};
use crate::security::Security;
use crate::settings::{Config, LogOutput, QUOTA_SUGGESTED_MAX_BYTES};
use crate::url::{EndpointUrl, join};
use crate::{auth, observability, retention, serving, unused};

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
    let mut config = read(settings, notes)?;
    config.log_rotation = observability::log_rotation(&config.flags, &config.log_outputs)?;
    verify_urls(settings, &config)?;
    verify_one_way_to_members(settings, &config)?;
    verify_timeouts(&config.flags)?;
    verify_history(&config.flags)?;
    if lacks_advertised(settings, &config) {
        return Err(ConfigError::AdvertiseMissing);
    }
    use_detected_host(&mut config.flags, detect_host, notes);
    default_cluster(&mut config.flags);
    default_data_dir(&mut config.flags, notes);
    config.security = Security::read(&config, notes)?;
    config.automatic = Automatic::read(settings, &config, notes)?;
    warn_about_sizes(&config, notes);
    unused::warn(settings, &config, notes);
    config.effective = effective(settings, &config);
    Ok(config)
}

/// Checks the limits of the v2 history, which etcd does not have.
fn verify_history(flags: &Flags) -> Result<(), ConfigError> {
    if flags.v2_history_events < V2_HISTORY_EVENTS_MIN {
        return verify(format!(
            "--v2-history-events={} is too low; the minimum is {V2_HISTORY_EVENTS_MIN}",
            flags.v2_history_events
        ));
    }
    Ok(())
}

fn verify<T>(text: impl Into<String>) -> Result<T, ConfigError> {
    Err(ConfigError::Verify(text.into()))
}

/// Reads the flags, and the settings that do not depend on the member's URLs or directory.
fn read(settings: &Settings, notes: &mut Vec<Note>) -> Result<Config, ConfigError> {
    let mut flags = Flags::read(settings);
    flags.initial_cluster = initial_cluster(&flags, settings);
    check_logger(&flags, settings, notes)?;
    let gates = Gates::read(settings, notes).or_else(verify)?;
    let retention =
        retention::parse(&flags.auto_compaction_mode, &flags.auto_compaction_retention, notes)
            .or_else(verify)?;
    if flags.root_password_reset && flags.root_password_file.is_none() {
        return verify("--root-password-reset needs --root-password-file");
    }
    if flags.gateway_cert_auth && !flags.client_cert_auth {
        return verify("--gateway-cert-auth needs --client-cert-auth");
    }
    let tokens = auth::token_type(&flags.auth_token, notes).or_else(verify)?;
    let bcrypt_cost = auth::bcrypt_cost(flags.bcrypt_cost, notes);
    serving::warn_about_watch_progress(&flags, notes);
    let tracing = observability::tracing(&flags, settings)?;
    if flags.compact_hash_check_time.is_zero() {
        let given = settings.text(&FLAG.compact_hash_check_time);
        return verify(format!("--compact-hash-check-time must be >0 (set to {given})"));
    }
    flags.console_hosts.iter().try_for_each(|host| console::check_host(host)).or_else(verify)?;
    Ok(Config {
        gates,
        retention,
        tokens,
        bcrypt_cost,
        tracing,
        console_label: Label::parse("--console-", &flags.console_name, &flags.console_color.0)
            .or_else(verify)?,
        proxy: ProxySettings::read(&flags),
        archive: Archive::read(&flags, settings, notes)?,
        dns: Dns::read(&flags, settings, notes)?,
        has_own_peer_urls: settings.is_given(&FLAG.initial_advertise_peer_urls),
        v2_bootstrap: V2Bootstrap::read(&flags),
        srv_bootstrap: SrvBootstrap::read(&flags),
        v3_bootstrap: V3Bootstrap::read(&flags)?,
        log_outputs: log_outputs(&flags, settings, notes)?,
        log_rotation: None,
        security: Security::default(),
        automatic: Automatic::default(),
        effective: Vec::new(),
        flags,
    })
}

/// Returns how many discovery methods are configured.
fn discoveries(settings: &Settings) -> usize {
    let kinds = [FLAG.discovery, FLAG.discovery_srv, FLAG.discovery_endpoints];
    kinds.iter().filter(|flag| !settings.text(flag).is_empty()).count()
}

/// Returns `--initial-cluster`, whose default is not used with discovery. It stays unparsed,
/// because only a member without a log uses it, and etcd accepts any value otherwise.
fn initial_cluster(flags: &Flags, settings: &Settings) -> String {
    // In a file, etcd cannot tell the default from a missing key.
    let source = settings.source(&FLAG.initial_cluster);
    match source.filter(|it| *it != Source::File || flags.initial_cluster != DEFAULT_CLUSTER) {
        Some(_) => flags.initial_cluster.clone(),
        None if discoveries(settings) > 0 => String::new(),
        None => DEFAULT_CLUSTER.to_owned(),
    }
}

fn check_logger(
    flags: &Flags,
    settings: &Settings,
    notes: &mut Vec<Note>,
) -> Result<(), ConfigError> {
    match flags.logger.as_str() {
        "zap" => Ok(()),
        // `capnslog` is the default of etcd 3.4; later versions refuse it.
        name @ "capnslog" => {
            notes.push(without_effect(
                as_written(settings, &FLAG.logger, name),
                "--log-format=console",
            ));
            Ok(())
        }
        other => verify(format!("unknown logger option {other:?}")),
    }
}

fn log_outputs(
    flags: &Flags,
    settings: &Settings,
    notes: &mut Vec<Note>,
) -> Result<Vec<LogOutput>, ConfigError> {
    // The log output for systemd's journal. Usually systemd sends standard error to the journal
    // anyway.
    const JOURNAL: &str = "systemd/journal";
    let mut names: Vec<&str> = flags.log_outputs.iter().map(String::as_str).collect();
    if names.contains(&JOURNAL) {
        notes.push(without_effect(as_written(settings, &FLAG.log_outputs, JOURNAL), "stderr"));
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
fn as_written(settings: &Settings, flag: &Flag, value: &str) -> String {
    settings.source(flag).unwrap_or(Source::CommandLine).as_written(flag, value)
}

fn verify_urls(settings: &Settings, config: &Config) -> Result<(), ConfigError> {
    config.listen_urls().into_iter().try_for_each(|(_, urls)| check_bound(urls))?;
    if !config.flags.enable_console && !config.flags.listen_console_urls.is_empty() {
        return verify("--listen-console-urls contradicts --enable-console=false".to_owned());
    }
    let is_taken = |url: &&EndpointUrl| {
        config.flags.listen_client_urls.iter().any(|it| it.address() == url.address())
    };
    if let Some(url) = config.flags.listen_client_http_urls.iter().find(is_taken) {
        return verify(format!(
            "cannot bind both --listen-client-urls and --listen-client-http-urls on the same url {url}"
        ));
    }
    check_advertised("initial-advertise-peer-urls", &config.flags.initial_advertise_peer_urls)?;
    // If listeners are given explicitly, etcd drops the default of the advertised URLs, so there
    // are no advertised URLs to check.
    if lacks_advertised(settings, config) {
        return Ok(());
    }
    check_advertised("advertise-client-urls", &config.flags.advertise_client_urls)
}

/// Returns whether listeners were given without the URLs to advertise to clients. A process that
/// may become a proxy does not need these URLs, and etcd does not check a file for them.
fn lacks_advertised(settings: &Settings, config: &Config) -> bool {
    let may_fall_back =
        config.v2_bootstrap.as_ref().is_some_and(|service| service.fallback == Fallback::Proxy);
    let may_be_proxy = config.proxy.mode != ProxyMode::Off || may_fall_back;
    !may_be_proxy
        && settings.source(&FLAG.listen_client_urls).is_some_and(|it| it != Source::File)
        && !settings.is_given(&FLAG.advertise_client_urls)
}

/// Checks that the members come from only one source: a list or a discovery service.
fn verify_one_way_to_members(settings: &Settings, config: &Config) -> Result<(), ConfigError> {
    if discoveries(settings) + usize::from(!config.flags.initial_cluster.is_empty()) > 1 {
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

fn verify_timeouts(flags: &Flags) -> Result<(), ConfigError> {
    let (heartbeat, election) = (flags.heartbeat_interval, flags.election_timeout);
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
fn effective(settings: &Settings, config: &Config) -> Vec<(&'static str, String)> {
    let value = |flag: &Flag| match flag.name {
        "data-dir" => config.flags.data_dir.display().to_string(),
        "initial-cluster" => config.flags.initial_cluster.clone(),
        "advertise-client-urls" => join(&config.flags.advertise_client_urls),
        "initial-advertise-peer-urls" => join(&config.flags.initial_advertise_peer_urls),
        _ => flag.loggable(settings.text(flag)),
    };
    let discovers = flags::all().any(|it| it.group == Group::Discovery && settings.is_given(it));
    let flags = flags::all().filter(|flag| match flag.group {
        Group::Hidden => flag.status == Status::Gate && settings.is_given(flag),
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
    flags: &mut Flags,
    detect_host: &dyn Fn() -> Option<IpAddr>,
    notes: &mut Vec<Note>,
) {
    let is_open = |listen: &[EndpointUrl]| listen.first().is_some_and(|u| u.host() == "0.0.0.0");
    let peers = is_open(&flags.listen_peer_urls)
        && join(&flags.initial_advertise_peer_urls) == FLAG.initial_advertise_peer_urls.default;
    let clients = is_open(&flags.listen_client_urls)
        && join(&flags.advertise_client_urls) == FLAG.advertise_client_urls.default;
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
        flags.initial_advertise_peer_urls = at_port_of(&flags.listen_peer_urls);
    }
    if clients {
        flags.advertise_client_urls = at_port_of(&flags.listen_client_urls);
    }
    notes.push(Note::info("detected default host for advertise").with("host", host.to_string()));
}

/// If `--name` but not `--initial-cluster` is given, this member is the only one in its cluster.
/// Like etcd, this function compares strings: an explicitly given default counts as not given. With
/// a custom peer URL but no name, the default of `--initial-cluster` stays.
fn default_cluster(flags: &mut Flags) {
    if flags.name == FLAG.name.default || flags.initial_cluster != DEFAULT_CLUSTER {
        return;
    }
    let name = if flags.name.is_empty() { FLAG.name.default } else { &flags.name };
    let members: Vec<String> =
        flags.initial_advertise_peer_urls.iter().map(|url| format!("{name}={url}")).collect();
    flags.initial_cluster = members.join(",");
}

fn default_data_dir(flags: &mut Flags, notes: &mut Vec<Note>) {
    if flags.data_dir.as_os_str().is_empty() {
        flags.data_dir = PathBuf::from(format!("{}.etcd", flags.name));
        notes.push(
            Note::info("'data-dir' was empty; using default")
                .with("data-dir", flags.data_dir.display().to_string()),
        );
    }
}

fn warn_about_sizes(config: &Config, notes: &mut Vec<Note>) {
    let over = |message, given: u64, limit: u64| {
        Note::advice(message)
            .with("given", given.to_string())
            .with("suggested-maximum", limit.to_string())
    };
    if config.flags.max_request_bytes > REQUEST_SUGGESTED_MAX_BYTES {
        let message = "exceeded recommended request limit";
        notes.push(over(message, config.flags.max_request_bytes, REQUEST_SUGGESTED_MAX_BYTES));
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
