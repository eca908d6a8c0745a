//! Shortens the database file while it is in use.
//!
//! The tail is the last pages of the database. A page is marked if it must be rewritten: because it
//! starts in the region that is being emptied, or because it is an ancestor of such a page.
//!
//! Owns:       nothing.
//! Uses:       `engine` (commits), `space`, `store` (children of branches).
//! Never:      copies the whole database; blocks readers.
//! Invariants: every step is an ordinary commit. The file is truncated only above all pages to
//!             which a meta page or a view refers.
//! Source:     docs/format/bolt.md 9.

use std::ops::Range;

use bytes::Bytes;

use crate::batch::Ops;
use crate::engine::{Bolt, file_bytes_for};
use crate::error::BoltError;
use crate::freeset::Choice;
use crate::merge::{Moves, PageWrites};
use crate::node::Node;
use crate::page::{BucketRoot, DEPTH_MAX, ITEM_BUCKET, Kind, PageId};
use crate::pageset::PageSet;
use crate::space::TailState;
use crate::store::{FIRST_PAGE, Store};

/// Pages at the end of the file are moved only if, for each page to rewrite, there are this many
/// free pages earlier in the file.
const FREE_PAGES_PER_MOVED_PAGE: u64 = 2;
/// If the last pages of the file all belong to one large value, [`Bolt::move_tail`] has to search
/// further back for the value's first page. Each attempt searches this many times as many pages as
/// the previous attempt.
const REACH_GROWTH: u64 = 4;

impl Bolt {
    /// Runs one step towards a shorter file. The step moves roughly `pages` pages from the end of
    /// the file to earlier free positions if it can, and then truncates free pages at the end.
    /// Returns the number of pages moved or the number truncated, whichever is larger; 0 means that
    /// nothing can be gained now. Without other commits in between, repeated calls reach 0.
    ///
    /// # Errors
    /// Like [`Bolt::commit`].
    pub fn shrink_step(&mut self, pages: usize) -> Result<usize, BoltError> {
        self.require_usable()?;
        self.attempt(|bolt| {
            let moved = bolt.shrink(pages)?;
            let cut = bolt.cut_file()?;
            Ok(usize::try_from(moved.max(cut)).unwrap_or(usize::MAX))
        })
    }

    /// Whether a view of a commit before the newest commit exists. The file may be able to shrink
    /// further once that view is dropped.
    pub(crate) fn has_old_views(&self) -> bool {
        self.store.pins().keys().any(|txid| *txid < self.meta.txid)
    }

    /// Makes at most one commit, and returns the number of pages that it has moved. A commit
    /// without changes counts as one page, so that the caller sees progress and calls again.
    fn shrink(&mut self, pages: usize) -> Result<u64, BoltError> {
        self.begin()?;

        // Three situations need a commit without changes:
        // - The last pages are freed, but the older meta page still refers to them.
        // - `begin` has lowered the high-water mark, but no meta page records that yet.
        // - The older meta page describes a longer database, and so prevents truncation.
        let tail = self.space.tail(&self.store.pins());
        let has_trimmed = self.space.high_water < self.meta.high_water;
        if tail == TailState::WaitsForCommit || has_trimmed || self.cut_is_waiting() {
            return self.commit_nothing().map(|()| 1);
        }

        // Moving pages does not shorten the file while a view of the database still reads pages at
        // its end. With `pages == 0`, the caller wants nothing moved, and `move_tail` needs at
        // least 1.
        if pages == 0 || tail == TailState::WaitsForView {
            return Ok(0);
        }

        match self.move_tail(pages)? {
            // Nothing could be moved, but some freed pages cannot be reused while the older meta
            // page refers to them. An empty commit replaces that meta page, so the next call may
            // find enough room.
            0 if self.space.waits_for_commit(self.older_txid) => self.commit_nothing().map(|()| 1),
            moved => Ok(moved),
        }
    }

    /// Makes a commit without changes. The commit overwrites the older of the two meta pages, so
    /// the pages that only that meta page referred to can be reused.
    pub(crate) fn commit_nothing(&mut self) -> Result<(), BoltError> {
        self.publish(self.meta.root, PageWrites::default())
    }

    /// Builds the pages of a commit that changes no row, at the lowest free positions.
    pub(crate) fn merge_moves(
        &mut self,
        buckets: &[(Bytes, Ops)],
        moves: Moves<'_>,
    ) -> Result<(PageId, PageWrites), BoltError> {
        self.space.choice = Choice::Lowest;
        let merged = self.merge(self.meta.root, buckets, Some(moves));
        self.space.choice = Choice::Quick;
        merged
    }

