//! Records at a clean stop which entries at the end of the log the member has not acknowledged to
//! clients. `--force-new-cluster` and backups may leave those entries out.
//!
//! The commit index in the log does not show which entries those are. The commit index is written
//! late, so a killed member may have acknowledged entries with higher indexes.
//!
//! Owns:       the file `clean-stop.tmp` next to the segments.
//! Invariants: a clean-stop record is valid only as long as the log ends with the entry that the
//!             record names. Without a valid record, every entry counts as possibly acknowledged.
//! Source:     docs/format/wal.md, "Clean stop".

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use disk::{Disk, OpenMode};
use proto::raftpb::Entry;
use types::{LogIndex, Term};

use crate::Replay;

/// Name of the file in the log directory that holds the clean-stop record. It ends in `.tmp`
/// because Go's etcd warns about any other unknown file there.
const NAME: &str = "clean-stop.tmp";
/// Size of the clean-stop record: the highest index that may have been acknowledged, and the term
/// and index of the log's last entry (8 bytes each), followed by a checksum (4 bytes).
const RECORD_BYTES: usize = 28;

/// Tracks the end of a running member's log. When the member shuts down cleanly, this type writes a
/// small file, the *clean-stop record*, that says which entries at the end of the log were never
/// acknowledged to clients. `--force-new-cluster` and backups may leave those entries out.
pub struct CleanStop {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    last: Position,
    /// The highest index that an earlier run of this member may have acknowledged to clients.
    ///
    /// Suppose that the member acknowledges entry 10, and crashes while its stored commit index is
    /// still 8. If it finds no quorum after the restart, its commit index stays at 8. Recording 8
    /// at the next clean stop would let a backup drop acknowledged writes. So after a crash, this
    /// field starts at the last index in the log.
    inherited: LogIndex,
}

#[derive(Clone, Copy, Default)]
struct Position {
    term: Term,
    index: LogIndex,
}

impl Position {
    fn of_last(entries: &[Entry]) -> Option<Self> {
        entries.last().map(|entry| Self { term: Term(entry.term), index: LogIndex(entry.index) })
    }
}

impl CleanStop {
    /// Starts tracking the log in `dir`. Removes the record of an earlier clean stop if the log no
    /// longer ends with the entry that the record names, or if the record is corrupt or unreadable.
    #[must_use]
    pub fn open(disk: Arc<dyn Disk>, dir: &Path, log: &Replay) -> Self {
        let last = Position::of_last(&log.entries).unwrap_or_default();
        let recorded = read(&*disk, dir, last);

        let path = dir.join(NAME);
        if recorded.is_none() && disk.exists(&path).unwrap_or(false) {
            // A failure to remove the file is ignored, because `read` rejects the outdated record
            // anyway.
            let _ = disk.remove_file(&path);
        }

        // Without a valid record, the previous process may have acknowledged every entry.
        let inherited = recorded.unwrap_or(last.index);
        Self { disk, dir: dir.to_owned(), last, inherited }
    }

    /// Splits off and returns the trailing `entries` that come after `commit` and that the member
    /// has certainly not acknowledged. Changes no file.
    pub fn split_off_unacknowledged(
        disk: &dyn Disk,
        dir: &Path,
        entries: &mut Vec<Entry>,
        commit: LogIndex,
    ) -> Vec<Entry> {
        let last = Position::of_last(entries).unwrap_or_default();
        // Without a valid record, every entry may have been acknowledged, so all are kept. A valid
        // record can be older than `commit`, if a later run has committed entries without appending
        // any.
        let kept = read(disk, dir, last).unwrap_or(last.index).max(commit);
        entries.split_off(entries.partition_point(|entry| entry.index <= kept.0))
    }

    /// Records entries that were appended to the log. They may replace earlier ones.
    pub fn appended(&mut self, entries: &[Entry]) {
        if let (Some(first), Some(last)) = (entries.first(), Position::of_last(entries)) {
            // An earlier process cannot have acknowledged entries that this process appends, even
            // if they reuse an index.
            self.inherited = self.inherited.min(LogIndex(first.index.saturating_sub(1)));
            self.last = last;
        }
    }

    /// Writes the clean-stop record, if the log ends with entries that were never acknowledged to
    /// clients. `commit` is the commit index at which this process stops.
    ///
    /// # Errors
    /// File system errors. The stop then counts as a crash.
    pub fn save(&self, commit: LogIndex) -> io::Result<()> {
        let acknowledged = self.inherited.max(commit);
        if acknowledged >= self.last.index {
            // Having no record means the same: every entry may have been acknowledged. If nothing
            // was appended since an earlier clean stop, the record of that stop stays valid, but
            // `split_off_unacknowledged` still keeps all entries up to the log's commit index.
            return Ok(());
        }

        let file = self.disk.open(&self.dir.join(NAME), OpenMode::CreateOrOpen)?;
        file.write_at(0, &encode(acknowledged, self.last))?;
        file.sync_data()?;
        self.disk.sync_dir(&self.dir)
    }
}

