//! The only writer of a database.
//!
//! The file has two meta pages, which commits overwrite in turn. Each meta page describes the
//! database after one commit: its root page, and its *high-water mark*, which is the number of
//! pages in the database including free pages.
//!
//! Owns:       the newest durable state and the free pages.
//! Uses:       `create`, `walk` (opening), `merge` (changes), `space` (free pages), `store`
//!             (reading the file).
//! Never:      runs commits concurrently. Views of the database do not depend on the engine.
//! Invariants: the field `meta` is equal to the durable meta page with the number `slot`; after a
//!             failed commit nothing more is written.
//! Source:     docs/format/bolt.md 5 to 7.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use disk::Disk;

use crate::batch::{Ops, SortedBatch};
use crate::create::{Metas, open_locked, read_metas};
use crate::error::BoltError;
use crate::merge::{Moves, Op, PageWrites, Tx};
use crate::meta::{Meta, NO_FREELIST};
use crate::node::Node;
use crate::page::{ITEM_BUCKET, PAGE_BYTES_MAX, PageId, is_page_size};
use crate::pageset::PageSet;
use crate::space::{DoubleFreeError, Space};
use crate::store::{FIRST_PAGE, Store};
use crate::view::View;
use crate::walk::Walk;

/// The minimum size of a database file in bytes, as in bbolt.
const FILE_BYTES_MIN: u64 = 32 << 10;
/// A file up to this size in bytes grows to the next power of two. A larger file grows to the next
/// multiple of this size. As in bbolt, the file length therefore changes rarely.
const FILE_GROWTH_BYTES: u64 = 16 << 20;
/// Adjacent pages are collected in a buffer and written together, until the buffer has this many
/// bytes. A buffer of this size stays in the processor's cache.
const WRITE_BYTES: usize = 128 << 10;
/// Capacity in bytes that the write buffer keeps between commits. In an ordinary commit, the
/// buffered bytes exceed [`WRITE_BYTES`] by at most one node, and so fit. The extra memory for a
/// large value is given back.
const BUFFER_KEPT_MAX_BYTES: usize = 2 * WRITE_BYTES;
/// A sync of the WAL has to wait while the disk syncs the database. To keep that wait short, a
/// large commit syncs each time that it has written this many bytes.
const SYNC_BYTES: usize = 2 << 20;

/// The largest transaction number that is accepted from a file. It leaves enough numbers for later
/// commits.
const TXID_MAX: u64 = 1 << 62;

/// The options for opening a database.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The page size in bytes for a new database. An existing database keeps its own page size.
    pub page_size: usize,
    /// Whether all syncs are omitted. The database may then be lost or corrupt if the machine
    /// crashes.
    pub no_sync: bool,
}

impl Default for Options {
    fn default() -> Options {
        Options { page_size: 4096, no_sync: false }
    }
}

/// The size of a database and of its free pages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sizes {
    /// Size in bytes of the database including free pages (etcd's "db size"). The file may be
    /// longer.
    pub total_bytes: u64,
    /// Size in bytes of the pages in use (etcd's "db size in use").
    pub in_use_bytes: u64,
    /// Size in bytes of the free pages.
    pub free_bytes: u64,
}

/// A locked database whose pages have not all been checked yet. It can already be read, because
/// each page is also checked when it is read.
pub struct Unchecked {
    store: Arc<Store>,
    metas: Metas,
    view: View,
    file_bytes: u64,
    no_sync: bool,
}

impl Unchecked {
    /// Opens a database, and creates it if it is missing.
    ///
    /// # Errors
    /// Like [`Bolt::create_or_open`], but corruption is only reported if the meta pages or the file
    /// length reveal it.
    pub fn create_or_open(
        disk: &dyn Disk,
        path: &Path,
        options: Options,
    ) -> Result<Unchecked, BoltError> {
        if !is_page_size(options.page_size) {
            let found = options.page_size as u64;
            return Err(BoltError::Limit {
                what: "page size, a power of two",
                limit: PAGE_BYTES_MAX,
                found,
            });
        }

        let file = open_locked(disk, path, options.page_size)?;
        let metas = read_metas(&*file)?;
        let store = Store::new(file, metas.newest.page_size);
        if !options.no_sync {
            // The previous process may have died after writing a meta page and before syncing it.
            // Clients will now see the state that this meta page describes, so a later crash must
            // not lose it.
            store.io(store.file.sync_data())?;
        }

        let file_bytes = store.io(store.file.len())?;
        require_length(&store, &metas.newest, file_bytes)?;

        let store = Arc::new(store);
        let view = View::new(Arc::clone(&store), metas.newest);
        Ok(Unchecked { store, metas, view, file_bytes, no_sync: options.no_sync })
    }

