//! Applies a sorted list of changes to a tree, copy-on-write: changed pages get new positions in
//! the file.
//!
//! A node is the content of a page in memory, before it has a page number. The tree of buckets is
//! the top-level tree: its keys are bucket names, and its values say where each bucket's rows are.
//!
//! Owns:       the new pages of a transaction, until they are written.
//! Uses:       `store` (reads old pages), `space` (allocates page numbers), `node`.
//! Never:      writes to the file.
//! Invariants: a changed page is freed and written at another position, and so are all its
//!             ancestors. Small pages of one level are merged and large ones are split before the
//!             level above is built.
//! Source:     docs/format/bolt.md 6.

use bytes::Bytes;

use crate::checksum;
use crate::error::BoltError;
use crate::node::{
    Body, Child, Fill, Item, Node, Weigh, cut, dense_leaves, join_wasteful, leaf_items, moved_leaf,
};
use crate::page::{
    BUCKET_HEADER_BYTES, BucketRoot, DEPTH_MAX, HEADER_BYTES, ITEM_BUCKET, Kind, Page, PageError,
    PageId, bucket_header,
};
use crate::pageset::PageSet;
use crate::space::Space;
use crate::store::Store;

/// The flags of an item that is a row. A bucket has [`ITEM_BUCKET`] instead.
const ITEM_ROW: u32 = 0;
/// Spare capacity for the children of a changed branch, so that a few splits need no reallocation.
const SPARE_SLOTS: usize = 8;

/// A change of one row: its key and its new value, or `None` to delete the row.
pub(crate) type Op = (Bytes, Option<Bytes>);

/// What a transaction writes.
#[derive(Default)]
pub(crate) struct PageWrites {
    /// The numbers of new pages, with their contents. They are encoded only when they are written,
    /// so that a commit needs no second copy of its rows.
    pub(crate) pages: Vec<(PageId, Node)>,
    /// The checksums of the freed pages, combined by XOR. The commit removes them from the combined
    /// checksum of all pages in use, which the meta page stores as `tree_sum`.
    pub(crate) freed_sum: u32,
    /// The number of pages that were allocated, minus the number of pages that were freed.
    pub(crate) growth: i64,
    /// The share of each changed bucket in `growth`, by the name of the bucket.
    pub(crate) bucket_growth: Vec<(Bytes, i64)>,
}

/// Pages that a transaction writes at another position although their rows do not change.
#[derive(Clone, Copy)]
pub(crate) struct Moves<'a> {
    /// The pages to move, and all their ancestors. A page is found only if the whole path from the
    /// root to that page is in this set.
    pub(crate) pages: &'a PageSet,
    /// Whether the elements of neighbouring pages are packed into as few pages as possible.
    pub(crate) packs: bool,
}

/// A transaction whose changed pages are being built in memory.
pub(crate) struct Tx<'a> {
    pub(crate) store: &'a Store,
    /// All existing pages have numbers below this limit. A reference to any other page is reported
    /// as corruption.
    pub(crate) limit: PageId,
    pub(crate) space: &'a mut Space,
    pub(crate) txid: u64,
    /// Whether any view of the database exists. If so, `space` records which transaction wrote each
    /// new page, so that it can later tell which views may read the page.
    pub(crate) pinned: bool,
    pub(crate) moves: Option<Moves<'a>>,
    /// The pages that the transaction will write.
    pub(crate) writes: PageWrites,
}

/// The position in a tree at which changes are merged.
#[derive(Clone, Copy)]
struct Position {
    page: PageId,
    /// Whether this position is at the right edge of the tree, where the highest keys are.
    rightmost: bool,
    depth: usize,
}

/// The result of merging changes into a leaf.
struct MergedLeaf {
    items: Vec<Item>,
    changed: bool,
    /// Whether a row was deleted or got a shorter value.
    shrunk: bool,
    /// Whether all changed keys are higher than the keys that the leaf had before.
    appended: bool,
}

/// A child of a branch that is being changed: either an unchanged page or a new node in memory.
enum Slot {
    Kept(Child),
    New(Node),
}

impl Slot {
    fn node(self) -> Option<Node> {
        match self {
            Slot::Kept(_) => None,
            Slot::New(node) => Some(node),
        }
    }
}

