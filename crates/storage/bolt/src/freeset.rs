//! The set of free pages. Adjacent free pages are stored as one run.
//!
//! Owns:       the numbers of the pages that the next commit may write.
//! Uses:       nothing.
//! Never:      knows why a page is free; `space` does.
//! Invariants: two runs never touch or overlap; the maps `by_start` and `by_len` contain the same
//!             runs.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::page::PageId;

/// Runs of adjacent free pages, indexed by position and by length.
#[derive(Clone, Debug, Default)]
pub(crate) struct FreeSet {
    by_start: BTreeMap<PageId, u64>,
    by_len: BTreeSet<(u64, PageId)>,
    pages: u64,
}

/// How an allocation picks among the runs of adjacent free pages that are long enough.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Choice {
    /// For a single page, the first run in the file; for several pages, the shortest run that is
    /// long enough.
    Quick,
    /// The first run in the file that is long enough. Finding it takes a search.
    Lowest,
}

impl FreeSet {
    /// Returns the number of free pages.
    pub(crate) fn pages(&self) -> u64 {
        self.pages
    }

    /// Number of free pages with numbers below `bound`.
    pub(crate) fn pages_below(&self, bound: PageId) -> u64 {
        self.by_start.range(..bound).map(|(start, count)| (*count).min(bound - start)).sum()
    }

    /// Adds a run of free pages. If a part of the run is already free, changes nothing and returns
    /// `false`.
    #[must_use]
    pub(crate) fn insert(&mut self, start: PageId, count: u64) -> bool {
        let before = self.by_start.range(..start).next_back().map(|(page, len)| (*page, *len));
        let after = self.by_start.range(start..).next().map(|(page, len)| (*page, *len));
        let overlaps = before.is_some_and(|(page, len)| page + len > start)
            || after.is_some_and(|(page, _)| page < start + count);
        if overlaps || count == 0 {
            // An empty run changes nothing and counts as success.
            return count == 0;
        }

        // Runs that touch are joined, so that a large value can find adjacent pages.
        let mut first = start;
        let mut total = count;
        if let Some((page, len)) = before
            && page + len == start
        {
            self.remove_run(page, len);
            first = page;
            total += len;
        }
        if let Some((page, len)) = after
            && page == start + count
        {
            self.remove_run(page, len);
            total += len;
        }

        self.add_run(first, total);
        true
    }

    /// Removes `count` adjacent pages from the set and returns the first page. Returns `None` if no
    /// run is long enough.
    pub(crate) fn take(&mut self, count: u64, choice: Choice) -> Option<PageId> {
        let lowest = count == 1 || choice == Choice::Lowest;
        let (start, len) = if lowest {
            let (start, len) = self.by_start.iter().find(|(_, len)| **len >= count)?;
            (*start, *len)
        } else {
            let (len, start) = self.by_len.range((count, 0)..).next()?;
            (*start, *len)
        };

        self.remove_run(start, len);
        if len > count {
            self.add_run(start + count, len - count);
        }
        Some(start)
    }

    /// Removes the run of free pages that ends just before page `end`, and returns its first page.
    /// Returns `None` if there is no such run.
    pub(crate) fn take_tail(&mut self, end: PageId) -> Option<PageId> {
        let (&start, &len) = self.by_start.range(..end).next_back()?;
        if start + len != end {
            return None;
        }

        self.remove_run(start, len);
        Some(start)
    }

    /// Returns the first page from `page` on that is not free.
    pub(crate) fn skip_free(&self, page: PageId) -> PageId {
        let run = self.by_start.range(..=page).next_back();
        run.map_or(page, |(start, len)| page.max(start + len))
    }

    /// Returns the first run of adjacent free pages at or after `page`. If `page` lies inside a
    /// run, returns the rest of that run.
    pub(crate) fn run_from(&self, page: PageId) -> Option<Range<PageId>> {
        // `page` itself may lie inside a run.
        let around = page..self.skip_free(page);
        if !around.is_empty() {
            return Some(around);
        }

        self.by_start.range(page..).next().map(|(start, len)| *start..start + len)
    }

    /// Returns all runs in ascending order.
    pub(crate) fn runs(&self) -> impl Iterator<Item = Range<PageId>> {
        self.by_start.iter().map(|(start, len)| *start..start + len)
    }

    /// Returns the first free page.
    pub(crate) fn first(&self) -> Option<PageId> {
        self.by_start.keys().next().copied()
    }

    /// Removes the runs that start within `pages`, and returns their first pages and lengths.
    pub(crate) fn take_within(&mut self, pages: Range<PageId>) -> Vec<(PageId, u64)> {
        let runs: Vec<_> = self.by_start.range(pages).map(|(start, len)| (*start, *len)).collect();
        runs.iter().for_each(|(start, len)| self.remove_run(*start, *len));
        runs
    }

    fn add_run(&mut self, start: PageId, len: u64) {
        self.by_start.insert(start, len);
        self.by_len.insert((len, start));
        self.pages += len;
    }

    fn remove_run(&mut self, start: PageId, len: u64) {
        let removed = (self.by_start.remove(&start), self.by_len.remove(&(len, start)));
        assert_eq!(removed, (Some(len), true), "the two indexes disagree about run {start}");
        self.pages -= len;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn free_page_ranges_merge_and_split_and_overlaps_are_refused() {
        let mut set = FreeSet::default();
        assert!(set.insert(10, 2));
        assert!(set.insert(14, 2));
        assert!(set.insert(12, 2));
        for (start, count) in [(10, 1), (9, 2), (15, 5), (13, 1), (0, 100)] {
            assert!(!set.insert(start, count), "{start} {count}");
        }
        assert_eq!(set.clone().take_tail(15), None);
        assert_eq!(set.clone().take_tail(16), Some(10));
        assert_eq!(set.pages_below(12), 2);
        assert_eq!(set.take(1, Choice::Quick), Some(10));
        assert_eq!(set.take(6, Choice::Quick), None);
        assert_eq!(set.take(4, Choice::Quick), Some(11));
        assert_eq!(set.pages(), 1);
        assert_eq!(set.take_tail(16), Some(15));
        assert_eq!(set.take(1, Choice::Lowest), None);
    }

    #[test]
    fn multi_page_allocation_picks_the_best_fit_or_lowest_range_as_requested() {
        let mut set = FreeSet::default();
        assert!(set.insert(10, 9) && set.insert(30, 3) && set.insert(50, 4));
        assert_eq!(set.clone().take(3, Choice::Quick), Some(30));
        assert_eq!(set.take(3, Choice::Lowest), Some(10));
    }
}
