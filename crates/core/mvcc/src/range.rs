//! Ranges: a cursor that reads a fixed revision in steps, and the reply with its results.
//!
//! Owns:       the progress of one range.
//! Uses:       `store`, `key_entry`, `kv`; `History` for values that are not in memory.
//! Never:      decodes key-value pairs that are only copied to the reply.
//! Invariants: all results are from one revision, whatever the number of steps. If a compaction has
//!             begun to delete that revision, the next step returns an error, never an incomplete
//!             result.
//! Source:     etcd's v3 API.

mod count;
mod cursors;
mod load;
mod selection;

use std::cmp::Ordering;

use proto::etcdserverpb::RangeRequest;
use proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use types::{EtcdError, KeyRange, RevKey, Revision};

use crate::history::{History, HistoryError, indexed_row};
use crate::key_entry::{KeyEntry, Origin};
use crate::kv::{KvView, Pair};
use crate::latest::Latest;
use crate::pair_ref::PairRef;
use crate::store::Store;
use crate::tree::Wanted;
pub(crate) use cursors::Cursors;
use load::{Interrupted, Loader};
pub use load::{ReplyMemory, Room, Unlimited};
use selection::Selection;

/// The reply to a range request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangeReply {
    /// The key-value pairs in the requested order, each as a stored `KeyValue` message.
    pub kvs: Vec<Pair>,
    /// Whether pairs are missing because of the limit of the request.
    pub more: bool,
    /// The number of keys in the range, regardless of limit and filters.
    pub count: i64,
    /// The revision of the store when the range began, for the response header.
    pub revision: Revision,
}

/// Whether a cursor has reached the end of its range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum CursorStep {
    /// Another step is needed.
    More,
    /// The range is complete.
    Done,
}

/// A range at a fixed revision, read in steps. The store may change between the steps.
#[derive(Clone, Debug)]
pub struct RangeCursor {
    range: KeyRange,
    read_revision: Revision,
    /// Set for a range inside a writing transaction, which must not see the changes of the
    /// transaction's later operations. The range ignores the changes of `read_revision` from this
    /// sub revision on.
    unseen_sub: Option<i64>,
    header_revision: Revision,
    limit: Option<usize>,
    order: Order,
    /// Whether the limit of the request is applied in key order, before the pairs are sorted.
    is_cut_first: bool,
    filters: Filters,
    shape: Shape,
    /// The key after which the next step continues.
    visited: Option<Box<[u8]>>,
    items: Vec<Item>,
    /// Used instead of `items` if the range is sorted first and then cut to its limit. It keeps
    /// only the pairs that can still be within the limit.
    selection: Option<Box<Selection>>,
    /// The memory allocated for a `keys_only` request, which needs a copy of each pair without its
    /// value.
    built_bytes: usize,
    /// The number of pairs that [`RangeCursor::drain`] has returned.
    drained: usize,
    /// The number of keys up to `visited` that exist at the revision being read.
    count: usize,
    is_done: bool,
}

/// Which parts of each key-value pair a range returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Shape {
    Full,
    CountOnly,
    /// For `keys_only`: pairs without their values. The index can build them, except for a
    /// superseded put with a lease, whose lease ID must be read from the database.
    Keys,
    /// For a caller that ignores values. Like `Keys`, but a pair that is in memory is returned with
    /// its value, because removing the value would require copying the pair.
    Fields,
    /// Like `Keys`, but the values are read for sorting and then removed.
    KeysByValue,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Order {
    Natural,
    Sorted { target: SortTarget, descending: bool },
}

#[derive(Clone, Copy, Debug)]
struct Filters {
    min_mod: Revision,
    max_mod: Revision,
    min_create: Revision,
    max_create: Revision,
}

#[derive(Clone, Debug)]
struct Item {
    pair: PairRef,
    /// The revision or version to sort by, or zero if the sort target is not a number.
    rank: i64,
}

