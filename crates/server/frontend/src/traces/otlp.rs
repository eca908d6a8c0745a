//! Turns finished calls into the messages of OTLP. Only the fields in use are declared.

use std::net::SocketAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use api::Method;
use config::observability::Tracing;
use prost::Message;
use runtime::Stages;
use tonic::Code;

use super::context::{Context, new_span_id};

const KIND_INTERNAL: i32 = 1;
const KIND_SERVER: i32 = 2;
const STATUS_ERROR: i32 = 2;
/// The codes that blame the server and not the request.
const SERVER_ERRORS: [Code; 6] = [
    Code::Unknown,
    Code::DeadlineExceeded,
    Code::Unimplemented,
    Code::Internal,
    Code::Unavailable,
    Code::DataLoss,
];

/// A sampled call that has ended.
pub(crate) struct FinishedCall {
    pub(crate) context: Context,
    pub(crate) method: &'static Method,
    pub(crate) remote: Option<SocketAddr>,
    pub(crate) code: Code,
    pub(crate) ended: SystemTime,
    pub(crate) took: Duration,
    /// `None` for streams, and for calls that wait for other clients.
    pub(crate) stages: Option<Stages>,
}

pub(super) fn request(settings: &Tracing, calls: &[FinishedCall]) -> ExportRequest {
    let mut attributes = vec![text("service.name", &settings.service_name)];
    if !settings.instance_id.is_empty() {
        attributes.push(text("service.instance.id", &settings.instance_id));
    }

    let scope = Some(Scope { name: "etch".to_owned() });
    let scope_spans = vec![ScopeSpans { scope, spans: calls.iter().flat_map(spans).collect() }];
    let resource = Some(Resource { attributes });
    ExportRequest { resource_spans: vec![ResourceSpans { resource, scope_spans }] }
}

/// Returns the span of a call, followed by a child for each stage that took any time.
fn spans(call: &FinishedCall) -> Vec<Span> {
    let ended = call.ended.duration_since(UNIX_EPOCH).unwrap_or_default();
    let mut from = ended.saturating_sub(call.took);

    let name = format!("{}/{}", call.method.service, call.method.name);
    let parent = call.context.parent_id.map_or(Vec::new(), |id| id.to_be_bytes().into());
    let mut spans = vec![Span {
        kind: KIND_SERVER,
        attributes: attributes(call),
        status: SERVER_ERRORS.contains(&call.code).then_some(Status { code: STATUS_ERROR }),
        ..span(&call.context, name, parent, from, call.took)
    }];

    // The stages follow each other without gaps.
    let Some(Stages(stages)) = call.stages else { return spans };
    for (name, took) in stages {
        if !took.is_zero() {
            let parent = spans[0].span_id.clone();
            spans.push(span(&call.context, name.to_owned(), parent, from, took));
        }
        from += took;
    }
    spans
}

/// Creates an internal span with a new ID. `from` is its start, counted from the Unix epoch.
fn span(context: &Context, name: String, parent: Vec<u8>, from: Duration, took: Duration) -> Span {
    let nanos = |time: Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
    Span {
        trace_id: context.trace_id.to_be_bytes().into(),
        span_id: new_span_id().to_be_bytes().into(),
        trace_state: context.state.clone(),
        parent_span_id: parent,
        name,
        kind: KIND_INTERNAL,
        start_time_unix_nano: nanos(from),
        end_time_unix_nano: nanos(from + took),
        ..Span::default()
    }
}

fn attributes(call: &FinishedCall) -> Vec<KeyValue> {
    let mut all = vec![
        text("rpc.system", "grpc"),
        text("rpc.service", call.method.service),
        text("rpc.method", call.method.name),
        number("rpc.grpc.status_code", call.code as i64),
    ];
    if let Some(remote) = call.remote {
        all.push(text("client.address", &remote.ip().to_string()));
        all.push(number("client.port", remote.port().into()));
    }
    all
}

fn text(key: &str, value: &str) -> KeyValue {
    let value = AnyValue { string_value: Some(value.to_owned()), int_value: None };
    KeyValue { key: key.to_owned(), value: Some(value) }
}

fn number(key: &str, value: i64) -> KeyValue {
    let value = AnyValue { string_value: None, int_value: Some(value) };
    KeyValue { key: key.to_owned(), value: Some(value) }
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ExportRequest {
    #[prost(message, repeated, tag = "1")]
    resource_spans: Vec<ResourceSpans>,
}

#[derive(Clone, PartialEq, Message)]
struct ResourceSpans {
    #[prost(message, optional, tag = "1")]
    resource: Option<Resource>,
    #[prost(message, repeated, tag = "2")]
    scope_spans: Vec<ScopeSpans>,
}

#[derive(Clone, PartialEq, Message)]
struct Resource {
    #[prost(message, repeated, tag = "1")]
    attributes: Vec<KeyValue>,
}

#[derive(Clone, PartialEq, Message)]
struct ScopeSpans {
    #[prost(message, optional, tag = "1")]
    scope: Option<Scope>,
    #[prost(message, repeated, tag = "2")]
    spans: Vec<Span>,
}

#[derive(Clone, PartialEq, Message)]
struct Scope {
    #[prost(string, tag = "1")]
    name: String,
}

#[derive(Clone, PartialEq, Message)]
struct Span {
    #[prost(bytes, tag = "1")]
    trace_id: Vec<u8>,
    #[prost(bytes, tag = "2")]
    span_id: Vec<u8>,
    #[prost(string, tag = "3")]
    trace_state: String,
    #[prost(bytes, tag = "4")]
    parent_span_id: Vec<u8>,
    #[prost(string, tag = "5")]
    name: String,
    #[prost(int32, tag = "6")]
    kind: i32,
    #[prost(fixed64, tag = "7")]
    start_time_unix_nano: u64,
    #[prost(fixed64, tag = "8")]
    end_time_unix_nano: u64,
    #[prost(message, repeated, tag = "9")]
    attributes: Vec<KeyValue>,
    #[prost(message, optional, tag = "15")]
    status: Option<Status>,
}

#[derive(Clone, PartialEq, Message)]
struct Status {
    #[prost(int32, tag = "3")]
    code: i32,
}

#[derive(Clone, PartialEq, Message)]
struct KeyValue {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(message, optional, tag = "2")]
    value: Option<AnyValue>,
}

#[derive(Clone, PartialEq, Message)]
struct AnyValue {
    #[prost(string, optional, tag = "1")]
    string_value: Option<String>,
    #[prost(int64, optional, tag = "3")]
    int_value: Option<i64>,
}
