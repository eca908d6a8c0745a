//! The metrics of the proxy, and its `/metrics`.
//!
//! Never:      uses a client-supplied string as a label; unknown methods are counted as `OTHER`.
//! Source:     Go's etcd (`etcd_proxy_*`).

use std::time::Duration;

use http::{Method, StatusCode};
use prometheus::core::Collector;
use prometheus::{
    Encoder as _, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, Opts, Registry,
    TextEncoder,
};

/// Content type of the text format.
pub(crate) const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";
/// Range of the buckets for the handling time, 0.5 ms to 2 s, and their number.
const BOUNDS: (f64, f64, usize) = (0.0005, 2.0, 13);

/// Why a request, or one attempt, failed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Dropped {
    NoEndpoints,
    /// One endpoint did not respond.
    NotSent,
    /// None of the endpoints responded.
    NoResponse,
}

impl Dropped {
    fn label(self) -> &'static str {
        match self {
            Self::NoEndpoints => "zero_endpoints",
            Self::NotSent => "failed_sending_request",
            Self::NoResponse => "failed_getting_response",
        }
    }
}

pub(crate) struct Metrics {
    registry: Registry,
    requests: IntCounterVec,
    handled: IntCounterVec,
    dropped: IntCounterVec,
    durations: HistogramVec,
}

impl Default for Metrics {
    fn default() -> Self {
        let registry = Registry::new();
        let counters = |name: &str, help: &str, labels: &[&str]| {
            let counters = IntCounterVec::new(Opts::new(name, help), labels);
            registered(&registry, counters.expect("name and labels are valid"))
        };
        let (start, factor, count) = BOUNDS;
        let buckets = prometheus::exponential_buckets(start, factor, count);
        let durations = HistogramOpts::new(
            "etcd_proxy_handling_duration_seconds",
            "Time until a member began to respond, by method.",
        )
        .buckets(buckets.expect("bounds are valid"));
        let durations = HistogramVec::new(durations, &["method"]);
        Self {
            requests: counters(
                "etcd_proxy_requests_total",
                "Requests received, by method.",
                &["method"],
            ),
            handled: counters(
                "etcd_proxy_handled_total",
                "Requests that a member handled.",
                &["method", "code"],
            ),
            dropped: counters(
                "etcd_proxy_dropped_total",
                "Requests or attempts that got no response from a member.",
                &["method", "proxying_error"],
            ),
            durations: registered(&registry, durations.expect("name and labels are valid")),
            registry,
        }
    }
}

impl Metrics {
    pub(crate) fn came(&self, method: &Method) {
        self.requests.with_label_values(&[label(method)]).inc();
    }

    pub(crate) fn responded(&self, method: &Method, status: StatusCode, after: Duration) {
        self.handled.with_label_values(&[label(method), status.as_str()]).inc();
        self.durations.with_label_values(&[label(method)]).observe(after.as_secs_f64());
    }

    pub(crate) fn dropped(&self, method: &Method, why: Dropped) {
        self.dropped.with_label_values(&[label(method), why.label()]).inc();
    }

    /// Returns all metrics in the text format.
    pub(crate) fn text(&self) -> Result<Vec<u8>, prometheus::Error> {
        let mut text = Vec::new();
        let refused = IntCounter::new(
            "etcd_proxy_requests_refused_total",
            "Requests that were refused as malformed HTTP, or for a limit of their connection.",
        )?;
        refused.inc_by(httpserver::refused_requests());
        TextEncoder::new()
            .encode(&[self.registry.gather(), refused.collect()].concat(), &mut text)?;
        Ok(text)
    }
}

fn registered<C: Collector + Clone + 'static>(registry: &Registry, collector: C) -> C {
    registry.register(Box::new(collector.clone())).expect("names differ");
    collector
}

fn label(method: &Method) -> &'static str {
    const KNOWN: [(Method, &str); 8] = [
        (Method::GET, "GET"),
        (Method::PUT, "PUT"),
        (Method::POST, "POST"),
        (Method::DELETE, "DELETE"),
        (Method::HEAD, "HEAD"),
        (Method::OPTIONS, "OPTIONS"),
        (Method::PATCH, "PATCH"),
        (Method::TRACE, "TRACE"),
    ];
    KNOWN.iter().find(|(known, _)| known == method).map_or("OTHER", |(_, label)| label)
}
