//! Warnings about settings that the member does not use, because another setting is missing.

use crate::flags::{FLAG, Flag};
use crate::load::{Note, Settings};
use crate::proxy::ProxyMode;
use crate::settings::Config;

/// Covers the settings that have no module of their own.
pub(crate) fn warn(settings: &Settings, config: &Config, notes: &mut Vec<Note>) {
    let tracing = [
        FLAG.distributed_tracing_address,
        FLAG.distributed_tracing_service_name,
        FLAG.distributed_tracing_instance_id,
        FLAG.distributed_tracing_sampling_rate,
    ];
    let rules: [(bool, &[Flag], &'static str); _] = [
        (
            config.tracing.is_none(),
            &tracing,
            "setting has no effect without --enable-distributed-tracing",
        ),
        (
            config.log_rotation.is_none(),
            &[FLAG.log_rotation_config_json],
            "setting has no effect without --enable-log-rotation",
        ),
        (
            config.flags.audit_log.is_none(),
            &[FLAG.audit_log_reads],
            "setting has no effect without --audit-log",
        ),
        (
            !config.gates.is_on("CompactHashCheck"),
            &[FLAG.compact_hash_check_time],
            "setting has no effect without the feature gate CompactHashCheck",
        ),
        (
            !settings.is_given(&FLAG.auto_compaction_retention),
            &[FLAG.auto_compaction_mode],
            "setting has no effect without --auto-compaction-retention",
        ),
        (
            !config.has_extensive_metrics(),
            &[FLAG.metrics],
            "setting has no effect; expected basic or extensive",
        ),
        (
            config.proxy.mode != ProxyMode::Off,
            &[FLAG.listen_dns, FLAG.listen_metrics_urls, FLAG.listen_console_urls],
            "setting has no effect in a v2 proxy",
        ),
    ];
    for (is_unused, flags, message) in rules {
        if is_unused {
            notes.extend(settings.warn_if_given(flags, message));
        }
    }
}
