//! The keys about which a source says nothing, although it has something in their place.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::layers::is_under_any;

/// The keys of what was left out of a source. They must not be deleted for being absent from it.
#[derive(Debug, Default)]
pub struct Skipped {
    pub(crate) keys: BTreeSet<Bytes>,
    /// Each ends with a slash, and stands for all keys under it.
    pub(crate) prefixes: BTreeSet<Bytes>,
}

impl Skipped {
    /// Whether a key was left out. A key that ends with a slash is a directory in v2, and stays as
    /// long as anything in it does.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        let holds_one = || {
            let next = self.keys.range(Bytes::copy_from_slice(key)..).next();
            next.is_some_and(|skipped| skipped.starts_with(key))
        };
        self.keys.contains(key)
            || is_under_any(key, &self.prefixes)
            || (key.ends_with(b"/") && holds_one())
    }

    pub(crate) fn extend(&mut self, other: Self) {
        self.keys.extend(other.keys);
        self.prefixes.extend(other.prefixes);
    }
}