impl Store {
    /// Answers a range request in a single step, without a limit on memory.
    ///
    /// # Errors
    ///
    /// Returns a nested `Result`. The inner error is for the client: the revision is compacted or
    /// in the future. The outer error is a fault of this member.
    pub fn range(
        &self,
        request: &RangeRequest,
        history: &dyn History,
    ) -> Result<Result<RangeReply, EtcdError>, HistoryError> {
        let stepped = self.cursor(request).and_then(|mut cursor| {
            while cursor.step(self, usize::MAX)? == CursorStep::More {}
            Ok(cursor)
        });

        match stepped {
            Ok(cursor) => cursor.into_reply(history, &Unlimited),
            Err(error) => Ok(Err(error)),
        }
    }

    /// Begins a range that is read in steps, at the requested revision or, if there is none in the
    /// request, at the current revision.
    ///
    /// # Errors
    ///
    /// If the revision is compacted or in the future.
    pub fn cursor(&self, request: &RangeRequest) -> Result<RangeCursor, EtcdError> {
        self.cursor_at(request, self.current_revision)
    }

    /// Like [`Store::cursor`], but the caller passes the current revision. For a transaction that
    /// has already changed something, this is the revision that the transaction creates, one above
    /// that of the store.
    pub(crate) fn cursor_at(
        &self,
        request: &RangeRequest,
        current: Revision,
    ) -> Result<RangeCursor, EtcdError> {
        if request.revision > current.0 {
            return Err(EtcdError::FutureRev);
        }
        let read_revision =
            if request.revision <= 0 { current } else { Revision(request.revision) };
        if read_revision < self.compacted_revision {
            return Err(EtcdError::Compacted);
        }

        let order = Order::of(request);
        let filters = Filters::of(request);

        // If a request has a limit, but no sort order and no filters, etcd applies the limit first:
        // it reads only the first `limit + 1` pairs in key order. If the request names a sort
        // target, etcd then sorts just those pairs (`txn/range.go`).
        let is_cut_first = request.sort_order == i32::from(SortOrder::None) && !filters.any();

        let range = KeyRange::from_request(request.key.clone(), request.range_end.clone());
        // A limit of zero or below means that there is no limit.
        let limit = usize::try_from(request.limit).ok().filter(|limit| *limit > 0);
        let shape = Shape::of(request, order);

        let skipped = match (order, limit) {
            (Order::Sorted { target: SortTarget::Key, .. }, Some(limit)) if !filters.any() => {
                // A sort by key is always descending here, because ascending key order is
                // `Order::Natural`. The reply thus has only the last `limit` keys of the range, and
                // the cursor can skip the others. It reads one extra key to tell whether the reply
                // must set `more`.
                self.skip_to_last(&range, read_revision, limit.saturating_add(1))
            }
            _ => None,
        };

        // If the limit applies after the sort, any key of the range may end up in the reply. To
        // avoid collecting the whole range, a `Selection` keeps only the pairs that sort first.
        let selection = match (order, limit) {
            (Order::Sorted { target, descending }, Some(limit)) if !is_cut_first => {
                Some(Box::new(Selection::new(target, descending, limit)))
            }
            _ => None,
        };

        Ok(RangeCursor {
            range,
            read_revision,
            unseen_sub: None,
            header_revision: current,
            limit,
            is_cut_first: is_cut_first || order == Order::Natural,
            order,
            filters,
            shape,
            visited: skipped.map(|(key, _)| key.into()),
            items: Vec::new(),
            selection,
            built_bytes: 0,
            drained: 0,
            count: skipped.map_or(0, |(_, count)| count),
            is_done: false,
        })
    }
}

impl RangeCursor {
    /// The revision that this cursor reads. The caller must register the revision as in use until
    /// the cursor is dropped, so that compactions delay the deletion of its rows.
    #[must_use]
    pub fn read_revision(&self) -> Revision {
        self.read_revision
    }

