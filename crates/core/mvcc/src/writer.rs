//! Makes the changes of one revision in the index, and collects their rows and events.
//!
//! A revision has a *main* number, which the request gets, and a *sub* number for each of its
//! changes. A part of the reply is *unread* if a cursor fetches it after the commit.
//!
//! Owns:       the changes of one request until they are committed or undone.
//! Uses:       `store`, `range`, `key_entry`, `latest`, `deletion`, `unread`; `History` for the old
//!             value in a put with `ignore_value`.
//! Never:      drops a value from memory before the commit, because its row does not exist until
//!             then.
//! Invariants: the changes have consecutive sub revisions. This includes the tombstones that a
//!             large delete leaves to later steps.
//! Source:     etcd's v3 API.

use std::collections::BTreeSet;

use bytes::Bytes;
use proto::etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest};
use types::{Bucket, EtcdError, KeyRange, LeaseId, Op, RevKey, Revision};

use crate::changes::{Change, Kind};
use crate::history::{History, HistoryError, NoHistory};
use crate::key_entry::{KeyEntry, Origin};
use crate::kv::{KvView, Pair, leading_key};
use crate::latest::Latest;
use crate::limits::weight;
use crate::range::{CursorStep, RangeCursor, RangeReply, Unlimited};
use crate::store::Store;
use crate::txn::{DeleteReply, Event, EventKind, Outcome, PutReply};
use crate::unread::Unread;

/// The lease ID of a key that has no lease.
const NO_LEASE: i64 = 0;
/// For each of its changes, a request searches at most this many keys for values to drop.
const SWEPT_KEYS_PER_CHANGE: usize = 64;

/// Why a request ends before its changes are complete.
pub(crate) enum Abort {
    Result(EtcdError),
    History(HistoryError),
}

impl From<EtcdError> for Abort {
    fn from(error: EtcdError) -> Self {
        Self::Result(error)
    }
}

impl From<HistoryError> for Abort {
    fn from(fault: HistoryError) -> Self {
        Self::History(fault)
    }
}

/// Makes the changes of one request. Each change is made in the index immediately, so that later
/// operations of the request see it. All changes are undone if the request fails.
pub(crate) struct Writer<'a> {
    store: &'a mut Store,
    main: Revision,
    /// The number of sub revisions of `main` that belong to changes which this writer does not
    /// make. A large delete reserves a sub revision for each key, and [`Store::delete_step`] writes
    /// the tombstones later, with a new writer for each step. For the request's writer, this is
    /// the number of reserved sub revisions. For a step's writer, it is the step's first sub
    /// revision.
    other_changes: i64,
    ops: Vec<Op>,
    events: Vec<Event>,
    attach: Vec<(Bytes, LeaseId, LeaseId)>,
    /// For each change, the key and the latest pair of the key before the change.
    replaced: Vec<(Bytes, Option<Latest>)>,
    /// The total [`weight`] of the keys in `replaced`.
    changed_weight: usize,
    /// The number of ranges, puts and deletes that have finished.
    operations: usize,
    /// The number of keys that the ranges have visited.
    visited_keys: usize,
    unread: Option<Box<Unread>>,
}

impl<'a> Writer<'a> {
    pub(crate) fn new(store: &'a mut Store) -> Self {
        let first = RevKey::new(store.current_revision + 1, 0);
        Self::continuing(store, first)
    }

    /// Creates a writer whose first change gets the revision `first`. The main revision may already
    /// have changes, as when a step of a large delete writes further tombstones.
    pub(crate) fn continuing(store: &'a mut Store, first: RevKey) -> Self {
        Self {
            store,
            main: first.main,
            other_changes: first.sub,
            ops: Vec::new(),
            events: Vec::new(),
            attach: Vec::new(),
            replaced: Vec::new(),
            changed_weight: 0,
            operations: 0,
            visited_keys: 0,
            unread: None,
        }
    }

    /// The revision at which the request's next operation reads. Until the request has changed a
    /// key, this is the revision before the request. After that, it is the request's own revision.
    pub(crate) fn revision(&self) -> Revision {
        let has_changes = !self.replaced.is_empty() || self.other_changes != 0;
        if has_changes { self.main } else { self.main - 1 }
    }

