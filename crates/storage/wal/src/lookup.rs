//! Finds committed entries in a log that is being written.
//!
//! When Raft overwrites an entry, the log appends a new record with the same index, and the last
//! record for an index is the valid one. So a lookup first *scans* the log far enough that no later
//! record can overwrite a wanted entry, and only then reads the entries.
//!
//! The scan builds a sparse index of *marks*. A mark is the index of an entry with the file
//! position of its record. A read starts at the last mark at or before its first entry.
//!
//! Owns:       the positions of some entries, and where the scan continues.
//! Never:      locks or writes; interprets bytes after the entry at which the scan ends, because
//!             the writer may still be changing them.
//! Invariants: from a mark's index up to the next mark's index, the entries follow one another in
//!             the mark's segment, and no scanned record has replaced them.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::path::Path;

use disk::{Disk, OpenMode};
use proto::raftpb::Entry;
use types::{LogIndex, Term};

use crate::reader::{Next, RecordReader, Segment};
use crate::record::Kind;
use crate::replay::{decoded, kind_of, list_segments, open_listed};
use crate::{WalError, WalSnapshot};

/// The scan remembers the file position of an entry (a *mark*) about once per this many bytes, so
/// that a read can start near the entry that it wants.
const MARK_SPACING_BYTES: u64 = 256 << 10;
/// Maximum number of remembered file positions, enough for 4 GiB of log. Beyond it the oldest
/// position is dropped, and reading the entries there needs a new scan.
const MARKS_MAX: usize = 16_384;
/// The argument `end` of [`RecordReader::resume`] for a reader that may read its whole segment.
const TO_END_OF_FILE: u64 = u64::MAX;
/// One call of [`Lookup::read`] scans about this many bytes at most, and the next call continues
/// the scan.
const SCAN_STEP_BYTES: u64 = 4 << 20;

/// A place in the log at which reading can resume: a segment's sequence number, an offset in the
/// segment, and the running checksum up to that offset.
#[derive(Clone, Copy, Debug, Default)]
struct Position {
    sequence: u64,
    offset: u64,
    crc: u32,
}

/// Reads ranges of committed entries from the files of a log that is being written. It scans the
/// files once and remembers where entries are, so it is fastest if each range follows the previous
/// range.
#[derive(Debug, Default)]
pub struct Lookup {
    /// A sparse index of the scanned log, in ascending order. Each *mark* is an entry's index with
    /// the position from which its record can be read. The entries up to the next mark follow that
    /// record consecutively in the same segment.
    marks: VecDeque<(LogIndex, Position)>,
    scanned: Position,
    /// Index and term of the last scanned entry.
    last: (LogIndex, Term),
    /// For each term among the scanned entries that are still valid, the first scanned index and
    /// the term.
    terms: Vec<(LogIndex, Term)>,
    /// The lowest index that the scan covers; `None` before it has begun.
    covers_from: Option<LogIndex>,
}

/// The segments of a log.
struct Files<'a> {
    disk: &'a dyn Disk,
    dir: &'a Path,
    listed: Vec<(String, u64, LogIndex)>,
}

impl Lookup {
    /// Returns the entries with these indexes. The last entries may be left out once the data has
    /// reached `bytes_max`. One call scans only a limited part of the log; `None` means that the
    /// caller must call again to continue.
    ///
    /// A wanted entry may have been overwritten by a later record, so the log is scanned until it
    /// reaches an entry of the term `settled`. The caller must pass the term of a committed and
    /// durable entry at or after the last wanted index, and must never pass a lower term than
    /// before.
    ///
    /// `--force-new-cluster` overwrites entries without changing the term, so `settled` must also
    /// be later than any term in which that happened. A leader that reads for a follower can pass
    /// the term of its last applied entry: after `--force-new-cluster` it is the only member, and
    /// it has a follower only after it has won a later term and applied a membership change.
    ///
    /// # Errors
    /// The entries are not in the log, a segment is corrupt, or the file system fails. The next
    /// call then begins anew.
    pub fn read(
        &mut self,
        disk: &dyn Disk,
        dir: &Path,
        (indexes, bytes_max): (RangeInclusive<LogIndex>, usize),
        settled: Term,
    ) -> Result<Option<Vec<Entry>>, WalError> {
        let files = Files { disk, dir, listed: list_segments(disk, dir)? };
        let result = self.try_read(&files, indexes.into_inner(), bytes_max, settled);

        result.inspect_err(|_| *self = Self::default())
    }

