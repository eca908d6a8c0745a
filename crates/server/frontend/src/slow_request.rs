//! The warning about a slow request.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ::http::request::Parts;
use ::http::{Method, Uri};
use api::KeySubject;
use bytes::Bytes;
use runtime::{Stages, Trail};
use tonic::Code;

/// The details that are logged about a slow request. They include keys, but never their values.
pub(crate) struct SlowRequest {
    pub(crate) name: String,
    /// The client's address, or `None` for a client on a Unix socket.
    pub(crate) remote: Option<SocketAddr>,
    pub(crate) user: Option<Arc<str>>,
    /// The first keys, or the path of a v2 write.
    pub(crate) keys: Vec<KeySubject>,
    pub(crate) stages: Stages,
    /// `None` for a v2 write.
    pub(crate) call: Option<V3Call>,
}

/// The additional details that are logged if the slow request is a v3 call.
#[derive(Clone, Copy)]
pub(crate) struct V3Call {
    pub(crate) received_bytes: u64,
    pub(crate) sent_bytes: u64,
    pub(crate) code: Code,
}

impl SlowRequest {
    /// Logs the warning with etcd's message, which log filters look for.
    pub(crate) fn warn(&self) {
        let Stages(stages) = self.stages;
        let times = stages.map(|(_, took)| took);
        let [queue, log_write, quorum, apply, response] = times;
        let remote = self.remote.map(|remote| remote.to_string());
        let keys = Vec::from_iter(self.keys.iter().map(quote_range)).join(", ");

        tracing::warn!(
            time_spent = ?times.iter().sum::<Duration>(),
            slowest_stage = self.stages.slowest(),
            ?queue, ?log_write, ?quorum, ?apply, answer = ?response,
            remote = remote.as_deref().unwrap_or("No remote client info."),
            user = self.user.as_deref(),
            response_type = self.name,
            keys = Some(keys).filter(|keys| !keys.is_empty()),
            request_size = self.call.map(|call| call.received_bytes),
            response_size = self.call.map(|call| call.sent_bytes),
            code = self.call.map(|call| tracing::field::debug(call.code)),
            "request stats"
        );
    }
}

fn quote_range((key, end): &KeySubject) -> String {
    if end.is_empty() {
        return format!("\"{}\"", key.escape_ascii());
    }
    format!("\"{}\"..\"{}\"", key.escape_ascii(), end.escape_ascii())
}

/// A v2 write in progress. If it was slow, dropping this logs the warning.
pub(crate) struct V2Write {
    pub(crate) trail: Trail,
    method: Method,
    uri: Uri,
    user: Option<Arc<str>>,
    remote: Option<SocketAddr>,
    began: Instant,
    slow: Duration,
}

impl V2Write {
    /// Returns `None` for reads, which may be watches that wait on purpose.
    pub(crate) fn begin(
        Parts { method, uri, .. }: &Parts,
        user: Option<&str>,
        remote: Option<SocketAddr>,
        slow: Duration,
    ) -> Option<Box<Self>> {
        if !matches!(*method, Method::PUT | Method::POST | Method::DELETE) {
            return None;
        }

        Some(Box::new(Self {
            trail: Trail::default(),
            method: method.clone(),
            uri: uri.clone(),
            user: user.map(Arc::from),
            remote,
            began: Instant::now(),
            slow,
        }))
    }
}

impl Drop for V2Write {
    fn drop(&mut self) {
        let ended = Instant::now();
        if ended - self.began <= self.slow {
            return;
        }

        // Log only the path, because the query may contain a value.
        let path = Bytes::copy_from_slice(self.uri.path().as_bytes());
        let request = SlowRequest {
            name: format!("{} /v2", self.method),
            remote: self.remote,
            user: self.user.take(),
            keys: vec![(path, Bytes::new())],
            stages: self.trail.stages(self.began, ended),
            call: None,
        };
        request.warn();
    }
}
