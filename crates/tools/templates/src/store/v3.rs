//! Reads keys of v3.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Instant;

use etch_client::etcdserverpb::RangeRequest;
use etch_client::mvccpb::KeyValue;
use etch_client::{Client, Error, ErrorKind};
use futures_util::StreamExt as _;
use parking_lot::Mutex;

use super::{Budget, CLOSED_MEMORY, ReadError, Seen, outage};
use crate::span::Subtree;

/// Number of keys in one response.
const PAGE_KEYS: i64 = 2_000;

/// The v3 API of the cluster.
pub(crate) struct V3 {
    pub(crate) client: Client,
    pub(crate) seen: Seen,
    /// Whether v3 has ever returned a key. Once it has, a failed read is an error.
    is_used: AtomicBool,
    closed_at: Mutex<Option<Instant>>,
}

/// The keys of one span.
pub(super) struct Pairs {
    pub(super) revision: i64,
    pub(super) pairs: Vec<KeyValue>,
}

/// Why v3 has not served a span.
#[derive(Clone)]
pub(super) struct Refusal {
    pub(super) message: String,
    /// Whether the refusal concerns only these keys, unlike a rejected login.
    pub(super) is_denial: bool,
}

impl V3 {
    pub(super) fn new(client: Client) -> Self {
        Self { client, seen: Seen::default(), is_used: false.into(), closed_at: Mutex::default() }
    }

    pub(super) fn is_used(&self) -> bool {
        self.is_used.load(Relaxed)
    }

    /// Notes that the endpoints serve no v3.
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
    ) -> Result<Result<Pairs, Refusal>, ReadError> {
        let open = |(key, end): (String, String)| {
            let (key, range_end) = (key.into(), end.into());
            let request = RangeRequest { key, range_end, ..RangeRequest::default() };
            self.client.pages(RangeRequest { limit: PAGE_KEYS, revision, ..request })
        };
        let mut pages = open(span.range());
        let mut below = span.is_tree.then(|| span.range_below());
        let mut found = Pairs { revision, pairs: Vec::new() };

        while let Some(page) = pages.next().await {
            let page = match (page, below.take()) {
                (Ok(page), _) => page,
                (Err(error), Some(below)) if is_denial(&error) => {
                    pages = open(below);
                    continue;
                }
                (Err(error), _) => {
                    let is_denial = is_denial(&error);
                    return match self.failure(span, &error) {
                        ReadError::Refused(message) => Ok(Err(Refusal { message, is_denial })),
                        other => Err(other),
                    };
                }
            };
            if found.revision == 0 {
                found.revision = page.header.map_or(0, |header| header.revision);
            }

            for pair in page.kvs.into_iter().filter(|pair| span.has(&pair.key)) {
                budget.spend(pair.key.len() + pair.value.len())?;
                found.pairs.push(pair);
            }
        }

        if !found.pairs.is_empty() {
            self.is_used.store(true, Relaxed);
            self.seen.insert(span);
        }
        Ok(Ok(found))
    }

    pub(super) fn failure(&self, span: &Subtree, error: &Error) -> ReadError {
        // After a restore, the revision is in the future.
        if matches!(error.kind(), ErrorKind::Compacted | ErrorKind::FutureRevision) {
            return ReadError::Compacted;
        }

        // The timeout can fire in the member or in the client; both get the same message.
        let is_timeout = matches!(error, Error::DeadlineExceeded { .. });
        if error.is_passing() || is_timeout || error.kind() == ErrorKind::Timeout {
            return outage(&self.client.endpoints().join(", "), &error.root_cause());
        }
        ReadError::Refused(format!("Cannot read {:?}: {error}", span.key))
    }
}

/// Whether v3 has refused a request because the user may not read the keys.
pub(crate) fn is_denial(error: &Error) -> bool {
    error.kind() == ErrorKind::PermissionDenied
}
