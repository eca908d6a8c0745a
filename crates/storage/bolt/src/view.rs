//! A read-only view of the database after one commit.
//!
//! Owns:       a share of an entry in the store's table of transactions that are being read. The
//!             entry exists until all views of that transaction are dropped.
//! Uses:       `store`, `lookup`, `page`, `meta`.
//! Never:      writes.
//! Invariants: while a view from the engine exists, the pages that it can read are not overwritten,
//!             and the file is not truncated below them. A view from an `UnlockedReader` has no
//!             such protection.
//! Source:     docs/format/bolt.md 8; internals/disk-formats.md (image).

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};

use crate::error::BoltError;
use crate::lookup::Cursor;
use crate::meta::{Meta, NO_FREELIST};
use crate::page::{BucketRoot, DEPTH_MAX, ITEM_BUCKET, Kind, LeafElement, Page, PageId};
use crate::parts::CheckedPart;
use crate::prefetch::{self, Prefetcher};
use crate::store::{FIRST_PAGE, Pin, ReadAhead, Store, find_in_leaf};
use crate::walk::Walk;

/// A callback that gets the key and the value of a row, and decides whether to continue.
type Visit<'a> = dyn FnMut(&[u8], &[u8]) -> ControlFlow<()> + 'a;
/// Like [`Visit`], with the row's share of its page in bytes as the third argument.
type VisitSized<'a> = dyn FnMut(&[u8], &[u8], u64) -> ControlFlow<()> + 'a;

/// A read-only view of the database after one commit. Cloning a view is cheap, and a view may
/// outlive the engine.
#[derive(Clone)]
pub struct View {
    pinned: Arc<Pinned>,
    /// The pages for which [`View::read_image`] returns zeros, in ascending order.
    omitted: Option<Arc<[Range<PageId>]>>,
}

struct Pinned {
    store: Arc<Store>,
    meta: Meta,
    /// The buckets by name. They are read at the first use of the view and then kept, which saves
    /// reading a page for each look-up.
    buckets: OnceLock<Buckets>,
    checked: Mutex<Vec<CheckedPart>>,
}

type Buckets = BTreeMap<Bytes, BucketRoot>;

impl Drop for Pinned {
    fn drop(&mut self) {
        let mut pins = self.store.pins();
        // The entry always exists: `View::new` has counted this view in it, and the entry is
        // removed only when no view of the transaction remains.
        if let Some(pin) = pins.get_mut(&self.meta.txid) {
            pin.views -= 1;
            if pin.views == 0 {
                pins.remove(&self.meta.txid);
            }
        }
    }
}

impl View {
    pub(crate) fn new(store: Arc<Store>, meta: Meta) -> View {
        let empty = Pin { views: 0, high_water: meta.high_water };
        store.pins().entry(meta.txid).or_insert(empty).views += 1;

        let pinned = Pinned { store, meta, buckets: OnceLock::new(), checked: Mutex::default() };
        View { pinned: Arc::new(pinned), omitted: None }
    }

    /// Makes [`View::read_image`] return zeros for these runs of unused pages, which must ascend.
    pub(crate) fn without(self, unused: Vec<Range<PageId>>) -> View {
        View { omitted: Some(unused.into()), ..self }
    }

    /// Returns the transaction number of the commit that this view shows.
    #[must_use]
    pub fn txid(&self) -> u64 {
        self.pinned.meta.txid
    }

    /// Returns the value of a key, or `None` if the key or the bucket is missing.
    ///
    /// # Errors
    /// [`BoltError::Io`] or [`BoltError::Corrupt`] from reading pages.
    pub fn get(&self, bucket: &[u8], key: &[u8]) -> Result<Option<Bytes>, BoltError> {
        self.get_with(bucket, key, &mut Cursor::default())
    }

