//! Finds single rows with about one read each.
//!
//! Owns:       the cache of branch pages; the position of one series of lookups.
//! Uses:       `store`, `page`.
//! Never:      caches leaves, because the system's page cache does that and can give its memory
//!             back.
//! Invariants: a cached page equals the page in the file. The engine removes a page from the cache
//!             before it writes it, and no view can reach the page at that time.
//! Source:     docs/decisions/0050-values-beyond-the-memory-budget.md.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::RwLock;

use crate::error::BoltError;
use crate::page::{DEPTH_MAX, Header, Kind, Page, PageError, PageId};
use crate::store::{FIRST_PAGE, ReadAhead, Store, find_in_leaf};

/// The cache of branch pages is emptied when it reaches this size in bytes. The size is enough for
/// all branches of a database of about 1 GB. In a larger database, most lookups have to read the
/// branch just above the leaf from the file too.
const CACHE_BYTES_MAX: usize = 8 << 20;
/// A leaf's length is unknown until its header is read. So the first read fetches as many pages as
/// the previously read leaf had, but at most this many.
const GUESSED_PAGES_MAX: u64 = 4;
/// A lookup that must not block fails if it would have to read more than this many bytes at once,
/// because copying them takes too long even from the system's page cache.
const NONBLOCKING_BYTES_MAX: usize = 128 << 10;

/// The cache of branch pages, and a hint for the length of leaves. All views of one file share it
/// for their lookups.
#[derive(Default)]
pub(crate) struct Branches {
    cache: RwLock<Cache>,
    /// The number of pages in the leaf that was read last.
    leaf_pages: AtomicU64,
}

#[derive(Default)]
struct Cache {
    pages: BTreeMap<PageId, Page>,
    bytes: usize,
}

/// Remembers the last leaf that a series of lookups has read, so that lookups of neighbouring keys
/// share one read. All lookups of the series must be in the same bucket of the same view.
#[derive(Debug, Default)]
pub struct Cursor {
    is_nonblocking: bool,
    last_leaf: Option<Page>,
}

impl Branches {
    /// Removes pages from the cache. The engine calls this method before it overwrites them.
    pub(crate) fn forget(&self, pages: Range<PageId>) {
        let cache = &mut *self.cache.write();
        while let Some((&id, _)) = cache.pages.range(pages.clone()).next() {
            cache.bytes -= cache.pages.remove(&id).map_or(0, |page| page.bytes().len());
        }
    }

    fn insert(&self, page: Page) {
        let cache = &mut *self.cache.write();
        if cache.bytes >= CACHE_BYTES_MAX {
            *cache = Cache::default();
        }

        // Two lookups may have read the same branch at the same time. If the branch is already
        // cached, its size must not be counted twice.
        cache.bytes += page.bytes().len();
        if let Some(same) = cache.pages.insert(page.header.id, page) {
            cache.bytes -= same.bytes().len();
        }
    }
}

impl Cursor {
    /// Returns a cursor whose lookups fail with an I/O error of the kind `WouldBlock` where they
    /// would have to wait for the device, or to read more than 128 KiB at once. This does not cover
    /// the list of buckets, which a view reads at its first use, and for which it may wait.
    #[must_use]
    pub fn nonblocking() -> Self {
        Self { is_nonblocking: true, last_leaf: None }
    }

    /// Finds the item with `key` in the tree at page `root`, and returns its flags and value.
    /// Unlike [`Store::find`], it uses the cache of branch pages and the last leaf that was read.
    pub(crate) fn find(
        &mut self,
        store: &Store,
        root: PageId,
        limit: PageId,
        key: &[u8],
    ) -> Result<Option<(u32, Bytes)>, BoltError> {
        let leaf = match self.last_leaf.take().filter(|leaf| spans(leaf, key)) {
            Some(leaf) => leaf,
            None => self.descend(store, root, limit, key)?,
        };

        let found =
            find_in_leaf(&leaf, key).map_err(|error| store.corrupt_page(leaf.header.id, error));
        self.last_leaf = Some(leaf);
        found
    }

    /// Returns the only leaf that can contain `key`.
    fn descend(
        &self,
        store: &Store,
        root: PageId,
        limit: PageId,
        key: &[u8],
    ) -> Result<Page, BoltError> {
        let mut id = root;
        for _level in 0..DEPTH_MAX {
            let corrupt = |error| store.corrupt_page(id, error);
            let cached =
                store.branches.cache.read().pages.get(&id).map(|branch| child_for(branch, key));
            if let Some(child) = cached {
                id = child.map_err(corrupt)?;
                continue;
            }

            let page = self.read(store, id, limit)?;
            if page.kind == Kind::Leaf {
                store.branches.leaf_pages.store(page.run_len(), Ordering::Relaxed);
                return Ok(page);
            }

            // The page may be a part of a longer buffer, which the cache must not keep alive.
            let copy = Page::parse(Bytes::copy_from_slice(page.bytes())).map_err(corrupt)?;
            store.branches.insert(copy);
            id = child_for(&page, key).map_err(corrupt)?;
        }
        Err(store.too_deep(id))
    }

    /// Reads a page with its overflow pages. The number of overflow pages is unknown until the
    /// header is read, and reading the header first would take two system calls in all. So the
    /// first read guesses that the page is as long as the previous leaf.
    fn read(&self, store: &Store, id: PageId, limit: PageId) -> Result<Page, BoltError> {
        if !(FIRST_PAGE..limit).contains(&id) {
            // The page number is invalid, and `Store::page` reports that as corruption.
            return store.page(id, limit);
        }

        let available = limit - id;
        let guess = store.branches.leaf_pages.load(Ordering::Relaxed).clamp(1, GUESSED_PAGES_MAX);
        let mut bytes = self.read_pages(store, id, guess.min(available))?;

        // A header that claims more pages than are available is corrupt. `page_buffered` reports
        // that. Decoding the header cannot fail, because at least one whole page was read.
        let needed = Header::decode(&bytes).map_or(1, |header| u64::from(header.overflow) + 1);
        if needed > guess && needed <= available {
            bytes = self.read_pages(store, id, needed)?;
        }
        store.page_buffered(id, limit, &ReadAhead::of(store.offset(id), bytes))
    }

    fn read_pages(&self, store: &Store, id: PageId, count: u64) -> Result<Bytes, BoltError> {
        let len = store.bytes_of(count)?;
        if !self.is_nonblocking {
            return Ok(store.read(id, len)?.into());
        }

        if len <= NONBLOCKING_BYTES_MAX {
            let mut bytes = vec![0; len];
            if store.file.read_cached_at(store.offset(id), &mut bytes) == len {
                return Ok(bytes.into());
            }
        }
        store.io(Err(io::ErrorKind::WouldBlock.into()))
    }
}

fn child_for(branch: &Page, key: &[u8]) -> Result<PageId, PageError> {
    branch.child(branch.child_index(key)?)
}

/// Whether `key` lies between the first and the last key of a leaf. The result is false for an
/// empty leaf, and if one of the two keys is corrupt; the caller then searches from the root again.
fn spans(leaf: &Page, key: &[u8]) -> bool {
    let Some(last) = leaf.count().checked_sub(1) else { return false };
    leaf.key(0).is_ok_and(|first| first <= key) && leaf.key(last).is_ok_and(|last| key <= last)
}
