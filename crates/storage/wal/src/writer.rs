//! The log of a running member: appends, group commits, new segments and the release of old ones.
//!
//! A segment is one file of the log, and the tail is the last segment. A group commit is one flush:
//! it writes all queued records together.
//!
//! Owns:       the open segments and their locks.
//! Uses:       `appender`, `disk`, `record`, `replay`.
//! Never:      decides when to sync; continues after a failed write or sync.
//! Invariants: after its last record, the last segment contains only zeros; segments have
//!             contiguous sequence numbers; the header of a segment is durable before the segment
//!             gets its name.
//! Source:     internals/disk-formats.md.

mod appender;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use disk::{BlockFile, Disk, LockKind, OpenMode};
use proto::raftpb::{Entry, HardState};
use types::LogIndex;

use crate::reader::Segment;
use crate::record::{self, Kind, Metadata, WalSnapshot};
use crate::replay::{self, End, Replay, Tail};
use crate::spill::Spill;
use crate::{Scrubber, WalError, names};
use appender::Appender;

/// Size in bytes at which a segment ends and the next one is started. New segments are preallocated
/// with this size.
const SEGMENT_BYTES: u64 = 64_000_000;

/// Name under which the next segment is prepared.
const NEXT_SEGMENT: &str = "0.tmp";

/// Settings for writing a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// Size in bytes at which a new segment is started. The size is checked after each flush, so a
    /// segment may exceed it by the records of one flush.
    pub segment_bytes: u64,
    /// Whether to never sync the log to disk (`--unsafe-no-fsync`).
    pub no_sync: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self { segment_bytes: SEGMENT_BYTES, no_sync: false }
    }
}

/// An open log, locked against use by other processes.
pub struct Wal {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    options: Options,
    /// The locked segments, oldest first; the last one is being written. Never empty.
    segments: Vec<Segment>,
    /// The end of the last segment, with the records that the next flush will write.
    appender: Appender,
    /// Running checksum of all records, including the queued ones.
    crc: u32,
    /// Buffer for a hard state, or for the fields of an entry that come before its data.
    fields: Vec<u8>,
    /// Bytes of records written since the log was opened.
    written: u64,
    /// Whether something was written since the last sync.
    dirty: bool,
    metadata: Bytes,
    hard_state: HardState,
    /// Index of the last appended entry, or of a later snapshot. The index after it goes into the
    /// file name of the next segment.
    last_index: LogIndex,
    /// The highest index of any snapshot record. An entry directly after this index leaves no gap,
    /// even if `last_index` is lower.
    snapshot_index: LogIndex,
    failed: bool,
}

