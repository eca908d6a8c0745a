//! The flags that the help leaves out, most of them kept for older releases of etcd.

use super::{FLAG, Flag, Group, Kind, Status};

const DOWNGRADE: &str = "nothing; the interval of this check is fixed";
const FREELIST: &str = "nothing; free pages are always kept in ordered runs";
const MLOCK: &str = "MemorySwapMax=0 in the systemd unit; the database is not mapped";
const V2V3: &str = "v2 has its own store here, and would not show the keys that were kept in v3";

pub(super) static HIDDEN: &[Flag] = &[
    hidden("version", Kind::Bool, "false", Status::Supported),
    // Older names of supported flags.
    old_name("experimental-snapshot-catchup-entries", &FLAG.snapshot_catchup_entries),
    old_name("experimental-watch-progress-notify-interval", &FLAG.watch_progress_notify_interval),
    old_name("experimental-compaction-batch-limit", &FLAG.compaction_batch_limit),
    old_name("experimental-compaction-sleep-interval", &FLAG.compaction_sleep_interval),
    old_name("experimental-warning-apply-duration", &FLAG.warning_apply_duration),
    old_name("experimental-warning-unary-request-duration", &FLAG.warning_unary_request_duration),
    old_name("log-output", &FLAG.log_outputs),
    old_name(
        "experimental-bootstrap-defrag-threshold-megabytes",
        &FLAG.bootstrap_defrag_threshold_megabytes,
    ),
    old_name("experimental-compact-hash-check-time", &FLAG.compact_hash_check_time),
    old_name("experimental-corrupt-check-time", &FLAG.corrupt_check_time),
    old_name(
        "experimental-peer-skip-client-san-verification",
        &FLAG.peer_skip_client_san_verification,
    ),
    // Older names of feature gates.
    hidden("experimental-compact-hash-check-enabled", Kind::Bool, "false", Status::Gate),
    hidden("experimental-enable-lease-checkpoint-persist", Kind::Bool, "false", Status::Gate),
    hidden("experimental-initial-corrupt-check", Kind::Bool, "false", Status::Gate),
    hidden("experimental-stop-grpc-service-on-defrag", Kind::Bool, "false", Status::Gate),
    hidden("experimental-txn-mode-write-with-shared-buffer", Kind::Bool, "true", Status::Gate),
    hidden("experimental-enable-v2v3", Kind::Text, "", Status::Refused(V2V3)),
    // Flags for parts of Go's etcd that this server does not have.
    no_effect("backend-bbolt-freelist-type", Kind::Text, "map", FREELIST),
    no_effect("experimental-backend-bbolt-freelist-type", Kind::Text, "map", FREELIST),
    no_effect("memory-mlock", Kind::Bool, "false", MLOCK),
    no_effect("experimental-memory-mlock", Kind::Bool, "false", MLOCK),
    no_effect("socket-reuse-address", Kind::Bool, "false", "nothing; it is always set"),
    no_effect("downgrade-check-time", Kind::Duration, "5s", DOWNGRADE),
    no_effect("experimental-downgrade-check-time", Kind::Duration, "5s", DOWNGRADE),
    no_effect(
        "next-cluster-version-compatible",
        Kind::Bool,
        "false",
        "a cluster of version 3.4 or 3.5",
    ),
    no_effect("enable-pprof", Kind::Bool, "false", "/metrics, or a system profiler such as perf"),
    no_effect("debug", Kind::Bool, "false", "--log-level=debug"),
    no_effect("log-package-levels", Kind::Text, "", "--log-level"),
    old_name("experimental-enable-distributed-tracing", &FLAG.enable_distributed_tracing),
    old_name("experimental-distributed-tracing-address", &FLAG.distributed_tracing_address),
    old_name("experimental-distributed-tracing-instance-id", &FLAG.distributed_tracing_instance_id),
    old_name(
        "experimental-distributed-tracing-sampling-rate",
        &FLAG.distributed_tracing_sampling_rate,
    ),
    old_name(
        "experimental-distributed-tracing-service-name",
        &FLAG.distributed_tracing_service_name,
    ),
    // This flag is ignored together with its value, as in etcd 3.7.
    hidden(
        "v2-deprecation",
        Kind::Choice(&[
            "not-yet",
            "write-only",
            "write-only-skip-check",
            "write-only-drop-data",
            "gone",
        ]),
        "not-yet",
        Status::IgnoredValue,
    ),
    // Flags that etcd has ignored since version 2.
    ignored("cluster-active-size"),
    ignored("cluster-remove-delay"),
    ignored("cluster-sync-interval"),
    ignored("config"),
    ignored("force"),
    ignored("max-result-buffer"),
    ignored("max-retry-attempts"),
    ignored("peer-heartbeat-interval"),
    ignored("peer-election-timeout"),
    ignored("retry-interval"),
    ignored("snapshot"),
    ignored("v"),
    ignored("vv"),
    ignored("test.coverprofile"),
    ignored("test.outputdir"),
];

const fn hidden(name: &'static str, kind: Kind, default: &'static str, status: Status) -> Flag {
    Flag { name, kind, default, status, group: Group::Hidden, help: "" }
}

const fn old_name(name: &'static str, newer: &Flag) -> Flag {
    hidden(name, newer.kind, newer.default, Status::OldNameOf(newer.name))
}

const fn no_effect(
    name: &'static str,
    kind: Kind,
    default: &'static str,
    instead: &'static str,
) -> Flag {
    hidden(name, kind, default, Status::NoEffect(instead))
}

const fn ignored(name: &'static str) -> Flag {
    hidden(name, Kind::Bool, "false", Status::Ignored)
}
