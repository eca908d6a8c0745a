//! Ranges of keys, as given in the fields `key` and `range_end` of requests.

use bytes::Bytes;

/// A range of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyRange {
    /// A single key. In the request, `range_end` is empty.
    One(Bytes),
    /// All keys with `start <= key < end`; no key when `end <= start`.
    Interval(Bytes, Bytes),
    /// All keys from a start key on. In the request, `range_end` is one zero byte.
    From(Bytes),
}

impl KeyRange {
    /// Returns the range that the fields `key` and `range_end` of a request describe.
    #[must_use]
    pub fn from_request(key: Bytes, range_end: Bytes) -> Self {
        if range_end.is_empty() {
            Self::One(key)
        } else if range_end.as_ref() == [0] {
            Self::From(key)
        } else {
            Self::Interval(key, range_end)
        }
    }

    /// Returns whether the range contains `key`.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        match self {
            Self::One(one) => one.as_ref() == key,
            Self::Interval(start, end) => start.as_ref() <= key && key < end.as_ref(),
            Self::From(start) => start.as_ref() <= key,
        }
    }

    /// Returns the exclusive end, unless the range is open.
    #[must_use]
    pub fn end(&self) -> Option<Bytes> {
        match self {
            Self::One(key) => Some(Self::successor(key)),
            Self::Interval(_, end) => Some(end.clone()),
            Self::From(_) => None,
        }
    }

    /// Returns the lowest key that is greater than `key`.
    #[must_use]
    pub fn successor(key: &[u8]) -> Bytes {
        [key, &[0]].concat().into()
    }

    /// Returns the lowest key that the range can contain.
    #[must_use]
    pub fn start(&self) -> &Bytes {
        match self {
            Self::One(start) | Self::Interval(start, _) | Self::From(start) => start,
        }
    }
}
