//! Paths in the tree. They are absolute and have no empty, `.` or `..` elements.

use std::borrow::Cow;

use types::{V2Code, V2Error};

/// The top-level directory (*namespace*) that holds the cluster's own data.
pub const CLUSTER: &str = "/0";
/// The top-level directory (*namespace*) that holds user keys. Clients do not see it: their key
/// `/foo` is stored as `/1/foo`.
pub const KEYS: &str = "/1";
/// Maximum number of elements in a path; longer paths are refused with code 210. The limit keeps
/// recursion over the tree from overflowing the stack. Go's etcd has no such limit.
pub const DEPTH_MAX: usize = 256;
/// Maximum length of a path in bytes; longer paths are refused with code 210. A path is a row key,
/// and the database allows keys of up to 32,768 bytes.
pub const BYTES_MAX: usize = 32_000;

/// Returns the shortest path that leads to the same node as `path`: absolute, and without empty,
/// `.` or `..` elements.
#[must_use]
pub fn clean(path: &str) -> Cow<'_, str> {
    if is_surely_clean(path) {
        return Cow::Borrowed(path);
    }

    let mut elements: Vec<&str> = Vec::new();
    for element in path.split('/') {
        match element {
            "" | "." => {}
            ".." => {
                elements.pop();
            }
            _ => elements.push(element),
        }
    }

    let mut out = String::with_capacity(path.len() + 1);
    for element in elements {
        out.push('/');
        out.push_str(element);
    }
    if out.is_empty() {
        out.push('/');
    }
    Cow::Owned(out)
}

/// Like [`clean`], but takes and returns a `String`.
#[must_use]
pub fn into_clean(path: String) -> String {
    match clean(&path) {
        Cow::Borrowed(_) => path,
        Cow::Owned(clean) => clean,
    }
}

/// A quick check whether a path is clean. It may return `false` for a few clean paths, but returns
/// `true` only for clean ones.
fn is_surely_clean(path: &str) -> bool {
    let path = path.as_bytes();
    // Every `.` or `..` element shows as `/.`, and every empty element as `//` or as a trailing
    // slash. The clean path `/.config` contains `/.` too, so `clean` rebuilds it needlessly, but
    // with the right result.
    let is_plain = |pair: &[u8]| pair[0] != b'/' || !matches!(pair[1], b'/' | b'.');
    path.len() > 1
        && path.starts_with(b"/")
        && !path.ends_with(b"/")
        && path.windows(2).all(is_plain)
}

/// The first `end` bytes of a clean path, or the root for 0.
pub(crate) fn until(path: &str, end: usize) -> &str {
    if end == 0 { "/" } else { path.get(..end).unwrap_or(path) }
}

/// The elements of a clean path, starting at the root.
pub fn elements(path: &str) -> impl Iterator<Item = &str> {
    path.split('/').filter(|element| !element.is_empty())
}

/// The parent and the name of a clean path, or `None` for the root.
#[must_use]
pub fn split(path: &str) -> Option<(&str, &str)> {
    let (parent, name) = path.rsplit_once('/')?;
    if name.is_empty() {
        return None;
    }

    let parent = if parent.is_empty() { "/" } else { parent };
    Some((parent, name))
}

/// The path of a child.
#[must_use]
pub fn join(parent: &str, name: &str) -> String {
    if parent == "/" { ["/", name].concat() } else { [parent, "/", name].concat() }
}

/// Whether listings omit a node with this name.
#[must_use]
pub fn is_hidden(name: &str) -> bool {
    name.starts_with('_')
}

/// Whether `path` is the root, [`CLUSTER`] or [`KEYS`]. Requests must not replace or remove these
/// directories.
#[must_use]
pub fn is_read_only(path: &str) -> bool {
    matches!(path, "/" | CLUSTER | KEYS)
}

/// Refuses a path that is too long or has too many elements. `store_index` is used only in the
/// error.
///
/// # Errors
/// Code 210, with the limit in the field `cause`.
pub fn check_limits(path: &str, store_index: u64) -> Result<(), V2Error> {
    let cause = if path.len() > BYTES_MAX {
        format!("key is longer than {BYTES_MAX} bytes")
    } else if elements(path).count() > DEPTH_MAX {
        format!("key has more than {DEPTH_MAX} elements")
    } else {
        return Ok(());
    };
    Err(V2Error::new(V2Code::InvalidForm, cause, store_index))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_normalized_as_in_go() {
        let cases = [
            ("", "/"),
            ("/", "/"),
            ("a", "/a"),
            ("/a/", "/a"),
            ("//a//b", "/a/b"),
            ("/a/./b", "/a/b"),
            ("/a/../b", "/b"),
            ("/../..", "/"),
            ("/a/..b", "/a/..b"),
            ("/a b/;", "/a b/;"),
        ];
        for (path, expected) in cases {
            assert_eq!(clean(path), expected, "{path:?}");
        }
    }

    #[test]
    fn joining_a_split_path_gives_the_original_path() {
        assert_eq!(split("/"), None);
        for (path, parent, name) in [("/a", "/", "a"), ("/a/b", "/a", "b")] {
            assert_eq!(split(path), Some((parent, name)));
            assert_eq!(join(parent, name), path);
        }
    }

    #[test]
    fn paths_are_accepted_exactly_up_to_the_depth_and_length_limits() {
        let deep = "/a".repeat(DEPTH_MAX);
        assert!(check_limits(&deep, 1).is_ok());
        assert_eq!(check_limits(&(deep + "/a"), 7).unwrap_err().index, 7);
        let long = format!("/{}", "x".repeat(BYTES_MAX - 1));
        assert!(check_limits(&long, 1).is_ok());
        assert_eq!(check_limits(&(long + "x"), 1).unwrap_err().code, V2Code::InvalidForm);
    }
}
