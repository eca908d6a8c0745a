//! What a put or a transaction may add to a prefix.

use mvcc::Store;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{PutRequest, RequestOp, TxnRequest};

/// The bytes that a stored pair typically has beside its key and value: revisions, version and lease.
const METADATA_BYTES: u64 = 16;

/// A request that may put keys.
#[derive(Clone, Copy)]
pub enum Write<'a> {
    /// One put.
    Put(&'a PutRequest),
    /// Nobody knows yet which of its branches will run.
    Txn(&'a TxnRequest),
}

impl Write<'_> {
    /// Calls `visit` with the key and the size of each put, in all branches.
    pub(super) fn visit_puts(self, visit: &mut impl FnMut(&[u8], u64)) {
        match self {
            Self::Put(put) => visit(&put.key, pair_bytes(put)),
            Self::Txn(txn) => {
                for request in
                    txn.success.iter().chain(&txn.failure).filter_map(|op| op.request.as_ref())
                {
                    match request {
                        Request::RequestPut(put) => Write::Put(put).visit_puts(visit),
                        Request::RequestTxn(nested) => Write::Txn(nested).visit_puts(visit),
                        Request::RequestRange(_) | Request::RequestDeleteRange(_) => {}
                    }
                }
            }
        }
    }

    /// Returns by how much the live data under `prefix` would grow at most. It is negative if every
    /// branch shrinks it.
    #[must_use]
    pub fn growth(self, prefix: &[u8], store: &Store) -> i64 {
        match self {
            Self::Put(put) if put.ignore_value || !put.key.starts_with(prefix) => 0,
            // Only the values are compared, so that a longer revision number never refuses a put.
            Self::Put(put) => match store.latest(&put.key) {
                Some(old) => signed(put.value.len()) - signed(old.value().size()),
                None => pair_bytes(put).cast_signed(),
            },
            Self::Txn(txn) => branch_growth(&txn.success, prefix, store).max(branch_growth(
                &txn.failure,
                prefix,
                store,
            )),
        }
    }
}

fn branch_growth(branch: &[RequestOp], prefix: &[u8], store: &Store) -> i64 {
    // The same delete may be repeated, and frees its key only once.
    let mut deleted: Vec<&[u8]> = Vec::new();
    let mut growth = 0;
    for request in branch.iter().filter_map(|op| op.request.as_ref()) {
        match request {
            Request::RequestPut(put) => growth += Write::Put(put).growth(prefix, store),
            // What a nested transaction frees may be the same keys again.
            Request::RequestTxn(nested) => {
                growth += Write::Txn(nested).growth(prefix, store).max(0)
            }
            // A range earns no credit, because adding it up could take long.
            Request::RequestDeleteRange(delete)
                if delete.range_end.is_empty() && delete.key.starts_with(prefix) =>
            {
                deleted.push(&delete.key)
            }
            Request::RequestDeleteRange(_) | Request::RequestRange(_) => {}
        }
    }

    deleted.sort_unstable();
    deleted.dedup();
    let freed =
        deleted.into_iter().filter_map(|key| Some(key.len() + store.latest(key)?.value().size()));
    growth - freed.map(|bytes| signed(bytes) + METADATA_BYTES.cast_signed()).sum::<i64>()
}

fn pair_bytes(put: &PutRequest) -> u64 {
    (put.key.len() + put.value.len()) as u64 + METADATA_BYTES
}

fn signed(bytes: usize) -> i64 {
    (bytes as u64).cast_signed()
}
