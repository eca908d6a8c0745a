//! Continues a history of the archive, or begins one, and writes its segments and marks.
//!
//! Invariants: a history is continued only if this member's log has its last entry. A segment ends
//!             with an entry that has data, because only such an entry identifies a log.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use archive::{ArchivedEntry, HistoryId, Mark, Object, Seen, Segment, SegmentId, StoreError, Tail};
use bytes::Bytes;
use planted::Bug;
use proto::raftpb::{Entry, EntryType};
use types::{LogIndex, Term, with_causes};
use wal::{Lookup, WalError};

use crate::host::Host;
use crate::message::Message;
use crate::options::archive::ArchiveOptions;
use crate::shared::archiving::Work;
use crate::steps::handles::ArchiveHandles;

/// How many of the cluster's newest histories are candidates for being continued.
const CANDIDATES_MAX: usize = 8;
/// How far a new history looks back for a request to begin with, in entries.
const FIRST_ENTRIES_MAX: usize = 8;
/// Limit for the noted times of entries that the store lacks: one a second for a day. Later entries
/// count as seen when they are written.
const SEEN_MAX: usize = 86_400;
/// Limit for the empty entries that wait for one with data. Each election adds one.
const EMPTY_ENTRIES_MAX: usize = 10_000;

/// What a round must bring into the archive.
pub(super) struct Goal {
    index: LogIndex,
    term: Term,
    revision: u64,
    /// All that was acknowledged before this time is among them; `None` without a quorum.
    until_ms: Option<u64>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Progress {
    More,
    Done,
    /// The history has ended, and the next one needs a new round.
    Again,
}

pub(super) struct Writer {
    shared: ArchiveHandles,
    options: ArchiveOptions,
    open: Option<Open>,
    lookup: Lookup,
    /// When entries were first seen applied, with the revision there.
    seen: VecDeque<(Seen, u64)>,
    /// The histories that this process has begun.
    begun: (u32, Option<HistoryId>),
    is_confirmed: bool,
    /// Whether the last history has ended at a gap. The log may still have its last entry.
    has_met_gap: bool,
}

/// The history that is being written.
struct Open {
    id: HistoryId,
    /// How far the store has it, and the link of the entry there; 0 if that is in no segment.
    end: Mark,
    link: u64,
    /// The folder of the next segment, and the number of segments in it.
    group: (u64, usize),
    /// The entries behind `end` that were taken and wait for their segment.
    entries: Vec<ArchivedEntry>,
    /// The segment that the store may or may not have. It is repeated byte for byte.
    unconfirmed: Option<(Object, SegmentId)>,
    /// The marks that the next one makes needless.
    marks: Vec<Mark>,
}

impl Writer {
    pub(super) fn new(shared: &ArchiveHandles, options: &ArchiveOptions) -> Self {
        let (shared, options) = (shared.clone(), options.clone());
        let (open, lookup, seen, begun, is_confirmed, has_met_gap) = Default::default();
        Self { shared, options, open, lookup, seen, begun, is_confirmed, has_met_gap }
    }

    pub(super) fn has_history(&self) -> bool {
        self.open.is_some()
    }

    /// Whether the last round had a quorum, and has made its time restorable.
    pub(super) fn is_confirmed(&self) -> bool {
        let status = self.shared.archiving.status();
        self.is_confirmed && status.base.is_none_or(|_| status.safe == status.written)
    }

    pub(super) fn close(&mut self) {
        (self.open, self.lookup, self.seen, self.is_confirmed, self.has_met_gap) =
            Default::default();
    }

    /// Notes the time of the newest entries, at most once per pause.
    pub(super) fn note_applied(&mut self) {
        let pause_ms = crate::clock::millis(self.options.pace.pause);
        let is_due = |(last, _): &(Seen, u64)| {
            self.shared.clock.unix_ms().abs_diff(last.unix_ms) >= pause_ms
        };
        if self.seen.back().is_some_and(is_due) {
            self.goal(None);
        }
    }

    /// Returns the goal of saving all that is applied now.
    pub(super) fn goal(&mut self, until_ms: Option<u64>) -> Goal {
        let machine = &self.shared.state.read().machine;
        let (index, revision) =
            (machine.consistent_index().0, machine.store().current_revision().0);
        let term = machine.applied_term();
        if self.seen.len() < SEEN_MAX && self.seen.back().is_none_or(|(seen, _)| seen.index < index)
        {
            let seen = Seen { index, unix_ms: self.shared.clock.unix_ms() };
            self.seen.push_back((seen, revision.cast_unsigned()));
        }
        Goal { index: LogIndex(index), term, revision: revision.cast_unsigned(), until_ms }
    }

