//! The raft log as raft-rs reads it. Only its end is held in memory.
//!
//! ```text
//!  compacted | evicted: only in the files | in memory: applied tail, entries not applied yet
//!           base                     last_evicted
//! ```
//!
//! Owns:       the entries in memory; the terms of evicted ones; the requests for snapshots.
//! Uses:       `raft::Storage`.
//! Never:      I/O. Entries held here might not be durable yet (see `driver::ready`).
//! Invariants: entries follow `base` without gaps; terms never decrease.
//! Source:     internals/raft-library.md 3 and 4 (traps 4 and 7).

mod evicted;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, VecDeque};

use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::{GetEntriesContext, RaftState, Storage, StorageError};
use types::{LogIndex, NodeId, Term};

use evicted::Evicted;

/// Memory used by an entry in addition to its data.
const ENTRY_OVERHEAD_BYTES: u64 = 96;
/// When the in-memory log releases unused memory, it keeps room for at least this many entries.
const CAPACITY_KEPT: usize = 4096;

/// The position of a log's last entry. Positions are ordered in the way that raft compares the logs
/// of candidates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LogEnd {
    pub(crate) term: Term,
    pub(crate) index: LogIndex,
}

impl LogEnd {
    /// Wraps a raw term and index, as found in a message, an entry or a snapshot.
    pub(crate) fn new(term: u64, index: u64) -> Self {
        Self { term: Term(term), index: LogIndex(index) }
    }
}

/// The log since the last compaction, as raft-rs reads it. Only the newest entries are in memory.
/// Older entries are *evicted*: their data is only in the WAL, and only their terms and approximate
/// sizes are kept here.
pub(crate) struct MemoryLog {
    initial: RaftState,
    /// The last compacted entry.
    base: LogEnd,
    evicted: Evicted,
    /// The index just before the first entry in `entries`; at least `base.index`.
    last_evicted: LogIndex,
    /// Evicted entries that were read back from the WAL for a follower. They are held only while
    /// raft builds the appends for that follower.
    lent: Vec<Entry>,
    /// Whether raft has asked for evicted entries that were not in `lent`.
    has_missed: Cell<bool>,
    entries: VecDeque<Entry>,
    /// The byte offset at which each of `entries` begins, as if all entries since the start of the
    /// process were stored back to back. The difference of two offsets is a size.
    offsets: VecDeque<u64>,
    /// The offset at which the last entry ends.
    end_offset: u64,
    /// Followers for which raft requested a snapshot. A `RefCell`, because `Storage` has only
    /// `&self`.
    wanted: RefCell<BTreeSet<NodeId>>,
    offer: Option<(NodeId, Snapshot)>,
}

impl MemoryLog {
    /// Creates a log whose entries follow the position `base`.
    pub(crate) fn new(
        hard_state: HardState,
        conf_state: ConfState,
        base: LogEnd,
        entries: VecDeque<Entry>,
    ) -> Self {
        let mut end_offset = 0;
        let offsets = entries.iter().map(|entry| advance(&mut end_offset, entry)).collect();
        Self {
            initial: RaftState { hard_state, conf_state },
            base,
            evicted: Evicted::default(),
            last_evicted: base.index,
            lent: Vec::new(),
            has_missed: Cell::new(false),
            entries,
            offsets,
            end_offset,
            wanted: RefCell::default(),
            offer: None,
        }
    }

