//! Finishes large deletes in steps, between later log entries.
//!
//! An entry that deletes many keys takes effect at once, but its tombstones are written later. If
//! a later entry puts one of those keys, that key's tombstone must be written first.
//!
//! Owns:       nothing.
//! Uses:       `mvcc`'s delete in steps.
//! Never:      applies an entry whose result could depend on how far the delete has progressed.
//! Invariants: every member gets the same results, no matter when it runs the steps. The leases
//!             show no key that the store shows as deleted.
//! Source:     docs/decisions/0051-large-deletes-in-steps.md.

use bytes::Bytes;
use proto::entry::{EntryPayload, decode_payload};
use proto::etcdserverpb::TxnRequest;
use proto::etcdserverpb::request_op::Request as Operation;
use proto::raftpb::Entry;

use crate::contract::Applied;
use crate::machine::Machine;
use crate::request::Request;

/// The result of [`Machine::delete_step`].
#[derive(Debug)]
#[must_use]
pub struct Continued {
    /// The rows and events that this step adds to those of the deleting entry.
    pub applied: Applied,
    /// The position of these events among all events of the entry.
    pub position: usize,
}

impl Machine {
    /// Whether a normal entry can be applied now; see [`Machine::blocking_keys`].
    #[inline]
    #[must_use]
    pub fn can_apply(&self, entry: &Entry) -> bool {
        self.kv.unfinished_delete().is_none() || self.blocking_keys(entry).is_empty()
    }

    /// Returns the keys that a normal entry may put, and whose tombstones an unfinished delete has
    /// yet to write. These tombstones must be written before the entry is applied: call
    /// [`Machine::delete_step`] with each key until it returns `None`.
    #[must_use]
    pub fn blocking_keys(&self, entry: &Entry) -> Vec<Bytes> {
        let mut keys = Vec::new();
        if let Ok(EntryPayload::V3(fields)) = decode_payload(&entry.data) {
            let (request, _) = Request::of(&fields);
            match request {
                Request::Put(put) => keys.push(put.key.clone()),
                Request::Txn(txn) => add_put_keys(txn, &mut keys),
                _ => {}
            }
        }

        keys.retain(|key| self.kv.is_being_deleted(key));
        keys
    }

    /// Runs [`mvcc::Store::delete_step`]. The caller must not commit any rows while a delete is
    /// unfinished. The commit would record the deleting entry as applied, so after a crash the
    /// remaining tombstones would never be written.
    pub fn delete_step(&mut self, key: Option<&Bytes>) -> Option<Continued> {
        let outcome = self.kv.delete_step(key)?;
        let mut applied = Applied { revision: outcome.reply.main, ..Applied::default() };
        let (first, _) = self.add_results(outcome, &mut applied);

        // With its tombstone, each deleted key was detached from its lease. So after the last step,
        // the leases have nothing left to hide.
        if self.kv.unfinished_delete().is_none() {
            self.leases.write().stop_hiding();
        }

        Some(Continued { applied, position: usize::try_from(first.sub).unwrap_or(usize::MAX) })
    }

    /// Called after an entry has started an incremental delete.
    #[cold]
    pub(crate) fn delete_began(&mut self, applied: &mut Applied) {
        let revision = self.kv.current_revision();
        applied.deferred_keys = self.kv.keys_left(revision);

        // The store already shows the keys as deleted, but they stay attached to their leases until
        // their tombstones are written. The leases must not list them in the meantime.
        self.leases.write().hide(self.kv.ranges_being_deleted(revision));
    }
}

/// Adds the keys that either branch of a transaction puts.
fn add_put_keys(txn: &TxnRequest, keys: &mut Vec<Bytes>) {
    for operation in txn.success.iter().chain(&txn.failure).flat_map(|op| &op.request) {
        match operation {
            Operation::RequestPut(put) => keys.push(put.key.clone()),
            Operation::RequestTxn(nested) => add_put_keys(nested, keys),
            Operation::RequestRange(_) | Operation::RequestDeleteRange(_) => {}
        }
    }
}