    /// Returns whether the file could be truncated if the older meta page did not describe a longer
    /// database. One more commit replaces that meta page.
    fn cut_is_waiting(&self) -> bool {
        let both = self.store.offset(self.meta.high_water.max(self.older_high_water));
        let newest = self.store.offset(self.meta.high_water);
        file_bytes_for(newest) < file_bytes_for(both) && file_bytes_for(newest) < self.file_bytes
    }

    /// Truncates the file above all pages in use. Returns the number of pages removed from the
    /// file.
    fn cut_file(&mut self) -> Result<u64, BoltError> {
        // The older meta page and the views may describe a longer database than the newest commit.
        let pinned = self.store.pins().values().map(|pin| pin.high_water).max().unwrap_or(0);
        let high_water = self.meta.high_water.max(self.older_high_water).max(pinned);
        let bytes = file_bytes_for(self.store.offset(high_water));
        if bytes >= self.file_bytes {
            return Ok(0);
        }

        let needed = self.store.offset(self.meta.high_water);
        assert!(bytes >= needed, "truncating to {bytes} bytes cuts a database of {needed}");
        let cut = (self.file_bytes - bytes) / self.store.page_size as u64;

        // With the mount option `discard`, releasing much space at once stalls the syncs of the
        // WAL.
        while self.file_bytes > bytes {
            self.file_bytes = self.file_bytes.saturating_sub(disk::TRUNCATE_STEP_BYTES).max(bytes);
            self.store.io(self.store.file.set_len(self.file_bytes))?;
        }
        Ok(cut)
    }

    /// Moves about `pages` pages from the end of the database to free positions before them.
    /// Returns the number of pages that were rewritten.
    fn move_tail(&mut self, pages: usize) -> Result<u64, BoltError> {
        let root = self.meta.root;
        let limit = self.meta.high_water;
        let mut reach = pages as u64;
        loop {
            let bound = limit.saturating_sub(reach).max(FIRST_PAGE);
            let mut tail = Region::mark(&self.store, root, limit, bound..limit)?;

            // After `reach` has grown, the searched range can contain more nodes than one step may
            // move. Keep only the `pages` nodes that are nearest to the end of the file.
            if tail.starts.len() > pages {
                tail.starts.sort_unstable_by(|left, right| right.cmp(left));
                let bound = tail.starts[pages - 1];
                tail = Region::mark(&self.store, root, limit, bound..limit)?;
            }

            if !tail.starts.is_empty() {
                return self.rewrite(&tail);
            }
            if bound == FIRST_PAGE {
                // The whole database was searched, so searching further back cannot find more.
                return Ok(0);
            }

            // No node starts at or above `bound`: the last pages of the file belong to a large
            // value that starts before `bound`. So the next iteration searches further back.
            reach = reach.saturating_mul(REACH_GROWTH);
        }
    }

    /// Moves the pages of `tail` to free positions before its range, in one commit. Returns the
    /// number of pages rewritten, or 0 without writing anything if they do not fit there, or if
    /// fewer than [`FREE_PAGES_PER_MOVED_PAGE`] times as many pages are free there.
    fn rewrite(&mut self, tail: &Region) -> Result<u64, BoltError> {
        // Moving a page also rewrites its ancestors. If there are only a few free pages, the move
        // would only make pages trade places, and would not shorten the file.
        if self.space.free_below(tail.range.start) < FREE_PAGES_PER_MOVED_PAGE * tail.pages {
            return Ok(0);
        }

        let before = self.space.clone();
        let (root, writes) = self.merge_moves(&tail.buckets, tail.moves())?;

        // A large value needs adjacent pages, and there may be no such gap before the region. The
        // value would then be moved to a new end of the file again and again. Nothing is written
        // yet, so restoring the free space cancels the move.
        let end = |(page, node): &(PageId, Node)| page + node.run_len(self.store.page_size);
        let fits_before_region = writes.pages.iter().all(|write| end(write) <= tail.range.start);
        if !fits_before_region {
            self.space = before;
            return Ok(0);
        }

        self.publish(root, writes)?;
        Ok(tail.pages)
    }
}

/// The pages to move out of a part of the file.
pub(crate) struct Region {
    range: Range<PageId>,
    /// The pages to rewrite: those that start within `range`, and their ancestors.
    moved: PageSet,
    /// The number of pages to rewrite, including overflow pages.
    pages: u64,
    /// The first page of each node or large value that starts within `range`.
    starts: Vec<PageId>,
    /// The buckets that contain pages to rewrite. Each one has an empty list of changes.
    pub(crate) buckets: Vec<(Bytes, Ops)>,
}

/// Finds the pages that must be moved out of a part of the file.
struct Marker<'a> {
    store: &'a Store,
    limit: PageId,
    region: Region,
}

