//! The metrics of gRPC calls.

use api::{METHODS, Method, Shape};
use prometheus::proto::MetricType;

use super::as_f64;
use super::counted::seconds;
use super::families::{Families, Observed, counter_metric};
use crate::grpc::{BOUNDS_MS, CODES, CallStats, MethodStats, Times, value};

/// A metric that is counted per gRPC method: its name, its help text, and the function that reads
/// the counter.
type MethodCounter = (&'static str, &'static str, fn(&MethodStats) -> u64);

const PER_METHOD: [MethodCounter; 3] = [
    ("grpc_server_started_total", "RPCs started.", |counts| value(&counts.started)),
    ("grpc_server_msg_received_total", "gRPC messages received.", |counts| value(&counts.received)),
    ("grpc_server_msg_sent_total", "gRPC messages sent.", |counts| value(&counts.sent)),
];

/// The gRPC streams for which etcd counts failures, with their label values. Failures to send are
/// not counted, because they mean that the client has disconnected; etcd does the same.
const STREAMS: [(&str, &str); 2] = [("Watch", "watch"), ("LeaseKeepAlive", "lease-keepalive")];

pub(super) fn add_calls(families: &mut Families, call_stats: &CallStats) {
    add_per_method(families, call_stats);
    add_requests(families, call_stats);

    let (received, sent) = call_stats.bytes();
    let name = "etcd_network_client_grpc_received_bytes_total";
    families.counter(name, "Bytes received from gRPC clients.", &[], as_f64(received));
    let name = "etcd_network_client_grpc_sent_bytes_total";
    families.counter(name, "Bytes sent to gRPC clients.", &[], as_f64(sent));

    add_stream_failures(families, call_stats);

    for (kind, version, count) in call_stats.versions() {
        let name = "etcd_server_client_requests_total";
        let labels = [("client_api_version", version.as_str()), ("type", kind)];
        families.counter(name, "Requests by client API version.", &labels, as_f64(count));
    }
}

/// Adds the `grpc_server_*` metrics. They have a row for every method, even for an unused one.
fn add_per_method(families: &mut Families, call_stats: &CallStats) {
    for (name, help, counter) in PER_METHOD {
        let rows = METHODS.iter().zip(call_stats.methods()).map(|(method, counts)| {
            let labels = labels(method, None);
            (labels, as_f64(counter(counts)))
        });
        families.labelled_counter(name, help, rows);
    }

    let codes: Vec<String> = (0..CODES).map(code_name).collect();
    let handled = METHODS.iter().zip(call_stats.methods()).flat_map(|(method, counts)| {
        let codes = &codes;
        counts.handled.iter().zip(codes).map(move |(count, code)| {
            let labels = labels(method, Some(code));
            (labels, as_f64(value(count)))
        })
    });
    families.labelled_counter(
        "grpc_server_handled_total",
        "RPCs completed, by status code.",
        handled,
    );

    if call_stats.keeps_times() {
        for (method, counts) in METHODS.iter().zip(call_stats.methods()) {
            let name = "grpc_server_handling_seconds";
            let labels = labels(method, None);
            families.histogram(name, "RPC latency.", &labels, &observed(&counts.times));
        }
    }
}

/// Adds a row for each of [`STREAMS`] on which a client has sent an invalid message.
fn add_stream_failures(families: &mut Families, call_stats: &CallStats) {
    for (method, counts) in METHODS.iter().zip(call_stats.methods()) {
        let broken = value(&counts.broken);
        if broken == 0 || method.shape() != Shape::BidiStream {
            continue;
        }

        if let Some((_, api)) = STREAMS.iter().find(|(name, _)| *name == method.name) {
            let name = "etcd_network_server_stream_failures_total";
            let labels = [("API", *api), ("Type", "receive")];
            families.counter(name, "Streams that failed.", &labels, as_f64(broken));
        }
    }
}

