//! A request's time and author. Its log entry carries them in a field that etcd ignores.
//!
//! Invariants: any bytes are a valid [`Author`]; what cannot be read is unknown.
//! Source:     docs/format/authors.md.

use std::net::IpAddr;

use crate::entry::delimited_fields;

/// Number of the field, in v3 and v2 requests alike, and its encoded tag.
pub const FIELD: u32 = 2000;
const TAG: [u8; 2] = [0x82, 0x7d];
const TIME_BYTES: usize = 6;
/// Longer names are truncated, so that the length of a stamp takes one byte.
const NAME_MAX_BYTES: usize = 96;
/// Size in bytes of the largest encoded author.
pub const AUTHOR_MAX_BYTES: usize = 1 + 16 + NAME_MAX_BYTES;

const CAUSE_MASK: u8 = 0b111;
const HAS_IPV4: u8 = 1 << 3;
const HAS_IPV6: u8 = 1 << 4;
const BY_CERTIFICATE: u8 = 1 << 5;

/// Why a change was made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Cause {
    /// A client requested it.
    #[default]
    Client = 0,
    /// A lease or a v2 key has expired.
    Expiry = 1,
    /// A client requested it and marked it as a revert of earlier changes.
    Revert = 2,
}

impl Cause {
    /// Returns the word for this cause in the API and in the tools.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Client => "client",
            Self::Expiry => "expiry",
            Self::Revert => "revert",
        }
    }
}

/// Who made a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Author<'a> {
    /// Why the request was made.
    pub cause: Cause,
    /// The address from which the client was connected; `None` on a Unix socket.
    pub address: Option<IpAddr>,
    /// The user, or else the common name in the client's certificate; empty if there is neither.
    pub name: &'a str,
    /// Whether `name` is that of a certificate, and not of a user.
    pub is_certificate: bool,
}

impl<'a> Author<'a> {
    /// The author of all expirations.
    pub const EXPIRY: Self =
        Self { cause: Cause::Expiry, address: None, name: "", is_certificate: false };

    /// Returns an upper bound for the size in bytes of a stamp with this author.
    #[inline]
    #[must_use]
    pub fn field_max_bytes(&self) -> usize {
        TAG.len() + 1 + TIME_BYTES + AUTHOR_MAX_BYTES - NAME_MAX_BYTES + self.name.len()
    }

    /// Appends the encoded author, which takes at most [`AUTHOR_MAX_BYTES`].
    pub fn encode(&self, out: &mut Vec<u8>) {
        let flags = self.cause as u8 | if self.is_certificate { BY_CERTIFICATE } else { 0 };
        match self.address.map(|address| address.to_canonical()) {
            None => out.push(flags),
            Some(IpAddr::V4(address)) => {
                let [a, b, c, d] = address.octets();
                out.extend_from_slice(&[flags | HAS_IPV4, a, b, c, d]);
            }
            Some(IpAddr::V6(address)) => {
                out.push(flags | HAS_IPV6);
                out.extend_from_slice(&address.octets());
            }
        }
        let mut end = self.name.len().min(NAME_MAX_BYTES);
        while !self.name.is_char_boundary(end) {
            end -= 1;
        }
        out.extend_from_slice(&self.name.as_bytes()[..end]);
    }

    /// Decodes an author.
    #[must_use]
    pub fn decode(bytes: &'a [u8]) -> Self {
        let (&flags, rest) = bytes.split_first().unwrap_or((&0, &[]));
        let (address, name) = match (rest.split_first_chunk::<4>(), rest.split_first_chunk::<16>())
        {
            (Some((address, name)), _) if flags & HAS_IPV4 != 0 => (Some((*address).into()), name),
            (_, Some((address, name))) if flags & HAS_IPV6 != 0 => (Some((*address).into()), name),
            _ => (None, rest),
        };
        let cause =
            [Cause::Expiry, Cause::Revert].into_iter().find(|it| *it as u8 == flags & CAUSE_MASK);
        Self {
            cause: cause.unwrap_or_default(),
            address,
            name: str::from_utf8(name).unwrap_or_default(),
            is_certificate: flags & BY_CERTIFICATE != 0,
        }
    }
}

/// When and by whom a request was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp<'a> {
    /// The time on the member that proposed the request, in milliseconds; 0 if it is unknown.
    pub unix_ms: u64,
    /// The encoded [`Author`], of at most [`AUTHOR_MAX_BYTES`].
    pub author: &'a [u8],
}

impl<'a> Stamp<'a> {
    /// Returns the stamp in the data of a normal log entry.
    #[must_use]
    pub fn of(data: &'a [u8]) -> Option<Self> {
        let (_, field) = delimited_fields(data).find(|(number, _)| *number == FIELD)?;
        let (&[a, b, c, d, e, f], author) = field.split_first_chunk::<TIME_BYTES>()?;
        let unix_ms = u64::from_be_bytes([0, 0, a, b, c, d, e, f]);
        (author.len() <= AUTHOR_MAX_BYTES).then_some(Self { unix_ms, author })
    }
}

/// Appends a stamp to an encoded request.
pub fn append(request: &mut Vec<u8>, unix_ms: u64, author: &Author<'_>) {
    let [_, _, a, b, c, d, e, f] = unix_ms.to_be_bytes();
    let length_at = request.len() + TAG.len();
    request.extend_from_slice(&[TAG[0], TAG[1], 0, a, b, c, d, e, f]);
    author.encode(request);
    request[length_at] = (request.len() - length_at - 1).to_le_bytes()[0];
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::*;
    use crate::entry::decode_payload;
    use crate::etcdserverpb::{InternalRaftRequest, PutRequest};
    use crate::v2_request::V2Request;

    fn requests(value: &[u8]) -> [Vec<u8>; 2] {
        let put =
            PutRequest { key: "k".into(), value: value.to_vec().into(), ..Default::default() };
        let (method, val) = ("PUT".into(), String::from_utf8_lossy(value).into());
        [
            InternalRaftRequest { put: Some(put), ..Default::default() }.encode_to_vec(),
            V2Request { method, path: "/1/k".into(), val, ..Default::default() }.encode().to_vec(),
        ]
    }

    #[test]
    fn an_appended_author_stamp_is_readable_and_leaves_the_request_unchanged() {
        let (long, address) = ("ü".repeat(200), |text: &str| text.parse().ok());
        let user = Author { address: address("10.0.0.1"), name: "ada", ..Author::default() };
        let of_ipv6 = Author { address: address("fd00::1"), is_certificate: true, ..user };
        for (author, expected) in [
            (Author::EXPIRY, Author::EXPIRY),
            (Author { address: address("::ffff:10.0.0.1"), ..user }, user),
            (Author { name: &long, ..of_ipv6 }, Author { name: &long[..96], ..of_ipv6 }),
        ] {
            for plain in requests(b"v") {
                let mut stamped = plain.clone();
                append(&mut stamped, 1_800_000_000_123, &author);
                let stamp = Stamp::of(&stamped).unwrap();
                assert_eq!(
                    (stamp.unix_ms, Author::decode(stamp.author)),
                    (1_800_000_000_123, expected)
                );
                assert!(stamped.len() - plain.len() <= author.field_max_bytes());
                assert_eq!(decode_payload(&stamped.into()), decode_payload(&plain.into()));
            }
        }
    }

    #[test]
    fn an_author_stamp_inside_a_value_is_ignored() {
        let mut value = Vec::new();
        append(&mut value, 1, &Author { name: "root", ..Author::default() });
        assert!(requests(&value).iter().all(|request| Stamp::of(request).is_none()));
    }
}
