//! The part of the raft log that is held in memory, as raft-rs reads it.
//!
//! Owns:       entries since the last compaction; the requests for snapshots.
//! Uses:       `raft::Storage`.
//! Never:      I/O. Entries held here may not be durable yet (see `driver::ready`).
//! Invariants: entries follow `base` without gaps; terms never decrease.
//! Source:     raft-library.md 3 and 4 (traps 4 and 7).

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};

use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::{GetEntriesContext, RaftState, Storage, StorageError};

/// Memory used by an entry in addition to its data.
const ENTRY_OVERHEAD_BYTES: u64 = 96;

/// The in-memory log.
pub(crate) struct MemoryLog {
    initial: RaftState,
    base_index: u64,
    base_term: u64,
    entries: VecDeque<Entry>,
    /// Where each entry begins, and where the last one ends, in bytes since the start of the
    /// member.
    offsets: VecDeque<u64>,
    end_offset: u64,
    /// Followers for which raft requested a snapshot. A `RefCell`, because `Storage` has only
    /// `&self`.
    wanted: RefCell<BTreeSet<u64>>,
    offer: Option<(u64, Snapshot)>,
}

impl MemoryLog {
    /// Creates a log whose entries follow the position `base` (index and term).
    pub(crate) fn new(
        hard_state: HardState,
        conf_state: ConfState,
        base: (u64, u64),
        entries: VecDeque<Entry>,
    ) -> Self {
        let mut end_offset = 0;
        let offsets = entries.iter().map(|entry| advance(&mut end_offset, entry)).collect();
        Self {
            initial: RaftState { hard_state, conf_state },
            base_index: base.0,
            base_term: base.1,
            entries,
            offsets,
            end_offset,
            wanted: RefCell::default(),
            offer: None,
        }
    }

    /// Returns the size in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes_after(0)
    }

    /// Returns the size in bytes of the entries after `index`.
    pub(crate) fn bytes_after(&self, index: u64) -> u64 {
        let position = self.position(index.max(self.base_index) + 1);
        self.offsets.get(position).map_or(0, |offset| self.end_offset - offset)
    }

    /// Returns the first index.
    pub(crate) fn first(&self) -> u64 {
        self.base_index + 1
    }

    /// Returns the last index.
    pub(crate) fn last(&self) -> u64 {
        self.base_index + self.entries.len() as u64
    }

    /// Appends entries. They replace all existing entries at or above the index of the first new
    /// entry.
    pub(crate) fn append(&mut self, entries: &[Entry]) {
        let Some(first) = entries.first() else { return };
        assert!(
            first.index > self.base_index && first.index <= self.last() + 1,
            "append at {} to a log of {}..={}",
            first.index,
            self.first(),
            self.last()
        );
        while self.last() >= first.index {
            self.pop_back();
        }
        self.offsets.extend(entries.iter().map(|entry| advance(&mut self.end_offset, entry)));
        self.entries.extend(entries.iter().cloned());
    }

    fn pop_back(&mut self) {
        self.entries.pop_back();
        self.end_offset = self.offsets.pop_back().unwrap_or(self.end_offset);
    }

    /// Drops all entries up to and including `index`.
    pub(crate) fn compact(&mut self, index: u64) {
        while self.base_index < index {
            let Some(entry) = self.entries.pop_front() else { return };
            self.offsets.pop_front();
            self.base_index = entry.index;
            self.base_term = entry.term;
        }
    }

    /// Returns the index up to which the log must be compacted so that at most `bytes` bytes
    /// remain.
    pub(crate) fn index_leaving(&self, bytes: u64) -> u64 {
        let excess = self.offsets.partition_point(|offset| self.end_offset - offset > bytes);
        self.base_index + excess as u64
    }

    /// Drops all entries, so that the log begins after a snapshot.
    pub(crate) fn restart_behind(&mut self, index: u64, term: u64) {
        self.entries.clear();
        self.offsets.clear();
        self.base_index = index;
        self.base_term = term;
    }

    /// Returns the follower with the lowest ID that needs a snapshot.
    pub(crate) fn wanted(&self) -> Option<u64> {
        self.wanted.borrow().first().copied()
    }

    /// Forgets the requests for snapshots; raft repeats those that are still valid.
    pub(crate) fn forget_wanted(&mut self) {
        self.wanted.borrow_mut().clear();
    }

    /// Provides raft with the snapshot for the follower `to`, until [`Self::withdraw_offer`].
    pub(crate) fn offer(&mut self, to: u64, snapshot: Snapshot) {
        self.offer = Some((to, snapshot));
    }

    /// Removes the snapshot provided with [`Self::offer`]. Each snapshot is created when it is
    /// sent, and never stored.
    pub(crate) fn withdraw_offer(&mut self) {
        self.offer = None;
    }

    fn position(&self, index: u64) -> usize {
        usize::try_from(index - self.base_index - 1).unwrap_or(usize::MAX)
    }
}

/// Moves `offset` behind an entry, and returns where the entry begins.
fn advance(offset: &mut u64, entry: &Entry) -> u64 {
    std::mem::replace(offset, *offset + entry.data.len() as u64 + ENTRY_OVERHEAD_BYTES)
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
        _context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        if low <= self.base_index {
            return Err(StorageError::Compacted.into());
        }
        if high > self.last() + 1 {
            return Err(StorageError::Unavailable.into());
        }
        let max_bytes = max_size.into().unwrap_or(u64::MAX);
        let mut bytes = 0;
        let mut found = Vec::new();
        for entry in self.entries.range(self.position(low)..self.position(high)) {
            bytes += entry.data.len() as u64;
            if !found.is_empty() && bytes > max_bytes {
                break;
            }
            found.push(entry.clone());
        }
        Ok(found)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        if index == self.base_index {
            return Ok(self.base_term);
        }
        if index < self.base_index {
            return Err(StorageError::Compacted.into());
        }
        match self.entries.get(self.position(index)) {
            Some(entry) => Ok(entry.term),
            None => Err(StorageError::Unavailable.into()),
        }
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.first())
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last())
    }

    fn snapshot(&self, request_index: u64, to: u64) -> raft::Result<Snapshot> {
        if let Some((receiver, snapshot)) = &self.offer
            && *receiver == to
            && snapshot.get_metadata().index >= request_index
        {
            return Ok(snapshot.clone());
        }
        self.wanted.borrow_mut().insert(to);
        Err(StorageError::SnapshotTemporarilyUnavailable.into())
    }
}
