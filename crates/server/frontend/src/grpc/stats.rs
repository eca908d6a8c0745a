//! Counts gRPC calls for `/metrics`, in arrays of atomic counters without locks.
//!
//! Source:     Go's etcd (grpc_server_*, etcd_network_client_grpc_*).

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use api::METHODS;
use runtime::stats::{self, DiskBounds};

/// Number of gRPC status codes.
pub(crate) const CODES: usize = 17;
/// Upper bounds of the metric `grpc_server_handling_seconds` in milliseconds. They are the defaults
/// of Prometheus.
pub(crate) const BOUNDS_MS: [u64; 11] = [5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000];
/// Maximum number of client API versions that are counted separately. All other versions are
/// counted together as `other`, so that clients cannot make the table grow.
const VERSIONS_MAX: usize = 64;
/// The metrics label for client API versions that are not counted separately.
const OTHER: &str = "other";
/// The kinds of calls that are counted separately for each client API version.
const KINDS: [&str; 2] = ["unary", "stream"];

/// Durations of failed and of successful requests, for `etcd_server_request_duration_seconds`.
type RequestTimes = [stats::Times<DiskBounds>; 2];

/// The counters of all gRPC calls.
#[derive(Debug)]
pub struct CallStats {
    methods: Vec<MethodStats>,
    /// Durations of read-only transactions. Other transactions are counted under the `Txn` method.
    pub(crate) read_txns: RequestTimes,
    received_bytes: AtomicU64,
    sent_bytes: AtomicU64,
    /// Number of calls by kind and `client-api-version`, in the order in which these were first
    /// seen.
    versions: Vec<VersionStats>,
    /// Number of calls by kind, from clients whose versions are not counted separately.
    other_versions: [VersionStats; KINDS.len()],
    /// Whether durations are recorded, as `--metrics=extensive` requests.
    keeps_times: bool,
}

/// The number of calls of one kind from clients of one API version. The first call sets the kind
/// and the version.
#[derive(Debug, Default)]
struct VersionStats {
    name: OnceLock<(&'static str, String)>,
    calls: AtomicU64,
}

impl VersionStats {
    fn is_of(&self, kind: &'static str, version: &str) -> bool {
        let Some((own_kind, own_version)) = self.name.get() else { return false };
        *own_kind == kind && own_version == version
    }

    /// Claims this entry for a kind and a version, unless it has been claimed already.
    fn claim_if_free(&self, kind: &'static str, version: &str) {
        if self.name.get().is_none() {
            // This fails if another call has just claimed the entry.
            drop(self.name.set((kind, version.to_owned())));
        }
    }
}

/// The counters of one gRPC method.
#[derive(Debug, Default)]
pub(crate) struct MethodStats {
    pub(crate) started: AtomicU64,
    pub(crate) received: AtomicU64,
    pub(crate) sent: AtomicU64,
    /// Number of streams whose client sent an invalid message.
    pub(crate) broken: AtomicU64,
    pub(crate) handled: [AtomicU64; CODES],
    pub(crate) times: Times,
    pub(crate) requests: RequestTimes,
}

/// How long calls took: the number of calls per bucket of the histogram (not cumulative), and the
/// sum of their durations.
#[derive(Debug, Default)]
pub(crate) struct Times {
    pub(crate) buckets: [AtomicU64; BOUNDS_MS.len() + 1],
    pub(crate) sum_micros: AtomicU64,
}

impl CallStats {
    pub(crate) fn new(keeps_times: bool) -> Self {
        Self {
            methods: METHODS.iter().map(|_| MethodStats::default()).collect(),
            read_txns: RequestTimes::default(),
            received_bytes: AtomicU64::new(0),
            sent_bytes: AtomicU64::new(0),
            versions: (0..VERSIONS_MAX).map(|_| VersionStats::default()).collect(),
            other_versions: KINDS.map(|kind| VersionStats {
                name: (kind, OTHER.to_owned()).into(),
                calls: AtomicU64::new(0),
            }),
            keeps_times,
        }
    }

