//! DNS names, and the paths of their keys.

use std::fmt;
use std::sync::Arc;

const LABEL_MAX_BYTES: usize = 63;
/// Maximum length of a name in a packet.
const NAME_MAX_BYTES: usize = 255;

/// A name in lower case, stored as in a packet: each label prefixed with its length, then a zero.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name(Arc<[u8]>);

impl Name {
    /// Joins labels from left to right. Returns `None` if a label is empty or too long, or if the
    /// whole name is too long.
    pub fn from_labels<'a>(labels: impl IntoIterator<Item = &'a [u8]>) -> Option<Self> {
        let mut bytes = [0; NAME_MAX_BYTES];
        let mut len = 0;
        for label in labels {
            if !(1..=LABEL_MAX_BYTES).contains(&label.len()) {
                return None;
            }

            let room = bytes.get_mut(len..=len + label.len())?;
            room[0] = u8::try_from(label.len()).ok()?;
            room[1..].copy_from_slice(label);
            room[1..].make_ascii_lowercase();
            len += room.len();
        }

        // The byte at `len` is still zero, and ends the name.
        bytes.get(..=len).map(|bytes| Self(bytes.into()))
    }

    /// Parses dot-separated labels, with an optional trailing dot. `.` is the root.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "." => Self::from_labels([]),
            _ => Self::from_labels(
                text.strip_suffix('.').unwrap_or(text).split('.').map(str::as_bytes),
            ),
        }
    }

    /// Returns the name in wire format, without compression.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns the suffixes of [`Name::as_bytes`] that are names: this one, its parent, and so on
    /// to the root.
    pub fn suffixes(&self) -> impl Iterator<Item = &[u8]> {
        std::iter::successors(Some(self.as_bytes()), |name| {
            (name[0] > 0).then(|| &name[1 + usize::from(name[0])..])
        })
    }

    /// Whether this name is `other`, or under it.
    pub(crate) fn is_within(&self, other: &Self) -> bool {
        self.suffixes().any(|suffix| suffix == other.as_bytes())
    }

    /// Prepends dot-separated labels: `ns.dns` and `shop.lan` give `ns.dns.shop.lan`. Returns
    /// `None` if the result is too long.
    pub(crate) fn below(&self, labels: &str) -> Option<Self> {
        Self::from_labels(labels.split('.').map(str::as_bytes).chain(self.labels()))
    }

    /// Whether this is a reverse lookup name for an address or a network.
    pub(crate) fn is_reverse(&self) -> bool {
        self.suffixes()
            .any(|suffix| matches!(suffix, b"\x07in-addr\x04arpa\0" | b"\x03ip6\x04arpa\0"))
    }

    /// Returns the etcd key for this name, without the configured key prefix: `/lan/shop/web` for
    /// `web.shop.lan`.
    pub(crate) fn path(&self) -> Vec<u8> {
        // The path has a slash for each length byte of the name, and the labels in reverse order.
        // So start with all slashes, and copy the labels in from the end.
        let mut path = vec![b'/'; self.0.len() - 1];
        let mut end = path.len();
        for label in self.labels() {
            path[end - label.len()..end].copy_from_slice(label);
            end -= label.len() + 1;
        }
        path
    }

    /// Returns the labels from left to right.
    pub(crate) fn labels(&self) -> impl Iterator<Item = &[u8]> {
        let labels = self.suffixes().map(|name| &name[1..][..usize::from(name[0])]);
        labels.take_while(|label| !label.is_empty())
    }
}

impl fmt::Debug for Name {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.labels().try_for_each(|label| write!(formatter, "{}.", label.escape_ascii()))
    }
}