    /// Makes a range inside a writing transaction ignore the changes of the transaction's later
    /// operations. `next` is the revision that the first of those changes will get. The cursor then
    /// gives the same result even if its remaining steps run after the transaction has ended.
    pub(crate) fn stop_before(&mut self, next: RevKey) {
        // A range at an older revision sees none of the transaction's changes anyway.
        if self.read_revision == next.main {
            self.unseen_sub = Some(next.sub);
        }
    }

    /// The newest revision of which the range sees all changes: `read_revision`, or the revision
    /// before it if the range sees only a part of a transaction. A compaction at this revision
    /// deletes no row that the range needs.
    fn whole_revision(&self) -> Revision {
        self.read_revision - i64::from(self.unseen_sub.is_some())
    }

    /// Tells the cursor that the caller does not need the values, so that no pair is read from the
    /// database just for its value. A returned pair may or may not have its value.
    pub(crate) fn ignoring_values(self) -> Self {
        Self { shape: Shape::Fields, ..self }
    }

    /// Estimates the memory that this range needs so far, in bytes: what the cursor has allocated,
    /// plus the vector of pairs that the reply will need. Values that must still be read from the
    /// database are not included.
    #[must_use]
    pub fn scan_bytes(&self) -> usize {
        let selected = self.selection.as_deref().map_or(0, Selection::len);
        let lists = (self.items.capacity() + 2 * selected) * size_of::<Item>();
        lists + self.pending() * size_of::<Pair>() + self.built_bytes
    }

    /// Whether [`RangeCursor::into_reply`] must read values from the database.
    #[must_use]
    pub fn needs_history(&self) -> bool {
        self.items.iter().any(Item::is_stored)
            || self.selection.as_deref().is_some_and(Selection::needs_history)
    }

    /// Visits at most `keys_max` further keys of the index.
    ///
    /// # Errors
    ///
    /// If a compaction has begun to delete the revision being read.
    pub fn step(&mut self, store: &Store, keys_max: usize) -> Result<CursorStep, EtcdError> {
        self.advance(store, keys_max).map(|(step, _)| step)
    }

    /// Like [`RangeCursor::step`], but also returns the number of visited keys.
    pub(crate) fn advance(
        &mut self,
        store: &Store,
        keys_max: usize,
    ) -> Result<(CursorStep, usize), EtcdError> {
        // A compaction waits for reads of older revisions, but only for a limited time. Once it has
        // begun to delete rows, the index may lack keys of this revision, and the result would be
        // incomplete.
        if self.whole_revision() < store.trimmed_revision {
            return Err(EtcdError::Compacted);
        }

        let mut visited = 0;
        if !self.is_done && !self.counts_in_bulk() {
            visited = self.collect(store, keys_max);
        }

        // The reply's `count` includes the keys beyond the limit. Once the cursor has all the pairs
        // that it needs, the index counts the remaining keys without visiting most of them.
        // If `collect` has used up `keys_max`, the counting is left to the next step, because
        // `count_step` must be allowed to visit at least one key.
        if !self.is_done && self.counts_in_bulk() && visited < keys_max {
            let after = self.visited.as_deref();
            let step = store.count_step(&self.range, after, self.read_revision, keys_max - visited);
            visited += step.visited;
            self.count += step.keys;
            self.is_done = step.last.is_none();
            self.visited = step.last.map(Box::from);
        }

        Ok((if self.is_done { CursorStep::Done } else { CursorStep::More }, visited))
    }

