//! Builds transactions.

use super::client::Client;
use super::error::Error;
use super::etcdserverpb::request_op::Request;
use super::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use super::messages::TxnResponse;

/// A transaction: if all conditions hold, one list of operations runs, and otherwise the other.
///
/// ```
/// use etch_client::{Txn, compare, op};
/// let txn = Txn::new().when(compare::absent("k")).then(op::put("k", "v")).or_else(op::get("k"));
/// assert_eq!(txn.into_request().failure.len(), 1);
/// ```
#[derive(Clone, Debug, Default)]
#[must_use = "nothing is sent before `commit`"]
pub struct Txn(TxnRequest);

/// A request that can be part of a [`Txn`].
pub trait Operation {
    /// Wraps the request.
    fn into_op(self) -> RequestOp;
}

impl Txn {
    /// Begins an empty transaction.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a condition.
    pub fn when(mut self, condition: Compare) -> Self {
        self.0.compare.push(condition);
        self
    }

    /// Adds an operation that runs if all conditions hold.
    pub fn then(mut self, operation: impl Operation) -> Self {
        self.0.success.push(operation.into_op());
        self
    }

    /// Adds an operation that runs if a condition does not hold.
    pub fn or_else(mut self, operation: impl Operation) -> Self {
        self.0.failure.push(operation.into_op());
        self
    }

    /// Returns the request for [`Client::txn`], or for nesting in another transaction.
    #[must_use]
    pub fn into_request(self) -> TxnRequest {
        self.0
    }

    /// Sends the transaction. A condition that does not hold is not an error: check `succeeded`.
    ///
    /// # Errors
    /// As [`Client::txn`].
    pub async fn commit(self, client: &Client) -> Result<TxnResponse, Error> {
        client.txn(self.0).await
    }
}

impl Operation for RangeRequest {
    fn into_op(self) -> RequestOp {
        RequestOp { request: Some(Request::RequestRange(self)) }
    }
}

impl Operation for PutRequest {
    fn into_op(self) -> RequestOp {
        RequestOp { request: Some(Request::RequestPut(self)) }
    }
}

impl Operation for DeleteRangeRequest {
    fn into_op(self) -> RequestOp {
        RequestOp { request: Some(Request::RequestDeleteRange(self)) }
    }
}

impl Operation for TxnRequest {
    fn into_op(self) -> RequestOp {
        RequestOp { request: Some(Request::RequestTxn(self)) }
    }
}
