//! Reads records from consecutive segments and verifies the running checksum.
//!
//! A record is torn if a crash interrupted its write, so that only some of its sectors reached the
//! disk. The log can be cut off before a torn record, whereas a corrupt record is an error.
//!
//! Owns:       the read position.
//! Uses:       `disk`, `record`.
//! Never:      writes; interprets the records (`replay` does that).
//! Invariants: every returned record has a correct checksum; a record is reported as torn only in
//!             the last segment, and only where etcd does so too.
//! Source:     internals/disk-formats.md.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use disk::BlockFile;
use prost::encoding::decode_varint;
use types::LogIndex;

use crate::WalError;
use crate::record::{self, HEADER_LEN, Kind, Record, SECTOR_BYTES};

/// Number of bytes to read from a segment in one operation.
const CHUNK_BYTES: u64 = 256 * 1024;

/// An open segment of the log.
pub(crate) struct Segment {
    pub(crate) file: Arc<dyn BlockFile>,
    /// Final path of the segment. While a new segment is being prepared, its file still has a
    /// temporary name.
    pub(crate) path: PathBuf,
    pub(crate) sequence: u64,
    /// The index in the file name: 0 for the first segment, and otherwise the index after the end
    /// of the log when the segment was started. The segment can still hold entries with lower
    /// indexes, which overwrite entries of earlier segments.
    pub(crate) index: LogIndex,
}

/// The result of reading the next record.
#[derive(Debug)]
pub(crate) enum Next {
    /// A valid record, and the offset in the segment at which its length field starts.
    Record(Record, u64),
    /// The last segment ends with a record that was only partly written. The record starts at the
    /// reader's current offset.
    Torn,
    /// The last segment ends properly, with zeros or at the end of the file.
    End,
    /// A length field of zero ends the last segment, but nonzero bytes follow within
    /// [`CHUNK_BYTES`]. Either a crash interrupted a write of several records, and only its later
    /// sectors reached the disk, or the segment is corrupt. Go's etcd silently overwrites such
    /// bytes.
    EndWithRest,
}

/// Reads the records of several segments in order.
pub(crate) struct RecordReader<'a> {
    segments: &'a [Segment],
    /// Position of the current segment in `segments`.
    current: usize,
    /// The part of the current segment that is in memory.
    chunk: Chunk,
    /// Offset after the last valid record of the current segment.
    offset: u64,
    /// Whether the metadata record of the current segment was read.
    head_read: bool,
    crc: u32,
}

impl<'a> RecordReader<'a> {
    pub(crate) fn new(segments: &'a [Segment]) -> Result<Self, WalError> {
        let chunk = match segments.first() {
            Some(first) => Chunk::open(first)?,
            None => Chunk::default(),
        };
        Ok(Self { segments, current: 0, chunk, offset: 0, head_read: false, crc: 0 })
    }

    /// Creates a reader for a single segment that starts at `offset`, where the running checksum is
    /// `crc`. The reader treats the offset `end` as the end of the file.
    pub(crate) fn resume(
        segment: &'a Segment,
        offset: u64,
        crc: u32,
        end: u64,
    ) -> Result<Self, WalError> {
        let mut reader = Self::new(std::slice::from_ref(segment))?;
        // The file is shorter than `offset` if it was truncated after the caller's previous read,
        // which happens to a purged segment. The file is then treated as ending at `offset`, so
        // that `len - offset` cannot underflow.
        reader.chunk.len = reader.chunk.len.min(end).max(offset);
        Ok(Self { offset, head_read: offset > 0, crc, ..reader })
    }

