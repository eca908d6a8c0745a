//! Serves `/metrics`, with etcd's metric names and types. Every value is measured, none is a
//! placeholder.
//!
//! Owns:       the counters of the HTTP endpoints.
//! Uses:       `runtime::Stats`, `grpc::CallStats`, and the member's state at the time of a scrape.
//! Never:      exports metrics for parts that this server lacks. The metrics of etcd that are
//!             missing here are listed with reasons in `tests/it/testdata/missing.txt`. There are
//!             no metrics of Go's runtime (`go_*`); `process_*` and the scrape counters exist,
//!             because dashboards use them.
//! Source:     Go's etcd.

mod calls;
mod counted;
mod families;
mod prefixes;
mod readings;
mod services;

use std::time::Duration;

use parking_lot::Mutex;
use prometheus::core::Collector;
use prometheus::{
    Encoder, Gauge, GaugeVec, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge,
    Opts, Registry, TextEncoder,
};

use runtime::Stats;

use crate::grpc::CallStats;

pub use self::families::Families;
pub(crate) use self::readings::Readings;

/// Content type of the Prometheus text format.
pub(crate) const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The counters of the HTTP endpoints, and the sources of metrics from other parts of the server.
pub struct Metrics {
    sources: Mutex<Vec<Source>>,
    /// Holds all the counters below.
    registry: Registry,

    health_success: IntCounter,
    health_failures: IntCounter,
    check_state: GaugeVec,
    checks_total: IntCounterVec,

    v2_received: IntCounterVec,
    v2_failed: IntCounterVec,
    v2_successful: HistogramVec,

    scrapes: IntCounterVec,
    scrapes_under_way: IntGauge,
}

type Source = Box<dyn Fn(&mut Families) + Send>;

/// HTTP status codes for which the scrape counter exists from the start, as in etcd.
const SCRAPE_CODES: [u16; 3] = [200, 500, 503];
/// Buckets of `etcd_http_successful_duration_seconds`: the first bound in seconds, the factor, and
/// their number. They reach from 0.5 ms to 2 s.
const V2_BOUNDS: (f64, f64, usize) = (0.0005, 2.0, 13);

/// A request for `/metrics` in progress.
pub(crate) struct Scrape<'a> {
    metrics: &'a Metrics,
}

impl Drop for Scrape<'_> {
    fn drop(&mut self) {
        self.metrics.scrapes_under_way.dec();
    }
}

impl Scrape<'_> {
    pub(crate) fn done(self, code: u16) {
        self.metrics.scrapes.with_label_values(&[code.to_string().as_str()]).inc();
    }
}

impl Default for Metrics {
    fn default() -> Self {
        Self::new()
    }
}

impl Metrics {
    /// Creates all counters with value 0.
    ///
    /// # Panics
    /// Never, because the names are constant, valid and distinct.
    #[must_use]
    pub fn new() -> Self {
        let registry = Registry::new();
        let all = &registry;

        let scrapes = labelled_counter(
            all,
            "promhttp_metric_handler_requests_total",
            "Scrapes by HTTP status code.",
            &["code"],
        );
        for code in SCRAPE_CODES {
            let _shown_at_zero = scrapes.with_label_values(&[code.to_string().as_str()]);
        }

        Self {
            health_success: counter(
                all,
                "etcd_server_health_success",
                "Successful calls of /health.",
            ),
            health_failures: counter(
                all,
                "etcd_server_health_failures",
                "Failed calls of /health.",
            ),
            check_state: gauges(
                all,
                "etcd_server_healthcheck",
                "Result of the last run of a health check.",
                &["type", "name"],
            ),
            checks_total: labelled_counter(
                all,
                "etcd_server_healthchecks_total",
                "Runs of health checks by result.",
                &["type", "name", "status"],
            ),
            v2_received: labelled_counter(
                all,
                "etcd_http_received_total",
                "Requests for v2 keys, excluding watches.",
                &["method"],
            ),
            v2_failed: labelled_counter(
                all,
                "etcd_http_failed_total",
                "Failed requests for v2 keys, excluding watches.",
                &["method", "code"],
            ),
            v2_successful: histograms(
                all,
                "etcd_http_successful_duration_seconds",
                "Duration of successful requests for v2 keys, excluding watches.",
                &["method"],
                V2_BOUNDS,
            ),
            scrapes,
            scrapes_under_way: gauge(
                all,
                "promhttp_metric_handler_requests_in_flight",
                "Scrapes being served.",
            ),
            registry,
            sources: Mutex::default(),
        }
    }

