//! Pages in memory: their elements, how the elements are divided into pages, and how pages are
//! encoded.
//!
//! Owns:       nothing.
//! Uses:       `page` for the byte layout.
//! Never:      chooses page numbers; accesses files.
//! Invariants: a part returned by [`cut`] fits into a page, or has too few elements to be divided
//!             further.
//! Source:     docs/format/bolt.md 3, 4 and 6.

use bytes::Bytes;

use crate::checksum::{self, GAP_BYTES};
use crate::page::{
    ELEMENT_BYTES, ELEMENTS_MAX, FLAG_BRANCH, FLAG_LEAF, HEADER_BYTES, Header, Kind, Page,
    PageError, PageId,
};

/// The percentage of a page to fill when new rows come after all existing rows.
const APPEND_FILL_PERCENT: usize = 90;
/// A node that has [shrunk](Node::shrunk) is merged with a neighbour if it fills less than this
/// percentage of a page.
const SMALL_PERCENT: usize = 25;
/// Limit for the number of pages of a leaf in which several large rows are stored together to save
/// space. Reading one row reads the whole leaf, so the leaf must not get too long.
const SHARED_RUN_PAGES_MAX: usize = 16;
/// Neighbouring leaves are joined if that saves at least a quarter of their pages.
const JOIN_GAIN_ONE_IN: usize = 4;

/// An element of a leaf: a row, or a bucket in the tree of buckets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Item {
    pub(crate) flags: u32,
    pub(crate) key: Bytes,
    pub(crate) value: Bytes,
}

/// An element of a branch, which refers to a child page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Child {
    pub(crate) key: Bytes,
    pub(crate) page: PageId,
}

/// An element of a page, with its size.
pub(crate) trait Weigh {
    /// The minimum number of elements in a node. If that many elements do not fit into one page,
    /// the node gets overflow pages.
    const MIN_PER_PAGE: usize;

    /// The size of the element in a page, in bytes.
    fn bytes(&self) -> usize;
}

impl Weigh for Item {
    const MIN_PER_PAGE: usize = 1;

    fn bytes(&self) -> usize {
        ELEMENT_BYTES + self.key.len() + self.value.len()
    }
}

impl Weigh for Child {
    // A branch needs at least two children. With one child per branch, a tree with long keys would
    // get more and more levels and never a root.
    const MIN_PER_PAGE: usize = 2;

    fn bytes(&self) -> usize {
        ELEMENT_BYTES + self.key.len()
    }
}

/// How to divide a node that is too large for one page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fill {
    /// Divide the node into parts of equal size, because the next change may be anywhere.
    Even,
    /// Fill pages nearly completely, because the next change will probably be at the end.
    Append,
}

/// Divides elements into pages.
pub(crate) fn cut<T: Weigh>(items: Vec<T>, page_size: usize, fill: Fill) -> Vec<Vec<T>> {
    let room = page_size - HEADER_BYTES - GAP_BYTES;
    let total: usize = items.iter().map(Weigh::bytes).sum();
    if total <= room && items.len() <= ELEMENTS_MAX {
        return if items.is_empty() { Vec::new() } else { vec![items] };
    }

    let target = match fill {
        Fill::Append => room * APPEND_FILL_PERCENT / 100,
        // There are at least two parts, even if only the number of elements is too large.
        Fill::Even => {
            let part_count = total.div_ceil(room).max(2);
            total.div_ceil(part_count)
        }
    };

    let mut parts = Vec::new();
    let mut part = Vec::new();
    let mut part_bytes = 0;
    for item in items {
        let bytes = item.bytes();
        // When appending, a part normally ends before the element that would take it past `target`.
        // As in bbolt, the second element of a part is exempt. Otherwise two elements of almost
        // half a page each would get two half-empty pages.
        let would_pass_target = || part_bytes + bytes > target && part.len() > 1;
        let full = part_bytes + bytes > room
            || part_bytes >= target
            || (fill == Fill::Append && would_pass_target())
            || part.len() == ELEMENTS_MAX;
        if full && part.len() >= T::MIN_PER_PAGE {
            parts.push(std::mem::take(&mut part));
            part_bytes = 0;
        }
        part_bytes += bytes;
        part.push(item);
    }

    // The remaining elements may be too few for a page of their own. They then take one element
    // from the previous part, or all elements if that part has none to spare.
    if part.len() < T::MIN_PER_PAGE
        && let Some(before) = parts.last_mut()
    {
        let keep = if before.len() > T::MIN_PER_PAGE { before.len() - 1 } else { 0 };
        let mut moved = before.split_off(keep);
        moved.append(&mut part);
        part = moved;
        parts.retain(|part| !part.is_empty());
    }

    parts.push(part);
    parts
}

