//! The invariants of a tree.

use super::{Counts, Entry, Node, Tree};

/// The keys that a subtree may contain: the first key is the lower bound (included), the second the
/// upper bound (excluded), if there is one.
type Bounds<'a> = (&'a [u8], Option<&'a [u8]>);

impl<E: Entry, const MAX: usize> Tree<E, MAX> {
    /// Asserts that keys ascend and lie between the separators, that the counts are correct, that
    /// no node is empty or too large, and that all leaves have the same depth.
    ///
    /// # Panics
    ///
    /// If an invariant does not hold.
    pub(crate) fn check_invariants(&self) {
        let all_keys: Bounds<'_> = (&[], None);
        let (counts, _) = check_node::<E, MAX>(&self.root, all_keys, /* is_root */ true);
        assert_eq!(
            (counts.all, counts.live),
            (self.counts.all, self.counts.live),
            "counts of the tree"
        );

        assert_eq!(self.bytes, self.iter().map(E::bytes).sum(), "size of the entries");

        if let Node::Inner(children) = &self.root {
            assert!(children.len() > 1, "a root with {} children", children.len());
        }
    }
}

/// Checks a subtree and returns its counts and height.
fn check_node<E: Entry, const MAX: usize>(
    node: &Node<E>,
    (low, high): Bounds<'_>,
    is_root: bool,
) -> (Counts, usize) {
    assert!(node.len() <= MAX, "{} items in a node", node.len());
    assert!(is_root || node.len() > 0, "an empty node");

    match node {
        Node::Leaf(entries) => {
            for pair in entries.windows(2) {
                let left = pair[0].key();
                let right = pair[1].key();
                assert!(left < right, "{left:?} before {right:?}");
            }

            for key in entries.iter().map(Entry::key) {
                let inside = low <= key && high.is_none_or(|high| key < high);
                assert!(inside, "key {key:?} outside of {low:?} to {high:?}");
            }

            entries.check_heads();
            (super::count(entries), 0)
        }
        Node::Inner(children) => {
            children.check_heads();

            let mut counts = Counts::default();
            let mut heights = Vec::new();
            for (at, child) in children.iter().enumerate() {
                let low = if at == 0 { low } else { &child.low };
                let high = children.get(at + 1).map(|next| &*next.low).or(high);
                let (found, height) = check_node::<E, MAX>(&child.node, (low, high), false);

                let Counts { stable_since, changed_at, .. } = child.counts;
                assert!(
                    found.changed_at <= changed_at,
                    "last change of child {at} from {low:?} on"
                );
                // The two stored revisions are only upper bounds, and may differ from the
                // recomputed revisions. So only the numbers of entries are compared.
                let found = Counts { stable_since, changed_at, ..found };
                assert_eq!(found, child.counts, "counts of child {at} from {low:?} on");

                counts = counts.plus(found);
                heights.push(height);
            }

            assert!(heights.windows(2).all(|pair| pair[0] == pair[1]), "heights {heights:?}");
            (counts, heights.first().map_or(0, |height| height + 1))
        }
    }
}