    /// Like [`View::get`], for a series of lookups. Use `cursor` only with this view and bucket.
    ///
    /// # Errors
    /// Like [`View::get`]; see also [`Cursor::nonblocking`].
    pub fn get_with(
        &self,
        bucket: &[u8],
        key: &[u8],
        cursor: &mut Cursor,
    ) -> Result<Option<Bytes>, BoltError> {
        let (store, meta) = self.parts();
        let item = match self.bucket(bucket)? {
            None => None,
            Some(BucketRoot::Tree { root, .. }) => {
                cursor.find(store, root, meta.high_water, key)?
            }
            Some(BucketRoot::Inline { page, .. }) => {
                find_in_leaf(&page, key).map_err(|error| store.corrupt_page(meta.root, error))?
            }
        };

        // A nested bucket is not a row.
        Ok(item.filter(|(flags, _)| flags & ITEM_BUCKET == 0).map(|(_, value)| value))
    }

    /// Calls `visit` for the rows of a bucket from key `from` on, in ascending order, until `visit`
    /// returns `ControlFlow::Break`. Nested buckets are skipped; a missing bucket has no rows.
    ///
    /// # Errors
    /// [`BoltError::Io`] or [`BoltError::Corrupt`] from reading pages.
    pub fn scan(&self, bucket: &[u8], from: &[u8], visit: &mut Visit<'_>) -> Result<(), BoltError> {
        self.scan_rows(bucket, from, |_, row| visit(row.key, row.value))
    }

    /// Like [`View::scan`], but also tells `visit` how many bytes of the database each row takes.
    /// The rows of a page share its unused space in proportion to their sizes. Branch pages are not
    /// counted.
    ///
    /// # Errors
    /// Like [`View::scan`].
    pub fn scan_sized(
        &self,
        bucket: &[u8],
        from: &[u8],
        visit: &mut VisitSized<'_>,
    ) -> Result<(), BoltError> {
        self.scan_rows(bucket, from, |page, row| visit(row.key, row.value, page.share_of(row)))
    }

    fn scan_rows(
        &self,
        bucket: &[u8],
        from: &[u8],
        mut visit: impl FnMut(&Page, &LeafElement<'_>) -> ControlFlow<()>,
    ) -> Result<(), BoltError> {
        let (_, meta) = self.parts();
        let mut rows_only = |page: &Page, item: &LeafElement<'_>| {
            if item.flags & ITEM_BUCKET == 0 {
                visit(page, item)
            } else {
                ControlFlow::Continue(())
            }
        };

        let _stopped = match self.bucket(bucket)? {
            None => ControlFlow::Continue(()),
            Some(BucketRoot::Tree { root, .. }) => {
                self.visit_tree(root, &mut self.visiting(from, &mut rows_only))?
            }
            Some(BucketRoot::Inline { page, .. }) => {
                self.visit_leaf(&page, meta.root, &mut self.visiting(from, &mut rows_only))?
            }
        };
        Ok(())
    }

    /// Returns the names of all buckets in ascending order.
    ///
    /// # Errors
    /// [`BoltError::Io`] or [`BoltError::Corrupt`] from reading pages.
    pub fn buckets(&self) -> Result<Vec<Bytes>, BoltError> {
        Ok(self.bucket_roots()?.keys().cloned().collect())
    }

    /// Returns the length in bytes of the database file that [`View::read_image`] reads.
    #[expect(clippy::len_without_is_empty, reason = "an image has at least its metas")]
    #[must_use]
    pub fn len(&self) -> u64 {
        let (store, meta) = self.parts();
        store.offset(meta.high_water)
    }

    /// Reads bytes from `offset` of the view's *image*: a complete database file with the content
    /// of this view, suitable for making a copy. The image consists of two meta pages that both
    /// describe this view's state, and then all other pages. Returns the number of bytes read,
    /// which is less than the size of `buf` only at the end of the image.
    ///
    /// Unused pages are zero if the view is from [`crate::Bolt::view_for_copy`]. Otherwise they
    /// have the contents that they have at the time of reading.
    ///
    /// # Errors
    /// [`BoltError::Io`] from reading pages.
    pub fn read_image(&self, offset: u64, buf: &mut [u8]) -> Result<usize, BoltError> {
        let (store, _) = self.parts();
        let wanted = self.len().saturating_sub(offset).min(buf.len() as u64);
        let wanted = usize::try_from(wanted).unwrap_or(buf.len());

        // Later commits overwrite the meta pages in the file. So the first two pages are not read
        // from the file, but encoded from this view's metadata.
        let head_bytes = store.offset(FIRST_PAGE);
        let mut done = 0;
        if offset < head_bytes {
            let head = self.image_head();
            let start = usize::try_from(offset).unwrap_or(head.len()).min(head.len());
            let from_head = &head[start..];
            done = from_head.len().min(wanted);
            buf[..done].copy_from_slice(&from_head[..done]);
        }

        prefetch::ahead_of(store, offset..offset + wanted as u64);
        let body = &mut buf[done..wanted];
        store.io(store.file.read_exact_at(offset + done as u64, body))?;
        self.zero_omitted(offset, &mut buf[..wanted]);
        Ok(wanted)
    }