/// Joins neighbouring leaves whose large rows leave much of their pages empty. Fifteen rows of a
/// little more than a page need 30 pages in separate leaves, but only 16 in one leaf.
pub(crate) fn join_wasteful(leaves: Vec<Vec<Item>>, page_size: usize) -> Vec<Vec<Item>> {
    if leaves.len() < 2 {
        return leaves;
    }

    let pages = |bytes: usize| (HEADER_BYTES + GAP_BYTES + bytes).div_ceil(page_size);
    let size = |leaf: &Vec<Item>| (leaf.len(), leaf.iter().map(Weigh::bytes).sum::<usize>());
    let sizes: Vec<_> = leaves.iter().map(size).collect();

    let mut joined = Vec::with_capacity(leaves.len());
    let mut leaves = leaves.into_iter();
    while let Some(mut leaf) = leaves.next() {
        // Look for the longest sequence of leaves, starting with this leaf, that saves enough pages
        // when joined. The search does not stop at a sequence that saves too little, because a
        // longer sequence may still save enough.
        let position = sizes.len() - leaves.len() - 1;
        let mut rows = 0;
        let mut bytes = 0;
        let mut pages_apart = 0;
        let mut followers = 0;
        for (index, (more_rows, more_bytes)) in sizes[position..].iter().enumerate() {
            rows += more_rows;
            bytes += more_bytes;
            pages_apart += pages(*more_bytes);
            if pages(bytes) > SHARED_RUN_PAGES_MAX || rows > ELEMENTS_MAX {
                break;
            }

            let saved = pages_apart - pages(bytes);
            if saved * JOIN_GAIN_ONE_IN >= pages_apart {
                followers = index;
            }
        }

        leaves.by_ref().take(followers).for_each(|more| leaf.extend(more));
        joined.push(leaf);
    }
    joined
}

/// Returns the nodes for a leaf that moves without changes. Its rows stay in one leaf if that needs
/// fewer pages than dividing them with [`dense_leaves`].
pub(crate) fn moved_leaf(items: Vec<Item>, page_size: usize) -> Vec<Node> {
    let leaves = dense_leaves(items.clone(), page_size);
    let whole = Node::leaf(items);
    let apart = leaves.iter().map(|leaf| leaf.run_len(page_size)).sum();
    if whole.run_len(page_size) < apart { vec![whole] } else { leaves }
}

/// Decides row by row where each leaf ends, so that the rows need few pages. The result is not
/// always the minimum.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DenseLeaf {
    rows: usize,
    bytes: usize,
}

impl DenseLeaf {
    /// Adds the next row, whose size according to [`Weigh::bytes`] is `bytes`. Returns `true` if
    /// the row begins a new leaf, and `false` if it joins the current leaf.
    pub(crate) fn add(&mut self, bytes: usize, page_size: usize) -> bool {
        let pages = |bytes: usize| (HEADER_BYTES + GAP_BYTES + bytes).div_ceil(page_size);
        let before = pages(self.bytes);
        let joined = pages(self.bytes + bytes);

        // The row joins the leaf if it fits into the leaf's pages. A leaf with one page or one row
        // may also grow for it: two rows of a little more than a page need three pages in one leaf,
        // but four in two.
        let may_grow = before == 1 || self.rows == 1;
        let saves = joined == before || may_grow && joined < before + pages(bytes);

        // The very first row has no leaf to join, and a page cannot have more than `ELEMENTS_MAX`
        // rows.
        let joins =
            saves && joined <= SHARED_RUN_PAGES_MAX && (1..ELEMENTS_MAX).contains(&self.rows);

        if !joins {
            *self = Self::default();
        }
        self.rows += 1;
        self.bytes += bytes;
        !joins
    }

