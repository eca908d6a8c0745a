//! Iterates over the entries between two bounds, and counts them.

use std::ops::Bound;

use types::Revision;

use super::{Child, Counts, Entry, Leaf, Node, Tree, count_live};

/// Which entries an iteration must return. The iteration skips subtrees that have no such entry,
/// but it may return other entries too, so the caller must still filter.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Wanted {
    All,
    /// The entries that were live at this revision.
    LiveAt(Revision),
    /// The entries that were created or deleted after this revision.
    UnstableAfter(Revision),
    /// The entries that were changed in any way after this revision.
    ChangedAfter(Revision),
}

impl Wanted {
    /// The entries that are live now.
    pub(crate) const LIVE: Self = Self::LiveAt(Revision::MAX);

    fn may_be_in(self, counts: Counts) -> bool {
        match self {
            Self::All => true,
            // A subtree that has no live entries now may have had some at `revision`, if one of its
            // entries was deleted after that revision.
            Self::LiveAt(revision) => counts.live > 0 || counts.stable_since > revision,
            Self::UnstableAfter(revision) => counts.stable_since > revision,
            Self::ChangedAfter(revision) => counts.changed_at > revision,
        }
    }
}

/// The entries between two bounds, ascending.
#[derive(Debug)]
pub(crate) struct Iter<'a, E> {
    /// For each inner node on the path to the current leaf, the children that were not visited yet.
    path: Vec<std::slice::Iter<'a, Child<E>>>,
    leaf: std::slice::Iter<'a, E>,
    upper: Bound<&'a [u8]>,
    wanted: Wanted,
}

impl<E: Entry, const MAX: usize> Tree<E, MAX> {
    /// All entries, ascending.
    pub(crate) fn iter(&self) -> Iter<'_, E> {
        self.range(Bound::Unbounded, Bound::Unbounded, Wanted::All)
    }

    /// The entries between two bounds, ascending; empty if the lower bound is above the upper one.
    pub(crate) fn range<'a>(
        &'a self,
        lower: Bound<&[u8]>,
        upper: Bound<&'a [u8]>,
        wanted: Wanted,
    ) -> Iter<'a, E> {
        let mut iter = Iter { path: Vec::new(), leaf: [].iter(), upper, wanted };
        let mut node = &self.root;
        loop {
            match node {
                Node::Inner(children) => {
                    let at = match lower {
                        Bound::Included(key) | Bound::Excluded(key) => children.child_of(key),
                        Bound::Unbounded => 0,
                    };
                    iter.path.push(children[at + 1..].iter());
                    node = &children[at].node;
                }
                Node::Leaf(entries) => {
                    iter.enter(&entries[entries_before(entries, lower)..]);
                    return iter;
                }
            }
        }
    }

    /// Counts the live entries in `from..until` without visiting them.
    pub(crate) fn count(&self, from: &[u8], until: Option<&[u8]>) -> usize {
        // The subtraction saturates because `from` may be after `until`, which is an empty range.
        self.rank(until).saturating_sub(self.rank(Some(from)))
    }

    /// Counts the live entries before a key, or all live entries for `None`.
    pub(crate) fn rank(&self, key: Option<&[u8]>) -> usize {
        let Some(key) = key else { return self.counts.live };

        let mut node = &self.root;
        let mut rank = 0;
        loop {
            match node {
                Node::Inner(children) => {
                    let at = children.child_of(key);
                    node = &children[at].node;
                    rank += children[..at].iter().map(|child| child.counts.live).sum::<usize>();
                }
                Node::Leaf(entries) => {
                    let before = entries_before(entries, Bound::Included(key));
                    return rank + count_live(&entries[..before]);
                }
            }
        }
    }

    /// The live entry that has `rank` live entries before it.
    pub(crate) fn nth_live(&self, mut rank: usize) -> Option<&E> {
        let mut node = &self.root;
        loop {
            match node {
                Node::Inner(children) => {
                    let mut children = children.iter();
                    node = loop {
                        let child = children.next()?;
                        let Some(rest) = rank.checked_sub(child.counts.live) else {
                            break &child.node;
                        };
                        rank = rest;
                    };
                }
                Node::Leaf(entries) => {
                    return entries.iter().filter(|entry| entry.is_live()).nth(rank);
                }
            }
        }
    }
}

/// The number of entries in a leaf before a lower bound.
fn entries_before<E: Entry>(entries: &Leaf<E>, lower: Bound<&[u8]>) -> usize {
    match lower {
        Bound::Unbounded => 0,
        Bound::Included(key) => entries.position(key).unwrap_or_else(|at| at),
        Bound::Excluded(key) => entries.position(key).map_or_else(|at| at, |at| at + 1),
    }
}

impl<'a, E: Entry> Iter<'a, E> {
    /// Continues the iteration in the next leaf. The upper bound is compared once per leaf, not for
    /// each entry.
    fn enter(&mut self, entries: &'a [E]) {
        let inside = |entry: &E| match self.upper {
            Bound::Unbounded => true,
            Bound::Included(key) => entry.key() <= key,
            Bound::Excluded(key) => entry.key() < key,
        };

        // `entries` is empty if the tree is empty, or if the lower bound lies after the last entry
        // of the first leaf. The range may then still continue in the next leaf.
        if entries.last().is_none_or(inside) {
            self.leaf = entries.iter();
            return;
        }

        // The range ends in this leaf. Clearing the path ends the iteration after this leaf.
        self.leaf = entries[..entries.partition_point(inside)].iter();
        self.path.clear();
    }

    /// Enters the next leaf that may contain entries which match `self.wanted`, or returns `None`
    /// if there is none.
    fn next_leaf(&mut self) -> Option<()> {
        while let Some(children) = self.path.last_mut() {
            let next = children.find(|child| self.wanted.may_be_in(child.counts));
            match next.map(|child| &child.node) {
                None => drop(self.path.pop()),
                Some(Node::Inner(children)) => self.path.push(children.iter()),
                Some(Node::Leaf(entries)) => {
                    self.enter(entries);
                    return Some(());
                }
            }
        }
        None
    }
}

impl<'a, E: Entry> Iterator for Iter<'a, E> {
    type Item = &'a E;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(entry) = self.leaf.next() {
                return Some(entry);
            }
            self.next_leaf()?;
        }
    }
}
