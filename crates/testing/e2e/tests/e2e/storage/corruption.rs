//! Tests missing, truncated and changed files in a data directory.
//!
//! Invariants: a member either starts with all acknowledged data, or names the corrupt file and
//!             exits with code 1.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};

use e2e::logs::{assert_no_panic, assert_refused};
use e2e::tempdir::copy_tree;
use e2e::{Acknowledged, Exit, Sandbox, Spec, TIMEOUT, until};

/// Number of bytes that are changed in each kind of file. For each of them, the test makes a copy
/// of the file in which only this byte is changed.
const FLIPS: u64 = 15;

/// The data directory of a killed server. It contains raft snapshots, and log entries after the
/// last snapshot.
struct StoppedMember {
    sandbox: Sandbox,
    spec: Spec,
    acknowledged: Acknowledged,
}

impl StoppedMember {
    fn new(label: &str) -> Self {
        let sandbox = Sandbox::new(label);
        let spec =
            sandbox.single("d").set("snapshot-count", "20").set("snapshot-catchup-entries", "5");
        let mut acknowledged = Acknowledged::default();
        let mut etcd = spec.start();
        acknowledged.write_some(etcd.client(), "early", 40);
        etcd.wait_log("saved snapshot", TIMEOUT);
        acknowledged.write_some(etcd.client(), "late", 15);
        etcd.kill9();
        Self { sandbox, spec, acknowledged }
    }

    /// Copies the data directory, and returns the copy's path and the settings of a server that
    /// uses it.
    fn copy(&self, label: &str) -> (PathBuf, Spec) {
        let copy = self.sandbox.directory.join(format!("{label}.etcd"));
        copy_tree(&self.spec.data_dir(), &copy);
        let spec = self.spec.clone().set("data-dir", copy.to_string_lossy());
        (copy.join("member"), spec.log_file(self.sandbox.directory.join(format!("{label}.log"))))
    }