    /// Returns the path of the current segment.
    pub(crate) fn path(&self) -> &'a Path {
        self.segments.get(self.current).map_or(Path::new(""), |segment| &segment.path)
    }

    /// Returns the offset after the last valid record of the current segment.
    pub(crate) fn offset(&self) -> u64 {
        self.offset
    }

    /// Returns the running checksum of everything read so far.
    pub(crate) fn crc(&self) -> u32 {
        self.crc
    }

    /// Reads the next record.
    pub(crate) fn next(&mut self) -> Result<Next, WalError> {
        loop {
            // `current` never moves past the last segment, so this returns only if there are no
            // segments at all.
            let Some(segment) = self.segments.get(self.current) else { return Ok(Next::End) };
            let left = self.chunk.len - self.offset;
            let field = self.length_field(segment, left.min(HEADER_LEN))?;

            // The file ends inside the length field.
            if field != 0 && left < HEADER_LEN {
                return self.torn_or("a length field of 8 bytes", format!("{left} bytes"));
            }
            if field != 0 {
                return self.read_record(segment, field);
            }

            // A length field of zero, or the end of the file, ends the segment.
            if self.is_last() {
                return self.end(segment);
            }

            // The running checksum continues into the next segment. If corruption zeroed the length
            // field and so hid further records, the checksum record at the start of the next
            // segment will not match.
            self.current += 1;
            self.chunk = Chunk::open(&self.segments[self.current])?;
            self.offset = 0;
            self.head_read = false;
        }
    }

    fn end(&mut self, segment: &Segment) -> Result<Next, WalError> {
        let len = (self.chunk.len - self.offset).min(CHUNK_BYTES);
        let rest = self.chunk.read(segment, self.offset, len)?;
        if !self.head_read {
            // The segment ends before its header (the checksum and metadata records) is complete.
            // If the writer appended to it, the result could not be read without the earlier
            // segments.
            return Err(
                self.corrupt("checksum and metadata records", "zeros or the end of the file")
            );
        }

        Ok(if rest.iter().all(|byte| *byte == 0) { Next::End } else { Next::EndWithRest })
    }

    fn is_last(&self) -> bool {
        self.current + 1 == self.segments.len()
    }

    /// Reads the length field of the next record. If the file ends inside the field, the missing
    /// bytes are taken as zeros.
    fn length_field(&mut self, segment: &Segment, len: u64) -> Result<u64, WalError> {
        let bytes = self.chunk.read(segment, self.offset, len)?;
        let mut field = [0; 8];
        field[..bytes.len()].copy_from_slice(bytes);
        Ok(u64::from_le_bytes(field))
    }

    fn read_record(&mut self, segment: &Segment, field: u64) -> Result<Next, WalError> {
        // A length field is aligned to 8 bytes and so lies within one sector, which a crash cannot
        // leave half written. So if the padding in the field does not fit the length in the field,
        // the cause is corruption.
        let (len, padding) = record::split_length_field(field);
        if !record::is_exact_length_field(field) {
            return Err(
                self.corrupt("a length field with matching padding", format!("{field:016x}"))
            );
        }

        let left = self.chunk.len - self.offset - HEADER_LEN;
        let short = len + padding > left;
        let body_len = if short { left } else { len + padding };
        let body_at = self.offset + HEADER_LEN;
        let body = self.chunk.share(segment, body_at, body_len)?;
        if short {
            // The file ends inside the record: the write was torn, or the length is corrupt.
            let expected = format!("a record of {len} bytes and {padding} of padding");
            let found = format!("{left} bytes to the end of the file");
            let torn = true;
            return self.classify(field, &body, torn, expected, found);
        }

        // A torn write leaves sectors of zeros inside the record. Depending on their position, the
        // record fails to decode or has a wrong checksum.
        let unpadded = usize::try_from(len).expect("the bytes of the body are in memory");
        let record = match Record::decode(&body.slice(..unpadded)) {
            Ok(record) => record,
            Err(error) => {
                let torn = self.has_unwritten_sector(segment, body_at, len)?;
                return self.classify(field, &body, torn, "a log record".into(), error.to_string());
            }
        };
        // If the checksum matches, `check_crc` also advances the running checksum past this record.
        if let Some((expected, found)) = self.check_crc(&record) {
            // A checksum record is part of a segment's header, which is synced before the segment
            // gets its name. So a crash cannot have left it partly written.
            let is_crc_record = Kind::from_number(record.kind) == Some(Kind::Crc);
            let torn = !is_crc_record && self.has_unwritten_sector(segment, body_at, len)?;
            return self.classify(field, &body, torn, expected, found);
        }

        self.head_read |= Kind::from_number(record.kind) == Some(Kind::Metadata);
        let at = self.offset;
        self.offset = body_at + body_len;
        Ok(Next::Record(record, at))
    }

    /// Updates the running checksum with the record. If the checksum in the record differs, leaves
    /// the running checksum unchanged, and returns the expected and the found checksum.
    fn check_crc(&mut self, record: &Record) -> Option<(String, String)> {
        let is_crc_record = Kind::from_number(record.kind) == Some(Kind::Crc);
        let crc =
            if is_crc_record { self.crc } else { crc32c::crc32c_append(self.crc, &record.data) };

        // When reading starts in the middle of the log, the running checksum is still 0. The
        // checksum record of the first segment that is read is then accepted without verification.
        let starts_reading = is_crc_record && crc == 0;
        if !starts_reading && crc != record.crc {
            return Some((format!("checksum {crc:08x}"), format!("{:08x}", record.crc)));
        }

        self.crc = record.crc;
        None
    }

    /// Whether a sector of the record body (`len` bytes at `body_at`) looks as if it was never
    /// written. Segments are preallocated, so such a sector reads as zeros.
    ///
    /// A record may also legitimately end in zeros, which fill its share of its last sector. So,
    /// unlike etcd, this function examines the last sector up to the sector's end: a later record
    /// there proves that the sector was written.
    fn has_unwritten_sector(
        &mut self,
        segment: &Segment,
        body_at: u64,
        len: u64,
    ) -> Result<bool, WalError> {
        let end = (body_at + len).next_multiple_of(SECTOR_BYTES).min(self.chunk.len);
        Ok(has_zero_sector(self.chunk.read(segment, body_at, end - body_at)?, body_at))
    }

    /// Decides whether an invalid record is torn (partly written because of a crash) or corrupt.
    /// `torn` says whether a part of the record seems to be missing.
    ///
    /// A record also seems incomplete if corruption has increased its length field, so that it
    /// extends into the zeros after the log. Cutting the log off at that record would discard the
    /// valid records after it. So the record counts as torn only if the written part of its body
    /// does not contradict the length field.
    fn classify(
        &self,
        field: u64,
        body: &[u8],
        torn: bool,
        expected: String,
        found: String,
    ) -> Result<Next, WalError> {
        // A record states its length twice: in the length field, and in the protobuf encoding of
        // its body. If the second length did not reach the disk or cannot be decoded, nothing
        // contradicts the first.
        let (len, _) = record::split_length_field(field);
        let announced = announced_len(arrived(body, self.offset));
        let lengths_agree = announced.is_none_or(|announced| announced == len);
        if torn && lengths_agree {
            self.torn_or(expected, found)
        } else {
            Err(self.corrupt(expected, found))
        }
    }

    /// Reports the current record as torn if a crash can explain that, and as corrupt otherwise.
    fn torn_or(
        &self,
        expected: impl Into<String>,
        found: impl Into<String>,
    ) -> Result<Next, WalError> {
        // A segment is synced before the next segment is created, and its header is durable before
        // the segment gets its name. So only the last segment can be torn, after its header. A log
        // that was written with `--unsafe-no-fsync` has no such guarantee, but is judged alike.
        let possible = self.is_last() && self.head_read;
        if possible { Ok(Next::Torn) } else { Err(self.corrupt(expected, found)) }
    }

    fn corrupt(&self, expected: impl Into<String>, found: impl Into<String>) -> WalError {
        WalError::corrupt(self.path(), self.offset, expected, found)
    }
}