    /// Returns a view of the database after its newest commit.
    #[must_use]
    pub fn view(&self) -> View {
        self.view.clone()
    }

    /// Opens the database for writing without reading all its pages. Use this method only if every
    /// page of the file has just been validated, or will be validated before the file is used
    /// again.
    ///
    /// Without the check, the engine does not know which pages are free, so it writes changes at
    /// the end of the file. The next [`Unchecked::check`] finds the free pages again.
    #[must_use]
    pub fn trust(self) -> Bolt {
        let space = Space::new(self.metas.newest.high_water);
        Bolt::assemble(self, space, None)
    }

    /// Reads and validates every page, which also shows which pages are free. Pages that
    /// [`View::scan_part`] has already validated are not read again. Returns the database opened
    /// for writing.
    ///
    /// # Errors
    /// [`BoltError::Corrupt`] if the database is corrupt.
    pub fn check(self) -> Result<Bolt, BoltError> {
        Bolt::load(self)
    }
}

/// A database opened for writing.
///
/// The file stays locked until the engine and all views of the database are dropped, because a view
/// is valid only while no other process writes to the file.
pub struct Bolt {
    pub(crate) store: Arc<Store>,
    pub(crate) meta: Meta,
    /// The page that holds `meta`: 0 or 1.
    slot: u64,
    /// Transaction number of the older of the two meta pages in the file.
    pub(crate) older_txid: u64,
    /// The number of pages in the database according to the older meta page, or 0 if that meta page
    /// is invalid. The file is not truncated to fewer pages.
    pub(crate) older_high_water: PageId,
    pub(crate) space: Space,
    /// The number of pages that each bucket uses, by the name of the bucket.
    bucket_pages: BTreeMap<Bytes, u64>,
    /// First page and number of pages of the freelist in the file, if bbolt has stored one. The
    /// first commit frees these pages.
    stored_freelist: Option<(PageId, u64)>,
    pub(crate) file_bytes: u64,
    no_sync: bool,
    /// The buffer for encoding pages. It is reused across commits, because newly allocated memory
    /// costs page faults.
    chunk: Vec<u8>,
    pub(crate) failed: bool,
}

impl Bolt {
    /// Opens a database for writing, and validates all its pages. Creates the database if it is
    /// missing.
    ///
    /// # Errors
    /// [`BoltError::Locked`] if the database is open elsewhere, [`BoltError::Corrupt`] if it is
    /// corrupt, [`BoltError::Limit`] unless the page size is a power of two from 1 KiB to 32 MiB,
    /// [`BoltError::Io`] if a file operation fails.
    pub fn create_or_open(
        disk: &dyn Disk,
        path: &Path,
        options: Options,
    ) -> Result<Bolt, BoltError> {
        Unchecked::create_or_open(disk, path, options)?.check()
    }

    fn load(mut unchecked: Unchecked) -> Result<Bolt, BoltError> {
        let Unchecked { store, metas, view, file_bytes, .. } = &unchecked;
        let meta = metas.newest;

        // The file need not have a freelist. So the free pages are found by walking all trees: a
        // page that the walk does not reach is free.
        let mut walk = Walk::new(store, meta.high_water);
        view.checked_parts().drain(..).for_each(|part| walk.adopt(part));
        walk.commit(&meta)?;

        // No tree refers to the pages of a freelist that bbolt has stored, but the meta page does.
        // They stay in use until the first commit.
        let mut stored_freelist = None;
        if meta.freelist != NO_FREELIST {
            let (count, _) = store.freelist(meta.freelist, meta.high_water)?;
            walk.enter(meta.freelist, count)?;
            stored_freelist = Some((meta.freelist, count));
        }

        let used = walk.seen;
        let tree_sum = walk.tree_sum;
        let bucket_pages = walk.bucket_pages;
        let held = metas.older.map(|older| older_pages(store, &older, &used, *file_bytes));
        let space = free_space(store, &meta, &used, held.as_ref())?;

        // `tree_sum` combines the checksums of all pages in use. The meta page may lack it, for
        // example after a commit by bbolt. A commit only adjusts the sum for the pages that it
        // changes, so it needs the sum that the walk has computed as a starting value.
        unchecked.metas.newest.tree_sum = Some(tree_sum);
        Ok(Bolt { bucket_pages, ..Bolt::assemble(unchecked, space, stored_freelist) })
    }

