//! Decides which pages a commit may write.
//!
//! A run is a sequence of adjacent pages. A freed page is pending until no meta page or view needs
//! it, and only then free. A view pins the pages of the transaction that it shows.
//!
//! Owns:       the free pages, the pages that will become free, and the high-water mark (the number
//!             of pages in the database).
//! Uses:       `freeset`.
//! Never:      accesses files.
//! Invariants: pages that a durable meta page or a view refers to are never allocated. A page freed
//!             by transaction T was used until T - 1. It may be reused when two conditions hold:
//!             the *older* of the two meta pages in the file is from T or later, and no view exists
//!             that can read the page.
//! Source:     docs/format/bolt.md 6.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::freeset::{Choice, FreeSet};
use crate::page::PageId;
use crate::store::Pins;

/// Freed pages that an earlier state of the database may still use.
#[derive(Clone, Copy, Debug)]
struct Freed {
    start: PageId,
    count: u64,
    /// Number of the transaction that wrote the pages, or 0 if unknown.
    from: u64,
    /// Number of the first transaction that no longer uses the pages.
    until: u64,
}

/// The free space in the database file.
#[derive(Clone)]
pub(crate) struct Space {
    free: FreeSet,
    pending: Vec<Freed>,
    pending_pages: u64,
    /// The transaction that wrote each run of adjacent pages, by the run's first page. Only runs
    /// that were written while a view existed are recorded. A view cannot read pages that were
    /// written after the commit that it shows. Once those pages are freed, they can therefore be
    /// reused without waiting for that view to be dropped.
    written_by: BTreeMap<PageId, u64>,
    pub(crate) high_water: PageId,
    pub(crate) choice: Choice,
}

/// A page was freed twice. This means that two positions in the tree refer to the page.
#[derive(Debug)]
pub(crate) struct DoubleFreeError(pub(crate) PageId);

impl Space {
    pub(crate) fn new(high_water: PageId) -> Space {
        Space {
            free: FreeSet::default(),
            pending: Vec::new(),
            pending_pages: 0,
            written_by: BTreeMap::new(),
            high_water,
            choice: Choice::Quick,
        }
    }

    /// Returns the number of unused pages, including those that may be written only after later
    /// commits.
    pub(crate) fn unused_pages(&self) -> u64 {
        self.free.pages() + self.pending_pages
    }

    /// Returns the number of free pages with numbers below `bound` that may be written now.
    pub(crate) fn free_below(&self, bound: PageId) -> u64 {
        self.free.pages_below(bound)
    }

    /// Returns the pages that may be written now.
    pub(crate) fn free(&self) -> &FreeSet {
        &self.free
    }

    /// Returns the ranges of pages below `end` that the newest commit does not use, in ascending
    /// order. They include freed pages that a view or the older meta page still needs.
    pub(crate) fn unused_runs(&self, end: PageId) -> Vec<Range<PageId>> {
        let pending = self.pending.iter().map(|freed| freed.start..freed.start + freed.count);
        let trimmed = Some(self.high_water..end).filter(|run| !run.is_empty());
        let mut runs: Vec<_> = self.free.runs().chain(pending).chain(trimmed).collect();
        runs.sort_by_key(|run| run.start);
        runs
    }

    /// Whether any page that was freed by transaction `txid`, or before it, still waits to become
    /// reusable.
    pub(crate) fn has_pending_up_to(&self, txid: u64) -> bool {
        self.pending.iter().any(|freed| freed.until <= txid)
    }

    /// Keeps transaction `txid` from allocating the runs of free pages that start within `pages`.
    /// They are treated as if `txid` had just freed them, so a later transaction gets them back.
    pub(crate) fn withhold(&mut self, pages: Range<PageId>, txid: u64) {
        for (start, count) in self.free.take_within(pages) {
            self.release_after(start, count, txid);
        }
    }

    /// Returns the number of freed pages that a view still needs.
    pub(crate) fn pinned_pages(&self, pins: &Pins) -> u64 {
        self.pending.iter().filter(|freed| is_pinned(freed, pins)).map(|freed| freed.count).sum()
    }

    /// Whether some freed pages cannot be reused until a commit replaces the older meta page, whose
    /// transaction number is `older_txid`. Call this method after [`Space::begin`].
    pub(crate) fn waits_for_commit(&self, older_txid: u64) -> bool {
        self.pending.iter().any(|freed| freed.until > older_txid)
    }

    /// Adds free pages that may be written immediately. Used when a file is opened.
    pub(crate) fn add_free(&mut self, start: PageId, count: u64) -> Result<(), DoubleFreeError> {
        // Pages from the high-water mark on are outside the database. Only a corrupt tree refers to
        // them, so freeing them is reported like a double free.
        let is_new = start + count <= self.high_water && self.free.insert(start, count);
        if is_new { Ok(()) } else { Err(DoubleFreeError(start)) }
    }

