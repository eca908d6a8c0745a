//! Reads keys of v3.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Instant;

use etch_client::etcdserverpb::RangeRequest;
use etch_client::mvccpb::KeyValue;
use etch_client::{Client, Error};
use parking_lot::Mutex;

use super::{Budget, CLOSED_MEMORY, ReadError, Seen, outage};
use crate::span::Subtree;

/// Number of keys in one response.
const PAGE_KEYS: i64 = 2_000;

/// The v3 API of the cluster.
pub(crate) struct V3 {
    pub(crate) client: Client,
    pub(super) seen: Seen,
    /// Whether v3 has ever returned a key. Once it has, a failed read is an error.
    is_used: AtomicBool,
    closed_at: Mutex<Option<Instant>>,
}

/// The keys of one span.
pub(super) struct Pairs {
    pub(super) revision: i64,
    pub(super) pairs: Vec<KeyValue>,
}

impl V3 {
    pub(super) fn new(client: Client) -> Self {
        Self { client, seen: Seen::default(), is_used: false.into(), closed_at: Mutex::default() }
    }

    pub(super) fn is_used(&self) -> bool {
        self.is_used.load(Relaxed)
    }

    /// Notes that the endpoints serve no v3, at least not to this client.
    pub(super) fn close(&self) {
        *self.closed_at.lock() = Some(Instant::now());
    }

    pub(super) fn was_closed_recently(&self) -> bool {
        self.closed_at.lock().is_some_and(|at| at.elapsed() < CLOSED_MEMORY)
    }

    /// Reads a span at `revision`, or at the current revision if that is 0.
    pub(super) async fn read(
        &self,
        span: &Subtree,
        revision: i64,
        budget: &Budget,
    ) -> Result<Pairs, ReadError> {
        let request = |(key, end): (String, String)| RangeRequest {
            key: key.into(),
            range_end: end.into(),
            limit: PAGE_KEYS,
            ..RangeRequest::default()
        };
        let mut next = request(span.range());
        let mut below = span.is_tree.then(|| span.range_below());
        let mut found = Pairs { revision, pairs: Vec::new() };

        loop {
            let page = self.client.range(RangeRequest { revision: found.revision, ..next.clone() });
            let page = match (page.await, below.take()) {
                (Ok(page), _) => page,
                (Err(error), Some(below)) if is_denial(&error.to_string()) => {
                    next = request(below);
                    continue;
                }
                (Err(error), _) if error.is_too_large() && next.limit > 1 => {
                    next.limit /= 2;
                    continue;
                }
                (Err(error), _) => return Err(self.failure(span, &error)),
            };
            if found.revision == 0 {
                found.revision = page.header.map_or(0, |header| header.revision);
            }

            let last = page.kvs.last().filter(|_| page.more).map(|pair| pair.key.clone());
            for pair in page.kvs.into_iter().filter(|pair| span.has(&pair.key)) {
                budget.spend(pair.key.len() + pair.value.len())?;
                found.pairs.push(pair);
            }
            let Some(last) = last else { break };
            next.key = [&last[..], b"\0"].concat().into();
        }

        if !found.pairs.is_empty() {
            self.is_used.store(true, Relaxed);
            self.seen.insert(span);
        }
        Ok(found)
    }

    fn failure(&self, span: &Subtree, error: &Error) -> ReadError {
        // After a restore, the revision is in the future.
        let is_future = error.is_text("etcdserver: mvcc: required revision is a future revision");
        if error.is_compacted() || is_future {
            return ReadError::Compacted;
        }

        // The timeout can fire in the member or in the client; both get the same message.
        if error.is_passing() || error.to_string() == "context deadline exceeded" {
            let cause = error.connection_failure().unwrap_or_else(|| error.to_string());
            return outage(&self.client.endpoints().join(", "), &cause);
        }
        ReadError::Refused(format!("Cannot read {:?}: {error}", span.key))
    }
}

/// Whether v3 has refused a request with this text because the user may not read the keys.
pub(crate) fn is_denial(text: &str) -> bool {
    text.contains("etcdserver: permission denied")
}
