//! Chooses the owner of the files that a command writes, so that the server can open them even if
//! root ran the command.
//!
//! Source:     internals/disk-formats.md.

use std::path::Path;
use std::sync::Arc;

use disk::{Disk, Paths};
use osdisk::OwnerDisk;

/// Returns the file system for changing a member's data directory. If root runs the command, new
/// files get the owner of the first of these paths that exists and does not belong to root: the
/// database, the directory `member/snap`.
#[must_use]
pub fn disk_for_member(data_dir: &Path) -> Arc<dyn Disk> {
    let paths = Paths::new(data_dir, None);
    Arc::new(OwnerDisk::like(&[&paths.db(), &paths.snap]))
}

/// Returns the file system for writing a new data directory. If root runs the command, new files
/// get the owner of the first of these paths that exists and does not belong to root: `data_dir`,
/// the directory `member/snap` in `source`, the nearest existing parent of `data_dir`.
#[must_use]
pub fn disk_for_copy(data_dir: &Path, source: &Path) -> Arc<dyn Disk> {
    // `absolute` fails if the path is empty or the working directory cannot be determined. The
    // empty path that replaces it does not exist, so only `source` can then provide an owner.
    let data_dir = std::path::absolute(data_dir).unwrap_or_default();
    let above = data_dir.ancestors().find(|dir| dir.exists()).unwrap_or(&data_dir);
    Arc::new(OwnerDisk::like(&[&data_dir, &Paths::new(source, None).snap, above]))
}
