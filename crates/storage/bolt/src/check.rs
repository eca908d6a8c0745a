//! Checks a whole database file, like bbolt's own check.
//!
//! Owns:       nothing.
//! Uses:       `create` (meta pages), `walk`.
//! Never:      locks the file: the caller must make sure that nobody writes.
//! Invariants: a check only reads the file.
//! Source:     docs/format/bolt.md 7.

use std::path::Path;

use disk::{Disk, OpenMode};

use crate::create::{at_path, read_metas};
use crate::engine::require_length;
use crate::error::BoltError;
use crate::meta::{Meta, NO_FREELIST};
use crate::page::PageId;
use crate::store::{FIRST_PAGE, Store};
use crate::walk::Walk;

/// The results of checking a whole database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckReport {
    /// Size of one page in bytes.
    pub page_size: usize,
    /// Transaction number of the newest commit to the database.
    pub txid: u64,
    /// Number of pages in the database, including free ones.
    pub pages: u64,
    /// Number of pages in use, including the meta pages.
    pub used_pages: u64,
    /// Number of free pages.
    pub free_pages: u64,
    /// Number of buckets, including nested ones.
    pub buckets: u64,
    /// Number of rows, not counting buckets.
    pub rows: u64,
    /// Number of branch pages with a single child. bbolt can read such a page, but panics when it
    /// must merge pages below it. Old versions of this engine may have written some, in databases
    /// with more than three levels of branches.
    pub lone_branches: u64,
}

/// Checks that every page reachable from the root is well-formed and referenced exactly once, that
/// keys are in order, and that the list of free pages (if the file has one) contains exactly the
/// pages that are not reachable.
///
/// # Errors
/// [`BoltError::Corrupt`] for the first error found, [`BoltError::Io`].
pub fn check(disk: &dyn Disk, path: &Path) -> Result<CheckReport, BoltError> {
    let file = at_path(path, disk.open(path, OpenMode::Read))?;
    let meta = read_metas(&*file)?.newest;
    let store = Store::new(file, meta.page_size);
    require_length(&store, &meta, store.io(store.file.len())?)?;

    // No tree refers to the two meta pages, but they are in use.
    let mut walk = Walk::new(&store, meta.high_water);
    walk.enter(0, FIRST_PAGE)?;
    walk.commit(&meta)?;
    if meta.freelist != NO_FREELIST {
        check_freelist(&store, &meta, &mut walk)?;
    }

    let used_pages = walk.seen.len();
    Ok(CheckReport {
        page_size: meta.page_size,
        txid: meta.txid,
        pages: meta.high_water,
        used_pages,
        free_pages: meta.high_water - used_pages,
        buckets: walk.buckets,
        rows: walk.rows,
        lone_branches: walk.lone_branches,
    })
}

fn check_freelist(store: &Store, meta: &Meta, walk: &mut Walk<'_>) -> Result<(), BoltError> {
    let (count, ids) = store.freelist(meta.freelist, meta.high_water)?;
    walk.enter(meta.freelist, count)?;

    let corrupt = |found: String| {
        store.corrupt(store.offset(meta.freelist), "the free pages, ascending", found)
    };
    let mut last: Option<PageId> = None;
    for id in &ids {
        // The message says "in use" for a meta page, for a page that the walk has reached, and also
        // for a page number beyond the end of the database.
        if *id < FIRST_PAGE || *id >= meta.high_water || walk.seen.contains(*id) {
            return Err(corrupt(format!("page {id}, which is in use")));
        }
        if last.is_some_and(|last| last >= *id) {
            return Err(corrupt(format!("page {id} out of order")));
        }
        last = Some(*id);
    }

    // The loop has shown that the pages in the freelist are distinct and not in use. So if there
    // are as many of them as there are unused pages, no page is missing from the freelist.
    let unreached = meta.high_water - walk.seen.len();
    if unreached != ids.len() as u64 {
        return Err(corrupt(format!("{} of {unreached} pages", ids.len())));
    }
    Ok(())
}
