//! Reads pages of a database file with bounds checks, and records which states of the database have
//! views.
//!
//! Owns:       the open file with its lock, and the table of transactions whose states are being
//!             read by views.
//! Uses:       `disk`, `page`.
//! Never:      knows which pages are free; writes to the file on its own.
//! Invariants: no read goes beyond the number of pages that the caller passes as a limit.
//! Source:     docs/format/bolt.md.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use bytes::Bytes;
use disk::BlockFile;
use parking_lot::{Mutex, MutexGuard, RwLock};

use crate::cache::Cache;
use crate::checksum;
use crate::error::BoltError;
use crate::page::{
    COUNT_AT, DEPTH_MAX, FLAG_FREELIST, FLAGS_AT, HEADER_BYTES, Header, Kind, OVERFLOW_AT, Page,
    PageError, PageId,
};

/// The first page after the two meta pages.
pub(crate) const FIRST_PAGE: PageId = 2;

/// Maximum number of pages in one read-ahead, so that the buffer stays in the processor's cache.
const READ_AHEAD_PAGES_MAX: u64 = 32;
/// Two children of a branch are read together if fewer than this many other pages lie between them.
/// Reading those pages too is faster than a second system call.
const READ_AHEAD_GAP_PAGES: u64 = 4;

/// The page header has only 16 bits for the length of a freelist. This value in the header means
/// that the real length is in the first 8 bytes after the header.
const FREELIST_COUNT_ESCAPE: u16 = 0xffff;

/// Records that views are reading the state after one transaction. While the record exists, the
/// pages of that state are not reused, and the file is not truncated below `high_water`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pin {
    pub(crate) views: usize,
    pub(crate) high_water: PageId,
}

/// The transactions whose states are being read by views, by transaction number.
pub(crate) type Pins = BTreeMap<u64, Pin>;

/// A database file that the engine and its views share.
pub(crate) struct Store {
    pub(crate) file: Arc<dyn BlockFile>,
    pub(crate) path: PathBuf,
    pub(crate) page_size: usize,
    /// Whether pages are read from the device even if the system has them in memory.
    bypasses_cache: bool,
    pins: Mutex<Pins>,
    pub(crate) cache: RwLock<Cache>,
    /// The number of pages in the leaf that a lookup has read last.
    pub(crate) leaf_pages: AtomicU64,
}

impl Store {
    pub(crate) fn new(file: Arc<dyn BlockFile>, page_size: usize) -> Store {
        let path = file.path();
        Store {
            file,
            path,
            page_size,
            bypasses_cache: false,
            pins: Mutex::default(),
            cache: RwLock::default(),
            leaf_pages: AtomicU64::new(0),
        }
    }

    /// Returns a reader of the same file that bypasses the page cache. The reader has its own table
    /// of views, which the writer does not see. So its views do not keep pages from being
    /// overwritten.
    pub(crate) fn uncached(&self) -> Store {
        Store { bypasses_cache: true, ..Store::new(Arc::clone(&self.file), self.page_size) }
    }

