//! Finds the watchers whose range contains a key: a balanced interval tree.
//!
//! Owns:       the ranges of watchers with more than one key.
//! Uses:       the standard library.
//! Never:      contains empty intervals, or intervals without watchers.
//! Invariants: [`Intervals::check_invariants`]: nodes are sorted by start, then end; the heights of
//!             siblings differ by at most one; `reach` is the largest end in a subtree.
//! Source:     Cormen et al., Introduction to Algorithms, 14.3 (interval trees).

use std::cmp::Ordering;
use std::collections::BTreeSet;

use bytes::Bytes;

/// The end of an interval; `Never` is greater than every key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum End {
    Before(Bytes),
    Never,
}

impl End {
    /// Whether this end comes after `key`.
    fn is_behind(&self, key: &[u8]) -> bool {
        match self {
            Self::Before(end) => key < end.as_ref(),
            Self::Never => true,
        }
    }
}

type Link<W> = Option<Box<Node<W>>>;

#[derive(Clone, Debug)]
struct Node<W> {
    start: Bytes,
    end: End,
    watchers: BTreeSet<W>,
    /// The largest end in this subtree.
    reach: End,
    height: u32,
    left: Link<W>,
    right: Link<W>,
}

/// Key intervals with their watchers.
#[derive(Clone, Debug)]
pub(super) struct Intervals<W> {
    root: Link<W>,
}

impl<W: Copy + Ord> Intervals<W> {
    pub(super) fn new() -> Self {
        Self { root: None }
    }

    pub(super) fn insert(&mut self, start: &Bytes, end: &End, watcher: W) {
        self.root = Some(insert(self.root.take(), start, end, watcher));
    }

    pub(super) fn remove(&mut self, start: &Bytes, end: &End, watcher: W) {
        self.root = remove(self.root.take(), start, end, watcher);
    }

    /// Visits the watchers of all intervals that contain a key.
    pub(super) fn stab(&self, key: &[u8], visit: &mut dyn FnMut(W)) {
        stab(&self.root, key, visit);
    }

    /// Asserts the balance and the heights, that each node has watchers, each child's order
    /// relative to its parent, and that no `reach` is too small.
    ///
    /// # Panics
    /// If an invariant does not hold.
    pub(super) fn check_invariants(&self) {
        check(&self.root);
    }
}

impl<W: Copy + Ord> Node<W> {
    fn new(start: &Bytes, end: &End, watcher: W) -> Box<Self> {
        Box::new(Self {
            start: start.clone(),
            end: end.clone(),
            watchers: BTreeSet::from([watcher]),
            reach: end.clone(),
            height: 1,
            left: None,
            right: None,
        })
    }

    fn order(&self, start: &Bytes, end: &End) -> Ordering {
        start.cmp(&self.start).then_with(|| end.cmp(&self.end))
    }

    /// Recomputes `height` and `reach` from the children, which must be up to date.
    fn refresh(&mut self) {
        self.height = 1 + height(&self.left).max(height(&self.right));

        let below = [&self.left, &self.right].into_iter().flatten().map(|node| &node.reach);
        let reach = below.chain([&self.end]).max().cloned();
        // The fallback is never used, because the node's own end is always a candidate.
        self.reach = reach.unwrap_or(End::Never);
    }
}

fn height<W: Copy + Ord>(link: &Link<W>) -> u32 {
    link.as_ref().map_or(0, |node| node.height)
}

fn insert<W: Copy + Ord>(link: Link<W>, start: &Bytes, end: &End, watcher: W) -> Box<Node<W>> {
    let Some(mut node) = link else { return Node::new(start, end, watcher) };
    match node.order(start, end) {
        Ordering::Less => node.left = Some(insert(node.left.take(), start, end, watcher)),
        Ordering::Greater => node.right = Some(insert(node.right.take(), start, end, watcher)),
        Ordering::Equal => {
            // Watchers of the same interval share a node, so the shape of the tree stays the same.
            node.watchers.insert(watcher);
            return node;
        }
    }
    balance(node)
}

fn remove<W: Copy + Ord>(link: Link<W>, start: &Bytes, end: &End, watcher: W) -> Link<W> {
    let mut node = link?;
    match node.order(start, end) {
        Ordering::Less => node.left = remove(node.left.take(), start, end, watcher),
        Ordering::Greater => node.right = remove(node.right.take(), start, end, watcher),
        Ordering::Equal => {
            node.watchers.remove(&watcher);
            if node.watchers.is_empty() {
                return join(node.left.take(), node.right.take());
            }
        }
    }
    Some(balance(node))
}

/// Joins the two children of a removed node.
fn join<W: Copy + Ord>(left: Link<W>, right: Link<W>) -> Link<W> {
    let Some(right) = right else { return left };

    // The first node of the right subtree sorts after the whole left subtree, and before the rest
    // of the right subtree. So it can become the parent of both.
    let (rest, mut first) = take_first(right);
    first.left = left;
    first.right = rest;
    Some(balance(first))
}

/// Splits a subtree into the remaining nodes and its first node.
fn take_first<W: Copy + Ord>(mut node: Box<Node<W>>) -> (Link<W>, Box<Node<W>>) {
    match node.left.take() {
        None => {
            let rest = node.right.take();
            (rest, node)
        }
        Some(left) => {
            let (rest, first) = take_first(left);
            node.left = rest;
            (Some(balance(node)), first)
        }
    }
}