impl Wal {
    /// Returns whether the directory contains a log; `false` for a missing directory.
    ///
    /// # Errors
    /// File system errors.
    pub fn exists(disk: &dyn Disk, dir: &Path) -> io::Result<bool> {
        match disk.list(dir) {
            Ok(names) => Ok(names.iter().any(|name| name.ends_with(names::SEGMENT_SUFFIX))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Durably creates a log with its first segment and the record of the empty snapshot. The
    /// segment gets its final name when it is complete, so a crash leaves either the whole log or
    /// none.
    ///
    /// `dir` may exist, may be a mount point, and may contain other files, which are not changed.
    /// (etcd instead renames a complete directory, which is impossible for a mount point.)
    ///
    /// # Errors
    /// `dir` already contains a log, or an operation of the file system fails.
    pub fn create(
        disk: Arc<dyn Disk>,
        dir: &Path,
        metadata: Metadata,
        options: Options,
    ) -> Result<Self, WalError> {
        let failed = |source| WalError::io("create wal directory", dir, source);
        if Self::exists(&*disk, dir).map_err(failed)? {
            return Err(WalError::AlreadyExists { dir: dir.into() });
        }

        // An earlier attempt, by this server or by Go's etcd, may have crashed and left files.
        disk.create_dir_all(dir).map_err(failed)?;
        remove_unfinished(&*disk, dir);
        remove_stale_next_segments(&*disk, dir)?;

        let prepared = dir.join(NEXT_SEGMENT);
        let created = Self::create_in(Arc::clone(&disk), dir, &prepared, metadata, options);
        if created.is_err() {
            // The unfinished file is deleted, because it has the size of a whole segment and the
            // disk may be full.
            let _ = disk.remove_file(&prepared);
        }
        created
    }

    fn create_in(
        disk: Arc<dyn Disk>,
        dir: &Path,
        prepared: &Path,
        metadata: Metadata,
        options: Options,
    ) -> Result<Self, WalError> {
        let file = create_segment(&*disk, prepared, options)?;
        let path = dir.join(names::segment(0, LogIndex(0)));
        let segment = Segment { file, path, sequence: 0, index: LogIndex(0) };
        let appender = appender_of(&*disk, &segment, prepared, 0, options)?;
        let metadata = metadata.encode();
        let end = End { offset: 0, crc: 0, tail: Tail::Clean, metadata, last_index: LogIndex(0) };

        // Replay must find the record of the snapshot at which it starts. Until the member has a
        // real snapshot, that is the empty snapshot at index 0.
        let mut wal = Self::resume(disk, dir, options, vec![segment], appender, end);
        wal.put_head();
        wal.put(Kind::Snapshot, &WalSnapshot::default().encode());
        wal.write_pending()?;
        wal.sync_tail()?;

        wal.name_tail(prepared)?;

        // The directory itself may be new. Unless its parent is synced too, a crash could lose the
        // directory with the synced segment in it.
        if !options.no_sync {
            let parent_levels = 1;
            disk::sync_names_above(&*wal.disk, dir, parent_levels)
                .map_err(|source| WalError::io("sync directory of", dir, source))?;
        }
        Ok(wal)
    }

    /// Opens a log for appending, and reads its content after the snapshot `start`.
    ///
    /// A crash can leave a partly written record at the very end, or nonzero bytes after a length
    /// field of zero. Both are cut off, after the segment was copied to `<name>.broken`. In some
    /// cases where Go's etcd would cut off the log, this function reports corruption instead,
    /// because valid records could be lost; docs/format/wal.md lists the cases.
    ///
    /// When this function returns, nothing except zeros follows the last record. Everything that
    /// was read is durable, unless [`Options::no_sync`] is set.
    ///
    /// # Errors
    /// The log is in use or corrupt, lacks a segment, or has no record of `start` with the same
    /// term; or an operation of the file system fails.
    pub fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        start: WalSnapshot,
        options: Options,
    ) -> Result<(Self, Replay), WalError> {
        Self::open_within(disk, dir, start, options, usize::MAX)
    }

    /// Like [`Wal::open`], but the entries' data takes about `memory_bytes` of memory at most. The
    /// rest is mapped from temporary files.
    ///
    /// # Errors
    /// As [`Wal::open`].
    pub fn open_within(
        disk: Arc<dyn Disk>,
        dir: &Path,
        start: WalSnapshot,
        options: Options,
        memory_bytes: usize,
    ) -> Result<(Self, Replay), WalError> {
        // The segments are locked before a leftover `0.tmp` is removed. If another process is using
        // the log, `0.tmp` may be the next segment that the process is preparing, and must stay.
        let claim = |segments: &[Segment]| {
            segments.iter().try_for_each(|segment| lock(&segment.file, &segment.path))?;
            remove_stale_next_segments(&*disk, dir)
        };
        let spill = Spill::new(Arc::clone(&disk), dir, memory_bytes);
        let (segments, mut replay, end) =
            replay::open_and_replay(&*disk, dir, &start, OpenMode::ReadWrite, Some(&spill), claim)?;

        // An invalid end of the segment is about to be cut off. It looks like a write that a crash
        // interrupted, but may be corruption with valid records after it. The copy preserves those
        // records for an operator.
        let tail = segments.last().expect("at least one segment was opened");
        if end.tail != Tail::Clean {
            keep_broken_copy(&*disk, tail)?;
            replay.repaired = true;
        }
        zero_after(tail, &end, options)?;

        let appender = appender_of(&*disk, tail, &tail.path, end.offset, options)?;
        let wal = Self::resume(disk, dir, options, segments, appender, end);
        let wal =
            Self { hard_state: replay.hard_state, snapshot_index: replay.newest_record, ..wal };
        wal.check_invariants();
        Ok((wal, replay))
    }

    /// Reads the content of a log after the snapshot `start`, even while the log's member is
    /// running. Takes no lock and changes nothing. A partly written record at the end is ignored.
    ///
    /// # Errors
    /// A segment is missing or corrupt, or there is no record of `start`. While the member is
    /// running, the error may be temporary, because the member has just deleted a segment or is
    /// writing a record; a retry then works. File system errors are returned too.
    pub fn read(disk: &dyn Disk, dir: &Path, start: WalSnapshot) -> Result<Replay, WalError> {
        let read = replay::open_and_replay(disk, dir, &start, OpenMode::Read, None, |_| Ok(()));
        read.map(|(_, replay, _)| replay)
    }

    /// Returns the snapshot records at or below the commit index, oldest first. Takes no lock and
    /// changes nothing, and ignores a partly written record at the end.
    ///
    /// # Errors
    /// When a segment is missing between two others, is corrupt, or cannot be read. A directory
    /// without segments is not an error, and yields no snapshots.
    pub fn valid_snapshots(disk: &dyn Disk, dir: &Path) -> Result<Vec<WalSnapshot>, WalError> {
        let listed = replay::list_segments(disk, dir)?;
        replay::snapshots(&replay::open_listed(disk, dir, &listed, OpenMode::Read)?)
    }

    /// Like [`Wal::valid_snapshots`], but reads only the segment that covers the log index `index`
    /// and all later ones. Returns no snapshots when there is no such segment.
    ///
    /// # Errors
    /// When one of these segments is missing, is corrupt, or cannot be read.
    pub fn valid_snapshots_from(
        disk: &dyn Disk,
        dir: &Path,
        index: LogIndex,
    ) -> Result<Vec<WalSnapshot>, WalError> {
        match replay::open_segments(disk, dir, index, OpenMode::Read) {
            Ok(segments) => replay::snapshots(&segments),
            Err(WalError::SegmentNotFound { .. }) => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }

    /// Queues entries and then a hard state for the next flush. An empty hard state is omitted.
    ///
    /// # Errors
    /// When an earlier operation failed.
    ///
    /// # Panics
    /// If an entry would leave a gap, which would make the log unreadable.
    pub fn append(
        &mut self,
        entries: &[Entry],
        hard_state: Option<&HardState>,
    ) -> Result<(), WalError> {
        self.check_usable()?;

        for entry in entries {
            // Entries continue after the last entry or after the newest snapshot. A lower index is
            // allowed too: replay lets the later record replace the earlier entries from that index
            // on.
            let last = self.last_index.max(self.snapshot_index);
            assert!(entry.index <= last.0 + 1, "entry {} leaves a gap after {last}", entry.index);

            // The data is passed as a separate part, so that it is copied only once, into the
            // queue.
            self.fields.clear();
            entry.encode_head_into(&mut self.fields);
            let parts = [&self.fields[..], &entry.data];
            self.crc = record::put_record(self.appender.queue(), self.crc, Kind::Entry, &parts);
            self.last_index = LogIndex(entry.index);
        }

        // The hard state comes last, because its commit index may refer to these entries. If a
        // crash cuts the write short, the log then cannot have a commit index beyond its last
        // entry.
        if let Some(state) = hard_state.filter(|state| !state.is_empty()) {
            self.fields.clear();
            state.encode_into(&mut self.fields);
            let parts = [&self.fields[..]];
            self.crc = record::put_record(self.appender.queue(), self.crc, Kind::State, &parts);
            self.hard_state = *state;
        }
        Ok(())
    }

    /// Writes all queued records in one write. With `sync`, makes them and all earlier records
    /// durable, unless [`Options::no_sync`] is set. Starts a new segment when the current one is
    /// full.
    ///
    /// # Errors
    /// This or an earlier operation failed; the log can then no longer be used.
    pub fn flush(&mut self, sync: bool) -> Result<(), WalError> {
        self.check_usable()?;

        // After a failed write or sync, it is unknown which records are on disk. Only opening the
        // log again shows that, so the failure is permanent.
        let result = self.try_flush(sync);
        self.failed |= result.is_err();
        if sync && !self.failed {
            self.assert_synced();
        }
        result
    }

    /// Durably records a raft snapshot. The snapshot file must already be durable.
    ///
    /// # Errors
    /// The configuration is missing from a snapshot above index 0 (the log stays usable), or an
    /// error of [`Wal::flush`].
    pub fn save_snapshot(&mut self, snapshot: &WalSnapshot) -> Result<(), WalError> {
        self.check_usable()?;
        if snapshot.index > 0 && snapshot.conf_state.is_none() {
            return Err(WalError::SnapshotWithoutConfState { index: LogIndex(snapshot.index) });
        }

        self.put(Kind::Snapshot, &snapshot.encode());
        // A snapshot from the leader can be ahead of the last entry, and the log then continues
        // after the snapshot. A snapshot that this member took itself is usually behind the last
        // entry, and must not lower `last_index`.
        self.last_index = self.last_index.max(LogIndex(snapshot.index));
        self.snapshot_index = self.snapshot_index.max(LogIndex(snapshot.index));
        self.flush(true)
    }

    /// Unlocks the segments that are not needed to restart from a snapshot at `index`, so that they
    /// can be purged. One segment that starts below `index` stays locked, if there is any.
    ///
    /// # Errors
    /// When an earlier operation failed.
    pub fn release_to(&mut self, index: LogIndex) -> Result<(), WalError> {
        self.check_usable()?;

        // Replay from the snapshot may begin in the last segment that starts below `index`, so that
        // segment and all later segments stay locked. If all segments start below `index`, only the
        // segment that is being written stays locked.
        let first_not_below = self.segments.iter().position(|segment| segment.index >= index);
        let last = self.segments.len() - 1;
        let released = first_not_below.map_or(last, |at| at.saturating_sub(1));

        // Closing a segment releases its lock.
        self.segments.drain(..released);
        Ok(())
    }

    /// Returns the size in bytes of the records written to the current segment, without queued
    /// records.
    #[must_use]
    pub fn tail_bytes(&self) -> u64 {
        self.appender.offset()
    }

    /// Bytes of records written since the log was opened.
    #[must_use]
    pub fn written_bytes(&self) -> u64 {
        self.written
    }

    /// Returns a reader that checks the records which a restart would replay.
    #[must_use]
    pub fn scrubber(&self) -> Scrubber {
        let paths = self.segments.iter().map(|segment| segment.path.clone()).collect();
        Scrubber::new(paths, self.tail_bytes())
    }

    /// Checks the in-memory state, without I/O. A log that has failed is not checked.
    ///
    /// # Panics
    /// If an invariant is violated.
    pub fn check_invariants(&self) {
        if self.failed {
            return;
        }

        assert!(!self.segments.is_empty(), "no open segment");
        for pair in self.segments.windows(2) {
            assert_eq!(pair[0].sequence + 1, pair[1].sequence, "gap between segments");
        }
        assert!(self.tail_bytes() > record::METADATA_AT, "last segment has no header");
        self.appender.check_invariants();
    }

    fn assert_synced(&self) {
        assert!(!self.appender.has_queued(), "records are still queued");
        assert!(!self.dirty, "records are written but not synced");
    }

    fn resume(
        disk: Arc<dyn Disk>,
        dir: &Path,
        options: Options,
        segments: Vec<Segment>,
        appender: Appender,
        end: End,
    ) -> Self {
        Self {
            disk,
            dir: dir.to_path_buf(),
            options,
            segments,
            appender,
            crc: end.crc,
            fields: Vec::new(),
            written: 0,
            dirty: false,
            metadata: end.metadata,
            hard_state: HardState::default(),
            last_index: end.last_index,
            snapshot_index: LogIndex(0),
            failed: false,
        }
    }

    fn check_usable(&self) -> Result<(), WalError> {
        if self.failed { Err(WalError::Failed { dir: self.dir.clone() }) } else { Ok(()) }
    }

    fn tail(&self) -> &Segment {
        self.segments.last().expect("a log has at least one segment")
    }

    fn put(&mut self, kind: Kind, data: &[u8]) {
        self.crc = record::put_record(self.appender.queue(), self.crc, kind, &[data]);
    }

    /// Queues the records that begin every segment: the checksum and the metadata.
    fn put_head(&mut self) {
        self.crc = record::put_record(self.appender.queue(), self.crc, Kind::Crc, &[]);
        let metadata = self.metadata.clone();
        self.put(Kind::Metadata, &metadata);
    }

    fn try_flush(&mut self, sync: bool) -> Result<(), WalError> {
        self.write_pending()?;

        if self.tail_bytes() >= self.options.segment_bytes {
            // Starting a new segment syncs the old one.
            return self.cut();
        }
        if sync { self.sync_tail() } else { Ok(()) }
    }

    fn write_pending(&mut self) -> Result<(), WalError> {
        let written = self.appender.write();
        let bytes = written
            .map_err(|source| WalError::io("write wal segment", &self.tail().path, source))?;
        self.written += bytes as u64;
        self.dirty |= bytes > 0;
        Ok(())
    }

    fn sync_tail(&mut self) -> Result<(), WalError> {
        if self.dirty && !self.options.no_sync {
            sync_file(self.tail())?;
        }
        self.dirty = false;
        Ok(())
    }

    /// Truncates the current segment to the end of its last record, and starts the next segment.
    fn cut(&mut self) -> Result<(), WalError> {
        // Readers tolerate a partly written record only in the last segment. So this segment must
        // be complete and durable before the next segment exists. `dirty` is set so that the
        // truncation is synced too.
        let tail = self.tail();
        tail.file
            .set_len(self.tail_bytes())
            .map_err(|source| WalError::io("truncate wal segment", &tail.path, source))?;
        let sequence = tail.sequence + 1;
        let index = self.last_index.next();
        self.dirty = true;
        self.sync_tail()?;

        // The next segment has a temporary name until its header is durable. A crash thus never
        // leaves a segment without a header.
        remove_stale_next_segments(&*self.disk, &self.dir)?;
        let prepared = self.dir.join(NEXT_SEGMENT);
        let path = self.dir.join(names::segment(sequence, index));
        let file = create_segment(&*self.disk, &prepared, self.options)?;
        let segment = Segment { file, path, sequence, index };
        self.appender = appender_of(&*self.disk, &segment, &prepared, 0, self.options)?;
        self.segments.push(segment);

        // A later replay may begin at this segment, and the earlier segments may be purged by then.
        // So the hard state is repeated here, or the member could forget its term and vote.
        self.put_head();
        if !self.hard_state.is_empty() {
            let state = self.hard_state.encode();
            self.put(Kind::State, &state);
        }
        self.write_pending()?;
        self.sync_tail()?;
        self.name_tail(&prepared)
    }

    /// Renames the last segment from its temporary name `prepared` to its final name.
    fn name_tail(&self, prepared: &Path) -> Result<(), WalError> {
        self.check_invariants();
        self.assert_synced();

        let path = &self.tail().path;
        self.disk
            .rename(prepared, path)
            .map_err(|source| WalError::io("rename wal segment to", path, source))?;

        // Until the directory is synced, a crash can undo the rename and so lose every record that
        // is written to this segment.
        if self.options.no_sync {
            return Ok(());
        }
        self.disk
            .sync_dir(&self.dir)
            .map_err(|source| WalError::io("sync directory", &self.dir, source))
    }
}

/// Deletes `<dir>.tmp`, the directory in which Go etcd prepares a new log, if it contains at most
/// the first segment. A failure is ignored, because the leftover directory does no harm except to
/// use disk space.
fn remove_unfinished(disk: &dyn Disk, dir: &Path) {
    let mut name = dir.file_name().unwrap_or_default().to_os_string();
    name.push(".tmp");
    let unfinished = dir.with_file_name(name);

    let first = names::segment(0, LogIndex(0));
    if disk.list(&unfinished).is_ok_and(|names| names.iter().all(|name| *name == first)) {
        let _ = disk.remove_dir_all(&unfinished);
    }
}

/// Creates, locks and preallocates a segment.
fn create_segment(
    disk: &dyn Disk,
    path: &Path,
    options: Options,
) -> Result<Arc<dyn BlockFile>, WalError> {
    let file = disk
        .open(path, OpenMode::CreateNew)
        .map_err(|source| WalError::io("create wal segment", path, source))?;
    lock(&file, path)?;
    file.allocate(options.segment_bytes)
        .map_err(|source| WalError::io("preallocate wal segment", path, source))?;
    Ok(file)
}

/// Prepares to write at `offset` of a segment. `path` is the segment's current name, which may be
/// the temporary name.
fn appender_of(
    disk: &dyn Disk,
    segment: &Segment,
    path: &Path,
    offset: u64,
    options: Options,
) -> Result<Appender, WalError> {
    Appender::open(disk, (&segment.file, path), offset, options)
        .map_err(|source| WalError::io("read end of wal segment", path, source))
}

fn lock(file: &Arc<dyn BlockFile>, path: &Path) -> Result<(), WalError> {
    let locked = file
        .try_lock(LockKind::Ofd)
        .map_err(|source| WalError::io("lock wal segment", path, source))?;
    if locked { Ok(()) } else { Err(WalError::Locked { path: path.into() }) }
}

/// Whether the name is that of a segment in preparation (`0.tmp`, or in Go etcd also `1.tmp`).
fn is_next_segment(name: &str) -> bool {
    name.strip_suffix(".tmp").is_some_and(|stem| stem.bytes().all(|c| c.is_ascii_digit()))
}

/// Deletes segments that were prepared and never used. They may contain records that do not fit the
/// current end of the log.
fn remove_stale_next_segments(disk: &dyn Disk, dir: &Path) -> Result<(), WalError> {
    let names = disk.list(dir).map_err(|source| WalError::io("list wal directory", dir, source))?;
    for name in names.iter().filter(|name| is_next_segment(name)) {
        let path = dir.join(name);
        disk.remove_file(&path)
            .map_err(|source| WalError::io("remove unused wal segment", &path, source))?;
    }
    Ok(())
}

/// Copies a segment to `<name>.broken` before its end is cut off.
fn keep_broken_copy(disk: &dyn Disk, segment: &Segment) -> Result<(), WalError> {
    const CHUNK_BYTES: usize = 1 << 20;
    let mut path = segment.path.clone().into_os_string();
    path.push(".broken");
    let path = PathBuf::from(path);
    let failed = |source| WalError::io("copy broken wal segment to", &path, source);

    // An earlier repair of this segment may have left a copy.
    let copy = disk.open(&path, OpenMode::CreateOrOpen).map_err(failed)?;
    copy.set_len(0).map_err(failed)?;

    let mut chunk = vec![0; CHUNK_BYTES];
    let mut offset = 0;
    loop {
        let got = segment.file.read_at(offset, &mut chunk).map_err(failed)?;
        if got == 0 {
            return copy.sync_data().map_err(failed);
        }
        copy.write_at(offset, &chunk[..got]).map_err(failed)?;
        offset += got as u64;
    }
}

/// Durably removes all data after the last record.
///
/// A crash during a write may have lost one sector and kept a later sector. Once new records reach
/// that later sector, its old bytes would look like corruption. So the rest of the segment is
/// zeroed. If the log ends with a partly written record, the segment is truncated before that
/// record and not extended again, as in etcd.
fn zero_after(tail: &Segment, end: &End, options: Options) -> Result<(), WalError> {
    let failed = |source| WalError::io("zero end of wal segment", &tail.path, source);

    // Truncating the file and extending it again yields zeros without writing them.
    let len = tail.file.len().map_err(failed)?;
    tail.file.set_len(end.offset).map_err(failed)?;
    if end.tail != Tail::Torn {
        tail.file.allocate(len).map_err(failed)?;
    }

    // The sync is needed even for a clean end. The previous process may have died before it synced
    // the records that were just replayed.
    if options.no_sync { Ok(()) } else { sync_file(tail) }
}

fn sync_file(segment: &Segment) -> Result<(), WalError> {
    segment
        .file
        .sync_data()
        .map_err(|source| WalError::io("sync wal segment", &segment.path, source))
}
