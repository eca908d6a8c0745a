//! Executes puts, deletes and transactions.
//!
//! Owns:       nothing.
//! Uses:       `store`, `writer`, `compare`; the caller's `LeaseView` and `History`.
//! Never:      applies a request partially: a failed request changes nothing.
//! Invariants: a request has one main revision; its changes have sub revisions counted from zero.
//!             A request that deletes many keys is only begun; see [`Store::delete_step`].
//! Source:     etcd's v3 API, internals/peer-protocol.md.

use std::collections::BTreeSet;

use bytes::Bytes;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{DeleteRangeRequest, PutRequest, RequestOp, TxnRequest};
use types::{EtcdError, KeyRange, LeaseId, Op, Revision};

use crate::history::{History, HistoryError, LeaseView};
use crate::kv::{KvView, Pair};
use crate::range::RangeReply;
use crate::store::Store;
use crate::writer::{Abort, Reads, Writer};

/// The result of a request that writes.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct Outcome<R> {
    /// The reply to the client.
    pub reply: R,
    /// The changed rows of the `key` bucket, in order of their revisions.
    pub ops: Vec<Op>,
    /// One event for each change, in the same order.
    pub events: Vec<Event>,
    /// The changes of lease attachments: key, old lease, new lease, where zero means none.
    pub attach: Vec<(Bytes, LeaseId, LeaseId)>,
    /// Whether the client gets `ResponseTooLarge` in place of the reply. The changes are made
    /// anyway, because other members may have the values in memory.
    pub is_reply_too_large: bool,
}

/// The kind of an [`Event`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// The key was created or changed.
    Put,
    /// The key was deleted.
    Delete,
}

/// One change of a key, as watchers receive it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Put or delete.
    pub kind: EventKind,
    /// User key.
    pub key: Bytes,
    /// A stored `KeyValue` message. For a put it is the new pair; for a delete it has only the key
    /// and the mod revision.
    pub kv: Pair,
    /// The stored `KeyValue` of the key before the revision of this event.
    pub prev: Option<Pair>,
    /// Whether `prev` is `None` only because that value was not in memory.
    pub lacks_prev: bool,
}

impl Event {
    /// The size in bytes that counts towards the limits of queues.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.key.len() + self.kv.len() + self.prev.as_ref().map_or(0, |prev| prev.len())
    }

    /// The pair before the event as watchers see it: `None` if the event created the key.
    #[must_use]
    pub fn previous(&self) -> Option<&Pair> {
        let creates =
            || KvView::parse(&self.kv).is_ok_and(|pair| pair.create_revision == pair.mod_revision);
        self.prev.as_ref().filter(|_| self.kind == EventKind::Delete || !creates())
    }
}

/// The reply to a put.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PutReply {
    /// The replaced pair, if requested.
    pub prev_kv: Option<Pair>,
    /// The revision for the response header.
    pub revision: Revision,
}

/// The reply to a delete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteReply {
    /// Number of keys deleted.
    pub deleted: i64,
    /// The deleted pairs, if requested.
    pub prev_kvs: Vec<Pair>,
    /// The revision for the response header.
    pub revision: Revision,
}

/// The reply to a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TxnReply {
    /// Whether all compares were true.
    pub succeeded: bool,
    /// One reply for each operation of the executed branch.
    pub responses: Vec<OpReply>,
    /// The revision for the response header; zero in a nested transaction, whose header stays
    /// empty.
    pub revision: Revision,
}

impl TxnReply {
    /// The replies to all deletes, also of nested transactions, in the order of their execution.
    pub fn deletes_mut(&mut self) -> Vec<&mut DeleteReply> {
        let deletes = self.responses.iter_mut().flat_map(|reply| match reply {
            OpReply::DeleteRange(delete) => vec![delete],
            OpReply::Txn(nested) => nested.deletes_mut(),
            OpReply::Range(_) | OpReply::Put(_) => Vec::new(),
        });
        deletes.collect()
    }
}

/// The reply to one operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "each variant is the answer to the operation it is named after")]
pub enum OpReply {
    Range(RangeReply),
    Put(PutReply),
    DeleteRange(DeleteReply),
    Txn(TxnReply),
}

impl Store {
    /// Applies a put.
    ///
    /// # Errors
    ///
    /// Like [`Store::txn`]. The inner error says that the lease does not exist, or that the request
    /// keeps the value or lease of a key that does not exist.
    pub fn put(
        &mut self,
        request: &PutRequest,
        leases: &dyn LeaseView,
        history: &dyn History,
    ) -> Result<Result<Outcome<PutReply>, EtcdError>, HistoryError> {
        if let Err(error) = self.check_lease(request, leases) {
            return Ok(Err(error));
        }
        let mut writer = Writer::new(self);
        let reply = writer.put(request, &Reads::new(history));
        writer.finish(reply)
    }

    /// Applies a delete of a range.
    ///
    /// # Errors
    ///
    /// If the deleted values cannot be read.
    pub fn delete_range(
        &mut self,
        request: &DeleteRangeRequest,
        history: &dyn History,
    ) -> Result<Outcome<DeleteReply>, HistoryError> {
        let (mut writer, reads) = (Writer::new(self), Reads::new(history));
        let reply = writer.delete_range(request, &reads, 0, &|_| false)?;
        Ok(Outcome { is_reply_too_large: reads.is_too_large(), ..writer.commit(reply) })
    }

    /// Deletes the keys of a revoked lease under one revision.
    pub fn delete_keys(&mut self, keys: BTreeSet<Bytes>) -> Outcome<DeleteReply> {
        let mut writer = Writer::new(self);
        let reply = writer.delete_keys(keys);
        writer.commit(reply)
    }

