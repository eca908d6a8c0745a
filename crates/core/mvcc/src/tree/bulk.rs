//! Builds a tree from sorted entries.

use super::{Child, Entry, Inner, Leaf, Node, Tree, count, separator, sum};

impl<E: Entry, const MAX: usize> Tree<E, MAX> {
    /// Builds a tree of full nodes. The keys must be strictly ascending.
    pub(crate) fn from_sorted(mut entries: impl Iterator<Item = E>) -> Self {
        let mut leaves: Vec<Child<E>> = Vec::new();
        loop {
            let mut leaf = Vec::with_capacity(MAX);
            leaf.extend(entries.by_ref().take(MAX));
            let Some(first) = leaf.first() else { break };

            let low = match leaves.last().map(|child| &child.node) {
                Some(Node::Leaf(before)) => {
                    before.last().map(|last| separator(last.key(), first.key())).unwrap_or_default()
                }
                Some(Node::Inner(_)) | None => Box::default(),
            };

            leaf.shrink_to_fit();
            leaves.push(Child { low, counts: count(&leaf), node: Node::Leaf(Leaf::new(leaf)) });
        }

        Self::from_level(leaves)
    }

    /// Adds levels until there is a single root.
    fn from_level(mut level: Vec<Child<E>>) -> Self {
        while level.len() > 1 {
            let mut children = level.into_iter();
            level = Vec::with_capacity(children.len().div_ceil(MAX));
            while let Some(mut first) = children.next() {
                // The lower bound of a first child is ignored, so it moves up to the parent.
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

        level.pop().map_or_else(Self::default, |root| Self { root: root.node, counts: root.counts })
    }
}