    pub(crate) fn pins(&self) -> MutexGuard<'_, Pins> {
        self.pins.lock()
    }

    pub(crate) fn io<T>(&self, result: io::Result<T>) -> Result<T, BoltError> {
        result.map_err(|source| BoltError::Io { path: self.path.clone(), source })
    }

    /// Creates the error for corruption at a position in the file.
    pub(crate) fn corrupt(
        &self,
        offset: u64,
        expected: impl Into<String>,
        found: impl ToString,
    ) -> BoltError {
        let expected = expected.into();
        let found = found.to_string();
        BoltError::Corrupt { file: self.path.clone(), offset, expected, found }
    }

    /// Creates the error for corruption in a page.
    pub(crate) fn corrupt_page(&self, page: PageId, error: PageError) -> BoltError {
        let offset = self.offset(page).saturating_add(error.at as u64);
        self.corrupt(offset, error.expected, error.found)
    }

    pub(crate) fn offset(&self, page: PageId) -> u64 {
        page.saturating_mul(self.page_size as u64)
    }

    /// Returns the size of `count` pages in bytes.
    pub(crate) fn bytes_of(&self, count: u64) -> Result<usize, BoltError> {
        usize::try_from(self.offset(count))
            .map_err(|_| self.corrupt(0, "a run of pages that fits in memory", count))
    }

    /// Reads `len` bytes from the start of a page, without checking their content.
    pub(crate) fn read(&self, page: PageId, len: usize) -> Result<Vec<u8>, BoltError> {
        self.read_at(self.offset(page), len)
    }

    /// Like [`Store::read`], from any position in the file.
    pub(crate) fn read_at(&self, offset: u64, len: usize) -> Result<Vec<u8>, BoltError> {
        let mut bytes = vec![0; len];
        if self.bypasses_cache {
            self.file.drop_cache(offset, len as u64);
        }

        let got = self.io(self.file.read_at(offset, &mut bytes))?;
        if got < len {
            return Err(self.corrupt(offset, format!("{len} bytes"), format!("{got} bytes")));
        }
        Ok(bytes)
    }

    /// Reads a page of any kind with its overflow pages. All of them must have numbers below
    /// `limit`. Data that was read ahead is used if possible.
    fn run(
        &self,
        page: PageId,
        limit: PageId,
        ahead: &ReadAhead,
    ) -> Result<(Header, Bytes), BoltError> {
        if page < FIRST_PAGE || page >= limit {
            let expected = format!("a page between {FIRST_PAGE} and {limit}");
            return Err(self.corrupt(self.offset(page), expected, page));
        }

        // Only the header tells how many overflow pages follow, so the first page is read alone.
        let first = self.pages(page, 1, ahead)?;
        let corrupt = |at, expected: &str, found| {
            self.corrupt_page(page, PageError::new(at, expected, found))
        };
        // A whole page was read, and a page is longer than its header, so this cannot fail.
        let header = Header::decode(&first)
            .ok_or_else(|| corrupt(0, "a page header", self.page_size as u64))?;
        if header.id != page {
            return Err(corrupt(0, &format!("page id {page}"), header.id));
        }

        let count = u64::from(header.overflow) + 1;
        if count > limit - page {
            return Err(corrupt(OVERFLOW_AT, "overflow below the high-water mark", count - 1));
        }
        if count == 1 {
            return Ok((header, first));
        }
        Ok((header, self.pages(page, count, ahead)?))
    }

    fn pages(&self, page: PageId, count: u64, ahead: &ReadAhead) -> Result<Bytes, BoltError> {
        let len = self.bytes_of(count)?;
        match ahead.slice(self.offset(page), len) {
            Some(bytes) => Ok(bytes),
            None => Ok(self.read(page, len)?.into()),
        }
    }

    /// Reads a leaf or branch page with its overflow pages.
    pub(crate) fn page(&self, page: PageId, limit: PageId) -> Result<Page, BoltError> {
        self.page_buffered(page, limit, &ReadAhead::default())
    }

    /// Reads a leaf or branch page with its overflow pages. Data that was read ahead is used if
    /// possible.
    pub(crate) fn page_buffered(
        &self,
        page: PageId,
        limit: PageId,
        ahead: &ReadAhead,
    ) -> Result<Page, BoltError> {
        let (_, bytes) = self.run(page, limit, ahead)?;
        let parsed = Page::parse(bytes).and_then(|parsed| {
            checksum::verify(parsed.bytes())?;
            Ok(parsed)
        });
        parsed.map_err(|error| self.corrupt_page(page, error))
    }

    /// Reads child `index` of a branch together with the following children that are near it in the
    /// file, unless `ahead` already contains child `index`. This saves system calls, which take
    /// most of the time of a read when the file is in the page cache.
    pub(crate) fn read_ahead(
        &self,
        branch: &Page,
        index: usize,
        limit: PageId,
        ahead: &mut ReadAhead,
    ) -> Result<(), BoltError> {
        // An invalid child is ignored here. The error is reported when that child itself is read.
        let child = |index| branch.child(index).ok().filter(|child| *child < limit);
        let Some(first) = child(index).filter(|first| *first >= FIRST_PAGE) else { return Ok(()) };
        if ahead.slice(self.offset(first), self.page_size).is_some() {
            return Ok(());
        }

        // The number of pages that one read may cover starts at 1 and doubles with each read, so
        // that a scan which stops early wastes little.
        ahead.pages = (ahead.pages * 2).clamp(1, READ_AHEAD_PAGES_MAX);
        let mut end = first + 1;
        for next in (index + 1..branch.count()).map_while(child) {
            let is_close = (end..end + READ_AHEAD_GAP_PAGES).contains(&next);
            if !is_close || next - first >= ahead.pages {
                break;
            }
            end = next + 1;
        }

        ahead.offset = self.offset(first);
        ahead.bytes = self.read(first, self.bytes_of(end - first)?)?.into();
        Ok(())
    }

    /// Reads the list of free pages that is stored in the file. Returns the number of pages that
    /// the list occupies, and the page numbers in the list.
    pub(crate) fn freelist(
        &self,
        page: PageId,
        limit: PageId,
    ) -> Result<(u64, Vec<PageId>), BoltError> {
        let (header, bytes) = self.run(page, limit, &ReadAhead::default())?;
        let corrupt = |at, expected: &str, found| {
            self.corrupt_page(page, PageError::new(at, expected, found))
        };
        if header.flags != FLAG_FREELIST {
            return Err(corrupt(FLAGS_AT, "a freelist page", u64::from(header.flags)));
        }

        // The fallback to 0 below is never used: a page has room for more than one word after its
        // header.
        let mut words = bytes[HEADER_BYTES..].as_chunks().0.iter().copied().map(u64::from_le_bytes);
        let count = match header.count {
            FREELIST_COUNT_ESCAPE => words.next().unwrap_or(0),
            count => u64::from(count),
        };
        let ids: Vec<PageId> = words.take(usize::try_from(count).unwrap_or(usize::MAX)).collect();
        if ids.len() as u64 != count {
            return Err(corrupt(COUNT_AT, "as many ids as the freelist says", count));
        }

        Ok((u64::from(header.overflow) + 1, ids))
    }

    /// Finds the item with the given key in the tree with the root page `root`. Returns the flags
    /// and the value of the item.
    pub(crate) fn find(
        &self,
        root: PageId,
        limit: PageId,
        key: &[u8],
    ) -> Result<Option<(u32, Bytes)>, BoltError> {
        let mut next = root;
        for _level in 0..DEPTH_MAX {
            let id = next;
            let page = self.page(id, limit)?;
            let step = match page.kind {
                Kind::Leaf => {
                    return find_in_leaf(&page, key).map_err(|error| self.corrupt_page(id, error));
                }
                Kind::Branch => page.child_index(key).and_then(|index| page.child(index)),
            };
            next = step.map_err(|error| self.corrupt_page(id, error))?;
        }
        Err(self.too_deep(next))
    }

    pub(crate) fn too_deep(&self, page: PageId) -> BoltError {
        self.corrupt(self.offset(page), format!("at most {DEPTH_MAX} levels"), "more")
    }
}

