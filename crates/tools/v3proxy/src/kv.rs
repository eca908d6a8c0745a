//! Reads that the cache may serve, and writes that invalidate it.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Instant;

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{
    DeleteRangeRequest, PutRequest, RangeRequest, ResponseHeader, TxnRequest,
};
use rpc::raw::{decode, edit, encode};
use tonic::Status;

use crate::cache::{Cache, CachedRange};
use crate::metrics;
use crate::upstream::{Caller, Mode, Upstream};

pub(crate) const RANGE: &str = "/etcdserverpb.KV/Range";
pub(crate) const PUT: &str = "/etcdserverpb.KV/Put";
pub(crate) const DELETE: &str = "/etcdserverpb.KV/DeleteRange";
pub(crate) const TXN: &str = "/etcdserverpb.KV/Txn";

/// A transaction with more writes empties the cache, which is quicker than comparing them all.
const SPANS_MAX: usize = 128;

/// The cache, and the order of revisions.
pub(crate) struct Kv {
    cache: Mutex<Cache>,
    /// The highest revision seen in a response, initially 0. `None` unless reads must be monotonic.
    newest: Option<AtomicI64>,
}

impl Kv {
    pub(crate) fn new(flags: &cli::Flags) -> Self {
        Self {
            cache: Mutex::default(),
            newest: flags.is("experimental-serializable-ordering").then(AtomicI64::default),
        }
    }

    pub(crate) async fn range(
        &self,
        upstream: &Upstream,
        caller: Caller,
        request: Bytes,
    ) -> Result<Bytes, Status> {
        let range: RangeRequest = decode(&request)?;
        if !range.serializable {
            return Ok(self.note(upstream.unary(&caller, RANGE, Mode::Read, &request).await?));
        }
        let newest = self.newest.as_ref().map(|it| it.load(Ordering::Relaxed));
        let is_in_order =
            |response: &Bytes| newest.is_none_or(|it| it > 0 && revision(response) >= it);
        let key = (caller, request.to_vec());
        let (known, ticket) = self.cache().look_up(
            &key,
            CachedRange::new(&range.key, &range.range_end),
            Instant::now(),
        );
        if let Some(response) = known.filter(is_in_order) {
            metrics::CACHE_HITS.add(1);
            return Ok(response);
        }
        metrics::CACHE_MISSES.add(1);
        let mut response = upstream.unary(&key.0, RANGE, Mode::Read, &request).await?;
        if !is_in_order(&response) {
            let request = encode(&RangeRequest { serializable: false, ..range });
            response = upstream.unary(&key.0, RANGE, Mode::Read, &request).await?;
        }
        let response = self.note(response);
        self.cache().fill(&key, ticket, &response);
        Ok(response)
    }

    pub(crate) async fn write(
        &self,
        upstream: &Upstream,
        caller: &Caller,
        (path, mode): (&str, Mode),
        mut request: Bytes,
        spans: Vec<CachedRange>,
    ) -> Result<Bytes, Status> {
        if path == TXN && self.newest.is_some() {
            request = edit(&request, |txn| {
                each_operation(txn, &mut |operation| {
                    if let Request::RequestRange(range) = operation {
                        range.serializable = false;
                    }
                })
            })?;
        }
        let response = upstream.unary(caller, path, mode, &request).await;
        // A failed write may still have been applied.
        self.cache().forget(&spans, Instant::now());
        Ok(self.note(response?))
    }

    pub(crate) fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock()
    }

    fn note(&self, response: Bytes) -> Bytes {
        if let Some(newest) = &self.newest {
            newest.fetch_max(revision(&response), Ordering::Relaxed);
        }
        response
    }
}

/// Returns the keys whose cached responses a request may invalidate; `None` if its method never
/// does.
pub(crate) fn changed_by(path: &str, request: &Bytes) -> Result<Option<Vec<CachedRange>>, Status> {
    let put = |it: &PutRequest| CachedRange::new(&it.key, &[]);
    let delete = |it: &DeleteRangeRequest| CachedRange::new(&it.key, &it.range_end);
    let mut spans = Vec::new();
    match path {
        PUT => spans.push(put(&decode(request)?)),
        DELETE => spans.push(delete(&decode(request)?)),
        TXN => each_operation(&mut decode(request)?, &mut |operation| match operation {
            Request::RequestPut(it) => spans.push(put(it)),
            Request::RequestDeleteRange(it) => spans.push(delete(it)),
            Request::RequestRange(_) | Request::RequestTxn(_) => {}
        }),
        "/etcdserverpb.Auth/Authenticate" => return Ok(None),
        "/etcdserverpb.KV/Compact" | "/etcdserverpb.Lease/LeaseRevoke" => {
            spans.push(CachedRange::ALL)
        }
        _ if ["/etcdserverpb.Auth/", "/v3lockpb.", "/v3electionpb."]
            .iter()
            .any(|it| path.starts_with(it)) =>
        {
            spans.push(CachedRange::ALL)
        }
        _ => return Ok(None),
    }
    Ok(Some(if spans.len() > SPANS_MAX { vec![CachedRange::ALL] } else { spans }))
}

/// Visits nested operations, too. The decoder has limited their depth.
pub(crate) fn each_operation(txn: &mut TxnRequest, visit: &mut dyn FnMut(&mut Request)) {
    for operation in txn.success.iter_mut().chain(&mut txn.failure).flat_map(|it| &mut it.request) {
        visit(operation);
        if let Request::RequestTxn(inner) = operation {
            each_operation(inner, visit);
        }
    }
}

/// What all responses begin with.
#[derive(prost::Message)]
struct AnyResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
}

fn revision(response: &Bytes) -> i64 {
    decode::<AnyResponse>(response).ok().and_then(|it| it.header).map_or(0, |it| it.revision)
}
