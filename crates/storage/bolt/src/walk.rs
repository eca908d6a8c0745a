//! Visits and checks every page that the database uses after one commit.
//!
//! Owns:       nothing.
//! Uses:       `store`, `pageset`.
//! Never:      changes anything.
//! Invariants: a page is added to the field `seen` at most once.
//! Source:     docs/format/bolt.md 7; the rules are those of bbolt's own check.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::checksum;
use crate::error::BoltError;
use crate::meta::Meta;
use crate::page::{BucketRoot, DEPTH_MAX, ITEM_BUCKET, Kind, Page, PageId};
use crate::pageset::PageSet;
use crate::parts::CheckedPart;
use crate::prefetch::Prefetcher;
use crate::store::{ReadAhead, Store};

/// A callback that gets the key and the value of a row.
pub(crate) type VisitRow<'a> = dyn FnMut(&[u8], &[u8]) + 'a;

/// Visits all pages that the database uses after one commit.
pub(crate) struct Walk<'a> {
    pub(crate) store: &'a Store,
    /// The number of pages in the database. All page numbers must be lower.
    pub(crate) limit: PageId,
    /// Pages whose subtrees are skipped.
    pub(crate) skip: Option<&'a PageSet>,
    /// Roots of the subtrees that `View::scan_part` has already checked (see [`Walk::adopt`]). The
    /// walk skips the first reference to each of these roots. If there is a second reference, the
    /// walk follows it, finds the page in `seen`, and reports corruption.
    adopted: BTreeSet<PageId>,
    /// A callback that is called for each row, except for the rows of nested buckets.
    pub(crate) visit: Option<&'a mut VisitRow<'a>>,
    pub(crate) seen: PageSet,
    /// Number of pages that the walk itself has visited, without those of adopted parts.
    pages: u64,
    /// Number of pages in each top-level bucket, by the name of the bucket. The pages of a nested
    /// bucket count for the top-level bucket that contains it.
    pub(crate) bucket_pages: BTreeMap<Bytes, u64>,
    /// Whether the walk is inside a top-level bucket.
    is_in_bucket: bool,
    /// Number of rows, not counting buckets.
    pub(crate) rows: u64,
    /// Number of buckets at all levels.
    pub(crate) buckets: u64,
    /// Number of branches with a single child.
    pub(crate) lone_branches: u64,
    /// The checksums of the visited pages, combined by XOR.
    pub(crate) tree_sum: u32,
    prefetcher: Prefetcher,
}

/// The range of the keys in a subtree: start (included) and end (excluded).
#[derive(Clone, Copy, Default)]
pub(crate) struct Bounds<'a> {
    pub(crate) from: Option<&'a [u8]>,
    pub(crate) to: Option<&'a [u8]>,
}