fn encode(acknowledged: LogIndex, last: Position) -> Vec<u8> {
    let mut record = [acknowledged.0, last.term.0, last.index.0].map(u64::to_le_bytes).concat();
    record.extend(crc32c::crc32c(&record).to_le_bytes());
    record
}

/// Reads the clean-stop record in `dir`, and returns the highest index that may have been
/// acknowledged. `None` if the record is missing, unreadable or corrupt, or was written for a log
/// whose last entry was not `last`. All of these are safe to treat alike, because callers then
/// keep every entry.
fn read(disk: &dyn Disk, dir: &Path, last: Position) -> Option<LogIndex> {
    let mut record = [0; RECORD_BYTES];
    disk.open(&dir.join(NAME), OpenMode::Read).ok()?.read_exact_at(0, &mut record).ok()?;

    // One comparison verifies the checksum, and also that the log still ends with the entry that
    // the record names.
    let acknowledged = LogIndex(u64::from_le_bytes(*record.first_chunk()?));
    (encode(acknowledged, last) == record).then_some(acknowledged)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A log in memory, with its record on a simulated disk.
    struct Member(Arc<dyn Disk>, Replay);

    impl Member {
        fn new() -> Self {
            Self(simdisk::SimDisk::new(1).disk(), Replay::default())
        }

        /// Starts a process that appends entries. Dropping the result is a crash.
        fn run(&mut self, term: u64, indexes: &[u64]) -> CleanStop {
            let mut stop = CleanStop::open(Arc::clone(&self.0), Path::new("/"), &self.1);
            indexes.iter().for_each(|&index| stop.appended(&[self.append(term, index)]));
            stop
        }

        fn append(&mut self, term: u64, index: u64) -> Entry {
            let entry = Entry { term, index, ..Entry::default() };
            self.1.entries.retain(|entry| entry.index < index);
            self.1.entries.push(entry.clone());
            entry
        }

        fn last_kept(&self, commit: u64) -> usize {
            let mut entries = self.1.entries.clone();
            CleanStop::split_off_unacknowledged(
                &*self.0,
                Path::new("/"),
                &mut entries,
                LogIndex(commit),
            );
            entries.len()
        }
    }

    #[test]
    fn the_clean_stop_record_survives_restarts_that_append_nothing() {
        let mut member = Member::new();
        member.run(1, &[1, 2, 3]).save(LogIndex(1)).unwrap();
        member.run(1, &[]);
        member.run(1, &[]).save(LogIndex(1)).unwrap();
        assert_eq!([0, 1, 2].map(|commit| member.last_kept(commit)), [1, 1, 2]);
    }

    #[test]
    fn uncommitted_entries_from_before_a_crash_are_kept_until_overwritten() {
        let mut member = Member::new();
        member.run(1, &[1, 2, 3]);
        member.run(1, &[]).save(LogIndex(1)).unwrap();
        assert_eq!(member.last_kept(1), 3);
        member.run(2, &[4]).save(LogIndex(1)).unwrap();
        assert_eq!(member.last_kept(1), 3);
        member.run(3, &[3]).save(LogIndex(1)).unwrap();
        assert_eq!(member.last_kept(1), 2);
    }

    #[test]
    fn the_clean_stop_record_is_ignored_after_another_binary_writes_the_wal() {
        for (term, index) in [(1, 4), (2, 3), (2, 2)] {
            let mut member = Member::new();
            member.run(1, &[1, 2, 3]).save(LogIndex(1)).unwrap();
            member.append(term, index);
            assert_eq!(member.last_kept(1), member.1.entries.len());
            member.run(term, &[]).save(LogIndex(index)).unwrap();
            assert!(member.0.list(Path::new("/")).unwrap().is_empty());
        }
    }

    #[test]
    fn a_corrupt_or_truncated_record_is_ignored() {
        let mut member = Member::new();
        member.run(1, &[1, 2, 3]).save(LogIndex(2)).unwrap();
        let file = member.0.open(&Path::new("/").join(NAME), OpenMode::ReadWrite).unwrap();
        file.write_at(0, &[1]).unwrap();
        assert_eq!(member.last_kept(1), 3);
        file.set_len(8).unwrap();
        assert_eq!(member.last_kept(1), 3);
    }
}
