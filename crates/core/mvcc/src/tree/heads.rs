//! Key heads: a few bytes of each key in a node, stored contiguously.
//!
//! The keys themselves are in separate allocations, so reading one costs a cache miss. A binary
//! search of a node with 64 items would read six keys. Searching the heads first usually reduces
//! that to one.

use super::common_len;

/// Speeds up the search for a key among the items (entries or children) of one node. For each item,
/// it stores the *head* of the item's key: the four bytes after the prefix that all the keys share.
/// For example, the keys `/pods/alpha` and `/pods/bravo` have the heads `alph` and `brav`.
#[derive(Clone, Debug)]
pub(super) struct Heads {
    prefix_len: usize,
    heads: Vec<u32>,
}

/// Returns the key of an item.
pub(super) trait KeyOf<T>: Fn(&T) -> &[u8] {}

impl<T, F: Fn(&T) -> &[u8]> KeyOf<T> for F {}

impl Heads {
    /// Computes the heads of `items`, which must be sorted by key.
    pub(super) fn of<T>(items: &[T], key_of: impl KeyOf<T>) -> Self {
        // The keys are sorted, so all of them share the common prefix of the first and the last.
        let ends = items.first().zip(items.last());
        let prefix_len = ends.map_or(0, |(first, last)| common_len(key_of(first), key_of(last)));
        let heads = items.iter().map(|item| head_of(key_of(item), prefix_len)).collect();
        Self { prefix_len, heads }
    }

    /// The position of a key among the items. If no item has the key, `Err` has the position at
    /// which to insert the key.
    #[inline]
    pub(super) fn position<T>(
        &self,
        items: &[T],
        key_of: impl KeyOf<T>,
        key: &[u8],
    ) -> Result<usize, usize> {
        // There are no items in the root leaf of an empty tree, or in an inner node with a single
        // child, because the search of an inner node leaves out the first child.
        let Some(last) = items.len().checked_sub(1) else { return Err(0) };

        // `near` is the key of the first item whose head is not below the head of `key`, or else
        // the last key. Usually all heads of a node differ. In that case, if the node has `key`,
        // `near` equals it, and the search ends after reading only one whole key.
        let head = head_of(key, self.prefix_len);
        let first = self.heads.partition_point(|other| *other < head);
        let near = key_of(&items[first.min(last)]);
        if first <= last && near == key {
            return Ok(first);
        }

        // A key without the common prefix has a meaningless head, and sorts before or after all
        // items.
        if !key.starts_with(&near[..self.prefix_len]) {
            return Err(if key < near { 0 } else { last + 1 });
        }

        if self.heads.get(first) != Some(&head) {
            return Err(first);
        }

        // Only whole keys can order the items that have the same head.
        let equal = self.heads[first..].partition_point(|other| *other == head);
        let found = items[first..first + equal].binary_search_by(|item| key_of(item).cmp(key));
        found.map(|at| first + at).map_err(|at| first + at)
    }

    /// Adds the head of a new key. Only the length of the common prefix is stored, so the caller
    /// passes any other key of the node as `neighbour`, from which the prefix is read. Returns
    /// `false` and does nothing if the new key does not begin with the prefix.
    pub(super) fn insert<const MAX: usize>(
        &mut self,
        at: usize,
        key: &[u8],
        neighbour: &[u8],
    ) -> bool {
        let fits = key.starts_with(&neighbour[..self.prefix_len]);
        if fits {
            super::insert_exact::<_, MAX>(&mut self.heads, at, head_of(key, self.prefix_len));
        }
        fits
    }

    pub(super) fn remove(&mut self, at: usize) {
        self.heads.remove(at);
    }

    /// Asserts that these are the heads of the items.
    pub(super) fn check<T>(&self, items: &[T], key_of: impl KeyOf<T>) {
        let heads = items.iter().map(|item| head_of(key_of(item), self.prefix_len));
        assert!(heads.eq(self.heads.iter().copied()));
        assert!(items.is_empty() || self.prefix_len <= Self::of(items, key_of).prefix_len);
    }
}

/// The four bytes of a key after the prefix, padded with zeros. A lower head means a lower key, but
/// keys with equal heads can be in any order.
#[inline]
fn head_of(key: &[u8], prefix_len: usize) -> u32 {
    // A key that is being searched for may be shorter than the node's prefix. Its head is then
    // meaningless, which `Heads::position` detects by comparing the prefix.
    u32::from_be_bytes(match *key.get(prefix_len..).unwrap_or_default() {
        [] => [0; 4],
        [a] => [a, 0, 0, 0],
        [a, b] => [a, b, 0, 0],
        [a, b, c] => [a, b, c, 0],
        [a, b, c, d, ..] => [a, b, c, d],
    })
}