    /// Writes the next object on the way to a goal.
    pub(super) fn write(&mut self, goal: &Goal, host: &dyn Host) -> Result<Progress, StoreError> {
        let Some(mut open) = self.open.take() else { return self.start(goal, host) };
        let progress = self.extend(&mut open, goal);
        self.has_met_gap = progress == Ok(Progress::Again);
        self.open = (!self.has_met_gap).then_some(open);
        progress
    }

    /// Chooses a history. That takes a quorum, or else a history may seem to be ahead of this log.
    fn start(&mut self, goal: &Goal, host: &dyn Host) -> Result<Progress, StoreError> {
        let Some(unix_ms) = goal.until_ms else { return Ok(Progress::Done) };
        let resumed = if self.has_met_gap { None } else { self.resume(goal)? };
        let open = resumed.unwrap_or_else(|| self.begin(goal, unix_ms));
        self.shared
            .archiving
            .change(|it| (it.history, it.written, it.base) = (Some(open.id), open.end, None));
        self.open = Some(open);
        host.send(Message::Bases);
        Ok(Progress::More)
    }

    fn resume(&mut self, goal: &Goal) -> Result<Option<Open>, StoreError> {
        let (store, cluster) = (
            Arc::clone(&self.options.store),
            self.shared.state.read().machine.settings().cluster_id,
        );
        let mut candidates = archive::histories(store.as_ref())?;
        // The cluster that this member was forced out of may still write its own.
        let may_continue = |id| !self.shared.options.force_new_cluster || self.begun.1 == Some(id);
        candidates.retain(|id| id.cluster == cluster && may_continue(*id));
        for id in candidates.into_iter().rev().take(CANDIDATES_MAX) {
            let Tail { last, group_len, marks } = Tail::of(store.as_ref(), &id)?;
            let Some(SegmentId { end, link, group, .. }) =
                last.filter(|it| it.end.index <= goal.index.0)
            else {
                continue;
            };
            let own = self.read_log(end.index, end.index, goal).ok().and_then(|mut it| it.pop());
            let own = own.map(ArchivedEntry::of).filter(|entry| !entry.data.is_empty());
            if own.is_some_and(|own| own.link(end.index) == link) {
                tracing::info!(history = %id, index = end.index, "continuing the archive");
                let (entries, unconfirmed) = Default::default();
                return Ok(Some(Open {
                    id,
                    end,
                    link,
                    group: (group, group_len),
                    entries,
                    unconfirmed,
                    marks,
                }));
            }
        }
        Ok(None)
    }

    fn begin(&mut self, goal: &Goal, unix_ms: u64) -> Open {
        let seed = self.shared.options.seed ^ self.shared.local.0;
        let random = crc32c::crc32c_append(self.begun.0, &seed.to_be_bytes());
        let id = HistoryId {
            unix_ms,
            cluster: self.shared.state.read().machine.settings().cluster_id,
            random,
        };
        self.begun = (random, Some(id));
        tracing::info!(history = %id, index = goal.index.0, "beginning a new history in the archive");
        let (group, entries, unconfirmed, marks) = Default::default();
        // With a segment from the start, another member can continue this history. The entries that
        // found a cluster do not identify it.
        let is_request =
            |entry: &Entry| entry.entry_type == EntryType::Normal && !entry.data.is_empty();
        let mut newest = (1..=goal.index.0).rev().take(FIRST_ENTRIES_MAX);
        let first = newest.find(|index| {
            self.read_log(*index, *index, goal).is_ok_and(|it| it.iter().any(is_request))
        });
        let end = Mark {
            index: first.map_or(goal.index.0, |first| first - 1),
            until_ms: 0,
            revision: goal.revision,
        };
        Open { id, end, link: 0, group, entries, unconfirmed, marks }
    }

    fn extend(&mut self, open: &mut Open, goal: &Goal) -> Result<Progress, StoreError> {
        let next = open.end.index + 1 + open.entries.len() as u64;
        if open.unconfirmed.is_none() && next <= goal.index.0 {
            let taken = match self.shared.archiving.take(next, goal.index.0) {
                Ok(entries) => Ok(entries),
                Err(last) => self.read_log(next, last, goal),
            };
            match taken {
                Ok(entries) => open.entries.extend(entries.into_iter().map(ArchivedEntry::of)),
                Err(error) => {
                    let (history, error) = (open.id, with_causes(&error));
                    tracing::warn!(%history, index = next, error, "the log no longer has entries that the \
                        archive lacks, so that history ends; --max-wals decides how long the store may be away");
                    return Ok(Progress::Again);
                }
            }
        }
        if open.unconfirmed.is_none() {
            open.unconfirmed = self.seal(open, goal)?;
        }
        if let Some((object, id)) = &open.unconfirmed {
            self.put(&object.name, object.content.clone(), id.end)?;
            (open.end, open.link, open.group.1) = (id.end, id.link, open.group.1 + 1);
            open.unconfirmed = None;
            return Ok(Progress::More);
        }
        if open.end.index + (open.entries.len() as u64) < goal.index.0 {
            return Ok(Progress::More);
        }
        self.mark(open, goal)?;
        self.is_confirmed = goal.until_ms.is_some();
        Ok(Progress::Done)
    }

