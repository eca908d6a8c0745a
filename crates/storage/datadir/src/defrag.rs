//! `defrag --data-dir`: rewrites the database of a stopped member without its unused space.
//!
//! Owns:       `db.tmp.defrag` beside the database. If one is left over, the server removes it when
//!             it starts.
//! Invariants: the copy replaces the database only when it is complete and durable, and while the
//!             database lock is held.
//! Source:     internals/disk-formats.md.

use std::ops::ControlFlow;
use std::path::Path;
use std::time::{Duration, Instant};

use bolt::bulk::BulkWriter;
use bolt::{BoltError, Unchecked, View};
use bytes::Bytes;
use disk::{Disk, Paths};

use crate::{BackupError, disk_for_member};

const COPY_NAME: &str = "db.tmp.defrag";
/// Time to wait for the lock before the user is told that the command is waiting.
const QUIET_WAIT: Duration = Duration::from_secs(1);
const LOCK_BACKOFF: Duration = Duration::from_millis(50);

/// Size of a database before and after defragmentation, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sizes {
    /// Size of the database before defragmentation, in bytes.
    pub before: u64,
    /// Size of the database after defragmentation, in bytes.
    pub after: u64,
}

/// Defragments the database in a data directory. If a member is using the database, this function
/// waits until the member stops. It calls `waiting` one time, if the wait lasts a second or longer.
///
/// # Errors
/// Fails if there is no database, if it is corrupt, or if the copy cannot be written.
pub fn run(data_dir: &Path, waiting: &mut dyn FnMut(&Path)) -> Result<Sizes, BackupError> {
    run_on(disk_for_member(data_dir).as_ref(), data_dir, waiting)
}

/// Like [`run`], on any disk.
///
/// # Errors
/// As [`run`].
pub fn run_on(
    disk: &dyn Disk,
    data_dir: &Path,
    waiting: &mut dyn FnMut(&Path),
) -> Result<Sizes, BackupError> {
    let paths = Paths::new(data_dir, None);
    let db = paths.db();

    // `open` would create a missing database, so check first that it exists.
    drop(disk.open(&db, disk::OpenMode::Read).map_err(BackupError::io("stat", &db))?);

    // The copy gets new checksums. So corruption that only the check of the whole file reveals,
    // such as a lost write, could not be found in the copy. The original is therefore checked
    // first.
    let database = open(disk, &db, waiting)?.check()?;

    // `database` holds the lock until the copy has replaced the file, so no member can start and
    // write to the old file meanwhile.
    //
    // An interrupted run may have left a copy, so remove it. If the removal fails and a copy
    // exists, `write` reports an error, because it needs a new file.
    let copy = paths.snap.join(COPY_NAME);
    let _ = disk.remove_file(&copy);
    let written = write(disk, &database.view(), &copy).and_then(|after| {
        disk.rename(&copy, &db).map_err(BackupError::io("rename", &db))?;
        disk.sync_dir(&paths.snap).map_err(BackupError::io("fsync", &paths.snap))?;
        Ok(Sizes { before: database.view().len(), after })
    });
    written.inspect_err(|_| {
        let _ = disk.remove_file(&copy);
    })
}

fn open(
    disk: &dyn Disk,
    db: &Path,
    waiting: &mut dyn FnMut(&Path),
) -> Result<Unchecked, BackupError> {
    let began = Instant::now();
    let mut is_told = false;
    loop {
        match Unchecked::create_or_open(disk, db, bolt::Options::default()) {
            // Another process, normally the member, has the database open. Wait for it without a
            // limit.
            Err(BoltError::Locked) => {}
            opened => return Ok(opened?),
        }

        if !is_told && began.elapsed() >= QUIET_WAIT {
            is_told = true;
            waiting(db);
        }
        std::thread::sleep(LOCK_BACKOFF);
    }
}

/// Writes the rows of a view to a new file, and returns its length.
pub(crate) fn write(disk: &dyn Disk, view: &View, to: &Path) -> Result<u64, BackupError> {
    let mut copy = BulkWriter::create(disk, to, bolt::Options::default().page_size)?;
    for bucket in view.buckets()? {
        copy.begin_bucket(bucket.clone())?;
        let mut outcome = Ok(());
        view.scan(&bucket, b"", &mut |key, value| {
            outcome = copy.put(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
            if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        outcome?;
    }
    Ok(copy.finish()?)
}

#[cfg(test)]
mod tests {
    use bolt::{Bolt, SortedBatch};
    use simdisk::SimDisk;

    use super::*;

    #[test]
    fn a_lost_write_is_reported_instead_of_copied() {
        let sim = SimDisk::new(0);
        let disk = sim.disk();
        let paths = Paths::new(Path::new("/d"), None);
        disk.create_dir_all(&paths.snap).unwrap();

        let options = bolt::Options::default();
        let metas_bytes = 2 * options.page_size;
        let unchecked = Unchecked::create_or_open(&*disk, &paths.db(), options).unwrap();
        let mut bolt: Bolt = unchecked.check().unwrap();
        let commit = |value: u8| {
            let rows = vec![(Bytes::from("k"), Some(Bytes::from(vec![value])))];
            bolt.commit(&SortedBatch { buckets: vec![(Bytes::from("key"), rows)] }).unwrap();
            sim.snapshot_files()[&paths.db()].clone()
        };
        let files: Vec<Vec<u8>> = (0..10).map(commit).collect();
        drop(bolt);

        // Of the last commit, only the meta page has reached the disk.
        let file = disk.open(&paths.db(), disk::OpenMode::CreateOrOpen).unwrap();
        file.write_at(metas_bytes as u64, &files[8][metas_bytes..]).unwrap();
        drop(file);

        let result = run_on(&*disk, Path::new("/d"), &mut |_| {});
        assert!(matches!(result, Err(BackupError::Bolt(BoltError::Corrupt { .. }))), "{result:?}");
    }
}
