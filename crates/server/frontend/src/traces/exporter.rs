//! The queue of sampled calls, and the task that sends them to the collector.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use ::http::HeaderMap;
use ::http::uri::PathAndQuery;
use config::observability::Tracing;
use rpc::codec::GoCodec;
use runtime::stats::Count;
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};

use super::context::Context;
use super::otlp::{self, ExportRequest, FinishedCall};
use crate::http::Metrics;

const EXPORT_PATH: &str = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
/// Limit for calls that wait to be exported. Further ones are dropped.
const QUEUE_MAX_CALLS: usize = 4096;
/// Keeps a request below the 4 MiB that collectors accept.
const BATCH_MAX_CALLS: usize = 512;
/// How long calls accumulate after a batch, unless a full batch is queued already.
const BATCH_INTERVAL: Duration = Duration::from_millis(100);
const FAILURE_BACKOFF: Duration = Duration::from_secs(1);
/// A batch that the collector has not accepted in this time is dropped.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a stopping server waits for its last spans to be exported.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// Samples calls, and queues them for the [`Exporter`].
#[derive(Clone)]
pub struct Tracer {
    sampling_rate: u32,
    queue: mpsc::Sender<FinishedCall>,
    dropped: Arc<Count>,
}

impl Tracer {
    pub(crate) fn sample(&self, headers: &HeaderMap) -> Option<Box<Context>> {
        Context::sample(headers, self.sampling_rate).map(Box::new)
    }

    /// Queues a call for export. Drops it if the queue is full, because tracing never delays a call.
    pub(crate) fn finish(&self, call: FinishedCall) {
        let queued = self.queue.try_send(call);
        if queued.is_err() {
            self.dropped.add(1);
        }
    }

    /// Adds the number of dropped calls to `/metrics`.
    pub(crate) fn show_in(&self, metrics: &Metrics) {
        let dropped = Arc::clone(&self.dropped);
        metrics.add_source(move |families| {
            let help = "Sampled calls that have not reached the collector.";
            families.counter("etcd_tracing_dropped_calls_total", help, &[], dropped.value() as f64);
        });
    }
}

/// The task that sends spans to the collector.
pub struct Exporter {
    tracer: Tracer,
    stop: Arc<Notify>,
    task: JoinHandle<()>,
}

impl Exporter {
    /// Starts the task on the current runtime. The collector need not be running.
    ///
    /// # Errors
    /// The address of the collector is malformed.
    pub fn start(settings: &Tracing) -> io::Result<Self> {
        let endpoint = Endpoint::from_shared(format!("http://{}", settings.address))
            .map_err(io::Error::other)?;
        let (queue, calls) = mpsc::channel(QUEUE_MAX_CALLS);
        let dropped = Arc::<Count>::default();
        let stop = Arc::new(Notify::new());

        let collector = Collector {
            settings: settings.clone(),
            endpoint,
            client: None,
            is_failing: false,
            dropped: Arc::clone(&dropped),
        };
        let task = tokio::spawn(collector.run(calls, Arc::clone(&stop)));

        let tracer = Tracer { sampling_rate: settings.sampling_rate, queue, dropped };
        Ok(Self { tracer, stop, task })
    }

    /// Returns a tracer that reports its dropped calls in `metrics`.
    #[must_use]
    pub fn tracer(&self, metrics: &Metrics) -> Tracer {
        self.tracer.show_in(metrics);
        self.tracer.clone()
    }

    /// Exports what is queued, but waits only briefly for the collector.
    pub async fn stop(mut self) {
        self.stop.notify_one();
        let finished = timeout(STOP_TIMEOUT, &mut self.task).await;
        if finished.is_err() {
            self.task.abort();
        }
    }
}

/// The connection to the collector.
struct Collector {
    settings: Tracing,
    endpoint: Endpoint,
    /// `None` after a failure, so that a dead connection is not used again.
    client: Option<Grpc<Channel>>,
    is_failing: bool,
    dropped: Arc<Count>,
}

impl Collector {
    async fn run(mut self, mut calls: mpsc::Receiver<FinishedCall>, stop: Arc<Notify>) {
        loop {
            let mut batch = Vec::new();
            let count = tokio::select! {
                count = calls.recv_many(&mut batch, BATCH_MAX_CALLS) => count,
                // A closed queue still yields the calls that it has, and then a count of 0.
                () = stop.notified() => {
                    calls.close();
                    continue;
                }
            };
            if count == 0 {
                return;
            }

            self.export(&batch).await;

            if self.is_failing {
                sleep(FAILURE_BACKOFF).await;
            } else if calls.len() < BATCH_MAX_CALLS {
                sleep(BATCH_INTERVAL).await;
            }
        }
    }

    /// Sends one batch. An outage is logged once.
    async fn export(&mut self, batch: &[FinishedCall]) {
        let request = otlp::request(&self.settings, batch);
        let sent = timeout(EXPORT_TIMEOUT, self.send(request)).await;
        let sent = sent.unwrap_or_else(|_| Err(Status::deadline_exceeded("request timed out")));

        let was_failing = self.is_failing;
        self.is_failing = sent.is_err();

        let address = &self.settings.address;
        match sent {
            Ok(()) if was_failing => tracing::info!(address, "the collector accepts traces again"),
            Ok(()) => {}
            Err(error) => {
                self.dropped.add(batch.len() as u64);
                if !was_failing {
                    tracing::warn!(address, %error, "traces cannot be exported and are dropped");
                }
            }
        }
    }

    async fn send(&mut self, request: ExportRequest) -> Result<(), Status> {
        // The gRPC client is put back only after a success, so the export after an error or a
        // timeout uses a new connection.
        let mut client =
            self.client.take().unwrap_or_else(|| Grpc::new(self.endpoint.connect_lazy()));
        client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;

        let path = PathAndQuery::from_static(EXPORT_PATH);
        client.unary(Request::new(request), path, GoCodec::<_, ()>::default()).await?;
        self.client = Some(client);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn with_an_unresponsive_collector_excess_spans_are_dropped_and_shutdown_completes() {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let settings = Tracing {
            address: silent.local_addr().unwrap().to_string(),
            service_name: "etcd".to_owned(),
            instance_id: String::new(),
            sampling_rate: 1_000_000,
        };
        let exporter = Exporter::start(&settings).unwrap();
        let tracer = &exporter.tracer;
        for _ in 0..QUEUE_MAX_CALLS + 3 {
            tracer.finish(FinishedCall {
                context: *tracer.sample(&HeaderMap::new()).unwrap(),
                method: &api::METHODS[0],
                remote: None,
                code: tonic::Code::Ok,
                ended: std::time::UNIX_EPOCH,
                took: Duration::ZERO,
                stages: None,
            });
        }
        assert_eq!(tracer.dropped.value(), 3);
        timeout(STOP_TIMEOUT * 2, exporter.stop()).await.unwrap();
    }
}
