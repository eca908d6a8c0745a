//! Gives the archive's writer access to this member's applied entries, and records by when they
//! were applied.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::time::Instant;

use archive::{ArchivedEntry, Seen, SegmentId};
use proto::raftpb::{Entry, EntryType};
use types::{LogIndex, Term};
use wal::{Lookup, WalError};

use super::clocks::Clocks;
use crate::options::archive::ArchivePace;
use crate::steps::handles::ArchiveHandles;

/// A new history begins with the newest request in the log. This is how many entries are searched
/// for that request, going back from the last applied entry.
const LOOKBACK_ENTRIES: usize = 8;
/// Maximum number of timestamps kept for entries not yet archived: one per second for a day. Beyond
/// this limit, further entries get the time at which they are archived.
const SEEN_MAX: usize = 86_400;

/// The point up to which the writer is to archive the log next: the last entry that was applied at
/// a given moment.
pub(super) struct Goal {
    pub(super) index: LogIndex,
    term: Term,
    pub(super) revision: u64,
    /// Set if a linearizable read (or being the only member) has confirmed that the entries up to
    /// `index` include every write acknowledged before this time. `None` if there was no such
    /// confirmation, for example without a quorum.
    pub(super) confirmed: Option<Timestamp>,
}

/// One moment, as shown by the wall clock and by the monotonic clock.
#[derive(Clone, Copy)]
pub(super) struct Timestamp {
    pub(super) unix_ms: u64,
    pub(super) instant: Instant,
}

/// Whether an archived segment of entries comes from the same log as this member has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Owner {
    Ours,
    Foreign,
    /// The comparison proves nothing: this member cannot read the segment's last entry from its
    /// log, or that entry is empty and so could be equal in unrelated logs.
    Unknown,
}

pub(super) struct Log {
    shared: ArchiveHandles,
    pace: ArchivePace,
    lookup: Lookup,
    pub(super) clocks: Clocks,
    /// Samples of the progress: when an index was first seen applied, and the revision at that
    /// index.
    seen: VecDeque<(Seen, u64)>,
    seen_at: Instant,
}

impl Log {
    pub(super) fn new(shared: &ArchiveHandles, pace: ArchivePace) -> Self {
        Self {
            shared: shared.clone(),
            pace,
            lookup: Lookup::default(),
            clocks: Clocks::default(),
            seen: VecDeque::new(),
            seen_at: shared.clock.now(),
        }
    }

    /// Records that the newest entries have been applied by now, unless such a record was made
    /// within the last second or so. This keeps the entries' times accurate while the store is
    /// unavailable and they cannot be archived.
    pub(super) fn note_applied(&mut self) {
        if self.seen_at + self.pace.backoff <= self.shared.clock.now() {
            // Making a goal records the time in `seen`. The goal itself is not needed.
            self.goal(None);
        }
    }

    /// Returns a goal that covers everything applied so far.
    pub(super) fn goal(&mut self, confirmed: Option<Timestamp>) -> Goal {
        let machine = &self.shared.state.read().machine;
        let index = machine.consistent_index();
        let revision = machine.store().current_revision().0.cast_unsigned();

        let is_new = self.seen.back().is_none_or(|(seen, _)| seen.index < index.0);
        if is_new && self.seen.len() < SEEN_MAX {
            self.seen.push_back((self.seen_now(index), revision));
            self.seen_at = self.shared.clock.now();
        }

        Goal { index, term: machine.applied_term(), revision, confirmed }
    }

    /// Returns the records of when the entries in `indexes` were applied, and the revision of the
    /// last record within that range. Discards the records of earlier entries.
    pub(super) fn times(&mut self, indexes: RangeInclusive<LogIndex>) -> (Vec<Seen>, Option<u64>) {
        let (first, last) = indexes.into_inner();
        self.seen.drain(..self.seen.partition_point(|(seen, _)| seen.index < first.0));
        let within = self.seen.partition_point(|(seen, _)| seen.index <= last.0);

        // Each record says that all entries up to its index were applied by its time. The last
        // entries of the range may be covered only by the first record after the range, so that
        // record is included too.
        let mut times: Vec<Seen> =
            self.seen.iter().take(within + 1).map(|(seen, _)| seen.clone()).collect();
        if times.last().is_none_or(|seen| seen.index < last.0) {
            times.push(self.seen_now(last));
        }

        // A member that has just become the writer makes its first records before it has compared
        // its clock with the peers' clocks. Those records keep their time, and get the clock errors
        // that have been measured in the meantime.
        for seen in times.iter_mut().filter(|seen| seen.behind_ms.is_none()) {
            *seen = Seen { unix_ms: seen.unix_ms, ..self.seen_now(LogIndex(seen.index)) };
        }

        (times, self.seen.range(..within).next_back().map(|(_, revision)| *revision))
    }

