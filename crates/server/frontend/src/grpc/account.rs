//! Counts one call for the metrics, logs it if it was slow, and traces it if it is sampled.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use ::http::HeaderMap;
use api::METHODS;
use runtime::{Stages, Trail};
use tonic::Code;

use super::stats::CallStats;
use crate::slow_request::{SlowRequest, V3Call};
use crate::traces::{Context, FinishedCall, Tracer};

/// Where the end of a call is reported.
#[derive(Clone)]
pub(crate) struct Observers {
    pub(crate) stats: Arc<CallStats>,
    /// A request that takes longer is logged.
    pub(crate) slow: Duration,
    pub(super) tracer: Option<Tracer>,
}

impl Observers {
    /// Decides whether the call with these headers is traced.
    pub(crate) fn sample(&self, headers: &HeaderMap) -> Option<Box<Context>> {
        self.tracer.as_ref()?.sample(headers)
    }
}

/// A call in progress. It is counted as ended when this is dropped.
pub(crate) struct Account {
    observers: Arc<Observers>,
    /// Index of the method in [`METHODS`].
    method: usize,
    remote: Option<SocketAddr>,
    began: Instant,
    pub(crate) trail: Trail,
    trace: Option<Box<Context>>,
    sent_bytes: u64,
    /// A call that is dropped before its end was cancelled by its client.
    code: Code,
}

impl Account {
    /// Counts the start of a call; `method` is an index into [`METHODS`]. The result is boxed
    /// because it is part of the response, which is moved many times.
    pub(crate) fn open(
        observers: Arc<Observers>,
        method: usize,
        remote: Option<SocketAddr>,
        trace: Option<Box<Context>>,
    ) -> Box<Self> {
        observers.stats.started(method);
        Box::new(Self {
            observers,
            method,
            remote,
            began: Instant::now(),
            trail: Trail::default(),
            trace,
            sent_bytes: 0,
            code: Code::Cancelled,
        })
    }

    pub(crate) fn sent(&mut self, messages: usize, bytes: usize) {
        self.sent_bytes += bytes as u64;
        self.observers.stats.sent(self.method, messages as u64, bytes as u64);
    }

    /// Sets the status with which the call is counted when the account is dropped.
    pub(crate) fn end_with(&mut self, code: Code) {
        self.code = code;
    }

    fn count_end(&self, took: Duration) {
        let stats = &self.observers.stats;
        stats.handled(self.method, self.code, took);

        // etcd reports read-only transactions as a type of request of their own.
        let is_read_txn = METHODS[self.method].name == "Txn" && self.trail.is_read_only();
        let times =
            if is_read_txn { &stats.read_txns } else { &stats.methods()[self.method].requests };
        times[usize::from(self.code == Code::Ok)].observe(took);
    }

    /// Returns how long each stage of the call took, or `None` for a call that may last as long as
    /// its client stays connected.
    fn stages(&self, took: Duration) -> Option<Stages> {
        if METHODS[self.method].is_open_ended() {
            return None;
        }
        Some(self.trail.stages(self.began, self.began + took))
    }

    fn warn_slow(&self, took: Duration) {
        // An open-ended call, such as a watch, lasts long on purpose.
        let Some(stages) = self.stages(took) else { return };

        let method = &METHODS[self.method];
        let call = V3Call {
            received_bytes: self.trail.request_bytes() as u64,
            sent_bytes: self.sent_bytes,
            code: self.code,
        };
        let request = SlowRequest {
            name: format!("/{}/{}", method.service, method.name),
            remote: self.remote,
            user: self.trail.user(),
            keys: api::keys_in(method, &self.trail),
            stages,
            call: Some(call),
        };
        request.warn();
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        let took = self.began.elapsed();
        self.count_end(took);

        if took > self.observers.slow {
            self.warn_slow(took);
        }

        let Some(context) = self.trace.take() else { return };
        if let Some(tracer) = &self.observers.tracer {
            tracer.finish(FinishedCall {
                context: *context,
                method: &METHODS[self.method],
                remote: self.remote,
                code: self.code,
                ended: SystemTime::now(),
                took,
                stages: self.stages(took),
            });
        }
    }
}
