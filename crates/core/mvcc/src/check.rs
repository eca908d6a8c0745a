//! Static checks of requests, made before they are proposed.
//!
//! Owns:       nothing.
//! Uses:       `types`, the request messages.
//! Never:      uses the state of the store, so that every member refuses the same requests at any
//!             time.
//! Invariants: the checks run in etcd's order, because the client sees the first one that fails.
//! Source:     etcd's v3 API.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proto::etcdserverpb::range_request::SortTarget;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest};
use types::EtcdError;
use types::limits::TXN_DEPTH_MAX;

/// Checks a range request.
///
/// # Errors
///
/// If the key is empty, or the sort target is unknown.
pub fn check_range(request: &RangeRequest) -> Result<(), EtcdError> {
    check_key(&request.key)?;
    if SortTarget::try_from(request.sort_target).is_err() {
        return Err(EtcdError::InvalidSortOption);
    }
    Ok(())
}

/// Checks a put request.
///
/// # Errors
///
/// If the key is empty, or if the request sets a value or lease and also asks to keep the old one.
pub fn check_put(request: &PutRequest) -> Result<(), EtcdError> {
    check_key(&request.key)?;
    if request.ignore_value && !request.value.is_empty() {
        return Err(EtcdError::ValueProvided);
    }
    if request.ignore_lease && request.lease != 0 {
        return Err(EtcdError::LeaseProvided);
    }
    Ok(())
}

/// Checks a delete request.
///
/// # Errors
///
/// If the key is empty.
pub fn check_delete(request: &DeleteRangeRequest) -> Result<(), EtcdError> {
    check_key(&request.key)
}

/// Checks a transaction and all transactions nested in it; `ops_max` is `--max-txn-ops`.
///
/// # Errors
///
/// If there are too many operations or levels of nesting, if a compare or an operation is invalid,
/// or if a key would be changed twice.
pub fn check_txn(request: &TxnRequest, ops_max: usize) -> Result<(), EtcdError> {
    check_ops(request, ops_max, TXN_DEPTH_MAX)?;

    // Only one branch runs, so each is checked for duplicate keys on its own.
    Touched::of(&request.success)?;
    Touched::of(&request.failure)?;
    Ok(())
}

fn check_key(key: &[u8]) -> Result<(), EtcdError> {
    if key.is_empty() { Err(EtcdError::EmptyKey) } else { Ok(()) }
}

/// Checks the operations of a transaction and of those nested in it. `ops_max` is the number of
/// operations still allowed, and `levels` the number of nesting levels still allowed.
fn check_ops(request: &TxnRequest, ops_max: usize, levels: usize) -> Result<(), EtcdError> {
    let levels = levels.checked_sub(1).ok_or(EtcdError::TooManyOps)?;

    // Of the compares, the success branch and the failure branch, only the longest list counts
    // against the limit. Each nested transaction gets the rest of the limit for itself. With a
    // limit of 128 and a longest list of 100, each nested transaction may have 28 operations.
    let ops = request.compare.len().max(request.success.len()).max(request.failure.len());
    let left = ops_max.checked_sub(ops).ok_or(EtcdError::TooManyOps)?;

    request.compare.iter().try_for_each(|compare| check_key(&compare.key))?;
    for op in request.success.iter().chain(&request.failure) {
        match &op.request {
            Some(Request::RequestRange(range)) => check_range(range)?,
            Some(Request::RequestPut(put)) => check_put(put)?,
            Some(Request::RequestDeleteRange(delete)) => check_delete(delete)?,
            Some(Request::RequestTxn(txn)) => check_ops(txn, left, levels)?,
            // Go's etcd returns this error for an empty operation.
            None => return Err(EtcdError::KeyNotFound),
        }
    }
    Ok(())
}

/// The keys that a list of operations puts, and the ranges that it deletes.
#[derive(Default)]
struct Touched {
    puts: BTreeSet<Bytes>,
    deletes: Ranges,
}

