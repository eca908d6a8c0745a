//! The results of one server in one round.

use std::collections::BTreeMap;
use std::time::Duration;

use hdrhistogram::Histogram;
use serde::Serialize;

use crate::numbers::{float, nanos};

/// The results of one server in one round.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Sample {
    pub(crate) metrics: BTreeMap<Metric, f64>,
    /// The number of failed requests, including those in the warm-up.
    pub(crate) failed: u64,
    /// Errors, and warnings for the reader of the metrics.
    pub(crate) notes: Vec<String>,
}

impl Sample {
    pub(crate) fn new(metrics: impl Into<BTreeMap<Metric, f64>>) -> Self {
        Self { metrics: metrics.into(), ..Self::default() }
    }

    /// Counts a failed request. Only the first error is kept.
    pub(crate) fn fail(&mut self, error: &impl std::fmt::Display) {
        if self.failed == 0 {
            self.notes.push(format!("{error:#}"));
        }
        self.failed += 1;
    }
}

/// What can be measured. Smaller values are better, except for
/// [`Metric::RequestsPerSecond`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) enum Metric {
    /// CPU time of all members together per request (or delivered event), in µs.
    ServerCpuUs,
    /// CPU time of all members together in ms per second; 1000 is a whole core.
    CpuMsPerSecond,
    /// How often per second a thread of a member went to sleep, and so had to be woken.
    WakeUpsPerSecond,
    /// The same per request.
    WakeUps,
    /// TCP segments with data per request, those of the clients included.
    Messages,
    /// Bytes that the device of the data directories received per request.
    DeviceBytes,
    /// Flushes of that device's cache per request.
    DeviceSyncs,
    /// Requests (or events) per second.
    RequestsPerSecond,
    /// Median latency in ms.
    P50Ms,
    /// 99th percentile of latency in ms.
    P99Ms,
    /// 99.9th percentile of latency in ms.
    P999Ms,
    /// Longest latency in ms. It is measured from the time when the request should have been sent.
    MaxMs,
    /// CPU time of the load generator per request, in µs.
    ClientCpuUs,
    /// Anonymous memory of all members in MiB.
    RssAnonMib,
    /// File pages mapped by all members, in MiB.
    RssFileMib,
    /// Anonymous and file memory together, in MiB.
    RssMib,
    /// Bytes written to the block layer per request.
    WrittenBytes,
    /// Time from the start of the process to the first linearizable response, in s.
    StartS,
    /// Time that an operation such as a compaction or a restore took, in s.
    DurationS,
    /// Time from the last deadline of many leases until all are revoked, in s.
    LateS,
    /// Number of leases that expired although they were renewed.
    LostLeases,
    /// Time from the kill of the leader to the first acknowledged write, or the longest time
    /// between two confirmed lease renewals, in ms.
    GapMs,
    /// Time from the kill of the leader until each surviving member has acknowledged a write, in
    /// ms.
    GapAllMs,
    /// CPU time of a request with a feature, divided by that without it.
    CpuWithOverWithout,
    /// The same for the bytes of the database per revision.
    SizeWithOverWithout,
    /// Percentage of serializable gets on an idle follower that miss the latest put.
    StaleIdlePercent,
    /// The same under sustained load.
    StaleLoadedPercent,
    /// A result that only one row has. Its name ends with the unit.
    #[serde(untagged)]
    Named(&'static str),
}

/// A distribution of latencies, with three significant digits.
#[derive(Debug)]
pub(crate) struct Latencies(Histogram<u64>);

impl Default for Latencies {
    fn default() -> Self {
        let longest = nanos(Duration::from_secs(600));
        Self(
            Histogram::new_with_bounds(1, longest, 3).expect("the bounds are those of a histogram"),
        )
    }
}

impl Latencies {
    /// Adds a latency.
    pub(crate) fn record(&mut self, latency: Duration) {
        self.0.saturating_record(nanos(latency));
    }

    /// Adds all latencies of another distribution.
    pub(crate) fn add(&mut self, other: &Self) {
        self.0.add(&other.0).expect("all distributions have the same bounds");
    }

    /// Returns the number of latencies.
    pub(crate) fn count(&self) -> u64 {
        self.0.len()
    }

    /// Returns the median, the 99th and 99.9th percentiles, and the longest latency.
    pub(crate) fn metrics(&self) -> BTreeMap<Metric, f64> {
        let quantiles = [
            (Metric::P50Ms, 0.5),
            (Metric::P99Ms, 0.99),
            (Metric::P999Ms, 0.999),
            (Metric::MaxMs, 1.0),
        ];
        quantiles.map(|(metric, at)| (metric, float(self.0.value_at_quantile(at)) / 1e6)).into()
    }
}
