//! Reads a bucket in parts, which threads can share, and checks their pages on the way. The check
//! of the whole file then need not read these pages again.
//!
//! Invariants: a part is checked by the same rules and within the same bounds as in a whole walk.
//! Source:     docs/format/bolt.md 7.

use std::ops::ControlFlow;

use bytes::Bytes;

use crate::error::BoltError;
use crate::page::{BucketRoot, Kind, PageError, PageId};
use crate::pageset::PageSet;
use crate::view::View;
use crate::walk::{Bounds, VisitRow, Walk};

/// Parts have about the same size only if each consists of many subtrees. If the root has fewer
/// children than this number per part, its grandchildren are used instead.
const SUBTREES_PER_PART: usize = 32;

/// Subtrees that have passed the check.
pub(crate) struct CheckedPart {
    pub(crate) roots: Vec<PageId>,
    pub(crate) pages: PageSet,
    /// The checksums of the pages, combined by XOR.
    pub(crate) tree_sum: u32,
}

/// A page, and the key range that its parent assigns to it.
#[derive(Clone)]
struct Subtree {
    root: PageId,
    from: Option<Bytes>,
    to: Option<Bytes>,
}

impl View {
    /// Divides a bucket into `count` consecutive parts of about equal size, and calls `visit` for
    /// the rows of part `index`, in ascending order. Parts of a small bucket may be empty.
    ///
    /// # Errors
    /// [`BoltError::Io`] or [`BoltError::Corrupt`] from reading pages.
    pub fn scan_part(
        &self,
        bucket: &[u8],
        (index, count): (usize, usize),
        visit: &mut VisitRow<'_>,
    ) -> Result<(), BoltError> {
        let all = self.subtrees(bucket, count * SUBTREES_PER_PART)?;

        // A bucket without branches cannot be divided, so the first part gets all its rows.
        if all.is_empty() && index == 0 {
            return self.scan(bucket, &[], &mut |key, value| {
                visit(key, value);
                ControlFlow::Continue(())
            });
        }

        let start = |index: usize| (index * all.len()).div_ceil(count.max(1));
        let part = all.get(start(index)..start(index + 1)).unwrap_or_default();
        if part.is_empty() {
            return Ok(());
        }

        let (store, meta) = self.parts();
        let mut visit = |key: &[u8], value: &[u8]| visit(key, value);
        let mut walk = Walk::new(store, meta.high_water);
        walk.visit = Some(&mut visit);
        for Subtree { root, from, to } in part {
            walk.subtree(*root, Bounds { from: from.as_deref(), to: to.as_deref() }, 0)?;
        }

        // The part is kept for `Unchecked::check`. A repeated scan replaces its earlier result.
        let roots = part.iter().map(|subtree| subtree.root).collect();
        let mut checked = self.checked_parts();
        checked.retain(|earlier| earlier.roots != roots);
        checked.push(CheckedPart { roots, pages: walk.seen, tree_sum: walk.tree_sum });
        Ok(())
    }

    /// Returns the subtrees below a bucket's root, or those of the next level if there are fewer
    /// than `wanted`. A bucket without branches has none.
    fn subtrees(&self, bucket: &[u8], wanted: usize) -> Result<Vec<Subtree>, BoltError> {
        let Some(BucketRoot::Tree { root, .. }) = self.bucket(bucket)? else { return Ok(vec![]) };
        let upper = self.children(&Subtree { root, from: None, to: None })?;
        if upper.len() >= wanted {
            return Ok(upper);
        }

        let mut lower = Vec::new();
        for subtree in &upper {
            let children = self.children(subtree)?;
            // The upper level consists of leaves, so there is no lower level.
            if children.is_empty() {
                return Ok(upper);
            }
            lower.extend(children);
        }
        Ok(lower)
    }

    /// Returns the children of a branch, or none for a leaf.
    fn children(&self, parent: &Subtree) -> Result<Vec<Subtree>, BoltError> {
        let (store, meta) = self.parts();
        let page = store.page(parent.root, meta.high_water)?;
        let count = if page.kind == Kind::Branch { page.count() } else { 0 };

        let key = |index| page.key(index).map(|key| Some(Bytes::copy_from_slice(key)));
        let child = |index| {
            let to = if index + 1 < count { key(index + 1)? } else { parent.to.clone() };
            Ok(Subtree { root: page.child(index)?, from: key(index)?, to })
        };
        let children: Result<_, PageError> = (0..count).map(child).collect();
        children.map_err(|error| store.corrupt_page(parent.root, error))
    }
}