/// Restores the AVL invariant of a node whose children differ in height by at most two.
fn balance<W: Copy + Ord>(mut node: Box<Node<W>>) -> Box<Node<W>> {
    node.refresh();
    let left = height(&node.left);
    let right = height(&node.right);

    // Suppose that the left subtree is too high. A right rotation moves the left child's right
    // subtree to the right side, at the same depth. If that subtree is the higher of the child's
    // two subtrees, the right side would become too high instead. In that case, the child is
    // rotated left first. The case of a right subtree that is too high is the mirror image.
    if left > right + 1 {
        let child = node.left.take().expect("the higher side has a node");
        let child =
            if height(&child.left) < height(&child.right) { lift_right(child) } else { child };
        node.left = Some(child);
        return lift_left(node);
    }

    if right > left + 1 {
        let child = node.right.take().expect("the higher side has a node");
        let child =
            if height(&child.right) < height(&child.left) { lift_left(child) } else { child };
        node.right = Some(child);
        return lift_right(node);
    }

    node
}

/// Rotates right: the left child replaces its parent.
fn lift_left<W: Copy + Ord>(mut node: Box<Node<W>>) -> Box<Node<W>> {
    // The child always exists, because `balance` lifts only the higher of two subtrees.
    let Some(mut child) = node.left.take() else { return node };
    node.left = child.right.take();

    // The old parent is refreshed first, because the new parent's values depend on it.
    node.refresh();
    child.right = Some(node);
    child.refresh();
    child
}

/// Rotates left: the right child replaces its parent.
fn lift_right<W: Copy + Ord>(mut node: Box<Node<W>>) -> Box<Node<W>> {
    // The child always exists, because `balance` lifts only the higher of two subtrees.
    let Some(mut child) = node.right.take() else { return node };
    node.right = child.left.take();

    node.refresh();
    child.left = Some(node);
    child.refresh();
    child
}

fn stab<W: Copy + Ord>(link: &Link<W>, key: &[u8], visit: &mut dyn FnMut(W)) {
    let Some(node) = link else { return };
    // Every interval in this subtree ends at or before the key.
    if !node.reach.is_behind(key) {
        return;
    }

    stab(&node.left, key, visit);

    // If this node starts after the key, so does its whole right subtree.
    if node.start.as_ref() <= key {
        if node.end.is_behind(key) {
            node.watchers.iter().copied().for_each(&mut *visit);
        }
        stab(&node.right, key, visit);
    }
}

fn check<W: Copy + Ord>(link: &Link<W>) -> u32 {
    let Some(node) = link else { return 0 };

    let left = check(&node.left);
    let right = check(&node.right);
    assert!(left.abs_diff(right) <= 1, "heights {left} and {right}");
    assert_eq!(node.height, 1 + left.max(right), "height");
    assert!(!node.watchers.is_empty(), "interval without watchers");

    for (child, expected) in [(&node.left, Ordering::Less), (&node.right, Ordering::Greater)] {
        if let Some(child) = child {
            assert_eq!(node.order(&child.start, &child.end), expected, "order");
            assert!(child.reach <= node.reach, "reach");
        }
    }
    assert!(node.end <= node.reach, "reach");

    node.height
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::watch::WatcherKey;
    use proptest::prelude::*;

    fn key(number: i64) -> WatcherKey {
        WatcherKey { stream: 0, id: number }
    }

    fn interval() -> impl Strategy<Value = (Bytes, End)> {
        let bytes = || proptest::collection::vec(0_u8..4, 0..3).prop_map(Bytes::from);
        let end = prop_oneof![bytes().prop_map(End::Before), Just(End::Never)];
        (bytes(), end).prop_filter("not empty", |(start, end)| end.is_behind(start))
    }

    proptest! {
        /// The tree finds the same watchers as a search through a list.
        #[test]
        fn the_interval_tree_finds_the_same_watchers_as_a_linear_search(
            steps in proptest::collection::vec((interval(), 0_i64..8, any::<bool>()), 0..120),
        ) {
            let mut tree = Intervals::new();
            let mut list = BTreeSet::new();
            for ((start, end), number, is_insert) in steps {
                if is_insert {
                    tree.insert(&start, &end, key(number));
                    list.insert((start, end, key(number)));
                } else {
                    tree.remove(&start, &end, key(number));
                    list.remove(&(start, end, key(number)));
                }
                tree.check_invariants();
            }
            for probe in [&b""[..], b"\0", b"\x01", b"\x01\x02", b"\x02\0", b"\x03\x03", b"\xff"] {
                let mut found = Vec::new();
                tree.stab(probe, &mut |watcher| found.push(watcher));
                found.sort_unstable();
                let holds = |(start, end, _): &&(Bytes, End, WatcherKey)| {
                    start.as_ref() <= probe && end.is_behind(probe)
                };
                let mut expected: Vec<_> = list.iter().filter(holds).map(|(.., key)| *key).collect();
                expected.sort_unstable();
                prop_assert_eq!(found, expected);
            }
        }
    }
}