    /// Commits the changes if `reply` is `Ok`, and undoes them if the request has failed.
    #[inline]
    pub(crate) fn finish<R>(
        self,
        reply: Result<R, Abort>,
    ) -> Result<Result<Outcome<R>, EtcdError>, HistoryError> {
        let abort = match reply {
            Ok(reply) => return Ok(Ok(self.commit(reply))),
            Err(abort) => abort,
        };

        // Each undo removes the last change of its key, and the request may have changed a key
        // several times, so the changes are undone in reverse. A key that was new leaves the index.
        self.store.deletions.abort(self.main);
        for (key, latest) in self.replaced.into_iter().rev() {
            self.store.index.retain(&key, |entry| entry.undo(latest));
        }

        match abort {
            Abort::Result(error) => Ok(Err(error)),
            Abort::History(fault) => Err(fault),
        }
    }

    pub(crate) fn commit<R>(mut self, reply: R) -> Outcome<R> {
        // Suppose that a large delete got revision 10, and other requests have since taken the
        // store to revision 12. A later step of the delete still writes tombstones at revision 10,
        // but must not set the store's revision back.
        self.store.current_revision = self.store.current_revision.max(self.revision());
        self.keep_within_budget();

        let Self { ops, events, attach, unread, .. } = self;
        Outcome { reply, unread, ops, events, attach }
    }

    /// Updates the store's memory usage for the pairs that this request has written and replaced.
    /// New values that exceed the memory limit are dropped from memory, and kept only in the
    /// database.
    fn keep_within_budget(&mut self) {
        let Store { index, held_bytes, limits, .. } = &mut *self.store;
        let limits = limits.beside_index(index.bytes());

        let puts = || self.events.iter().filter(|event| event.kind == EventKind::Put);
        let replaced = self.replaced.iter().filter_map(|(_, latest)| latest.as_ref());
        *held_bytes += puts().map(|event| event.kv.len()).sum::<usize>();
        *held_bytes -= replaced.map(Latest::bytes).sum::<usize>();

        for event in puts() {
            // `drop_value` lowers `held_bytes`, so a later put of this request may fit again.
            if !limits.keeps(event.kv.len(), *held_bytes) {
                let drop_value =
                    |entry: &mut KeyEntry| entry.drop_value(held_bytes, limits.memory_bytes);
                index.upsert(&event.key, |slot| (None, slot.map(drop_value)));
            }
        }

        // New keys take memory even without their values, so older values must give way.
        self.store.evict(limits.memory_bytes, self.events.len() * SWEPT_KEYS_PER_CHANGE);
    }

    /// Runs a range request. If the range has many keys, or needs values from the database, this
    /// returns an empty reply as a placeholder. It also records a cursor that reads the real reply
    /// after the commit; see [`Unread`].
    pub(crate) fn range(&mut self, request: &RangeRequest) -> Result<RangeReply, Abort> {
        let mut cursor = self.store.cursor_at(request, self.revision())?;

        // All ranges of a transaction together may visit `keys_at_once` keys. After that, each
        // further range may still visit one key, so that a read of a single key can finish here.
        let keys_max = self.store.limits.keys_at_once.saturating_sub(self.visited_keys).max(1);
        let (step, visited) = cursor.advance(self.store, keys_max)?;
        self.visited_keys += visited;

        if step == CursorStep::Done && !cursor.needs_history() {
            self.end_operation(None);
            return Ok(cursor.into_reply(&NoHistory, &Unlimited)??);
        }

        // The cursor continues after the commit, but must not see this request's later changes.
        cursor.stop_before(self.next_revision());
        self.end_operation(Some(cursor));
        Ok(RangeReply::default())
    }

    /// Returns a cursor that reads the given keys as they are at this point of the request, for
    /// `prev_kv`. Later changes do not affect its result.
    #[cold]
    fn cursor_for_previous(&self, key: &[u8], range_end: &[u8]) -> RangeCursor {
        // The cursor outlives the request. If it shared the request's buffer instead of copying
        // the keys, the whole buffer would stay in memory.
        let key = Bytes::copy_from_slice(key);
        let range_end = Bytes::copy_from_slice(range_end);
        let request = RangeRequest { key, range_end, ..RangeRequest::default() };

        let cursor = self.store.cursor_at(&request, self.revision());
        let mut cursor = cursor.expect("the current revision can be read");
        cursor.stop_before(self.next_revision());
        cursor
    }