/// A buffer with several children of a branch, which were read with one system call because they
/// are close together in the file. The buffer also contains the unrelated pages between those
/// children. Those pages may be outdated and are ignored.
#[derive(Debug, Default)]
pub(crate) struct ReadAhead {
    offset: u64,
    bytes: Bytes,
    /// Limit for the number of pages in the most recent read. The limit grows during a scan, so
    /// that a short scan reads only a few pages.
    pages: u64,
}

impl ReadAhead {
    /// Wraps bytes that were read from `offset`.
    pub(crate) fn of(offset: u64, bytes: Bytes) -> ReadAhead {
        ReadAhead { offset, bytes, pages: 0 }
    }

    /// Returns these bytes of the file, if the buffer has all of them.
    pub(crate) fn slice(&self, offset: u64, len: usize) -> Option<Bytes> {
        let start = usize::try_from(offset.checked_sub(self.offset)?).ok()?;
        let end = start.checked_add(len)?;
        (end <= self.bytes.len()).then(|| self.bytes.slice(start..end))
    }
}

/// Finds the item with the given key in a leaf. Returns the flags and the value of the item.
pub(crate) fn find_in_leaf(page: &Page, key: &[u8]) -> Result<Option<(u32, Bytes)>, PageError> {
    let index = page.lower_bound(key)?;
    if index == page.count() || page.key(index)? != key {
        return Ok(None);
    }
    let (flags, _, value) = page.leaf_bytes(index)?;
    Ok(Some((flags, value)))
}