/// The root of a tree after all changes: either a page, or the items of a leaf that has no page
/// yet.
enum Root {
    Page(PageId),
    Leaf(Vec<Item>),
}

impl Tx<'_> {
    /// Merges changes into the rows of a bucket. The tree of buckets maps each bucket's name to a
    /// value that says where its rows are. `old` is the current value, or `None` if the bucket is
    /// missing. Returns the new value, or `None` if nothing changed. If `old` is corrupt, the error
    /// names the page `home`.
    pub(crate) fn update_bucket(
        &mut self,
        old: Option<&Bytes>,
        home: PageId,
        ops: &[Op],
    ) -> Result<Option<Bytes>, BoltError> {
        let old = old.map(BucketRoot::parse).transpose();
        let old = old.map_err(|error| self.store.corrupt_page(home, error))?;
        let sequence = old.as_ref().map_or(0, BucketRoot::sequence);

        // The only leaf of a new or inline bucket is also its rightmost leaf.
        let rightmost = true;
        let nodes = match old {
            // A missing bucket is created, even if there are no changes to its rows.
            None => Some(self.cut_leaf(merge_items(None, ops, ITEM_ROW), home, rightmost)?),
            Some(BucketRoot::Inline { page, .. }) => {
                let merged = merge_items(Some(&page), ops, ITEM_ROW);
                // An error counts as a change, so that `cut_leaf` reports it.
                let changed = merged.as_ref().map_or(true, |merged| merged.changed);
                if changed { Some(self.cut_leaf(merged, home, rightmost)?) } else { None }
            }
            Some(BucketRoot::Tree { root, .. }) => self.merge_tree(root, ops, ITEM_ROW)?,
        };
        let Some(nodes) = nodes else { return Ok(None) };

        Ok(Some(match self.finish(nodes)? {
            Root::Page(root) => Bytes::copy_from_slice(&bucket_header(root, sequence)),
            Root::Leaf(items) => self.bucket_of_leaf(items, sequence),
        }))
    }

    /// Merges the new values of changed buckets into the tree of buckets, and returns the root of
    /// that tree.
    pub(crate) fn update_root(&mut self, root: PageId, ops: &[Op]) -> Result<PageId, BoltError> {
        let Some(nodes) = self.merge_tree(root, ops, ITEM_BUCKET)? else { return Ok(root) };
        Ok(match self.finish(nodes)? {
            Root::Page(page) => page,
            // The meta page names the root by its page number. So unlike a small bucket, the root
            // leaf always needs a page of its own.
            Root::Leaf(items) => self.write(Node::leaf(items)),
        })
    }

    /// Stores a bucket whose items fit into one leaf. Returns the value that describes the bucket
    /// in the tree of buckets. A small bucket is stored inside this value, a larger one in a page
    /// of its own.
    fn bucket_of_leaf(&mut self, items: Vec<Item>, sequence: u64) -> Bytes {
        if let Some(value) = inline_bucket(&items, sequence, self.store.page_size) {
            return value;
        }

        let root = self.write(Node::leaf(items));
        Bytes::copy_from_slice(&bucket_header(root, sequence))
    }

    fn merge_tree(
        &mut self,
        root: PageId,
        ops: &[Op],
        flags: u32,
    ) -> Result<Option<Vec<Node>>, BoltError> {
        if ops.is_empty() && !self.must_move(root) {
            return Ok(None);
        }
        self.merge(Position { page: root, rightmost: true, depth: 0 }, ops, flags)
    }

    fn must_move(&self, page: PageId) -> bool {
        self.moves.is_some_and(|moves| moves.pages.contains(page))
    }

    /// Merges changes into a subtree, and frees the pages that they replace. Returns the nodes that
    /// replace the subtree's root, or `None` if the subtree stays unchanged. The changed items get
    /// `flags`, which is [`ITEM_ROW`] or [`ITEM_BUCKET`].
    fn merge(
        &mut self,
        position: Position,
        ops: &[Op],
        flags: u32,
    ) -> Result<Option<Vec<Node>>, BoltError> {
        if position.depth >= DEPTH_MAX {
            return Err(self.store.too_deep(position.page));
        }

        let page = self.store.page(position.page, self.limit)?;
        match page.kind {
            Kind::Leaf => self.merge_leaf(&page, position, ops, flags),
            Kind::Branch => self.merge_branch(&page, position, ops, flags),
        }
    }

    fn merge_leaf(
        &mut self,
        page: &Page,
        position: Position,
        ops: &[Op],
        flags: u32,
    ) -> Result<Option<Vec<Node>>, BoltError> {
        let merged = merge_items(Some(page), ops, flags);
        let unchanged = merged.as_ref().is_ok_and(|merged| !merged.changed);
        if unchanged && !self.must_move(position.page) {
            return Ok(None);
        }

        let nodes = match merged {
            // The leaf moves, but its rows do not change. Large rows may have been put into one
            // leaf of several pages to save space. `cut_leaf` would split that leaf again, whereas
            // `moved_leaf` keeps the saving.
            Ok(merged) if unchanged => moved_leaf(merged.items, self.store.page_size),
            // The rows have changed, or `merge_items` has failed, and `cut_leaf` reports its error.
            merged => self.cut_leaf(merged, position.page, position.rightmost)?,
        };
        self.free(page);
        Ok(Some(nodes))
    }

    /// Divides the merged rows of a leaf into nodes. A leaf without rows yields no node.
    fn cut_leaf(
        &self,
        merged: Result<MergedLeaf, PageError>,
        page: PageId,
        rightmost: bool,
    ) -> Result<Vec<Node>, BoltError> {
        let merged = merged.map_err(|error| self.store.corrupt_page(page, error))?;

        // If the new rows come after all other keys of the tree, as new revisions do, later rows
        // will probably be appended too. Free room in the earlier leaves would never be used, so
        // those leaves are filled almost completely.
        let fill = if rightmost && merged.appended { Fill::Append } else { Fill::Even };
        let mut parts = cut(merged.items, self.store.page_size, fill);

        // Large rows waste less space if they share a leaf, but every change rewrites the whole
        // leaf. So leaves are joined only after rows were appended, deleted or shortened. Rows that
        // are updated in place stay in separate leaves.
        if fill == Fill::Append || merged.shrunk {
            parts = join_wasteful(parts, self.store.page_size);
        }

        // A leaf that had to be split is not a candidate for a merge with its neighbour.
        let shrunk = merged.shrunk && parts.len() == 1;
        Ok(parts.into_iter().map(|items| Node { shrunk, ..Node::leaf(items) }).collect())
    }

    fn merge_branch(
        &mut self,
        page: &Page,
        position: Position,
        ops: &[Op],
        flags: u32,
    ) -> Result<Option<Vec<Node>>, BoltError> {
        // Pass each child its share of the changes. A changed child is replaced by any number of
        // nodes: none if it became empty, several if it was split.
        let count = page.count();
        let mut slots = Vec::with_capacity(count + SPARE_SLOTS);
        let mut rest = ops;
        let mut first_change = None;
        let mut lost_child = false;
        for index in 0..count {
            let child = child_at(page, index)
                .map_err(|error| self.store.corrupt_page(position.page, error))?;
            let (mine, later) = self.share(page, position.page, index, rest)?;
            rest = later;

            // A subtree with nothing to change or move is not even read.
            let idle = mine.is_empty() && !self.must_move(child.page);
            let rightmost = position.rightmost && index + 1 == count;
            let below = Position { page: child.page, rightmost, depth: position.depth + 1 };
            let merged = if idle { None } else { self.merge(below, mine, flags)? };
            match merged {
                None => slots.push(Slot::Kept(child)),
                Some(nodes) => {
                    first_change.get_or_insert(index);
                    lost_child |= nodes.is_empty();
                    slots.extend(nodes.into_iter().map(Slot::New));
                }
            }
        }

        if first_change.is_none() && !self.must_move(position.page) {
            return Ok(None);
        }

        // `pack` and `join_sparse` change the sizes of the new children, and a child's size decides
        // how many pages it needs. So `settle` allocates the pages last.
        if self.moves.is_some_and(|moves| moves.packs) {
            slots = pack(slots, self.store.page_size);
            lost_child |= slots.len() < count;
        }
        lost_child |= self.join_sparse(&mut slots)?;
        let children: Vec<Child> = slots.into_iter().map(|slot| self.settle(slot)).collect();
        self.free(page);

        // The branch itself may need a split. If it is the rightmost branch of its level and only
        // its last child changed, keys are probably being appended. The earlier parts of the split
        // will then get no more children, so they are filled almost completely.
        let at_edge = position.rightmost && first_change == Some(count - 1);
        let fill = if at_edge { Fill::Append } else { Fill::Even };
        let parts = cut(children, self.store.page_size, fill);
        let shrunk = lost_child && parts.len() == 1;
        Ok(Some(parts.into_iter().map(|part| Node { shrunk, ..Node::branch(part) }).collect()))
    }

    /// Splits changes with ascending keys into those that belong to child `index` of a branch, and
    /// the rest.
    fn share<'o>(
        &self,
        page: &Page,
        id: PageId,
        index: usize,
        ops: &'o [Op],
    ) -> Result<(&'o [Op], &'o [Op]), BoltError> {
        // The last child has no upper bound in this branch, so it takes all remaining changes.
        if ops.is_empty() || index + 1 == page.count() {
            return Ok((ops, &[]));
        }

        let next = page.key(index + 1).map_err(|error| self.store.corrupt_page(id, error))?;
        Ok(ops.split_at(ops.partition_point(|(key, _)| key.as_ref() < next)))
    }

    /// Merges each new node that is too small with a neighbour. Returns whether the number of nodes
    /// decreased.
    fn join_sparse(&mut self, slots: &mut Vec<Slot>) -> Result<bool, BoltError> {
        let before = slots.len();
        let mut index = 0;
        while index < slots.len() {
            let sparse = matches!(&slots[index], Slot::New(node)
                if node.is_sparse(self.store.page_size));
            if sparse && self.join_at(slots, index)? {
                // The result may begin one slot earlier, and may still be too small.
                index = index.saturating_sub(1);
            } else {
                index += 1;
            }
        }
        Ok(slots.len() < before)
    }

    /// Merges the node at `index` with the node before or after it. A neighbour with overflow pages
    /// contains a large value, which is not worth rewriting. Such a neighbour is therefore used
    /// only if the node is a branch with a single child, because such a branch must not remain.
    fn join_at(&mut self, slots: &mut Vec<Slot>, index: usize) -> Result<bool, BoltError> {
        // `join_sparse` calls this method only for a new node, so the `else` is never taken.
        let Slot::New(node) = &slots[index] else { return Ok(false) };
        let kind = kind_of(node);
        let must_join = node.is_lone();

        // `left` is the index of the first of the two nodes to merge. The previous neighbour is
        // tried first, then the next neighbour.
        let left_first = [index.checked_sub(1), Some(index)];
        for left in left_first.into_iter().flatten() {
            let other = if left == index { index + 1 } else { left };

            // The last node has no next neighbour. If `load_for_join` returns true, the neighbour
            // is in memory and its page is freed, so the merge must follow.
            if other >= slots.len() || !self.load_for_join(&mut slots[other], kind, must_join)? {
                continue;
            }

            let pair: Vec<Node> = slots.splice(left..left + 2, []).filter_map(Slot::node).collect();
            let joined = join(pair, kind, self.store.page_size);
            slots.splice(left..left, joined.into_iter().map(Slot::New));
            return Ok(true);
        }
        Ok(false)
    }

    /// Loads a node's neighbour into memory and frees its page, so that the two can be merged.
    /// Returns `false` and changes nothing if they must not be merged. With `must_join`, a
    /// neighbour with overflow pages is accepted too. A neighbour that is not of the kind `wanted`
    /// is always refused. It exists only in a corrupt tree, because all leaves have the same depth.
    fn load_for_join(
        &mut self,
        slot: &mut Slot,
        wanted: Kind,
        must_join: bool,
    ) -> Result<bool, BoltError> {
        let child = match slot {
            Slot::New(node) => {
                let fits_one_page = node.bytes() <= self.store.page_size;
                return Ok((fits_one_page || must_join) && kind_of(node) == wanted);
            }
            Slot::Kept(child) => child.page,
        };

        let page = self.store.page(child, self.limit)?;
        let has_overflow = page.run_len() > 1;
        if (has_overflow && !must_join) || page.kind != wanted {
            return Ok(false);
        }

        let node = Node::of_page(&page).map_err(|error| self.store.corrupt_page(child, error))?;
        self.free(&page);
        *slot = Slot::New(node);
        Ok(true)
    }

    /// Returns the element with which the parent branch refers to this child. If the child is a new
    /// node, its pages are allocated first and its write is queued.
    fn settle(&mut self, slot: Slot) -> Child {
        match slot {
            Slot::Kept(child) => child,
            Slot::New(node) => Child { key: node.first_key(), page: self.write(node) },
        }
    }

    /// Adds levels of branches above the given nodes until there is a single root.
    fn finish(&mut self, mut nodes: Vec<Node>) -> Result<Root, BoltError> {
        while nodes.len() > 1 {
            let children: Vec<Child> =
                nodes.into_iter().map(|node| self.settle(Slot::New(node))).collect();
            let parts = cut(children, self.store.page_size, Fill::Append);
            nodes = parts.into_iter().map(Node::branch).collect();
        }

        // A single leaf gets no page yet, because the caller may store a small bucket's leaf inside
        // the bucket's value instead.
        Ok(match nodes.pop().map(|node| node.body) {
            // No node is left if all rows were deleted, or if a new bucket has no rows.
            None => Root::Leaf(Vec::new()),
            Some(Body::Leaf(items)) => Root::Leaf(items),
            Some(Body::Branch(children)) => match children.as_slice() {
                // Only one child remains, so the tree loses a level.
                [only] => Root::Page(self.skip_lone_branches(only.page)?),
                _ => Root::Page(self.write(Node::branch(children))),
            },
        })
    }

    /// Descends from page `id` and frees each branch that has only one child. Returns the first
    /// page that is a leaf or has several children, which becomes the new root. bbolt never writes
    /// a branch with a single child, and panics when it must merge pages below such a branch.
    fn skip_lone_branches(&mut self, mut id: PageId) -> Result<PageId, BoltError> {
        loop {
            // The page may be new in this transaction, and so exist only in the queue of writes.
            // Freeing it then means cancelling its write. Its checksum was never added to the
            // combined checksum of all pages, so `freed_sum` must not change.
            if let Some(at) = self.writes.pages.iter().position(|(page, _)| *page == id) {
                let (_, node) = &self.writes.pages[at];
                let Body::Branch(children) = &node.body else { return Ok(id) };
                let [only] = children.as_slice() else { return Ok(id) };
                let child = only.page;

                self.release(id, node.run_len(self.store.page_size));
                id = child;
                self.writes.pages.remove(at);
                continue;
            }

            let page = self.store.page(id, self.limit)?;
            if page.kind != Kind::Branch || page.count() != 1 {
                return Ok(id);
            }

            self.free(&page);
            id = page.child(0).map_err(|error| self.store.corrupt_page(id, error))?;
        }
    }

    /// Allocates pages for a node, and queues the node to be written there.
    fn write(&mut self, node: Node) -> PageId {
        let count = node.run_len(self.store.page_size);
        let id = self.space.allocate(count, self.txid, self.pinned);
        self.writes.growth += count.cast_signed();
        self.writes.pages.push((id, node));
        id
    }

    /// Frees a page in the file. The page is not reused as long as a meta page or view needs it.
    fn free(&mut self, page: &Page) {
        self.writes.freed_sum ^= checksum::stored(page.bytes());
        self.release(page.header.id, page.run_len());
    }

    fn release(&mut self, start: PageId, count: u64) {
        self.space.release_after(start, count, self.txid);
        self.writes.growth -= count.cast_signed();
    }
}

