//! Writes the database of a backup. The file is copied from a member's database, or created empty.
//! Its rows about the old cluster are then replaced by rows about the new cluster.
//!
//! Owns:       the database file that it writes.
//! Uses:       `bolt`, first to read the member's database without a lock, then to change the copy.
//! Never:      waits for the lock of the member's database. etcd's tool waits until the member
//!             stops; this module reads the last commit of the database while the member runs.
//! Invariants: a finished copy holds the state of exactly one commit of the database.
//! Source:     internals/disk-formats.md; decision 0035.

use std::path::Path;
use std::time::{Duration, Instant};

use backend::Overlay;
use bolt::{Bolt, BoltError, SortedBatch, UnlockedReader};
use disk::{Disk, OpenMode};
use types::{Bucket, LogIndex, Op, Term};

use crate::BackupError;
use crate::rows::{CONSISTENT_INDEX, Rows, TERM};

/// How long to keep trying to copy the database of a busy member. A copy succeeds only if it fits
/// between two commits of the database, and commits can be as little as 100 ms apart.
const COPY_TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait for the next commit of the member's database, so that the copy can start right
/// after it.
const COMMIT_TIMEOUT: Duration = Duration::from_millis(200);
const COMMIT_POLL_INTERVAL: Duration = Duration::from_millis(1);
/// Size of one read and of one write.
const CHUNK_BYTES: usize = 1 << 20;

/// Buckets that describe the old cluster. They are emptied in the copy.
const OF_CLUSTER: [Bucket; 3] = [Bucket::Cluster, Bucket::Members, Bucket::MembersRemoved];

/// Copies the database at `from`, in the state that its most recent commit produced.
pub(crate) fn copy(disk: &dyn Disk, from: &Path, to: &Path) -> Result<(), BackupError> {
    read_one_commit(disk, from, |reader| try_copy(disk, reader, to))
}

/// Calls `read` for the database at `from`, whose member may be running, until one call has seen
/// the state of a single commit.
pub(crate) fn read_one_commit<T>(
    disk: &dyn Disk,
    from: &Path,
    mut read: impl FnMut(&UnlockedReader) -> Result<T, BackupError>,
) -> Result<T, BackupError> {
    let deadline = Instant::now() + COPY_TIMEOUT;
    loop {
        let reader = UnlockedReader::open(disk, from)?;
        let result = read(&reader);

        // The pages of a commit stay unchanged only until the next commit is complete. If the
        // member has committed meanwhile, it may have overwritten pages that were being read. The
        // attempt is then discarded, whether it succeeded or failed.
        if reader.is_current()? {
            return result;
        }
        if Instant::now() >= deadline {
            return Err(BackupError::TooBusy { path: from.to_path_buf() });
        }

        // Starting right after a commit of the database leaves the whole time until the next commit
        // for the next attempt.
        wait_for_commit(&UnlockedReader::open(disk, from)?)?;
    }
}

fn try_copy(disk: &dyn Disk, reader: &UnlockedReader, to: &Path) -> Result<(), BackupError> {
    let failed = || BackupError::io("write", to);
    let copy = disk.open(to, OpenMode::CreateOrOpen).map_err(BackupError::io("open", to))?;
    // An earlier attempt may have left a copy of another commit.
    copy.set_len(0).map_err(failed())?;

    let view = reader.view();
    let mut chunk = vec![0; CHUNK_BYTES];
    let mut done = 0;
    while done < view.len() {
        let got = view.read_image(done, &mut chunk)?;
        copy.write_at(done, &chunk[..got]).map_err(failed())?;
        done += got as u64;
    }
    Ok(())
}

fn wait_for_commit(reader: &UnlockedReader) -> Result<(), BoltError> {
    let deadline = Instant::now() + COMMIT_TIMEOUT;
    while reader.is_current()? && Instant::now() < deadline {
        std::thread::sleep(COMMIT_POLL_INTERVAL);
    }
    Ok(())
}

/// Replaces the log position in a database, and all rows that name the old cluster, by those of a
/// new cluster. Creates the database if it is missing.
pub(crate) fn assign_to_new_cluster(
    disk: &dyn Disk,
    path: &Path,
    (index, term): (LogIndex, Term),
    new_rows: impl FnOnce(&Rows) -> Result<Vec<Op>, BackupError>,
) -> Result<(), BackupError> {
    let mut database = Bolt::create_or_open(disk, path, bolt::Options::default())?;

    let mut changes = Rows(database.view()).deletions(&OF_CLUSTER)?;
    changes.extend(new_rows(&Rows(database.view()))?);
    changes.extend([
        Op::put(Bucket::Meta, CONSISTENT_INDEX, index.0.to_be_bytes().to_vec()),
        Op::put(Bucket::Meta, TERM, term.0.to_be_bytes().to_vec()),
    ]);
    database.commit(&batch(changes))?;

    // The file was copied page by page, so its unused pages may still hold values that a compaction
    // has deleted. Overwrite those pages with zeros.
    Ok(database.erase_unused()?)
}

/// Returns the change that makes the server rebuild the v2 tree (the data of the v2 API) from the
/// snapshot and the log, instead of reading it from the database. The change deletes only the row
/// that records up to which log entry the stored tree is current. The other rows of that bucket
/// stay, because a server that finds the bucket empty concludes that Go's etcd created the data
/// directory.
pub(crate) fn distrust_v2_rows() -> Op {
    Op::delete(Bucket::V2Meta, &b"position"[..])
}

/// Sorts changes as the storage engine requires. Of several changes to the same row, only the last
/// is kept.
pub(crate) fn batch(changes: Vec<Op>) -> SortedBatch {
    let mut overlay = Overlay::new();
    overlay.extend(changes);
    overlay.active().to_first_batch()
}
