//! Recovers a member's hard state and last entry position from a corrupt log.
//!
//! Records begin at multiples of eight bytes, so the next record after a corrupt part can be found
//! by trying each such offset. Each record stores the running checksum, so the first record found
//! provides the checksum with which the record after it is verified.

use std::path::Path;

use bytes::Bytes;
use disk::{Disk, OpenMode};
use proto::raftpb::{Entry, HardState};
use types::{LogIndex, Term};

use crate::WalError;
use crate::record::{self, Kind, Metadata, Record, WalSnapshot};
use crate::replay::{checked_kind, list_segments};

/// The state recovered from a log's intact records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Salvage {
    /// The member that the log belongs to.
    pub metadata: Option<Metadata>,
    /// The last hard state.
    pub hard_state: HardState,
    /// Term and index of the last entry, or of a snapshot record that is ahead of that entry.
    pub last_entry: (Term, LogIndex),
    has_last_state: bool,
    has_last_entry: bool,
}

impl Salvage {
    /// Reads all segments in a directory, one at a time, and changes nothing.
    ///
    /// # Errors
    /// File system errors.
    pub fn read(disk: &dyn Disk, dir: &Path) -> Result<Self, WalError> {
        let mut salvage = Self::default();
        for (name, ..) in list_segments(disk, dir)? {
            let path = dir.join(name);
            let bytes = disk.open(&path, OpenMode::Read).and_then(|file| file.read_all());
            salvage.segment(&bytes.map_err(|error| WalError::io("read", &path, error))?);
        }
        Ok(salvage)
    }

    /// Whether `hard_state` and `last_entry` are known to be the newest that the member wrote. They
    /// are not if either was not found, or if unreadable bytes follow it, which may have held a
    /// newer value.
    ///
    /// Records that have vanished from the end of the log, leaving zeros or a shorter file, cannot
    /// be noticed here. The caller must rule that out in another way.
    #[must_use]
    pub fn has_end(&self) -> bool {
        self.has_last_state && self.has_last_entry
    }

    fn segment(&mut self, bytes: &Bytes) {
        // The preallocated zeros after the last record are not corruption.
        let end = bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0);
        let mut at = 0;
        let mut crc = 0;

        while at <= end {
            // Where no record can be decoded, the search continues at the next multiple of 8. The
            // empty record that stands in for those bytes has the unknown kind 0, so it is never
            // added.
            let (record, len) = frame(bytes, at).unwrap_or((Record::default(), 8));

            // Each record is checked against the checksum stored in the record before it, so
            // corruption does not invalidate the rest of the segment. The first record has no
            // predecessor. The first record after undecodable bytes has none either, so it is
            // rejected, and only supplies the checksum for the record after it.
            let is_intact = at == 0 || crc32c::crc32c_append(crc, &record.data) == record.crc;
            crc = record.crc;

            // `add` is what stores the record's content in `self`.
            let was_added = is_intact && self.add(record, at as u64).is_some();
            if !was_added {
                // The unreadable bytes may have held a newer hard state or entry.
                self.has_last_state = false;
                self.has_last_entry = false;
            }
            at += len;
        }
    }

    /// Adds an intact record to the recovered state. Returns `None` if its content is invalid.
    fn add(&mut self, record: Record, at: u64) -> Option<()> {
        match checked_kind(&record, at)? {
            Kind::Crc => {}
            // The first record of a segment is accepted without verifying its checksum. It must be
            // a checksum record, so any other kind at offset 0 is corruption.
            _ if at == 0 => return None,
            Kind::Metadata => self.metadata = Some(Metadata::decode(&record.data).ok()?),
            Kind::State => {
                self.hard_state = HardState::decode(record.data).ok()?;
                self.has_last_state = true;
            }
            Kind::Entry => {
                let Entry { term, index, .. } = Entry::decode(record.data).ok()?;
                self.last_entry = (Term(term), LogIndex(index));
                self.has_last_entry = true;
            }
            Kind::Snapshot => {
                // A snapshot from the leader can be ahead of the last entry.
                let WalSnapshot { term, index, .. } = WalSnapshot::decode(&record.data).ok()?;
                self.last_entry = self.last_entry.max((Term(term), LogIndex(index)));
            }
        }
        Some(())
    }
}

/// Returns the record that begins at `at`, and its size with length field and padding.
fn frame(bytes: &Bytes, at: usize) -> Option<(Record, usize)> {
    let (field, rest) = bytes.get(at..)?.split_first_chunk()?;
    let field = u64::from_le_bytes(*field);
    if !record::is_exact_length_field(field) {
        return None;
    }

    let (len, _) = record::split_length_field(field);
    let body = rest.get(..usize::try_from(len).ok()?)?;
    let record = Record::decode(&bytes.slice_ref(body)).ok()?;
    Some((record, 8 + body.len().next_multiple_of(8)))
}
