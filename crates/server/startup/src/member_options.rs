//! Converts the checked settings to those of the member and of its client port.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use config::url::texts;
use config::{ClusterState, Config, EndpointUrl, QuotaAlarm};
use disk::Disk;
use frontend::grpc::GrpcOptions;
use frontend::{ConsoleOptions, Limits};
use httpserver::WebPages;
use osdisk::OsDisk;
use runtime::{
    ArchiveOptions, ArchivePace, CompactionBudget, HistoryLimits, LeaseCheckpoints, Options, Paths,
    Policies, Timing, Tuning,
};

use crate::error::StartError;
use crate::memory::Memory;

/// Limit for the threads that restore the state at a start. Above it, merging the results costs
/// more than the threads save.
const START_THREADS_MAX: usize = 8;
/// Size of a log segment, as in etcd.
const SEGMENT_BYTES: u64 = 64_000_000;

/// Returns the settings of the member.
pub(crate) fn options_of(config: &Config) -> Result<Options, StartError> {
    let flags = &config.flags;
    let ticks = usize::try_from(config.election_ticks()).unwrap_or(usize::MAX);
    let timing =
        Timing { tick: Duration::from_millis(flags.heartbeat_interval), election_ticks: ticks };

    Ok(Options {
        archive: archive_of(config)?,
        disk: Arc::new(OsDisk) as Arc<dyn Disk>,
        paths: Paths::new(Path::new(&flags.data_dir), flags.wal_dir.as_deref()),
        timing,
        pre_vote: flags.pre_vote,
        tick_advance: flags.initial_election_tick_advance,
        snapshot_count: flags.snapshot_count.get(),
        catchup_entries: flags.snapshot_catchup_entries.get(),
        max_wals: flags.max_wals,
        max_snapshots: flags.max_snapshots,
        quota_bytes: config
            .quota_limit_bytes()
            .map_or(0, |bytes| i64::try_from(bytes).unwrap_or(i64::MAX)),
        v2_history: HistoryLimits {
            events: flags.v2_history_events,
            bytes: flags.v2_history_bytes,
        },
        store: Memory::of(config).store_limits(),
        max_request_bytes: flags.max_request_bytes,
        warning_apply_duration: flags.warning_apply_duration,
        compaction: CompactionBudget {
            batch_rows: config.compaction_batch_rows(),
            pause: config.compaction_interval(),
        },
        policies: policies_of(config),
        max_learners: config.learners_max(),
        no_sync: flags.unsafe_no_fsync,
        strict_reconfig_check: flags.strict_reconfig_check,
        force_new_cluster: flags.force_new_cluster,
        server_version: config::version::PEER.to_owned(),
        client_version: (!flags.report_peer_version).then_some(config::version::SERVER),
        seed: seed(),
        segment_bytes: SEGMENT_BYTES,
        start_threads: platform::cores().min(START_THREADS_MAX),
    })
}

fn policies_of(config: &Config) -> Policies {
    let flags = &config.flags;
    let lease_checkpoints = if !config.gates.is_on("LeaseCheckpoint") {
        LeaseCheckpoints::Off
    } else if config.gates.is_given("LeaseCheckpoint") {
        LeaseCheckpoints::AsInGo
    } else {
        LeaseCheckpoints::HiddenFromGo
    };

    Policies {
        retention: config.retention,
        clears_quota_alarm: flags.quota_alarm == QuotaAlarm::Auto,
        compacts_before_quota: flags.compact_before_quota && config.quota_limit_bytes().is_some(),
        lease_checkpoints,
        token_ttl: Duration::from_secs(flags.auth_token_ttl.get()),
        scrub_interval: flags.scrub_interval,
        scrub_bytes_per_second: flags.scrub_bytes_per_second.get(),
        hash_check: flags.corrupt_check_time,
        compaction_hash_check: config.compaction_hash_check(),
        records_authors: flags.record_authors,
        promotes_learners: flags.auto_promote,
        has_force_flag: flags.force_new_cluster,
        is_automatic: flags.initial_cluster_state == ClusterState::Auto,
        is_standby: flags.learner_serves_clients,
        leader_priority: flags.leader_priority,
    }
}