/// Adds the durations of the types of requests that have occurred.
fn add_requests(families: &mut Families, call_stats: &CallStats) {
    let methods = METHODS.iter().zip(call_stats.methods());
    let rows =
        methods.filter_map(|(method, counts)| Some((request_type(method)?, &counts.requests)));

    for (kind, outcomes) in rows.chain([("ReadonlyTxn".to_owned(), &call_stats.read_txns)]) {
        for (success, times) in ["false", "true"].into_iter().zip(outcomes) {
            let (count, _) = times.total();
            if count > 0 {
                let name = "etcd_server_request_duration_seconds";
                let labels = [("success", success), ("type", &kind)];
                families.histogram(name, "Request latency.", &labels, &seconds(times));
            }
        }
    }
}

/// Returns etcd's label `type` for a method. etcd times only ranges and what goes through the log.
fn request_type(method: &Method) -> Option<String> {
    match method.name {
        "Range" | "Put" | "Txn" | "DeleteRange" | "LeaseGrant" | "LeaseRevoke" | "Alarm" => {
            Some(method.name.to_owned())
        }
        "Compact" => Some("Compaction".to_owned()),
        name if method.service == "etcdserverpb.Auth" => {
            Some(format!("Auth{}", name.trim_start_matches("Auth")))
        }
        _ => None,
    }
}

fn labels<'a>(method: &'a Method, code: Option<&'a str>) -> Vec<(&'static str, &'a str)> {
    let mut labels = Vec::with_capacity(4);
    labels.extend(code.map(|code| ("grpc_code", code)));
    labels.push(("grpc_method", method.name));
    labels.push(("grpc_service", method.service));
    labels.push(("grpc_type", method.shape().label()));
    labels
}

/// Returns grpc-go's name of a status code.
fn code_name(code: usize) -> String {
    let code = tonic::Code::from_i32(i32::try_from(code).unwrap_or(2));
    match code {
        tonic::Code::Ok => "OK".to_owned(),
        tonic::Code::Cancelled => "Canceled".to_owned(),
        other => format!("{other:?}"),
    }
}

fn observed(times: &Times) -> Observed {
    let mut cumulative = 0;
    let mut buckets = Vec::with_capacity(BOUNDS_MS.len());
    for (bucket, bound) in times.buckets.iter().zip(BOUNDS_MS) {
        cumulative += value(bucket);
        buckets.push((as_f64(bound) / 1e3, cumulative));
    }

    // The last bucket has no upper bound, so its durations appear only in the total count.
    let count = times.buckets.iter().map(value).sum();
    Observed { buckets, count, sum: as_f64(value(&times.sum_micros)) / 1e6 }
}

impl Families {
    /// Adds a metric that has one counter per gRPC method.
    fn labelled_counter<'a>(
        &mut self,
        name: &str,
        help: &str,
        rows: impl Iterator<Item = (Vec<(&'static str, &'a str)>, f64)>,
    ) {
        let metrics = rows.map(|(labels, value)| counter_metric(&labels, value)).collect();
        self.family(name, help, MetricType::COUNTER, metrics);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn grpc_status_code_names_match_gos() {
        let names: Vec<String> = (0..CODES).map(code_name).collect();
        assert_eq!(
            names.join(" "),
            "OK Canceled Unknown InvalidArgument DeadlineExceeded NotFound AlreadyExists \
             PermissionDenied ResourceExhausted FailedPrecondition Aborted OutOfRange Unimplemented \
             Internal Unavailable DataLoss Unauthenticated"
        );
    }

    #[test]
    fn grpc_metrics_have_series_even_for_unused_methods_and_codes() {
        let call_stats = CallStats::new(true);
        call_stats.handled(0, tonic::Code::Ok, Duration::from_millis(7));
        let mut families = Families::default();
        add_calls(&mut families, &call_stats);
        let families = families.finish();
        let count = |name: &str| {
            let family = families.iter().find(|family| family.name() == name);
            family.map_or(0, |family| family.get_metric().len())
        };
        assert_eq!(count("grpc_server_started_total"), METHODS.len());
        assert_eq!(count("grpc_server_handled_total"), METHODS.len() * CODES);
        assert_eq!(count("grpc_server_handling_seconds"), METHODS.len());
    }
}
