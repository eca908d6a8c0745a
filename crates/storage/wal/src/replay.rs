//! Restores the state of a member from the records of its log.
//!
//! Owns:       nothing after the replay has ended.
//! Uses:       `reader`, `record`, `spill`.
//! Never:      writes to the log.
//! Invariants: entries are contiguous, starting after the snapshot; an entry replaces an earlier
//!             one with the same index.
//! Source:     internals/disk-formats.md.

use std::path::Path;

use bytes::Bytes;
use disk::{Disk, OpenMode};
use proto::raftpb::{DecodeError, Entry, HardState};
use types::{LogIndex, Term};

use crate::reader::{Next, RecordReader, Segment};
use crate::record::{Kind, METADATA_AT, Metadata, Record, WalSnapshot};
use crate::spill::Spill;
use crate::{WalError, names};

/// The highest log index that is accepted in a record. It is far below `u64::MAX`, so that adding
/// to an index from the log cannot overflow.
const INDEX_MAX: LogIndex = LogIndex(u64::MAX / 2);

/// The state of a member, as restored from a snapshot record and the log after it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Replay {
    /// The member that the log belongs to.
    pub metadata: Metadata,
    /// The last recorded hard state; zeros if there is none.
    pub hard_state: HardState,
    /// Entries after the snapshot, without gaps.
    pub entries: Vec<Entry>,
    /// The snapshot record from which replay of the log started. Includes the cluster configuration
    /// if the record has one.
    pub snapshot: WalSnapshot,
    /// The highest index of any snapshot record that was read.
    pub newest_record: LogIndex,
    /// Whether the end of the log was cut off: a partly written record, or nonzero bytes after a
    /// length field of zero. A copy of the original segment is kept as `.broken`. Always `false`
    /// after [`crate::Wal::read`], which ignores such an end and changes nothing.
    pub repaired: bool,
}

/// The position at which reading of the log ended and writing continues.
pub(crate) struct End {
    pub(crate) offset: u64,
    pub(crate) crc: u32,
    pub(crate) tail: Tail,
    /// The metadata record exactly as found in the log, to be repeated at the start of further
    /// segments.
    pub(crate) metadata: Bytes,
    /// Index of the last entry or snapshot record in the log.
    pub(crate) last_index: LogIndex,
}

/// What follows the last valid record of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tail {
    /// Zeros, or the end of the file.
    Clean,
    /// A length field of zero, followed by other bytes.
    Rest,
    /// A partly written record.
    Torn,
}

/// Returns names, sequence numbers and first indexes of the segments in a directory, in order.
pub(crate) fn list_segments(
    disk: &dyn Disk,
    dir: &Path,
) -> Result<Vec<(String, u64, LogIndex)>, WalError> {
    let names = disk.list(dir).map_err(|source| WalError::io("list wal directory", dir, source))?;
    let mut segments: Vec<_> = names
        .into_iter()
        .filter_map(|name| names::parse_segment(&name).map(|(seq, index)| (name, seq, index)))
        .collect();
    segments.sort_by_key(|(_, sequence, _)| *sequence);
    Ok(segments)
}

/// Opens the segment that covers the log index `index`, and all later segments.
pub(crate) fn open_segments(
    disk: &dyn Disk,
    dir: &Path,
    index: LogIndex,
    mode: OpenMode,
) -> Result<Vec<Segment>, WalError> {
    let listed = list_segments(disk, dir)?;
    let first = listed.iter().rposition(|(_, _, start)| *start <= index);
    let first = first.ok_or_else(|| WalError::SegmentNotFound { dir: dir.into(), index })?;
    open_listed(disk, dir, &listed[first..], mode)
}

/// Opens segments; their sequence numbers must be contiguous.
pub(crate) fn open_listed(
    disk: &dyn Disk,
    dir: &Path,
    listed: &[(String, u64, LogIndex)],
    mode: OpenMode,
) -> Result<Vec<Segment>, WalError> {
    for pair in listed.windows(2) {
        let (_, after, _) = pair[0];
        let (_, found, _) = pair[1];
        if after.checked_add(1) != Some(found) {
            return Err(WalError::SequenceGap { dir: dir.into(), after, found });
        }
    }

    let open = |(name, sequence, index): &(String, u64, LogIndex)| {
        let path = dir.join(name);
        let file = disk
            .open(&path, mode)
            .map_err(|source| WalError::io("open wal segment", &path, source))?;
        Ok(Segment { file, path, sequence: *sequence, index: *index })
    };
    listed.iter().map(open).collect()
}

/// Opens and reads the log after the snapshot `start`. `claim` gets the segments before they are
/// read, so that a writer can lock them. Without `spill`, all entries are in memory.
pub(crate) fn open_and_replay(
    disk: &dyn Disk,
    dir: &Path,
    start: &WalSnapshot,
    mode: OpenMode,
    spill: Option<&Spill>,
    claim: impl Fn(&[Segment]) -> Result<(), WalError>,
) -> Result<(Vec<Segment>, Replay, End), WalError> {
    let read = |segments: Vec<Segment>| {
        claim(&segments)?;
        replay(dir, &segments, start, spill.cloned()).map(|(replay, end)| (segments, replay, end))
    };

    match read(open_segments(disk, dir, LogIndex(start.index), mode)?) {
        // The snapshot's record can lie before the segment that covers its index. Suppose that a
        // crash interrupts the installation of snapshot 100 after its record was written. The
        // member then receives the entries up to 100 instead, and may start a new segment at entry
        // 90. So the replay is repeated with all segments.
        Err(WalError::SnapshotNotFound { .. }) => {
            read(open_listed(disk, dir, &list_segments(disk, dir)?, mode)?)
        }
        result => result,
    }
}

