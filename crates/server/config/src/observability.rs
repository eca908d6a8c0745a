//! Settings for traces and for the rotation of the log file.
//!
//! Source: Go's etcd.

use std::time::Duration;

use serde_json::{Map, Value};

use crate::flags::{FLAG, Flags};
use crate::load::{ConfigError, Settings};
use crate::settings::LogOutput;

/// The sampling rate at which every call is traced.
pub const SAMPLING_RATE_MAX: u32 = 1_000_000;
/// Used when `maxsize` is missing or 0.
const FILE_DEFAULT_MIB: u64 = 100;
const DAY_SECONDS: u64 = 86_400;

/// The flags `--distributed-tracing-*`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tracing {
    /// Host and port of the collector.
    pub address: String,
    /// The attribute `service.name`.
    pub service_name: String,
    /// The attribute `service.instance.id`, which is left out if this is empty.
    pub instance_id: String,
    /// How many calls per million are traced when the client has made no sampling decision.
    pub sampling_rate: u32,
}

/// `--log-rotation-config-json`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogRotation {
    /// `maxsize`: the size that the log file does not exceed.
    pub file_max_bytes: u64,
    /// `maxage`: older backups are deleted.
    pub age_max: Option<Duration>,
    /// `maxbackups`: the number of backups that are kept; `None` keeps all.
    pub backups_max: Option<u64>,
    /// `localtime`: whether the names of backups have the local time instead of UTC.
    pub uses_local_time: bool,
    /// `compress`: whether backups are compressed with gzip.
    pub compresses: bool,
}

/// Reads the settings for traces; `None` if tracing is off.
pub(crate) fn tracing(flags: &Flags, settings: &Settings) -> Result<Option<Tracing>, ConfigError> {
    if !flags.enable_distributed_tracing {
        return Ok(None);
    }
    Ok(Some(Tracing {
        address: collector_address(&flags.distributed_tracing_address)
            .map_err(ConfigError::Verify)?,
        service_name: flags.distributed_tracing_service_name.clone(),
        instance_id: flags.distributed_tracing_instance_id.clone(),
        sampling_rate: sampling_rate(flags, settings).map_err(ConfigError::Verify)?,
    }))
}

fn collector_address(text: &str) -> Result<String, String> {
    let url = gourl::Url::split(text);
    let address = match url.scheme() {
        Some("http") => url.rest,
        Some("dns") if url.host.is_empty() => url.path.trim_start_matches('/'),
        _ => text,
    };
    let is_host =
        |host: &str| host.chars().all(|c| c.is_ascii_alphanumeric() || "-._:[]".contains(c));
    match address.rsplit_once(':').map(|(host, port)| (host, port.parse::<u16>())) {
        Some(("", Ok(port))) => Ok(format!("localhost:{port}")),
        Some((host, Ok(port))) if is_host(host) => Ok(format!("{host}:{port}")),
        _ => Err(format!("--distributed-tracing-address must be host:port, not {text:?}")),
    }
}

fn sampling_rate(flags: &Flags, settings: &Settings) -> Result<u32, String> {
    let rate = u32::try_from(flags.distributed_tracing_sampling_rate).ok();
    rate.filter(|rate| *rate <= SAMPLING_RATE_MAX).ok_or_else(|| {
        let text = settings.text(&FLAG.distributed_tracing_sampling_rate);
        format!("--distributed-tracing-sampling-rate must be 0 to {SAMPLING_RATE_MAX}, not {text}")
    })
}

/// Reads the settings for log rotation; `None` if it is off.
pub(crate) fn log_rotation(
    flags: &Flags,
    outputs: &[LogOutput],
) -> Result<Option<LogRotation>, ConfigError> {
    if !flags.enable_log_rotation {
        return Ok(None);
    }
    let files = outputs.iter().filter(|output| matches!(output, LogOutput::File(_))).count();
    // etcd also starts with several outputs of which none is a file.
    if files > 1 || (files == 0 && outputs.len() == 1) {
        let text = "--log-outputs requires a single file path when --enable-log-rotation is set";
        return Err(ConfigError::Verify(text.to_owned()));
    }
    parse_rotation(&flags.log_rotation_config_json).map(Some).map_err(ConfigError::Verify)
}

/// As in Go, keys match in any case, and unknown keys and `null` are skipped.
fn parse_rotation(text: &str) -> Result<LogRotation, String> {
    let keys: Map<String, Value> = serde_json::from_str(text)
        .map_err(|error| format!("improperly formatted log rotation config: {error}"))?;
    let given = |name: &str| {
        keys.iter().find(|(key, value)| key.eq_ignore_ascii_case(name) && !value.is_null())
    };
    let invalid = |name: &str, kind| format!("invalid log rotation config: {name} must be {kind}");
    let limit = |name: &str| {
        let number = given(name).map_or(Some(0), |(_, value)| value.as_i64());
        let number = number.ok_or_else(|| invalid(name, "a whole number"));
        number.map(|number| (number > 0).then_some(number.unsigned_abs()))
    };
    let switch = |name: &str| {
        given(name)
            .map_or(Some(false), |(_, value)| value.as_bool())
            .ok_or_else(|| invalid(name, "true or false"))
    };
    Ok(LogRotation {
        file_max_bytes: limit("maxsize")?.unwrap_or(FILE_DEFAULT_MIB).saturating_mul(1 << 20),
        age_max: limit("maxage")?.map(|days| Duration::from_secs(days.saturating_mul(DAY_SECONDS))),
        backups_max: limit("maxbackups")?,
        uses_local_time: switch("localtime")?,
        compresses: switch("compress")?,
    })
}