    /// Applies a transaction.
    ///
    /// # Errors
    ///
    /// Returns a nested `Result`. The inner error is for the client, and nothing has changed. The
    /// outer error is a fault of this member.
    pub fn txn(
        &mut self,
        request: &TxnRequest,
        leases: &dyn LeaseView,
        history: &dyn History,
    ) -> Result<Result<Outcome<TxnReply>, EtcdError>, HistoryError> {
        let path = self.choose(request, history)?;
        let checked = self.check_path(&path, &|store, op| store.check_put_op(op, leases));
        let checked = checked.and_then(|()| self.check_path(&path, &Store::check_range_op));
        if let Err(error) = checked {
            return Ok(Err(error));
        }
        let (mut writer, reads) = (Writer::new(self), Reads::new(history));
        let reply = execute(&mut writer, &path, &reads, &mut (&path, 0)).map(|responses| {
            TxnReply { succeeded: path.succeeded, responses, revision: writer.revision() }
        });
        let is_reply_too_large = reads.is_too_large();
        Ok(writer.finish(reply)?.map(|outcome| Outcome { is_reply_too_large, ..outcome }))
    }

    /// Evaluates the compares of a transaction, and of those nested in the selected branch, against
    /// the current state.
    fn choose<'a>(
        &self,
        request: &'a TxnRequest,
        history: &dyn History,
    ) -> Result<Path<'a>, HistoryError> {
        let succeeded = self.compares_hold(&request.compare, history)?;
        let ops = if succeeded { &request.success } else { &request.failure };
        let mut nested = Vec::new();
        for op in ops {
            if let Some(Request::RequestTxn(txn)) = &op.request {
                nested.push(self.choose(txn, history)?);
            }
        }
        Ok(Path { succeeded, ops, nested })
    }

    fn check_path(
        &self,
        path: &Path<'_>,
        check: &dyn Fn(&Self, &Request) -> Result<(), EtcdError>,
    ) -> Result<(), EtcdError> {
        let mut nested = path.nested.iter();
        for op in path.ops {
            match &op.request {
                Some(Request::RequestTxn(_)) => {
                    nested.next().map_or(Ok(()), |path| self.check_path(path, check))?;
                }
                Some(request) => check(self, request)?,
                None => {}
            }
        }
        Ok(())
    }

    /// Checks a put inside a transaction: first the key, then the lease. A plain put is checked in
    /// the opposite order.
    fn check_put_op(&self, op: &Request, leases: &dyn LeaseView) -> Result<(), EtcdError> {
        let Request::RequestPut(put) = op else { return Ok(()) };
        if (put.ignore_value || put.ignore_lease) && self.latest(&put.key).is_none() {
            return Err(EtcdError::KeyNotFound);
        }
        self.check_lease(put, leases)
    }

    fn check_lease(&self, put: &PutRequest, leases: &dyn LeaseView) -> Result<(), EtcdError> {
        let known = put.lease == 0 || leases.exists(LeaseId(put.lease));
        if known { Ok(()) } else { Err(EtcdError::LeaseNotFound) }
    }

    /// Checks the revision of a range inside a transaction. Only revision 0 means the latest one
    /// here; after any compaction, a negative revision is refused as compacted.
    pub(crate) fn check_range_op(&self, op: &Request) -> Result<(), EtcdError> {
        let Request::RequestRange(range) = op else { return Ok(()) };
        match range.revision {
            0 => Ok(()),
            revision if revision > self.current_revision.0 => Err(EtcdError::FutureRev),
            revision if revision < self.compacted_revision.0 => Err(EtcdError::Compacted),
            _ => Ok(()),
        }
    }
}

/// The selected branch of a transaction, with the selected branches of its nested transactions.
struct Path<'a> {
    succeeded: bool,
    ops: &'a [RequestOp],
    nested: Vec<Path<'a>>,
}

impl Path<'_> {
    fn puts_into(&self, range: &KeyRange) -> bool {
        let is_inside = |op: &RequestOp| match &op.request {
            Some(Request::RequestPut(put)) => range.contains(&put.key),
            _ => false,
        };
        self.ops.iter().any(is_inside) || self.nested.iter().any(|path| path.puts_into(range))
    }
}

/// Executes `path`. `whole` holds the outermost transaction's path and the number of deletes
/// executed so far.
fn execute(
    writer: &mut Writer<'_>,
    path: &Path<'_>,
    reads: &Reads<'_>,
    whole: &mut (&Path<'_>, usize),
) -> Result<Vec<OpReply>, Abort> {
    let mut nested = path.nested.iter();
    let mut replies = Vec::with_capacity(path.ops.len());
    for op in path.ops {
        let reply = match &op.request {
            Some(Request::RequestRange(range)) => OpReply::Range(writer.range(range, reads)?),
            Some(Request::RequestPut(put)) => OpReply::Put(writer.put(put, reads)?),
            Some(Request::RequestDeleteRange(delete)) => {
                let (root, number) = *whole;
                whole.1 += 1;
                let has_put = |range: &KeyRange| root.puts_into(range);
                OpReply::DeleteRange(writer.delete_range(delete, reads, number, &has_put)?)
            }
            Some(Request::RequestTxn(_)) => {
                let Some(path) = nested.next() else { continue };
                let responses = execute(writer, path, reads, whole)?;
                OpReply::Txn(TxnReply {
                    succeeded: path.succeeded,
                    responses,
                    revision: Revision::ZERO,
                })
            }
            // An operation without content. Every etcd release refuses it before it is proposed.
            None => continue,
        };
        replies.push(reply);
    }
    Ok(replies)
}