    /// Overwrites with zeros the parts of `bytes` that belong to the unused pages listed in
    /// `omitted`. `bytes` was read from the file position `offset`.
    fn zero_omitted(&self, offset: u64, bytes: &mut [u8]) {
        let (store, _) = self.parts();
        let runs = self.omitted.as_deref().unwrap_or_default();

        // Converts a page number to an index into `bytes`. A page that starts before `bytes` gives
        // 0, and a page that starts after `bytes` gives `len`.
        let len = bytes.len();
        let position = |page| {
            let distance = store.offset(page).saturating_sub(offset);
            usize::try_from(distance).map_or(len, |distance| distance.min(len))
        };

        let first = runs.partition_point(|run| position(run.end) == 0);
        for run in runs[first..].iter().take_while(|run| position(run.start) < len) {
            bytes[position(run.start)..position(run.end)].fill(0);
        }
    }

    /// Reads and validates every page of this view.
    ///
    /// # Errors
    /// [`BoltError::Io`] or [`BoltError::Corrupt`].
    pub fn check(&self) -> Result<(), BoltError> {
        let (store, meta) = self.parts();
        Walk::new(store, meta.high_water).commit(meta)
    }

    pub(crate) fn parts(&self) -> (&Store, &Meta) {
        (&self.pinned.store, &self.pinned.meta)
    }