    /// Starts a server, which must either have all acknowledged data or refuse to start.
    #[track_caller]
    fn assert_whole_or_refused(&self, label: &str, spec: &Spec) -> Outcome {
        let mut etcd = spec.spawn();
        let outcome = until(TIMEOUT, || match etcd.exit() {
            Some(exit) => Some(Outcome::Ended(exit)),
            None => etcd.is_healthy().then_some(Outcome::Healthy),
        });
        let log = etcd.log();
        assert_no_panic(&log);
        match outcome {
            Some(Outcome::Healthy) => {
                self.acknowledged.assert_all_on(etcd.client());
                etcd.kill9();
                Outcome::Healthy
            }
            Some(Outcome::Ended(exit)) => {
                assert_eq!(exit, Exit::Code(1), "{label}: {log}");
                assert!(log.contains("\"level\":\"fatal\""), "{label}: {log}");
                Outcome::Ended(exit)
            }
            None => panic!("{label}: neither started nor ended\n{log}"),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Healthy,
    Ended(Exit),
}

#[test]
fn missing_or_truncated_files_cause_no_silent_data_loss() {
    let stopped = StoppedMember::new("missing");
    let refused = |label: &str, damage: &dyn Fn(&Path), text: &str| {
        let (member, spec) = stopped.copy(label);
        damage(&member);
        let (exit, log) = spec.run_to_end(TIMEOUT);
        assert_refused(exit, &log, text);
    };
    refused("no-db", &|member| remove(&member.join("snap/db")), "snap.db");
    refused("empty-db", &|member| cut(&member.join("snap/db"), 0), "snap.db");
    refused("short-db", &|member| cut(&member.join("snap/db"), 9000), "db");
    refused("no-wal", &|member| remove_all(&member.join("wal")), "there is no log");
    refused("empty-wal", &|member| cut(&only(&member.join("wal"), "wal"), 0), ".wal");
    refused("short-wal", &|member| cut(&only(&member.join("wal"), "wal"), 300), "");
    refused("gap", &|member| second_segment(&member.join("wal"), 2), "wal");
}

#[test]
fn corrupt_or_missing_snap_files_cause_no_silent_data_loss() {
    let stopped = StoppedMember::new("snap");
    let (member, spec) = stopped.copy("flipped");
    let newest = newest_snap(&member.join("snap"));
    flip(&newest, 40);
    stopped.assert_whole_or_refused("flipped .snap", &spec);
    let broken = newest.with_extension("snap.broken");
    assert!(broken.exists() && !newest.exists(), "a damaged .snap is put aside");

    for keep in [0, 1] {
        let (member, spec) = stopped.copy(&format!("keep-{keep}"));
        for snap in snaps(&member.join("snap")).into_iter().skip(keep) {
            remove(&snap);
        }
        stopped.assert_whole_or_refused("missing .snap", &spec);
    }
}

#[test]
fn a_flipped_wal_byte_causes_no_silent_data_loss() {
    let stopped = StoppedMember::new("wal-flip");
    let log = only(&stopped.spec.data_dir().join("member/wal"), "wal");
    let records = records(&log);
    let start_with_flip = |offset: u64| {
        let (member, spec) = stopped.copy(&format!("flip-{offset}"));
        flip(&only(&member.join("wal"), "wal"), offset);
        stopped.assert_whole_or_refused(&format!("byte {offset}"), &spec)
    };
    // The chosen records are spread over the log. The changed byte moves from the start of the first
    // one to the end of the last one, so that length field, checksum and data are all hit.
    let stride = records.len() / usize::try_from(FLIPS).expect("small");
    for (step, record) in (0..FLIPS).zip(records.iter().step_by(stride)) {
        let offset = record.start + (record.end - record.start - 1) * step / (FLIPS - 1);
        assert_ne!(start_with_flip(offset), Outcome::Healthy, "byte {offset} in {record:?}");
    }
    let padded = records.iter().find(|record| record.end % 8 != 0).expect("a record with padding");
    assert_eq!(start_with_flip(padded.end), Outcome::Healthy, "nothing reads the padding");
}

#[test]
fn a_flipped_database_byte_causes_no_silent_data_loss() {
    let stopped = StoppedMember::new("db-flip");
    let size = std::fs::metadata(stopped.spec.data_dir().join("member/snap/db")).expect("db").len();
    for step in 0..FLIPS {
        let (member, spec) = stopped.copy(&format!("flip-{step}"));
        let offset = (size - 1) * step / (FLIPS - 1);
        flip(&member.join("snap/db"), offset);
        stopped.assert_whole_or_refused(&format!("byte {offset}"), &spec);
    }
}

#[test]
fn a_corrupt_meta_page_causes_no_silent_data_loss() {
    let stopped = StoppedMember::new("meta");
    // The database has two meta pages. If the newer one is corrupt, the database returns to the
    // state of the previous commit. That may be too old for the newest `.snap` file, and then the
    // server refuses to start. If the older meta page is corrupt, nothing is lost.
    let outcomes = [0, 1].map(|page| {
        let (member, spec) = stopped.copy(&format!("meta-{page}"));
        flip(&member.join("snap/db"), page * 4096 + 40);
        stopped.assert_whole_or_refused(&format!("meta page {page}"), &spec)
    });
    assert!(outcomes.contains(&Outcome::Healthy), "{outcomes:?}");
    let (member, spec) = stopped.copy("both");
    flip(&member.join("snap/db"), 40);
    flip(&member.join("snap/db"), 4096 + 40);
    let (exit, log) = spec.run_to_end(TIMEOUT);
    assert_refused(exit, &log, "snap/db");
}

/// Size in bytes of the large values that fill the log.
const LARGE_BYTES: usize = 1_400_000;
/// Number of the large values. They reach into a third log segment of 64 MB, and the last of the
/// snapshots, which follow each other after 32 MiB, lies in the second.
const LARGE_COUNT: usize = 94;

#[test]
fn missing_wal_segments_are_detected() {
    let sandbox = Sandbox::new("segments");
    let spec = sandbox.single("d").set("unsafe-no-fsync", "true");
    let mut etcd = spec.start();
    let mut acknowledged = Acknowledged::default();
    for number in 0..LARGE_COUNT {
        // The large values are written to only a few keys, again and again, so that the database
        // stays small.
        let value = format!("{number}-{}", "v".repeat(LARGE_BYTES));
        assert!(acknowledged.write(etcd.client(), &format!("3-{}", number % 4), &value));
    }
    assert_eq!(etcd.terminate(), Exit::Signal(15));
    let stopped = StoppedMember { sandbox, spec, acknowledged };
    let segments = files(&stopped.spec.data_dir().join("member/wal"), "wal");
    assert_eq!(segments.len(), 3, "{segments:?}");
    // Without the second segment the log begins after the snapshot, and without the third it ends
    // before the state of the database.
    for missing in [1, 2] {
        let name = segments[missing].file_name().expect("a name");
        let moved = stopped.sandbox.directory.join("moved.wal");
        std::fs::rename(&segments[missing], &moved).expect("move segment away");
        let (exit, log) = stopped.spec.run_to_end(TIMEOUT);
        assert_no_panic(&log);
        assert_eq!(exit, Exit::Code(1), "without {name:?}: {log}");
        std::fs::rename(&moved, &segments[missing]).expect("move segment back");
    }
    // The snapshot has made the first segment unnecessary.
    remove(&segments[0]);
    let etcd = stopped.spec.start();
    stopped.acknowledged.assert_all_on(etcd.client());
}

fn remove(path: &Path) {
    std::fs::remove_file(path).expect("remove file");
}

fn remove_all(path: &Path) {
    std::fs::remove_dir_all(path).expect("remove directory");
}

fn cut(path: &Path, size: u64) {
    File::options().write(true).open(path).and_then(|file| file.set_len(size)).expect("cut file");
}

pub(super) fn flip(path: &Path, offset: u64) {
    let mut file = File::options().read(true).write(true).open(path).expect("open file");
    let mut byte = [0];
    file.seek(SeekFrom::Start(offset)).expect("seek");
    file.read_exact(&mut byte).expect("read byte");
    file.seek(SeekFrom::Start(offset)).expect("seek");
    file.write_all(&[byte[0] ^ 0x55]).expect("write byte");
}

/// Returns the files in a directory that have this extension, sorted by name.
fn files(directory: &Path, extension: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).expect("read directory");
    let mut paths: Vec<PathBuf> = entries
        .map(|entry| entry.expect("entry").path())
        .filter(|path| path.extension().is_some_and(|found| found == extension))
        .collect();
    paths.sort();
    paths
}

fn only(directory: &Path, extension: &str) -> PathBuf {
    let mut found = files(directory, extension);
    assert_eq!(found.len(), 1, "{found:?}");
    found.remove(0)
}

fn snaps(directory: &Path) -> Vec<PathBuf> {
    files(directory, "snap")
}

fn newest_snap(directory: &Path) -> PathBuf {
    snaps(directory).pop().expect("a snapshot was saved")
}

/// Creates a later segment of the log, but not the segment that precedes it.
fn second_segment(directory: &Path, sequence: u64) {
    let copy = directory.join(format!("{sequence:016x}-00000000000000ff.wal"));
    std::fs::copy(only(directory, "wal"), copy).expect("copy segment");
}

/// Returns where the records of a log segment lie, with their length fields and without padding.
fn records(path: &Path) -> Vec<Range<u64>> {
    let mut file = File::open(path).expect("open segment");
    let (mut records, mut start) = (Vec::new(), 0);
    loop {
        let mut field = [0; 8];
        file.seek(SeekFrom::Start(start)).expect("seek");
        file.read_exact(&mut field).expect("read length field");
        // The top byte counts the padding.
        let len = u64::from_le_bytes(field) & (u64::MAX >> 8);
        if len == 0 {
            return records;
        }
        records.push(start..start + 8 + len);
        start += 8 + len.next_multiple_of(8);
    }
}
