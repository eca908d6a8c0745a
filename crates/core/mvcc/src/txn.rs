//! Executes puts, deletes and transactions.
//!
//! Owns:       nothing.
//! Uses:       `store`, `writer`, `compare`; the caller's `LeaseView` and `History`.
//! Never:      applies a request partially: a failed request changes nothing.
//! Invariants: a request has one main revision; its changes have sub revisions counted from zero.
//!             A request that deletes many keys leaves their tombstones to later steps; see
//!             [`Store::delete_step`].
//! Source:     etcd's v3 API, internals/peer-protocol.md.

use std::collections::BTreeSet;

use bytes::Bytes;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest};
use types::{EtcdError, LeaseId, Op, Revision};

use crate::history::{History, HistoryError, LeaseView};
use crate::kv::{KvView, Pair};
use crate::pair_ref::PairRef;
use crate::range::RangeReply;
use crate::store::Store;
use crate::unread::Unread;
use crate::writer::{Abort, Writer};

/// The result of a request that writes.
#[derive(Clone, Debug)]
#[must_use]
pub struct Outcome<R> {
    /// The reply to the client. It is incomplete if `unread` is set.
    pub reply: R,
    /// The cursors for the key-value pairs that the reply still lacks; see [`Unread`].
    pub unread: Option<Box<Unread>>,
    /// The changed rows of the `key` bucket, in order of their revisions. The tombstones of a large
    /// delete are not included; later calls of [`Store::delete_step`] return them.
    pub ops: Vec<Op>,
    /// One event for each change, in the same order.
    pub events: Vec<Event>,
    /// The keys whose lease has changed, each with its old and its new lease. The lease ID 0 means
    /// "no lease".
    pub attach: Vec<(Bytes, LeaseId, LeaseId)>,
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
    pub prev: Option<PairRef>,
}