    fn assemble(
        unchecked: Unchecked,
        space: Space,
        stored_freelist: Option<(PageId, u64)>,
    ) -> Bolt {
        let Unchecked { store, metas, file_bytes, no_sync, .. } = unchecked;

        // The kernel's read-ahead doubles the disk reads for a large value. Scans, which do benefit
        // from reading ahead, prefetch their pages themselves.
        store.file.disable_read_ahead();

        let meta = metas.newest;
        // Only the newest meta page was checked against the length of the file. The older meta page
        // may claim any number of pages, so its page count (`high_water`) is capped at the length
        // of the file.
        let file_pages = file_bytes.div_ceil(store.page_size as u64);
        Bolt {
            store,
            meta,
            slot: metas.slot,
            // If the other meta page is invalid, there is no older state to keep intact. With the
            // newest transaction number here, no freed page waits for that meta page to be
            // overwritten.
            older_txid: metas.older.map_or(meta.txid, |older| older.txid),
            older_high_water: metas.older.map_or(0, |older| older.high_water.min(file_pages)),
            space,
            bucket_pages: BTreeMap::new(),
            stored_freelist,
            file_bytes,
            no_sync,
            chunk: Vec::new(),
            failed: false,
        }
    }

    /// Commits a batch of changes. They are durable when this method returns, unless
    /// [`Options::no_sync`] is set. Keys to delete need not exist. A batch writes nothing if it has
    /// no puts, deletes no existing row and creates no bucket.
    ///
    /// # Errors
    /// [`BoltError::Limit`] for a batch that breaks the rules of [`SortedBatch`]; in this case
    /// nothing was written, and the engine can still be used. After any other error it is unknown
    /// whether the batch was committed, and all later calls return [`BoltError::Failed`].
    pub fn commit(&mut self, batch: &SortedBatch) -> Result<(), BoltError> {
        self.require_usable()?;
        // An error inside `commit_valid` makes the engine unusable. The batch is validated first,
        // so that a bad batch does not have that effect.
        batch.validate()?;
        self.commit_valid(std::iter::once(Ok(batch)))
    }

    /// Commits several batches as one transaction. The pages of each batch are written before the
    /// pages of the next batch are built, so the memory needed does not grow with the number of
    /// batches.
    ///
    /// # Errors
    /// Like [`Bolt::commit`], but every error makes the engine unusable.
    pub fn commit_parts(
        &mut self,
        parts: impl Iterator<Item = SortedBatch>,
    ) -> Result<(), BoltError> {
        self.require_usable()?;
        self.commit_valid(parts.map(|part| part.validate().map(|()| part)))
    }

    fn commit_valid(
        &mut self,
        parts: impl Iterator<Item = Result<impl Borrow<SortedBatch>, BoltError>>,
    ) -> Result<(), BoltError> {
        self.attempt(|bolt| {
            bolt.begin()?;

            // Each batch is merged into the tree that the previous batch produced. No meta page
            // refers to any of the new pages until the end, so a crash loses all batches together.
            let mut root = bolt.meta.root;
            let mut sum_change = 0;
            for part in parts {
                let (new_root, writes) = bolt.merge(root, &part?.borrow().buckets, None)?;
                sum_change ^= bolt.write_synced(writes)?;
                root = new_root;
            }

            // Every change gives the root a new page, so the same root means that nothing changed.
            if root == bolt.meta.root { Ok(()) } else { bolt.write_meta(root, sum_change) }
        })
    }

    /// Returns a view of the database after its newest commit.
    #[must_use]
    pub fn view(&self) -> View {
        View::new(Arc::clone(&self.store), self.meta)
    }

    /// Like [`Bolt::view`], but [`View::read_image`] returns zeros for the unused pages, which may
    /// hold deleted rows. Takes time in proportion to the number of runs of unused pages.
    #[must_use]
    pub fn view_for_copy(&self) -> View {
        self.view().without(self.space.unused_runs(self.meta.high_water))
    }