    /// Visits at most `keys_max` keys, and collects the pairs for the reply. Stops early once the
    /// remaining keys only need to be counted, if the index can count them without visiting each.
    /// Returns the number of visited keys.
    fn collect(&mut self, store: &Store, keys_max: usize) -> usize {
        let range = self.range.clone();
        let after = self.visited.take();
        let whole = self.whole_revision();
        let end = RevKey::new(self.read_revision, self.unseen_sub.unwrap_or(i64::MAX));
        let wanted = Wanted::LiveAt(whole);
        let mut entries = store.entries(&range, after.as_deref(), wanted);

        // If the index has no change that is too new for this range, the range can take each key's
        // latest pair without searching the key's history. `current_revision` alone does not show
        // the newest change: a running transaction has already added changes of the next revision
        // to the index. For a range inside that transaction, `header_revision` is that revision.
        let is_newest = whole >= store.current_revision.max(self.header_revision);
        let sees_delete = store.unfinished_delete().is_some_and(|at| at <= self.read_revision);
        let is_plain_list = self.shape == Shape::Full && !self.needs_revisions();

        let mut last = None;
        let mut visited = 0;
        while visited < keys_max
            && let Some(mut entry) = entries.next()
        {
            if sees_delete && store.pending_tombstone(entry).is_some_and(|at| at < end) {
                // A large delete has removed the key, but has not written its tombstone yet. If it
                // is a range delete, the following keys of its range are deleted too, and the
                // cursor jumps past them.
                if let Some(last) = store.end_of_pending(entry.key(), end) {
                    entry = last;
                    entries = store.entries(&range, Some(last.key()), wanted);
                }
            } else if is_newest {
                self.visit_newest(entry, is_plain_list);
            } else if let Some(position) = entry.visible_before(end) {
                self.visit(entry, position);
            }

            visited += 1;
            last = Some(entry);
            if self.counts_in_bulk() {
                break;
            }
        }

        // The store may change before the next step, so the iterator cannot be kept. The cursor
        // remembers the last visited key instead.
        self.is_done = entries.next().is_none();
        if !self.is_done {
            // `last` is `None` only if `keys_max` is zero. The cursor then keeps its position.
            self.visited = last.map(|entry| Box::from(entry.key())).or(after);
        }
        visited
    }

    /// The number of pairs that the steps have collected and that the cursor has not returned yet.
    /// Pairs beyond the limit of the request do not count.
    #[must_use]
    pub fn pending(&self) -> usize {
        let allowed = self.limit.map_or(usize::MAX, |limit| limit.saturating_sub(self.drained));
        self.selection.as_deref().map_or(self.items.len(), Selection::len).min(allowed)
    }

    /// Runs one step of a range that is streamed in chunks of at most `pairs_max` pairs, which the
    /// caller takes with [`RangeCursor::drain`].
    ///
    /// The step visits at most `keys_max` keys. It also must not collect more than one chunk: with
    /// `pairs_max` 100 and 70 pairs already collected, it visits at most 30 keys. This second limit
    /// does not apply once the remaining keys are only counted.
    ///
    /// # Errors
    ///
    /// Like [`RangeCursor::step`].
    pub fn step_chunk(
        &mut self,
        store: &Store,
        pairs_max: usize,
        keys_max: usize,
    ) -> Result<CursorStep, EtcdError> {
        let missing = if self.only_counts() {
            keys_max
        } else {
            pairs_max.saturating_sub(self.pending()).min(keys_max)
        };
        // A whole chunk is waiting, so the caller must drain it before the cursor continues.
        if missing == 0 {
            return Ok(CursorStep::More);
        }
        self.step(store, missing)
    }

    /// Removes the next chunk of collected pairs from the cursor, and returns it in key order. The
    /// chunk ends as soon as its size reaches `bytes_max`, so its last pair may take the size
    /// beyond that limit. Must be used only for ranges without a sort.
    ///
    /// # Errors
    ///
    /// Like [`RangeCursor::into_reply`].
    pub fn drain(
        &mut self,
        bytes_max: usize,
        history: &dyn History,
    ) -> Result<Result<Vec<Pair>, EtcdError>, HistoryError> {
        let mut kvs = Vec::new();
        let mut bytes = 0;
        for item in self.items.iter().take(self.pending()) {
            // A chunk gets at least one pair even if `bytes_max` is zero, so that the range ends.
            if bytes >= bytes_max && !kvs.is_empty() {
                break;
            }

            let pair = match &item.pair {
                PairRef::InMemory(pair) => pair.clone(),
                PairRef::OnDisk { revision, .. } => {
                    match indexed_row(history, *revision, self.whole_revision())? {
                        Some(row) => self.shape.pair_of(&row)?,
                        None => return Ok(Err(EtcdError::Compacted)),
                    }
                }
            };
            bytes += pair.len();
            kvs.push(pair);
        }

        self.items.drain(..kvs.len());
        self.drained += kvs.len();
        Ok(Ok(kvs))
    }