fn kind_of(node: &Node) -> Kind {
    match node.body {
        Body::Leaf(_) => Kind::Leaf,
        Body::Branch(_) => Kind::Branch,
    }
}

fn child_at(page: &Page, index: usize) -> Result<Child, PageError> {
    Ok(Child { key: page.key_bytes(index)?, page: page.child(index)? })
}

/// Returns the elements of neighbouring nodes. Neighbours are all leaves or all branches.
fn elements(nodes: impl IntoIterator<Item = Node>) -> (Vec<Item>, Vec<Child>) {
    let mut items = Vec::new();
    let mut children = Vec::new();
    for node in nodes {
        match node.body {
            Body::Leaf(more) => items.extend(more),
            Body::Branch(more) => children.extend(more),
        }
    }
    (items, children)
}

/// Replaces each sequence of new nodes by as few nodes as their elements need.
fn pack(slots: Vec<Slot>, page_size: usize) -> Vec<Slot> {
    let mut packed = Vec::with_capacity(slots.len());
    let mut slots = slots.into_iter().peekable();
    while slots.peek().is_some() {
        // A sequence has only leaves or only branches, so `items` or `children` is empty.
        let new = std::iter::from_fn(|| slots.next_if(|slot| matches!(slot, Slot::New(_)))?.node());
        let (items, children) = elements(new);
        let branches = cut(children, page_size, Fill::Append).into_iter().map(Node::branch);
        packed.extend(dense_leaves(items, page_size).into_iter().chain(branches).map(Slot::New));

        // The unchanged page that ended the sequence stays as it is.
        packed.extend(slots.next());
    }
    packed
}

