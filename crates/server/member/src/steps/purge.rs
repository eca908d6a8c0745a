//! Deletes the oldest log segments and snapshot files when there are more than `--max-wals` and
//! `--max-snapshots` allow. Also deletes outdated database files that were received from a leader.
//!
//! Source:     docs/decisions/0067-write-less.md.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use disk::{BlockFile, Disk, TRUNCATE_STEP_BYTES};
use types::{LogIndex, with_causes};
use wal::snap::SnapStore;

use crate::options::Options;

/// Backoff after a failed purge.
const RETRY_BACKOFF: Duration = Duration::from_secs(30);
/// How long a deleted segment stays intact, so that readers that have just opened it can finish.
const READERS_GRACE: Duration = Duration::from_secs(3);
/// Interval between truncation steps, which leaves the device free for log writes.
const TRUNCATE_PAUSE: Duration = Duration::from_millis(4);
/// Maximum number of deleted segments that wait to be truncated. Further ones are freed at once.
const DELETED_MAX: usize = 32;

/// Deletes obsolete log segments and snapshot files when a fixed delay has passed since startup or
/// since a new snapshot. The space of a deleted segment is freed by truncating the file in small
/// steps. While neither kind of work is pending, no timer is needed.
pub(crate) struct Purge {
    delay: Duration,
    due: Option<Instant>,
    /// The segments that are unlinked but still open, each with the earliest time at which it may
    /// be truncated further.
    deleted: VecDeque<(Arc<dyn BlockFile>, Instant)>,
}

impl Purge {
    /// The first purge runs after startup.
    pub(crate) fn new(delay: Duration, now: Instant) -> Self {
        Self { delay, due: Some(now + delay), deleted: VecDeque::new() }
    }

    /// Plans a purge after the delay, which gives the `Log` step time to unlock the old segments.
    pub(crate) fn plan(&mut self, now: Instant) {
        self.due.get_or_insert(now + self.delay);
    }

    /// Does what is due, and returns when to continue. A failure is only logged.
    ///
    /// `recorded` is the index of the newest snapshot that has its record in the log. A restart
    /// would begin from that snapshot, so its files and all later files are kept.
    pub(crate) fn run(
        &mut self,
        options: &Options,
        recorded: LogIndex,
        now: Instant,
    ) -> Option<Instant> {
        // The condition also clears `due`. Only `plan` or a failure schedules the next purge.
        if self.due.take_if(|due| *due <= now).is_some() {
            let before = self.deleted.len();
            let truncate_later = |file: Arc<dyn BlockFile>| {
                // The segment is deleted from the WAL directory, but a backup made with hard links
                // may still name the same file. Truncating it would destroy that backup.
                if self.deleted.len() < DELETED_MAX && !file.has_name() {
                    self.deleted.push_back((file, now + READERS_GRACE));
                }
            };

            if let Err(error) = purge_files(options, recorded, truncate_later) {
                tracing::warn!(error = with_causes(&error), "failed to purge files");
                // The purge has failed, so its deletions may not be durable, and a crash could
                // bring the segments back. Their contents must stay intact, so they are removed
                // from the queue of files to truncate.
                self.deleted.truncate(before);
                self.due = Some(now + RETRY_BACKOFF);
            }
        }

        self.truncate(now);
        self.due.into_iter().chain(self.deleted.front().map(|(_, at)| *at)).min()
    }

    /// Frees the next part of the oldest deleted segment. On a file system that is mounted with
    /// `discard`, freeing a whole segment at once would stall the log's syncs.
    fn truncate(&mut self, now: Instant) {
        let Some((file, due)) = self.deleted.front() else { return };
        if *due > now {
            return;
        }

        let rest = file.len().map_or(0, |len| len.saturating_sub(TRUNCATE_STEP_BYTES));
        // Closing the file frees what is left of it. The file is also closed if reading its length
        // or truncating it has failed, and is then freed all at once.
        if rest == 0 || file.set_len(rest).is_err() {
            self.deleted.pop_front();
        }

        if let Some((_, at)) = self.deleted.front_mut() {
            *at = (*at).max(now + TRUNCATE_PAUSE);
        }
    }
}

