//! Deletes the oldest segments and snapshot files when there are more than a given number, and
//! frees the page cache of old segments.
//!
//! Owns:       nothing.
//! Uses:       `disk`.
//! Never:      purges a segment that an open log has locked, or a newer file before an older one.
//!             Only [`remove`], which deletes a whole log, ignores locks.
//! Source:     internals/disk-formats.md.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use disk::{BlockFile, Disk, LockKind, OpenMode};
use types::LogIndex;

use crate::WalError;
use crate::replay::list_segments;

/// Deletes the oldest segments until `max_wals` are left, but stops at the first locked segment.
/// Returns the names of the deleted segments.
///
/// `on_deleted` gets the open handle of each deleted file. The file keeps its disk space until the
/// caller truncates it or drops the handle. The caller may truncate it only after this function has
/// succeeded, because until then a crash can undo the deletion and bring back a shortened segment.
///
/// # Errors
/// File system errors.
pub fn purge(
    disk: &dyn Disk,
    dir: &Path,
    max_wals: usize,
    mut on_deleted: impl FnMut(Arc<dyn BlockFile>),
) -> Result<Vec<String>, WalError> {
    let listed = list_segments(disk, dir)?;
    let surplus = listed.len().saturating_sub(max_wals);

    let mut removed = Vec::new();
    for (name, _, _) in listed.into_iter().take(surplus) {
        let path = dir.join(&name);
        let failed = |source| WalError::io("purge wal segment", &path, source);
        let file = disk.open(&path, OpenMode::ReadWrite).map_err(failed)?;

        // An open `Wal` holds a lock on each segment that a restart needs. Skipping a locked
        // segment would leave a gap in the sequence numbers.
        if !file.try_lock(LockKind::Ofd).map_err(failed)? {
            break;
        }

        disk.remove_file(&path).map_err(failed)?;
        removed.push(name);
        on_deleted(file);
    }

    sync_removals(disk, dir, &removed)?;
    Ok(removed)
}

/// Evicts from the page cache the segments that a new snapshot has made obsolete, so that they do
/// not displace the cached pages of the database. `snapshots` runs from the index of the previous
/// snapshot to the index of the new snapshot. Eviction is only a hint to the kernel, so failures
/// are ignored.
pub fn drop_cached(disk: &dyn Disk, dir: &Path, snapshots: Range<LogIndex>) {
    let listed = list_segments(disk, dir).unwrap_or_default();
    for name in replaced(&listed, snapshots) {
        if let Ok(file) = disk.open(&dir.join(name), OpenMode::Read) {
            file.drop_cache(0, file.len().unwrap_or(0));
        }
    }
}

/// Returns the names of the segments that end within `indexes`. A segment's name gives only its
/// first index, so the first index of the next segment is taken as its end.
fn replaced(
    listed: &[(String, u64, LogIndex)],
    indexes: Range<LogIndex>,
) -> impl Iterator<Item = &str> {
    listed.windows(2).filter_map(move |pair| {
        let (name, _, _) = &pair[0];
        let (_, _, successor_index) = &pair[1];
        indexes.contains(successor_index).then_some(name.as_str())
    })
}

/// Deletes all segments of a log, even if they are locked. Other files in the directory are kept.
///
/// # Errors
/// File system errors.
pub fn remove(disk: &dyn Disk, dir: &Path) -> Result<(), WalError> {
    for (name, _, _) in list_segments(disk, dir)? {
        let path = dir.join(&name);
        disk.remove_file(&path)
            .map_err(|source| WalError::io("remove wal segment", &path, source))?;
    }
    Ok(())
}

/// Deletes the oldest files with the given suffix (`.snap` or `.snap.db`) until `max` are left.
/// Returns the names of the deleted files.
///
/// # Errors
/// File system errors.
pub fn purge_snaps(
    disk: &dyn Disk,
    dir: &Path,
    suffix: &str,
    max: usize,
) -> Result<Vec<String>, WalError> {
    let names = disk.list(dir).map_err(|source| WalError::io("list snapshots in", dir, source))?;
    let mut names: Vec<_> = names.into_iter().filter(|name| name.ends_with(suffix)).collect();

    // The numbers in the names have a fixed width, so the oldest files sort first.
    names.sort();
    names.truncate(names.len().saturating_sub(max));

    for name in &names {
        let path = dir.join(name);
        disk.remove_file(&path).map_err(|source| WalError::io("purge snapshot", &path, source))?;
    }
    sync_removals(disk, dir, &names)?;
    Ok(names)
}

/// Syncs the directory after files were deleted, so that a crash cannot restore an old file while a
/// newer one stays deleted.
fn sync_removals(disk: &dyn Disk, dir: &Path, removed: &[String]) -> Result<(), WalError> {
    if removed.is_empty() {
        return Ok(());
    }
    disk.sync_dir(dir).map_err(|source| WalError::io("sync directory", dir, source))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_segment_is_evicted_from_the_cache_when_first_covered_by_a_snapshot() {
        let listed = [("a", 0, 0), ("b", 1, 7), ("c", 2, 13), ("d", 3, 19)];
        let listed =
            listed.map(|(name, sequence, index)| (name.to_owned(), sequence, LogIndex(index)));
        for (snapshots, expected) in [(0..7, ""), (7..8, "a"), (8..9, ""), (9..99, "bc")] {
            let snapshots = LogIndex(snapshots.start)..LogIndex(snapshots.end);
            assert_eq!(String::from_iter(replaced(&listed, snapshots)), expected);
        }
    }
}
