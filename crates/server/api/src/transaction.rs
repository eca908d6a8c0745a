//! Finds what a transaction did, for the audit log.

use bytes::Bytes;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::response_op::Response;
use proto::etcdserverpb::{RequestOp, TxnRequest, TxnResponse};

use crate::subjects::KeySubject;

/// The operations of a transaction, and its outcome once that is known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    success: Vec<Item>,
    failure: Vec<Item>,
    /// Whether the comparisons held; `None` unless the transaction has completed.
    pub succeeded: Option<bool>,
}

/// What a transaction does with a key or a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Reads, also as the `prev_kv` of a write.
    Get,
    /// Writes.
    Put,
    /// Deletes.
    Delete,
}

/// One request of a branch.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Item {
    Plain { operation: Operation, keys: KeySubject, reads_previous: bool },
    Nested(Transaction),
}

impl Transaction {
    /// Collects the operations of a request. The recursion is bounded, because the decoder limits
    /// the nesting depth.
    pub(crate) fn of(request: &TxnRequest) -> Self {
        let items = |branch: &[RequestOp]| {
            branch.iter().filter_map(|op| op.request.as_ref()).map(Item::of).collect()
        };
        Self { success: items(&request.success), failure: items(&request.failure), succeeded: None }
    }

    /// Notes which branches have run.
    pub(crate) fn complete(&mut self, response: &TxnResponse) {
        self.succeeded = Some(response.succeeded);
        let branch = if response.succeeded { &mut self.success } else { &mut self.failure };

        // Responses are in the order of their requests, so the nested ones pair up in order.
        let mut nested = response.responses.iter().filter_map(|op| match &op.response {
            Some(Response::ResponseTxn(nested)) => Some(nested),
            _ => None,
        });
        for item in branch {
            if let Item::Nested(transaction) = item
                && let Some(response) = nested.next()
            {
                transaction.complete(response);
            }
        }
    }

    /// Returns the operations that have run. If the outcome is unknown, returns those of both branches.
    #[must_use]
    pub fn operations(&self) -> Vec<(Operation, &KeySubject)> {
        let branches: [&[Item]; 2] = match self.succeeded {
            Some(true) => [&self.success, &[]],
            Some(false) => [&[], &self.failure],
            None => [&self.success, &self.failure],
        };

        let mut operations = Vec::new();
        for item in branches.into_iter().flatten() {
            match item {
                Item::Plain { operation, keys, reads_previous } => {
                    if *reads_previous {
                        operations.push((Operation::Get, keys));
                    }
                    operations.push((*operation, keys));
                }
                Item::Nested(transaction) => operations.extend(transaction.operations()),
            }
        }
        operations
    }

    /// Whether no branch writes.
    pub(crate) fn is_read_only(&self) -> bool {
        self.success.iter().chain(&self.failure).all(|item| match item {
            Item::Plain { operation, .. } => *operation == Operation::Get,
            Item::Nested(transaction) => transaction.is_read_only(),
        })
    }
}

impl Item {
    fn of(request: &Request) -> Self {
        let plain = |operation, key: &Bytes, end: &Bytes, reads_previous| Self::Plain {
            operation,
            keys: (key.clone(), end.clone()),
            reads_previous,
        };
        match request {
            Request::RequestRange(get) => plain(Operation::Get, &get.key, &get.range_end, false),
            Request::RequestPut(put) => plain(Operation::Put, &put.key, &Bytes::new(), put.prev_kv),
            Request::RequestDeleteRange(delete) => {
                plain(Operation::Delete, &delete.key, &delete.range_end, delete.prev_kv)
            }
            Request::RequestTxn(nested) => Self::Nested(Transaction::of(nested)),
        }
    }
}
