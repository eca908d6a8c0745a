//! Database rows of the tree, one for each node (docs/format/v2-rows.md).
//!
//! Owns:       the encoding of rows.
//! Uses:       `node`, `path`.
//! Never:      accesses the database; rows are passed as values.
//! Invariants: `Store::from_rows` of all rows returns an equal store.
//! Source:     docs/format/v2-rows.md.

use std::sync::Arc;

use bytes::Bytes;

use crate::node::{Content, Node};
use crate::store::INDEX_MAX;
use crate::{Store, path};

const FILE: u8 = 1;
const DIRECTORY: u8 = 2;
const HAS_EXPIRATION: u8 = 0x10;
/// Maximum size of a row without its value: the kind, two indexes and the expiration.
const HEAD_MAX_BYTES: usize = 25;

/// A write or a deletion that the caller must apply to the database, which stores each node as one
/// row under the node's path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowChange {
    /// The full path of the node, such as `/1/foo` for the user key `/foo`.
    pub path: String,
    /// The encoded node, or `None` to delete the row.
    pub row: Option<Bytes>,
}

/// The rows do not describe a valid tree.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("corrupt v2 row {path:?}: expected {expected}")]
pub struct RowError {
    /// The key of the row in printable form.
    pub path: String,
    /// What the failed check expected to find, such as "a clean path".
    pub expected: &'static str,
}

impl Store {
    /// Restores a store from its index and all its rows, which must be in ascending order of their
    /// keys. The history starts empty, so watchers that ask for past events get an error.
    ///
    /// # Errors
    /// If a row is malformed, is out of order, has no parent, or is newer than `index`. Also if a
    /// row makes `/0` or `/1` a file or gives either of them an expiration, and if `index` is above
    /// `u64::MAX / 2`.
    pub fn from_rows(
        rows: impl IntoIterator<Item = (impl AsRef<[u8]>, impl AsRef<[u8]>)>,
        index: u64,
    ) -> Result<Self, RowError> {
        let mut builder = TreeBuilder::new(index)?;
        rows.into_iter().try_for_each(|(key, row)| builder.push(key.as_ref(), row.as_ref()))?;
        Ok(builder.finish())
    }

    /// Begins to compare rows with this store, without building a second tree from them.
    #[must_use]
    pub fn compare_rows(&self) -> RowComparison<'_> {
        RowComparison { store: self, equal: 0, differs: false }
    }
}

/// Restores a store from one row at a time; see [`Store::from_rows`].
pub struct TreeBuilder {
    root: Arc<Node>,
    index: u64,
    last_key: Vec<u8>,
}

impl TreeBuilder {
    /// Begins a store with this index.
    ///
    /// # Errors
    /// As [`Store::from_rows`].
    pub fn new(index: u64) -> Result<Self, RowError> {
        if index > INDEX_MAX {
            let expected = "an index within the supported range";
            return Err(RowError { path: String::new(), expected });
        }
        Ok(Self { root: Store::new().root, index, last_key: Vec::new() })
    }

    /// Adds the next row.
    ///
    /// # Errors
    /// As [`Store::from_rows`].
    pub fn push(&mut self, key: &[u8], row: &[u8]) -> Result<(), RowError> {
        let error = |expected| RowError { path: String::from_utf8_lossy(key).into(), expected };

        // The keys must be strictly ascending. This ensures that each directory comes before the
        // nodes under it, and that no key repeats.
        if key <= &self.last_key[..] {
            return Err(error("keys in ascending order"));
        }
        key.clone_into(&mut self.last_key);

        insert_row(&mut self.root, key, row, self.index).map_err(error)
    }

    /// Returns the store.
    #[must_use]
    pub fn finish(self) -> Store {
        Store::from_root(Arc::unwrap_or_clone(self.root), self.index)
    }
}

/// Checks that rows with distinct keys are exactly those of a store.
pub struct RowComparison<'a> {
    store: &'a Store,
    equal: usize,
    differs: bool,
}

impl RowComparison<'_> {
    /// Compares one row.
    pub fn push(&mut self, key: &[u8], row: &[u8]) {
        let path = str::from_utf8(key).ok().filter(|path| path::clean(path) == *path);
        let node = path.and_then(|path| self.store.root.find(path).ok());
        self.differs |= node.is_none_or(|node| encode(node) != row);
        self.equal += usize::from(path.is_some_and(needs_row));
    }

    /// Whether all rows were equal, and none is missing.
    #[must_use]
    pub fn is_equal(&self) -> bool {
        let mut nodes = 0;
        self.store.root.visit("/", &mut |path, _| nodes += usize::from(needs_row(path)));
        !self.differs && self.equal == nodes
    }
}

/// The root and the top-level directories exist even without rows.
fn needs_row(path: &str) -> bool {
    !path::is_read_only(path)
}