impl<'a> Walk<'a> {
    pub(crate) fn new(store: &'a Store, limit: PageId) -> Walk<'a> {
        Walk {
            store,
            limit,
            skip: None,
            adopted: BTreeSet::new(),
            visit: None,
            seen: PageSet::new(limit),
            pages: 0,
            bucket_pages: BTreeMap::new(),
            is_in_bucket: false,
            rows: 0,
            buckets: 0,
            lone_branches: 0,
            tree_sum: 0,
            prefetcher: Prefetcher::default(),
        }
    }

    /// Treats the pages that [`crate::View::scan_part`] has already checked as visited, so that the
    /// walk need not read them. If `part` shares pages with a part adopted earlier, `part` is
    /// ignored. The walk then reads the pages of `part` again, and reports any page that is used
    /// twice.
    pub(crate) fn adopt(&mut self, part: CheckedPart) {
        if self.seen.insert_all(&part.pages) {
            self.adopted.extend(part.roots);
            *self.bucket_pages.entry(part.bucket).or_default() += part.pages.len();
            self.tree_sum ^= part.tree_sum;
        }
    }

    /// Visits all pages that are in use after a commit. If the meta page has a combined checksum of
    /// these pages, verifies that checksum too.
    pub(crate) fn commit(&mut self, meta: &Meta) -> Result<(), BoltError> {
        self.tree(meta.root)?;

        // If the disk loses a write, the old page stays in the file and still matches its own
        // checksum. Only the combined checksum in the meta page reveals the loss.
        if meta.tree_sum.is_some_and(|sum| sum != self.tree_sum) {
            let expected = format!("the pages of transaction {} below this one", meta.txid);
            return Err(self.store.corrupt(self.store.offset(meta.root), expected, "others"));
        }
        Ok(())
    }

    /// Visits all pages of the tree with the root page `root`, and of the buckets in this tree.
    pub(crate) fn tree(&mut self, root: PageId) -> Result<(), BoltError> {
        self.subtree(root, Bounds::default(), 0)
    }

    /// Marks adjacent pages as visited. Returns an error if one of them was visited before.
    pub(crate) fn enter(&mut self, start: PageId, count: u64) -> Result<(), BoltError> {
        for page in start..start + count {
            if !self.seen.insert(page) {
                let offset = self.store.offset(page);
                return Err(self.store.corrupt(offset, format!("one use of page {page}"), "two"));
            }
        }
        Ok(())
    }

    pub(crate) fn subtree(
        &mut self,
        id: PageId,
        bounds: Bounds<'_>,
        depth: usize,
    ) -> Result<(), BoltError> {
        if self.passes_over(id) {
            return Ok(());
        }
        let page = self.store.page(id, self.limit)?;
        self.page(&page, id, bounds, depth)
    }

    /// Returns whether the subtree at `id` needs no visit, because it is in `skip` or has already
    /// been checked. The call removes `id` from `adopted`, so that a second reference to the same
    /// page is followed and reported as corruption.
    fn passes_over(&mut self, id: PageId) -> bool {
        self.skip.is_some_and(|skip| skip.contains(id)) || self.adopted.remove(&id)
    }

    fn page(
        &mut self,
        page: &Page,
        id: PageId,
        bounds: Bounds<'_>,
        depth: usize,
    ) -> Result<(), BoltError> {
        if depth >= DEPTH_MAX {
            return Err(self.store.too_deep(id));
        }

        self.enter(id, page.run_len())?;
        self.pages += page.run_len();
        self.prefetcher.after(self.store, id, page);
        self.tree_sum ^= checksum::stored(page.bytes());
        self.check_order(page, id, bounds)?;

        match page.kind {
            Kind::Leaf => self.leaf(page, id, depth),
            Kind::Branch => self.children(page, id, bounds, depth),
        }
    }

    fn check_order(&self, page: &Page, id: PageId, bounds: Bounds<'_>) -> Result<(), BoltError> {
        let mut last: Option<&[u8]> = None;
        for index in 0..page.count() {
            let key = page.key(index).map_err(|error| self.store.corrupt_page(id, error))?;

            // Keys that ascend are within the bounds if the first and the last key are.
            let too_low = match last {
                Some(last) => last >= key,
                None => bounds.from.is_some_and(|from| key < from),
            };
            let is_last = index + 1 == page.count();
            if too_low || (is_last && bounds.to.is_some_and(|to| key >= to)) {
                let found = format!("key {index} of page {id} out of order");
                return Err(self.store.corrupt(self.store.offset(id), "ascending keys", found));
            }
            last = Some(key);
        }
        Ok(())
    }

    fn children(
        &mut self,
        page: &Page,
        id: PageId,
        bounds: Bounds<'_>,
        depth: usize,
    ) -> Result<(), BoltError> {
        let store = self.store;
        let corrupt = |error| store.corrupt_page(id, error);
        self.lone_branches += u64::from(page.count() < 2);

        let mut ahead = ReadAhead::default();
        let mut reads_ahead = false;
        for index in 0..page.count() {
            // A child's keys lie between its own key in this branch and that of the next child.
            let from = page.key(index).map_err(corrupt)?;
            let to = if index + 1 < page.count() {
                Some(page.key(index + 1).map_err(corrupt)?)
            } else {
                bounds.to
            };

            let child = page.child(index).map_err(corrupt)?;
            if self.passes_over(child) {
                continue;
            }

            if reads_ahead {
                store.read_ahead(page, index, self.limit, &mut ahead)?;
            }
            let below = store.page_buffered(child, self.limit, &ahead)?;

            // Reading ahead pays off only for leaves, and this child shows whether its siblings are
            // leaves. With `skip`, there is no read-ahead, because it would also read the leaves
            // that are to be skipped.
            reads_ahead = below.kind == Kind::Leaf && self.skip.is_none();
            self.page(&below, child, Bounds { from: Some(from), to }, depth + 1)?;
        }
        Ok(())
    }

    fn leaf(&mut self, page: &Page, id: PageId, depth: usize) -> Result<(), BoltError> {
        let mut bucket_bytes = 0;
        for index in 0..page.count() {
            let corrupt = |error| self.store.corrupt_page(id, error);
            let item = page.leaf(index).map_err(corrupt)?;
            match item.flags {
                // An item without flags is a row.
                0 => {
                    self.rows += 1;
                    if let Some(visit) = &mut self.visit {
                        visit(item.key, item.value);
                    }
                }
                ITEM_BUCKET => {
                    let (_, _, value) = page.leaf_bytes(index).map_err(corrupt)?;

                    // A small bucket is stored inside its value. In a corrupt file, the values of
                    // two buckets can be the same bytes. If such pairs are nested, each level
                    // doubles the work, and a file of 5 KiB can hang the walk. Values that do not
                    // overlap cannot add up to more than their page, so a larger sum proves
                    // corruption.
                    bucket_bytes += value.len();
                    if bucket_bytes > page.bytes().len() {
                        let offset = self.store.offset(id);
                        return Err(self.store.corrupt(offset, "separate buckets", "an overlap"));
                    }

                    // The callback must not get the rows of a nested bucket.
                    let visit = self.visit.take();
                    self.count_bucket(item.key, |walk| walk.bucket(&value, id, depth + 1))?;
                    self.visit = visit;
                }
                other => {
                    let offset = self.store.offset(id);
                    return Err(self.store.corrupt(offset, "a row or a bucket", other));
                }
            }
        }
        Ok(())
    }

    /// Calls `walk_bucket`, and records how many pages it has visited if the bucket is top-level.
    fn count_bucket(
        &mut self,
        name: &[u8],
        walk_bucket: impl FnOnce(&mut Self) -> Result<(), BoltError>,
    ) -> Result<(), BoltError> {
        if self.is_in_bucket {
            return walk_bucket(self);
        }

        let pages_before = self.pages;
        self.is_in_bucket = true;
        walk_bucket(self)?;
        self.is_in_bucket = false;

        let pages = self.bucket_pages.entry(Bytes::copy_from_slice(name)).or_default();
        *pages += self.pages - pages_before;
        Ok(())
    }

    fn bucket(&mut self, value: &Bytes, home: PageId, depth: usize) -> Result<(), BoltError> {
        if depth >= DEPTH_MAX {
            return Err(self.store.too_deep(home));
        }

        self.buckets += 1;
        match BucketRoot::parse(value).map_err(|error| self.store.corrupt_page(home, error))? {
            BucketRoot::Tree { root, .. } => self.subtree(root, Bounds::default(), depth),
            BucketRoot::Inline { page, .. } => {
                self.check_order(&page, home, Bounds::default())?;
                self.leaf(&page, home, depth)
            }
        }
    }
}
