//! What a put or a transaction may add to a prefix.

use std::collections::BTreeMap;

use mvcc::Store;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{DeleteRangeRequest, PutRequest, RequestOp, TxnRequest};

/// The bytes that a stored pair typically has beside its key and value: revisions, version and lease.
const METADATA_BYTES: usize = 16;
/// A branch gets credit for deleting this many keys. More would keep the state locked for too long.
const DELETED_KEYS_MAX: usize = 1000;

/// A request that may put keys.
#[derive(Clone, Copy)]
pub enum Write<'a> {
    /// One put.
    Put(&'a PutRequest),
    /// Nobody knows yet which of its branches will run.
    Txn(&'a TxnRequest),
}

/// Upper bounds for the bytes that a write adds to the live data of a prefix.
#[derive(Clone, Copy, Default)]
pub(super) struct Growth {
    /// What its puts add.
    pub(super) gross: u64,
    /// `gross` minus what the write frees. This holds only if no other write frees those bytes first.
    pub(super) net: u64,
}

impl Write<'_> {
    /// Calls `visit` with each put, in all branches.
    pub(super) fn visit_puts(self, visit: &mut impl FnMut(&PutRequest)) {
        match self {
            Self::Put(put) => visit(put),
            Self::Txn(txn) => {
                visit_branch(&txn.success, visit);
                visit_branch(&txn.failure, visit);
            }
        }
    }

    /// Returns the size of the pairs that all branches put under `prefix`.
    pub(super) fn bytes(self, prefix: &[u8], store: &Store) -> u64 {
        let mut bytes = 0;
        self.visit_puts(&mut |put| {
            if put.key.starts_with(prefix) {
                bytes +=
                    if put.ignore_value { stored_bytes(&put.key, store) } else { put_bytes(put) };
            }
        });
        bytes
    }

    pub(super) fn growth(self, prefix: &[u8], store: &Store) -> Growth {
        match self {
            Self::Put(put) => {
                let (added, _) = added_and_freed(put, prefix, store);
                Growth { gross: added, net: added }
            }
            Self::Txn(txn) => {
                let [one, other] =
                    [&txn.success, &txn.failure].map(|it| branch_growth(it, prefix, store));
                Growth { gross: one.gross.max(other.gross), net: one.net.max(other.net) }
            }
        }
    }
}

fn visit_branch(branch: &[RequestOp], visit: &mut impl FnMut(&PutRequest)) {
    for request in requests(branch) {
        match request {
            Request::RequestPut(put) => visit(put),
            Request::RequestTxn(nested) => Write::Txn(nested).visit_puts(visit),
            Request::RequestRange(_) | Request::RequestDeleteRange(_) => {}
        }
    }
}

fn branch_growth(branch: &[RequestOp], prefix: &[u8], store: &Store) -> Growth {
    let (mut gross, mut freed) = (0, 0);
    for request in requests(branch) {
        match request {
            Request::RequestPut(put) => {
                let (more, less) = added_and_freed(put, prefix, store);
                gross += more;
                freed += less;
            }
            // A nested transaction gets no credit, because it may free the same keys again.
            Request::RequestTxn(nested) => Write::Txn(nested)
                .visit_puts(&mut |put| gross += added_and_freed(put, prefix, store).0),
            Request::RequestDeleteRange(_) | Request::RequestRange(_) => {}
        }
    }

    if gross > freed {
        freed += deleted_bytes(branch, prefix, store);
    }
    Growth { gross, net: gross.saturating_sub(freed) }
}

fn added_and_freed(put: &PutRequest, prefix: &[u8], store: &Store) -> (u64, u64) {
    if put.ignore_value || !put.key.starts_with(prefix) {
        return (0, 0);
    }
    let (new, old) = (put_bytes(put), stored_bytes(&put.key, store));
    (new.saturating_sub(old), old.saturating_sub(new))
}

fn deleted_bytes(branch: &[RequestOp], prefix: &[u8], store: &Store) -> u64 {
    let deletes = Vec::from_iter(requests(branch).filter_map(|request| match request {
        Request::RequestDeleteRange(delete) => Some(delete),
        _ => None,
    }));

    // Deletes may overlap, and free a key only once.
    let mut deleted = BTreeMap::new();
    for DeleteRangeRequest { key, range_end, .. } in &deletes {
        let until = match &range_end[..] {
            [] => Some([&key[..], &[0]].concat()),
            [0] => None,
            end => Some(end.to_vec()),
        };
        let from = prefix.max(key);
        if until.as_deref().is_some_and(|until| until <= from) {
            continue;
        }

        store.scan_latest(from, until.as_deref(), DELETED_KEYS_MAX / deletes.len() + 1, |latest| {
            let key = latest.without_value().key;
            if key.starts_with(prefix) {
                deleted.insert(key.to_vec(), pair_bytes(key, latest.value().size()));
            }
        });
    }

    // A delete without an end may cover keys that the branch puts again.
    visit_branch(branch, &mut |put| {
        deleted.remove(&put.key[..]);
    });
    deleted.into_values().sum()
}

fn requests(branch: &[RequestOp]) -> impl Iterator<Item = &Request> {
    branch.iter().filter_map(|op| op.request.as_ref())
}

pub(super) fn put_bytes(put: &PutRequest) -> u64 {
    pair_bytes(&put.key, put.value.len())
}

fn stored_bytes(key: &[u8], store: &Store) -> u64 {
    store.latest(key).map_or(0, |latest| pair_bytes(key, latest.value().size()))
}

/// Old and new pairs get the same estimate, so that a longer revision number never refuses a put.
fn pair_bytes(key: &[u8], value_bytes: usize) -> u64 {
    (key.len() + value_bytes + METADATA_BYTES) as u64
}
