//! An inner node: its children, and the heads of their lower bounds.

use std::ops::Deref;
use std::sync::OnceLock;

use super::Child;
use super::heads::Heads;

/// The children of an inner node, ascending.
#[derive(Clone, Debug)]
pub(super) struct Inner<E> {
    children: Vec<Child<E>>,
    /// A few bytes of each child's lower bound, which speed up searches; see [`Heads`]. The first
    /// search builds them. The first child is left out, because its lower bound is ignored.
    heads: OnceLock<Heads>,
}

impl<E> Inner<E> {
    pub(super) fn new(children: Vec<Child<E>>) -> Self {
        Self { children, heads: OnceLock::new() }
    }

    /// The position of the child whose range contains a key.
    #[inline]
    pub(super) fn child_of(&self, key: &[u8]) -> usize {
        let heads = self.heads.get_or_init(|| Heads::of(self.bounded(), low));

        // The search leaves out the first child, so position `at` in its result is child `at + 1`.
        // If `key` equals the lower bound at `at`, it belongs to child `at + 1`. Otherwise `at` is
        // the position of the next greater bound, and `key` belongs to the child before: `at`.
        heads.position(self.bounded(), low, key).map_or_else(|at| at, |at| at + 1)
    }

    /// The child at a position, whose lower bound the caller must not change.
    pub(super) fn child_mut(&mut self, at: usize) -> &mut Child<E> {
        &mut self.children[at]
    }

    /// The children, for adding or removing some.
    pub(super) fn children_mut(&mut self) -> &mut Vec<Child<E>> {
        // The caller's changes would make the cached `heads` stale. The next search rebuilds them.
        self.heads.take();
        &mut self.children
    }

    /// Asserts that the heads, if there are any, are those of the lower bounds.
    pub(super) fn check_heads(&self) {
        self.heads.get().inspect(|heads| heads.check(self.bounded(), low));
    }

    /// The children that have a lower bound: all except the first.
    fn bounded(&self) -> &[Child<E>] {
        self.children.get(1..).unwrap_or_default()
    }
}

impl<E> Deref for Inner<E> {
    type Target = [Child<E>];

    fn deref(&self) -> &[Child<E>] {
        &self.children
    }
}

fn low<E>(child: &Child<E>) -> &[u8] {
    &child.low
}