    /// Makes a segment of the entries that wait, up to the last one with data.
    fn seal(
        &mut self,
        open: &mut Open,
        goal: &Goal,
    ) -> Result<Option<(Object, SegmentId)>, StoreError> {
        let is_complete = open.end.index + open.entries.len() as u64 == goal.index.0;
        let last = open.entries.iter().rposition(|entry| !entry.data.is_empty());
        let Some(last) =
            last.or((open.entries.len() > EMPTY_ENTRIES_MAX).then_some(EMPTY_ENTRIES_MAX))
        else {
            return Ok(None);
        };
        let (first, index) = (open.end.index + 1, open.end.index + 1 + last as u64);
        self.seen.drain(..self.seen.partition_point(|(seen, _)| seen.index < first));
        let passed = self.seen.partition_point(|(seen, _)| seen.index <= index);
        let mut seen: Vec<Seen> =
            self.seen.iter().take(passed + 1).map(|(seen, _)| *seen).collect();
        seen.push(Seen {
            index: index.max(seen.last().map_or(0, |it| it.index)),
            unix_ms: self.shared.clock.unix_ms(),
        });
        let end = if is_complete {
            Mark {
                index,
                until_ms: goal.until_ms.unwrap_or(open.end.until_ms),
                revision: goal.revision,
            }
        } else {
            let revision =
                self.seen.range(..passed).next_back().map_or(open.end.revision, |it| it.1);
            Mark { index, revision, ..open.end }
        };
        if open.group.1 >= self.options.pace.group_segments {
            open.group = (open.group.0 + 1, 0);
        }
        let id =
            SegmentId { first, end, link: open.entries[last].link(index), group: open.group.0 };
        let empty = open.entries.split_off(last + 1);
        let mut segment = Segment {
            previous: open.link,
            seen,
            entries: std::mem::replace(&mut open.entries, empty),
        };
        let bytes: usize = segment.entries.iter().map(|entry| entry.data.len()).sum();
        self.shared.archiving.entry_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        let sealed = self.options.sealer.segment(&open.id, &id, &segment);
        sealed.map(|object| Some((object, id))).inspect_err(|_| {
            segment.entries.append(&mut open.entries);
            open.entries = segment.entries;
        })
    }

    /// Records the time of a goal that no segment has named, in place of the last such record.
    fn mark(&mut self, open: &mut Open, goal: &Goal) -> Result<(), StoreError> {
        let Some(until_ms) = goal.until_ms.filter(|it| *it != open.end.until_ms) else {
            return Ok(());
        };
        let mark = Mark { until_ms, ..open.end };
        self.put(&open.id.mark(&mark), Bytes::new(), mark)?;
        open.end = mark;
        let old =
            std::mem::replace(&mut open.marks, vec![mark]).into_iter().filter(|old| *old != mark);
        // A store may forbid deletes. Retention then reports that, and old marks do no harm.
        drop(self.options.store.delete(&old.map(|old| open.id.mark(&old)).collect::<Vec<_>>()));
        Ok(())
    }

    fn put(&self, name: &str, content: Bytes, end: Mark) -> Result<(), StoreError> {
        let bytes = content.len() as u64;
        let stored = self.options.store.put(name, content);
        if !Bug::FailedSegmentSkipped.is_on() {
            stored?;
        }
        self.shared
            .archiving
            .change(|it| (it.written, it.stored_bytes) = (end, it.stored_bytes + bytes));
        self.shared.archiving.report(Work::Entries, None);
        Ok(())
    }

    /// Reads entries from `first` on, up to `last` or until they fill an object.
    fn read_log(&mut self, first: u64, last: u64, goal: &Goal) -> Result<Vec<Entry>, WalError> {
        let (options, bytes) = (&self.shared.options, self.options.pace.object_bytes);
        loop {
            let read = self.lookup.read(
                options.disk.as_ref(),
                &options.paths.wal,
                (first..=last, bytes),
                goal.term.0,
            );
            if let Some(entries) = read? {
                return Ok(entries);
            }
        }
    }
}
