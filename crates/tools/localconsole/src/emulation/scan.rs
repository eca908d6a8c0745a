//! Reads the readable keys of a span in batches.

use std::collections::VecDeque;

use browse::Span;
use bytes::Bytes;
use etch_client::etcdserverpb::RangeRequest;
use etch_client::mvccpb::KeyValue;
use futures_util::TryStreamExt as _;
use prost::Message as _;

use super::{Store, number};
use crate::Result;

/// `Range` limits keys, not bytes. So batches start small, and grow while their values are small.
const BATCH_KEYS_FIRST: usize = 16;
const BATCH_KEYS_MAX: usize = 1000;
const BATCH_TARGET_BYTES: usize = 1 << 20;
/// A larger response is dropped.
pub(super) const RESPONSE_MAX_BYTES: usize = 32 << 20;
/// If a range contains more keys than this, the scan narrows the next one.
const WINDOW_KEYS: i64 = 4000;

pub(super) struct Scan<'a> {
    store: &'a Store,
    rest: VecDeque<Span>,
    limit: usize,
    /// Go's etcd visits every key of a range to count it, whatever the limit. So a request covers only
    /// the keys that share this many leading bytes with its first key.
    window_bytes: usize,
    previous_key: Bytes,
}

impl<'a> Scan<'a> {
    pub(super) fn new(store: &'a Store, span: &Span) -> Self {
        let rest = store.rights.within(span).into();
        Self { store, rest, limit: BATCH_KEYS_FIRST, window_bytes: 0, previous_key: Bytes::new() }
    }

    /// The key at which the scan continues, or `None` at its end.
    pub(super) fn position(&self) -> Option<Bytes> {
        self.rest.front().map(|span| range_of(span).key)
    }

    /// Skips the remaining keys with this prefix. Returns whether there may have been any.
    pub(super) fn skip(&mut self, prefix: &[u8]) -> bool {
        let is_inside = self.position().is_some_and(|key| key.starts_with(prefix));
        if is_inside {
            self.advance(Span::below(prefix).until);
            self.limit = BATCH_KEYS_FIRST;
        }
        is_inside
    }

    /// Returns the next keys. A batch may be empty although the scan has not ended.
    pub(super) async fn next_batch(&mut self) -> Result<Vec<KeyValue>> {
        let Some(span) = self.rest.front() else { return Ok(Vec::new()) };
        let window = Span::below(span.from.get(..self.window_bytes).unwrap_or(&span.from));
        let span = span.overlap(&window).unwrap_or_else(|| span.clone());

        // The caller may skip the keys after this batch, so only the first page is read.
        let request = RangeRequest { limit: number(self.limit), ..range_of(&span) };
        let response = self.store.client.pages(request).try_next().await?.unwrap_or_default();
        let Some(last) = response.kvs.last().filter(|_| response.more) else {
            if response.kvs.len() < BATCH_KEYS_FIRST {
                self.window_bytes = 0;
            }
            self.advance(span.until);
            return Ok(response.kvs);
        };
        self.advance(Some([&last.key[..], &[0]].concat()));
        let fitting = BATCH_TARGET_BYTES * response.kvs.len() / response.encoded_len();
        self.limit = fitting.min(4 * response.kvs.len()).clamp(1, BATCH_KEYS_MAX);
        if response.count > WINDOW_KEYS {
            let shared = last.key.iter().zip(&self.previous_key).take_while(|(a, b)| a == b);
            self.window_bytes = self.window_bytes.max(shared.count());
        }
        self.previous_key = last.key.clone();
        Ok(response.kvs)
    }

    fn advance(&mut self, to: Option<Vec<u8>>) {
        let after = to.map(|from| Span { from, until: None });
        self.rest = self.rest.iter().filter_map(|span| span.overlap(after.as_ref()?)).collect();
    }
}

impl Store {
    /// Counts the readable keys of a span, without reading them.
    pub(super) async fn count(&self, span: &Span) -> Result<i64> {
        let mut count = 0;
        for part in self.rights.within(span) {
            count += self
                .client
                .range(RangeRequest { count_only: true, ..range_of(&part) })
                .await?
                .count;
        }
        Ok(count)
    }
}

/// Returns a serializable read. A zero byte stands for the first key, or for no end.
pub(super) fn range_of(span: &Span) -> RangeRequest {
    let key = if span.from.is_empty() { vec![0] } else { span.from.clone() };
    let range_end = match &span.until {
        // etcd checks the permission for a single key differently from that for a range.
        Some(until) if until.strip_suffix(&[0]) == Some(&key) => Vec::new(),
        Some(until) => until.clone(),
        None => vec![0],
    };
    RangeRequest {
        key: key.into(),
        range_end: range_end.into(),
        serializable: true,
        ..RangeRequest::default()
    }
}
