//! The two parts of a permission: its keys, and what it allows on them.

use std::fmt;

use etch_client::prefix_end;

use crate::name;

/// The `range_end` of a range that has no end. It is also the first of all keys.
const OPEN: &[u8] = &[0];

/// A key or a range that is not empty. etcd identifies a role's permissions by these two fields.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Keys {
    key: Vec<u8>,
    range_end: Vec<u8>,
}

impl Keys {
    /// Takes the fields of a request. Returns `None` if they cover no key; old releases of etcd
    /// stored such permissions.
    #[must_use]
    pub fn new(key: Vec<u8>, range_end: Vec<u8>) -> Option<Self> {
        let is_valid =
            !key.is_empty() && (range_end.is_empty() || range_end == OPEN || key < range_end);
        is_valid.then_some(Self { key, range_end })
    }

    pub(super) fn all() -> Self {
        Self { key: OPEN.to_vec(), range_end: OPEN.to_vec() }
    }

    pub(super) fn with_prefix(prefix: Vec<u8>) -> Option<Self> {
        let end = prefix_end(&prefix);
        Self::new(prefix, end)
    }

    pub(super) fn from_key(key: Vec<u8>) -> Option<Self> {
        Self::new(key, OPEN.to_vec())
    }

    /// Returns `None` unless `before` is after `from`.
    pub(super) fn between(from: Vec<u8>, before: Vec<u8>) -> Option<Self> {
        if from < before { Self::new(from, before) } else { None }
    }

    /// Returns the `key` and `range_end` of a request.
    #[must_use]
    pub fn into_request(self) -> (Vec<u8>, Vec<u8>) {
        (self.key, self.range_end)
    }

    /// Whether this key is among the keys.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        match &self.range_end[..] {
            [] => key == self.key,
            OPEN => key >= &self.key[..],
            end => (&self.key[..]..end).contains(&key),
        }
    }

    /// Whether any key is in both.
    #[must_use]
    pub fn overlaps(&self, other: &Self) -> bool {
        self.contains(&other.key) || other.contains(&self.key)
    }

    /// Returns the fields with which a file names these keys.
    #[must_use]
    pub fn fields(&self) -> Vec<(&'static str, String)> {
        let key = name::escape(&self.key);
        match &self.range_end[..] {
            [] => vec![("key", key)],
            OPEN if self.key == OPEN => vec![("keys", "all".to_owned())],
            OPEN => vec![("from-key", key)],
            end if end == prefix_end(&self.key) => vec![("prefix", key)],
            end => vec![("from", key), ("before", name::escape(end))],
        }
    }
}

impl fmt::Display for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Self::all() {
            return f.write_str("all keys");
        }
        let fields = self.fields().into_iter().map(|(name, key)| format!("{name} \"{key}\""));
        f.write_str(&Vec::from_iter(fields).join(" "))
    }
}

/// Whether keys may be read, and whether they may be written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Allow {
    /// Gets and watches.
    pub read: bool,
    /// Puts and deletes.
    pub write: bool,
}

impl Allow {
    /// Nothing.
    pub const NONE: Self = Self { read: false, write: false };
    /// Only reading.
    pub const READ: Self = Self { read: true, write: false };
    /// Only writing.
    pub const WRITE: Self = Self { read: false, write: true };
    /// Reading and writing.
    pub const BOTH: Self = Self { read: true, write: true };

    /// Returns what either allows.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        Self { read: self.read || other.read, write: self.write || other.write }
    }

    /// Returns what only `self` allows.
    #[must_use]
    pub fn without(self, other: Self) -> Self {
        Self { read: self.read && !other.read, write: self.write && !other.write }
    }

    /// Returns the word of files and of `etcdctl role grant-permission`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::NONE => "nothing",
            Self::READ => "read",
            Self::WRITE => "write",
            Self::BOTH => "readwrite",
        }
    }
}