impl Touched {
    /// Collects the keys that `ops` changes, and fails if a key is put twice, or both put and
    /// deleted.
    ///
    /// As in etcd, the deletes are collected first, then the nested transactions, then the puts,
    /// and a put is checked only against the keys collected before it. So one conflict goes
    /// unnoticed: a nested transaction puts a key, and a later nested transaction deletes that key.
    fn of(ops: &[RequestOp]) -> Result<Self, EtcdError> {
        let mut touched = Self::default();
        for op in ops {
            if let Some(Request::RequestDeleteRange(delete)) = &op.request {
                touched.deletes.insert(&delete.key, &delete.range_end);
            }
        }

        for op in ops {
            if let Some(Request::RequestTxn(txn)) = &op.request {
                touched.add_nested(Self::of(&txn.success)?, Self::of(&txn.failure)?)?;
            }
        }

        for op in ops {
            if let Some(Request::RequestPut(put)) = &op.request {
                touched.add_put(put.key.clone(), /* again_is_fine */ false)?;
            }
        }

        Ok(touched)
    }

    /// Adds the keys that the two branches of a nested transaction change. Only one branch is
    /// executed, so both may put the same key.
    fn add_nested(&mut self, success: Self, failure: Self) -> Result<(), EtcdError> {
        for key in &success.puts {
            self.add_put(key.clone(), /* again_is_fine */ false)?;
        }
        for key in failure.puts {
            let put_by_success = success.puts.contains(&key);
            self.add_put(key, put_by_success)?;
        }

        // One branch may delete a key that the other branch puts. If the deletes were added before
        // the puts, `add_put` would refuse that put as a conflict.
        self.deletes.merge(success.deletes);
        self.deletes.merge(failure.deletes);
        Ok(())
    }

    fn add_put(&mut self, key: Bytes, again_is_fine: bool) -> Result<(), EtcdError> {
        if self.deletes.contains(&key) {
            return Err(EtcdError::DuplicateKey);
        }

        let is_repeated = !self.puts.insert(key);
        if is_repeated && !again_is_fine {
            return Err(EtcdError::DuplicateKey);
        }
        Ok(())
    }
}

/// A set of keys, stored as disjoint ranges: each start key with its end key, which is excluded.
#[derive(Default)]
struct Ranges(BTreeMap<Bytes, Bytes>);

impl Ranges {
    /// Adds the range of a delete request.
    ///
    /// A `range_end` of one zero byte normally means "all keys from `key` on". The check for
    /// duplicate keys takes that byte as an ordinary end key, which gives an empty range. etcd
    /// 3.4.23 and later do the same, so a transaction may delete all keys from `key` on and also
    /// put one of them.
    fn insert(&mut self, key: &Bytes, range_end: &Bytes) {
        let end = if range_end.is_empty() { successor(key) } else { range_end.clone() };
        self.insert_range(key.clone(), end);
    }

    fn insert_range(&mut self, mut start: Bytes, mut end: Bytes) {
        // A request may have a `range_end` at or before its key. That range contains no key.
        if end <= start {
            return;
        }

        // `contains` looks only at the last range that starts at or before a key, so the ranges
        // must stay disjoint. The new range absorbs an earlier range that reaches its start, and
        // then all ranges that start within it.
        let before = self.0.range(..=start.clone()).next_back();
        if let Some((other, other_end)) = before.filter(|(_, other_end)| **other_end >= start) {
            end = end.max(other_end.clone());
            start = other.clone();
        }
        while let Some((other, _)) = self.0.range(start.clone()..).next()
            && *other <= end
        {
            let other = other.clone();
            // The range was just found, so `remove` always returns its end.
            end = end.max(self.0.remove(&other).unwrap_or_default());
        }

        self.0.insert(start, end);
    }

    fn merge(&mut self, other: Self) {
        for (start, end) in other.0 {
            self.insert_range(start, end);
        }
    }

    fn contains(&self, key: &Bytes) -> bool {
        self.0.range(..=key.clone()).next_back().is_some_and(|(_, end)| key < end)
    }
}

fn successor(key: &[u8]) -> Bytes {
    Bytes::from([key, &[0]].concat())
}
