//! Deletes the oldest log segments and snapshot files when there are more than `--max-wals` and
//! `--max-snapshots` allow.

use disk::Disk;
use types::with_causes;

use crate::options::Options;

/// Deletes the files. A failure is only logged, because the next call tries again.
pub(crate) fn purge_files(options: &Options) {
    if let Err(error) = purge_once(options) {
        tracing::warn!(error = with_causes(&error), "failed to purge files");
    }
}

fn purge_once(options: &Options) -> Result<(), wal::WalError> {
    let disk: &dyn Disk = options.disk.as_ref();
    let limit = |count: u64| usize::try_from(count).unwrap_or(usize::MAX);
    if options.max_wals > 0 {
        log_names(&wal::purge(disk, &options.paths.wal, limit(options.max_wals))?);
    }
    if options.max_snapshots > 0 {
        for suffix in [".snap", ".snap.db"] {
            let max = limit(options.max_snapshots);
            log_names(&wal::purge_snaps(disk, &options.paths.snap, suffix, max)?);
        }
    }
    Ok(())
}

fn log_names(names: &[String]) {
    for name in names {
        tracing::info!(name, "purged");
    }
}
