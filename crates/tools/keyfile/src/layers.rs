//! Lays one source over another, as Helm does with files of values: maps are merged, and anything
//! else is replaced. A flat name such as `db/host` is no map, and replaces only its own key.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use bytes::Bytes;

use crate::{BYTES_MAX, Contents, Entry, KEYS_MAX, Location, Problem};

/// A map or list that a file has under a name.
#[derive(Clone, Debug)]
pub(crate) struct Container {
    /// The key that the name stands for.
    pub(crate) key: Bytes,
    pub(crate) shape: Shape,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    List,
    Map,
    /// A map without keys, for which there is an entry with the empty value.
    EmptyMap,
}

impl Contents {
    /// Lays a later source over this one. Returns whether the two have a key, map or list in common.
    ///
    /// # Errors
    /// Together, they exceed the limits of a source.
    pub fn overlay(&mut self, mut later: Self) -> Result<bool, Problem> {
        let mut tree = Tree::take(self);
        let later_tree = Tree::take(&mut later);
        let is_overlapping = tree.make_room(&later_tree);

        // A skipped file may override an earlier value, which then must not be written either.
        tree.entries.retain(|key, _| !later.skipped.contains(key));

        tree.entries.extend(later_tree.entries);
        tree.containers.extend(later_tree.containers);
        tree.mark_empty_maps();
        self.entries = tree.entries.into_values().collect();
        self.containers = tree.containers.into_values().collect();
        self.skipped.extend(later.skipped);

        let bytes: usize = self.entries.iter().map(|it| it.key.len() + it.value.len()).sum();
        if self.entries.len() > KEYS_MAX || bytes > BYTES_MAX {
            return Err(Problem::TooLarge);
        }
        Ok(is_overlapping)
    }
}

struct Tree {
    /// Without the entries of empty maps, which another source may fill.
    entries: BTreeMap<Bytes, Entry>,
    /// By the prefix of the keys in them.
    containers: BTreeMap<Bytes, Container>,
}

impl Tree {
    fn take(contents: &mut Contents) -> Self {
        let entries = mem::take(&mut contents.entries).into_iter();
        let mut entries: BTreeMap<_, _> = entries.map(|it| (it.key.clone(), it)).collect();

        let mut containers = BTreeMap::new();
        for mut container in mem::take(&mut contents.containers) {
            if container.shape == Shape::EmptyMap {
                entries.remove(&container.key);
                container.shape = Shape::Map;
            }
            let separator: &[u8] = if container.key.ends_with(b"/") { b"" } else { b"/" };
            containers.insert([&container.key, separator].concat().into(), container);
        }
        Self { entries, containers }
    }

    /// Removes what a later tree replaces. Returns whether the trees have a name in common.
    fn make_room(&mut self, later: &Self) -> bool {
        let mut is_overlapping = false;
        let mut replaced = BTreeSet::new();

        for (prefix, container) in &later.containers {
            let earlier = self.containers.get(prefix).map(|it| it.shape);
            if container.shape == Shape::List || earlier == Some(Shape::List) {
                replaced.insert(prefix.clone());
            }
            is_overlapping |= earlier.is_some() || has_keys_under(&self.entries, prefix);
            is_overlapping |= self.entries.remove(&container.key).is_some();
        }

        for key in later.entries.keys() {
            let prefix = Bytes::from([key, &b"/"[..]].concat());
            if self.containers.contains_key(&prefix) {
                replaced.insert(prefix);
                is_overlapping = true;
            }
            is_overlapping |= self.entries.contains_key(key);
        }

        self.entries.retain(|key, _| !is_under_any(key, &replaced));
        self.containers.retain(|prefix, _| !is_under_any(prefix, &replaced));
        is_overlapping
    }

    /// Gives the empty value to each map without keys.
    fn mark_empty_maps(&mut self) {
        // An inner map comes first, because its entry is a key of the outer one.
        for (prefix, container) in self.containers.iter_mut().rev() {
            let key = &container.key;
            let has_keys = self.entries.contains_key(key) || has_keys_under(&self.entries, prefix);
            if container.shape == Shape::Map && !has_keys {
                let entry =
                    Entry { key: key.clone(), value: Bytes::new(), location: Location::Whole };
                self.entries.insert(key.clone(), entry);
                container.shape = Shape::EmptyMap;
            }
        }
    }
}

fn has_keys_under(entries: &BTreeMap<Bytes, Entry>, prefix: &Bytes) -> bool {
    entries.range(prefix.clone()..).next().is_some_and(|(key, _)| key.starts_with(prefix))
}

/// Whether a key begins with one of the prefixes, each of which ends with a slash.
pub(crate) fn is_under_any(key: &[u8], prefixes: &BTreeSet<Bytes>) -> bool {
    let mut ends = (1..=key.len()).filter(|end| key[end - 1] == b'/');
    !prefixes.is_empty() && ends.any(|end| prefixes.contains(&key[..end]))
}
