//! Finds committed entries in a log that is being written.
//!
//! An index can occur in several records, and the last one wins. So the log is first scanned far
//! enough that no later record can overwrite a wanted entry.
//!
//! A mark is the index of an entry with the position of its record. The scan leaves marks behind,
//! and a read starts at the last mark at or before its first entry.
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

/// Distance in bytes after which the scan leaves another mark.
const MARK_SPACING_BYTES: u64 = 256 << 10;
/// Maximum number of marks, enough for 4 GiB of log. Older entries are found by a new scan.
const MARKS_MAX: usize = 16_384;
/// The argument `end` of [`RecordReader::resume`] for a reader that may read its whole segment.
const TO_END_OF_FILE: u64 = u64::MAX;
/// Size in bytes after which a call stops scanning.
const SCAN_STEP_BYTES: u64 = 4 << 20;

/// Where to continue reading.
#[derive(Clone, Copy, Debug, Default)]
struct Position {
    sequence: u64,
    offset: u64,
    crc: u32,
}

/// Reads ranges of entries. It is fastest if each range follows the previous range.
#[derive(Debug, Default)]
pub struct Lookup {
    /// Entry indexes in ascending order, each with the position from which its record can be read.
    marks: VecDeque<(LogIndex, Position)>,
    scanned: Position,
    /// Index and term of the last scanned entry.
    last: (LogIndex, Term),
    /// The first index of each term among the marked entries, with that term.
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
    /// reached `bytes_max`. Returns `None` if the scan needs another call to finish.
    ///
    /// `settled` is the term of a committed and durable entry at or after the last wanted index,
    /// and must not decrease between calls. It must also be later than a term in which
    /// `--force-new-cluster` replaced entries. A leader passes the term of its last applied entry:
    /// a forced member gets a follower only by applying a membership change after an election.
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

        // The scan only moves forward. It starts again at the segment of `first` if it does not
        // reach back to `first`, or if it would have to read earlier segments to get there.
        let is_uncovered = self.covers_from.is_none_or(|from| first < from);
        if is_uncovered || self.scanned.sequence < sequence {
            let scanned = Position { sequence, ..Position::default() };
            *self = Self { scanned, covers_from: Some(index), ..Self::default() };
        }

        // Finding the wanted indexes is not enough, because a later record may replace them. After
        // `--force-new-cluster`, the replacement can even have the same term. So the scan continues
        // until it is at or after `last` and has reached `settled`, the term of a committed entry.
        let is_settled = |(index, term): (LogIndex, Term)| index >= last && term == settled;
        if !is_settled(self.last) {
            self.scan(files, is_settled)?;
            if !is_settled(self.last) {
                return Ok(None);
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
    fn scan(
        &mut self,
        files: &Files<'_>,
        is_done: impl Fn((LogIndex, Term)) -> bool,
    ) -> Result<(), WalError> {
        let began = self.scanned;
        let (last_index, _) = self.last;
        let segment = files.open(began.sequence, last_index)?;
        let mut reader = RecordReader::resume(&segment, began.offset, began.crc, TO_END_OF_FILE)?;

        while !is_done(self.last) && self.scanned.offset - began.offset < SCAN_STEP_BYTES {
            let on_snapshot = |snapshot: &WalSnapshot| self.forget_if_replaced(snapshot);
            let Some(entry) = next_entry(&mut reader, on_snapshot)? else {
                self.scanned = Position { sequence: began.sequence + 1, ..Position::default() };
                break;
            };
            let index = LogIndex(entry.index);
            let term = Term(entry.term);
            let at = self.scanned;

            // Reading from a mark expects consecutive entries in one segment. So an entry gets a
            // mark if it does not follow its predecessor, and the marks of the entries that it
            // replaces are dropped. Further marks limit how much a read has to skip.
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
        }
        Ok(())
    }

    /// Forgets the scanned entries if a snapshot from the leader has replaced them. Such entries
    /// may differ from the committed entries. The log continues after the snapshot, so no later
    /// record corrects them.
    fn forget_if_replaced(&mut self, snapshot: &WalSnapshot) {
        let index = LogIndex(snapshot.index);
        let Some((_, term)) = self.terms.iter().rfind(|(first, _)| *first <= index) else { return };

        // A snapshot that this member took itself matches one of its entries in index and term.
        let (last_index, _) = self.last;
        let matches_entry = *term == Term(snapshot.term) && index <= last_index;
        if !matches_entry {
            self.marks.clear();
            self.terms.clear();
        }
    }

    /// Adds the wanted entries up to the next mark, at least one.
    fn read_run(
        &self,
        files: &Files<'_>,
        wanted: RangeInclusive<LogIndex>,
        entries: &mut Vec<Entry>,
    ) -> Result<(), WalError> {
        let (first, last) = wanted.into_inner();
        let after = self.marks.partition_point(|(index, _)| *index <= first);
        let mark = after.checked_sub(1).map(|position| self.marks[position]);
        let (marked, at) = mark.ok_or_else(|| files.lacks(first))?;

        // From the next mark's index on, the entries that follow this mark may have been replaced.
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
    /// Opens the segment in which the entry at `index` is expected.
    fn open(&self, sequence: u64, index: LogIndex) -> Result<Segment, WalError> {
        let listed = self.listed.iter().find(|(_, number, _)| *number == sequence);
        let opened = open_listed(self.disk, self.dir, listed.cloned().as_slice(), OpenMode::Read);
        opened?.pop().ok_or_else(|| self.lacks(index))
    }

    fn lacks(&self, index: LogIndex) -> WalError {
        WalError::SegmentNotFound { dir: self.dir.into(), index }
    }
}

/// Returns the next entry; `None` at the proper end of the segment. `on_snapshot` gets the records
/// of snapshots before it.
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
            // Callers read only up to a durable entry, so a write in progress cannot explain this.
            Next::Torn | Next::EndWithRest => {
                return Err(WalError::corrupt(reader.path(), reader.offset(), "a record", "a gap"));
            }
        }
    }
}

/// Returns how many segments a [`Lookup`] needs for the entries from `index` on.
///
/// # Errors
/// File system errors.
pub fn segments_from(disk: &dyn Disk, dir: &Path, index: LogIndex) -> Result<usize, WalError> {
    let listed = list_segments(disk, dir)?;
    Ok(listed.len() - listed.iter().rposition(|(_, _, first)| *first <= index).unwrap_or(0))
}