    /// Returns the size of the database after its newest commit.
    #[must_use]
    pub fn sizes(&self) -> Sizes {
        // `space` may already have dropped free pages from the end of the database, which the meta
        // page records only with the next commit. Until then, the total size includes those pages,
        // so they are counted as free.
        //
        // After a failed commit, `space` may instead describe a longer database than the meta page.
        // `saturating_sub` and `min` keep the sizes from underflowing in that case.
        let trimmed = self.meta.high_water.saturating_sub(self.space.high_water);
        let freelist = self.stored_freelist.map_or(0, |(_, count)| count);
        let free_pages = self.space.unused_pages() + trimmed + freelist;

        let total_bytes = self.store.offset(self.meta.high_water);
        let free_bytes = self.store.offset(free_pages).min(total_bytes);
        Sizes { total_bytes, in_use_bytes: total_bytes - free_bytes, free_bytes }
    }

    /// Returns the size in bytes of the pages that a bucket uses after the newest commit. It is 0
    /// for a missing bucket, and for a bucket so small that it has no page of its own. After
    /// [`Unchecked::trust`], the pages from before the opening are not counted.
    #[must_use]
    pub fn bucket_bytes(&self, bucket: &[u8]) -> u64 {
        self.store.offset(self.bucket_pages.get(bucket).copied().unwrap_or(0))
    }

    pub(crate) fn require_usable(&self) -> Result<(), BoltError> {
        if self.failed { Err(BoltError::Failed) } else { Ok(()) }
    }

    /// Runs a function that changes the database. After an error the engine refuses all further
    /// calls, because its state in memory may differ from the file.
    pub(crate) fn attempt<T>(
        &mut self,
        change: impl FnOnce(&mut Bolt) -> Result<T, BoltError>,
    ) -> Result<T, BoltError> {
        let result = change(self);
        self.failed |= result.is_err();
        result
    }

    /// Returns the transaction number of the next commit.
    ///
    /// As in bbolt, transaction `txid` writes meta page `txid % 2`. But a file that was copied with
    /// [`View::read_image`] has its newest transaction in page 0 even if the number is odd, say 7.
    /// Transaction 8 would then overwrite the newest meta page, so the next commit gets number 9.
    pub(crate) fn next_txid(&self) -> u64 {
        let next = self.meta.txid + 1;
        if next % 2 == self.slot { next + 1 } else { next }
    }

    /// Begins a transaction. Pages that earlier commits have freed become available for reuse, if
    /// no meta page or view needs them any more.
    pub(crate) fn begin(&mut self) -> Result<(), BoltError> {
        let result = self.space.begin(self.older_txid, &self.store.pins());
        result.map_err(|DoubleFreeError(page)| double_free(&self.store, page))
    }

    /// Builds the pages that a batch of changes needs, and returns them with the new root. Writes
    /// nothing, but allocates the new pages and frees the replaced pages in `space`.
    pub(crate) fn merge(
        &mut self,
        root: PageId,
        buckets: &[(Bytes, Ops)],
        moves: Option<Moves<'_>>,
    ) -> Result<(PageId, PageWrites), BoltError> {
        let txid = self.next_txid();
        let pinned = !self.store.pins().is_empty();
        let store = Arc::clone(&self.store);
        // Page numbers below `limit` are valid. With `commit_parts`, an earlier batch of this
        // transaction may have added pages that the meta page does not count yet.
        let limit = self.meta.high_water.max(self.space.high_water);
        let space = &mut self.space;
        let mut tx =
            Tx { store: &store, limit, space, txid, pinned, moves, writes: PageWrites::default() };

        // The database's root tree maps each bucket's name to a value that contains the bucket's
        // root page. So the buckets are updated first, and their new values are then applied as
        // changes to the root tree.
        let mut root_ops: Vec<Op> = Vec::with_capacity(buckets.len());
        for (name, ops) in buckets {
            let old = store.find(root, limit, name)?;
            // The root tree of a valid file contains only buckets, so any other item is corruption.
            if old.as_ref().is_some_and(|(flags, _)| *flags != ITEM_BUCKET) {
                return Err(store.corrupt(store.offset(root), "a bucket", "a row"));
            }
            let old = old.map(|(_, value)| value);

            let growth_before = tx.writes.growth;
            if let Some(value) = tx.update_bucket(old.as_ref(), root, ops)? {
                tx.writes.bucket_growth.push((name.clone(), tx.writes.growth - growth_before));
                root_ops.push((name.clone(), Some(value)));
            }
        }

        let root = tx.update_root(root, &root_ops)?;
        Ok((root, tx.writes))
    }

