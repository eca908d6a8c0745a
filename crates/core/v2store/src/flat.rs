//! A flat view of the key tree: one list in byte order, where directory keys end with a slash.

use std::ops::Bound;

use crate::node::{Children, Node};
use crate::{NodeView, Store, path};

/// A view of the user keys of a store as one list in byte order. The keys lack the internal prefix
/// `/1`, and the key of a directory ends with a slash. The root directory is not listed.
#[derive(Clone, Copy, Debug)]
pub struct FlatKeys<'a> {
    store: &'a Store,
    shows_hidden: bool,
}

/// Receives one node, and returns `None` to end the visit.
type Visit<'a> = dyn FnMut(NodeView) -> Option<()> + 'a;

impl Store {
    /// Returns the user keys as a flat list. Nodes whose name starts with `_`, which v2 listings
    /// hide, are included only if `shows_hidden` is set.
    #[must_use]
    pub fn flat_keys(&self, shows_hidden: bool) -> FlatKeys<'_> {
        FlatKeys { store: self, shows_hidden }
    }
}

impl FlatKeys<'_> {
    /// Calls `visit` for each node whose key is at or after `from`, in byte order. Stops early when
    /// `visit` returns `None`.
    pub fn visit_from(&self, from: &[u8], visit: &mut Visit<'_>) {
        // The directory `/1` exists in every store, so this lookup cannot fail.
        if let Some(children) = self.store.root.find(path::KEYS).ok().and_then(Node::children) {
            self.visit_children("/", children, from, visit);
        }
    }

    fn visit_children(
        &self,
        parent: &str,
        children: &Children,
        from: &[u8],
        visit: &mut Visit<'_>,
    ) -> Option<()> {
        // Find the name at which to start among the children.
        let rest = match from.strip_prefix(parent.as_bytes()) {
            Some(rest) => rest.split(|byte| *byte == b'/').next().unwrap_or_default(),
            // All keys of this directory are after `from`.
            None if from < parent.as_bytes() => &[],
            // All keys of this directory are before `from`.
            None => return Some(()),
        };
        // `from` may be any bytes, but names are UTF-8. Starting at the valid prefix is safe,
        // because `visit_node` skips the keys before `from`.
        let first = rest.utf8_chunks().next().map_or("", |chunk| chunk.valid());

        // The directory `a` sorts before `a-b` by name, but its key `a/` sorts after `a-b`, because
        // `-` comes before `/`. So a scan from `a-b` must also visit `a`. In general, it must visit
        // each prefix of `first` whose next character sorts before `/`.
        let prefix_ends = first.char_indices().filter(|(_, letter)| *letter < '/');
        let earlier = prefix_ends.filter_map(|(at, _)| children.get_key_value(&first[..at]));
        let later = children.range::<str, _>((Bound::Included(first), Bound::Unbounded));

        // Children are stored in order of their names, so the directory `a` comes up before `a-b`,
        // although its key `a/` must be visited after `a-b`. So each directory waits on this stack
        // until a child with a higher key comes up.
        let mut waiting: Vec<(String, &Node)> = Vec::new();
        for (name, node) in earlier.chain(later) {
            if !self.shows_hidden && path::is_hidden(name) {
                continue;
            }

            let key = format!("{parent}{name}");
            while let Some((directory, node)) = waiting.pop_if(|(directory, _)| *directory < key) {
                self.visit_node(&directory, node, from, visit)?;
            }

            if node.is_directory() {
                waiting.push((key + "/", node));
            } else {
                self.visit_node(&key, node, from, visit)?;
            }
        }

        // Visit the directories that are left on the stack. The top of the stack has the lowest
        // key.
        waiting.iter().rev().try_for_each(|(key, node)| self.visit_node(key, node, from, visit))
    }

    fn visit_node(&self, key: &str, node: &Node, from: &[u8], visit: &mut Visit<'_>) -> Option<()> {
        if from <= key.as_bytes() {
            visit(NodeView {
                key: key.into(),
                value: (!node.is_directory()).then(|| node.shared_value()),
                dir: node.is_directory(),
                expiration: node.expiration,
                modified_index: node.modified_index,
                created_index: node.created_index,
                ..NodeView::default()
            })?;
        }

        // Even if a directory's own key is before `from`, keys under it may be after `from`.
        match node.children() {
            Some(children) => self.visit_children(key, children, from, visit),
            None => Some(()),
        }
    }
}
