//! Finds the leaves whose rows would fit into fewer pages.
//!
//! Owns:       nothing.
//! Uses:       `store`, `node` (how rows are packed).
//! Never:      writes; `merge` packs the pages that are found here.
//! Source:     docs/format/bolt.md 9.

use bytes::Bytes;

use crate::error::BoltError;
use crate::node::{DenseLeaf, Weigh, leaf_items};
use crate::page::{DEPTH_MAX, Kind, Page, PageId};
use crate::pageset::PageSet;
use crate::store::{ReadAhead, Store};

/// Leaves are rewritten if that saves at least 1/16 of their pages.
const GAIN_ONE_IN: u64 = 16;

/// The leaves in one key range of a bucket that are worth *packing*: rewriting their rows into
/// fewer pages.
pub(crate) struct Survey {
    /// The leaves to pack, and their ancestors.
    pub(crate) sparse: PageSet,
    /// The number of pages of all leaves that were read.
    pub(crate) pages: u64,
    /// The key at which the next survey must start, or `None` if the end of the bucket was reached.
    pub(crate) next: Option<Bytes>,
}

struct Surveyor<'a> {
    store: &'a Store,
    limit: PageId,
    from: &'a [u8],
    pages_max: u64,
    survey: Survey,
}

/// Consecutive leaves of one branch. Compares the pages that they occupy with the pages that their
/// rows would need after packing.
#[derive(Default)]
struct Leaves {
    ids: Vec<PageId>,
    pages: u64,
    /// The number of pages that the rows would need after packing. It excludes the packed leaf that
    /// is still being filled, which is `last`.
    packed_pages: u64,
    last: DenseLeaf,
}

impl Survey {
    /// Finds the leaves that are worth packing in the tree below `root`. Reading starts at the key
    /// `from`, and stops when the leaves that were read occupy at least `pages_max` pages.
    pub(crate) fn take(
        store: &Store,
        (root, limit): (PageId, PageId),
        from: &[u8],
        pages_max: u64,
    ) -> Result<Survey, BoltError> {
        let survey = Survey { sparse: PageSet::new(limit), pages: 0, next: None };
        let mut surveyor = Surveyor { store, limit, from, pages_max, survey };

        // Packing joins neighbouring leaves, so a tree with a single leaf is left alone.
        let root = store.page(root, limit)?;
        if root.kind == Kind::Branch {
            surveyor.branch(&root, 0)?;
        }
        Ok(surveyor.survey)
    }
}

impl Surveyor<'_> {
    /// Finds the leaves below `branch` that are worth packing, and adds them and their ancestors to
    /// `survey.sparse`. Returns whether it found any.
    fn branch(&mut self, branch: &Page, depth: usize) -> Result<bool, BoltError> {
        let store = self.store;
        let id = branch.header.id;
        if depth >= DEPTH_MAX {
            return Err(store.too_deep(id));
        }
        let corrupt = |error| store.corrupt_page(id, error);

        let mut leaves = Leaves::default();
        let mut ahead = ReadAhead::default();
        let mut marked = false;
        for index in branch.child_index(self.from).map_err(corrupt)?..branch.count() {
            if self.survey.pages >= self.pages_max {
                // The page budget is used up, so record where the next survey must start. As the
                // recursion returns, each ancestor can also get here, but with a later key that
                // would skip unread leaves. So only the first key is kept.
                let key = branch.key_bytes(index).map_err(corrupt)?;
                self.survey.next.get_or_insert(key);
                break;
            }

            store.read_ahead(branch, index, self.limit, &mut ahead)?;
            let child =
                store.page_buffered(branch.child(index).map_err(corrupt)?, self.limit, &ahead)?;
            if child.kind == Kind::Branch {
                marked |= self.branch(&child, depth + 1)?;
            } else {
                self.survey.pages += child.run_len();
                leaves.add(store, &child)?;
            }
        }

        if leaves.are_sparse(store.page_size) {
            marked = true;
            for leaf in leaves.ids {
                self.survey.sparse.insert(leaf);
            }
        }

        // `merge` reaches a leaf only if the whole path to the leaf is in `sparse`. So this branch
        // is added if any leaf below it was added.
        Ok(marked && self.survey.sparse.insert(id))
    }
}

impl Leaves {
    fn add(&mut self, store: &Store, leaf: &Page) -> Result<(), BoltError> {
        self.ids.push(leaf.header.id);
        self.pages += leaf.run_len();

        // A dry run of the packing shows how many pages it would need.
        for item in leaf_items(leaf).map_err(|error| store.corrupt_page(leaf.header.id, error))? {
            let before = self.last;
            let begins_leaf = self.last.add(item.bytes(), store.page_size);
            if begins_leaf {
                self.packed_pages += before.pages(store.page_size);
            }
        }
        Ok(())
    }

    fn are_sparse(&self, page_size: usize) -> bool {
        // `DenseLeaf` decides row by row, so packing can need more pages than the leaves have now.
        let gain = self.pages.saturating_sub(self.packed_pages + self.last.pages(page_size));
        gain > 0 && gain * GAIN_ONE_IN >= self.pages
    }
}