    fn try_read(
        &mut self,
        files: &Files<'_>,
        (first, last): (LogIndex, LogIndex),
        bytes_max: usize,
        settled: Term,
    ) -> Result<Option<Vec<Entry>>, WalError> {
        let segment = files.listed.iter().rfind(|(_, _, index)| *index <= first);
        let &(_, sequence, index) = segment.ok_or_else(|| files.lacks(first))?;

        // The scan only moves forward. It restarts at the segment that contains `first` in two
        // cases: the remembered positions do not reach back to `first`, or the scan is still in an
        // earlier segment, which need not be read.
        let is_uncovered = self.covers_from.is_none_or(|from| first < from);
        if is_uncovered || self.scanned.sequence < sequence {
            let scanned = Position { sequence, ..Position::default() };
            *self = Self { scanned, covers_from: Some(index), ..Self::default() };
        }

        // Finding the wanted indexes is not enough, because a later record may replace them. After
        // `--force-new-cluster`, the replacement can even have the same term. So the scan continues
        // to an entry that is at or after `last` and has the term `settled`. The leader of that
        // term had the committed entries up to `last`, so by Raft's log matching property the
        // scanned log has them too.
        let is_settled = |(index, term): (LogIndex, Term)| index >= last && term == settled;
        if !is_settled(self.last) {
            let scanned = self.scan(files, first..=last, is_settled)?;
            if !is_settled(self.last) {
                return Ok(None);
            }

            // A follower that catches up asks for one range after another. The scan has then just
            // passed exactly these entries, so they need not be read again.
            if scanned.last().is_some_and(|entry| entry.index == last.0) {
                return Ok(Some(scanned));
            }
        }

        let mut entries = Vec::new();
        let mut next = first;
        let mut bytes = 0;
        while next <= last && bytes < bytes_max {
            let before = entries.len();
            self.read_run(files, next..=last, &mut entries)?;
            bytes += entries[before..].iter().map(|entry| entry.data.len()).sum::<usize>();
            next = LogIndex(first.0 + entries.len() as u64);
        }
        Ok(Some(entries))
    }

    /// Scans until `is_done` returns true, the segment ends, or [`SCAN_STEP_BYTES`] were read.
    /// Returns the consecutive entries from the start of `wanted` that this call has passed, and
    /// that no later record has replaced.
    fn scan(
        &mut self,
        files: &Files<'_>,
        wanted: RangeInclusive<LogIndex>,
        is_done: impl Fn((LogIndex, Term)) -> bool,
    ) -> Result<Vec<Entry>, WalError> {
        let mut passed: Vec<Entry> = Vec::new();
        let began = self.scanned;
        let (last_index, _) = self.last;
        let segment = files.open(began.sequence, last_index)?;
        let mut reader = RecordReader::resume(&segment, began.offset, began.crc, TO_END_OF_FILE)?;

        while !is_done(self.last) && self.scanned.offset - began.offset < SCAN_STEP_BYTES {
            let on_snapshot = |snapshot: &WalSnapshot| self.forget_if_replaced(snapshot);
            let Some(entry) = next_entry(&mut reader, on_snapshot)? else {
                // The segment has ended, so the next call continues in the next segment. If there
                // is none, that call fails, because the log lacks the entry that the caller
                // promised.
                self.scanned = Position { sequence: began.sequence + 1, ..Position::default() };
                break;
            };
            let index = LogIndex(entry.index);
            let term = Term(entry.term);
            let at = self.scanned;

            // Without marks, a snapshot from the leader has replaced all earlier entries.
            let valid = passed.partition_point(|earlier| earlier.index < entry.index);
            passed.truncate(if self.marks.is_empty() { 0 } else { valid });

            // A read starts at a mark (a remembered file position) and expects consecutive entries
            // in one segment from there. So a new mark is needed at the start of a segment, and
            // wherever the indexes jump, as when an entry overwrites earlier entries. The marks of
            // overwritten entries are dropped. A mark is also added every `MARK_SPACING_BYTES`, to
            // limit how much a read has to skip.
            let is_near = |(_, mark): &(LogIndex, Position)| {
                mark.sequence == at.sequence && at.offset - mark.offset < MARK_SPACING_BYTES
            };
            let (previous, _) = self.last;
            let is_consecutive = entry.index.checked_sub(1).map(LogIndex) == Some(previous);
            if !is_consecutive || !self.marks.back().is_some_and(is_near) {
                self.marks.truncate(self.marks.partition_point(|(marked, _)| *marked < index));
                self.marks.push_back((index, at));
            }
            if self.marks.len() > MARKS_MAX {
                self.marks.pop_front();
                self.covers_from = self.marks.front().map(|(index, _)| *index);
            }

            // `forget_if_replaced` needs the terms to tell whether a snapshot matches the scanned
            // entries.
            self.terms.truncate(self.terms.partition_point(|(first, _)| *first < index));
            if self.terms.last().is_none_or(|(_, last)| *last != term) {
                self.terms.push((index, term));
            }

            self.last = (index, term);
            self.scanned = Position { offset: reader.offset(), crc: reader.crc(), ..at };

            if wanted.contains(&index) && index.0 - wanted.start().0 == passed.len() as u64 {
                passed.push(entry);
            }
        }
        Ok(passed)
    }