fn insert_row(
    root: &mut Arc<Node>,
    key: &[u8],
    row: &[u8],
    store_index: u64,
) -> Result<(), &'static str> {
    let path = std::str::from_utf8(key).map_err(|_| "a path in UTF-8")?;
    if path::clean(path) != path {
        return Err("a clean path");
    }
    // The 0 is a store index that appears only in the error, which is discarded here.
    path::check_limits(path, 0).map_err(|_| "a path within the limits")?;

    let node = decode(row).ok_or("a node")?;
    if node.created_index > node.modified_index || node.modified_index > store_index {
        return Err("indexes no higher than the store's");
    }

    // The top-level directories `/0` and `/1` must always exist, so they must not be files and must
    // not expire.
    if path::is_read_only(path) && !node.is_directory() {
        return Err("a directory");
    }
    if path::is_read_only(path) && node.expiration.is_some() {
        return Err("a directory that never expires");
    }

    // `Node::insert` would create a missing parent, and so hide that its row is lost.
    let (parent, _) = path::split(path).ok_or("a path below the root")?;
    if !root.find(parent).is_ok_and(Node::is_directory) {
        return Err("its parent directory before it");
    }
    // The last argument is the index for missing parents, and no parent is missing.
    Node::insert(root, path, node, 0).map(|_| ()).ok_or("a directory as its parent")
}

/// Encodes the row of a node.
pub(crate) fn encode(node: &Node) -> Bytes {
    let value = node.value().as_bytes();
    let mut row = Vec::with_capacity(HEAD_MAX_BYTES + value.len());
    let kind = if node.is_directory() { DIRECTORY } else { FILE };
    row.push(kind | if node.expiration.is_some() { HAS_EXPIRATION } else { 0 });
    row.extend(node.created_index.to_be_bytes());
    row.extend(node.modified_index.to_be_bytes());
    if let Some(expiration) = node.expiration {
        row.extend(expiration.to_be_bytes());
    }
    row.extend(value);
    row.into()
}

fn decode(row: &[u8]) -> Option<Node> {
    let (&head, rest) = row.split_first()?;
    let (created_index, rest) = rest.split_first_chunk::<8>()?;
    let (modified_index, mut rest) = rest.split_first_chunk::<8>()?;

    let mut expiration = None;
    if head & HAS_EXPIRATION != 0 {
        let (bytes, tail) = rest.split_first_chunk::<8>()?;
        expiration = Some(i64::from_be_bytes(*bytes));
        rest = tail;
    }

    let content = match head & !HAS_EXPIRATION {
        FILE => Content::File(std::str::from_utf8(rest).ok()?.into()),
        DIRECTORY if rest.is_empty() => Content::Directory(Default::default()),
        // The kind is unknown, or the row of a directory has bytes left over.
        _ => return None,
    };

    Some(Node {
        created_index: u64::from_be_bytes(*created_index),
        modified_index: u64::from_be_bytes(*modified_index),
        expiration,
        content,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Lifetime;

    /// The exact bytes are tested, because the format is on disk and must not change.
    #[test]
    fn rows_are_encoded_as_documented() {
        let mut store = Store::new();
        let lasting = Lifetime { expiration: Some(0x0fed_cba9_8765_4321), refresh: false };
        let applied = store.set("/1/d/k", false, "v", lasting);
        let rows: Vec<_> = applied.changes.iter().map(|c| (&*c.path, c.row.as_deref())).collect();
        let index = [0, 0, 0, 0, 0, 0, 0, 1];
        let directory = [&[2][..], &index, &index].concat();
        let deadline = [0x0f, 0xed, 0xcb, 0xa9, 0x87, 0x65, 0x43, 0x21];
        let file = [&[0x11][..], &index, &index, &deadline, b"v"].concat();
        assert_eq!(rows, [("/1/d", Some(&*directory)), ("/1/d/k", Some(&*file))]);

        let applied = store.delete("/1/d", false, true);
        let gone: Vec<_> = applied.changes.iter().map(|c| (&*c.path, c.row.is_none())).collect();
        assert_eq!(gone, [("/1/d/k", true), ("/1/d", true)]);
    }

    #[test]
    fn rows_of_an_invalid_tree_are_refused() {
        let directory = encode(&Node::directory(1));
        let file = encode(&Node { content: Content::File("v".into()), ..Node::directory(1) });
        let mut unknown = file.to_vec();
        unknown[0] = 3;
        type Rows<'a> = &'a [(&'a str, &'a [u8])];
        let cases: [(Rows<'_>, &str); 10] = [
            (&[("/1/a/b", &file)], "its parent directory before it"),
            (&[("/1/a", &file), ("/1/a/b", &file)], "its parent directory before it"),
            (&[("/1/b", &file), ("/1/a", &file)], "keys in ascending order"),
            (&[("/1/a", &file), ("/1/a", &file)], "keys in ascending order"),
            (&[("/", &directory)], "a path below the root"),
            (&[("/1/", &directory)], "a clean path"),
            (&[("/1", &file)], "a directory"),
            (&[("/1/a", &unknown)], "a node"),
            (&[("/1/a", &file[..10])], "a node"),
            (&[("/1/a", &[directory.as_ref(), b"x"].concat())], "a node"),
        ];
        for (rows, expected) in cases {
            let rows = rows.iter().map(|(key, row)| (key.as_bytes(), *row));
            assert_eq!(Store::from_rows(rows, 1).unwrap_err().expected, expected);
        }
        let newer = Store::from_rows([("/1/a", &file)], 0).unwrap_err();
        assert_eq!(newer.expected, "indexes no higher than the store's");
    }
}