/// Splits `bytes`, which were read at the file offset `at`, at the sector boundaries. Returns
/// whether any piece is all zeros.
fn has_zero_sector(bytes: &[u8], at: u64) -> bool {
    let mut rest = bytes;
    let mut room = SECTOR_BYTES - at % SECTOR_BYTES;
    while !rest.is_empty() {
        let len = usize::try_from(room).map_or(rest.len(), |room| room.min(rest.len()));
        let (sector, after) = rest.split_at(len);
        if sector.iter().all(|byte| *byte == 0) {
            return true;
        }
        rest = after;
        room = SECTOR_BYTES;
    }
    false
}

/// Returns the beginning of a record's body that was certainly written: the bytes in the same
/// sector as the record's length field, and the next sector unless it contains only zeros.
fn arrived(body: &[u8], frame_at: u64) -> &[u8] {
    let room = (SECTOR_BYTES - frame_at % SECTOR_BYTES).saturating_sub(HEADER_LEN);
    let first = usize::try_from(room).map_or(body.len(), |room| room.min(body.len()));
    let sector = usize::try_from(SECTOR_BYTES).unwrap_or(usize::MAX);
    let second = first.saturating_add(sector).min(body.len());

    let end = if body[first..second].iter().all(|byte| *byte == 0) { first } else { second };
    &body[..end]
}

