//! Finds out what the first write to an allocated block costs on a file's file system.
//!
//! Source:     docs/decisions/0067-write-less.md.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;

use disk::FirstWriteCost;
use nix::sys::stat::{major, minor};
use nix::sys::statfs::{EXT4_SUPER_MAGIC, FsType, OVERLAYFS_SUPER_MAGIC, fstatfs};

/// `nix` lacks this constant with musl.
const XFS_SUPER_MAGIC: FsType = FsType(0x5846_5342);

pub(crate) fn first_write_cost(file: &File) -> FirstWriteCost {
    match fstatfs(file).map(|it| it.filesystem_type()) {
        Ok(EXT4_SUPER_MAGIC) if ext4_has_journal(file) == Some(false) => FirstWriteCost::Marking,
        // An overlay hides what is below it, which is mostly ext4 or XFS.
        Ok(EXT4_SUPER_MAGIC | XFS_SUPER_MAGIC | OVERLAYFS_SUPER_MAGIC) => FirstWriteCost::Journal,
        _ => FirstWriteCost::Nothing,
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
