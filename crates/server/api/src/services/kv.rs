//! The KV service.

mod txn_memory;

use std::time::Instant;

use apply::Response as Applied;
use proto::etcdserverpb as pb;
use runtime::Write;
use types::{EtcdError, Revision};

use super::limits;
use crate::call::Call;
use crate::error::Result;
use crate::reply;

pub(crate) async fn range(call: &mut Call, request: pb::RangeRequest) -> Result<pb::RangeResponse> {
    // The method table lets `Range` through on a learner, but a learner serves only serializable
    // reads.
    if !request.serializable && call.handle().is_restricted_learner() {
        return Err(EtcdError::NotSupportedForLearner.into());
    }
    prepare_read(call, &request).await?;

    let began = Instant::now();
    let read = call.handle().range(&request).await;
    call.handle().stats().range_times[usize::from(read.is_ok())].observe(began.elapsed());
    let (found, memory) = read?;
    call.memory = memory.map(Box::new);

    // The read may have seen writes from after the user lost the permission.
    call.reauthorize(|may| may.read(&request.key, &request.range_end))?;
    Ok(reply::range(call.header(found.revision), found))
}

/// Checks a range request, and waits until this member may serve it. The caller must call
/// [`Call::reauthorize`] once the revision of the response is fixed.
pub(super) async fn prepare_read(call: &mut Call, request: &pb::RangeRequest) -> Result<()> {
    mvcc::check_range(request)?;
    if !request.serializable {
        call.handle().linearize().await?;
    }
    Ok(call.authorize(|may| may.read(&request.key, &request.range_end)).await?)
}

/// Refuses an oversized write early. The proposal would be refused too, but by then
/// `--compact-before-quota` may have compacted history to make room for the write.
#[inline]
fn check_size(call: &Call, request: &impl prost::Message) -> Result<()> {
    let options = call.handle().options();
    if options.policies.compacts_before_quota
        && request.encoded_len() as u64 > options.max_request_bytes
    {
        return Err(EtcdError::RequestTooLarge.into());
    }
    Ok(())
}

pub(crate) async fn put(call: &mut Call, request: pb::PutRequest) -> Result<pb::PutResponse> {
    mvcc::check_put(&request)?;
    call.authorize(|may| may.put(&request)).await?;
    check_size(call, &request)?;

    if let Some(check) =
        call.handle().key_memory_check(|| Some(apply::Addition::Puts(vec![request.key.clone()])))
    {
        check.await?;
    }

    // Both reservations are held until the write is applied. Otherwise concurrent writes would all
    // count on the same free room.
    let _pass = limits::pass(call, Write::Put(&request)).await?;
    let _space = call.handle().check_space(apply::put_cost(&request)).await?;

    let done = call.propose(|entry| entry.put = Some(request)).await?;
    match (call.header_of(&done), done.response) {
        (header, Applied::Put(put)) => Ok(reply::put(header, put)),
        (_, other) => Err(reply::mismatch(&other)),
    }
}

pub(crate) async fn delete_range(
    call: &mut Call,
    request: pb::DeleteRangeRequest,
) -> Result<pb::DeleteRangeResponse> {
    mvcc::check_delete(&request)?;
    call.authorize(|may| may.delete(&request)).await?;

    let done = call.propose(|entry| entry.delete_range = Some(request)).await?;
    match (call.header_of(&done), done.response) {
        (header, Applied::DeleteRange(deleted)) => Ok(reply::delete(header, deleted)),
        (_, other) => Err(reply::mismatch(&other)),
    }
}

pub(crate) async fn txn(call: &mut Call, request: pb::TxnRequest) -> Result<pb::TxnResponse> {
    mvcc::check_txn(&request, call.api.options.max_txn_ops)?;
    if mvcc::is_read_only(&request) {
        return read_txn(call, &request).await;
    }
    call.authorize(|may| may.txn(&request)).await?;
    check_size(call, &request)?;

    if let Some(check) = call.handle().key_memory_check(|| apply::Addition::of_txn(&request)) {
        check.await?;
    }

    // As in `put`, the reservations are held until the write is applied.
    let _pass = limits::pass(call, Write::Txn(&request)).await?;
    let _space = call.handle().check_txn_space(&request).await?;

    // A small transaction can have a large effect or response. That memory is reserved now, while
    // the transaction can still be rejected.
    if txn_memory::may_need_much(&request) {
        Box::pin(txn_memory::reserve(call, &request)).await?;
    }

    let done = call.propose(|entry| entry.txn = Some(request)).await?;
    match (call.header_of(&done), done.response) {
        (header, Applied::Txn(txn)) => {
            let response = reply::txn(header, txn);
            call.note_branches(&response);
            Ok(response)
        }
        (_, other) => Err(reply::mismatch(&other)),
    }
}

/// Serves a read-only transaction without writing a log entry. If all ranges in the transaction
/// are serializable, no quorum is asked either.
async fn read_txn(call: &mut Call, request: &pb::TxnRequest) -> Result<pb::TxnResponse> {
    runtime::Trail::mark_read_only();
    if !mvcc::is_serializable(request) {
        call.handle().linearize().await?;
    }
    call.authorize(|may| may.txn(request)).await?;

    let (done, memory) = call.handle().read_txn(request).await?;
    call.memory = memory.map(Box::new);

    // The read may have seen writes from after the user lost the permission.
    call.reauthorize(|may| may.txn(request))?;

    let response = reply::txn(call.header(done.revision), done);
    call.note_branches(&response);
    Ok(response)
}

pub(crate) async fn compact(
    call: &mut Call,
    request: pb::CompactionRequest,
) -> Result<pb::CompactionResponse> {
    let done = call.propose(|entry| entry.compaction = Some(request)).await?;

    // Applying the entry only starts the compaction. Its rows are deleted in the background.
    if request.physical {
        call.handle().wait_compacted(Revision(request.revision)).await?;
    }
    Ok(pb::CompactionResponse { header: Some(call.header_of(&done)) })
}
