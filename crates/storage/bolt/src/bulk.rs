//! Writes a complete new database from sorted rows.
//!
//! Owns:       the new database file.
//! Uses:       `node` (pages), `meta`.
//! Never:      creates free pages: pages are filled and written one after the other.
//! Invariants: the meta pages are written after all other pages are durable, so an incomplete file
//!             cannot be opened.
//! Source:     docs/format/bolt.md 10; internals/disk-formats.md.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use disk::{BlockFile, Disk, OpenMode};

use crate::batch::{require_key, require_value};
use crate::create::{at_path, sync_parent};
use crate::engine::Options;
use crate::error::BoltError;
use crate::merge::inline_bucket;
use crate::meta::{Meta, NO_FREELIST};
use crate::node::{Child, DenseLeaf, Item, Node, Weigh};
use crate::page::{
    ELEMENTS_MAX, HEADER_BYTES, ITEM_BUCKET, PAGE_BYTES_MAX, PageId, bucket_header, is_page_size,
};
use crate::store::FIRST_PAGE;

/// Branch pages are filled up to this percentage of their capacity.
const FILL_PERCENT: usize = 90;
/// The sequence number of a new bucket. bbolt keeps this counter for the application.
const NEW_SEQUENCE: u64 = 0;
/// Size of the write buffer in bytes.
const BUFFER_BYTES: usize = 1 << 20;

/// Writes a new database with the given buckets, and returns its length in bytes. Bucket names must
/// ascend, and so must the keys in each bucket. Pages have the default size. The file must not
/// exist; after an error the caller must remove it.
///
/// # Errors
/// [`BoltError::Limit`] if rows are out of order or too large, [`BoltError::Io`].
pub fn write<B, R>(disk: &dyn Disk, path: &Path, buckets: B) -> Result<u64, BoltError>
where
    B: IntoIterator<Item = (Bytes, R)>,
    R: IntoIterator<Item = (Bytes, Bytes)>,
{
    let mut writer = BulkWriter::create(disk, path, Options::default().page_size)?;
    for (name, rows) in buckets {
        writer.begin_bucket(name)?;
        for (key, value) in rows {
            writer.put(key, value)?;
        }
    }

    let bytes = writer.finish()?;
    sync_parent(disk, path)?;
    Ok(bytes)
}

/// Writes a new database file row by row.
pub struct BulkWriter {
    out: Output,
    /// The finished buckets, as items for the database's root tree, which maps bucket names to
    /// buckets.
    roots: Vec<Item>,
    /// The name of the bucket being written, and the tree of its rows.
    current: Option<(Bytes, Tree)>,
}

impl BulkWriter {
    /// Creates a new database file.
    ///
    /// # Errors
    /// [`BoltError::Io`] with `AlreadyExists` if the file exists; [`BoltError::Limit`] unless the
    /// page size is a power of two from 1 KiB to 32 MiB.
    pub fn create(disk: &dyn Disk, path: &Path, page_size: usize) -> Result<BulkWriter, BoltError> {
        if !is_page_size(page_size) {
            let found = page_size as u64;
            return Err(BoltError::Limit {
                what: "page size, a power of two",
                limit: PAGE_BYTES_MAX,
                found,
            });
        }

        let file = at_path(path, disk.open(path, OpenMode::CreateNew))?;
        let out = Output {
            file,
            page_size,
            next_page: FIRST_PAGE,
            buffer: Vec::new(),
            buffer_offset: FIRST_PAGE * page_size as u64,
        };
        Ok(BulkWriter { out, roots: Vec::new(), current: None })
    }

    /// Starts a new bucket. Its name must be greater than the names of all previous buckets.
    ///
    /// # Errors
    /// [`BoltError::Limit`] if the name is empty, too long or not greater; [`BoltError::Io`].
    pub fn begin_bucket(&mut self, name: Bytes) -> Result<(), BoltError> {
        require_key(&name)?;
        self.end_bucket()?;
        require_greater("bucket names ascend", self.roots.last().map(|item| &item.key), &name)?;
        self.current = Some((name, Tree::default()));
        Ok(())
    }