    /// Makes a new state durable: writes its pages, syncs, writes the meta page that refers to
    /// them, and syncs again.
    pub(crate) fn publish(&mut self, root: PageId, writes: PageWrites) -> Result<(), BoltError> {
        let sum_change = self.write_synced(writes)?;
        self.write_meta(root, sum_change)
    }

    /// Writes and syncs pages. Returns the value to XOR into [`Meta::tree_sum`], the combined
    /// checksum of all pages in use.
    fn write_synced(&mut self, writes: PageWrites) -> Result<u32, BoltError> {
        assert!(!self.failed, "a commit follows a failed one");
        self.grow()?;

        for (name, growth) in writes.bucket_growth {
            let pages = self.bucket_pages.entry(name).or_default();
            *pages = pages.saturating_add_signed(growth);
        }

        // The disk may reorder writes. Without a sync before the meta page is written, a crash
        // could keep the meta page and lose the pages that it refers to.
        let mut sum_change = writes.freed_sum;
        if !writes.pages.is_empty() {
            sum_change ^= self.write_pages(writes.pages)?;
            self.sync()?;
        }
        Ok(sum_change)
    }

    /// Commits the transaction by durably writing its meta page. All other pages of the transaction
    /// must already be synced.
    fn write_meta(&mut self, root: PageId, sum_change: u32) -> Result<(), BoltError> {
        let txid = self.next_txid();
        // A file with a transaction number above `TXID_MAX` could not be opened again, so the
        // commit fails instead.
        if txid > TXID_MAX {
            return Err(self.store.corrupt(0, format!("a transaction up to {TXID_MAX}"), txid));
        }

        // This engine stores no freelist. If bbolt has left a freelist in the file, the new meta
        // page no longer refers to it, so its pages become free.
        if let Some((page, count)) = self.stored_freelist.take() {
            self.space.release_after(page, count, txid);
        }
        let meta = Meta {
            root,
            freelist: NO_FREELIST,
            high_water: self.space.high_water,
            txid,
            // The sum is unknown only if the meta page had none and the file was opened with
            // `Unchecked::trust`. There is then no starting value to adjust.
            tree_sum: self.meta.tree_sum.map(|sum| sum ^ sum_change),
            ..self.meta
        };

        // The older meta page is overwritten. If a crash tears this write, the other meta page
        // still describes the previous commit.
        let slot = 1 - self.slot;
        assert_eq!(txid % 2, slot, "bbolt finds the meta of {txid} by its number");
        let mut page = meta.encode(slot).to_vec();
        page.resize(self.store.page_size, 0);
        assert_eq!(Meta::decode(&page), Some(meta), "the meta page cannot be read back");

        self.store.io(self.store.file.write_at(self.store.offset(slot), &page))?;
        self.sync()?;

        // The commit is durable, so new views may show it.
        self.older_txid = self.meta.txid;
        self.older_high_water = self.meta.high_water;
        self.meta = meta;
        self.slot = slot;
        Ok(())
    }

    pub(crate) fn sync(&self) -> Result<(), BoltError> {
        if self.no_sync { Ok(()) } else { self.store.io(self.store.file.sync_data()) }
    }

    /// Enlarges the file before any page is written, so that a full disk causes an error before the
    /// database has changed.
    pub(crate) fn grow(&mut self) -> Result<(), BoltError> {
        let needed = self.store.offset(self.space.high_water);
        if needed > self.file_bytes {
            let bytes = file_bytes_for(needed);
            self.store.io(self.store.file.allocate(bytes))?;
            self.file_bytes = bytes;
        }
        Ok(())
    }

    /// Encodes and writes pages. Returns their checksums, combined by XOR.
    fn write_pages(&mut self, mut writes: Vec<(PageId, Node)>) -> Result<u32, BoltError> {
        assert!(self.chunk.is_empty(), "pages of an earlier commit are still buffered");

        // In file order, adjacent pages can share one write.
        writes.sort_unstable_by_key(|(page, _)| *page);

        let mut offset = 0;
        let mut unsynced = 0;
        let mut sum = 0;
        for (page, node) in writes {
            assert!(page >= FIRST_PAGE, "page {page} is a meta");
            let start = self.store.offset(page);
            assert_eq!(self.space.free().skip_free(page), page, "a written page is still free");
            let end = offset + self.chunk.len() as u64;
            assert!(end <= start, "page {page} overlaps the page before it");

            let is_adjacent = end == start;
            if !is_adjacent || self.chunk.len() >= WRITE_BYTES {
                unsynced += self.chunk.len();
                self.write_chunk(offset)?;
                if unsynced >= SYNC_BYTES {
                    self.sync()?;
                    unsynced = 0;
                }
                offset = start;
            }

            sum ^= node.encode_into(page, self.store.page_size, &mut self.chunk);
        }

        self.write_chunk(offset)?;
        self.chunk.shrink_to(BUFFER_KEPT_MAX_BYTES);
        Ok(sum)
    }

