//! Finds single rows with about one read each.
//!
//! Owns:       the position of one series of lookups.
//! Uses:       `cache`, `outline`, `store`, `page`.
//! Never:      returns a row that a checksum covers without verifying it.
//! Source:     docs/decisions/0050-values-beyond-the-memory-budget.md.

use std::io;
use std::sync::atomic::Ordering;

use bytes::Bytes;

use crate::error::BoltError;
use crate::outline::Outline;
use crate::page::{DEPTH_MAX, Header, Kind, Page, PageError, PageId};
use crate::store::{FIRST_PAGE, ReadAhead, Store, find_in_leaf};

/// A leaf's length is unknown until its header is read. So the first read fetches as many pages as
/// the previously read leaf had, but at most this many.
const GUESSED_PAGES_MAX: u64 = 4;
/// A lookup that must not block fails if it would have to read more than this many bytes at once,
/// because copying them takes too long even from the system's page cache.
const NONBLOCKING_BYTES_MAX: usize = 128 << 10;

/// Remembers the last leaf that a series of lookups has read, so that lookups of neighbouring keys
/// share one read. All lookups of the series must be in the same bucket of the same view.
#[derive(Debug, Default)]
pub struct Cursor {
    is_nonblocking: bool,
    last_leaf: Option<Leaf>,
    /// The last read from a leaf with an outline, which may have the next rows too.
    ahead: ReadAhead,
    /// Where the next lookup will be if the lookups follow the order of the file: a leaf, and the
    /// index of a row in it. `None` stands for the first row of any leaf.
    next_row: Option<(PageId, usize)>,
    /// How many consecutive lookups have followed the order of the file.
    streak: usize,
}

#[derive(Debug)]
enum Leaf {
    Whole(Page),
    Outlined(PageId, Outline),
}

/// The flags and the value of an item.
type Item = (u32, Bytes);

impl Cursor {
    /// Returns a cursor whose lookups fail with an I/O error of the kind `WouldBlock` where they
    /// would have to wait for the device, or to read more than 128 KiB at once. This does not cover
    /// the list of buckets, which a view reads at its first use, and for which it may wait.
    #[must_use]
    pub fn nonblocking() -> Self {
        Self { is_nonblocking: true, ..Self::default() }
    }

    /// Finds the item with `key` in the tree at page `root`. Unlike [`Store::find`], it uses the
    /// cache and the last leaf that was read.
    pub(crate) fn find(
        &mut self,
        store: &Store,
        root: PageId,
        limit: PageId,
        key: &[u8],
    ) -> Result<Option<Item>, BoltError> {
        let leaf = match self.last_leaf.take().filter(|leaf| leaf.suits(key)) {
            Some(leaf) => leaf,
            None => self.descend(store, root, limit, key)?,
        };

        let found = match &leaf {
            Leaf::Whole(page) => find_in_leaf(page, key)
                .map_err(|error| store.corrupt_page(page.header.id, error))?,
            Leaf::Outlined(id, outline) => match outline.search(key) {
                None => None,
                Some(index) => match self.read_row(store, (*id, outline), index, key)? {
                    Some(value) => Some((0, value)),
                    // The row has another key with the same hash, or is corrupt. A lookup that
                    // reads whole pages tells which.
                    None if self.is_nonblocking => return would_block(store),
                    None => store.find(root, limit, key)?,
                },
            },
        };
        self.last_leaf = Some(leaf);
        Ok(found)
    }

    /// Returns the only leaf that can contain `key`.
    fn descend(
        &self,
        store: &Store,
        root: PageId,
        limit: PageId,
        key: &[u8],
    ) -> Result<Leaf, BoltError> {
        let mut id = root;
        for _level in 0..DEPTH_MAX {
            let corrupt = |error| store.corrupt_page(id, error);
            let cache = store.cache.read();
            if let Some(branch) = cache.branch(id) {
                id = child_for(branch, key).map_err(corrupt)?;
                continue;
            }
            if let Some(outline) = cache.outline(id) {
                return Ok(Leaf::Outlined(id, outline.clone()));
            }
            drop(cache);

            let page = self.read(store, id, limit)?;
            if page.kind == Kind::Leaf {
                store.leaf_pages.store(page.run_len(), Ordering::Relaxed);
                if let Some(outline) = Outline::of(&page) {
                    store.cache.write().add_outline(id, outline);
                }
                return Ok(Leaf::Whole(page));
            }

            // The page may be a part of a longer buffer, which the cache must not keep alive.
            let copy = Page::parse(Bytes::copy_from_slice(page.bytes())).map_err(corrupt)?;
            store.cache.write().add_branch(copy);
            id = child_for(&page, key).map_err(corrupt)?;
        }
        Err(store.too_deep(id))
    }

    /// Returns the value of the row `index` of a leaf, if the row is intact and has `key`.
    fn read_row(
        &mut self,
        store: &Store,
        (id, outline): (PageId, &Outline),
        index: usize,
        key: &[u8],
    ) -> Result<Option<Bytes>, BoltError> {
        let is_next = self.next_row.map_or(index == 0, |next| next == (id, index));
        self.streak = if is_next { self.streak + 1 } else { 0 };
        self.next_row = (index + 1 < outline.count()).then_some((id, index + 1));

        let span = outline.span(index..index + 1);
        let offset = store.offset(id) + span.start as u64;
        let row = match self.ahead.slice(offset, span.len()) {
            Some(row) => row,
            None => {
                // A read for each row would be slow for keys that were written in their order. So
                // the longer the lookups have followed the file, the more rows are read at once.
                let end = outline.count().min(index + 1 + self.streak);
                let rows = self.read_bytes(store, offset, outline.span(index..end).len())?;
                self.ahead = ReadAhead::of(offset, rows.clone());
                rows.slice(..span.len())
            }
        };
        Ok(outline.verify(index, key, &row).then(|| row.slice(key.len()..)))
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
        let guess = store.leaf_pages.load(Ordering::Relaxed).clamp(1, GUESSED_PAGES_MAX);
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
        self.read_bytes(store, store.offset(id), store.bytes_of(count)?)
    }

    fn read_bytes(&self, store: &Store, offset: u64, len: usize) -> Result<Bytes, BoltError> {
        if !self.is_nonblocking {
            return Ok(store.read_at(offset, len)?.into());
        }

        if len <= NONBLOCKING_BYTES_MAX {
            let mut bytes = vec![0; len];
            if store.file.read_cached_at(offset, &mut bytes) == len {
                return Ok(bytes.into());
            }
        }
        would_block(store)
    }
}

impl Leaf {
    /// Whether a lookup of `key` can begin in this leaf, instead of at the root.
    fn suits(&self, key: &[u8]) -> bool {
        match self {
            Self::Whole(page) => spans(page, key),
            Self::Outlined(_, outline) => outline.search(key).is_some(),
        }
    }
}

fn would_block<T>(store: &Store) -> Result<T, BoltError> {
    store.io(Err(io::ErrorKind::WouldBlock.into()))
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
