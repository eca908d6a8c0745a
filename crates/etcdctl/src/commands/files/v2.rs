//! v2's tree as a sorted list, in which a directory is a key that ends with a slash.

mod read;
mod undo;
mod write;

use std::collections::BTreeMap;

use bytes::Bytes;
use cli::{Stop, escape};
use keyfile::Entry;

use super::source::Wanted;
use super::store::Stored;
use crate::shared::session::BAD_ARGUMENTS;
use crate::shared::v2_keys;

pub(super) use read::{Tree, read_file, read_whole};
pub(super) use write::apply;

/// The limits of etch's members for a path. Go's etcd has none, but fails later on larger ones.
const PATH_MAX_BYTES: usize = 31_998;
const PATH_ELEMENTS_MAX: usize = 255;

/// Returns the directory that an argument names, with a slash at both ends.
pub(super) fn directory(argument: &[u8]) -> Result<Vec<u8>, Stop> {
    let mut path = v2_keys::path(argument);
    if !path.ends_with(b"/") {
        path.push(b'/');
    }

    match check_path(&path) {
        Ok(()) => Ok(path),
        Err(reason) => Err(Stop::error(BAD_ARGUMENTS, format!("{} {reason}", escape(argument)))),
    }
}

/// Rejects a path that the server would change. `/$UNSET/` would be the root, and a name with `..`
/// could leave the prefix.
fn check_path(path: &[u8]) -> Result<(), &'static str> {
    let Ok(path) = str::from_utf8(path) else { return Err("is not UTF-8, which v2 requires") };
    let elements = || path.split_terminator('/').skip(1);

    if elements().any(|element| matches!(element, "" | "." | "..")) {
        return Err("is not a v2 path, because a part of it is empty, . or ..");
    }
    if path.len() > PATH_MAX_BYTES || elements().count() > PATH_ELEMENTS_MAX {
        return Err("is too long or too deep for v2");
    }
    Ok(())
}

fn is_directory(key: &[u8]) -> bool {
    key.ends_with(b"/")
}

/// Finds a node in a sorted list.
fn find<'a>(nodes: &'a [Stored], key: &[u8]) -> Option<&'a Stored> {
    nodes.binary_search_by(|node| node.key[..].cmp(key)).ok().map(|index| &nodes[index])
}

/// Returns the directory with the name of a key, or the key with the name of a directory.
fn namesake(key: &[u8]) -> Vec<u8> {
    key.strip_suffix(b"/").map_or_else(|| [key, b"/"].concat(), <[u8]>::to_vec)
}

/// Returns the directories between a prefix and a key, without either of them.
fn ancestors<'a>(prefix: &[u8], key: &'a Bytes) -> impl Iterator<Item = Bytes> + use<'a> {
    let ends = (prefix.len() + 1..key.len()).filter(|end| key[end - 1] == b'/');
    ends.map(|end| key.slice(..end))
}

/// Rejects what v2 cannot store, and adds an entry for each directory that contains other entries.
pub(super) fn check_and_add_directories(wanted: &mut Wanted) -> Result<(), Stop> {
    let mut directories = BTreeMap::new();
    for Entry { key, value, location } in &wanted.entries {
        check_path(key).map_err(|reason| wanted.invalid_key(key, reason))?;
        if str::from_utf8(value).is_err() {
            return Err(wanted.invalid_key(key, "has a binary value, which v2 cannot return"));
        }
        if key[..] == wanted.prefix[..] || (is_directory(key) && !value.is_empty()) {
            return Err(wanted.invalid_key(key, "is a directory in v2, and cannot have a value"));
        }

        for directory in ancestors(&wanted.prefix, key) {
            directories.entry(directory).or_insert_with(|| location.clone());
        }
    }

    directories.retain(|key, _| wanted.find(key).is_none());
    let entries =
        directories.into_iter().map(|(key, location)| Entry { key, value: Bytes::new(), location });
    wanted.entries.extend(entries);
    wanted.entries.sort_by(|left, right| left.key.cmp(&right.key));

    let is_both =
        |entry: &&Entry| is_directory(&entry.key) && wanted.find(&namesake(&entry.key)).is_some();
    match wanted.entries.iter().find(is_both) {
        Some(entry) => {
            let key = namesake(&entry.key);
            Err(wanted.invalid_key(&key, "cannot be both a key and a directory in v2"))
        }
        None => Ok(()),
    }
}

/// Returns the nodes that an export consists of: all keys, and the directories that are empty.
pub(super) fn exported(nodes: &[Stored]) -> impl Iterator<Item = &Stored> {
    // In a sorted list, a directory is followed by its first child.
    let followers = nodes.iter().skip(1).map(Some).chain([None]);
    nodes.iter().zip(followers).filter_map(|(node, next)| {
        let is_parent =
            is_directory(&node.key) && next.is_some_and(|it| it.key.starts_with(&node.key));
        (!is_parent).then_some(node)
    })
}