/// Combines the elements of neighbouring nodes into one node, or into several nodes of about equal
/// size.
fn join(nodes: Vec<Node>, kind: Kind, page_size: usize) -> Vec<Node> {
    let (items, children) = elements(nodes);
    let joined: Vec<Node> = match kind {
        Kind::Leaf => cut(items, page_size, Fill::Even).into_iter().map(Node::leaf).collect(),
        Kind::Branch => {
            cut(children, page_size, Fill::Even).into_iter().map(Node::branch).collect()
        }
    };

    // If the result is a single node, it may still be too small. `shrunk` makes `join_sparse` check
    // it again. If the result had to be split, the parts do not get `shrunk`, because `join_sparse`
    // could then merge and split them forever.
    let shrunk = joined.len() == 1;
    joined.into_iter().map(|node| Node { shrunk, ..node }).collect()
}

/// Returns the value of a bucket that is small enough to be stored inline by bbolt's rule, without
/// a page of its own. Returns `None` for a larger bucket.
pub(crate) fn inline_bucket(items: &[Item], sequence: u64, page_size: usize) -> Option<Bytes> {
    /// bbolt stores a bucket inline only if it fills at most a quarter of a page.
    const INLINE_ONE_IN: usize = 4;

    let nested = items.iter().any(|item| item.flags & ITEM_BUCKET != 0);
    let bytes = HEADER_BYTES + items.iter().map(Weigh::bytes).sum::<usize>();
    if nested || bytes > page_size / INLINE_ONE_IN {
        return None;
    }

    // Root page 0 tells readers that the leaf follows in the value.
    let mut value = Vec::with_capacity(BUCKET_HEADER_BYTES + bytes);
    value.extend_from_slice(&bucket_header(0, sequence));
    Node::encode_inline(items, &mut value);
    Some(value.into())
}

