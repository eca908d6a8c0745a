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
/// The buffer of a node reaches its full size in this many steps.
const GROWTH_STEPS: usize = 8;

/// An entry of the tree.
pub(crate) trait Entry {
    /// The key; must not change while the entry is in a tree.
    fn key(&self) -> &[u8];

    /// Whether the entry counts as live. In the key index, these are the keys that are not deleted.
    fn is_live(&self) -> bool;

    /// The revision of the entry's last change.
    fn changed_at(&self) -> Revision;
}

/// The number of entries in a subtree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Counts {
    all: usize,
    live: usize,
    /// An upper bound for the last revision that created or deleted an entry of the subtree. From
    /// this revision on, `live` is the correct count.
    stable_since: Revision,
    /// An upper bound for the last revision that changed an entry of the subtree in any way.
    changed_at: Revision,
}

/// An ordered map of entries, which contain their keys.
#[derive(Clone, Debug)]
pub(crate) struct Tree<E, const MAX: usize = FANOUT> {
    root: Node<E>,
    counts: Counts,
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

/// By how much the numbers of entries in a subtree have changed.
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
            // An update changes no count, so it leaves `stable_since` alone.
            0 => Self { changed_at, ..Self::default() },
            live => Self { all: 0, live, stable_since: changed_at, changed_at },
        }
    }
}

impl<E, const MAX: usize> Default for Tree<E, MAX> {
    fn default() -> Self {
        Self { root: Node::Leaf(Leaf::new(Vec::new())), counts: Counts::default() }
    }
}

impl<E: Entry, const MAX: usize> Tree<E, MAX> {
    /// The number of entries, including those that are not live.
    pub(crate) fn len(&self) -> usize {
        self.counts.all
    }

    /// A revision after which no entry was created or deleted.
    pub(crate) fn stable_since(&self) -> Revision {
        self.counts.stable_since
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

    /// Calls `change` with the entry of a key, or with `None` if the key has no entry. In that
    /// case, an entry that `change` returns is inserted; it must have this key. `change` must not
    /// alter the key of an existing entry.
    pub(crate) fn upsert<R>(
        &mut self,
        key: &[u8],
        change: impl FnOnce(Option<&mut E>) -> (Option<E>, R),
    ) -> R {
        let (shift, right, result) = upsert::<E, R, MAX>(&mut self.root, key, change);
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
        let shift = retain::<E, MAX>(&mut self.root, key, keep);
        self.counts.shift(shift);

        // A root with a single child is not needed, so the tree shrinks by one level.
        while let Node::Inner(children) = &mut self.root
            && children.len() <= 1
        {
            let only = children.children_mut().pop();
            self.root = only.map_or(Node::Leaf(Leaf::new(Vec::new())), |only| only.node);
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
    // After a cut at the end, `at` equals `cut`, but the old leaf is still full.
    if at > cut || right.is_empty() {
        insert_exact::<E, MAX>(&mut right, at - cut, entry);
    } else {
        insert_exact::<E, MAX>(entries, at, entry);
    }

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

    // As with leaves, an insert at the end leaves the old node nearly full, so that ascending keys
    // fill the nodes. The cut is then at `MAX - 1`: with a cut at `MAX`, `at > cut` would be false,
    // and the child would go into the full node.
    let cut = if at == MAX { MAX - 1 } else { MAX / 2 };
    let mut right = split(children, cut);
    if at > cut {
        insert_exact::<_, MAX>(&mut right, at - cut, child);
    } else {
        insert_exact::<_, MAX>(children, at, child);
    }

    // The lower bound of a first child is ignored, so it moves up to bound the new node.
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

/// Inserts an item and enlarges the buffer in small steps. Doubling would leave a quarter of the
/// index unused.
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
    let Some([left, right]) = children.get(left..left + 2) else { return false };
    left.node.len() + right.node.len() <= MAX / 2
}

/// Moves all items of the child after `left` into `left`.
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
            // The first child of the right node has no valid lower bound, because that of a first
            // child is ignored. After the join it needs one, and takes the bound of the right node.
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
    right.get(..=common_len(left, right)).unwrap_or(right).into()
}

/// The length of the prefix that two keys share.
pub(crate) fn common_len(left: &[u8], right: &[u8]) -> usize {
    // Comparing eight bytes at a time is faster for long prefixes.
    let words = left.chunks_exact(8).zip(right.chunks_exact(8));
    let whole = 8 * words.take_while(|(a, b)| a == b).count();
    whole + left[whole..].iter().zip(&right[whole..]).take_while(|(a, b)| a == b).count()
}

fn count<E: Entry>(entries: &[E]) -> Counts {
    // An entry does not tell when it was created or deleted, but its last change is an upper bound.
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

    /// Subtracts the entries that a split has moved away. The revisions remain valid upper bounds.
    fn take(&mut self, other: Self) {
        self.all -= other.all;
        self.live -= other.live;
    }
}
