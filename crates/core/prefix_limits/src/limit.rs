//! A limit, and its form as a permission.

use std::collections::BTreeMap;
use std::num::NonZeroU64;

/// The role whose permissions are the limits.
pub const ROLE: &str = "etch-limits";
/// The most prefixes that `etcdctl` gives a limit. Each change rewrites the whole role.
pub const LIMITS_MAX: usize = 1000;

/// No application's keys begin with this, so the role allows nothing even if a user gets it.
const KEY_PREFIX: &[u8] = b"\0etch-limit ";

/// What may be written under a prefix.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limit {
    /// Bytes per second.
    pub rate: Option<NonZeroU64>,
    /// Bytes of live keys and values.
    pub size: Option<NonZeroU64>,
}

impl Limit {
    /// Returns the `key` and `range_end` of the permission that stores this limit.
    #[must_use]
    pub fn encode(self, prefix: &[u8]) -> (Vec<u8>, Vec<u8>) {
        let [rate, size] = [self.rate, self.size].map(|number| number.map_or(0, NonZeroU64::get));
        let key = [KEY_PREFIX, prefix].concat();
        let range_end = [&key[..], format!("\0 rate={rate} size={size}").as_bytes()].concat();
        (key, range_end)
    }

    /// Returns the prefix and the limit in a permission, or `None` if it has none.
    #[must_use]
    pub fn decode<'a>(key: &'a [u8], range_end: &[u8]) -> Option<(&'a [u8], Self)> {
        let prefix = key.strip_prefix(KEY_PREFIX)?;
        let numbers = str::from_utf8(range_end.strip_prefix(key)?).ok()?;
        let (rate, size) = numbers.strip_prefix("\0 rate=")?.split_once(" size=")?;

        let number = |text: &str| text.parse().ok().map(NonZeroU64::new);
        Some((prefix, Self { rate: number(rate)?, size: number(size)? }))
    }

    /// Returns the limits in the permissions of [`ROLE`], by prefix.
    ///
    /// A change adds the new permission before it removes the old one. Meanwhile the lower numbers hold.
    pub fn all<'a>(
        permissions: impl Iterator<Item = (&'a [u8], &'a [u8])>,
    ) -> BTreeMap<Vec<u8>, Self> {
        let lower = |one: Option<NonZeroU64>, other| one.into_iter().chain(other).min();

        let mut limits = BTreeMap::<Vec<u8>, Self>::new();
        for (prefix, limit) in
            permissions.filter_map(|(key, range_end)| Self::decode(key, range_end))
        {
            let known = limits.entry(prefix.to_vec()).or_default();
            *known =
                Self { rate: lower(known.rate, limit.rate), size: lower(known.size, limit.size) };
        }
        limits
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(rate: u64, size: u64) -> Limit {
        Limit { rate: NonZeroU64::new(rate), size: NonZeroU64::new(size) }
    }

    #[test]
    fn the_stored_form_is_fixed() {
        let (key, range_end) = limit(200, 0).encode(b"/ml/");
        assert_eq!(key, b"\0etch-limit /ml/");
        assert_eq!(range_end, b"\0etch-limit /ml/\0 rate=200 size=0");
    }

    #[test]
    fn the_lower_of_two_limits_holds_and_other_permissions_are_ignored() {
        let prefix = b"\xff\0 rate=1 size=1";
        let stored = [
            limit(5, 0).encode(prefix),
            limit(7, 9).encode(prefix),
            (b"a".to_vec(), b"b".to_vec()),
        ];
        let limits = Limit::all(stored.iter().map(|(key, end)| (&key[..], &end[..])));
        assert_eq!(limits, [(prefix.to_vec(), limit(5, 9))].into());
    }
}
