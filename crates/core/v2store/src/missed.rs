//! Finds the nodes that were removed between two states of the store. A member that installs a
//! snapshot skips the log entries in between, and its watchers must still learn of the removals.
//!
//! Owns:       [`Shape`], the set of nodes at the index that was processed last.
//! Uses:       `node`.
//! Never:      reads events; the caller passes them without a gap.
//! Invariants: the removed paths are the same as if the skipped log entries had been applied.
//! Source:     docs/decisions/0032-v2-history-in-rows.md.

use std::sync::Arc;

use crate::node::{Content, Node};
use crate::{Action, Event, Store};

/// Tracks which nodes exist while past events are replayed. The event for a deleted directory names
/// only the directory, so the tree is needed to find the nodes that were removed with it. Values
/// and indexes are not kept up to date.
#[derive(Clone, Debug)]
pub struct Shape(Arc<Node>);

impl Shape {
    /// Starts from the nodes that `store` has at this moment. Keeps none of its values in memory.
    #[must_use]
    pub fn of(store: &Store) -> Self {
        Self(without_values(&store.root, &Arc::new(Node::empty_file())))
    }

    /// Applies the next event. Returns the paths that it removed, children before their parents.
    pub fn follow(&mut self, event: &Event) -> Vec<String> {
        let path = &*event.node.key;
        let mut removed = Vec::new();

        match event.action {
            // These actions neither add nor remove a node.
            Action::Get | Action::Update | Action::CompareAndSwap => {}
            Action::Set | Action::Create => {
                // Only the existence of the node matters, so any index and value will do.
                let node = if event.node.dir { Node::directory(0) } else { Node::empty_file() };
                Node::insert(&mut self.0, path, node, 0);
            }
            Action::Delete | Action::CompareAndDelete | Action::Expire => {
                if let Some(node) = Node::detach(&mut self.0, path) {
                    node.visit(path, &mut |path, _| removed.push(path.to_owned()));
                    removed.reverse();
                }
            }
        }
        removed
    }
}

/// Copies the directories of a tree, and puts `file` in the position of each file.
fn without_values(node: &Node, file: &Arc<Node>) -> Arc<Node> {
    let Some(children) = node.children() else { return Arc::clone(file) };
    let copy =
        |(name, child): (&Arc<str>, &Arc<Node>)| (Arc::clone(name), without_values(child, file));
    let content = Content::Directory(children.iter().map(copy).collect());
    Arc::new(Node { content, ..Node::directory(0) })
}

#[cfg(test)]
mod tests;
