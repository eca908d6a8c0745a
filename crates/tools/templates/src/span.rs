//! Parts of the key space: which files depend on them, and which watches cover them.

use std::collections::{BTreeMap, BTreeSet};

use crate::schedule::FileId;

/// With more spans than this, their parents are watched instead.
const WATCHES_MAX: usize = 8;
/// With more top-level keys than this, the root is watched instead. That is the last resort,
/// because the same cluster may serve Kubernetes.
const TOP_WATCHES_MAX: usize = 32;
/// Keys with more parts than this are always watched through a parent.
const DEPTH_MAX: usize = 16;

/// A key, alone or with all keys under it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Subtree {
    /// The key without a trailing slash; empty for the root.
    pub(crate) key: String,
    pub(crate) is_tree: bool,
}

impl Subtree {
    pub(crate) fn tree(key: &str) -> Self {
        Self { key: key.to_owned(), is_tree: true }
    }

    /// The key as users write it, with `/` for the root.
    pub(crate) fn path(&self) -> &str {
        if self.key.is_empty() { "/" } else { &self.key }
    }

    /// This span, and then the trees that contain it, innermost first.
    pub(crate) fn enclosing(&self) -> impl Iterator<Item = Self> {
        // A v2 read of a tree leaves out the keys under a name that begins with `_`.
        let parents =
            parents(&self.key).rev().take_while(|it| !self.key[it.len()..].contains("/_"));
        let own_tree = (!self.is_tree).then_some(&*self.key);
        std::iter::once(self.clone()).chain(own_tree.into_iter().chain(parents).map(Self::tree))
    }

    /// Returns the entry of the innermost span that contains this one.
    pub(crate) fn find_in<'a, T>(&self, map: &'a BTreeMap<Self, T>) -> Option<&'a T> {
        self.enclosing().find_map(|span| map.get(&span))
    }

    pub(crate) fn has(&self, key: &[u8]) -> bool {
        key.strip_prefix(self.key.as_bytes())
            .is_some_and(|rest| rest.is_empty() || (self.is_tree && rest[0] == b'/'))
    }

    /// The same span without its leading slash, or with one if it has none.
    pub(crate) fn other_spelling(&self) -> Self {
        let key =
            self.key.strip_prefix('/').map_or_else(|| format!("/{}", self.key), str::to_owned);
        Self { key, is_tree: self.is_tree }
    }

    /// Whether v2 can have such a key.
    pub(crate) fn fits_v2(&self) -> bool {
        self.key.is_empty() || self.key.starts_with('/')
    }

    /// The start and end of the v3 range. A tree's range also includes neighbours such as `key-2`.
    pub(crate) fn range(&self) -> (String, String) {
        if self.key.is_empty() {
            return self.range_below();
        }
        (self.key.clone(), if self.is_tree { format!("{}0", self.key) } else { String::new() })
    }

    /// The range of a tree without its own key, for users who may only read `key/`.
    pub(crate) fn range_below(&self) -> (String, String) {
        (format!("{}/", self.key), format!("{}0", self.key))
    }

    /// Returns the enclosing subtree whose key has at most `depth` segments.
    fn cut(&self, depth: usize) -> Self {
        let end = self.key.match_indices('/').nth(depth).map(|(end, _)| end);
        // A v2 watch does not see keys under a name that begins with `_`.
        let hidden = self.key.rfind("/_").map_or(0, |start| start + 1);
        let end =
            end.and_then(|end| Some(end.max(hidden) + self.key[end.max(hidden)..].find('/')?));
        end.map_or_else(|| self.clone(), |end| Self::tree(&self.key[..end]))
    }
}

/// The ancestors of a key: for `/a/b`, the root and `/a`.
fn parents(key: &str) -> impl DoubleEndedIterator<Item = &str> {
    key.match_indices('/').map(|(end, _)| &key[..end])
}

