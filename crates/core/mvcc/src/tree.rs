//! An ordered map that can count ranges quickly: a B+tree whose inner nodes store the number of
//! entries below them.
//!
//! ```text
//! Inner   [ low, counts | low, counts | ... ]      `low` bounds the keys of a child from below;
//!              |             |                     that of the first child is ignored
//! Leaf    [ entry, entry, ... ]                    entries carry their keys themselves
//! ```
//!
//! Owns:       the order of the entries, and the numbers of live and of all entries below each
//!             node.
//! Uses:       `types`.
//! Never:      copies keys, except as separators; uses anything of an entry except the methods of
//!             the trait [`Entry`].
//! Invariants: [`Tree::check_invariants`].
//! Source:     docs/decisions/0024-key-index.md.

mod bulk;
mod check;
mod heads;
mod inner;
mod leaf;
mod range;

#[cfg(test)]
mod tests;

use types::Revision;

use inner::Inner;
use leaf::Leaf;
pub(crate) use range::Wanted;

/// The maximum number of entries in a leaf and of children in an inner node. A full leaf takes
/// 1.5 KiB, and a million keys need three levels of inner nodes.
const FANOUT: usize = 64;
/// The `Vec` of a node grows by `1 / GROWTH_STEPS` of the node's maximum size at a time.
const GROWTH_STEPS: usize = 8;

/// An entry of the tree.
pub(crate) trait Entry {
    /// The key; must not change while the entry is in a tree.
    fn key(&self) -> &[u8];

    /// Whether the entry counts as live. In the key index, an entry is live if its key is not
    /// deleted. A key that a large delete has removed stays live here until its tombstone is
    /// written.
    fn is_live(&self) -> bool;

    /// The revision of the entry's last change.
    fn changed_at(&self) -> Revision;

    /// The size with which the entry counts in [`Tree::bytes`].
    fn bytes(&self) -> usize;
}

/// A summary of a subtree, with which a range can count or skip the subtree without visiting it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Counts {
    all: usize,
    live: usize,
    /// No entry of the subtree was created or deleted after this revision, though the last creation
    /// or deletion may be older. So `live` is also the right count for a read at this revision or
    /// any later revision.
    stable_since: Revision,
    /// No entry of the subtree was changed after this revision, though the last change may be
    /// older.
    changed_at: Revision,
}

/// An ordered map of entries, which contain their keys.
#[derive(Clone, Debug)]
pub(crate) struct Tree<E, const MAX: usize = FANOUT> {
    root: Node<E>,
    counts: Counts,
    bytes: usize,
}

#[derive(Clone, Debug)]
enum Node<E> {
    Leaf(Leaf<E>),
    Inner(Inner<E>),
}

#[derive(Clone, Debug)]
struct Child<E> {
    low: Box<[u8]>,
    counts: Counts,
    node: Node<E>,
}

/// The effect of a change of one entry on the [`Counts`] of each subtree that contains the entry.
/// `all` and `live` are added to the counts; the two revisions replace lower revisions.
#[derive(Clone, Copy, Debug, Default)]
struct Shift {
    all: isize,
    live: isize,
    stable_since: Revision,
    changed_at: Revision,
}

impl Shift {
    /// Describes the change of an existing entry.
    fn of(was_live: bool, entry: &impl Entry) -> Self {
        let changed_at = entry.changed_at();
        match isize::from(entry.is_live()) - isize::from(was_live) {
            // The entry was neither created nor deleted, so the counts and `stable_since` stay as
            // they are.
            0 => Self { changed_at, ..Self::default() },
            live => Self { all: 0, live, stable_since: changed_at, changed_at },
        }
    }
}

impl<E, const MAX: usize> Default for Tree<E, MAX> {
    fn default() -> Self {
        Self { root: Node::Leaf(Leaf::new(Vec::new())), counts: Counts::default(), bytes: 0 }
    }
}

impl<E: Entry, const MAX: usize> Tree<E, MAX> {
    /// The number of entries, including those that are not live.
    pub(crate) fn len(&self) -> usize {
        self.counts.all
    }

    /// The sum of [`Entry::bytes`] over all entries.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// A revision after which no entry was created or deleted.
    pub(crate) fn stable_since(&self) -> Revision {
        self.counts.stable_since
    }

    /// Must be called after a single [`Tree::upsert`] has given an entry several changes. They may
    /// have deleted the entry and created it again, which the counts cannot have noticed.
    pub(crate) fn distrust_old_counts(&mut self) {
        distrust_old_counts(&mut self.root, &mut self.counts);
    }

