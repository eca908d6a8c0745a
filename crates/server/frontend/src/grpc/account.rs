//! Counts one call for the metrics, logs it if it was slow, and traces it if it is sampled.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use ::http::HeaderMap;
use api::METHODS;
use runtime::Trail;
use tonic::Code;

use super::stats::CallStats;
use crate::slow_request::SlowRequest;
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

    pub(crate) fn end_with(&mut self, code: Code) {
        self.code = code;
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        let Observers { stats, slow, tracer } = &*self.observers;
        let (method, remote, code) = (&METHODS[self.method], self.remote, self.code);
        let took = self.began.elapsed();
        stats.handled(self.method, code, took);
        let is_read_txn = method.name == "Txn" && self.trail.is_read_only();
        let times =
            if is_read_txn { &stats.read_txns } else { &stats.methods()[self.method].requests };
        times[usize::from(code == Code::Ok)].observe(took);
        let stages =
            || (!method.is_open_ended()).then(|| self.trail.stages(self.began, self.began + took));
        if took > *slow
            && let Some(stages) = stages()
        {
            let name = format!("/{}/{}", method.service, method.name);
            let call = Some((self.trail.request_bytes() as u64, self.sent_bytes, code));
            let (user, keys) = (self.trail.user(), api::keys_in(method, &self.trail));
            SlowRequest { name, remote, user, keys, stages, call }.warn();
        }
        if let (Some(tracer), Some(context)) = (tracer, self.trace.take()) {
            let (context, ended, stages) = (*context, SystemTime::now(), stages());
            tracer.finish(FinishedCall { context, method, remote, code, ended, took, stages });
        }
    }
}
