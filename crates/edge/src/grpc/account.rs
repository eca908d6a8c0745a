//! Counts one call for the metrics, and logs it if it was slow.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::METHODS;
use tonic::Code;

use super::tally::Tally;

/// A call in progress. It is counted as ended when this is dropped.
pub(crate) struct Account {
    tally: Arc<Tally>,
    method: usize,
    pub(super) began: Instant,
    /// Number of message bytes sent so far.
    sent_bytes: u64,
    /// Makes the end of the call log a warning. The size of the response is not known earlier.
    pub(super) slow: Option<Box<Slow>>,
    /// A call that is dropped before its end was cancelled by its client.
    code: Code,
}

/// What the warning about a slow call reports.
pub(super) struct Slow {
    /// Time from the start of the call until the response was ready.
    pub(super) took: Duration,
    /// The client's address, or `None` for a client on a Unix socket.
    pub(super) remote: Option<SocketAddr>,
    /// Number of bytes in the request messages.
    pub(super) request_bytes: u64,
}

impl Account {
    /// Counts the start of a call; `method` is an index into [`METHODS`].
    pub(crate) fn open(tally: Arc<Tally>, method: usize) -> Self {
        tally.started(method);
        let code = Code::Cancelled;
        Self { tally, method, began: Instant::now(), sent_bytes: 0, slow: None, code }
    }

    pub(crate) fn sent(&mut self, messages: usize, bytes: usize) {
        self.sent_bytes += bytes as u64;
        self.tally.sent(self.method, messages as u64, bytes as u64);
    }

    pub(crate) fn end_with(&mut self, code: Code) {
        self.code = code;
    }

    /// Logs the warning about a slow call, with etcd's message and field names. etcd also logs the
    /// request and the number of key-value pairs; both would have to be decoded again here.
    fn warn(&self, slow: &Slow) {
        let method = &METHODS[self.method];
        let remote = slow.remote.map(|remote| remote.to_string());
        tracing::warn!(
            time_spent = ?slow.took,
            remote = remote.as_deref().unwrap_or("No remote client info."),
            response_type = format!("/{}/{}", method.service, method.name),
            request_size = slow.request_bytes,
            response_size = self.sent_bytes,
            code = ?self.code,
            "request stats"
        );
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        self.tally.handled(self.method, self.code, self.began.elapsed());
        if let Some(slow) = &self.slow {
            self.warn(slow);
        }
    }
}
