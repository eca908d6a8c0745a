//! A leaf: sorted entries, and a few bytes of each key next to each other.
//!
//! Reading an entry's key is a cache miss. A search among the heads finds the place with one such
//! read in place of six.

use std::ops::Deref;
use std::sync::OnceLock;

use super::{Entry, common_len};

/// The entries of a leaf, ascending.
#[derive(Clone, Debug)]
pub(super) struct Leaf<E> {
    entries: Vec<E>,
    /// Made by the first search, so that a start need not read every key again.
    heads: OnceLock<Heads>,
}

/// For each key, the four bytes behind a prefix that all keys of the leaf have.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Heads {
    prefix_len: usize,
    heads: Vec<u32>,
}

impl<E> Leaf<E> {
    pub(super) fn new(entries: Vec<E>) -> Self {
        Self { entries, heads: OnceLock::new() }
    }

    /// The entry at a position, whose key the caller must not change.
    pub(super) fn entry_mut(&mut self, at: usize) -> &mut E {
        &mut self.entries[at]
    }

    /// The entries, for a change of many of them.
    pub(super) fn entries_mut(&mut self) -> &mut Vec<E> {
        self.heads.take();
        &mut self.entries
    }

    pub(super) fn remove(&mut self, at: usize) {
        self.entries.remove(at);
        if let Some(Heads { heads, .. }) = self.heads.get_mut() {
            heads.remove(at);
        }
    }
}

impl<E: Entry> Leaf<E> {
    /// The position of a key. If the leaf does not have it, the error is where to insert it.
    #[inline]
    pub(super) fn position(&self, key: &[u8]) -> Result<usize, usize> {
        let Some(last) = self.entries.len().checked_sub(1) else { return Err(0) };
        let Heads { prefix_len, heads } = self.heads.get_or_init(|| Heads::of(&self.entries));
        let head = head_of(key, *prefix_len);
        let first = heads.partition_point(|other| *other < head);
        let near = self.entries[first.min(last)].key();
        if first <= last && near == key {
            return Ok(first);
        }
        if !key.starts_with(&near[..*prefix_len]) {
            return Err(if key < near { 0 } else { last + 1 });
        }
        let equal = heads[first..].partition_point(|other| *other == head);
        let found = self.entries[first..first + equal].binary_search_by(|it| it.key().cmp(key));
        found.map(|at| first + at).map_err(|at| first + at)
    }

    /// Inserts an entry at its position. The leaf has room for `MAX` entries.
    pub(super) fn insert<const MAX: usize>(&mut self, at: usize, entry: E) {
        let neighbour = self.entries.get(at).or(self.entries.last()).map(Entry::key);
        match (self.heads.get_mut(), neighbour) {
            (Some(Heads { prefix_len, heads }), Some(key))
                if entry.key().starts_with(&key[..*prefix_len]) =>
            {
                super::insert_exact::<_, MAX>(heads, at, head_of(entry.key(), *prefix_len));
            }
            _ => drop(self.heads.take()),
        }
        super::insert_exact::<_, MAX>(&mut self.entries, at, entry);
    }

    /// Asserts that the heads, if there are any, are those of the keys.
    pub(super) fn check_heads(&self) {
        let Some(Heads { prefix_len, heads }) = self.heads.get() else { return };
        assert!(self.is_empty() || *prefix_len <= Heads::of(self).prefix_len, "{prefix_len}");
        assert!(self.iter().map(|it| head_of(it.key(), *prefix_len)).eq(heads.iter().copied()));
    }
}

impl<E> Deref for Leaf<E> {
    type Target = [E];

    fn deref(&self) -> &[E] {
        &self.entries
    }
}

impl Heads {
    fn of<E: Entry>(entries: &[E]) -> Self {
        let ends = entries.first().zip(entries.last());
        let prefix_len = ends.map_or(0, |(first, last)| common_len(first.key(), last.key()));
        Self { prefix_len, heads: entries.iter().map(|it| head_of(it.key(), prefix_len)).collect() }
    }
}

/// A short key is padded with zeros. So a lower head means a lower key, but equal heads mean nothing.
#[inline]
fn head_of(key: &[u8], prefix_len: usize) -> u32 {
    u32::from_be_bytes(match *key.get(prefix_len..).unwrap_or_default() {
        [] => [0; 4],
        [a] => [a, 0, 0, 0],
        [a, b] => [a, b, 0, 0],
        [a, b, c] => [a, b, c, 0],
        [a, b, c, d, ..] => [a, b, c, d],
    })
}
