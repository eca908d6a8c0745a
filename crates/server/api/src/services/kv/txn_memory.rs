//! Reserves memory for a small transaction that has a large effect or response.
//!
//! This happens before the transaction is proposed. Until then it can be rejected, and its client can
//! tell that nothing has happened.

use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{RequestOp, TxnRequest};
use runtime::Handle;
use shares::{Demand, Rejection, Resource};
use types::{EtcdError, limits};

use crate::call::Call;

/// Whether the transaction has an operation whose cost depends on what is stored.
pub(super) fn may_need_much(txn: &TxnRequest) -> bool {
    sum(txn, &|operation| usize::from(is_list(operation) || kept_key(operation).is_some())) > 0
}

/// Reserves memory for the values that the transaction writes again with `ignore_value`, and for
/// the estimated size of the lists in its response.
///
/// # Errors
/// `RequestTooLarge` if those values cannot fit into memory. Every member would have to hold them at
/// once, because they make up one revision. `RequestTooManyRequests` if the wait fails. The errors of
/// a linearizable read, and those that applying the transaction would have.
pub(super) async fn reserve(call: &mut Call, txn: &TxnRequest) -> Result<(), EtcdError> {
    // This first measurement is an estimate: the larger branch may not be the one that runs, and
    // this member may be behind. Only bytes that are certain can make a request too large.
    let mut needs = Needs::of(call.handle(), txn).await;
    let mut certain_bytes = 0;
    let mut if_too_large = EtcdError::RequestTooLarge;

    // An exact measurement takes a round trip to the leader, so it is made only if it could matter.
    if may_keep_too_much(call.handle(), txn, needs) {
        let handle = call.handle();
        handle.linearize().await?;
        let chosen = chosen_operations(handle, txn).await?;
        needs = Needs::of(handle, &chosen).await;
        certain_bytes = needs.kept_bytes;

        // A transaction that would fail anyway gets its own error, as it does from Go's etcd.
        let checked = handle.with_machine(|machine| machine.check_txn(txn, &chosen.success)).await;
        if let Err(error) = checked {
            if_too_large = error;
        }

        // The user may have lost access while this member caught up. A rejection would then reveal
        // the result of a comparison to somebody who may no longer read the key.
        call.reauthorize(|may| may.txn(txn))?;
    }

    let Needs { kept_bytes, listed_bytes } = needs;
    if kept_bytes + listed_bytes <= limits::RESPONSE_SMALL_BYTES {
        return Ok(());
    }

    let amount = kept_bytes + call.handle().shares().cap_estimate(listed_bytes);
    let demand = Demand { at_least: certain_bytes, ..amount.into() };
    let memory = call.handle().client().acquire_or_explain(Resource::ResponseMemory, demand).await;
    let memory = memory.map_err(|rejection| match rejection {
        Rejection::TooLarge => if_too_large,
        Rejection::Busy => EtcdError::RequestTooManyRequests,
    })?;
    call.memory = Some(Box::new(memory));
    Ok(())
}

/// Whether the values that the transaction writes again could exceed the memory that a response can
/// always get. A value that this member does not know yet is at most as large as a request.
fn may_keep_too_much(handle: &Handle, txn: &TxnRequest, estimate: Needs) -> bool {
    let values = sum(txn, &|operation| usize::from(kept_key(operation).is_some()));
    let value_bytes_max = usize::try_from(handle.options().max_request_bytes).unwrap_or(usize::MAX);
    let kept_bytes_max = values.saturating_mul(value_bytes_max).max(estimate.kept_bytes);
    kept_bytes_max > handle.shares().limit(Resource::ResponseMemory).capacity
}

/// The memory that the larger branch of a transaction needs, in bytes.
#[derive(Clone, Copy)]
struct Needs {
    /// The size of the values that `ignore_value` writes again.
    kept_bytes: usize,
    /// An estimate for the lists in the response.
    listed_bytes: usize,
}

impl Needs {
    async fn of(handle: &Handle, txn: &TxnRequest) -> Self {
        let measure = |machine: &apply::Machine| {
            let store = machine.store();
            let kept_bytes = sum(txn, &|operation| {
                let latest = kept_key(operation).and_then(|key| store.latest(key));
                latest.map_or(0, |latest| latest.value().size())
            });
            let listed_bytes = sum(txn, &|operation| match operation {
                Request::RequestRange(range) if is_list(operation) => store.estimate_bytes(range),
                _ => 0,
            });
            Self { kept_bytes, listed_bytes }
        };
        handle.with_machine(measure).await
    }
}

/// Returns a transaction without comparisons that has the operations which `txn` would run now, in
/// their order. Those of nested transactions are included.
async fn chosen_operations(handle: &Handle, txn: &TxnRequest) -> Result<TxnRequest, EtcdError> {
    let mut chosen = TxnRequest::default();

    // The next operation is on top.
    let mut stack = Vec::from_iter(chosen_branch(handle, txn).await?.iter().rev());
    while let Some(operation) = stack.pop() {
        match &operation.request {
            Some(Request::RequestTxn(nested)) => {
                stack.extend(chosen_branch(handle, nested).await?.iter().rev());
            }
            _ => chosen.success.push(operation.clone()),
        }
    }
    Ok(chosen)
}

async fn chosen_branch<'a>(
    handle: &Handle,
    txn: &'a TxnRequest,
) -> Result<&'a [RequestOp], EtcdError> {
    let succeeds = handle.compares_hold(&txn.compare).await?;
    Ok(if succeeds { &txn.success } else { &txn.failure })
}

/// Whether the operation is a range that may return more than one pair.
fn is_list(operation: &Request) -> bool {
    matches!(operation, Request::RequestRange(range)
        if !range.range_end.is_empty() && range.limit != 1 && !range.count_only)
}

/// Returns the key of a put that keeps its value.
fn kept_key(operation: &Request) -> Option<&[u8]> {
    match operation {
        Request::RequestPut(put) if put.ignore_value => Some(&put.key),
        _ => None,
    }
}

/// Adds up the sizes of the operations in the larger branch.
fn sum(txn: &TxnRequest, size: &impl Fn(&Request) -> usize) -> usize {
    let of = |operation: &RequestOp| match &operation.request {
        Some(Request::RequestTxn(nested)) => sum(nested, size),
        Some(other) => size(other),
        None => 0,
    };
    usize::max(txn.success.iter().map(of).sum(), txn.failure.iter().map(of).sum())
}