/// Deletes the obsolete files. `on_deleted` gets each deleted log segment, still open.
fn purge_files(
    options: &Options,
    recorded: LogIndex,
    on_deleted: impl FnMut(Arc<dyn BlockFile>),
) -> Result<(), wal::WalError> {
    let disk: &dyn Disk = options.disk.as_ref();
    let limit = |count: u64| usize::try_from(count).unwrap_or(usize::MAX);

    // A limit of 0 keeps all files.
    if options.max_wals > 0 {
        log_names(&wal::purge(disk, &options.paths.wal, limit(options.max_wals), on_deleted)?);
    }

    let snaps = SnapStore::new(options.disk.clone(), &options.paths.snap);
    if options.max_snapshots > 0 {
        // A restart can use a `.snap` file only if the log has a record of it. Files newer than
        // `recorded` may have no record, for example after a crash. If they filled the limit, the
        // purge would delete the file at `recorded`, which a restart needs. So the limit is raised
        // to cover that file and all newer files.
        let max = limit(options.max_snapshots).max(snaps.count_from(recorded)?);
        log_names(&wal::purge_snaps(disk, &options.paths.snap, ".snap", max)?);
    }

    // A snapshot from the leader comes with a database file. Delete the files of snapshots older
    // than `recorded`. The files of later snapshots must stay, because raft may have accepted any
    // of those snapshots.
    log_names(&snaps.release_snap_dbs(recorded)?);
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
    fn purge_deletes_only_outdated_snapshot_files() {
        let (disk, paths) = (simdisk::SimDisk::new(0).disk(), disk::Paths::new("/".as_ref(), None));
        disk.create_dir_all(&paths.snap).unwrap();
        let snaps = SnapStore::new(disk.clone(), &paths.snap);
        let files = [10, 20, 30, 40].map(|index| snaps.db_snapshot_path(LogIndex(index)));
        files.iter().for_each(|it| drop(disk.open(it, disk::OpenMode::CreateNew).unwrap()));
        for index in [10, 15, 20] {
            let mut snapshot = proto::raftpb::Snapshot::default();
            snapshot.metadata.index = index;
            snaps.save(&snapshot).unwrap();
        }
        let options = Options::alone(disk.clone(), paths, membership::ClusterVersion::new(3, 5));
        purge_files(&Options { max_snapshots: 1, ..options }, LogIndex(15), drop).unwrap();
        assert_eq!(files.map(|it| disk.exists(&it).unwrap()), [false, true, true, true]);
        assert_eq!([0, 15].map(|index| snaps.count_from(LogIndex(index)).unwrap()), [2, 2]);
    }

    #[test]
    fn purged_wal_segments_are_unlinked_and_then_truncated_in_steps() {
        let (disk, paths) = (simdisk::SimDisk::new(0).disk(), disk::Paths::new("/".as_ref(), None));
        disk.create_dir_all(&paths.snap).unwrap();
        disk.create_dir_all(&paths.wal).unwrap();
        let files = [0, 1, 2].map(|number| {
            let path = paths.wal.join(format!("{number:016x}-{number:016x}.wal"));
            let file = disk.open(&path, disk::OpenMode::CreateNew).unwrap();
            file.allocate(64_000_000).unwrap();
            file
        });
        let options = Options::alone(disk, paths, membership::ClusterVersion::new(3, 5));
        let (options, start) = (Options { max_wals: 1, ..options }, Instant::now());
        let mut purge = Purge::new(Duration::from_secs(1), start);
        let (mut next, mut lens) = (Some(start), [64_000_000; 3]);
        while let Some(now) = next {
            next = purge.run(&options, LogIndex(0), now);
            assert!(next.is_none_or(|at| at >= now + TRUNCATE_PAUSE));
            let before = std::mem::replace(&mut lens, files.each_ref().map(|it| it.len().unwrap()));
            let freed = before.iter().sum::<u64>() - lens.iter().sum::<u64>();
            assert!(freed == 0 || (freed <= TRUNCATE_STEP_BYTES && now > start + READERS_GRACE));
        }
        assert_eq!(files.map(|it| it.has_name()), [false, false, true]);
        assert_eq!(lens.map(|len| len <= TRUNCATE_STEP_BYTES), [true, true, false]);
    }
}