/// Leaves out the spans that others contain.
pub(crate) fn outermost(spans: &BTreeSet<Subtree>) -> BTreeSet<Subtree> {
    let trees: BTreeSet<&str> = spans.iter().filter(|it| it.is_tree).map(|it| &*it.key).collect();
    let is_inside = |span: &Subtree| {
        let contains =
            |parent: &str| trees.contains(parent) && !span.key[parent.len()..].contains("/_");
        parents(&span.key).any(contains) || (!span.is_tree && trees.contains(&*span.key))
    };
    spans.iter().filter(|span| !is_inside(span)).cloned().collect()
}

/// Returns a small set of spans that covers `spans`, avoiding the parents in `refused`.
pub(crate) fn cover(spans: &BTreeSet<Subtree>, refused: &BTreeSet<Subtree>) -> BTreeSet<Subtree> {
    let cut = |depth| {
        let allowed = |span: &Subtree| {
            let mut cuts = (depth..=parents(&span.key).count()).map(|depth| span.cut(depth));
            cuts.find(|cut| !refused.contains(cut)).unwrap_or_else(|| span.clone())
        };
        outermost(&spans.iter().map(allowed).collect())
    };
    let deepest = spans.iter().map(|span| parents(&span.key).count()).max().unwrap_or(0);
    let fits = |(depth, cover): &(usize, BTreeSet<Subtree>)| {
        cover.len() <= if *depth == 1 { TOP_WATCHES_MAX } else { WATCHES_MAX }
    };
    let found = (1..=deepest.min(DEPTH_MAX)).rev().map(|depth| (depth, cut(depth))).find(fits);
    found.map_or_else(|| cut(0), |(_, cover)| cover)
}

/// Finds the files that a change of a key may affect.
#[derive(Default)]
pub(crate) struct Routes(BTreeMap<String, Vec<FileId>>);

impl Routes {
    pub(crate) fn add(&mut self, span: &Subtree, file: FileId) {
        self.0.entry(span.key.clone()).or_default().push(file);
    }

    /// Adds the files that depend on this key, its ancestors or its descendants. Descendants matter
    /// because v2 deletes a directory with one event.
    pub(crate) fn find(&self, key: &str, files: &mut BTreeSet<FileId>) {
        files.extend(parents(key).chain([key]).filter_map(|key| self.0.get(key)).flatten());
        files.extend(self.0.range(format!("{key}/")..format!("{key}0")).flat_map(|(_, it)| it));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A final `!` means a key alone, and `#` stands for a hundred numbers.
    fn spans(text: &str) -> BTreeSet<Subtree> {
        let span = |key: String| Subtree {
            key: key.trim_end_matches(['!', '/']).to_owned(),
            is_tree: !key.ends_with('!'),
        };
        let words = text.split_whitespace();
        words.flat_map(|word| (0..100).map(|n| span(word.replace('#', &n.to_string())))).collect()
    }

    #[test]
    fn watched_keys_are_merged_into_a_few_covering_prefixes() {
        for (wanted, refused, expected) in [
            ("", "", ""),
            ("/a /a/b /a! /a-b /c/d! x!", "", "/a /a-b /c/d! x!"),
            ("/ /a", "", "/"),
            ("/a/b/#/c /d/e!", "", "/a/b /d/e!"),
            ("/a/#/c /d/e", "", "/a /d"),
            ("/#/c", "", "/"),
            ("/a/#/c /a/_h/i/j", "", "/a /a/_h"),
            ("/a/b/# /a/c/#", "/a/b /a /", "/a/b/# /a/c"),
        ] {
            assert_eq!(cover(&spans(wanted), &spans(refused)), spans(expected), "{wanted}");
        }
    }

    #[test]
    fn a_key_change_affects_only_files_that_watch_its_ancestors_or_descendants() {
        let (mut routes, mut id) = (Routes::default(), FileId::default());
        let keys = ["/a", "/a/b", "/a/b/c", "/a/b2", "/a/b-", "/z"];
        let ids = keys.map(|_| id.advance());
        keys.iter().zip(ids).for_each(|(key, id)| routes.add(&Subtree::tree(key), id));
        for (key, expected) in [("/a/b", 0..3), ("/a/x", 0..1), ("/y", 0..0), ("", 0..6)] {
            let mut found = BTreeSet::new();
            routes.find(key, &mut found);
            assert_eq!(Vec::from_iter(found), ids[expected], "{key}");
        }
    }
}
