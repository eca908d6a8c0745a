//! Appends segments and marks to one history.
//!
//! A segment holds consecutive entries, and a group is a directory of segments. A mark records the
//! time up to which the history is complete. A link is the hash of an entry, which identifies the
//! log up to that entry.
//!
//! Invariants: each segment begins where the last one ended. It ends with an entry that has data,
//!             because only such an entry identifies a log. The exception is a run of more than
//!             `EMPTY_ENTRIES_MAX` empty entries.

use std::sync::Arc;

use archive::{ArchivedEntry, HistoryId, Mark, Object, Segment, SegmentId, StoreError};
use bytes::Bytes;
use types::{LogIndex, with_causes};

use super::choice::Choice;
use super::log::{Goal, Log};
use crate::options::archive::ArchiveOptions;
use crate::shared::archiving::{Archiving, Work};

/// Limit for the empty entries that wait for an entry with data. Each election adds an empty entry.
const EMPTY_ENTRIES_MAX: usize = 10_000;

/// The result of one step towards a goal.
pub(super) enum Appended {
    /// Entries were only taken from the log.
    Nothing,
    /// A segment was stored, whose entries have this size before compression.
    Segment { entry_bytes: u64 },
    /// The goal is reached.
    Fully,
    /// The log no longer has the entry with this index, so the history ends.
    Lost(LogIndex),
}

pub(super) struct Appender {
    archiving: Arc<Archiving>,
    options: ArchiveOptions,
    pub(super) history: HistoryId,
    /// The end of the stored history, with its last entry's link. The link is 0 if no segment
    /// contains that entry.
    pub(super) end: Mark,
    link: u64,
    /// The group of the last segment, and the number of segments in it.
    pub(super) group: u64,
    pub(super) group_len: usize,
    /// The entries after `end` that wait for their segment.
    entries: Vec<ArchivedEntry>,
    /// The segment that the store may or may not have. A retry sends identical bytes.
    in_doubt: Option<(Object, SegmentId)>,
    /// The stored marks that the next mark will replace.
    marks: Vec<Mark>,
}

impl Appender {
    pub(super) fn new(
        archiving: &Arc<Archiving>,
        options: &ArchiveOptions,
        choice: &Choice,
    ) -> Self {
        Self {
            archiving: Arc::clone(archiving),
            options: options.clone(),
            history: choice.id,
            end: choice.end,
            link: choice.tail.last.map_or(0, |last| last.link),
            group: choice.tail.last.map_or(0, |last| last.group),
            group_len: choice.tail.group_len,
            entries: Vec::new(),
            in_doubt: None,
            marks: choice.tail.marks.clone(),
        }
    }

    /// Writes at most one object. After an error, the same step can be repeated.
    pub(super) fn step(&mut self, log: &mut Log, goal: &Goal) -> Result<Appended, StoreError> {
        if self.in_doubt.is_some() {
            // The last attempt failed, but may have reached the store. An object's name must always
            // stand for the same content, so the retry sends the same bytes.
            self.store_segment()
        } else if let Some(count) = self.segment_len() {
            self.in_doubt = Some(self.seal(count, log, goal)?);
            self.store_segment()
        } else if self.taken() < goal.index {
            Ok(self.take(log, goal))
        } else {
            self.store_mark(goal)?;
            Ok(Appended::Fully)
        }
    }

    /// Goes back to the entry with this index and link, to rewrite everything after it.
    pub(super) fn rewind(&mut self, index: LogIndex, link: u64) {
        assert!(index < self.end.index && self.in_doubt.is_none(), "rewinds between rounds");

        self.end = Mark { index, ..Mark::default() };
        self.link = link;
        self.entries.clear();
    }

    /// Returns the index of the last entry that was taken from the log.
    fn taken(&self) -> LogIndex {
        LogIndex(self.end.index.0 + self.entries.len() as u64)
    }