impl Region {
    /// Finds the pages that must be rewritten to empty `range`.
    pub(crate) fn mark(
        store: &Store,
        root: PageId,
        limit: PageId,
        range: Range<PageId>,
    ) -> Result<Region, BoltError> {
        let moved = PageSet::new(limit);
        let region = Region { range, moved, pages: 0, starts: Vec::new(), buckets: Vec::new() };
        let mut marker = Marker { store, limit, region };
        marker.root_tree(root, 0)?;
        Ok(marker.region)
    }

    pub(crate) fn moves(&self) -> Moves<'_> {
        Moves { pages: &self.moved, packs: false }
    }
}

impl Marker<'_> {
    /// Searches the tree of buckets below page `id`. Returns whether that page must be rewritten.
    fn root_tree(&mut self, id: PageId, depth: usize) -> Result<bool, BoltError> {
        if depth >= DEPTH_MAX {
            return Err(self.store.too_deep(id));
        }

        let page = self.store.page(id, self.limit)?;
        let corrupt = |error| self.store.corrupt_page(id, error);
        let mut marked = self.region.range.contains(&id);
        for index in 0..page.count() {
            if page.kind == Kind::Branch {
                let child = page.child(index).map_err(corrupt)?;
                marked |= self.root_tree(child, depth + 1)?;
                continue;
            }

            let (flags, name, value) = page.leaf_bytes(index).map_err(corrupt)?;
            // An item that is not a bucket has no pages of its own that could need moving.
            if flags != ITEM_BUCKET {
                continue;
            }

            // A bucket whose root moves gets a new value, so this leaf is rewritten too.
            if let BucketRoot::Tree { root, .. } = BucketRoot::parse(&value).map_err(corrupt)?
                && self.bucket_tree(root)?
            {
                self.region.buckets.push((name, Vec::new()));
                marked = true;
            }
        }

        Ok(self.note(id, page.run_len(), marked))
    }

    fn bucket_tree(&mut self, root: PageId) -> Result<bool, BoltError> {
        let levels = self.levels(root)?;
        self.subtree(root, levels)
    }

    /// Returns the number of levels in a tree. All leaves of a tree have the same depth.
    fn levels(&self, root: PageId) -> Result<usize, BoltError> {
        let mut next = root;
        for level in 1..=DEPTH_MAX {
            let page = self.store.page(next, self.limit)?;
            if page.kind == Kind::Leaf {
                return Ok(level);
            }
            next = page.child(0).map_err(|error| self.store.corrupt_page(next, error))?;
        }
        Err(self.store.too_deep(root))
    }

    /// Searches the tree of one bucket below page `id`, and returns whether that page must be
    /// rewritten. `levels` is the height of the subtree, so 1 means that `id` is a leaf. Whether a
    /// leaf must move follows from its page number alone. Reading all leaves would take as long as
    /// copying the database.
    fn subtree(&mut self, id: PageId, levels: usize) -> Result<bool, BoltError> {
        let mut marked = self.region.range.contains(&id);
        if levels <= 1 {
            // Only a leaf that must move is read, to learn the number of its overflow pages.
            let run = if marked { self.store.page(id, self.limit)?.run_len() } else { 1 };
            return Ok(self.note(id, run, marked));
        }

        // `levels` was measured along the first children only. In a corrupt tree whose leaves
        // differ in depth, this page may be a leaf after all, whose elements are not page numbers.
        let page = self.store.page(id, self.limit)?;
        if page.kind == Kind::Branch {
            for index in 0..page.count() {
                let child =
                    page.child(index).map_err(|error| self.store.corrupt_page(id, error))?;
                marked |= self.subtree(child, levels - 1)?;
            }
        }
        Ok(self.note(id, page.run_len(), marked))
    }

    /// If `marked` is true, records that page `id` must be rewritten. `run` is its length in pages,
    /// including overflow pages. Returns `marked`.
    fn note(&mut self, id: PageId, run: u64, marked: bool) -> bool {
        // `insert` records the page. It returns false if a corrupt tree refers to the page twice,
        // and the page is then counted only once.
        if marked && self.region.moved.insert(id) {
            self.region.pages += run;
            if self.region.range.contains(&id) {
                self.region.starts.push(id);
            }
        }
        marked
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::engine::Options;
    use crate::meta::Meta;

    #[test]
    fn a_huge_page_count_in_the_older_meta_page_does_not_truncate_the_file() {
        let disk = simdisk::SimDisk::new(1).disk();
        let open = || Bolt::create_or_open(&*disk, Path::new("/db"), Options::default()).unwrap();
        let bolt = open();
        let older = Meta { txid: 0, high_water: u64::MAX, ..bolt.meta };
        bolt.store.file.write_at(0, &older.encode(0)).unwrap();
        drop(bolt);
        open().shrink_step(1).unwrap();
        open();
    }
}
