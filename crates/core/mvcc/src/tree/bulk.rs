//! Builds a tree from sorted entries.

use super::{Child, Entry, Inner, Leaf, Node, Tree, count, separator, sum};

impl<E: Entry, const MAX: usize> Tree<E, MAX> {
    /// Builds a tree whose nodes are full, except possibly the last node of each level. The keys
    /// must be strictly ascending.
    pub(crate) fn from_sorted(mut entries: impl Iterator<Item = E>) -> Self {
        let mut leaves: Vec<Child<E>> = Vec::new();
        let mut bytes = 0;
        loop {
            let mut leaf = Vec::with_capacity(MAX);
            leaf.extend(entries.by_ref().take(MAX));
            let Some(first) = leaf.first() else { break };

            let low = match leaves.last().map(|child| &child.node) {
                Some(Node::Leaf(before)) => {
                    before.last().map(|last| separator(last.key(), first.key())).unwrap_or_default()
                }
                // `None` means that this is the first leaf, which needs no lower bound. An inner
                // node cannot occur, because `leaves` holds only leaves.
                Some(Node::Inner(_)) | None => Box::default(),
            };

            leaf.shrink_to_fit();
            bytes += leaf.iter().map(E::bytes).sum::<usize>();
            leaves.push(Child { low, counts: count(&leaf), node: Node::Leaf(Leaf::new(leaf)) });
        }

        Self::from_level(leaves, bytes)
    }

    /// Builds the tree above `level`, the nodes of its lowest level: groups the nodes under new
    /// parents, and repeats that with the parents until only the root is left.
    fn from_level(mut level: Vec<Child<E>>, bytes: usize) -> Self {
        while level.len() > 1 {
            let mut children = level.into_iter();
            level = Vec::with_capacity(children.len().div_ceil(MAX));
            while let Some(mut first) = children.next() {
                // A search ignores the lower bound of a node's first child. So the bound is taken
                // from that child, and becomes the lower bound of the new parent.
                let low = std::mem::take(&mut first.low);
                let mut inner = Vec::with_capacity(MAX.min(children.len() + 1));
                inner.push(first);
                inner.extend(children.by_ref().take(MAX - 1));

                level.push(Child {
                    low,
                    counts: sum(&inner),
                    node: Node::Inner(Inner::new(inner)),
                });
            }
        }

        // `level` is empty only if there were no entries at all.
        level.pop().map_or_else(Self::default, |root| Self {
            root: root.node,
            counts: root.counts,
            bytes,
        })
    }
}