    fn take(&mut self, log: &mut Log, goal: &Goal) -> Appended {
        let index = self.taken().next();
        match log.take(index, goal) {
            Ok(entries) => {
                for entry in entries {
                    assert_eq!(entry.index, self.taken().next().0, "entries are consecutive");
                    self.entries.push(ArchivedEntry::of(entry));
                }
                Appended::Nothing
            }
            Err(error) => {
                tracing::warn!(history = %self.history, index = index.0, error = with_causes(&error), "the \
                    log no longer has entries that the archive lacks, so that history ends here; \
                    raise --max-wals to tolerate longer outages of the archive store");
                Appended::Lost(index)
            }
        }
    }

    /// Returns how many of the waiting entries make the next segment, if any do.
    fn segment_len(&self) -> Option<usize> {
        // A later writer recognizes its own log by the last entry of a segment. An empty entry can
        // be equal in two different logs, but an entry with data has a unique request ID. So
        // trailing empty entries wait for the next segment, unless there are too many.
        if let Some(last) = self.entries.iter().rposition(|entry| !entry.data.is_empty()) {
            return Some(last + 1);
        }

        let count = self.entries.len();
        (count > EMPTY_ENTRIES_MAX).then_some(count)
    }

    fn seal(
        &self,
        count: usize,
        log: &mut Log,
        goal: &Goal,
    ) -> Result<(Object, SegmentId), StoreError> {
        let first = self.end.index.next();
        let index = LogIndex(self.end.index.0 + count as u64);
        let (seen, revision) = log.times(first..=index);

        // The time in a segment's name promises that all writes acknowledged before it are
        // archived. That holds for the goal's time only once the segment reaches the goal.
        let end = if self.taken() == goal.index {
            let until_ms = goal.confirmed.map_or(self.end.until_ms, |time| time.unix_ms);
            Mark { index, until_ms, revision: goal.revision }
        } else {
            Mark { index, revision: revision.unwrap_or(self.end.revision), ..self.end }
        };

        // A full group is closed, and this segment begins the next group.
        let group = self.group + u64::from(self.group_len >= self.options.pace.group_segments);
        let id = SegmentId { first, end, link: self.entries[count - 1].link(index), group };
        let segment =
            Segment { previous: self.link, seen, entries: self.entries[..count].to_vec() };
        Ok((self.options.sealer.segment(&self.history, &id, &segment)?, id))
    }

    fn store_segment(&mut self) -> Result<Appended, StoreError> {
        let (object, id) = self.in_doubt.clone().expect("a segment is sealed");
        assert_eq!(id.first, self.end.index.next(), "segments are consecutive");
        self.put(&object.name, object.content, id.end)?;

        // Nothing changes until the store has the segment, so a failed put can be retried.
        let count = self.segment_len().expect("its entries wait until it is stored");
        let bytes: usize = self.entries.drain(..count).map(|entry| entry.data.len()).sum();
        self.group_len = if id.group == self.group { self.group_len + 1 } else { 1 };
        self.group = id.group;
        self.link = id.link;
        self.in_doubt = None;
        Ok(Appended::Segment { entry_bytes: bytes as u64 })
    }

    /// Stores a mark with the goal's time, unless that time is already recorded, and deletes the
    /// earlier marks.
    fn store_mark(&mut self, goal: &Goal) -> Result<(), StoreError> {
        // Without a quorum, this member cannot promise that the archive is complete up to any time.
        let Some(time) = goal.confirmed else { return Ok(()) };
        if time.unix_ms == self.end.until_ms {
            return Ok(());
        }

        let mark = Mark { until_ms: time.unix_ms, revision: goal.revision, ..self.end };
        self.put(&self.history.mark(&mark), Bytes::new(), mark)?;

        let old =
            std::mem::replace(&mut self.marks, vec![mark]).into_iter().filter(|it| *it != mark);
        // A store may forbid deletes. Retention then reports that, and old marks do no harm.
        drop(self.options.store.delete(&old.map(|it| self.history.mark(&it)).collect::<Vec<_>>()));
        Ok(())
    }

    fn put(&mut self, name: &str, content: Bytes, end: Mark) -> Result<(), StoreError> {
        let bytes = content.len();
        self.options.store.put(name, content)?;

        self.end = end;
        self.archiving.report(Work::Entries, None);
        self.archiving.note_stored(bytes);
        Ok(())
    }
}