    /// Frees pages that transaction `txid` and later ones no longer use.
    pub(crate) fn release_after(&mut self, start: PageId, count: u64, txid: u64) {
        // If it is unknown which transaction wrote the pages, assume transaction 0. Every view
        // older than `txid` then keeps the pages from being reused.
        let from = self.written_by.remove(&start).unwrap_or(0);
        self.pending.push(Freed { start, count, from, until: txid });
        self.pending_pages += count;
    }

    /// Prepares the free space for a transaction. Freed pages that no earlier state needs become
    /// available, and free pages at the end are removed from the database. `older_txid` is the
    /// transaction number of the older meta page in the file.
    pub(crate) fn begin(&mut self, older_txid: u64, pins: &Pins) -> Result<(), DoubleFreeError> {
        // `written_by` serves only to recognize pages that are newer than a view. No view exists,
        // and any future view will be at least as new as all pages written so far. So the recorded
        // entries are no longer needed.
        if pins.is_empty() {
            self.written_by.clear();
        }

        // If the newest meta page is lost, the database falls back to the older meta page. So a
        // freed page stays pending while the older meta page or a view may refer to it.
        let mut waiting = Vec::with_capacity(self.pending.len());
        for freed in std::mem::take(&mut self.pending) {
            let reachable = freed.until > older_txid || is_pinned(&freed, pins);
            if reachable {
                waiting.push(freed);
            } else {
                self.pending_pages -= freed.count;
                self.add_free(freed.start, freed.count)?;
            }
        }

        let pages: u64 = waiting.iter().map(|freed| freed.count).sum();
        assert_eq!(pages, self.pending_pages, "pending pages are miscounted");
        self.pending = waiting;

        while let Some(start) = self.free.take_tail(self.high_water) {
            self.high_water = start;
        }
        Ok(())
    }

    /// Allocates `count` adjacent pages for transaction `txid`, and returns the first one. `pinned`
    /// tells whether any view of the database exists.
    pub(crate) fn allocate(&mut self, count: u64, txid: u64, pinned: bool) -> PageId {
        // The database grows only if no free run is long enough.
        let start = self.free.take(count, self.choice).unwrap_or_else(|| {
            let start = self.high_water;
            self.high_water += count;
            start
        });
        assert!(start + count <= self.high_water, "page {start} is outside the database");

        if pinned {
            self.written_by.insert(start, txid);
        }
        start
    }

    /// Returns whether the last pages of the database are in use, or what prevents their removal.
    /// Call this method after [`Space::begin`].
    pub(crate) fn tail(&self, pins: &Pins) -> TailState {
        // `begin` has removed the free pages at the end. So the last page is either in use, or
        // freed but not yet reusable (in `pending`).
        let last = self.pending.iter().find(|freed| freed.start + freed.count == self.high_water);
        match last {
            None => TailState::InUse,
            Some(freed) if is_pinned(freed, pins) => TailState::WaitsForView,
            Some(_) => TailState::WaitsForCommit,
        }
    }
}

/// Whether the last page of the database is in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TailState {
    /// The newest state of the database uses the page.
    InUse,
    /// The page will be free after one or two more commits.
    WaitsForCommit,
    /// The page will be free when a view of the database is dropped.
    WaitsForView,
}

/// Whether a view shows one of the transactions that used the freed pages.
fn is_pinned(freed: &Freed, pins: &Pins) -> bool {
    // Pages that one transaction has both written and freed were never visible to a view.
    freed.from < freed.until && pins.range(freed.from..freed.until).next().is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Pin;

    fn pins(txids: &[u64]) -> Pins {
        txids.iter().map(|txid| (*txid, Pin { views: 1, high_water: 0 })).collect()
    }

    #[test]
    fn freed_pages_are_not_reused_while_a_reader_or_meta_page_needs_them() {
        let mut space = Space::new(100);
        space.release_after(50, 2, 7);
        for (older, pinned) in [(6, vec![]), (7, vec![6]), (9, vec![3, 9])] {
            space.begin(older, &pins(&pinned)).unwrap();
            assert_eq!(space.free_below(100), 0, "{older} {pinned:?}");
        }
        space.begin(7, &pins(&[7])).unwrap();
        assert_eq!(space.free_below(100), 2);
        assert_eq!(space.allocate(2, 9, false), 50);
        assert_eq!(space.allocate(1, 9, false), 100);
    }

    #[test]
    fn a_read_view_does_not_pin_pages_allocated_later() {
        let mut space = Space::new(10);
        let page = space.allocate(1, 8, true);
        space.release_after(page, 1, 9);
        space.begin(8, &pins(&[7])).unwrap();
        assert_eq!(space.high_water, 11);
        space.begin(9, &pins(&[7])).unwrap();
        assert_eq!(space.high_water, 10);
    }

    #[test]
    fn freeing_a_page_beyond_the_high_water_mark_is_an_error() {
        let mut space = Space::new(10);
        space.release_after(9, 2, 2);
        assert!(space.begin(2, &pins(&[])).is_err());
    }

    #[test]
    fn double_free_is_detected() {
        let mut space = Space::new(10);
        space.release_after(5, 1, 2);
        space.release_after(5, 1, 2);
        assert!(space.begin(2, &pins(&[])).is_err());
    }
}
