//! The nodes of the tree. Clones of a store share their nodes, and copy a node before changing it.
//!
//! Owns:       [`Node`] and the functions that traverse the tree.
//! Uses:       `path`.
//! Never:      knows the index of the store, events or deadlines.
//! Invariants: names are not empty and contain no `/`. The depth is at most `path::DEPTH_MAX`, so
//!             recursion is safe.

use std::collections::BTreeMap;
use std::sync::Arc;

use types::V2Code;

use crate::path;

/// The memory of a node apart from its path and its value. About half is for the node and its entry
/// in its directory. The rest is needed while the node is deleted, or parsed from a snapshot.
const NODE_BYTES: usize = 330;
/// The memory of the smallest map of children, which each directory with a child needs.
const DIRECTORY_BYTES: usize = 288;
/// An entry in the set of deadlines, apart from its copy of the path.
const DEADLINE_BYTES: usize = 64;

/// Children by name, in byte order.
pub(crate) type Children = BTreeMap<Arc<str>, Arc<Node>>;

/// A file or a directory. Its path is not stored; it follows from the position in the tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Node {
    pub(crate) created_index: u64,
    pub(crate) modified_index: u64,
    /// The expiration in unix nanoseconds, or `None` if the node does not expire.
    pub(crate) expiration: Option<i64>,
    pub(crate) content: Content,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    File(Arc<str>),
    Directory(Children),
}

/// The error for a path that leads to no node: the error code, and the path up to the element that
/// is missing or is a file.
pub(crate) type Blocked = (V2Code, String);

impl Node {
    pub(crate) fn directory(index: u64) -> Self {
        Self {
            created_index: index,
            modified_index: index,
            expiration: None,
            content: Content::Directory(Children::new()),
        }
    }

    pub(crate) fn empty_file() -> Self {
        Self { content: Content::File("".into()), ..Self::directory(0) }
    }

    pub(crate) fn is_directory(&self) -> bool {
        matches!(self.content, Content::Directory(_))
    }

    /// The value of a file; empty for a directory.
    pub(crate) fn value(&self) -> &str {
        match &self.content {
            Content::File(value) => value,
            Content::Directory(_) => "",
        }
    }

    /// Estimates the memory of this node at `path`, without its children.
    pub(crate) fn bytes(&self, path: &str) -> usize {
        let content = match &self.content {
            // The allocator rounds sizes up, by an eighth on average.
            Content::File(value) => value.len() + value.len() / 8,
            Content::Directory(_) => DIRECTORY_BYTES,
        };
        let deadline = if self.expiration.is_some() { DEADLINE_BYTES + path.len() } else { 0 };

        // The name can be as long as the path. A delete lists the path twice more: for the
        // database, and for the watchers.
        NODE_BYTES + 3 * path.len() + content + deadline
    }

    /// The sum of [`Node::bytes`] over the node at `here` and everything below it.
    pub(crate) fn tree_bytes(&self, here: &str) -> usize {
        let mut bytes = 0;
        self.visit(here, &mut |path, node| bytes += node.bytes(path));
        bytes
    }

    /// Like [`Node::value`], but returns a shared pointer instead of a reference.
    pub(crate) fn shared_value(&self) -> Arc<str> {
        match &self.content {
            Content::File(value) => Arc::clone(value),
            Content::Directory(_) => Arc::default(),
        }
    }

    pub(crate) fn children(&self) -> Option<&Children> {
        match &self.content {
            Content::Directory(children) => Some(children),
            Content::File(_) => None,
        }
    }

    fn children_mut(&mut self) -> Option<&mut Children> {
        match &mut self.content {
            Content::Directory(children) => Some(children),
            Content::File(_) => None,
        }
    }

    /// Finds the node at the clean path `target` below this node.
    pub(crate) fn find(&self, target: &str) -> Result<&Self, Blocked> {
        let mut node = self;
        // The length of the part of `target` that leads to `node`; a clean path has one `/` before
        // each element.
        let mut end = 0;

        for name in path::elements(target) {
            let Some(children) = node.children() else {
                return Err((V2Code::NotDirectory, path::until(target, end).to_owned()));
            };
            end += 1 + name.len();
            match children.get(name) {
                Some(child) => node = child,
                None => return Err((V2Code::KeyNotFound, path::until(target, end).to_owned())),
            }
        }

        Ok(node)
    }

    /// Finds the node at `target` in order to change it. Nodes on the path that are shared with
    /// copies of the store are copied first.
    pub(crate) fn find_mut<'a>(root: &'a mut Arc<Self>, target: &str) -> Option<&'a mut Self> {
        let mut node = Arc::make_mut(root);
        for name in path::elements(target) {
            node = Arc::make_mut(node.children_mut()?.get_mut(name)?);
        }
        Some(node)
    }

    /// Inserts `child` at `target` and creates missing parent directories, which get `index` as
    /// their created and modified index. Returns the paths of the created directories, or `None` if
    /// a file is in the way or `target` is the root.
    pub(crate) fn insert(
        root: &mut Arc<Self>,
        target: &str,
        child: Self,
        index: u64,
    ) -> Option<Vec<String>> {
        let (parent, name) = path::split(target)?;

        // Walk down to the parent, and create the directories that are missing.
        let mut made = Vec::new();
        let mut node = Arc::make_mut(root);
        let mut end = 0;
        for element in path::elements(parent) {
            end += 1 + element.len();
            let children = node.children_mut()?;
            // `entry` would need an owned name, and so allocate even if the directory exists.
            if !children.contains_key(element) {
                made.push(path::until(parent, end).to_owned());
                children.insert(element.into(), Arc::new(Self::directory(index)));
            }
            node = Arc::make_mut(children.get_mut(element)?);
        }

        let children = node.children_mut()?;
        // Replacing a node in place reuses its name, which saves an allocation.
        match children.get_mut(name) {
            Some(former) => *former = Arc::new(child),
            None => drop(children.insert(name.into(), Arc::new(child))),
        }
        Some(made)
    }

    /// Removes a node with everything below it and returns it.
    pub(crate) fn detach(root: &mut Arc<Self>, target: &str) -> Option<Arc<Self>> {
        let (parent, name) = path::split(target)?;
        Self::find_mut(root, parent)?.children_mut()?.remove(name)
    }

    /// Visits the node at `here` and everything below it: parents first, names in byte order.
    pub(crate) fn visit(&self, here: &str, visit: &mut impl FnMut(&str, &Self)) {
        visit(here, self);
        for (name, child) in self.children().into_iter().flatten() {
            child.visit(&path::join(here, name), visit);
        }
    }
}
