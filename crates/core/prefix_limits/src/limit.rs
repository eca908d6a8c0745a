//! A limit, and its form as a permission.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;

/// The role whose permissions are the limits.
pub const ROLE: &str = "etch-limits";
/// The most prefixes that `etcdctl` gives a limit. Each change rewrites the whole role.
pub const LIMITS_MAX: usize = 1000;

/// No application's keys begin with this, so the role allows nothing even if a user gets it.
const KEY_PREFIX: &[u8] = b"\0etch-limit ";

/// What may be written under a prefix.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Limit {
    /// Bytes per second.
    pub rate: Option<NonZeroU64>,
    /// Bytes of live keys and values.
    pub size: Option<NonZeroU64>,
}

/// A limit as one permission stores it.
///
/// No call replaces a permission, so a change adds the new one before it removes the old one. Of the
/// permissions of one prefix, the greatest holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StoredLimit<'a> {
    /// The limited prefix.
    pub prefix: &'a [u8],
    /// One more than that of the limit which it replaces.
    pub version: u64,
    /// The limit.
    pub limit: Limit,
}

impl<'a> StoredLimit<'a> {
    /// Returns the `key` and `range_end` of the permission.
    #[must_use]
    pub fn encode(self) -> (Vec<u8>, Vec<u8>) {
        let Self { prefix, version, limit } = self;
        let [rate, size] = [limit.rate, limit.size].map(|number| number.map_or(0, NonZeroU64::get));
        let key = [KEY_PREFIX, prefix].concat();
        let numbers = format!("\0 version={version} rate={rate} size={size}");
        let range_end = [&key[..], numbers.as_bytes()].concat();
        (key, range_end)
    }

    /// Returns `None` if the permission is not a limit.
    #[must_use]
    pub fn decode(key: &'a [u8], range_end: &[u8]) -> Option<Self> {
        let prefix = key.strip_prefix(KEY_PREFIX)?;
        let numbers = str::from_utf8(range_end.strip_prefix(key)?).ok()?;
        let (version, numbers) = numbers.strip_prefix("\0 version=")?.split_once(" rate=")?;
        let (rate, size) = numbers.split_once(" size=")?;

        let number = |text: &str| text.parse().ok().map(NonZeroU64::new);
        let limit = Limit { rate: number(rate)?, size: number(size)? };
        Some(Self { prefix, version: version.parse().ok()?, limit })
    }
}

/// Returns the limits that hold, by prefix, from the permissions of [`ROLE`].
pub fn limits_in<'a>(
    permissions: impl Iterator<Item = (&'a [u8], &'a [u8])>,
) -> BTreeMap<Vec<u8>, Limit> {
    let stored = permissions.filter_map(|(key, range_end)| StoredLimit::decode(key, range_end));

    // The greatest of each prefix comes last, and replaces the others.
    let mut limits = BTreeMap::new();
    for StoredLimit { prefix, limit, .. } in BTreeSet::from_iter(stored) {
        limits.insert(prefix.to_vec(), limit);
    }
    limits
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(prefix: &[u8], version: u64, rate: u64) -> StoredLimit<'_> {
        StoredLimit { prefix, version, limit: Limit { rate: NonZeroU64::new(rate), size: None } }
    }

    #[test]
    fn the_stored_form_is_fixed() {
        let (key, range_end) = stored(b"/ml/", 1, 200).encode();
        assert_eq!(key, b"\0etch-limit /ml/");
        assert_eq!(range_end, b"\0etch-limit /ml/\0 version=1 rate=200 size=0");
    }

    #[test]
    fn the_latest_version_holds_and_other_permissions_are_ignored() {
        let prefix = b"\xff\0 version=1 rate=1 size=1";
        let [new, old] = [stored(prefix, 10, 5), stored(prefix, 9, 7)];
        let permissions = [new.encode(), old.encode(), (b"a".to_vec(), b"b".to_vec())];
        let limits = limits_in(permissions.iter().map(|(key, end)| (&key[..], &end[..])));
        assert_eq!(limits, [(prefix.to_vec(), new.limit)].into());
    }
}