impl Event {
    /// The size in bytes with which this event counts towards the limits of event queues. A
    /// previous pair that is only in the database does not count.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let prev = self.prev.as_ref().and_then(PairRef::in_memory);
        self.key.len() + self.kv.len() + prev.map_or(0, |prev| prev.len())
    }

    /// Estimates all memory that this event needs until it is sent to a watcher: the event in the
    /// list of its revision, its copy in a queue, and its encoding.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        const OVERHEAD_BYTES: usize = 320;

        OVERHEAD_BYTES + self.bytes() + self.kv.len()
    }

    /// The pair before the event as watchers see it: `None` if the event created the key.
    #[must_use]
    pub fn previous(&self) -> Option<&PairRef> {
        let prev = self.prev.as_ref()?;

        // A request can delete a key and put it again. The key then had a pair before the request,
        // but the put creates the key anew.
        let creates_key = self.kind == EventKind::Put
            && KvView::parse(&self.kv).is_ok_and(|pair| pair.create_revision == pair.mod_revision);
        if creates_key { None } else { Some(prev) }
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
    /// Applies a put. If [`Store::is_being_deleted`] is true for the key, the caller must first
    /// pass the key to [`Store::delete_step`].
    ///
    /// # Errors
    ///
    /// Like [`Store::txn`]. The inner error says that the lease does not exist, or that the request
    /// asks to keep the value or lease of a key that does not exist.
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
        let reply = writer.put(request, history);
        writer.finish(reply)
    }

    /// Applies a delete of a range.
    pub fn delete_range(&mut self, request: &DeleteRangeRequest) -> Outcome<DeleteReply> {
        let mut writer = Writer::new(self);
        // Only a transaction can both delete a range and put a key in that range.
        let reply = writer.delete_range(request, &BTreeSet::new);
        writer.commit(reply)
    }

    /// Applies a range request that is an entry of the Raft log. If the range has many keys, or
    /// needs values from the database, the reply is empty and the outcome has a cursor that reads
    /// the pairs later; see [`Unread`]. A range in a transaction is treated in the same way.
    ///
    /// # Errors
    ///
    /// Like [`Store::range`].
    pub fn logged_range(
        &mut self,
        request: &RangeRequest,
    ) -> Result<Result<Outcome<RangeReply>, EtcdError>, HistoryError> {
        let mut writer = Writer::new(self);
        let reply = writer.range(request);
        writer.finish(reply)
    }

    /// Deletes the keys of a revoked lease under one revision.
    pub fn delete_keys(&mut self, keys: BTreeSet<Bytes>) -> Outcome<DeleteReply> {
        let mut writer = Writer::new(self);
        let reply = writer.delete_keys(keys);
        writer.commit(reply)
    }

    /// Applies a transaction. Each key that it puts must be prepared as for [`Store::put`].
    ///
    /// # Errors
    ///
    /// Returns a nested `Result`. The inner error is the reply to the client. The outer error means
    /// that this member could not read its database. In both cases the store is unchanged.
    pub fn txn(
        &mut self,
        request: &TxnRequest,
        leases: &dyn LeaseView,
        history: &dyn History,
    ) -> Result<Result<Outcome<TxnReply>, EtcdError>, HistoryError> {
        // All compares, even nested ones, must see the store as it was before the transaction. So
        // every branch is chosen before the first operation runs.
        let path = self.choose(request, history)?;
        if let Err(error) = self.check_all(&path, leases) {
            return Ok(Err(error));
        }

        let mut writer = Writer::new(self);
        let reply = execute(&mut writer, &path, &path, history).map(|responses| TxnReply {
            succeeded: path.succeeded,
            responses,
            revision: writer.revision(),
        });
        writer.finish(reply)
    }

    /// Checks whether a transaction could run these operations now. Nested transactions are ignored.
    ///
    /// # Errors
    ///
    /// The error that [`Store::txn`] would return for the client.
    pub fn check_operations(
        &self,
        ops: &[RequestOp],
        leases: &dyn LeaseView,
    ) -> Result<(), EtcdError> {
        self.check_all(&Path { succeeded: true, ops, nested: Vec::new() }, leases)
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

    /// Checks all operations of the selected branches.
    ///
    /// All puts are checked before all ranges, so if both a put and a range are invalid, the client
    /// gets the put's error, as in etcd 3.5. etcd 3.7 returns the first error in the order of the
    /// operations. Either way, nothing is written.
    #[inline]
    fn check_all(&self, path: &Path<'_>, leases: &dyn LeaseView) -> Result<(), EtcdError> {
        self.check_path(path, &|store, op| store.check_put_op(op, leases))?;
        self.check_path(path, &Store::check_range_op)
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
                    // `check_operations` does not evaluate the compares of nested transactions. It
                    // passes an empty `nested`, so their operations are not checked.
                    if let Some(path) = nested.next() {
                        self.check_path(path, check)?;
                    }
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

    /// Checks the revision of a range inside a transaction.
    ///
    /// Outside a transaction, a negative revision means "latest". Inside a transaction, etcd
    /// compares a negative revision with the compacted revision like any other, and so does this
    /// check. The range therefore fails with `Compacted`, unless its revision is -1 and the store
    /// was never compacted, because the compacted revision of that store is -1 too.
    pub(crate) fn check_range_op(&self, op: &Request) -> Result<(), EtcdError> {
        let Request::RequestRange(range) = op else { return Ok(()) };
        match range.revision {
            0 => Ok(()),
            revision if revision > self.current_revision.0 => Err(EtcdError::FutureRev),
            revision if revision < self.compacted_revision.0 => Err(EtcdError::Compacted),
            // The revision is readable, or it is -1 in a store that was never compacted.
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
    /// Returns the keys that this branch and the branches nested in it put.
    fn put_keys(&self) -> BTreeSet<Bytes> {
        let own = self.ops.iter().filter_map(|op| match &op.request {
            Some(Request::RequestPut(put)) => Some(put.key.clone()),
            _ => None,
        });
        own.chain(self.nested.iter().flat_map(Self::put_keys)).collect()
    }
}

/// Executes the operations of the selected branch `path`. `root` is the selected branch of the
/// outermost transaction; a delete needs it to find the puts of the whole request.
fn execute(
    writer: &mut Writer<'_>,
    path: &Path<'_>,
    root: &Path<'_>,
    history: &dyn History,
) -> Result<Vec<OpReply>, Abort> {
    let mut nested = path.nested.iter();
    let mut replies = Vec::with_capacity(path.ops.len());

    for op in path.ops {
        let reply = match &op.request {
            Some(Request::RequestRange(range)) => OpReply::Range(writer.range(range)?),
            Some(Request::RequestPut(put)) => OpReply::Put(writer.put(put, history)?),
            Some(Request::RequestDeleteRange(delete)) => {
                OpReply::DeleteRange(writer.delete_range(delete, &|| root.put_keys()))
            }
            Some(Request::RequestTxn(_)) => {
                // `choose` has added a path for each nested transaction, so none is ever skipped.
                let Some(path) = nested.next() else { continue };
                let responses = execute(writer, path, root, history)?;
                OpReply::Txn(TxnReply {
                    succeeded: path.succeeded,
                    responses,
                    revision: Revision::ZERO,
                })
            }
            // An operation without content. `check_txn` refuses it before it is proposed, as etcd
            // does.
            None => continue,
        };
        replies.push(reply);
    }
    Ok(replies)
}