    /// The entry of a key.
    pub(crate) fn get(&self, key: &[u8]) -> Option<&E> {
        let mut node = &self.root;
        loop {
            match node {
                Node::Leaf(entries) => return Some(&entries[entries.position(key).ok()?]),
                Node::Inner(children) => node = &children[children.child_of(key)].node,
            }
        }
    }

    /// Changes or inserts the entry of a key.
    ///
    /// If the key has an entry, `change` gets the entry, and must not alter its key. Otherwise
    /// `change` gets `None`, and may return a new entry with this key, which is then inserted.
    pub(crate) fn upsert<R>(
        &mut self,
        key: &[u8],
        change: impl FnOnce(Option<&mut E>) -> (Option<E>, R),
    ) -> R {
        let bytes = &mut self.bytes;
        let counted_change = |mut slot: Option<&mut E>| {
            *bytes -= slot.as_deref().map_or(0, E::bytes);
            let (new, result) = change(slot.as_deref_mut());
            *bytes += slot.as_deref().or(new.as_ref()).map_or(0, E::bytes);
            (new, result)
        };

        let (shift, right, result) = upsert::<E, R, MAX>(&mut self.root, key, counted_change);
        self.counts.shift(shift);

        // The root has split, so the tree grows by one level.
        if let Some(right) = right {
            let mut counts = self.counts;
            counts.take(right.counts);
            let root = std::mem::replace(&mut self.root, Node::Leaf(Leaf::new(Vec::new())));
            let left = Child { low: Box::default(), counts, node: root };
            self.root = Node::Inner(Inner::new(vec![left, right]));
        }

        result
    }

    /// Passes the entry of a key to `keep`, which may change it, and removes the entry if `keep`
    /// returns false.
    pub(crate) fn retain(&mut self, key: &[u8], keep: impl FnOnce(&mut E) -> bool) {
        let bytes = &mut self.bytes;
        let counted_keep = |entry: &mut E| {
            *bytes -= entry.bytes();
            let is_kept = keep(entry);
            if is_kept {
                *bytes += entry.bytes();
            }
            is_kept
        };

        let shift = retain::<E, MAX>(&mut self.root, key, counted_keep);
        self.counts.shift(shift);

        // A root with a single child is not needed, so the tree shrinks by one level.
        while let Node::Inner(children) = &mut self.root
            && children.len() <= 1
        {
            // `pop` always finds a child. The root had at least two children, `tidy` leaves at
            // least one of them, and no node below the root is empty.
            let only = children.children_mut().pop();
            self.root = only.map_or(Node::Leaf(Leaf::new(Vec::new())), |only| only.node);
        }
    }
}

/// Like [`Tree::distrust_old_counts`], for a subtree.
fn distrust_old_counts<E>(node: &mut Node<E>, counts: &mut Counts) {
    counts.stable_since = counts.stable_since.max(counts.changed_at);
    if let Node::Inner(children) = node {
        for at in 0..children.len() {
            let child = children.child_mut(at);
            distrust_old_counts(&mut child.node, &mut child.counts);
        }
    }
}

/// Like [`Tree::upsert`], for a subtree. Also returns the change of its counts, and its new right
/// sibling if `node` was split.
fn upsert<E: Entry, R, const MAX: usize>(
    node: &mut Node<E>,
    key: &[u8],
    change: impl FnOnce(Option<&mut E>) -> (Option<E>, R),
) -> (Shift, Option<Child<E>>, R) {
    match node {
        Node::Leaf(entries) => match entries.position(key) {
            Ok(at) => {
                let entry = entries.entry_mut(at);
                let was_live = entry.is_live();
                let (_, result) = change(Some(entry));
                (Shift::of(was_live, entry), None, result)
            }
            Err(at) => {
                let (entry, result) = change(None);
                let Some(entry) = entry else { return (Shift::default(), None, result) };
                debug_assert_eq!(entry.key(), key);

                let live = isize::from(entry.is_live());
                let changed_at = entry.changed_at();
                let shift = Shift { all: 1, live, stable_since: changed_at, changed_at };
                (shift, insert_entry::<E, MAX>(entries, at, entry), result)
            }
        },
        Node::Inner(children) => {
            let at = children.child_of(key);
            let child = children.child_mut(at);
            let (shift, right, result) = upsert::<E, R, MAX>(&mut child.node, key, change);
            child.counts.shift(shift);

            // After a split, part of the child's entries are counted by its new sibling.
            let Some(right) = right else { return (shift, None, result) };
            child.counts.take(right.counts);
            (shift, insert_child::<E, MAX>(children.children_mut(), at + 1, right), result)
        }
    }
}

