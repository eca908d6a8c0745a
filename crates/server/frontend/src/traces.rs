//! OpenTelemetry: one span for each sampled v3 call, with a child for each of its stages.
//!
//! Owns:       the queue of finished calls, and the connection to the collector.
//! Uses:       `runtime::Stages`; `tonic` to reach the collector.
//! Never:      delays a call; puts keys, values or credentials into a span.
//! Invariants: while the member serves, a sampled call is exported once or counted as dropped.
//! Source:     W3C Trace Context; the OpenTelemetry protocol, trace service v1.

mod context;
mod exporter;
mod otlp;

pub(crate) use context::Context;
pub use exporter::{Exporter, Tracer};
pub(crate) use otlp::FinishedCall;