/// Merges changes into the items of a leaf. `flags` tells whether the changed items are rows or
/// buckets.
fn merge_items(page: Option<&Page>, ops: &[Op], flags: u32) -> Result<MergedLeaf, PageError> {
    let old = match page {
        Some(page) => leaf_items(page)?,
        None => Vec::new(),
    };
    let appended = match (old.last(), ops.first()) {
        (Some(last), Some((key, _))) => last.key < *key,
        // The leaf has no rows yet, or there are no changes, as when the leaf is only moved.
        _ => true,
    };
    let created = page.is_none();
    let mut merged = MergedLeaf {
        items: Vec::with_capacity(old.len() + ops.len()),
        changed: created,
        shrunk: false,
        appended,
    };

    // Both lists are sorted, so one pass merges them.
    let mut old = old.into_iter().peekable();
    for (key, value) in ops {
        while let Some(item) = old.next_if(|item| item.key < *key) {
            merged.items.push(item);
        }

        // Replacing a bucket with a row would leave the bucket's pages unreachable without freeing
        // them. So a change must be of the same kind as the item that it replaces.
        let replaced = old.next_if(|item| item.key == *key);
        if let Some(item) = &replaced
            && item.flags != flags
        {
            return Err(PageError::new(0, format!("an item with flags {flags}"), item.flags));
        }

        let old_bytes = replaced.as_ref().map_or(0, |item| item.value.len());
        match value {
            Some(value) => {
                merged.changed = true;
                merged.shrunk |= value.len() < old_bytes;
                merged.items.push(Item { flags, key: key.clone(), value: value.clone() });
            }
            None => {
                merged.changed |= replaced.is_some();
                merged.shrunk |= replaced.is_some();
            }
        }
    }

    merged.items.extend(old);
    Ok(merged)
}
