//! Revisions of the key-value store, and their encoding as 17- or 18-byte row keys in the bucket
//! `key`.

use std::fmt;
use std::ops::{Add, AddAssign, Sub};

/// Length in bytes of the row key for a put.
const LIVE_LEN: usize = 17;
/// Length in bytes of the row key for a delete.
const TOMBSTONE_LEN: usize = 18;

/// A revision of the key-value store. An empty store has revision 1, and each request that changes
/// keys adds 1. As in etcd, a request names the newest revision with 0 or less, and a store that was
/// never compacted reports -1 as its compacted revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Revision(pub i64);

impl Revision {
    /// Earlier than every change; in a request, "not given".
    pub const ZERO: Self = Self(0);
    /// Later than every change.
    pub const MAX: Self = Self(i64::MAX);
}

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Add<i64> for Revision {
    type Output = Self;

    #[inline]
    fn add(self, count: i64) -> Self {
        Self(self.0 + count)
    }
}

impl AddAssign<i64> for Revision {
    #[inline]
    fn add_assign(&mut self, count: i64) {
        self.0 += count;
    }
}

impl Sub<i64> for Revision {
    type Output = Self;

    #[inline]
    fn sub(self, count: i64) -> Self {
        Self(self.0 - count)
    }
}

/// The revision of one change of a key: `main` is the revision of the store, and `sub` is the
/// position of the change within its transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RevKey {
    /// Revision of the store after the transaction, at least 1.
    pub main: Revision,
    /// Position of the change within its transaction, from 0.
    pub sub: i64,
}

impl RevKey {
    /// Creates a revision from the revision of the store and the position within the transaction.
    #[must_use]
    pub fn new(main: Revision, sub: i64) -> Self {
        Self { main, sub }
    }

    /// Returns the row key for a put: `main`, the character `_`, and `sub`. Both numbers are in
    /// big-endian order (internals/disk-formats.md).
    #[must_use]
    pub fn to_live(self) -> [u8; LIVE_LEN] {
        let mut out = [0; LIVE_LEN];
        out[..8].copy_from_slice(&self.main.0.to_be_bytes());
        out[8] = b'_';
        out[9..].copy_from_slice(&self.sub.to_be_bytes());
        out
    }

    /// Returns the row key for a delete: the row key for a put, followed by `t`.
    #[must_use]
    pub fn to_tombstone(self) -> [u8; TOMBSTONE_LEN] {
        let mut out = [b't'; TOMBSTONE_LEN];
        out[..LIVE_LEN].copy_from_slice(&self.to_live());
        out
    }

    /// Parses the key of a row in the bucket `key`. The returned flag is true if the row records a
    /// delete. Returns `None` for a malformed key.
    #[must_use]
    pub fn parse(bytes: &[u8]) -> Option<(Self, bool)> {
        let tombstone = match bytes.len() {
            LIVE_LEN => false,
            TOMBSTONE_LEN if bytes[LIVE_LEN] == b't' => true,
            _ => return None,
        };
        if bytes[8] != b'_' {
            return None;
        }
        let main = i64::from_be_bytes(bytes[..8].try_into().ok()?);
        let sub = i64::from_be_bytes(bytes[9..LIVE_LEN].try_into().ok()?);
        (main >= 0 && sub >= 0).then_some((Self { main: Revision(main), sub }, tombstone))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn revision_keys_survive_a_round_trip() {
        let revision = RevKey::new(Revision(2), 7);
        assert_eq!(RevKey::parse(&revision.to_live()), Some((revision, false)));
        assert_eq!(RevKey::parse(&revision.to_tombstone()), Some((revision, true)));
    }

    #[test]
    fn parse_refuses_malformed_keys() {
        let mut wrong_separator = RevKey::new(Revision(1), 0).to_live();
        wrong_separator[8] = b'-';
        let negative = RevKey::new(Revision(-1), 0).to_live();
        for bytes in [&b""[..], &[0; 16], &[0; 19], &wrong_separator, &negative] {
            assert_eq!(RevKey::parse(bytes), None, "{bytes:?}");
        }
    }
}
