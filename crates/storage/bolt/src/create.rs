//! Creates an empty database, and reads the meta pages of an existing one.
//!
//! Owns:       the temporary file in which a database is created.
//! Uses:       `disk`, `meta`, `node`.
//! Never:      leaves an incomplete database under its final name.
//! Invariants: the file gets its final name only after its contents are durable.
//! Source:     docs/format/bolt.md 2 and 5; internals/disk-formats.md.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use disk::{BlockFile, Disk, LockKind, OpenMode};

use crate::error::BoltError;
use crate::meta::{META_PAGE_BYTES, Meta, NO_FREELIST};
use crate::node::Node;
use crate::page::{FLAG_FREELIST, Header, PAGE_SIZES};
use crate::store::FIRST_PAGE;

/// Suffix for the name of the temporary file in which a database is created. Go's etcd removes
/// `db.tmp*` when it starts, and so also removes this file if a crash has left it behind.
const TEMPORARY_SUFFIX: &str = ".tmp.create";

/// Adds the path of the file to a file system error.
pub(crate) fn at_path<T>(path: &Path, result: io::Result<T>) -> Result<T, BoltError> {
    result.map_err(|source| BoltError::Io { path: path.to_path_buf(), source })
}

/// Opens the database and locks it. If the file is missing or empty, first creates a new database.
pub(crate) fn open_locked(
    disk: &dyn Disk,
    path: &Path,
    page_size: usize,
) -> Result<Arc<dyn BlockFile>, BoltError> {
    if at_path(path, disk.exists(path))? {
        let file = lock_existing(disk, path)?;
        if !at_path(path, file.is_empty())? {
            return Ok(file);
        }

        // The database file is empty because another process crashed after creating it. That file
        // stays locked until the new database has replaced it and is locked itself.
        create(disk, path, page_size, WhenTaken::Replace)?;
        return lock_existing(disk, path);
    }

    create(disk, path, page_size, WhenTaken::Leave)?;
    lock_existing(disk, path)
}

fn lock_existing(disk: &dyn Disk, path: &Path) -> Result<Arc<dyn BlockFile>, BoltError> {
    let file = at_path(path, disk.open(path, OpenMode::ReadWrite))?;
    take_lock(path, &file)?;
    Ok(file)
}

fn take_lock(path: &Path, file: &Arc<dyn BlockFile>) -> Result<(), BoltError> {
    let locked = at_path(path, file.try_lock(LockKind::Flock))?;
    if locked { Ok(()) } else { Err(BoltError::Locked) }
}

/// What to do if the database already exists when its temporary file is about to be written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WhenTaken {
    Leave,
    Replace,
}

fn create(
    disk: &dyn Disk,
    path: &Path,
    page_size: usize,
    when_taken: WhenTaken,
) -> Result<(), BoltError> {
    let mut name = path.as_os_str().to_owned();
    name.push(TEMPORARY_SUFFIX);
    let temporary = PathBuf::from(name);

    // Two processes may both find the database missing. The lock on the temporary file lets only
    // one of them write it.
    let file = at_path(&temporary, disk.open(&temporary, OpenMode::CreateOrOpen))?;
    take_lock(path, &file)?;
    if when_taken == WhenTaken::Leave && at_path(path, disk.exists(path))? {
        // Another process has created the database in the meantime, so the temporary file is not
        // needed.
        return at_path(&temporary, disk.remove_file(&temporary));
    }

    // The temporary file may be left over from an attempt that crashed, so it is emptied first.
    let write = || {
        file.set_len(0)?;
        file.write_at(0, &empty_image(page_size))?;
        file.sync_data()
    };
    at_path(&temporary, write())?;

    at_path(path, disk.rename(&temporary, path))?;
    sync_parent(disk, path)
}

/// Syncs the directory that contains a file, so that the name of the file is durable.
pub(crate) fn sync_parent(disk: &dyn Disk, path: &Path) -> Result<(), BoltError> {
    // The parent of a bare file name is the empty path, which means the working directory.
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    at_path(path, disk.sync_dir(parent.unwrap_or(Path::new("."))))
}

/// Returns the content of an empty database: two meta pages, an empty freelist page to which no
/// meta page refers, and an empty leaf.
fn empty_image(page_size: usize) -> Vec<u8> {
    let root = FIRST_PAGE + 1;
    let high_water = root + 1;

    let mut image = Vec::new();
    for txid in 0..2 {
        let meta = Meta {
            page_size,
            root,
            sequence: 0,
            freelist: NO_FREELIST,
            high_water,
            txid,
            tree_sum: None,
        };
        image.extend_from_slice(&meta.encode(txid));
        image.resize(image.len().next_multiple_of(page_size), 0);
    }

    // The pages are laid out as in a new file of bbolt, which has its freelist here. This engine
    // stores no freelist, so the page is simply free.
    let freelist = Header { id: FIRST_PAGE, flags: FLAG_FREELIST, count: 0, overflow: 0 };
    image.extend_from_slice(&freelist.encode());
    image.resize(image.len().next_multiple_of(page_size), 0);

    image.extend_from_slice(&Node::leaf(Vec::new()).encode(root, page_size));
    image
}

/// The valid meta pages of a file. Each one describes the state after one commit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Metas {
    pub(crate) newest: Meta,
    /// Number of the page that contains the newest metadata.
    pub(crate) slot: u64,
    /// The metadata in the other meta page, if that page is valid.
    pub(crate) older: Option<Meta>,
}

/// Reads both meta pages of a file. The second meta page begins one page size into the file, and
/// the first meta page tells that size. If the first meta page is corrupt, all possible page sizes
/// are tried.
pub(crate) fn read_metas(file: &dyn BlockFile) -> Result<Metas, BoltError> {
    let path = file.path();
    let read = |offset: u64| -> Result<Option<Meta>, BoltError> {
        let mut page = [0; META_PAGE_BYTES];
        let got = at_path(&path, file.read_at(offset, &mut page))?;
        Ok(Meta::decode(&page[..got]))
    };

    let first = read(0)?;
    let second = match first {
        Some(first) => {
            // A file's page size never changes. If the second meta page states another size than
            // the first, it is not where that size would put it, and is treated as invalid.
            read(first.page_size as u64)?.filter(|second| second.page_size == first.page_size)
        }
        None => {
            // The page size is unknown, so look for the second meta page at every possible size. A
            // wrong offset may lie inside a stored value that looks like a meta page. So a
            // candidate counts only if its offset equals the page size that it states.
            let mut found = None;
            for shift in PAGE_SIZES {
                let meta = read(1 << shift)?.filter(|meta| meta.page_size == 1 << shift);
                found = found.or(meta);
            }
            found
        }
    };

    // A crash can tear the meta page that was being written. The other meta page then describes the
    // last complete commit.
    match (first, second) {
        (Some(first), Some(second)) if second.txid > first.txid => {
            Ok(Metas { newest: second, slot: 1, older: Some(first) })
        }
        // The second meta page is invalid, or its transaction is not newer than that of the first.
        (Some(first), older) => Ok(Metas { newest: first, slot: 0, older }),
        (None, Some(second)) => Ok(Metas { newest: second, slot: 1, older: None }),
        (None, None) => Err(BoltError::Corrupt {
            file: path,
            offset: 0,
            expected: "a valid meta page".to_owned(),
            found: "none".to_owned(),
        }),
    }
}
