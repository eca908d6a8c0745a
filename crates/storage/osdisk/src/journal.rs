//! Finds out what the first write to an allocated block costs on a file's file system.
//!
//! Source:     docs/decisions/0067-write-less.md.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;

use nix::sys::stat::{major, minor};
use nix::sys::statfs::{EXT4_SUPER_MAGIC, FsType, OVERLAYFS_SUPER_MAGIC, fstatfs};

/// `nix` lacks this constant with musl.
const XFS_SUPER_MAGIC: FsType = FsType(0x5846_5342);

/// Whether such a write goes through a journal, while an overwrite does not. File systems that copy
/// on write (Btrfs, ZFS), and those in memory or on another machine, treat both alike.
pub(crate) fn covers_first_writes(file: &File) -> bool {
    match fstatfs(file).map(|it| it.filesystem_type()) {
        Ok(EXT4_SUPER_MAGIC) => ext4_has_journal(file).unwrap_or(true),
        // An overlay hides what is below it, which is mostly ext4 or XFS.
        Ok(XFS_SUPER_MAGIC | OVERLAYFS_SUPER_MAGIC) => true,
        _ => false,
    }
}

/// Returns `None` if `/sys` does not tell.
fn ext4_has_journal(file: &File) -> Option<bool> {
    let id = file.metadata().ok()?.dev();
    let device = fs::read_link(format!("/sys/dev/block/{}:{}", major(id), minor(id))).ok()?;
    let name = device.file_name()?.to_str()?;
    let task = fs::read_to_string(format!("/sys/fs/ext4/{name}/journal_task")).ok()?;
    Some(task.trim() != "<none>")
}