    /// Counts a finished range, put or delete. If the operation's reply still lacks key-value
    /// pairs, `unread` is the cursor that reads them after the commit.
    #[inline]
    fn end_operation(&mut self, unread: Option<RangeCursor>) {
        if let Some(cursor) = unread {
            self.unread.get_or_insert_default().push(self.operations, cursor);
        }
        self.operations += 1;
    }

    /// Puts a key. Reads from the database only if the request has `ignore_value` and the key's old
    /// value is not in memory.
    pub(crate) fn put(
        &mut self,
        request: &PutRequest,
        history: &dyn History,
    ) -> Result<PutReply, Abort> {
        let revision = self.next_revision();

        let needs_old = request.ignore_value || request.prev_kv;
        let latest = if needs_old { self.store.latest(&request.key) } else { None };
        let (old, unread) = match latest {
            // Either the request does not need the old pair, or the key does not exist.
            None => (None, None),
            // The old value is taken now if it is in memory anyway. With `ignore_value` it is taken
            // now even from the database, because it becomes the value of the new pair.
            Some(latest) if request.ignore_value || latest.whole().is_some() => {
                (Some(latest.load_locked(history)?), None)
            }
            // The old value is in the database, and only the reply needs it, for `prev_kv`. The
            // read is left to a cursor, which only the member with the waiting client runs.
            Some(_) => (None, Some(self.cursor_for_previous(&request.key, &[]))),
        };
        self.end_operation(unread);

        let value = match &old {
            // Parsing fails only if the pair was read from a corrupt row of the database. The other
            // members keep the true value, so this member must not go on with a different value.
            Some(old) if request.ignore_value => {
                let corrupt = |_| HistoryError("the row of a key is malformed".to_owned());
                KvView::parse(old).map_err(corrupt)?.value
            }
            // This is an ordinary put, or a put with `ignore_value` of a key that does not exist.
            // `replace` refuses the latter.
            _ => &request.value,
        };
        let write = |slot: Option<&mut KeyEntry>| match replace(slot, request, value, revision) {
            Ok((entry, written)) => (entry, Ok(written)),
            Err(error) => (None, Err(error)),
        };
        let Written { previous, pair, leases } = self.store.index.upsert(&request.key, write)?;

        let row = Bytes::from_owner(pair.clone());
        // The encoded pair contains a copy of the key, so share those bytes instead of copying the
        // key again.
        // `leading_key` finds nothing only for the empty key, which the encoding omits.
        let key = leading_key(&row).map(|key| row.slice_ref(key)).unwrap_or_default();
        self.ops.push(Op::put(Bucket::Key, revision.to_live().to_vec(), row));
        self.record(EventKind::Put, key, pair, previous, leases);

        let prev_kv = if request.prev_kv { old } else { None };
        Ok(PutReply { prev_kv, revision: self.main })
    }

    /// Deletes the keys of a range. A large delete is *deferred*: reads see the keys as deleted at
    /// once, but [`Store::delete_step`] writes the tombstones later. `put_keys` returns all keys
    /// that the request puts.
    pub(crate) fn delete_range(
        &mut self,
        request: &DeleteRangeRequest,
        put_keys: &dyn Fn() -> BTreeSet<Bytes>,
    ) -> DeleteReply {
        let range = KeyRange::from_request(request.key.clone(), request.range_end.clone());
        // The cursor must be made before the keys are deleted, or it would not see their pairs.
        let before =
            request.prev_kv.then(|| self.cursor_for_previous(&request.key, &request.range_end));

        // A delete is deferred if it would take the transaction beyond `keys_at_once` changes, so
        // the earlier changes of the transaction reduce `room`. Those changes do not count for a
        // delete of a single key, which is carried out at once.
        let limit = self.store.limits.keys_at_once;
        let room = limit.saturating_sub(self.changed_weight);
        let room = if request.range_end.is_empty() { limit } else { room };

        let Some(keys) = self.store.live_keys(&range, room) else {
            self.end_operation(before);
            return self.defer_range(&range, &put_keys());
        };

        // `self.delete` writes the tombstones. All of `keys` are live, so none is filtered out.
        let pairs: Vec<Latest> = keys.iter().filter_map(|key| self.delete(key)).collect();
        let deleted = i64::try_from(pairs.len()).unwrap_or(i64::MAX);

        // With `prev_kv`, the reply needs the deleted pairs. If any of their values is only in the
        // database, the reply gets no pairs here, and the cursor `before` reads them all later.
        let wanted = if request.prev_kv { &pairs[..] } else { &[] };
        let in_memory: Option<Vec<Pair>> =
            wanted.iter().map(|pair| pair.whole().cloned()).collect();
        self.end_operation(if in_memory.is_none() { before } else { None });
        DeleteReply { deleted, prev_kvs: in_memory.unwrap_or_default(), revision: self.revision() }
    }

