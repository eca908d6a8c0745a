//! Settings for serving clients over gRPC and HTTP.
//!
//! Owns:       the meaning of each value, such as which numbers stand for a default or disable a
//!             feature.
//! Never:      checks the syntax; that happens when the flags are parsed.
//! Source:     Go's etcd; etcd's v3 API.

use std::time::Duration;

use crate::flags::Flags;
use crate::load::Note;
use crate::settings::Config;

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

impl Config {
    /// Returns `--watch-progress-notify-interval`: at least 100 ms.
    #[must_use]
    pub fn watch_progress_interval(&self) -> Duration {
        let given = self.flags.watch_progress_notify_interval;
        given.unwrap_or(WATCH_PROGRESS_DEFAULT).max(WATCH_PROGRESS_MIN)
    }

    /// Returns `--max-concurrent-streams`, in which 0 means no limit.
    #[must_use]
    pub fn streams_max(&self) -> u32 {
        match self.flags.max_concurrent_streams {
            0 => u32::MAX,
            streams => streams,
        }
    }

    /// Returns the shortest time that a client must leave between two keepalive pings.
    #[must_use]
    pub fn keepalive_min_time(&self) -> Duration {
        self.flags.grpc_keepalive_min_time.unwrap_or(KEEPALIVE_MIN_TIME_DEFAULT)
    }

    /// Returns the interval of the server's keepalive pings, and the time to wait for a reply. As in
    /// etcd, if one is not positive, both have the defaults of grpc-go.
    #[must_use]
    pub fn keepalive(&self) -> (Duration, Duration) {
        match (self.flags.grpc_keepalive_interval, self.flags.grpc_keepalive_timeout) {
            (Some(interval), Some(timeout)) => (interval.max(KEEPALIVE_INTERVAL_MIN), timeout),
            _ => KEEPALIVE_DEFAULT,
        }
    }

    /// Whether `--metrics` is `extensive`; as in etcd, any other value means `basic`.
    #[must_use]
    pub fn has_extensive_metrics(&self) -> bool {
        self.flags.metrics == "extensive"
    }
}

pub(crate) fn warn_about_watch_progress(flags: &Flags, notes: &mut Vec<Note>) {
    if flags.watch_progress_notify_interval.is_some_and(|given| given < WATCH_PROGRESS_MIN) {
        notes.push(
            Note::warn("adjusting watch progress notify interval to minimum period")
                .with("min-watch-progress-interval", format!("{WATCH_PROGRESS_MIN:?}")),
        );
    }
}