    fn write_chunk(&mut self, offset: u64) -> Result<(), BoltError> {
        if !self.chunk.is_empty() {
            let end = offset + self.chunk.len() as u64;
            let limit = self.store.offset(self.space.high_water);
            assert!(end <= limit, "a write ends at {end}, after the database's end at {limit}");
            assert!(end <= self.file_bytes, "a write ends at {end}, after the file's end");

            // The cache may still describe the old contents of the pages that are about to be
            // overwritten.
            let page_bytes = self.store.page_size as u64;
            self.store.cache.write().forget(offset / page_bytes..end / page_bytes);
            self.store.io(self.store.file.write_at(offset, &self.chunk))?;
            self.chunk.clear();
        }
        Ok(())
    }
}

/// Returns the length that a file must have to contain `needed` bytes.
pub(crate) fn file_bytes_for(needed: u64) -> u64 {
    if needed <= FILE_GROWTH_BYTES {
        needed.next_power_of_two().max(FILE_BYTES_MIN)
    } else {
        needed.next_multiple_of(FILE_GROWTH_BYTES)
    }
}

/// Checks that the file is long enough for all pages that its metadata describes, and that there
/// are transaction numbers left for later commits.
pub(crate) fn require_length(store: &Store, meta: &Meta, file_bytes: u64) -> Result<(), BoltError> {
    if meta.txid > TXID_MAX {
        return Err(store.corrupt(0, format!("a transaction up to {TXID_MAX}"), meta.txid));
    }

    // A corrupt page count can overflow the multiplication. Even an empty database has a root page
    // after the two meta pages, so a count of two or less is corrupt too.
    let needed = meta.high_water.checked_mul(store.page_size as u64);
    if needed.is_some_and(|needed| needed <= file_bytes) && meta.high_water > FIRST_PAGE {
        return Ok(());
    }

    let expected = format!("{} pages of {} bytes", meta.high_water, store.page_size);
    Err(store.corrupt(file_bytes, expected, format!("{file_bytes} bytes")))
}

/// Returns the pages that only the older meta page refers to. They are not reused in the next
/// commit, so that the state before the newest commit stays complete while its meta page is in the
/// file.
fn older_pages(store: &Store, older: &Meta, used: &PageSet, file_bytes: u64) -> PageSet {
    // Pages are copied on write. So if the newest state uses a page too, it also uses the whole
    // subtree below that page, and the walk can skip the subtree. The older meta page was not
    // checked against the length of the file, so its page count is capped.
    let limit = older.high_water.min(file_bytes / store.page_size as u64);
    let mut walk = Walk::new(store, limit);
    walk.skip = Some(used);

    // An error here does not matter. If bbolt wrote the file, a crash during its commit may have
    // corrupted the state of the older meta page, because bbolt reuses pages one commit earlier.
    let _whole = walk.tree(older.root);
    walk.seen
}

/// Builds the free space of a file that was just opened. `used` has the pages of the newest state,
/// and `held` has the pages that only the older meta page refers to.
fn free_space(
    store: &Store,
    meta: &Meta,
    used: &PageSet,
    held: Option<&PageSet>,
) -> Result<Space, BoltError> {
    let mut space = Space::new(meta.high_water);
    let is_held = |page| held.is_some_and(|held| held.contains(page));

    let free = |page| page >= FIRST_PAGE && !used.contains(page) && !is_held(page);
    for (start, count) in PageSet::runs(meta.high_water, free) {
        space.add_free(start, count).map_err(|DoubleFreeError(page)| double_free(store, page))?;
    }

    // The pages that only the older meta page refers to are treated as freed by the newest commit.
    // They can be reused once the next commit has overwritten the older meta page.
    let waiting = |page| page >= FIRST_PAGE && !used.contains(page) && is_held(page);
    for (start, count) in PageSet::runs(meta.high_water, waiting) {
        space.release_after(start, count, meta.txid);
    }

    Ok(space)
}

fn double_free(store: &Store, page: PageId) -> BoltError {
    store.corrupt(store.offset(page), format!("one use of page {page}"), "two")
}
