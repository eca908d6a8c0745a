//! Deletes the oldest log segments and snapshot files when there are more than `--max-wals` and
//! `--max-snapshots` allow, and outdated received databases.

use disk::Disk;
use types::{LogIndex, with_causes};
use wal::snap::SnapStore;

use crate::options::Options;

/// Deletes the files, but none from the snapshot `recorded` on, with which a start would begin.
/// A failure is only logged, because the next call tries again.
pub(crate) fn purge_files(options: &Options, recorded: LogIndex) {
    if let Err(error) = purge_once(options, recorded) {
        tracing::warn!(error = with_causes(&error), "failed to purge files");
    }
}

fn purge_once(options: &Options, recorded: LogIndex) -> Result<(), wal::WalError> {
    let disk: &dyn Disk = options.disk.as_ref();
    let limit = |count: u64| usize::try_from(count).unwrap_or(usize::MAX);
    if options.max_wals > 0 {
        log_names(&wal::purge(disk, &options.paths.wal, limit(options.max_wals))?);
    }
    let snaps = SnapStore::new(options.disk.clone(), &options.paths.snap);
    if options.max_snapshots > 0 {
        // Later files may lack their record in the log, after crashes.
        let max = limit(options.max_snapshots).max(snaps.count_from(recorded.0)?);
        log_names(&wal::purge_snaps(disk, &options.paths.snap, ".snap", max)?);
    }
    // Any later database may be the one that raft has accepted, however many have arrived since.
    log_names(&snaps.release_snap_dbs(recorded.0)?);
    Ok(())
}

fn log_names(names: &[String]) {
    for name in names {
        tracing::info!(name, "purged");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshot_files_stay_until_they_are_outdated() {
        let (disk, paths) = (simdisk::SimDisk::new(0).disk(), disk::Paths::new("/".as_ref(), None));
        disk.create_dir_all(&paths.snap).unwrap();
        let snaps = SnapStore::new(disk.clone(), &paths.snap);
        let files = [10, 20, 30, 40].map(|index| snaps.db_snapshot_path(index));
        files.iter().for_each(|it| drop(disk.open(it, disk::OpenMode::CreateNew).unwrap()));
        for index in [10, 15, 20] {
            let mut snapshot = proto::raftpb::Snapshot::default();
            snapshot.metadata.index = index;
            snaps.save(&snapshot).unwrap();
        }
        let options = Options::alone(disk.clone(), paths, membership::ClusterVersion::new(3, 5));
        purge_files(&Options { max_snapshots: 1, ..options }, LogIndex(15));
        assert_eq!(files.map(|it| disk.exists(&it).unwrap()), [false, true, true, true]);
        assert_eq!([0, 15].map(|index| snaps.count_from(index).unwrap()), [2, 2]);
    }
}