/// Restores the state of a member from the log after the snapshot `start`.
fn replay(
    dir: &Path,
    segments: &[Segment],
    start: &WalSnapshot,
    spill: Option<Spill>,
) -> Result<(Replay, End), WalError> {
    let mut reader = RecordReader::new(segments)?;
    let mut state = State {
        dir,
        start,
        found: None,
        metadata: None,
        last_index: LogIndex(0),
        replay: Replay::default(),
        spill,
    };

    let tail = loop {
        match reader.next()? {
            Next::Record(record, at) => state.record(&reader, record, at)?,
            Next::Torn => break Tail::Torn,
            Next::EndWithRest => break Tail::Rest,
            Next::End => break Tail::Clean,
        }
    };

    let State { found, metadata, last_index, mut replay, .. } = state;

    // The reader fails unless the last segment has a metadata record. So the record can be missing
    // here only if there were no segments, because they were deleted before `open_and_replay`
    // listed them a second time.
    let Some(metadata) = metadata else {
        return Err(corrupt(&reader, 0, "a metadata record", "none"));
    };
    // A member writes a record to its log for each snapshot that it takes or installs. If the log
    // has no record of `start`, nothing shows that the log and the snapshot belong together.
    let not_found = || WalError::SnapshotNotFound { dir: dir.into(), index: LogIndex(start.index) };
    replay.snapshot = found.ok_or_else(not_found)?;

    // Terms never decrease along a log. If the first entry after the snapshot has a lower term than
    // the snapshot, this member received the snapshot from a later leader, and its own entries
    // after that index were never committed.
    if replay.entries.first().is_some_and(|entry| entry.term < start.term) {
        replay.entries.clear();
    }
    if let Some(last) = replay.entries.last() {
        assert_eq!(last.index, start.index + replay.entries.len() as u64, "gap between entries");
    }

    let offset = reader.offset();
    let crc = reader.crc();
    Ok((replay, End { offset, crc, tail, metadata, last_index }))
}

/// Returns all snapshot records at or below the commit index, oldest first.
pub(crate) fn snapshots(segments: &[Segment]) -> Result<Vec<WalSnapshot>, WalError> {
    let mut reader = RecordReader::new(segments)?;
    let mut found = Vec::new();
    let mut hard_state = HardState::default();
    // The loop stops at every kind of end of the log, including a partly written record.
    while let Next::Record(record, at) = reader.next()? {
        match kind_of(&reader, &record, at)? {
            Kind::Snapshot => found.push(decoded(&reader, at, WalSnapshot::decode(&record.data))?),
            Kind::State => hard_state = decoded(&reader, at, HardState::decode(record.data))?,
            Kind::Metadata | Kind::Entry | Kind::Crc => {}
        }
    }

    // A crash can interrupt the installation of a received snapshot after its record was written,
    // but before the hard state that commits it. A member must not start from that snapshot.
    found.retain(|snapshot| snapshot.index <= hard_state.commit);
    Ok(found)
}

/// The state of a replay while records are being read.
struct State<'a> {
    dir: &'a Path,
    start: &'a WalSnapshot,
    /// The record of the snapshot `start`, once it was found in the log.
    found: Option<WalSnapshot>,
    metadata: Option<Bytes>,
    last_index: LogIndex,
    replay: Replay,
    spill: Option<Spill>,
}