/// Inserts an entry into a leaf. If the leaf was full, it is split, and the new leaf is returned.
fn insert_entry<E: Entry, const MAX: usize>(
    leaf: &mut Leaf<E>,
    at: usize,
    entry: E,
) -> Option<Child<E>> {
    if leaf.len() < MAX {
        leaf.insert::<MAX>(at, entry);
        return None;
    }

    let entries = leaf.entries_mut();
    // If the new key is the greatest in a full leaf, only the new entry goes to the new leaf. Keys
    // inserted in ascending order therefore fill all leaves.
    let cut = if at == MAX { MAX } else { MAX / 2 };
    let mut right = split(entries, cut);
    // `right` is empty if the leaf was cut at its end. `at > cut` is false in that case, but the
    // entry must still go into the new leaf, because the old leaf is full.
    if at > cut || right.is_empty() {
        insert_exact::<E, MAX>(&mut right, at - cut, entry);
    } else {
        insert_exact::<E, MAX>(entries, at, entry);
    }

    // Neither `?` can return, because both halves have at least one entry.
    let low = separator(entries.last()?.key(), right.first()?.key());
    Some(Child { low, counts: count(&right), node: Node::Leaf(Leaf::new(right)) })
}

/// Inserts a child into an inner node. If the node was full, it is split, and the new node is
/// returned.
fn insert_child<E: Entry, const MAX: usize>(
    children: &mut Vec<Child<E>>,
    at: usize,
    child: Child<E>,
) -> Option<Child<E>> {
    if children.len() < MAX {
        insert_exact::<_, MAX>(children, at, child);
        return None;
    }

    // If the new child comes last, the old node stays nearly full, so that keys inserted in
    // ascending order fill the nodes. The cut for that case is `MAX - 1`. With a cut at `MAX`, the
    // test `at > cut` below would be false, and the child would go into the full node.
    let cut = if at == MAX { MAX - 1 } else { MAX / 2 };
    let mut right = split(children, cut);
    if at > cut {
        insert_exact::<_, MAX>(&mut right, at - cut, child);
    } else {
        insert_exact::<_, MAX>(children, at, child);
    }

    // A search ignores the lower bound of a node's first child. So the bound is taken from that
    // child, and becomes the lower bound of the new node as a whole.
    // The `?` cannot return, because the cut always leaves at least one child in `right`.
    let low = std::mem::take(&mut right.first_mut()?.low);
    Some(Child { low, counts: sum(&right), node: Node::Inner(Inner::new(right)) })
}

/// Removes the items from position `cut` on from a node and returns them. Also frees the memory
/// that they used in the node.
fn split<T>(items: &mut Vec<T>, cut: usize) -> Vec<T> {
    let right = items.split_off(cut);
    items.shrink_to_fit();
    right
}

/// Inserts an item, and enlarges a full `Vec` by a small, fixed step. The usual doubling of the
/// capacity would leave about a quarter of the nodes' memory unused.
fn insert_exact<T, const MAX: usize>(items: &mut Vec<T>, at: usize, item: T) {
    if items.len() == items.capacity() {
        items.reserve_exact((MAX / GROWTH_STEPS).max(1));
    }
    items.insert(at, item);
}

/// Like [`Tree::retain`], for a subtree. Returns the change of its counts.
fn retain<E: Entry, const MAX: usize>(
    node: &mut Node<E>,
    key: &[u8],
    keep: impl FnOnce(&mut E) -> bool,
) -> Shift {
    match node {
        Node::Leaf(entries) => {
            let Ok(at) = entries.position(key) else { return Shift::default() };
            let was_live = entries[at].is_live();
            if keep(entries.entry_mut(at)) {
                return Shift::of(was_live, &entries[at]);
            }

            entries.remove(at);
            Shift { all: -1, live: -isize::from(was_live), ..Shift::default() }
        }
        Node::Inner(children) => {
            let at = children.child_of(key);
            let child = children.child_mut(at);
            let shift = retain::<E, MAX>(&mut child.node, key, keep);
            child.counts.shift(shift);

            if shift.all < 0 {
                tidy::<E, MAX>(children, at);
            }
            shift
        }
    }
}

