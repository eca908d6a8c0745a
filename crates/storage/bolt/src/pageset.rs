//! A set of page numbers, stored as a bitmap.
//!
//! Owns:       the bitmap.
//! Uses:       nothing.
//! Never:      contains pages at or above the bound given at its creation.
//! Invariants: the field `count` is the number of set bits.

use crate::page::PageId;

/// A set of page numbers that are all below a fixed bound.
#[derive(Clone, Debug)]
pub(crate) struct PageSet {
    words: Vec<u64>,
    bound: PageId,
    count: u64,
}

impl PageSet {
    /// Creates an empty set for page numbers below `bound`.
    pub(crate) fn new(bound: PageId) -> PageSet {
        // The conversion can fail only where `usize` has fewer than 64 bits. The set then has no
        // room, and `insert` refuses every page.
        let words = usize::try_from(bound.div_ceil(64)).unwrap_or(0);
        PageSet { words: vec![0; words], bound, count: 0 }
    }

    /// Returns the index of the word that has the page's bit, and the mask of that bit.
    fn position(page: PageId) -> (usize, u64) {
        (usize::try_from(page / 64).unwrap_or(usize::MAX), 1 << (page % 64))
    }

    pub(crate) fn contains(&self, page: PageId) -> bool {
        let (word, bit) = PageSet::position(page);
        self.words.get(word).is_some_and(|bits| bits & bit != 0)
    }

    /// Adds a page to the set. Returns `false` if the set already contains the page, or if the page
    /// is not below the bound.
    pub(crate) fn insert(&mut self, page: PageId) -> bool {
        let (word, bit) = PageSet::position(page);
        let Some(bits) = self.words.get_mut(word) else { return false };

        // The last word may have bits beyond the bound.
        let new = page < self.bound && *bits & bit == 0;
        if new {
            *bits |= bit;
            self.count += 1;
        }
        new
    }

    /// Adds all pages of `other`, which must have the same bound. Returns `false` and changes
    /// nothing if the two sets have a page in common.
    pub(crate) fn insert_all(&mut self, other: &PageSet) -> bool {
        let are_new = self.words.iter().zip(&other.words).all(|(ours, theirs)| ours & theirs == 0);
        if are_new {
            self.words.iter_mut().zip(&other.words).for_each(|(ours, theirs)| *ours |= theirs);
            self.count += other.count;
        }
        are_new
    }

    /// Returns the number of pages in the set.
    pub(crate) fn len(&self) -> u64 {
        self.count
    }

    /// Returns all runs of adjacent pages below `bound` for which `wanted` is true. Each run is a
    /// first page and a number of pages.
    pub(crate) fn runs(bound: PageId, wanted: impl Fn(PageId) -> bool) -> Vec<(PageId, u64)> {
        let mut runs: Vec<(PageId, u64)> = Vec::new();
        for page in (0..bound).filter(|page| wanted(*page)) {
            match runs.last_mut() {
                Some((start, count)) if *start + *count == page => *count += 1,
                _ => runs.push((page, 1)),
            }
        }
        runs
    }
}
