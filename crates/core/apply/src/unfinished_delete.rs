//! Decides which entries can be applied while a large delete is still writing its tombstones.
//!
//! Owns:       nothing.
//! Uses:       `mvcc`'s delete in steps.
//! Never:      lets an entry pass whose result could depend on how far the delete has come.
//! Invariants: every member gets the same results, whenever it makes the steps.
//! Source:     docs/decisions/0051-large-deletes-in-steps.md.

use bytes::Bytes;
use proto::entry::{EntryPayload, decode_payload};
use proto::etcdserverpb::request_op::Request as Operation;
use proto::etcdserverpb::{PutRequest, TxnRequest};
use proto::raftpb::Entry;
use types::LeaseId;

use crate::contract::Applied;
use crate::machine::Machine;
use crate::request::Request;

impl Machine {
    /// Whether a normal entry can be applied now. If not, [`Machine::delete_step`] must run first.
    #[inline]
    #[must_use]
    pub fn can_apply(&self, entry: &Entry) -> bool {
        self.kv.unfinished_delete().is_none() || self.passes_delete(entry)
    }

    /// Continues the unfinished delete. The result has only rows and events. No rows may be
    /// committed before the last step, because the index of the delete would be among them.
    pub fn delete_step(&mut self) -> Applied {
        let revision = self.kv.unfinished_delete().unwrap_or_default();
        let (outcome, mut applied) = (self.kv.delete_step(), Applied::default());
        let _ = self.add_results(outcome, &mut applied);
        Applied { revision, ..applied }
    }

    fn passes_delete(&self, entry: &Entry) -> bool {
        let Ok(EntryPayload::V3(fields)) = decode_payload(&entry.data) else { return true };
        match Request::of(&fields).0 {
            Request::Range(range) => self.is_apart(&range.key, &range.range_end),
            Request::Put(put) => self.is_put_apart(put),
            Request::DeleteRange(delete) => {
                self.is_apart(&delete.key, &delete.range_end)
                    && self.kv.deletes_in_steps(delete).is_none()
            }
            Request::Txn(txn) => self.is_txn_apart(txn),
            Request::LeaseRevoke(revoke) => self.is_lease_apart(revoke.id),
            Request::Compaction(_) => false,
            Request::LeaseGrant(_)
            | Request::LeaseCheckpoint(_)
            | Request::Alarm(_)
            | Request::Authenticate(_)
            | Request::Auth(_)
            | Request::Cluster(_)
            | Request::NoEffect
            | Request::Unknown => true,
        }
    }

    fn is_apart(&self, key: &Bytes, range_end: &Bytes) -> bool {
        !self.kv.overlaps_delete(key, range_end)
    }

    /// The permission to use a lease depends on all its keys.
    fn is_put_apart(&self, put: &PutRequest) -> bool {
        !self.kv.is_being_deleted(&put.key)
            && (!self.auth.is_enabled() || self.is_lease_apart(put.lease))
    }

    fn is_lease_apart(&self, id: i64) -> bool {
        let lease = self.leases.get(LeaseId(id));
        lease.is_none_or(|lease| !lease.keys().any(|key| self.kv.is_being_deleted(key)))
    }

    fn is_txn_apart(&self, txn: &TxnRequest) -> bool {
        let mut operations = txn.success.iter().chain(&txn.failure).flat_map(|op| &op.request);
        txn.compare.iter().all(|compare| self.is_apart(&compare.key, &compare.range_end))
            && operations.all(|operation| match operation {
                Operation::RequestRange(range) => self.is_apart(&range.key, &range.range_end),
                Operation::RequestPut(put) => self.is_put_apart(put),
                Operation::RequestDeleteRange(it) => self.is_apart(&it.key, &it.range_end),
                Operation::RequestTxn(nested) => self.is_txn_apart(nested),
            })
    }
}
