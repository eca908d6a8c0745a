//! The active alarms, and the checks that refuse requests because of them.
//!
//! Owns:       the rows of the `alarm` bucket.
//! Uses:       `proto` for the formats of rows and requests.
//! Never:      raises an alarm on its own initiative.
//! Invariants: the alarms in memory match the rows of the bucket; they are ordered by kind, then
//!             member.
//! Source:     internals/peer-protocol.md; etcd's v3 API.

use std::collections::BTreeSet;

use bytes::Bytes;
use prost::Message as _;
use proto::etcdserverpb::{
    AlarmMember, AlarmRequest, AlarmType, PutRequest, RequestOp, TxnRequest, request_op,
};
use types::{Bucket, EtcdError, Op};

/// Bytes that a put counts towards the quota in addition to its key and value (etcd's estimate).
const PUT_OVERHEAD_BYTES: i64 = 256;
/// Bytes that a lease counts towards the quota (etcd's estimate).
const LEASE_COST_BYTES: i64 = 64;
/// Value of `AlarmRequest.action` that lists alarms.
const ACTION_GET: i32 = 0;
/// Value of `AlarmRequest.action` that raises an alarm.
const ACTION_ACTIVATE: i32 = 1;
/// Value of `AlarmRequest.action` that disarms an alarm.
const ACTION_DEACTIVATE: i32 = 2;

/// The active alarms, each as its kind and the member that raised it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Alarms {
    raised: BTreeSet<(i32, u64)>,
}

impl Alarms {
    /// Adds an alarm from a row of the bucket `alarm`. Returns `None` when the key of the row is
    /// not a valid `AlarmMember`.
    pub(crate) fn restore(&mut self, key: &[u8]) -> Option<()> {
        let member = AlarmMember::decode(key).ok()?;
        self.raised.insert((member.alarm, member.member_id));
        Some(())
    }

    /// Returns all active alarms, ordered by kind, then member.
    pub fn iter(&self) -> impl Iterator<Item = AlarmMember> + '_ {
        self.raised.iter().map(|&(alarm, member_id)| AlarmMember { member_id, alarm })
    }

    /// Returns whether any member has raised an alarm of this kind.
    #[must_use]
    pub fn is_raised(&self, kind: AlarmType) -> bool {
        let kind = kind as i32;
        self.raised.range((kind, 0)..=(kind, u64::MAX)).next().is_some()
    }

    /// Lists, raises or disarms alarms, as the request says. Returns the alarms that the response
    /// must list, and the writes to the bucket `alarm`.
    pub(crate) fn apply(&mut self, request: &AlarmRequest) -> (Vec<AlarmMember>, Vec<Op>) {
        let member = AlarmMember { member_id: request.member_id, alarm: request.alarm };
        let entry = (request.alarm, request.member_id);

        match request.action {
            ACTION_GET => (self.of_kind(request.alarm), Vec::new()),
            // `None` is not a kind of alarm, so there is nothing to raise.
            ACTION_ACTIVATE if request.alarm == AlarmType::None as i32 => (Vec::new(), Vec::new()),
            // `insert` raises the alarm, and returns whether the alarm was inactive before.
            ACTION_ACTIVATE if self.raised.insert(entry) => (vec![member], vec![put_row(&member)]),
            // The alarm is already active. The response lists it, but no row changes.
            ACTION_ACTIVATE => (vec![member], Vec::new()),
            // `remove` disarms the alarm, and returns whether the alarm was active before.
            ACTION_DEACTIVATE if self.raised.remove(&entry) => {
                (vec![member], vec![Op::delete(Bucket::Alarm, row_key(&member))])
            }
            // Disarming an inactive alarm has no effect. As in Go etcd, an unknown action has no
            // effect either.
            _ => (Vec::new(), Vec::new()),
        }
    }

    /// Returns the active alarms of one kind, or all active alarms for `AlarmType::None`.
    fn of_kind(&self, kind: i32) -> Vec<AlarmMember> {
        self.iter()
            .filter(|member| kind == AlarmType::None as i32 || member.alarm == kind)
            .collect()
    }

    /// Returns an error if a CORRUPT alarm is active.
    pub(crate) fn check_corrupt(&self) -> Result<(), EtcdError> {
        if self.is_raised(AlarmType::Corrupt) { Err(EtcdError::Corrupt) } else { Ok(()) }
    }

    /// Returns an error if an active alarm blocks a request that would add `cost` bytes to the
    /// database.
    pub(crate) fn check_write(&self, cost: impl FnOnce() -> i64) -> Result<(), EtcdError> {
        if self.raised.is_empty() {
            return Ok(());
        }

        self.check_corrupt()?;

        // A transaction without a put in either branch has a cost of 0. A NOSPACE alarm must not
        // block it, so that clients can free space.
        if self.is_raised(AlarmType::Nospace) && cost() > 0 {
            return Err(EtcdError::NoSpace);
        }
        Ok(())
    }
}

fn put_row(member: &AlarmMember) -> Op {
    Op::put(Bucket::Alarm, row_key(member), Bytes::new())
}

fn row_key(member: &AlarmMember) -> Bytes {
    member.encode_to_vec().into()
}

/// Returns the estimated number of bytes that a put adds to the database.
#[must_use]
pub fn put_cost(request: &PutRequest) -> i64 {
    let bytes = request.key.len() + request.value.len();
    PUT_OVERHEAD_BYTES.saturating_add(i64::try_from(bytes).unwrap_or(i64::MAX))
}

/// Returns the estimated number of bytes that a transaction adds to the database. The larger of its
/// two branches counts, including nested transactions.
#[must_use]
pub fn txn_cost(request: &TxnRequest) -> i64 {
    branch_cost(&request.success).max(branch_cost(&request.failure))
}

/// Returns the estimated number of bytes that a lease grant adds to the database.
#[must_use]
pub fn lease_cost() -> i64 {
    LEASE_COST_BYTES
}

fn branch_cost(branch: &[RequestOp]) -> i64 {
    branch.iter().map(op_cost).fold(0, i64::saturating_add)
}

fn op_cost(op: &RequestOp) -> i64 {
    match &op.request {
        Some(request_op::Request::RequestPut(put)) => put_cost(put),
        Some(request_op::Request::RequestTxn(txn)) => txn_cost(txn),
        Some(request_op::Request::RequestRange(_) | request_op::Request::RequestDeleteRange(_))
        | None => 0,
    }
}

#[cfg(test)]
mod tests;