    /// Adds a row to the bucket that was started last. Its key must be greater than all previous
    /// keys of the bucket.
    ///
    /// # Errors
    /// [`BoltError::Limit`] if the key is empty or not greater, if key or value are too large, or
    /// if no bucket was started; [`BoltError::Io`].
    pub fn put(&mut self, key: Bytes, value: Bytes) -> Result<(), BoltError> {
        require_key(&key)?;
        require_value(&value)?;
        let Some((_, tree)) = &mut self.current else {
            return Err(BoltError::Limit { what: "buckets begun, at least", limit: 1, found: 0 });
        };
        require_greater("keys of a bucket ascend", tree.last_key.as_ref(), &key)?;

        tree.put(Item { flags: 0, key, value }, &mut self.out)
    }

    /// Writes the remaining pages and syncs the file; the caller must sync the directory. Returns
    /// the length of the database in bytes.
    ///
    /// # Errors
    /// [`BoltError::Io`].
    pub fn finish(mut self) -> Result<u64, BoltError> {
        self.end_bucket()?;

        // The root tree, which maps bucket names to buckets, is written last, because its values
        // contain the root page numbers of the buckets.
        let mut tree = Tree::default();
        for item in std::mem::take(&mut self.roots) {
            tree.put(item, &mut self.out)?;
        }
        let root = tree.finish(&mut self.out)?;
        self.out.finish(root)
    }

    fn end_bucket(&mut self) -> Result<(), BoltError> {
        // No bucket is open before the first call of `begin_bucket`.
        let Some((name, tree)) = self.current.take() else { return Ok(()) };
        let inline = tree.inline(self.out.page_size);
        let value = match inline {
            Some(value) => value,
            None => {
                Bytes::copy_from_slice(&bucket_header(tree.finish(&mut self.out)?, NEW_SEQUENCE))
            }
        };
        self.roots.push(Item { flags: ITEM_BUCKET, key: name, value });
        Ok(())
    }
}

fn require_greater(
    what: &'static str,
    last: Option<&Bytes>,
    next: &Bytes,
) -> Result<(), BoltError> {
    if last.is_some_and(|last| last >= next) {
        return Err(BoltError::Limit { what, limit: 0, found: 0 });
    }
    Ok(())
}

/// A tree that is being written. It has at most one incomplete page per level.
#[derive(Default)]
struct Tree {
    leaf: Vec<Item>,
    fill: DenseLeaf,
    /// The incomplete pages of the branch levels, starting with the level just above the leaves.
    branches: Vec<OpenBranch>,
    last_key: Option<Bytes>,
}

/// The children of a branch that is not complete yet.
#[derive(Default)]
struct OpenBranch {
    children: Vec<Child>,
    bytes: usize,
}

impl OpenBranch {
    /// Adds a child. If the branch was already full, starts a new branch and returns the children
    /// of the finished branch.
    ///
    /// The added child may be the last of its level, and bbolt cannot shrink a tree in which a
    /// branch has a single child. So the new branch also takes the last child of the full branch.
    fn push(&mut self, child: Child, page_size: usize) -> Option<Vec<Child>> {
        let target = (page_size - HEADER_BYTES) * FILL_PERCENT / 100;
        let count = self.children.len();
        let full = self.bytes + child.bytes() > target || count == ELEMENTS_MAX;

        // The full branch passes its last child to the new branch, so it is finished only if it
        // still has `Child::MIN_PER_PAGE` children afterwards.
        let mut done = None;
        if full && count > Child::MIN_PER_PAGE {
            done = Some(self.children.drain(..count - 1).collect());
            self.bytes = self.children.iter().map(Weigh::bytes).sum();
        }

        self.bytes += child.bytes();
        self.children.push(child);
        done
    }
}

impl Tree {
    fn put(&mut self, item: Item, out: &mut Output) -> Result<(), BoltError> {
        self.last_key = Some(item.key.clone());

        // The first item of a tree also begins a leaf, but there is no earlier leaf to write then.
        let begins_leaf = self.fill.add(item.bytes(), out.page_size);
        if begins_leaf && !self.leaf.is_empty() {
            let full = Node::leaf(std::mem::take(&mut self.leaf));
            self.add_page(0, &full, out)?;
        }
        self.leaf.push(item);
        Ok(())
    }

