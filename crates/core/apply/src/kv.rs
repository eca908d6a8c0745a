//! Applies log entries with range, put, delete, transaction and compaction requests.
//!
//! Owns:       nothing.
//! Uses:       `mvcc`, the checks in `alarms`.
//! Never:      repeats the checks that depend only on the request; the member that proposed the
//!             entry has made them.
//! Invariants: the checks run in this order: CORRUPT alarm, NOSPACE alarm, quota, store.
//! Source:     internals/peer-protocol.md; etcd's v3 API.

use bytes::Bytes;
use mvcc::{History, Metered, Outcome};
use proto::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest,
};
use types::{EtcdError, LeaseId, Revision, limits};

use crate::alarms::{put_cost, txn_cost};
use crate::contract::{Applied, FatalError, Local, Response};
use crate::machine::Machine;

/// The reply to a v3 request, which is the same on every member.
pub(crate) type V3Result = Result<Response, EtcdError>;

impl Machine {
    pub(crate) fn range_entry(
        &self,
        request: &RangeRequest,
        history: &dyn History,
    ) -> Result<V3Result, FatalError> {
        if let Err(error) = self.alarms.check_corrupt() {
            return Ok(Err(error));
        }
        let history = Metered::new(history, limits::REPLY_READ_BYTES_MAX);
        let reply = self.kv.range(request, &history)?;
        Ok(history.check().and(reply).map(Response::Range))
    }

    pub(crate) fn put_entry(
        &mut self,
        request: &PutRequest,
        history: &dyn History,
        applied: &mut Applied,
    ) -> Result<V3Result, FatalError> {
        let cost = put_cost(request);
        if let Err(error) = self.alarms.check_write(|| cost) {
            return Ok(Err(error));
        }
        let over_quota = self.is_over_quota(cost);
        let leases = &self.leases;
        let outcome = self.kv.put(request, &|id: LeaseId| leases.read().exists(id), history)?;
        Ok(outcome.and_then(|outcome| {
            let reply = self.add_results(outcome, applied)?;
            within_quota(over_quota, Response::Put(reply), applied)
        }))
    }

    pub(crate) fn delete_entry(
        &mut self,
        request: &DeleteRangeRequest,
        history: &dyn History,
        applied: &mut Applied,
    ) -> Result<V3Result, FatalError> {
        if let Err(error) = self.alarms.check_corrupt() {
            return Ok(Err(error));
        }
        let outcome = self.kv.delete_range(request, history)?;
        Ok(self.add_results(outcome, applied).map(Response::DeleteRange))
    }

    pub(crate) fn txn_entry(
        &mut self,
        request: &TxnRequest,
        history: &dyn History,
        applied: &mut Applied,
    ) -> Result<V3Result, FatalError> {
        let cost = txn_cost(request);
        if let Err(error) = self.alarms.check_write(|| cost) {
            return Ok(Err(error));
        }
        let over_quota = self.is_over_quota(cost);
        let leases = &self.leases;
        let outcome = self.kv.txn(request, &|id: LeaseId| leases.read().exists(id), history)?;
        Ok(outcome.and_then(|outcome| {
            let reply = self.add_results(outcome, applied)?;
            within_quota(over_quota, Response::Txn(reply), applied)
        }))
    }

    pub(crate) fn compaction_entry(
        &mut self,
        request: &CompactionRequest,
        applied: &mut Applied,
    ) -> V3Result {
        self.alarms.check_corrupt()?;
        let ops = self.kv.compact(Revision(request.revision))?;
        applied.ops.extend(ops);
        applied.local.push(Local::CompactionScheduled(Revision(request.revision)));
        Ok(Response::Compaction)
    }

    /// Adds the changes made by a write to `applied`, and returns the reply to the write.
    pub(crate) fn add_results<R>(
        &mut self,
        outcome: Outcome<R>,
        applied: &mut Applied,
    ) -> Result<R, EtcdError> {
        let Outcome { reply, ops, events, attach, is_reply_too_large } = outcome;
        for (key, old, new) in attach {
            let mut leases = self.leases.write();
            leases.detach(old, &key);
            // Only the bytes of the key are copied. A slice would keep the whole key-value pair in
            // memory as long as the lease exists.
            leases.attach(new, Bytes::copy_from_slice(&key));
        }
        append(&mut applied.ops, ops);
        append(&mut applied.events, events);
        if is_reply_too_large { Err(EtcdError::ResponseTooLarge) } else { Ok(reply) }
    }

    /// Returns whether a request that adds `cost` bytes exceeds the quota of this member. The
    /// databases of other members may have other sizes. Therefore the result affects only the
    /// reply, never the data.
    pub(crate) fn is_over_quota(&self, cost: i64) -> bool {
        let quota = self.settings.quota_bytes;
        quota > 0 && cost > 0 && self.storage_bytes.saturating_add(cost) >= quota
    }
}

/// Returns the reply to a write that was executed: its response, or a NOSPACE error if the write
/// exceeded the quota.
pub(crate) fn within_quota(
    over_quota: bool,
    response: Response,
    applied: &mut Applied,
) -> V3Result {
    if over_quota {
        applied.local.push(Local::ProposeNoSpaceAlarm);
        return Err(EtcdError::NoSpace);
    }
    Ok(response)
}

/// Appends a list to another one, without copying if the other one is empty.
fn append<T>(into: &mut Vec<T>, mut from: Vec<T>) {
    if into.is_empty() {
        *into = from;
    } else {
        into.append(&mut from);
    }
}