impl State<'_> {
    fn record(
        &mut self,
        reader: &RecordReader<'_>,
        record: Record,
        at: u64,
    ) -> Result<(), WalError> {
        match kind_of(reader, &record, at)? {
            Kind::Crc => Ok(()),
            Kind::Metadata => self.metadata(reader, record.data, at),
            Kind::Entry => {
                let entry = decoded(reader, at, Entry::decode(record.data))?;
                check_index(reader, at, LogIndex(entry.index))?;
                self.entry(reader, entry, at)
            }
            Kind::State => {
                self.replay.hard_state = decoded(reader, at, HardState::decode(record.data))?;
                Ok(())
            }
            Kind::Snapshot => {
                let snapshot = decoded(reader, at, WalSnapshot::decode(&record.data))?;
                check_index(reader, at, LogIndex(snapshot.index))?;
                self.snapshot(snapshot)
            }
        }
    }

    fn metadata(
        &mut self,
        reader: &RecordReader<'_>,
        data: Bytes,
        at: u64,
    ) -> Result<(), WalError> {
        let metadata = decoded(reader, at, Metadata::decode(&data))?;
        if self.metadata.is_some() && metadata != self.replay.metadata {
            return Err(WalError::MetadataConflict { file: reader.path().into(), offset: at });
        }

        self.replay.metadata = metadata;
        // `data` is a part of the reader's large buffer, which must not live as long as the log.
        self.metadata = Some(Bytes::copy_from_slice(&data));
        Ok(())
    }

    /// Adds an entry. It replaces an earlier entry with the same index and all entries after that
    /// index, as when a new leader overwrites uncommitted entries.
    fn entry(&mut self, reader: &RecordReader<'_>, entry: Entry, at: u64) -> Result<(), WalError> {
        self.last_index = LogIndex(entry.index);

        // The entry after the snapshot has position 0 in `entries`.
        let Some(position) =
            entry.index.checked_sub(self.start.index).and_then(|n| n.checked_sub(1))
        else {
            // The snapshot covers this entry, so it is not kept. But an entry overwrites everything
            // from its index on, so the entries collected so far, which all have higher indexes,
            // are no longer valid.
            self.replay.entries.clear();
            return Ok(());
        };

        let entries = &mut self.replay.entries;
        match usize::try_from(position) {
            Ok(position) if position <= entries.len() => entries.truncate(position),
            // Entries are missing before this entry: the log is corrupt, or it continues from a
            // received snapshot that is newer than `start`.
            _ => {
                let next = self.start.index + entries.len() as u64 + 1;
                let expected = format!("an entry with index {next} or lower");
                return Err(corrupt(reader, at, expected, format!("index {}", entry.index)));
            }
        }
        entries.push(entry);
        if let Some(spill) = &mut self.spill {
            spill.added(entries);
        }
        Ok(())
    }

    fn snapshot(&mut self, snapshot: WalSnapshot) -> Result<(), WalError> {
        self.last_index = self.last_index.max(LogIndex(snapshot.index));
        self.replay.newest_record = self.replay.newest_record.max(LogIndex(snapshot.index));

        if snapshot.index != self.start.index {
            return Ok(());
        }
        // A snapshot covers only committed entries, so two snapshots at one index have the same
        // term. Otherwise the snapshot file and the log do not belong together.
        if snapshot.term != self.start.term {
            return Err(WalError::SnapshotMismatch {
                dir: self.dir.into(),
                index: LogIndex(snapshot.index),
                expected: Term(self.start.term),
                found: Term(snapshot.term),
            });
        }
        self.found = Some(snapshot);
        Ok(())
    }
}

fn check_index(reader: &RecordReader<'_>, at: u64, index: LogIndex) -> Result<(), WalError> {
    if index > INDEX_MAX {
        return Err(corrupt(reader, at, format!("an index up to {INDEX_MAX}"), index.to_string()));
    }
    Ok(())
}

pub(crate) fn kind_of(
    reader: &RecordReader<'_>,
    record: &Record,
    at: u64,
) -> Result<Kind, WalError> {
    let found = || format!("type {}", record.kind);
    checked_kind(record, at).ok_or_else(|| {
        corrupt(reader, at, "a record of type 1 to 5 that fits its content", found())
    })
}

/// Returns the kind of the record at offset `at`; `None` if the kind is unknown or does not fit the
/// record's position and content. This check is needed because the checksum does not cover the
/// kind.
pub(crate) fn checked_kind(record: &Record, at: u64) -> Option<Kind> {
    let kind = Kind::from_number(record.kind)?;

    // Entries and hard states both begin with three numbers, so each decodes as the other. The
    // first number (tag 0x08) is an entry's type, or a hard state's term. The second (tag 0x10) is
    // an entry's term, or a hard state's vote.
    let has_data = || Entry::decode(record.data.clone()).is_ok_and(|entry| !entry.data.is_empty());
    let is_plausible = match (kind, &record.data[..]) {
        // An entry of a type other than 0 is a configuration change, which in etcd always has data.
        // Without data, the record is a hard state with a corrupt kind.
        (Kind::Entry, [0x08, 1..=0xff, ..]) => has_data(),
        // A member cannot have voted in term 0, so the record is a normal entry (type 0) with a
        // corrupt kind.
        (Kind::State, [0x08, 0, 0x10, 1..=0xff, ..]) => false,
        // A hard state of term 1 begins with the same bytes as a configuration change (entry type
        // 1). Only the configuration change has data.
        (Kind::State, [0x08, 1, ..]) => !has_data(),
        // Entries and hard states that begin in any other way, and all other kinds of record, get
        // no check of their content here.
        _ => true,
    };

    // Every segment has exactly one metadata record, at a fixed offset.
    let fits_position = (kind == Kind::Metadata) == (at == METADATA_AT);
    (is_plausible && fits_position).then_some(kind)
}

pub(crate) fn decoded<T>(
    reader: &RecordReader<'_>,
    at: u64,
    result: Result<T, DecodeError>,
) -> Result<T, WalError> {
    result.map_err(|error| corrupt(reader, at, "a raft message", error.to_string()))
}

fn corrupt(
    reader: &RecordReader<'_>,
    at: u64,
    expected: impl Into<String>,
    found: impl Into<String>,
) -> WalError {
    WalError::corrupt(reader.path(), at, expected, found)
}