    /// Deletes the keys of a lease. If there are too many, later steps write their tombstones.
    pub(crate) fn delete_keys(&mut self, mut keys: BTreeSet<Bytes>) -> DeleteReply {
        // An earlier large delete may still be writing its tombstones. A key stays attached to its
        // lease until its tombstone is written, so `keys` may include keys of the earlier delete.
        // These keys already have reserved sub revisions, and must not be deleted a second time.
        if self.store.unfinished_delete().is_some() {
            keys.retain(|key| !self.store.is_being_deleted(key));
        }

        let count = keys.len();
        if keys.iter().map(|key| weight(key)).sum::<usize>() > self.store.limits.keys_at_once {
            self.store.defer_keys(keys, self.next_revision());
            return self.reserve(count);
        }

        let deleted = keys.iter().map(|key| i64::from(self.delete(key).is_some())).sum();
        DeleteReply { deleted, prev_kvs: Vec::new(), revision: self.revision() }
    }

    /// Defers the delete of a large range.
    ///
    /// A deferred delete records only its range, so its steps would also delete a key that this
    /// request puts afterwards. The keys among `put_keys` are therefore deleted at once, and only
    /// the ranges between them are deferred.
    #[cold]
    fn defer_range(&mut self, range: &KeyRange, put_keys: &BTreeSet<Bytes>) -> DeleteReply {
        let mut deleted = 0;
        let mut start = range.start().clone();
        for key in put_keys.iter().filter(|key| range.contains(key)) {
            // The store keeps the bounds of a range, and must not keep the request's buffer.
            let key = Bytes::copy_from_slice(key);
            let before = KeyRange::Interval(start, key.clone());
            let count = self.store.defer_range(&before, self.next_revision());
            deleted += self.reserve(count).deleted;

            deleted += i64::from(self.delete(&key).is_some());
            start = KeyRange::successor(&key);
        }

        let rest = match range.end() {
            Some(end) => KeyRange::Interval(start, end),
            None => KeyRange::From(start),
        };
        let count = self.store.defer_range(&rest, self.next_revision());
        let reply = self.reserve(count);
        DeleteReply { deleted: deleted + reply.deleted, ..reply }
    }

    /// Reserves sub revisions for `count` tombstones that [`Store::delete_step`] writes later, and
    /// returns the reply to the delete.
    #[cold]
    fn reserve(&mut self, count: usize) -> DeleteReply {
        let deleted = i64::try_from(count).unwrap_or(i64::MAX);
        self.other_changes += deleted;
        DeleteReply { deleted, prev_kvs: Vec::new(), revision: self.main }
    }

    /// Deletes a key and returns its pair, if it had one.
    pub(crate) fn delete(&mut self, key: &Bytes) -> Option<Latest> {
        let revision = self.next_revision();
        // Nothing is written if the key is not in the index or already has its tombstone. This
        // happens when `Store::delete_step` is called for a key that is about to be put, and that
        // lies in the range of a large delete but did not exist.
        let previous = self.store.index.upsert(key, |slot| {
            let previous = slot.and_then(|entry| {
                let previous = entry.latest().cloned()?;
                entry.tombstone(revision);
                Some(previous)
            });
            (None, previous)
        })?;

        // The row of a tombstone has only the key, but its event also has the mod revision.
        let old_lease = previous.without_value().lease;
        let row = KvView { key, ..KvView::default() }.encode();
        let kv = KvView { key, mod_revision: self.main, ..KvView::default() }.encode_pair();
        self.ops.push(Op::put(Bucket::Key, revision.to_tombstone().to_vec(), row));
        let leases = (old_lease, NO_LEASE);
        self.record(EventKind::Delete, key.clone(), kv, Some(previous.clone()), leases);
        Some(previous)
    }