    /// Returns the size in bytes, including the evicted entries.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes_after(self.base.index)
    }

    /// Returns the size in bytes of the entries after `index`. The result may be slightly too high
    /// if some of them are evicted, because the sizes of evicted entries are only approximate.
    pub(crate) fn bytes_after(&self, index: LogIndex) -> u64 {
        self.end_offset - self.offset_after(index.max(self.base.index))
    }

    fn offset_after(&self, index: LogIndex) -> u64 {
        if index < self.last_evicted {
            return self.evicted.offset(index.next());
        }
        // No entry follows `index` if it is at or beyond the end of this log.
        self.offsets.get(self.position(index.next())).copied().unwrap_or(self.end_offset)
    }

    /// Returns the index before the first entry in memory.
    pub(crate) fn last_evicted(&self) -> LogIndex {
        self.last_evicted
    }

    /// Returns the first index.
    pub(crate) fn first(&self) -> LogIndex {
        self.base.index.next()
    }

    /// Returns the last index.
    pub(crate) fn last(&self) -> LogIndex {
        LogIndex(self.last_evicted.0 + self.entries.len() as u64)
    }

    /// Appends entries. They replace all existing entries at or above the index of the first new
    /// entry.
    pub(crate) fn append(&mut self, entries: &[Entry]) {
        let Some(first) = entries.first().map(|entry| LogIndex(entry.index)) else { return };
        assert!(
            first > self.last_evicted && first <= self.last().next(),
            "append at {first} to a log of {}..={}",
            self.first(),
            self.last()
        );

        // A new leader overwrites entries that conflict with its own log.
        while self.last() >= first {
            self.pop_back();
        }
        self.offsets.extend(entries.iter().map(|entry| advance(&mut self.end_offset, entry)));
        self.entries.extend(entries.iter().cloned());
    }

    fn pop_back(&mut self) {
        self.entries.pop_back();
        // `offsets` is never empty here, because `append` overwrites only entries in memory.
        self.end_offset = self.offsets.pop_back().unwrap_or(self.end_offset);
    }

    /// Drops all entries up to and including `index`.
    pub(crate) fn compact(&mut self, index: LogIndex) {
        let index = index.min(self.last());
        if index <= self.base.index {
            return;
        }

        // Evict first, so that the term of the last compacted entry is always found in `evicted`.
        // The sizes of compacted entries are not needed, so `u64::MAX` tells `evict` to record as
        // few byte offsets as possible.
        self.evict(index, u64::MAX);
        self.base = LogEnd { term: self.evicted.term(index), index };

        if index == self.last_evicted {
            self.evicted = Evicted::default();
        } else {
            self.evicted.begin_at(index.next());
        }
    }

    /// Drops the entries up to and including `index` from memory. Their sizes stay known to within
    /// `spacing_bytes`.
    pub(crate) fn evict(&mut self, index: LogIndex, spacing_bytes: u64) {
        while self.last_evicted < index
            && let Some((entry, offset)) = self.entries.pop_front().zip(self.offsets.pop_front())
        {
            self.last_evicted = LogIndex(entry.index);
            self.evicted.push(self.last_evicted, Term(entry.term), offset, spacing_bytes);
        }

        // A burst of writes may have grown the queues, so release their unused capacity. Some spare
        // capacity is kept, to avoid reallocating after every eviction.
        let wanted = CAPACITY_KEPT.max(2 * self.entries.len());
        if self.entries.capacity() > 2 * wanted {
            self.entries.shrink_to(wanted);
            self.offsets.shrink_to(wanted);
        }
    }

    /// Returns the index up to which the log must be compacted so that at most `bytes` bytes
    /// remain.
    pub(crate) fn index_leaving(&self, bytes: u64) -> LogIndex {
        match self.evicted.index_from(self.end_offset.saturating_sub(bytes)) {
            Some(first_kept) => previous(first_kept),
            // No evicted entry is known to begin within the last `bytes` bytes, so the compaction
            // keeps only entries that are in memory. The offsets of evicted entries are only
            // sampled, so this may also drop a few evicted entries that would have fitted.
            None => self.index_leaving_before(self.last(), bytes),
        }
    }

    /// Returns the index up to which entries must be evicted so that, of the entries up to and
    /// including `last`, at most `bytes` bytes stay in memory. Entries after `last` do not count.
    pub(crate) fn index_leaving_before(&self, last: LogIndex, bytes: u64) -> LogIndex {
        let from = self.offset_after(last.max(self.last_evicted)).saturating_sub(bytes);
        // The driver evicts whenever the applied index advances, so only a few entries at the front
        // exceed the limit, and a linear scan is faster than a binary search.
        let excess = self.offsets.iter().take_while(|offset| **offset < from).count();
        LogIndex(self.last_evicted.0 + excess as u64)
    }

    /// Returns the last index of a chunk of evicted entries that starts at `first` and holds
    /// roughly `bytes` bytes.
    pub(crate) fn end_of_chunk(&self, first: LogIndex, bytes: u64) -> LogIndex {
        let next = self.evicted.index_from(self.evicted.offset(first) + bytes.max(1));
        // If no later offset is recorded, the chunk extends to the last evicted entry.
        next.map_or(self.last_evicted, previous)
    }

    /// Makes evicted entries that were read back from the WAL available to raft, until the next
    /// call replaces them.
    pub(crate) fn lend(&mut self, entries: Vec<Entry>) {
        self.lent = entries;
    }

    /// Returns whether, since the last call, raft has asked for evicted entries and did not get
    /// them.
    pub(crate) fn take_missed(&self) -> bool {
        self.has_missed.take()
    }

    /// Drops all entries, so that the log begins after a snapshot.
    pub(crate) fn restart_after(&mut self, base: LogEnd) {
        self.entries.clear();
        self.offsets.clear();
        self.evicted = Evicted::default();
        self.last_evicted = base.index;
        self.base = base;
    }

    /// Returns the follower with the lowest ID that needs a snapshot.
    pub(crate) fn wanted(&self) -> Option<NodeId> {
        self.wanted.borrow().first().copied()
    }

    /// Forgets the requests for snapshots; raft repeats those that are still valid.
    pub(crate) fn forget_wanted(&mut self) {
        self.wanted.borrow_mut().clear();
    }

    /// Provides raft with the snapshot for the follower `to`, until [`Self::withdraw_offer`].
    pub(crate) fn offer(&mut self, to: NodeId, snapshot: Snapshot) {
        self.offer = Some((to, snapshot));
    }

    /// Removes the snapshot provided with [`Self::offer`]. Each snapshot is created when it is
    /// sent, and never stored.
    pub(crate) fn withdraw_offer(&mut self) {
        self.offer = None;
    }

    pub(crate) fn check_invariants(&self) {
        assert!(self.base.index <= self.last_evicted);
        assert_eq!(self.entries.len(), self.offsets.len());
        let indexes = self.entries.iter().map(|entry| entry.index);
        assert!(indexes.eq(self.last_evicted.0 + 1..=self.last().0), "the log has a gap");
        let terms = self.entries.iter().map(|entry| entry.term);
        assert!([self.base.term.0].into_iter().chain(terms).is_sorted(), "terms decrease");
    }

    fn position(&self, index: LogIndex) -> usize {
        usize::try_from(index.0 - self.last_evicted.0 - 1).unwrap_or(usize::MAX)
    }
}

