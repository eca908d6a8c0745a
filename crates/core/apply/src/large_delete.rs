//! Continues an entry that deletes many keys, and decides which entries must wait for that.
//!
//! Owns:       the reply to that entry, until all its previous key-value pairs are collected.
//! Uses:       `mvcc`'s delete in steps.
//! Never:      lets an entry pass whose result could depend on how far the delete has progressed.
//! Invariants: every member gets the same results, no matter when it runs the steps. The leases
//!             show no key that the store shows as deleted.
//! Source:     docs/decisions/0051-large-deletes-in-steps.md.

use mvcc::kv::Pair;
use mvcc::{DeleteStep, History};
use proto::entry::{EntryPayload, decode_payload};
use proto::etcdserverpb::request_op::Request as Operation;
use proto::etcdserverpb::{DeleteRangeRequest, TxnRequest};
use proto::raftpb::Entry;
use types::{KeyRange, LeaseId};

use crate::contract::{Applied, FatalError, Reply, Response};
use crate::machine::Machine;
use crate::request::Request;

/// The result of [`Machine::delete_step`].
#[derive(Debug, Default)]
#[must_use]
pub struct Continued {
    /// More rows and events of the entry. The last step adds its reply, if that was held back.
    pub applied: Applied,
    /// The position of these events among all events of the entry.
    pub position: usize,
    /// The number of events that later steps return.
    pub events_left: usize,
}

impl Machine {
    /// Whether a normal entry can be applied now. If not, [`Machine::delete_step`] must run first.
    #[inline]
    #[must_use]
    pub fn can_apply(&self, entry: &Entry) -> bool {
        self.kv.unfinished_delete().is_none() || !self.must_wait(entry)
    }

    /// Continues the unfinished delete, if there is one. The caller must not commit any rows before
    /// the last step, because the commit would record the delete's entry as applied.
    ///
    /// # Errors
    /// The database failed. The state machine must not be used again.
    pub fn delete_step(&mut self, history: &dyn History) -> Result<Continued, FatalError> {
        let Some(mut outcome) = self.kv.delete_step(history)? else {
            return Ok(Continued::default());
        };
        let DeleteStep { first, keys_left, .. } = outcome.reply;
        let prev_kvs = outcome.reply.prev_kvs.take();
        let mut applied = Applied { revision: first.main, ..Applied::default() };
        let result = self.add_results(outcome, &mut applied);
        self.leases.write().hide(self.kv.ranges_being_deleted());
        if let Some(Reply::V3(reply)) = self.held.as_mut().and_then(|held| held.reply.as_mut()) {
            match (result, reply) {
                (Err(error), reply) => *reply = Err(error),
                (Ok(_), Ok(response)) => add_prev_kvs(response, prev_kvs),
                (Ok(_), Err(_)) => {}
            }
        }
        if let Some(held) = self.held.take_if(|_| self.kv.unfinished_delete().is_none()) {
            applied = Applied { ops: applied.ops, events: applied.events, ..*held };
        }
        let position = usize::try_from(first.sub).unwrap_or(usize::MAX);
        Ok(Continued { applied, position, events_left: keys_left })
    }

    /// Called after an entry has started an incremental delete.
    #[cold]
    pub(crate) fn delete_began(&mut self, applied: &mut Applied) {
        self.leases.write().hide(self.kv.ranges_being_deleted());
        if self.kv.owes_prev_kvs() && matches!(applied.reply, Some(Reply::V3(Ok(_)))) {
            let Applied { index, term, request_id, .. } = *applied;
            let (reply, revision) = (applied.reply.take(), self.kv.current_revision());
            let held = Applied { index, term, request_id, reply, revision, ..Applied::default() };
            self.held = Some(Box::new(held));
        }
    }

    /// These entries wait for the unfinished delete: a put of a key that it has not reached, whose
    /// tombstone must come first; another large delete; a compaction.
    fn must_wait(&self, entry: &Entry) -> bool {
        let Ok(EntryPayload::V3(fields)) = decode_payload(&entry.data) else { return false };
        let is_large = |keys| keys > self.settings.store.delete_at_once_keys;
        match Request::of(&fields).0 {
            Request::Put(put) => self.kv.is_being_deleted(&put.key),
            Request::DeleteRange(delete) => is_large(self.count(delete)),
            Request::Txn(txn) => self.count_in_txn(txn).is_none_or(is_large),
            Request::LeaseRevoke(revoke) => {
                is_large(self.leases.read().attached(LeaseId(revoke.id)))
            }
            Request::Compaction(_) => true,
            Request::Range(_)
            | Request::LeaseGrant(_)
            | Request::LeaseCheckpoint(_)
            | Request::Alarm(_)
            | Request::Authenticate(_)
            | Request::Auth(_)
            | Request::Cluster(_)
            | Request::NoEffect
            | Request::Unknown => false,
        }
    }

    fn count(&self, delete: &DeleteRangeRequest) -> usize {
        self.kv.count_live(&KeyRange::from_request(delete.key.clone(), delete.range_end.clone()))
    }

    /// Counts the keys that both branches delete. Returns `None` if either has a put that must
    /// wait.
    fn count_in_txn(&self, txn: &TxnRequest) -> Option<usize> {
        let operations = txn.success.iter().chain(&txn.failure).flat_map(|op| &op.request);
        let keys = operations.map(|operation| match operation {
            Operation::RequestRange(_) => Some(0),
            Operation::RequestPut(put) => (!self.kv.is_being_deleted(&put.key)).then_some(0),
            Operation::RequestDeleteRange(delete) => Some(self.count(delete)),
            Operation::RequestTxn(nested) => self.count_in_txn(nested),
        });
        keys.sum()
    }
}

fn add_prev_kvs(response: &mut Response, prev_kvs: Option<(usize, Vec<Pair>)>) {
    let Some((number, pairs)) = prev_kvs else { return };
    let reply = match response {
        Response::DeleteRange(reply) => Some(reply),
        Response::Txn(reply) => reply.deletes_mut().into_iter().nth(number),
        _ => None,
    };
    if let Some(reply) = reply {
        reply.prev_kvs.extend(pairs);
    }
}
