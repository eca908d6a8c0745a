//! What lookups remember of the file: its branch pages, and the outlines of its large leaves.
//!
//! Owns:       the cache, which all views of one file share.
//! Uses:       `outline`, `page`.
//! Never:      holds rows, because the system's page cache does that and can give its memory back.
//! Invariants: the cache agrees with the file. The engine removes a page from the cache before it
//!             writes it, and no view can reach the page at that time.
//! Source:     docs/decisions/0050-values-beyond-the-memory-budget.md.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use crate::outline::Outline;
use crate::page::{Page, PageId};

/// The branch pages are dropped when they reach this size in bytes. The size is enough for all
/// branches of a database of about 1 GB. In a larger database, most lookups have to read the branch
/// just above the leaf from the file too.
const BRANCH_BYTES_MAX: usize = 8 << 20;

#[derive(Default)]
pub(crate) struct Cache {
    branches: BTreeMap<PageId, Page>,
    branch_bytes: usize,
    /// Outlines have no limit of their own. They take 8 bytes per row, far less than the key index
    /// needs for the same row. A fixed limit would make lists slow in the largest stores.
    outlines: HashMap<PageId, Outline>,
}

impl Cache {
    pub(crate) fn branch(&self, id: PageId) -> Option<&Page> {
        self.branches.get(&id)
    }

    pub(crate) fn outline(&self, id: PageId) -> Option<&Outline> {
        self.outlines.get(&id)
    }

    pub(crate) fn add_branch(&mut self, page: Page) {
        if self.branch_bytes >= BRANCH_BYTES_MAX {
            self.branches.clear();
            self.branch_bytes = 0;
        }

        // Two lookups may have read the same branch at the same time. If the branch is already
        // cached, its size must not be counted twice.
        self.branch_bytes += page.bytes().len();
        if let Some(same) = self.branches.insert(page.header.id, page) {
            self.branch_bytes -= same.bytes().len();
        }
    }

    pub(crate) fn add_outline(&mut self, id: PageId, outline: Outline) {
        self.outlines.insert(id, outline);
    }

    /// Removes pages from the cache. The engine calls this method before it overwrites them.
    pub(crate) fn forget(&mut self, pages: Range<PageId>) {
        for (_, branch) in self.branches.extract_if(pages.clone(), |_, _| true) {
            self.branch_bytes -= branch.bytes().len();
        }
        if !self.outlines.is_empty() {
            pages.for_each(|id| drop(self.outlines.remove(&id)));
        }
    }
}