    /// The revision that the next change gets.
    pub(crate) fn next_revision(&self) -> RevKey {
        let done = i64::try_from(self.replaced.len()).unwrap_or(i64::MAX);
        RevKey::new(self.main, self.other_changes.saturating_add(done))
    }

    /// Records a change that was made in the index: its event, its change from the `old` to the
    /// `new` lease, and the replaced pair `latest`, which an undo restores.
    fn record(
        &mut self,
        kind: EventKind,
        key: Bytes,
        kv: Pair,
        latest: Option<Latest>,
        (old, new): (i64, i64),
    ) {
        if old != new {
            self.attach.push((key.clone(), LeaseId(old), LeaseId(new)));
        }

        let prev = self.before_request(&key, latest.as_ref()).map(Latest::to_ref);
        self.changed_weight += weight(&key);
        self.replaced.push((key.clone(), latest));
        self.events.push(Event { kind, key, kv, prev });
    }

    /// The previous pair that watchers receive: the pair of `key` before this request. It differs
    /// from the pair that a change replaced if the request changes the key twice, as when nested
    /// transactions put and delete the same key (internals/api-quirks.md).
    fn before_request<'s>(&'s self, key: &Bytes, latest: Option<&'s Latest>) -> Option<&'s Latest> {
        if self.replaced.is_empty() {
            return latest;
        }

        // The search through `replaced` is linear, so it runs only for a key that changes twice.
        let changed_before = match latest {
            Some(pair) => pair.without_value().mod_revision == self.main,
            None => self.is_deleted_by_this(key),
        };
        if !changed_before {
            return latest;
        }

        let first = self.replaced.iter().find(|(changed, _)| changed == key);
        first.and_then(|(_, replaced)| replaced.as_ref())
    }

    /// Whether an earlier operation of this request deleted the key.
    fn is_deleted_by_this(&self, key: &Bytes) -> bool {
        let changes_of = |entry: &KeyEntry| {
            // The entry's last change is the change that `record` is handling. The caller found no
            // value before that change, so the second to last change, if any, is a tombstone. If
            // the tombstone has this request's revision, this request wrote it.
            let before = entry.len().checked_sub(2)?;
            Some(entry.change(before).revision().main == self.main)
        };
        self.store.index.get(key).and_then(changes_of).unwrap_or(false)
    }
}

/// The result of a put in the index.
struct Written {
    previous: Option<Latest>,
    pair: Pair,
    /// The old and the new lease.
    leases: (i64, i64),
}

/// Adds a put to the index entry of a key, or creates the entry.
fn replace(
    entry: Option<&mut KeyEntry>,
    request: &PutRequest,
    value: &[u8],
    revision: RevKey,
) -> Result<(Option<KeyEntry>, Written), EtcdError> {
    let previous = entry.as_deref().and_then(KeyEntry::latest).cloned();
    if (request.ignore_value || request.ignore_lease) && previous.is_none() {
        return Err(EtcdError::KeyNotFound);
    }

    // A put after a delete begins a new generation, so its version restarts at 1.
    let old = previous.as_ref().map(Latest::without_value).unwrap_or_default();
    let origin = match &previous {
        Some(_) => Origin { version: old.version.saturating_add(1), ..Origin::of(&old) },
        None => Origin { create_revision: revision.main, version: 1 },
    };
    let lease = if request.ignore_lease { old.lease } else { request.lease };
    let view = KvView {
        key: &request.key,
        create_revision: origin.create_revision,
        mod_revision: revision.main,
        version: origin.version,
        value,
        lease,
    };
    let pair = view.encode_pair();

    let leases = (old.lease, lease);
    let latest = Latest::new(pair.clone());
    let new = match entry {
        Some(entry) => {
            entry.put(Change::new(revision, Kind::of_put(lease)), latest);
            None
        }
        None => Some(KeyEntry::with_put(&view, revision, latest)),
    };
    Ok((new, Written { previous, pair, leases }))
}