    /// Writes a page to the file, and adds a reference to it at branch level `level`. Level 0 is
    /// just above the leaves.
    fn add_page(&mut self, level: usize, node: &Node, out: &mut Output) -> Result<(), BoltError> {
        let child = Child { key: node.first_key(), page: out.write(node)? };

        if level == self.branches.len() {
            self.branches.push(OpenBranch::default());
        }
        match self.branches[level].push(child, out.page_size) {
            None => Ok(()),
            Some(children) => self.add_page(level + 1, &Node::branch(children), out),
        }
    }

    /// Returns the value of a bucket that is small enough to be stored inline, without pages of its
    /// own. Returns `None` for a larger bucket.
    fn inline(&self, page_size: usize) -> Option<Bytes> {
        if !self.branches.is_empty() {
            return None;
        }
        inline_bucket(&self.leaf, NEW_SEQUENCE, page_size)
    }

    /// Writes the remaining pages of the tree, and returns its root page.
    fn finish(mut self, out: &mut Output) -> Result<PageId, BoltError> {
        let leaf = Node::leaf(std::mem::take(&mut self.leaf));
        if self.branches.is_empty() {
            return out.write(&leaf);
        }
        self.add_page(0, &leaf, out)?;

        // Each incomplete branch becomes a child of the level above, so the branches are written
        // from the bottom up. If a new child overflows the top branch, the tree gains another
        // level.
        let mut level = 0;
        loop {
            let children = std::mem::take(&mut self.branches[level].children);
            self.branches[level].bytes = 0;
            let top = level + 1 == self.branches.len();
            match children.as_slice() {
                // A branch must not have a single child, so the only child would become the root.
                // This case cannot happen: every level has a child from the moment it is created,
                // and the level below has just added another.
                [only] if top => return Ok(only.page),
                _ if top => return out.write(&Node::branch(children)),
                _ => self.add_page(level + 1, &Node::branch(children), out)?,
            }
            level += 1;
        }
    }
}

/// The new database file, which is written sequentially.
struct Output {
    file: Arc<dyn BlockFile>,
    page_size: usize,
    next_page: PageId,
    buffer: Vec<u8>,
    buffer_offset: u64,
}

impl Output {
    fn write(&mut self, node: &Node) -> Result<PageId, BoltError> {
        let page = self.next_page;
        assert!(!node.is_lone(), "branch {page} has a single child");
        let offset = self.buffer_offset + self.buffer.len() as u64;
        assert_eq!(offset, page * self.page_size as u64, "page {page} is at the wrong offset");

        self.next_page += node.run_len(self.page_size);
        self.buffer.extend_from_slice(&node.encode(page, self.page_size));
        if self.buffer.len() >= BUFFER_BYTES {
            self.flush()?;
        }
        Ok(page)
    }

    fn flush(&mut self) -> Result<(), BoltError> {
        if !self.buffer.is_empty() {
            self.io(self.file.write_at(self.buffer_offset, &self.buffer))?;
            self.buffer_offset += self.buffer.len() as u64;
            self.buffer.clear();
        }
        Ok(())
    }

    fn finish(mut self, root: PageId) -> Result<u64, BoltError> {
        // A valid meta page makes the file a database. So all other pages must be durable first.
        self.flush()?;
        self.io(self.file.sync_data())?;

        let high_water = self.next_page;
        assert!((FIRST_PAGE..high_water).contains(&root), "root {root} was not written");
        assert_eq!(self.buffer_offset, high_water * self.page_size as u64, "pages are missing");

        // Both meta pages describe the same tree. Each has its page number as transaction number.
        let mut head = Vec::with_capacity(2 * self.page_size);
        for txid in 0..FIRST_PAGE {
            let page_size = self.page_size;
            let freelist = NO_FREELIST;
            let meta =
                Meta { page_size, root, sequence: 0, freelist, high_water, txid, tree_sum: None };
            head.extend_from_slice(&meta.encode(txid));
            head.resize(head.len().next_multiple_of(page_size), 0);
        }

        self.io(self.file.write_at(0, &head))?;
        self.io(self.file.sync_data())?;
        Ok(self.buffer_offset)
    }

    fn io<T>(&self, result: std::io::Result<T>) -> Result<T, BoltError> {
        at_path(&self.file.path(), result)
    }
}