    #[cfg(test)]
    pub(super) fn registry(&self) -> &Registry {
        &self.registry
    }

    /// Adds families of another part of the server. `source` is called at each scrape, on a thread
    /// that serves clients, so it must not block.
    pub fn add_source(&self, source: impl Fn(&mut Families) + Send + 'static) {
        self.sources.lock().push(Box::new(source));
    }

    pub(crate) fn count_health(&self, is_healthy: bool) {
        if is_healthy {
            self.health_success.inc();
        } else {
            self.health_failures.inc();
        }
    }

    pub(crate) fn count_check(&self, kind: &str, name: &str, is_ok: bool) {
        let state: Gauge = self.check_state.with_label_values(&[kind, name]);
        state.set(f64::from(u8::from(is_ok)));

        let status = if is_ok { "success" } else { "error" };
        self.checks_total.with_label_values(&[kind, name, status]).inc();
    }

    /// Counts a valid request for a v2 key that is not a watch.
    pub(crate) fn v2_received(&self, method: &str) {
        self.v2_received.with_label_values(&[method]).inc();
    }

    pub(crate) fn v2_failed(&self, method: &str, code: u16) {
        self.v2_failed.with_label_values(&[method, code.to_string().as_str()]).inc();
    }

    pub(crate) fn v2_succeeded(&self, method: &str, took: Duration) {
        self.v2_successful.with_label_values(&[method]).observe(took.as_secs_f64());
    }

    pub(crate) fn begin_scrape(&self) -> Scrape<'_> {
        self.scrapes_under_way.inc();
        Scrape { metrics: self }
    }

    /// Returns all metrics in the Prometheus text format, sorted by name.
    pub(crate) fn text(
        &self,
        readings: &Readings,
        stats: &Stats,
        call_stats: Option<&CallStats>,
    ) -> prometheus::Result<Vec<u8>> {
        let mut families = Families::default();
        readings.add_to(&mut families);
        counted::add_counted(&mut families, stats);
        families.counter(
            "etcd_http_requests_refused_total",
            "Requests that were refused as malformed HTTP, or for a limit of their connection.",
            &[],
            as_f64(httpserver::refused_requests()),
        );
        if let Some(call_stats) = call_stats {
            calls::add_calls(&mut families, call_stats);
        }
        for source in &*self.sources.lock() {
            source(&mut families);
        }

        let mut all = families.finish();
        all.extend(self.registry.gather());
        all.sort_by(|a, b| a.name().cmp(b.name()));

        let mut text = Vec::new();
        TextEncoder::new().encode(&all, &mut text)?;
        Ok(text)
    }
}

fn counter(registry: &Registry, name: &str, help: &str) -> IntCounter {
    registered(registry, IntCounter::new(name, help))
}

fn gauge(registry: &Registry, name: &str, help: &str) -> IntGauge {
    registered(registry, IntGauge::new(name, help))
}

fn labelled_counter(registry: &Registry, name: &str, help: &str, labels: &[&str]) -> IntCounterVec {
    registered(registry, IntCounterVec::new(Opts::new(name, help), labels))
}

fn gauges(registry: &Registry, name: &str, help: &str, labels: &[&str]) -> GaugeVec {
    registered(registry, GaugeVec::new(Opts::new(name, help), labels))
}

fn histograms(
    registry: &Registry,
    name: &str,
    help: &str,
    labels: &[&str],
    (first, factor, count): (f64, f64, usize),
) -> HistogramVec {
    let bounds = prometheus::exponential_buckets(first, factor, count);
    let bounds = bounds.expect("the bounds ascend");
    registered(registry, HistogramVec::new(HistogramOpts::new(name, help).buckets(bounds), labels))
}

fn registered<C>(registry: &Registry, made: prometheus::Result<C>) -> C
where
    C: Collector + Clone + 'static,
{
    let collector = made.expect("the name is valid");
    registry.register(Box::new(collector.clone())).expect("the name is new");
    collector
}

/// Converts a count to a metric value. Above 2^53 the last digits are rounded, as in every
/// Prometheus metric.
fn as_f64(count: u64) -> f64 {
    count as f64
}

#[cfg(test)]
mod tests;
