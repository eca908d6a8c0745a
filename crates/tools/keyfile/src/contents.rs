//! The keys that a source stands for.

use std::path::PathBuf;

use bytes::Bytes;

use crate::layers::{Container, Shape};
use crate::{BYTES_MAX, Error, KEYS_MAX, Location, Problem, Skipped, name};

/// How the names in a source become keys.
#[derive(Clone, Copy, Debug, Default)]
pub struct Naming<'a> {
    /// Each key begins with this prefix.
    pub prefix: &'a [u8],
    /// All names must begin with this prefix, which is removed from them. Without it, only full
    /// names are checked: they must begin with `prefix`, and are keys as they stand.
    pub strip: Option<&'a [u8]>,
}

/// A key with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The whole key, with the prefix.
    pub key: Bytes,
    /// The value.
    pub value: Bytes,
    /// Where the source names the key.
    pub location: Location,
}

/// What was read from a source.
#[derive(Debug, Default)]
pub struct Contents {
    /// The entries, sorted by key. No key occurs twice.
    pub entries: Vec<Entry>,
    /// The keys of all that was left out.
    pub skipped: Skipped,
    /// The number of a listing's keys that were left out because they had a lease or were locks.
    pub leased: usize,
    /// A directory's hidden and backup files, which were left out. Git's own are not listed.
    pub skipped_files: Vec<PathBuf>,
    /// A subdirectory with nothing in it, such as a submodule that is not checked out.
    pub empty_directory: Option<PathBuf>,
    pub(crate) containers: Vec<Container>,
}

/// What a name in a source is relative to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum NameKind {
    /// The name continues the prefix.
    Relative,
    /// The name begins with the prefix, which has no leading slash. It is relative, unless all names
    /// are like that: then the file may be an export of the console.
    Doubtful,
    /// The name is a whole key.
    Full,
    /// The name is a whole key of Consul, whose keys never begin with a slash.
    Consul,
}

/// Builds [`Contents`] within the limits.
pub(crate) struct Collector<'a> {
    naming: Naming<'a>,
    pub(crate) contents: Contents,
    /// The size of the names and values so far.
    bytes: usize,
    /// The number of [`NameKind::Doubtful`] names.
    doubtful: usize,
}

impl<'a> Collector<'a> {
    pub(crate) fn new(naming: Naming<'a>) -> Self {
        Self { naming, contents: Contents::default(), bytes: 0, doubtful: 0 }
    }

    /// Classifies a name as it is spelled in YAML or JSON. An export avoids all but relative names by
    /// escaping their first byte.
    pub(crate) fn kind_of(&self, spelled: &str) -> NameKind {
        let Naming { prefix, strip } = self.naming;
        if spelled.starts_with('/') {
            NameKind::Full
        } else if strip.is_none() && !prefix.is_empty() && spelled.as_bytes().starts_with(prefix) {
            NameKind::Doubtful
        } else {
            NameKind::Relative
        }
    }

    /// Returns how many more bytes of names and values may be added.
    pub(crate) fn bytes_left(&self) -> usize {
        BYTES_MAX.saturating_sub(self.bytes)
    }

    pub(crate) fn add(
        &mut self,
        name: &[u8],
        kind: NameKind,
        value: Bytes,
        location: Location,
    ) -> Result<(), Error> {
        self.bytes += name.len() + value.len();
        if self.bytes > BYTES_MAX || self.contents.entries.len() == KEYS_MAX {
            return Err(Error { location, problem: Problem::TooLarge });
        }

        self.doubtful += usize::from(kind == NameKind::Doubtful);
        match self.key(name, kind) {
            Ok(key) => self.contents.entries.push(Entry { key, value, location }),
            Err(problem) => return Err(Error { location, problem }),
        }
        Ok(())
    }

    /// Records a map or list, whose entries begin at the index `first`.
    pub(crate) fn add_container(&mut self, path: &str, shape: Shape, first: usize) {
        // The container may be the prefix itself, or above it. Its entries are checked on their own.
        let key_of = |path: &str| self.key(&name::unescape(path), self.kind_of(path));
        let Ok(mut key) = key_of(path).or_else(|_| key_of(&format!("{path}/"))) else { return };

        // A copy for each level of a deep tree could take more memory than all keys.
        if let Some(entry) = self.contents.entries.get(first)
            && entry.key.starts_with(&key)
        {
            key = entry.key.slice(..key.len());
        }
        self.contents.containers.push(Container { key, shape });
    }

    /// Leaves out a key of a listing. Without its lease, a lock or a registration would stay for ever.
    pub(crate) fn skip_leased(&mut self, name: &[u8], kind: NameKind) {
        self.contents.leased += 1;
        self.contents.skipped.keys.extend(self.key(name, kind));
    }

    /// Leaves out a file, or a directory with all that is in it.
    pub(crate) fn skip_tree(&mut self, name: &[u8]) {
        let key = self.key(name, NameKind::Relative);
        let prefix = self.key(&[name, b"/"].concat(), NameKind::Relative);
        self.contents.skipped.keys.extend(key);
        self.contents.skipped.prefixes.extend(prefix);
    }

    fn key(&self, name: &[u8], kind: NameKind) -> Result<Bytes, Problem> {
        let Naming { prefix, strip } = self.naming;
        let mut removed = match (strip, kind) {
            (Some(strip), _) => strip,
            (None, NameKind::Relative | NameKind::Doubtful) => &[],
            (None, NameKind::Full | NameKind::Consul) => prefix,
        };
        if kind == NameKind::Consul && !name.starts_with(b"/") {
            removed = removed.strip_prefix(b"/").unwrap_or(removed);
        }

        let Some(rest) = name.strip_prefix(removed) else {
            return Err(Problem::OutsidePrefix {
                name: name::escape(name),
                prefix: name::escape(removed),
            });
        };
        if prefix.is_empty() && rest.is_empty() {
            return Err(Problem::EmptyKey);
        }
        Ok([prefix, rest].concat().into())
    }

    /// Sorts the entries, and rejects a key that has two of them.
    pub(crate) fn finish(mut self) -> Result<Contents, Error> {
        let entries = &mut self.contents.entries;
        if let Some(first) = entries.first()
            && self.doubtful == entries.len()
        {
            let problem = Problem::RepeatedPrefix(name::escape(self.naming.prefix));
            return Err(Error { location: first.location.clone(), problem });
        }

        // The sort is stable, so the error points at the later entry.
        entries.sort_by(|left, right| left.key.cmp(&right.key));

        if let Some([_, later]) = entries.windows(2).find(|pair| pair[0].key == pair[1].key) {
            let problem = Problem::RepeatedKey(name::escape(&later.key));
            return Err(Error { location: later.location.clone(), problem });
        }
        Ok(self.contents)
    }
}
