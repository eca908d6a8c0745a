//! This member's log as the writer sees it: the applied entries, and when it first saw them.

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

/// How far a new history looks back for a request to begin with, in entries.
const LOOKBACK_ENTRIES: usize = 8;
/// Maximum number of timestamps kept for entries not yet archived: one per second for a day. Later
/// entries get the time at which they are archived.
const SEEN_MAX: usize = 86_400;

/// What a round must bring into the archive: everything that was applied at one moment.
pub(super) struct Goal {
    pub(super) index: LogIndex,
    term: Term,
    pub(super) revision: u64,
    /// Everything that was acknowledged before this time is included; `None` without a quorum.
    pub(super) confirmed: Option<Timestamp>,
}

/// One moment on both clocks.
#[derive(Clone, Copy)]
pub(super) struct Timestamp {
    pub(super) unix_ms: u64,
    pub(super) instant: Instant,
}

/// Whose log a segment belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Owner {
    Ours,
    Foreign,
    /// This member no longer has the segment's last entry.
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

    /// Notes the time of the newest entries, about once a second while the store is unavailable.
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

    /// Returns when these entries were seen, and the last revision that is known among them.
    /// Forgets the times of earlier entries.
    pub(super) fn times(&mut self, indexes: RangeInclusive<LogIndex>) -> (Vec<Seen>, Option<u64>) {
        let (first, last) = indexes.into_inner();
        self.seen.drain(..self.seen.partition_point(|(seen, _)| seen.index < first.0));
        let within = self.seen.partition_point(|(seen, _)| seen.index <= last.0);

        // A sample says that all entries up to its index were applied by its time. So the last
        // entries of the range are covered by the first sample after it, which is included.
        let mut times: Vec<Seen> =
            self.seen.iter().take(within + 1).map(|(seen, _)| seen.clone()).collect();
        if times.last().is_none_or(|seen| seen.index < last.0) {
            times.push(self.seen_now(last));
        }

        // A new writer takes its first samples before it has compared its clock with the peers'
        // clocks. Such samples keep their time, and get the skews that are known now.
        for seen in times.iter_mut().filter(|seen| seen.behind_ms.is_none()) {
            *seen = Seen { unix_ms: seen.unix_ms, ..self.seen_now(LogIndex(seen.index)) };
        }

        (times, self.seen.range(..within).next_back().map(|(_, revision)| *revision))
    }

    /// Takes entries from `first` on, up to the goal or until they fill an object.
    pub(super) fn take(&mut self, first: LogIndex, goal: &Goal) -> Result<Vec<Entry>, WalError> {
        assert!(first <= goal.index, "entry {first} is after the goal {}", goal.index);

        // Recent entries wait in memory. Older entries are read from the log's files.
        let queued = self.shared.archiving.queue.take(first, goal.index);
        // The queue's error is the last index that must be read from the files.
        queued.or_else(|last| self.read(first..=last, goal))
    }

    /// Compares a segment with this log. The segment must have been listed before the goal was
    /// confirmed, so that a segment of this cluster cannot be ahead of the goal.
    pub(super) fn owner_of(&mut self, segment: &SegmentId, goal: &Goal) -> Owner {
        assert!(goal.confirmed.is_some(), "without a quorum, this log may be behind");

        let index = segment.end.index;
        // A confirmed goal covers everything that this cluster had committed at the listing.
        if index > goal.index {
            return Owner::Foreign;
        }

        match self.entry(index, goal).map(ArchivedEntry::of) {
            Some(own) if own.link(index) != segment.link => Owner::Foreign,
            // Only an entry with data has a request ID, which makes it unique.
            Some(own) if !own.data.is_empty() => Owner::Ours,
            _ => Owner::Unknown,
        }
    }

    /// Returns the index of the newest request. The entries that bootstrap a cluster do not count,
    /// because they are the same each time.
    pub(super) fn newest_request(&mut self, goal: &Goal) -> Option<LogIndex> {
        let indexes = (1..=goal.index.0).map(LogIndex).rev().take(LOOKBACK_ENTRIES);
        let mut entries = indexes.map_while(|index| self.entry(index, goal));
        entries
            .find(|it| it.entry_type == EntryType::Normal && !it.data.is_empty())
            .map(|it| LogIndex(it.index))
    }

    /// Returns the link of an applied entry, if the log still has it.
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

    fn entry(&mut self, index: LogIndex, goal: &Goal) -> Option<Entry> {
        self.read(index..=index, goal).ok()?.pop()
    }

    fn read(
        &mut self,
        indexes: RangeInclusive<LogIndex>,
        goal: &Goal,
    ) -> Result<Vec<Entry>, WalError> {
        let options = &self.shared.options;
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
