//! Applies log entries with range, put, delete, transaction and compaction requests.
//!
//! Owns:       nothing.
//! Uses:       `mvcc`, the checks in `alarms`.
//! Never:      repeats the checks that depend only on the request; the member that proposed the
//!             entry has made them.
//! Invariants: the checks run in this order: CORRUPT alarm, NOSPACE alarm, quota, store.
//! Source:     internals/peer-protocol.md; etcd's v3 API.

use bytes::Bytes;
use mvcc::{History, OpReply, Outcome, Unread};
use proto::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use types::{EtcdError, LeaseId, Revision};

use crate::alarms::{put_cost, txn_cost};
use crate::contract::{Applied, FatalError, Local, Response};
use crate::machine::Machine;

/// The reply to a v3 request. An error in it goes to the client, and does not stop the member.
pub(crate) type V3Result = Result<Response, EtcdError>;

impl Machine {
    pub(crate) fn range_entry(&mut self, request: &RangeRequest) -> Result<V3Result, FatalError> {
        if let Err(error) = self.alarms.check_corrupt() {
            return Ok(Err(error));
        }

        let outcome = self.kv.logged_range(request)?;
        Ok(outcome.map(|outcome| response(OpReply::Range(outcome.reply), outcome.unread)))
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

        // The database has a different size on each member. If the quota decided whether the put
        // is executed, the members' data could diverge. So, as in Go etcd, a put that exceeds the
        // quota takes effect, and only its reply is an error.
        let over_quota = self.is_over_quota(cost);
        let leases = &self.leases;
        let outcome = self.kv.put(request, &|id: LeaseId| leases.read().exists(id), history)?;

        Ok(outcome.and_then(|outcome| {
            let (reply, unread) = self.add_results(outcome, applied);
            within_quota(over_quota, response(OpReply::Put(reply), unread), applied)
        }))
    }

    pub(crate) fn delete_entry(
        &mut self,
        request: &DeleteRangeRequest,
        applied: &mut Applied,
    ) -> V3Result {
        // A NOSPACE alarm does not block deletes, because clients need them to free space.
        self.alarms.check_corrupt()?;

        let outcome = self.kv.delete_range(request);
        let (reply, unread) = self.add_results(outcome, applied);
        Ok(response(OpReply::DeleteRange(reply), unread))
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

        // As in `put_entry`, a transaction that exceeds this member's quota still takes effect, so
        // that all members keep the same data. Only its reply is an error.
        let over_quota = self.is_over_quota(cost);
        let leases = &self.leases;
        let outcome = self.kv.txn(request, &|id: LeaseId| leases.read().exists(id), history)?;

        Ok(outcome.and_then(|outcome| {
            let (reply, unread) = self.add_results(outcome, applied);
            within_quota(over_quota, response(OpReply::Txn(reply), unread), applied)
        }))
    }

    /// Checks whether a transaction would be refused, without applying it. The caller has already
    /// evaluated the compares, and passes the operations that would run as `chosen`.
    ///
    /// # Errors
    ///
    /// The error that applying the transaction would produce now. Permissions are not checked.
    pub fn check_txn(&self, request: &TxnRequest, chosen: &[RequestOp]) -> Result<(), EtcdError> {
        self.alarms.check_write(|| txn_cost(request))?;
        self.kv.check_operations(chosen, &|id: LeaseId| self.leases.read().exists(id))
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

    /// Adds the changes made by a write to `applied`, and moves the written keys to their new
    /// leases. Returns the reply to the write, and the key-value pairs that must still be read for
    /// that reply.
    pub(crate) fn add_results<R>(
        &mut self,
        outcome: Outcome<R>,
        applied: &mut Applied,
    ) -> (R, Option<Box<Unread>>) {
        let Outcome { reply, unread, ops, events, attach } = outcome;

        for (key, old, new) in attach {
            let mut leases = self.leases.write();
            leases.detach(old, &key);
            // `key` shares its buffer with the value. The lease gets a copy of the key, because the
            // shared buffer would keep the value in memory for as long as the key is attached.
            leases.attach(new, Bytes::copy_from_slice(&key));
        }

        append(&mut applied.ops, ops);
        append(&mut applied.events, events);
        (reply, unread)
    }

    /// Returns whether a request that adds `cost` bytes exceeds the quota of this member. The
    /// databases of other members may have other sizes. Therefore the result affects only the
    /// reply, never the data.
    pub(crate) fn is_over_quota(&self, cost: i64) -> bool {
        let quota = self.settings.quota_bytes;
        quota > 0 && cost > 0 && self.storage_bytes.saturating_add(cost) >= quota
    }
}

#[inline]
fn response(reply: OpReply, unread: Option<Box<Unread>>) -> Response {
    match unread {
        None => reply.into(),
        Some(unread) => Response::Unread(Box::new(unread.of(reply))),
    }
}

impl From<OpReply> for Response {
    #[inline]
    fn from(reply: OpReply) -> Self {
        match reply {
            OpReply::Range(range) => Self::Range(range),
            OpReply::Put(put) => Self::Put(put),
            OpReply::DeleteRange(delete) => Self::DeleteRange(delete),
            OpReply::Txn(txn) => Self::Txn(txn),
        }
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

/// Appends `from` to `into`, without copying if `into` is empty.
fn append<T>(into: &mut Vec<T>, mut from: Vec<T>) {
    if into.is_empty() {
        *into = from;
    } else {
        into.append(&mut from);
    }
}
