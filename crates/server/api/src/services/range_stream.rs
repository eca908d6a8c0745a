//! The `RangeStream` method: sends the key-value pairs of a range in chunks.
//!
//! Owns:       the number of key-value pairs in the next chunk.
//! Uses:       `runtime::RangeStream`.
//! Never:      keeps more than one chunk of an unsorted range in memory; sends a chunk that exceeds
//!             the wanted size by more than one pair.
//! Invariants: all chunks are read at the same revision; only the last chunk has a header.
//! Source:     etcd's v3 API.

use std::sync::Arc;

use futures_util::{StreamExt as _, stream};
use prost::Message as _;
use proto::StoredKeyValue;
use proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use proto::etcdserverpb::{RangeRequest, RangeResponse, RangeStreamResponse};
use runtime::RangeStream;
use shares::{Grant, Resource};
use types::error::GrpcCode;
use types::grpc_text;

use super::kv;
use crate::call::Call;
use crate::error::{Error, Result};
use crate::messages::{Batch, IntoBatch as _, Stream};

/// Number of key-value pairs in the first chunk.
const FIRST_CHUNK_PAIRS: usize = 10;

pub(crate) async fn open(mut call: Call, request: RangeRequest) -> Result<Stream<Batch>> {
    mvcc::check_range(&request)?;
    check(&request)?;
    let wanted_bytes =
        usize::try_from(call.handle().options().max_request_bytes).unwrap_or(usize::MAX);

    if request.sort_target() != SortTarget::Key {
        // Sorting needs all pairs at once. Current pairs are shared with the store, not copied.
        let whole = kv::range(&mut call, request).await?;
        let memory = call.reserve_response(whole.encoded_len()).await?;
        let chunks = stream::iter(split(whole, wanted_bytes));
        return Ok(chunks.map(move |chunk| message(chunk, Arc::clone(&memory))).boxed());
    }

    kv::prepare_read(&mut call, &request).await?;
    let range = call.handle().range_stream(&request).await?;
    call.reauthorize(|may| may.read(&request.key, &request.range_end))?;

    let chunks = Chunks { call, range, pairs: FIRST_CHUNK_PAIRS, wanted_bytes };
    Ok(stream::try_unfold(chunks, Chunks::next).boxed())
}

/// Refuses the Range requests that etcd does not serve in chunks. Sort order `NONE` is accepted
/// with any sort target.
fn check(request: &RangeRequest) -> Result<()> {
    let by_key = request.sort_target == SortTarget::Key as i32;
    let is_default_order = request.sort_order == SortOrder::None as i32
        || (by_key && request.sort_order == SortOrder::Ascend as i32);
    if !is_default_order {
        return Err(Error::new(GrpcCode::Unimplemented, grpc_text::RANGE_STREAM_SORT));
    }

    let bounds = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    if bounds.iter().any(|bound| *bound != 0) {
        return Err(Error::new(GrpcCode::Unimplemented, grpc_text::RANGE_STREAM_FILTERS));
    }
    Ok(())
}

/// Returns how many key-value pairs the next chunk should have, after a request for `asked` pairs
/// returned `got` pairs with `bytes` bytes. The number doubles while chunks are small. Then it
/// stays at the number of pairs that fit into a chunk.
fn next_pairs(asked: usize, got: usize, bytes: usize, wanted_bytes: usize) -> usize {
    if bytes < wanted_bytes / 2 { asked.saturating_mul(2) } else { got.max(1) }
}

/// A range in key order that is being sent.
struct Chunks {
    call: Call,
    range: RangeStream,
    /// The number of key-value pairs to read for the next chunk.
    pairs: usize,
    /// The size of a chunk, which its last pair may exceed.
    wanted_bytes: usize,
}

impl Chunks {
    async fn next(mut self) -> Result<Option<(Batch, Self)>> {
        if self.range.is_done() {
            return Ok(None);
        }

        // The size of a chunk is known only after the read. So memory for a full chunk is reserved
        // now, and the unused part is released below.
        let client = self.call.handle().client();
        let mut memory = client.acquire(Resource::ResponseMemory, self.wanted_bytes).await?;
        let Some(chunk) = self.range.next(self.pairs, self.wanted_bytes).await? else {
            return Ok(None);
        };

        let kvs = chunk.kvs.into_iter().map(StoredKeyValue).collect();
        let mut response = RangeResponse { kvs, ..RangeResponse::default() };
        let bytes = response.encoded_len();
        self.pairs = next_pairs(self.pairs, response.kvs.len(), bytes, self.wanted_bytes);

        // Only the last chunk has a summary.
        if let Some(summary) = chunk.summary {
            response.header = Some(self.call.header(summary.revision));
            response.more = summary.more;
            response.count = summary.count;
        }

        memory.release(memory.amount().saturating_sub(bytes));
        Ok(Some((message(response, memory.into_transfer())?, self)))
    }
}

/// Splits a complete response into chunks. The last chunk gets the header, `more` and `count`.
fn split(whole: RangeResponse, wanted_bytes: usize) -> Vec<RangeResponse> {
    let mut chunks = Vec::new();
    let mut kvs = Vec::new();
    let mut bytes = 0;
    for pair in whole.kvs {
        if bytes > wanted_bytes {
            chunks.push(RangeResponse { kvs: std::mem::take(&mut kvs), ..Default::default() });
            bytes = 0;
        }
        bytes += pair.encoded_len();
        kvs.push(pair);
    }

    chunks.push(RangeResponse { kvs, ..whole });
    chunks
}

fn message(chunk: RangeResponse, memory: Arc<Grant>) -> Result<Batch> {
    let mut batch = RangeStreamResponse { range_response: Some(chunk) }.into_batch()?;
    batch.memory = Some(memory);
    Ok(batch)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sorts_and_filters_are_refused() {
        let plain = RangeRequest::default();
        assert!(check(&plain).is_ok());
        let ascending = RangeRequest { sort_order: SortOrder::Ascend.into(), ..plain.clone() };
        assert!(check(&ascending).is_ok());
        assert!(
            check(&RangeRequest { sort_target: SortTarget::Mod.into(), ..plain.clone() }).is_ok()
        );
        for request in [
            RangeRequest { sort_order: SortOrder::Descend.into(), ..plain.clone() },
            RangeRequest { sort_target: SortTarget::Mod.into(), ..ascending },
        ] {
            let error = check(&request).unwrap_err();
            assert_eq!(error.message, "RangeStream does not support custom sort orders");
            assert_eq!(error.code, GrpcCode::Unimplemented);
        }
        for request in [
            RangeRequest { min_mod_revision: 1, ..plain.clone() },
            RangeRequest { max_create_revision: -1, ..plain.clone() },
        ] {
            let error = check(&request).unwrap_err();
            assert_eq!(error.message, "RangeStream does not support revision filters");
        }
    }

    #[test]
    fn the_keys_per_chunk_adapt_to_the_target_chunk_size() {
        for (asked, got, bytes, next) in [
            (10, 10, 40, 20),
            (10, 10, 49, 20),
            (10, 10, 50, 10),
            (10, 7, 101, 7),
            (10, 1, 999, 1),
            (10, 0, 0, 20),
        ] {
            assert_eq!(next_pairs(asked, got, bytes, 100), next, "{bytes}");
        }
    }
}
