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
    /// The tombstone rows and delete events that this step produced. They belong to the revision
    /// of the log entry that requested the delete.
    pub applied: Applied,
    /// The position of this step's first event among all events of that log entry.
    pub position: usize,
    /// The keys of the step's rows. Unlike the rows, they share their memory with the key index.
    pub keys: Vec<mvcc::DeletedKey>,
}

impl Machine {
    /// Whether a normal entry can be applied now. It cannot if it might put a key whose tombstone
    /// an unfinished large delete has yet to write; see [`Machine::blocking_keys`].
    #[inline]
    #[must_use]
    pub fn can_apply(&self, entry: &Entry) -> bool {
        self.kv.unfinished_delete().is_none() || self.blocking_keys(entry).is_empty()
    }

    /// Returns the keys that a normal entry might put, and whose tombstones an unfinished delete
    /// has yet to write. These tombstones must be written before the entry is applied: call
    /// [`Machine::delete_step`] with each key until it returns `None`.
    #[must_use]
    pub fn blocking_keys(&self, entry: &Entry) -> Vec<Bytes> {
        let mut keys = Vec::new();
        // Empty entries and v2 requests put no v3 key. A malformed entry is not blocked either, so
        // that `Machine::apply` reports it.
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

    /// Writes the next tombstones of the oldest unfinished large delete, or only the tombstone of
    /// `key` if a key is given. Returns `None` if there is nothing to write. See
    /// [`mvcc::Store::delete_step`].
    ///
    /// The caller must not commit any rows while a delete is unfinished. The commit would record
    /// the deleting entry as applied, so after a crash the remaining tombstones would never be
    /// written.
    pub fn delete_step(&mut self, key: Option<&Bytes>) -> Option<Continued> {
        let outcome = self.kv.delete_step(key)?;
        let mut applied = Applied { revision: outcome.reply.main, ..Applied::default() };
        let (first, _) = self.add_results(outcome, &mut applied);

        // `delete_began` told the lease table to hide deleted keys that are still attached to a
        // lease. Each step detaches the keys whose tombstones it writes, so after the last step no
        // key needs to be hidden.
        if self.kv.unfinished_delete().is_none() {
            self.leases.write().stop_hiding();
        }

        let deleted = |event: &mvcc::Event| self.kv.deleted_key(&event.key);
        let keys = applied.events.iter().map(|event| deleted(event).expect("the step deleted it"));
        let position = usize::try_from(first.sub).unwrap_or(usize::MAX);
        Some(Continued { keys: keys.collect(), applied, position })
    }

    /// Records that the most recently applied entry has deleted many keys, and has left their
    /// tombstones to later calls of [`Machine::delete_step`].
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
pub(crate) fn add_put_keys(txn: &TxnRequest, keys: &mut Vec<Bytes>) {
    for operation in txn.success.iter().chain(&txn.failure).flat_map(|op| &op.request) {
        match operation {
            Operation::RequestPut(put) => keys.push(put.key.clone()),
            Operation::RequestTxn(nested) => add_put_keys(nested, keys),
            Operation::RequestRange(_) | Operation::RequestDeleteRange(_) => {}
        }
    }
}
