//! Reads a bucket in parts, so that several threads can each read one part. The pages are validated
//! while they are read, so that `Unchecked::check` need not read them again.
//!
//! Invariants: a part is checked by the same rules, and against the same key ranges, as when `walk`
//!             checks the whole database.
//! Source:     docs/format/bolt.md 7.

use std::ops::ControlFlow;

use bytes::Bytes;

use crate::error::BoltError;
use crate::page::{BucketRoot, Kind, PageError, PageId};
use crate::pageset::PageSet;
use crate::view::View;
use crate::walk::{Bounds, VisitRow, Walk};

/// The number of subtrees that each part should have. Subtrees differ in size, so parts are about
/// equal only if each has many subtrees. If the root has too few children for that, the bucket is
/// divided at the root's grandchildren.
const SUBTREES_PER_PART: usize = 32;

/// The subtrees that one call of [`View::scan_part`] has read and found valid. The check of the
/// whole database skips them.
pub(crate) struct CheckedPart {
    /// The name of the bucket that contains the subtrees.
    pub(crate) bucket: Bytes,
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

        // The part is empty if there are too few subtrees for all parts, or if `index` is not below
        // `count`. `max(1)` keeps a `count` of 0 from dividing by zero.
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

        // Record the validated pages, so that `Unchecked::check` need not read them again. If the
        // same part was scanned before, the new record replaces the old record.
        let roots = part.iter().map(|subtree| subtree.root).collect();
        let mut checked = self.checked_parts();
        checked.retain(|earlier| earlier.roots != roots);
        let bucket = Bytes::copy_from_slice(bucket);
        checked.push(CheckedPart { bucket, roots, pages: walk.seen, tree_sum: walk.tree_sum });
        Ok(())
    }

    /// Returns the children of a bucket's root. If there are fewer than `wanted` and they are
    /// branches, returns the root's grandchildren instead. The result is empty for a bucket without
    /// branches.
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