/// Called after an entry was removed below the child at position `at`. Removes the child if it is
/// empty, or merges it with a neighbour if both together fill at most half a node.
fn tidy<E, const MAX: usize>(children: &mut Inner<E>, at: usize) {
    if children[at].counts.all == 0 {
        children.children_mut().remove(at);
        return;
    }

    if is_small_pair::<E, MAX>(children, at) {
        join(children.children_mut(), at);
    }
    if at > 0 && is_small_pair::<E, MAX>(children, at - 1) {
        join(children.children_mut(), at - 1);
    }
}

fn is_small_pair<E, const MAX: usize>(children: &[Child<E>], left: usize) -> bool {
    // The last child has no right neighbour.
    let Some([left, right]) = children.get(left..left + 2) else { return false };
    left.node.len() + right.node.len() <= MAX / 2
}

/// Moves all items of the child at position `left + 1` into the child at position `left`.
fn join<E>(children: &mut Vec<Child<E>>, left: usize) {
    let right = children.remove(left + 1);
    let left = &mut children[left];
    left.counts = left.counts.plus(right.counts);

    match (&mut left.node, right.node) {
        (Node::Leaf(leaf), Node::Leaf(mut more)) => {
            let entries = leaf.entries_mut();
            entries.reserve_exact(more.len());
            entries.append(more.entries_mut());
        }
        (Node::Inner(inner), Node::Inner(mut more)) => {
            let more = more.children_mut();
            // A node's first child has no valid lower bound, because searches ignore that bound.
            // The first child of the right node is about to follow other children, so it needs a
            // bound, and takes the lower bound of the right node as a whole.
            if let Some(first) = more.first_mut() {
                first.low = right.low;
            }
            inner.children_mut().append(more);
        }
        (Node::Leaf(_), Node::Inner(_)) | (Node::Inner(_), Node::Leaf(_)) => {
            unreachable!("all leaves of a tree are at one depth")
        }
    }
}

/// The shortest key that is greater than `left` and not greater than `right`.
fn separator(left: &[u8], right: &[u8]) -> Box<[u8]> {
    // The fallback is never used. `left` is less than `right`, so `right` has at least one byte
    // after the common prefix.
    right.get(..=common_len(left, right)).unwrap_or(right).into()
}

/// The length of the prefix that two keys share.
pub(crate) fn common_len(left: &[u8], right: &[u8]) -> usize {
    // Comparing eight bytes at a time is faster for long prefixes.
    let words = left.as_chunks::<8>().0.iter().zip(right.as_chunks::<8>().0);
    let whole = 8 * words.take_while(|(a, b)| a == b).count();
    whole + left[whole..].iter().zip(&right[whole..]).take_while(|(a, b)| a == b).count()
}

fn count<E: Entry>(entries: &[E]) -> Counts {
    // `Entry` has no method for the revision that created or deleted an entry. `stable_since` is
    // allowed to be too high, so the revision of the last change of any kind is used instead.
    let changed_at = entries.iter().map(Entry::changed_at).max().unwrap_or_default();
    Counts { all: entries.len(), live: count_live(entries), stable_since: changed_at, changed_at }
}

fn count_live<E: Entry>(entries: &[E]) -> usize {
    entries.iter().filter(|entry| entry.is_live()).count()
}

fn sum<E>(children: &[Child<E>]) -> Counts {
    children.iter().fold(Counts::default(), |sum, child| sum.plus(child.counts))
}

impl<E> Node<E> {
    fn len(&self) -> usize {
        match self {
            Self::Leaf(entries) => entries.len(),
            Self::Inner(children) => children.len(),
        }
    }
}

impl Counts {
    fn shift(&mut self, shift: Shift) {
        self.all = self.all.saturating_add_signed(shift.all);
        self.live = self.live.saturating_add_signed(shift.live);
        self.stable_since = self.stable_since.max(shift.stable_since);
        self.changed_at = self.changed_at.max(shift.changed_at);
    }

    fn plus(self, other: Self) -> Self {
        let stable_since = self.stable_since.max(other.stable_since);
        let changed_at = self.changed_at.max(other.changed_at);
        Self { all: self.all + other.all, live: self.live + other.live, stable_since, changed_at }
    }

    /// Subtracts the entries that a split has moved to another node. `stable_since` and
    /// `changed_at` are left alone, because they are only upper bounds and may be too high.
    fn take(&mut self, other: Self) {
        self.all -= other.all;
        self.live -= other.live;
    }
}