    /// The final reply for a range whose pairs were read with [`RangeCursor::drain`]. It has no
    /// pairs.
    #[must_use]
    pub fn summary(&self) -> RangeReply {
        let collected = self.drained + self.items.len();
        RangeReply {
            kvs: Vec::new(),
            more: self.limit.is_some_and(|limit| collected > limit),
            count: self.total(),
            revision: self.header_revision,
        }
    }

    /// Reads the values that are not in memory and builds the reply.
    ///
    /// # Errors
    ///
    /// Returns a nested `Result`. The inner error is for the client: a compaction after the last
    /// step has deleted a row, or `memory` has no room. The outer error is a fault of this member.
    pub fn into_reply(
        self,
        history: &dyn History,
        memory: &dyn ReplyMemory,
    ) -> Result<Result<RangeReply, EtcdError>, HistoryError> {
        self.assemble(history, memory).map_or_else(Interrupted::into_result, |reply| Ok(Ok(reply)))
    }

    /// Returns the collected pairs without reading any from the database. Only for a range without
    /// a sort or a limit.
    pub(crate) fn into_pairs(self) -> impl Iterator<Item = PairRef> {
        self.items.into_iter().map(|item| item.pair)
    }

    /// Visits a key at the current revision, where only the latest pair matters.
    #[inline]
    fn visit_newest(&mut self, entry: &KeyEntry, is_plain_list: bool) {
        // The iteration skips only whole subtrees, so it also returns deleted keys.
        let Some(latest) = entry.latest() else { return };

        // This is the fast path for a range that returns keys and values without a filter or a sort
        // (`is_plain_list`). If the value is in memory, the stored pair is used without decoding.
        if is_plain_list && let Some(pair) = latest.whole() {
            self.count += 1;
            self.items.push(Item { pair: PairRef::InMemory(pair.clone()), rank: 0 });
        } else {
            self.visit(entry, entry.len() - 1);
        }
    }

    /// Handles a key that exists at the revision being read: counts the key, and collects its pair
    /// if the reply may need it. `position` is the index of the visible put in the key's changes.
    fn visit(&mut self, entry: &KeyEntry, position: usize) {
        // The count of the reply ignores the limit and the filters.
        self.count += 1;
        if self.only_counts() {
            return;
        }

        // Finding the revisions usually decodes the stored pair, so it is done at most once.
        let mut rank = 0;
        if self.needs_revisions() {
            let (revision, origin) = if self.filters.need_origin() || self.order.needs_origin() {
                entry.revision_and_origin(position)
            } else {
                (entry.change(position).revision(), Origin::default())
            };
            if !self.filters.pass(revision.main, origin.create_revision) {
                return;
            }
            rank = self.order.rank(revision, origin);
        }

        let row = || PairRef::OnDisk { revision: entry.change(position).revision(), bytes: None };
        let item = Item { pair: self.shape.locate(entry, position).unwrap_or_else(row), rank };

        if let Some(selection) = &mut self.selection {
            return selection.offer(item);
        }

        // For `keys_only`, `locate` has allocated a copy of the pair without its value, which
        // `scan_bytes` must report. A complete pair is shared with the index and is not counted.
        if self.shape == Shape::Keys {
            self.built_bytes += load::allocated(item.pair.size());
        }
        self.items.push(item);
    }

    /// Whether the range has a filter or a sort.
    fn needs_revisions(&self) -> bool {
        self.order != Order::Natural || self.filters.any()
    }