    /// Returns the number of pages that the current leaf needs for the rows added to it so far.
    pub(crate) fn pages(&self, page_size: usize) -> u64 {
        if self.rows == 0 {
            return 0;
        }
        (HEADER_BYTES + GAP_BYTES + self.bytes).div_ceil(page_size) as u64
    }
}

/// Divides rows into leaves that need few pages; see [`DenseLeaf`].
pub(crate) fn dense_leaves(items: Vec<Item>, page_size: usize) -> Vec<Node> {
    let mut leaf = DenseLeaf::default();
    let mut parts = Vec::<Vec<Item>>::new();
    for item in items {
        let begins_leaf = leaf.add(item.bytes(), page_size);
        match parts.last_mut() {
            Some(part) if !begins_leaf => part.push(item),
            _ => parts.push(vec![item]),
        }
    }
    parts.into_iter().map(Node::leaf).collect()
}

/// The elements of a page in memory.
#[derive(Clone, Debug)]
pub(crate) enum Body {
    Leaf(Vec<Item>),
    Branch(Vec<Child>),
}

/// The contents of a page in memory.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) body: Body,
    /// Whether the node has lost elements, or a value in it got shorter. If the node is small, it
    /// should then be merged with a neighbour.
    pub(crate) shrunk: bool,
}

impl Node {
    /// Reads all elements of a page into memory.
    pub(crate) fn of_page(page: &Page) -> Result<Node, PageError> {
        let body = match page.kind {
            Kind::Leaf => Body::Leaf(leaf_items(page)?),
            Kind::Branch => {
                let child =
                    |index| Ok(Child { key: page.key_bytes(index)?, page: page.child(index)? });
                Body::Branch((0..page.count()).map(child).collect::<Result<_, PageError>>()?)
            }
        };
        Ok(Node { body, shrunk: false })
    }

    pub(crate) fn leaf(items: Vec<Item>) -> Node {
        Node { body: Body::Leaf(items), shrunk: false }
    }

    pub(crate) fn branch(children: Vec<Child>) -> Node {
        Node { body: Body::Branch(children), shrunk: false }
    }

    /// Returns the key under which the parent refers to this node. It is empty for a root without
    /// elements.
    pub(crate) fn first_key(&self) -> Bytes {
        match &self.body {
            Body::Leaf(items) => items.first().map(|item| item.key.clone()),
            Body::Branch(children) => children.first().map(|child| child.key.clone()),
        }
        .unwrap_or_default()
    }

    /// Returns the encoded size in bytes, including the page header and the checksum.
    pub(crate) fn bytes(&self) -> usize {
        let content: usize = match &self.body {
            Body::Leaf(items) => items.iter().map(Weigh::bytes).sum(),
            Body::Branch(children) => children.iter().map(Weigh::bytes).sum(),
        };
        HEADER_BYTES + GAP_BYTES + content
    }

    /// Returns whether this node is a branch with a single child. bbolt does not write such
    /// branches.
    pub(crate) fn is_lone(&self) -> bool {
        matches!(&self.body, Body::Branch(children) if children.len() < 2)
    }

    /// Returns whether the node is so small that it should be merged with a neighbour.
    pub(crate) fn is_sparse(&self, page_size: usize) -> bool {
        self.is_lone() || (self.shrunk && self.bytes() < page_size * SMALL_PERCENT / 100)
    }

    /// Returns the number of adjacent pages that the node needs.
    pub(crate) fn run_len(&self, page_size: usize) -> u64 {
        self.bytes().div_ceil(page_size) as u64
    }

    /// Encodes the node as the page with number `id`. The result is padded with zeros to complete
    /// pages.
    pub(crate) fn encode(&self, id: PageId, page_size: usize) -> Vec<u8> {
        let mut out = Vec::new();
        self.encode_into(id, page_size, &mut out);
        out
    }