/// Computes the length of a whole record from `start`, the first bytes of its protobuf encoding,
/// using the length prefix of the data field. `None` if `start` is malformed or ends before that
/// prefix.
fn announced_len(start: &[u8]) -> Option<u64> {
    // The protobuf tags of a record's three fields.
    const KIND_TAG: u64 = 0x08;
    const CRC_TAG: u64 = 0x10;
    const DATA_TAG: u64 = 0x1a;

    let mut rest = start;
    loop {
        match decode_varint(&mut rest).ok()? {
            KIND_TAG | CRC_TAG => decode_varint(&mut rest).ok().map(drop)?,
            // The data is the last field, so the record ends where the data ends.
            DATA_TAG => {
                let len = decode_varint(&mut rest).ok()?;
                return Some(len.saturating_add((start.len() - rest.len()) as u64));
            }
            _ => return None,
        }
    }
}

/// The part of a segment that is in memory.
#[derive(Default)]
struct Chunk {
    /// Length of the whole segment file, or the end that [`RecordReader::resume`] has set instead.
    len: u64,
    /// Offset in the segment at which the part in memory starts.
    start: u64,
    bytes: Bytes,
}

impl Chunk {
    fn open(segment: &Segment) -> Result<Self, WalError> {
        let len = segment
            .file
            .len()
            .map_err(|source| WalError::io("measure wal segment", &segment.path, source))?;
        Ok(Self { len, start: 0, bytes: Bytes::new() })
    }

    /// Returns the bytes of a range, which must lie inside the file.
    fn read(&mut self, segment: &Segment, at: u64, len: u64) -> Result<&[u8], WalError> {
        self.load(segment, at, len).map(|range| &self.bytes[range])
    }

    /// Like [`Self::read`], but the result shares the buffer of this chunk and keeps it allocated.
    fn share(&mut self, segment: &Segment, at: u64, len: u64) -> Result<Bytes, WalError> {
        self.load(segment, at, len).map(|range| self.bytes.slice(range))
    }

    /// Makes sure that a range is in memory, and returns its position there.
    fn load(&mut self, segment: &Segment, at: u64, len: u64) -> Result<Range<usize>, WalError> {
        let inside = at >= self.start && at + len <= self.start + self.bytes.len() as u64;
        if !inside {
            let wanted = len.max(CHUNK_BYTES).min(self.len - at);
            let wanted = usize::try_from(wanted).map_err(|_| {
                WalError::corrupt(
                    &segment.path,
                    at,
                    "a record that fits in memory",
                    wanted.to_string(),
                )
            })?;

            // Records that were returned earlier may still share the old buffer. It is reused only
            // if none does.
            let mut bytes = std::mem::take(&mut self.bytes).try_into_mut().unwrap_or_default();
            bytes.resize(wanted, 0);
            segment
                .file
                .read_exact_at(at, &mut bytes)
                .map_err(|source| WalError::io("read wal segment", &segment.path, source))?;
            self.start = at;
            self.bytes = bytes.freeze();
        }

        let from = usize::try_from(at - self.start).expect("inside the part in memory");
        let to = from + usize::try_from(len).expect("inside the part in memory");
        Ok(from..to)
    }
}
