//! Tests the export of spans, with a collector that reads OTLP by the numbers of its fields.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use e2e::{Cluster, Program, TIMEOUT, eventually, metrics};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::header::HeaderValue;
use hyper::server::conn::http2::Builder;
use hyper::{HeaderMap, Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use parking_lot::Mutex;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use tokio::runtime::Runtime;

use super::call;

#[derive(Default)]
struct Collector {
    /// All accepted requests. Joined, they are one valid request.
    received: Mutex<Vec<u8>>,
    refuses: AtomicBool,
}

impl Collector {
    fn start(runtime: &Runtime) -> (Arc<Self>, SocketAddr) {
        let listener =
            runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).expect("a port");
        let (collector, address) =
            (Arc::new(Self::default()), listener.local_addr().expect("an address"));
        let shared = Arc::clone(&collector);
        let service = hyper::service::service_fn(move |request| {
            let collector = Arc::clone(&shared);
            async move {
                let status = collector.accept(request).await?;
                let mut trailers = HeaderMap::new();
                trailers.insert("grpc-status", HeaderValue::from_static(status));
                let empty_message = Full::new(Bytes::from_static(&[0; 5]));
                hyper::Result::Ok(Response::new(
                    empty_message.with_trailers(std::future::ready(Some(Ok(trailers)))),
                ))
            }
        });
        runtime.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(
                    Builder::new(TokioExecutor::new())
                        .serve_connection(TokioIo::new(stream), service.clone()),
                );
            }
        });
        (collector, address)
    }

    /// Returns the gRPC status.
    async fn accept(&self, request: Request<Incoming>) -> hyper::Result<&'static str> {
        assert_eq!(
            request.uri().path(),
            "/opentelemetry.proto.collector.trace.v1.TraceService/Export"
        );
        let body = request.into_body().collect().await?.to_bytes();
        if self.refuses.load(Ordering::SeqCst) {
            return Ok("14");
        }
        self.received.lock().extend(&body[5..]);
        Ok("0")
    }

    fn fields(&self, path: &[u32]) -> Vec<Vec<u8>> {
        fields(&self.received.lock(), path)
    }

    /// Waits for the span with this name, and returns all spans.
    fn spans_until(&self, name: &str) -> Vec<Vec<u8>> {
        eventually(name, TIMEOUT, || {
            self.fields(&[1, 2, 2, 5]).contains(&name.into()).then(|| self.fields(&[1, 2, 2]))
        })
    }
}

/// Returns the texts, bytes or messages that a path of field numbers leads to.
fn fields(mut message: &[u8], path: &[u32]) -> Vec<Vec<u8>> {
    let Some((wanted, below)) = path.split_first() else { return vec![message.to_vec()] };
    let mut found = Vec::new();
    while !message.is_empty() {
        let (number, kind) = decode_key(&mut message).expect("a key");
        let mut value = message;
        skip_field(kind, number, &mut message, DecodeContext::default()).expect("a value");
        if number == *wanted && kind == WireType::LengthDelimited {
            decode_varint(&mut value).expect("a length");
            found.extend(fields(&value[..value.len() - message.len()], below));
        }
    }
    found
}

fn traced_member(collector: SocketAddr, rate: &str) -> Cluster {
    Cluster::start_with("traces", &[Program::Ours], |_, spec| {
        spec.set("experimental-enable-distributed-tracing", "true")
            .set("distributed-tracing-address", collector.to_string())
            .set("distributed-tracing-service-name", "store")
            .set("distributed-tracing-instance-id", "one")
            .set("distributed-tracing-sampling-rate", rate)
    })
}

fn traceparent(flags: &str) -> String {
    format!("00-{}-{}-{flags}", "ab".repeat(16), "cd".repeat(8))
}

#[test]
fn a_sampled_request_exports_spans_for_its_stages() {
    let runtime = Runtime::new().expect("a runtime");
    let (collector, address) = Collector::start(&runtime);
    let cluster = traced_member(address, "0");
    let etcd = cluster.member(0);
    assert_eq!(call(etcd, "range", &[("traceparent", "malformed")]), 200);
    let (client, put) = (etcd.connect(), Bytes::from_static(b"\x0a\x01k"));
    client
        .unary_bytes("/etcdserverpb.KV/Put", &[("traceparent", &traceparent("01"))], put)
        .expect("a put");
    let spans = collector.spans_until("etcdserverpb.KV/Put");
    assert!(spans.iter().all(|span| fields(span, &[1]) == [[0xab; 16]]));
    assert_eq!(fields(&spans[0], &[4]), [[0xcd; 8]]);
    assert!(spans[1..].iter().all(|stage| fields(stage, &[4]) == fields(&spans[0], &[2])));
    assert_eq!(fields(&spans[2], &[5]), [b"log write"]);
    assert_eq!(collector.fields(&[1, 1, 1, 2, 1]), ["store", "one"].map(str::as_bytes));
}

#[test]
fn exporting_resumes_after_a_collector_outage() {
    let runtime = Runtime::new().expect("a runtime");
    let (collector, address) = Collector::start(&runtime);
    let cluster = traced_member(address, "1000000");
    let etcd = cluster.member(0);
    collector.refuses.store(true, Ordering::SeqCst);
    assert_eq!(call(etcd, "put", &[]), 200);
    etcd.wait_log("traces cannot be exported", TIMEOUT);
    let metrics = metrics::page(etcd.client());
    let dropped =
        metrics.lines().find_map(|line| line.strip_prefix("etcd_tracing_dropped_calls_total "));
    assert!(dropped.is_some_and(|count| count != "0"), "{dropped:?}");
    collector.refuses.store(false, Ordering::SeqCst);
    assert_eq!(call(etcd, "range", &[("traceparent", &traceparent("00"))]), 200);
    assert_eq!(call(etcd, "deleterange", &[]), 200);
    let spans = collector.spans_until("etcdserverpb.KV/DeleteRange");
    assert!(spans.iter().all(|span| fields(span, &[1]) != [[0xab; 16]]), "the client has declined");
}
