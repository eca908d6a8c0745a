//! Reads an open log from the device in small parts, to find corruption before a restart needs the
//! log.

use std::collections::VecDeque;
use std::path::PathBuf;

use disk::{Disk, OpenMode};
use types::LogIndex;

use crate::WalError;
use crate::reader::{Next, RecordReader, Segment};
use crate::record::METADATA_AT;
use crate::replay::kind_of;

/// Verifies the records of an open log once from start to end, a few at a time, to find corruption
/// before a restart needs the log. It holds the position that this pass has reached.
#[derive(Debug)]
pub struct Scrubber {
    segments: VecDeque<PathBuf>,
    /// The end of the last segment when the pass began. The writer may be appending after it.
    end: u64,
    offset: u64,
    crc: u32,
}

impl Scrubber {
    pub(crate) fn new(segments: VecDeque<PathBuf>, end: u64) -> Self {
        Self { segments, end, offset: 0, crc: 0 }
    }

    /// Checks the next records, whose total size is roughly `budget_bytes`. Returns their size, or
    /// `None` if the pass has ended.
    ///
    /// # Errors
    /// [`WalError::Corrupt`], or file system errors.
    pub fn advance(&mut self, disk: &dyn Disk, budget_bytes: u64) -> Result<Option<u64>, WalError> {
        let Some(path) = self.segments.pop_front() else { return Ok(None) };
        match self.check(disk, path.clone(), budget_bytes) {
            // The segment was purged after the pass began. Opening it then fails, or it is
            // truncated while it is being read. Neither is corruption. The error is returned only
            // if the file still exists, or if that cannot be determined.
            Err(_) if disk.exists(&path).is_ok_and(|exists| !exists) => Ok(Some(0)),
            checked => checked.map(Some),
        }
    }

    /// Checks about `budget_bytes` of records in the segment at `path`, and returns their size. If
    /// the segment has more records, puts it back at the front of `self.segments` for the next
    /// call.
    fn check(
        &mut self,
        disk: &dyn Disk,
        path: PathBuf,
        budget_bytes: u64,
    ) -> Result<u64, WalError> {
        // The position is reset first, so that after an error the next segment is read from its
        // start.
        let from = std::mem::take(&mut self.offset);
        let crc = std::mem::take(&mut self.crc);

        // A cached copy would hide corruption on the device.
        let file = disk
            .open(&path, OpenMode::Read)
            .map_err(|error| WalError::io("open wal segment", &path, error))?;
        file.drop_cache(from, budget_bytes);

        // Only the last segment is still being written, so only it needs an explicit end.
        let end = self.segments.is_empty().then_some(self.end);

        // The reader uses only the file and the path, so `sequence` and `index` are placeholders.
        let segment = Segment { file, path, sequence: 0, index: LogIndex(0) };
        let mut reader = RecordReader::resume(&segment, from, crc, end.unwrap_or(u64::MAX))?;

        loop {
            match reader.next()? {
                Next::Record(record, at) => drop(kind_of(&reader, &record, at)?),
                // The records of the last segment must reach as far as the writer had written. An
                // earlier segment may end anywhere: if records are missing from it, the checksum at
                // the start of the next segment does not match.
                Next::End | Next::EndWithRest if end.is_none_or(|end| end == reader.offset()) => {
                    break;
                }
                // The last segment ends too early, or a record in any segment looks partly written.
                // Only completely written records are read here, so both are corruption.
                _ => {
                    return Err(WalError::corrupt(
                        &segment.path,
                        reader.offset(),
                        "a record",
                        "a gap",
                    ));
                }
            }

            // Stop when the budget is used up, but not before the metadata record has been read.
            // The next call resumes at this offset, and its reader assumes that the segment's
            // header has been read.
            if reader.offset() - from > budget_bytes.max(METADATA_AT) {
                self.segments.push_front(segment.path.clone());
                self.offset = reader.offset();
                break;
            }
        }

        self.crc = reader.crc();
        Ok(reader.offset() - from)
    }
}