    /// Like [`Node::encode`], but appends to `out`. Returns the checksum of the page.
    pub(crate) fn encode_into(&self, id: PageId, page_size: usize, out: &mut Vec<u8>) -> u32 {
        let start = out.len();
        let bytes = self.bytes();
        let len = bytes.next_multiple_of(page_size);
        let (flags, count) = match &self.body {
            Body::Leaf(items) => (FLAG_LEAF, items.len()),
            Body::Branch(children) => (FLAG_BRANCH, children.len()),
        };
        let count = u16::try_from(count).expect("`cut` bounds the elements of a page");
        let overflow =
            u32::try_from(len / page_size - 1).expect("keys and values are below 4 GiB together");

        out.reserve(len);
        out.extend_from_slice(&Header { id, flags, count, overflow }.encode());
        match &self.body {
            Body::Leaf(items) => encode_items(items, GAP_BYTES, out),
            Body::Branch(children) => encode_children(children, out),
        }
        assert_eq!(out.len() - start, bytes, "page {id} was allocated for another size");

        // The checksum covers the padding too, so it is computed last.
        out.resize(start + len, 0);
        checksum::seal(&mut out[start..]);
        checksum::stored(&out[start..])
    }

    /// Encodes the items of a small bucket as a page without padding, which is stored inside the
    /// value of the bucket.
    pub(crate) fn encode_inline(items: &[Item], out: &mut Vec<u8>) {
        let count = u16::try_from(items.len()).expect("an inline page is a part of a page");
        let header = Header { id: 0, flags: FLAG_LEAF, count, overflow: 0 };
        out.extend_from_slice(&header.encode());
        encode_items(items, 0, out);
    }
}

/// Reads all items of a leaf page.
pub(crate) fn leaf_items(page: &Page) -> Result<Vec<Item>, PageError> {
    let item = |index| {
        let (flags, key, value) = page.leaf_bytes(index)?;
        Ok(Item { flags, key, value })
    };
    (0..page.count()).map(item).collect()
}

/// Returns the position that an element stores for its key and value: the distance in bytes from
/// the element itself. The key begins `data_bytes` after the end of the element array, which has
/// `count` elements.
fn position(count: usize, index: usize, data_bytes: usize) -> u32 {
    let distance = (count - index) * ELEMENT_BYTES + data_bytes;
    u32::try_from(distance).expect("keys and values are below 4 GiB together")
}

fn length(bytes: &Bytes) -> u32 {
    u32::try_from(bytes.len()).expect("keys and values are bounded")
}

fn encode_items(items: &[Item], gap_bytes: usize, out: &mut Vec<u8>) {
    let mut data_bytes = gap_bytes;
    for (index, item) in items.iter().enumerate() {
        out.extend_from_slice(&item.flags.to_le_bytes());
        out.extend_from_slice(&position(items.len(), index, data_bytes).to_le_bytes());
        out.extend_from_slice(&length(&item.key).to_le_bytes());
        out.extend_from_slice(&length(&item.value).to_le_bytes());
        data_bytes += item.key.len() + item.value.len();
    }

    // The bytes between the element array and the first key are reserved for the page's checksum.
    // bbolt never reads them, because each element stores the position of its key.
    out.resize(out.len() + gap_bytes, 0);
    for item in items {
        out.extend_from_slice(&item.key);
        out.extend_from_slice(&item.value);
    }
}

fn encode_children(children: &[Child], out: &mut Vec<u8>) {
    assert!(!children.is_empty(), "a branch has no children");
    let mut data_bytes = GAP_BYTES;
    for (index, child) in children.iter().enumerate() {
        out.extend_from_slice(&position(children.len(), index, data_bytes).to_le_bytes());
        out.extend_from_slice(&length(&child.key).to_le_bytes());
        out.extend_from_slice(&child.page.to_le_bytes());
        data_bytes += child.key.len();
    }

    out.resize(out.len() + GAP_BYTES, 0);
    for child in children {
        out.extend_from_slice(&child.key);
    }
}
