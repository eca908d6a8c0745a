//! Settings for serving clients over gRPC and HTTP.
//!
//! Owns:       the meaning of each value, such as which numbers stand for a default or disable a
//!             feature.
//! Never:      checks the syntax; that happens when the flags are parsed.
//! Source:     Go's etcd; etcd's v3 API.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::load::Note;

/// Settings for serving clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Serving {
    /// `--compaction-batch-limit`: number of rows; above 0.
    pub compaction_batch_rows: usize,
    /// `--compaction-sleep-interval`.
    pub compaction_pause: Duration,
    /// `--cores`; 0 chooses automatically.
    pub cores: usize,
    /// `--cors`: the allowed origins; `None` allows all.
    pub origins: Option<BTreeSet<String>>,
    /// `--host-whitelist`: the host names accepted in requests without TLS; `None` allows all.
    pub hosts: Option<BTreeSet<String>>,
    /// `--max-concurrent-streams`: limit for each connection; above 0.
    pub max_concurrent_streams: u32,
    /// `--grpc-keepalive-min-time`: shortest time between two pings of a client. If the flag is not
    /// positive, this is the default of grpc-go.
    pub keepalive_min_time: Duration,
    /// `--grpc-keepalive-interval`, at least one second. As in etcd, if this or the timeout is not
    /// positive, both have the defaults of grpc-go.
    pub keepalive_interval: Duration,
    /// `--grpc-keepalive-timeout`. The description of `keepalive_interval` says when the default is
    /// used.
    pub keepalive_timeout: Duration,
    /// Whether `--metrics` is `extensive`; as in etcd, any other word means `basic`.
    pub extensive_metrics: bool,
    /// `--warning-apply-duration`.
    pub warning_apply_duration: Duration,
    /// `--warning-unary-request-duration`.
    pub warning_unary_request_duration: Duration,
    /// `--watch-progress-notify-interval`: at least 100 ms.
    pub watch_progress_notify_interval: Duration,
}

/// Used when `--compaction-batch-limit` is not positive.
const COMPACTION_BATCH_DEFAULT: usize = 1000;
/// Used when `--compaction-sleep-interval` is not positive.
const COMPACTION_PAUSE_DEFAULT: Duration = Duration::from_millis(10);
/// Used when `--watch-progress-notify-interval` is not positive.
const WATCH_PROGRESS_DEFAULT: Duration = Duration::from_secs(600);
/// Minimum of `--watch-progress-notify-interval`.
const WATCH_PROGRESS_MIN: Duration = Duration::from_millis(100);

/// Used when `--grpc-keepalive-min-time` is not positive.
const KEEPALIVE_MIN_TIME_DEFAULT: Duration = Duration::from_secs(300);
/// Used for `--grpc-keepalive-interval` and `--grpc-keepalive-timeout` when one of them is not
/// positive.
const KEEPALIVE_DEFAULT: (Duration, Duration) =
    (Duration::from_secs(2 * 3600), Duration::from_secs(20));
/// Minimum of `--grpc-keepalive-interval`.
const KEEPALIVE_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// Converts nanoseconds; `None` when they are not positive, which stands for a default or disables
/// a feature.
pub(crate) fn positive(nanos: i64) -> Option<Duration> {
    u64::try_from(nanos).ok().filter(|nanos| *nanos > 0).map(Duration::from_nanos)
}

/// Returns the interval to use for the given `--watch-progress-notify-interval`.
pub(crate) fn watch_progress_interval(nanos: i64, notes: &mut Vec<Note>) -> Duration {
    let given = positive(nanos).unwrap_or(WATCH_PROGRESS_DEFAULT);
    if given < WATCH_PROGRESS_MIN {
        notes.push(
            Note::warn("adjusting watch progress notify interval to minimum period")
                .with("min-watch-progress-interval", format!("{WATCH_PROGRESS_MIN:?}")),
        );
    }
    given.max(WATCH_PROGRESS_MIN)
}

/// Returns the number of rows per batch for the given `--compaction-batch-limit`.
pub(crate) fn compaction_batch_rows(given: i64) -> usize {
    usize::try_from(given).ok().filter(|rows| *rows > 0).unwrap_or(COMPACTION_BATCH_DEFAULT)
}

/// Returns the interval between batches for the given `--compaction-sleep-interval`.
pub(crate) fn compaction_pause(nanos: i64) -> Duration {
    positive(nanos).unwrap_or(COMPACTION_PAUSE_DEFAULT)
}

/// Returns the limit of streams per connection for the given `--max-concurrent-streams`; 0 means no
/// limit.
pub(crate) fn concurrent_streams(given: u64) -> u32 {
    u32::try_from(given).ok().filter(|streams| *streams > 0).unwrap_or(u32::MAX)
}

/// Returns the shortest time that a client must leave between two keepalive pings.
pub(crate) fn keepalive_min_time(nanos: i64) -> Duration {
    positive(nanos).unwrap_or(KEEPALIVE_MIN_TIME_DEFAULT)
}

/// Returns the interval of the server's keepalive pings, and the time to wait for a reply.
pub(crate) fn keepalive(interval: i64, timeout: i64) -> (Duration, Duration) {
    match (positive(interval), positive(timeout)) {
        (Some(interval), Some(timeout)) => (interval.max(KEEPALIVE_INTERVAL_MIN), timeout),
        _ => KEEPALIVE_DEFAULT,
    }
}

/// The value of a flag that allows all hosts or origins.
pub(crate) const ANY: &str = "*";

/// Parses a list of host names. As in etcd, an empty list contains one empty name.
pub(crate) fn hosts(list: &str) -> Option<BTreeSet<String>> {
    let hosts: BTreeSet<String> = list.split(',').map(str::to_owned).collect();
    Some(hosts).filter(|hosts| !hosts.contains(ANY))
}