    /// Whether the remaining keys can be counted by the index, without visiting each key. The index
    /// can count the keys only as of a complete revision. So a range that sees only the first
    /// changes of a transaction must visit every key.
    fn counts_in_bulk(&self) -> bool {
        self.only_counts() && self.unseen_sub.is_none()
    }

    /// Whether further pairs are only counted, not collected. One pair beyond the limit is still
    /// collected, to know whether the reply must set `more`.
    fn only_counts(&self) -> bool {
        let collected = self.drained + self.items.len();
        let is_full = self.is_cut_first && self.limit.is_some_and(|limit| collected > limit);
        self.shape == Shape::CountOnly || is_full
    }

    fn total(&self) -> i64 {
        i64::try_from(self.count).unwrap_or(i64::MAX)
    }

    fn assemble(
        mut self,
        history: &dyn History,
        memory: &dyn ReplyMemory,
    ) -> Result<RangeReply, Interrupted> {
        let whole_revision = self.whole_revision();
        let loader = Loader { history, memory, shape: self.shape, whole_revision };
        let count = self.total();

        // Only a sort by value needs values before the limit is applied.
        let mut items = std::mem::take(&mut self.items);
        if let Some(selection) = self.selection {
            items = selection.finish(&loader)?;
        } else if let Order::Sorted { target, descending } = self.order {
            if target == SortTarget::Value {
                loader.load(&mut items)?;
            }
            sort(&mut items, target, descending);
        }

        // The items are cut to the limit before the missing values are read from the database, so
        // that no value is read just to be dropped.
        let more = self.limit.is_some_and(|limit| items.len() > limit);
        items.truncate(self.limit.unwrap_or(usize::MAX));
        loader.load(&mut items)?;

        let mut kvs = Vec::with_capacity(items.len());
        for item in items {
            let PairRef::InMemory(pair) = item.pair else { unreachable!("all pairs are loaded") };
            kvs.push(if self.shape == Shape::KeysByValue { without_value(&pair)? } else { pair });
        }
        Ok(RangeReply { kvs, more, count, revision: self.header_revision })
    }
}

impl Shape {
    fn of(request: &RangeRequest, order: Order) -> Self {
        let by_value = matches!(order, Order::Sorted { target: SortTarget::Value, .. });
        match (request.count_only, request.keys_only) {
            (true, _) => Self::CountOnly,
            (false, true) if by_value => Self::KeysByValue,
            (false, true) => Self::Keys,
            (false, false) => Self::Full,
        }
    }

    /// Returns the pair of the put at `position` in the form that this shape needs, or a reference
    /// to its row with a known size. `None` means that the index knows neither the pair nor its
    /// size, so the caller must read the row from the database.
    fn locate(self, entry: &KeyEntry, position: usize) -> Option<PairRef> {
        let latest = entry.latest_at(position);
        let fields = || entry.fields_at(position).map(|view| view.encode_pair());
        match self {
            Self::Full | Self::CountOnly | Self::KeysByValue => latest.map(Latest::to_ref),
            Self::Keys => fields().map(PairRef::InMemory),
            Self::Fields => {
                latest.and_then(Latest::whole).cloned().or_else(fields).map(PairRef::InMemory)
            }
        }
    }

    /// Copies a row of the database, without its value if the range does not need it.
    fn pair_of(self, row: &[u8]) -> Result<Pair, HistoryError> {
        match self {
            Self::Keys | Self::Fields => without_value(row),
            Self::Full | Self::CountOnly | Self::KeysByValue => Ok(Pair::from(row)),
        }
    }
}