    /// Returns the entries from `first` up to the goal, or fewer if they reach the size limit for
    /// one object in the store.
    pub(super) fn take(&mut self, first: LogIndex, goal: &Goal) -> Result<Vec<Entry>, WalError> {
        assert!(first <= goal.index, "entry {first} is after the goal {}", goal.index);

        // Recent entries wait in memory. Older entries are read from the log's files.
        let queued = self.shared.archiving.queue.take(first, goal.index);
        // The queue's error is the last index that must be read from the files.
        queued.or_else(|last| self.read(first..=last, goal))
    }

    /// Finds out whether a segment comes from this member's log, by comparing the segment's last
    /// entry with the log. The caller must have listed the segment before the linearizable read
    /// that confirmed `goal`. Only then is a segment that ends after `goal` sure to come from
    /// another log.
    pub(super) fn owner_of(&mut self, segment: &SegmentId, goal: &Goal) -> Owner {
        assert!(goal.confirmed.is_some(), "without a quorum, this log may be behind");

        let index = segment.end.index;
        // This member has applied everything that its cluster had committed when the segment was
        // listed. So a segment with later entries comes from another log.
        if index > goal.index {
            return Owner::Foreign;
        }

        match self.entry(index, goal).map(ArchivedEntry::of) {
            Some(own) if own.link(index) != segment.link => Owner::Foreign,
            // Only an entry with data has a request ID, which makes it unique.
            Some(own) if !own.data.is_empty() => Owner::Ours,
            // The entries are equal but empty, or this member's entry could not be read.
            _ => Owner::Unknown,
        }
    }

    /// Returns the index of the newest request among the last few entries up to `goal`. Membership
    /// changes do not count, because those that bootstrap a cluster are the same each time and so
    /// cannot identify a log.
    pub(super) fn newest_request(&mut self, goal: &Goal) -> Option<LogIndex> {
        let indexes = (1..=goal.index.0).map(LogIndex).rev().take(LOOKBACK_ENTRIES);
        let mut entries = indexes.map_while(|index| self.entry(index, goal));
        entries
            .find(|it| it.entry_type == EntryType::Normal && !it.data.is_empty())
            .map(|it| LogIndex(it.index))
    }

    /// Returns the hash ([`ArchivedEntry::link`]) of an applied entry, if the entry can still be
    /// read from the log.
    pub(super) fn link(&mut self, index: LogIndex) -> Option<u64> {
        let goal = self.goal(None);
        self.entry(index, &goal).map(|entry| ArchivedEntry::of(entry).link(index))
    }

    fn seen_now(&self, index: LogIndex) -> Seen {
        self.clocks.seen(
            self.shared.local,
            index,
            self.shared.clock.unix_ms(),
            self.shared.clock.now(),
        )
    }

    /// Returns `None` if the log no longer has the entry, but also if a file of the log is corrupt
    /// or the file system fails. The error is not logged.
    fn entry(&mut self, index: LogIndex, goal: &Goal) -> Option<Entry> {
        self.read(index..=index, goal).ok()?.pop()
    }

    fn read(
        &mut self,
        indexes: RangeInclusive<LogIndex>,
        goal: &Goal,
    ) -> Result<Vec<Entry>, WalError> {
        let options = &self.shared.options;
        // One call scans only a limited part of the log, and returns `None` if it has to scan
        // further. The next call continues from there.
        loop {
            let wanted = (indexes.clone(), self.pace.object_bytes);
            let read =
                self.lookup.read(options.disk.as_ref(), &options.paths.wal, wanted, goal.term)?;
            if let Some(entries) = read {
                return Ok(entries);
            }
        }
    }
}