/// Returns the archive settings without contacting the store, so that a store outage cannot block
/// startup.
fn archive_of(config: &Config) -> Result<Option<ArchiveOptions>, StartError> {
    let Some(archive) = &config.archive else { return Ok(None) };
    Ok(Some(ArchiveOptions {
        url: archive.location.to_string(),
        // The writer repeats requests itself, and reports each failure.
        store: stores::open(&archive.location, Duration::ZERO).map_err(StartError::Archive)?,
        sealer: archive::Sealer(archive.recipients.clone()),
        retention: archive.retention,
        pace: ArchivePace { interval: archive.interval, ..ArchivePace::default() },
        peer_urls: if config.has_own_peer_urls {
            texts(&config.flags.initial_advertise_peer_urls)
        } else {
            Vec::new()
        },
        client_urls: texts(&config.flags.advertise_client_urls),
        has_moved: crate::address::has_changed(config),
    }))
}

pub(crate) fn tuning_of(config: &Config) -> Tuning {
    let default = Tuning::default();
    Tuning {
        flush_interval: config.batch_interval().unwrap_or(default.flush_interval),
        flush_pause: config.batch_interval().unwrap_or(default.flush_pause),
        flush_rows: config.batch_rows().unwrap_or(default.flush_rows),
        memory: Memory::of(config).budget(),
        ..default
    }
}

pub(crate) fn grpc_options(config: &Config) -> GrpcOptions {
    GrpcOptions {
        extensive_metrics: config.has_extensive_metrics(),
        warning_unary_request_duration: config.flags.warning_unary_request_duration.0,
    }
}

pub(crate) fn limits_of(config: &Config) -> Limits {
    let (ping_interval, ping_timeout) = config.keepalive();
    Limits {
        streams: config.streams_max(),
        ping_min_time: config.keepalive_min_time(),
        ping_interval,
        ping_timeout,
        ..Limits::default()
    }
}

/// Returns a seed that differs between members started at the same moment, so that their election
/// jitter differs.
fn seed() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let nanos = u64::try_from(now.as_nanos() & u128::from(u64::MAX)).unwrap_or(0);
    nanos ^ (u64::from(std::process::id()) << 32)
}

/// Returns the origins that `--cors` lists, or `None` if it restricts none.
pub(crate) fn listed_origins(config: &Config) -> Option<BTreeSet<String>> {
    config.flags.cors.as_ref()?.0.clone()
}

/// Returns the settings that decide which web pages may send requests to this server.
pub(crate) fn web_pages(config: &Config) -> WebPages {
    let origins = listed_origins(config);
    WebPages {
        admits_all: config.flags.cors.is_some() && origins.is_none(),
        origins: origins.unwrap_or_default(),
        hosts: config.flags.console_hosts.iter().map(|host| host.to_ascii_lowercase()).collect(),
        own_names: own_names(config),
    }
}

/// Returns the host names that the operator has given this member, in lower case.
fn own_names(config: &Config) -> BTreeSet<String> {
    let flags = &config.flags;
    let urls = flags.advertise_client_urls.iter().chain(&flags.listen_console_urls);
    let whitelisted = flags.host_whitelist.0.iter().flatten();
    let listed = whitelisted.chain(&flags.console_hosts).map(String::as_str);
    urls.map(EndpointUrl::host).chain(listed).map(str::to_ascii_lowercase).collect()
}

pub(crate) fn console_options(config: &Config) -> ConsoleOptions {
    ConsoleOptions {
        writes: config.flags.console_write,
        host_names: own_names(config),
        dns: crate::api_options::dns(config),
        needs_certificates: config.needs_client_certificates(),
        label: config.console_label.clone(),
    }
}