impl Order {
    /// Returns the sort order of a request. With an unknown `sort_order`, the pairs stay in key
    /// order, as in etcd 3.5.
    ///
    /// An unknown `sort_target` is treated as "by key". This member refuses such a target before it
    /// proposes a request, so the case arises only in a log entry that another member proposed.
    fn of(request: &RangeRequest) -> Self {
        let Ok(order) = SortOrder::try_from(request.sort_order) else { return Self::Natural };
        let target = SortTarget::try_from(request.sort_target).unwrap_or(SortTarget::Key);
        match (order, target) {
            (SortOrder::None | SortOrder::Ascend, SortTarget::Key) => Self::Natural,
            (SortOrder::None | SortOrder::Ascend, target) => {
                Self::Sorted { target, descending: false }
            }
            (SortOrder::Descend, target) => Self::Sorted { target, descending: true },
        }
    }

    fn needs_origin(self) -> bool {
        matches!(self, Self::Sorted { target: SortTarget::Version | SortTarget::Create, .. })
    }

    /// The revision or version to sort by, or zero if the sort target is not a number.
    fn rank(self, revision: RevKey, origin: Origin) -> i64 {
        match self {
            Self::Sorted { target: SortTarget::Version, .. } => origin.version,
            Self::Sorted { target: SortTarget::Create, .. } => origin.create_revision.0,
            Self::Sorted { target: SortTarget::Mod, .. } => revision.main.0,
            Self::Natural | Self::Sorted { target: SortTarget::Key | SortTarget::Value, .. } => 0,
        }
    }
}

impl Filters {
    fn of(request: &RangeRequest) -> Self {
        Self {
            min_mod: Revision(request.min_mod_revision),
            max_mod: Revision(request.max_mod_revision),
            min_create: Revision(request.min_create_revision),
            max_create: Revision(request.max_create_revision),
        }
    }

    fn any(&self) -> bool {
        self.min_mod != Revision::ZERO
            || self.max_mod != Revision::ZERO
            || self.min_create != Revision::ZERO
            || self.max_create != Revision::ZERO
    }

    fn need_origin(&self) -> bool {
        self.min_create != Revision::ZERO || self.max_create != Revision::ZERO
    }

    /// Whether a pair with these revisions passes the revision filters of the request. A filter of
    /// zero excludes nothing; the limits of all other filters are inclusive.
    fn pass(&self, mod_revision: Revision, create_revision: Revision) -> bool {
        (self.min_mod == Revision::ZERO || mod_revision >= self.min_mod)
            && (self.max_mod == Revision::ZERO || mod_revision <= self.max_mod)
            && (self.min_create == Revision::ZERO || create_revision >= self.min_create)
            && (self.max_create == Revision::ZERO || create_revision <= self.max_create)
    }
}

/// Sorts `items`, which must be in key order. Items with the same value of the sort target stay in
/// key order. Go's etcd does not guarantee any order for such ties.
fn sort(items: &mut [Item], target: SortTarget, descending: bool) {
    let compare = |a: &Item, b: &Item| match target {
        SortTarget::Key => Ordering::Equal,
        SortTarget::Version | SortTarget::Create | SortTarget::Mod => a.rank.cmp(&b.rank),
        SortTarget::Value => a.value().cmp(b.value()),
    };
    match (target, descending) {
        (SortTarget::Key, true) => items.reverse(),
        (SortTarget::Key, false) => {}
        (_, true) => items.sort_by(|a, b| compare(b, a)),
        (_, false) => items.sort_by(compare),
    }
}

impl Item {
    /// Whether the pair has yet to be read from the database.
    fn is_stored(&self) -> bool {
        self.pair.in_memory().is_none()
    }

    /// The value to sort by. A sort by value loads each pair before comparing it, so the pair is
    /// always in memory. A malformed row from the database sorts like an empty value.
    fn value(&self) -> &[u8] {
        let Some(pair) = self.pair.in_memory() else { return &[] };
        KvView::parse(pair).map_or(&[], |view| view.value)
    }
}

fn without_value(pair: &[u8]) -> Result<Pair, HistoryError> {
    let view = KvView::parse(pair).map_err(|error| HistoryError(error.to_string()))?;
    Ok(KvView { value: &[], ..view }.encode_pair())
}