    /// Forgets the positions of all scanned entries if `snapshot` came from the leader and replaced
    /// this member's log. The replaced entries may never have been committed. No later record
    /// overwrites them, because the log continues after the snapshot, so a read would otherwise
    /// return them as if they were committed.
    fn forget_if_replaced(&mut self, snapshot: &WalSnapshot) {
        let index = LogIndex(snapshot.index);

        // If no scanned entry is at or before the snapshot's index, there is nothing to forget. Any
        // replaced entries after that index are overwritten by the records that follow the
        // snapshot.
        let Some((_, term)) = self.terms.iter().rfind(|(first, _)| *first <= index) else { return };

        // A snapshot that this member took itself matches one of its entries in index and term.
        let (last_index, _) = self.last;
        let matches_entry = *term == Term(snapshot.term) && index <= last_index;
        if !matches_entry {
            self.marks.clear();
            self.terms.clear();
        }
    }

    /// Reads entries from the start of `wanted` and appends them to `entries`, at least one.
    /// Reading begins at the nearest earlier position in `self.marks`, and stops at the end of
    /// `wanted` or before the index of the next position there.
    fn read_run(
        &self,
        files: &Files<'_>,
        wanted: RangeInclusive<LogIndex>,
        entries: &mut Vec<Entry>,
    ) -> Result<(), WalError> {
        let (first, last) = wanted.into_inner();
        let after = self.marks.partition_point(|(index, _)| *index <= first);
        let mark = after.checked_sub(1).map(|position| self.marks[position]);
        // No mark is at or before `first` if the scanned entries begin after `first`, if a received
        // snapshot has replaced the entry, or if the scan has just dropped its mark (`MARKS_MAX`).
        let (marked, at) = mark.ok_or_else(|| files.lacks(first))?;

        // Stop before the next mark's index. This part of the file may continue with entries from
        // that index on, but later records may have overwritten them.
        let last = match self.marks.get(after) {
            Some((next, _)) => last.min(LogIndex(next.0 - 1)),
            None => last,
        };

        let segment = files.open(at.sequence, first)?;
        let mut reader = RecordReader::resume(&segment, at.offset, at.crc, TO_END_OF_FILE)?;
        for index in (marked.0..=last.0).map(LogIndex) {
            let entry = next_entry(&mut reader, |_| {})?.filter(|entry| entry.index == index.0);
            let entry = entry.ok_or_else(|| files.lacks(index))?;
            if index >= first {
                entries.push(entry);
            }
        }
        Ok(())
    }
}

impl Files<'_> {
    /// Opens the segment in which the entry at `index` is expected. The segment is not listed if it
    /// was purged since the scan passed it, or if the scan has run past the last segment.
    fn open(&self, sequence: u64, index: LogIndex) -> Result<Segment, WalError> {
        let listed = self.listed.iter().find(|(_, number, _)| *number == sequence);
        let opened = open_listed(self.disk, self.dir, listed.cloned().as_slice(), OpenMode::Read);
        opened?.pop().ok_or_else(|| self.lacks(index))
    }

    fn lacks(&self, index: LogIndex) -> WalError {
        WalError::SegmentNotFound { dir: self.dir.into(), index }
    }
}

/// Returns the next entry; `None` if the segment ends cleanly first. Calls `on_snapshot` for each
/// snapshot record that is passed on the way.
fn next_entry(
    reader: &mut RecordReader<'_>,
    mut on_snapshot: impl FnMut(&WalSnapshot),
) -> Result<Option<Entry>, WalError> {
    loop {
        match reader.next()? {
            Next::Record(record, at) if kind_of(reader, &record, at)? == Kind::Entry => {
                return decoded(reader, at, Entry::decode(record.data)).map(Some);
            }
            Next::Record(record, at) if kind_of(reader, &record, at)? == Kind::Snapshot => {
                on_snapshot(&decoded(reader, at, WalSnapshot::decode(&record.data))?);
            }
            Next::Record(..) => {}
            Next::End => return Ok(None),
            // Callers read only up to an entry that is already durable. So an incomplete record
            // here is corruption, not a write that is still in progress.
            Next::Torn | Next::EndWithRest => {
                return Err(WalError::corrupt(reader.path(), reader.offset(), "a record", "a gap"));
            }
        }
    }
}

/// Returns how many segments a [`Lookup`] needs for the entries from `index` on. If even the oldest
/// segment begins after `index`, all segments are needed.
///
/// # Errors
/// File system errors.
pub fn segments_from(disk: &dyn Disk, dir: &Path, index: LogIndex) -> Result<usize, WalError> {
    let listed = list_segments(disk, dir)?;
    Ok(listed.len() - listed.iter().rposition(|(_, _, first)| *first <= index).unwrap_or(0))
}