    /// Returns the subtrees that [`View::scan_part`] has validated, which the check of the whole
    /// database can skip.
    pub(crate) fn checked_parts(&self) -> MutexGuard<'_, Vec<CheckedPart>> {
        self.pinned.checked.lock()
    }

    /// Encodes the two meta pages with which the file of [`View::read_image`] begins.
    fn image_head(&self) -> Vec<u8> {
        let (store, meta) = self.parts();

        // Page 0 gets transaction number `txid` and page 1 gets `txid - 1`, so `txid` must be at
        // least 1.
        let txid = meta.txid.max(1);
        let mut head = Vec::with_capacity(2 * store.page_size);
        for slot in 0..FIRST_PAGE {
            let meta = Meta { freelist: NO_FREELIST, txid: txid - slot, ..*meta };
            head.extend_from_slice(&meta.encode(slot));
            head.resize(head.len().next_multiple_of(store.page_size), 0);
        }
        head
    }

    pub(crate) fn bucket(&self, name: &[u8]) -> Result<Option<BucketRoot>, BoltError> {
        Ok(self.bucket_roots()?.get(name).cloned())
    }

    fn bucket_roots(&self) -> Result<&Buckets, BoltError> {
        if let Some(buckets) = self.pinned.buckets.get() {
            return Ok(buckets);
        }

        // The callback cannot return an error, so it stores the error and stops the scan.
        let (store, meta) = self.parts();
        let mut buckets = Buckets::new();
        let mut error = None;
        let mut collect = |_: &Page, item: &LeafElement<'_>| {
            // This tree normally holds only buckets. A row in it belongs to no bucket, and is no
            // sign of corruption: `View::check` accepts it too.
            if item.flags & ITEM_BUCKET == 0 {
                return ControlFlow::Continue(());
            }

            // The value is copied, because a shared slice would keep a whole page in memory.
            match BucketRoot::parse(&Bytes::copy_from_slice(item.value)) {
                Ok(root) => {
                    buckets.insert(Bytes::copy_from_slice(item.key), root);
                    ControlFlow::Continue(())
                }
                Err(found) => {
                    error = Some(found);
                    ControlFlow::Break(())
                }
            }
        };

        let _stopped = self.visit_tree(meta.root, &mut self.visiting(&[], &mut collect))?;
        if let Some(error) = error {
            return Err(store.corrupt_page(meta.root, error));
        }

        // If two threads read the buckets at the same time, both have the same result, and one of
        // the two results is stored.
        Ok(self.pinned.buckets.get_or_init(|| buckets))
    }

    fn visiting<'a, 'v>(&self, from: &'a [u8], visit: &'a mut VisitItem<'v>) -> Visiting<'a, 'v> {
        let (_, meta) = self.parts();
        Visiting {
            from,
            visit,
            depth: 0,
            pages_left: meta.high_water,
            prefetcher: Prefetcher::default(),
        }
    }

    fn visit_tree(
        &self,
        id: PageId,
        visiting: &mut Visiting<'_, '_>,
    ) -> Result<ControlFlow<()>, BoltError> {
        let (store, meta) = self.parts();
        self.visit_page(&store.page(id, meta.high_water)?, id, visiting)
    }

    fn visit_page(
        &self,
        page: &Page,
        id: PageId,
        visiting: &mut Visiting<'_, '_>,
    ) -> Result<ControlFlow<()>, BoltError> {
        let (store, meta) = self.parts();

        if visiting.depth >= DEPTH_MAX {
            return Err(store.too_deep(id));
        }
        // A scan can visit more pages than the database has only if corrupt branches refer to the
        // same pages repeatedly.
        let Some(pages_left) = visiting.pages_left.checked_sub(1) else {
            let expected = format!("at most {} pages", meta.high_water);
            return Err(store.corrupt(store.offset(id), expected, "more"));
        };
        visiting.pages_left = pages_left;

        visiting.prefetcher.after(store, id, page);
        if page.kind == Kind::Leaf {
            return self.visit_leaf(page, id, visiting);
        }

        visiting.depth += 1;
        let flow = self.visit_children(page, id, visiting);
        visiting.depth -= 1;
        flow
    }

    fn visit_children(
        &self,
        page: &Page,
        id: PageId,
        visiting: &mut Visiting<'_, '_>,
    ) -> Result<ControlFlow<()>, BoltError> {
        let (store, meta) = self.parts();
        let corrupt = |error| store.corrupt_page(id, error);

        // Reading ahead begins after the first leaf, so a scan that ends in that leaf reads no
        // other leaf.
        let mut ahead = ReadAhead::default();
        let mut above_leaves = false;
        for index in page.child_index(visiting.from).map_err(corrupt)?..page.count() {
            if above_leaves {
                store.read_ahead(page, index, meta.high_water, &mut ahead)?;
            }
            let child = page.child(index).map_err(corrupt)?;
            let below = store.page_buffered(child, meta.high_water, &ahead)?;
            above_leaves = below.kind == Kind::Leaf;
            if self.visit_page(&below, child, visiting)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    fn visit_leaf(
        &self,
        page: &Page,
        id: PageId,
        visiting: &mut Visiting<'_, '_>,
    ) -> Result<ControlFlow<()>, BoltError> {
        let corrupt = |error| self.pinned.store.corrupt_page(id, error);
        for index in page.lower_bound(visiting.from).map_err(corrupt)?..page.count() {
            let item = page.leaf(index).map_err(corrupt)?;
            if (visiting.visit)(page, &item).is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}

/// A scan in progress. In a corrupt file that was not checked, branches may refer to the same page
/// repeatedly. Therefore a scan may visit at most as many pages as the database has.
struct Visiting<'a, 'v> {
    /// `visit` is called only for this key and higher keys.
    from: &'a [u8],
    visit: &'a mut VisitItem<'v>,
    depth: usize,
    pages_left: u64,
    prefetcher: Prefetcher,
}

/// A callback that gets a leaf, and a row or bucket in that leaf.
type VisitItem<'a> = dyn FnMut(&Page, &LeafElement<'_>) -> ControlFlow<()> + 'a;