fn previous(index: LogIndex) -> LogIndex {
    LogIndex(index.0 - 1)
}

/// Moves `offset` past an entry, and returns where the entry begins.
fn advance(offset: &mut u64, entry: &Entry) -> u64 {
    std::mem::replace(offset, *offset + entry.data.len() as u64 + ENTRY_OVERHEAD_BYTES)
}

/// Copies entries up to a total of `max_bytes` of data, but always at least one.
fn up_to_bytes<'a>(entries: impl Iterator<Item = &'a Entry>, max_bytes: u64) -> Vec<Entry> {
    let mut bytes = 0;
    let mut found = Vec::new();
    for entry in entries {
        bytes += entry.data.len() as u64;
        if !found.is_empty() && bytes > max_bytes {
            break;
        }
        found.push(entry.clone());
    }
    found
}

impl Storage for MemoryLog {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(self.initial.clone())
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        let low = LogIndex(low);
        let high = LogIndex(high);
        if low <= self.base.index {
            return Err(StorageError::Compacted.into());
        }
        if high > self.last().next() {
            return Err(StorageError::Unavailable.into());
        }

        let max_bytes = max_size.into().unwrap_or(u64::MAX);
        if low > self.last_evicted {
            let range = self.position(low)..self.position(high);
            return Ok(up_to_bytes(self.entries.range(range), max_bytes));
        }

        // The entries are no longer in memory. They are available only if the driver has read them
        // back from the WAL and passed them to `lend`.
        assert!(context.can_async(), "entry {low} is applied, so only a follower can need it");
        if let Ok(start) = self.lent.binary_search_by_key(&low.0, |entry| entry.index) {
            let lent = self.lent[start..].iter().take_while(|entry| entry.index < high.0);
            return Ok(up_to_bytes(lent, max_bytes));
        }

        // The log does no I/O. The driver finds this flag through `take_missed`, and asks its
        // caller to read the entries from the WAL.
        self.has_missed.set(true);
        Err(StorageError::LogTemporarilyUnavailable.into())
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        let index = LogIndex(index);
        // Raft needs the term of the last compacted entry for an append that follows it.
        if index == self.base.index {
            return Ok(self.base.term.0);
        }
        if index < self.base.index {
            return Err(StorageError::Compacted.into());
        }
        if index <= self.last_evicted {
            return Ok(self.evicted.term(index).0);
        }
        match self.entries.get(self.position(index)) {
            Some(entry) => Ok(entry.term),
            None => Err(StorageError::Unavailable.into()),
        }
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.first().0)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last().0)
    }

    fn snapshot(&self, request_index: u64, to: u64) -> raft::Result<Snapshot> {
        if let Some((receiver, snapshot)) = &self.offer
            && *receiver == NodeId(to)
            && snapshot.get_metadata().index >= request_index
        {
            return Ok(snapshot.clone());
        }

        // Snapshots are created on demand. The driver requests one, and then makes raft ask again.
        self.wanted.borrow_mut().insert(NodeId(to));
        Err(StorageError::SnapshotTemporarilyUnavailable.into())
    }
}