    pub(crate) fn started(&self, method: usize) {
        add(&self.methods[method].started, 1);
    }

    pub(crate) fn received(&self, method: usize) {
        add(&self.methods[method].received, 1);
    }

    pub(crate) fn broken(&self, method: usize) {
        add(&self.methods[method].broken, 1);
    }

    pub(crate) fn received_bytes(&self, bytes: usize) {
        add(&self.received_bytes, bytes as u64);
    }

    pub(crate) fn sent(&self, method: usize, messages: u64, bytes: u64) {
        add(&self.methods[method].sent, messages);
        add(&self.sent_bytes, bytes);
    }

    /// Counts a call that ended with this status code.
    pub(crate) fn handled(&self, method: usize, code: tonic::Code, took: Duration) {
        let stats = &self.methods[method];
        add(&stats.handled[code as usize], 1);

        if self.keeps_times {
            let millis = took.as_micros().div_ceil(1000);
            let bucket = BOUNDS_MS.iter().position(|bound| millis <= u128::from(*bound));
            add(&stats.times.buckets[bucket.unwrap_or(BOUNDS_MS.len())], 1);
            add(&stats.times.sum_micros, u64::try_from(took.as_micros()).unwrap_or(u64::MAX));
        }
    }

    /// Counts a call by its kind (one of `KINDS`) and the API version that its client names.
    pub(crate) fn version(&self, kind: &'static str, version: &str) {
        // A version that is literally `other` gets no entry, or two rows would have the same labels.
        if version != OTHER {
            for stats in &self.versions {
                stats.claim_if_free(kind, version);
                if stats.is_of(kind, version) {
                    return add(&stats.calls, 1);
                }
            }
        }

        let other = self.other_versions.iter().find(|other| other.is_of(kind, OTHER));
        if let Some(other) = other {
            add(&other.calls, 1);
        }
    }

    pub(crate) fn methods(&self) -> &[MethodStats] {
        &self.methods
    }

    pub(crate) fn keeps_times(&self) -> bool {
        self.keeps_times
    }

    /// Number of message bytes received and sent.
    pub(crate) fn bytes(&self) -> (u64, u64) {
        (value(&self.received_bytes), value(&self.sent_bytes))
    }

    /// Returns the kind, the client API version and the number of calls, for each combination that
    /// has occurred, in sorted order.
    pub(crate) fn versions(&self) -> Vec<(&'static str, String, u64)> {
        let mut rows = Vec::new();
        for stats in self.versions.iter().chain(&self.other_versions) {
            let Some((kind, version)) = stats.name.get() else { continue };
            let calls = value(&stats.calls);
            if calls > 0 {
                rows.push((*kind, version.clone(), calls));
            }
        }

        rows.sort();
        rows
    }
}

pub(crate) fn value(counter: &AtomicU64) -> u64 {
    counter.load(Ordering::Relaxed)
}

fn add(counter: &AtomicU64, by: u64) {
    counter.fetch_add(by, Ordering::Relaxed);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_tracked_client_versions_is_bounded() {
        let stats = CallStats::new(false);
        for number in 0..3 * VERSIONS_MAX {
            stats.version("unary", &number.to_string());
        }
        stats.version("stream", "7");
        stats.version("stream", "other");
        let streams = ("stream", "other".to_owned(), 2);
        let mut versions = stats.versions();
        assert_eq!(versions.iter().position(|row| *row == streams), Some(0));
        versions.remove(0);
        assert_eq!(versions.len(), VERSIONS_MAX + 1);
        assert_eq!(versions.iter().map(|(.., count)| count).sum::<u64>(), 3 * VERSIONS_MAX as u64);
    }

    #[test]
    fn durations_are_counted_in_their_buckets() {
        let stats = CallStats::new(true);
        for millis in [0, 5, 6, 10_000, 10_001] {
            stats.handled(0, tonic::Code::Ok, Duration::from_millis(millis));
        }
        let counts: Vec<u64> = stats.methods()[0].times.buckets.iter().map(value).collect();
        assert_eq!(counts, [2, 1, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1]);
    }
}
