//! A leaf: sorted entries, and the heads of their keys.

use std::ops::Deref;
use std::sync::OnceLock;

use super::Entry;
use super::heads::Heads;

/// The entries of a leaf, ascending.
#[derive(Clone, Debug)]
pub(super) struct Leaf<E> {
    entries: Vec<E>,
    /// A few bytes of each key, which speed up searches; see [`Heads`]. The first search builds
    /// them, because building them at the same time as the tree would read every key again at
    /// startup.
    heads: OnceLock<Heads>,
}

impl<E> Leaf<E> {
    pub(super) fn new(entries: Vec<E>) -> Self {
        Self { entries, heads: OnceLock::new() }
    }

    /// The entry at a position, whose key the caller must not change.
    pub(super) fn entry_mut(&mut self, at: usize) -> &mut E {
        &mut self.entries[at]
    }

    /// The entries, for bulk changes.
    pub(super) fn entries_mut(&mut self) -> &mut Vec<E> {
        // The caller's changes would make the cached `heads` stale. The next search rebuilds them.
        self.heads.take();
        &mut self.entries
    }

    pub(super) fn remove(&mut self, at: usize) {
        self.entries.remove(at);
        if let Some(heads) = self.heads.get_mut() {
            heads.remove(at);
        }
    }
}

impl<E: Entry> Leaf<E> {
    /// The position of a key. If the leaf does not have the key, `Err` has the position at which to
    /// insert the key.
    #[inline]
    pub(super) fn position(&self, key: &[u8]) -> Result<usize, usize> {
        let heads = self.heads.get_or_init(|| Heads::of(&self.entries, E::key));
        heads.position(&self.entries, E::key, key)
    }

    /// Inserts an entry at its position. `MAX` is the maximum number of entries in a leaf.
    pub(super) fn insert<const MAX: usize>(&mut self, at: usize, entry: E) {
        // `heads` caches the bytes after the prefix that all keys of the leaf share. If the new key
        // lacks that prefix, the whole cache is stale. It is then dropped, and the next search
        // rebuilds it. The cache is also dropped if the leaf is empty, because there is no key to
        // read the prefix from. In all other cases, `heads.insert` adds the new key's head to the
        // cache, if a search has built one.
        let neighbour = self.entries.get(at).or(self.entries.last()).map(Entry::key);
        let known = self.heads.get_mut().zip(neighbour);
        let heads_are_updated =
            known.is_some_and(|(heads, other)| heads.insert::<MAX>(at, entry.key(), other));
        if !heads_are_updated {
            self.heads.take();
        }

        super::insert_exact::<_, MAX>(&mut self.entries, at, entry);
    }

    /// Asserts that the heads, if there are any, are those of the keys.
    pub(super) fn check_heads(&self) {
        self.heads.get().inspect(|heads| heads.check(self, E::key));
    }
}

impl<E> Deref for Leaf<E> {
    type Target = [E];

    fn deref(&self) -> &[E] {
        &self.entries
    }
}
