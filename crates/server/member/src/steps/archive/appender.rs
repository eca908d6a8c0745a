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

/// Empty entries, such as the entry that each election adds, are normally uploaded only together
/// with a later entry that has data. If more than this many accumulate, they are uploaded anyway.
const EMPTY_ENTRIES_MAX: usize = 10_000;

/// The result of one [`Appender::step`] towards archiving all entries up to a [`Goal`].
pub(super) enum Appended {
    /// Entries were read from the log into memory, but nothing was uploaded.
    Nothing,
    /// A segment was stored, whose entries have this size before compression.
    Segment { entry_bytes: u64 },
    /// No further segment is needed for the goal. The caller still has to store the goal's mark.
    Fully,
    /// The entry with this index could not be read from the log, so the history ends.
    Lost(LogIndex),
}

pub(super) struct Appender {
    archiving: Arc<Archiving>,
    options: ArchiveOptions,
    pub(super) history: HistoryId,
    /// The index, time and revision up to which the store has this history. `link` is the hash of
    /// the entry at that index, or 0 if no stored segment contains the entry.
    pub(super) end: Mark,
    link: u64,
    /// Segments are stored in numbered directories, called *groups*. These fields are the number of
    /// the last segment's directory, and how many segments that directory has.
    pub(super) group: u64,
    pub(super) group_len: usize,
    /// The entries after `end` that have been read from the log, but not uploaded yet.
    entries: Vec<ArchivedEntry>,
    /// The segment whose upload has begun but not succeeded. A failed upload may still have reached
    /// the store, so a retry must send identical bytes.
    in_doubt: Option<(Object, SegmentId)>,
    /// The [`Mark`] objects that the store has for this history. They are deleted once a newer mark
    /// is stored.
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
            Ok(Appended::Fully)
        }
    }

    /// Moves the end of the history back to the entry at `index`, whose hash is `link`, so that all
    /// later entries are uploaded again. This repairs a gap in the store.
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
            // The entries were purged or replaced by a snapshot, a file of the log is corrupt, or
            // the file system has failed. The read is not retried in any of these cases.
            Err(error) => {
                tracing::warn!(
                    history = %self.history,
                    index = index.0,
                    error = with_causes(&error),
                    "failed to read entries that the archive lacks from the log, so that history \
                    ends here; if they were purged, raise --max-wals to tolerate longer outages of \
                    the archive store"
                );
                Appended::Lost(index)
            }
        }
    }

    /// Returns how many of `entries` go into the next segment, or `None` if no segment can be made
    /// yet.
    fn segment_len(&self) -> Option<usize> {
        // A member that later takes over the archive compares the last archived entry with its own
        // log, to find out whether it may append. An empty entry can be equal in two unrelated
        // logs, but an entry with data has a unique request ID. So a segment ends at an entry with
        // data, and trailing empty entries are left for the next segment, unless there are too
        // many.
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

        // A segment's name contains a time, and promises that all writes acknowledged before that
        // time are archived. The goal's time may be used only when all entries up to the goal have
        // been read from the log. Until then, the segment repeats the previous time.
        let end = if self.taken() == goal.index {
            // Without a quorum, the goal has no time, so the previous time is repeated too.
            let until_ms = goal.confirmed.map_or(self.end.until_ms, |time| time.unix_ms);
            Mark { index, until_ms, revision: goal.revision }
        } else {
            // The revision is only sampled, so it may be lower than the true revision at `index`.
            // If no sample falls into this segment, the previous revision is repeated.
            Mark { index, revision: revision.unwrap_or(self.end.revision), ..self.end }
        };

        // If the current directory of segments (*group*) is full, start the next directory.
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

        // The entries are removed from memory only after the upload has succeeded, so that a failed
        // upload can be retried.
        let count = self.segment_len().expect("its entries wait until it is stored");
        let bytes: usize = self.entries.drain(..count).map(|entry| entry.data.len()).sum();
        self.group_len = if id.group == self.group { self.group_len + 1 } else { 1 };
        self.group = id.group;
        self.link = id.link;
        self.in_doubt = None;
        Ok(Appended::Segment { entry_bytes: bytes as u64 })
    }

    /// Stores a [`Mark`], an empty object whose name says that the history is complete up to the
    /// goal's time, and deletes the earlier marks. Does nothing if the last segment or mark already
    /// has that time in its name.
    pub(super) fn store_mark(&mut self, goal: &Goal) -> Result<(), StoreError> {
        // Without a quorum, this member cannot promise that the archive is complete up to any time.
        let Some(time) = goal.confirmed else { return Ok(()) };
        if time.unix_ms == self.end.until_ms {
            return Ok(());
        }

        let mark = Mark { until_ms: time.unix_ms, revision: goal.revision, ..self.end };
        self.put(&self.history.mark(&mark), Bytes::new(), mark)?;

        let old =
            std::mem::replace(&mut self.marks, vec![mark]).into_iter().filter(|it| *it != mark);
        // A store may forbid deletes. The error is ignored here: old marks do no harm, and the
        // deletion of expired objects (`--archive-retention`) reports the same problem.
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
