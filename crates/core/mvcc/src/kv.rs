//! The encoding of stored `KeyValue` messages. Fields are written in order, without those that are
//! zero. Messages are read without copying.
//!
//! Owns:       nothing.
//! Uses:       `prost`'s varint writer.
//! Never:      copies key or value while reading.
//! Invariants: the bytes written are the same as on every etcd member, because the hashes cover
//!             them.
//! Source:     etcd's v3 API, internals/disk-formats.md.

use std::sync::Arc;

use bytes::{BufMut, Bytes};
use prost::encoding::{encode_varint, encoded_len_varint};
use types::Revision;

/// An encoded `KeyValue` message, as the index stores it. Replies and events share these bytes
/// instead of copying them. Each message has its own allocation and is never a slice of a larger
/// buffer, so a reference to the message keeps no other data in memory.
pub type Pair = Arc<[u8]>;

const VARINT: u64 = 0;
const FIXED64: u64 = 1;
const LENGTH_DELIMITED: u64 = 2;
const FIXED32: u64 = 5;
/// Tag of the first field, the key.
pub(crate) const KEY_TAG: u8 = 0x0a;
/// Varints below this value take a single byte.
const ONE_BYTE_VARINT_END: u8 = 0x80;

/// A parsed `KeyValue` whose key and value borrow from the stored bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KvView<'a> {
    /// User key.
    pub key: &'a [u8],
    /// The main revision of the put that created the key.
    pub create_revision: Revision,
    /// The main revision of the last put.
    pub mod_revision: Revision,
    /// The number of puts since the key was created, including the put that created it.
    pub version: i64,
    /// User value.
    pub value: &'a [u8],
    /// The attached lease, or 0 for none.
    pub lease: i64,
}

/// The bytes are not a valid `KeyValue`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed key-value message at byte {0}")]
pub struct DecodeError(pub usize);

impl<'a> KvView<'a> {
    /// Parses a stored `KeyValue`. Unknown fields are skipped. If a field is repeated, its last
    /// value is used.
    ///
    /// # Errors
    ///
    /// If the bytes are truncated or otherwise malformed, for example if a field has the wrong wire
    /// type or the number 0.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader { bytes, at: 0 };
        let mut view = Self::default();
        while reader.at < bytes.len() {
            // A tag is the field number, followed by three bits for the wire type.
            let tag = reader.varint()?;
            match (tag >> 3, tag & 7) {
                (1, LENGTH_DELIMITED) => view.key = reader.length_delimited()?,
                (2, VARINT) => view.create_revision = Revision(reader.varint()?.cast_signed()),
                (3, VARINT) => view.mod_revision = Revision(reader.varint()?.cast_signed()),
                (4, VARINT) => view.version = reader.varint()?.cast_signed(),
                (5, LENGTH_DELIMITED) => view.value = reader.length_delimited()?,
                (6, VARINT) => view.lease = reader.varint()?.cast_signed(),
                // A known field has the wrong wire type, or the field has the invalid number 0.
                (0..=6, _) => return Err(DecodeError(reader.at)),
                (_, wire_type) => reader.skip(wire_type)?,
            }
        }
        Ok(view)
    }

    /// Encodes the `KeyValue` message in the stored format.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(self.encoded_len());
        self.append_to(&mut out);
        Bytes::from(out)
    }

    /// Like [`KvView::encode`], but returns the type that the index stores.
    #[must_use]
    pub fn encode_pair(&self) -> Pair {
        // The message is encoded directly into the `Arc`. Encoding into a `Vec` and converting the
        // `Vec` to an `Arc` would copy the value a second time.
        let mut pair: Pair = std::iter::repeat_n(0, self.encoded_len()).collect();
        self.append_to(&mut Arc::get_mut(&mut pair).expect("a new pair is not shared"));
        pair
    }

    #[inline]
    pub(crate) fn append_to(&self, out: &mut impl BufMut) {
        put_bytes(out, 1, self.key);
        put_number(out, 2, self.create_revision.0);
        put_number(out, 3, self.mod_revision.0);
        put_number(out, 4, self.version);
        put_bytes(out, 5, self.value);
        put_number(out, 6, self.lease);
    }

    fn encoded_len(&self) -> usize {
        let bytes = |field: &[u8]| match field.len() {
            0 => 0,
            len => 1 + encoded_len_varint(len as u64) + len,
        };
        let number = |field: i64| match field {
            0 => 0,
            other => 1 + encoded_len_varint(other.cast_unsigned()),
        };

        bytes(self.key)
            + number(self.create_revision.0)
            + number(self.mod_revision.0)
            + number(self.version)
            + bytes(self.value)
            + number(self.lease)
    }
}

/// Returns the user key of a stored `KeyValue`. The key shares the buffer of `stored`.
///
/// # Errors
///
/// If the bytes are not a `KeyValue`.
pub fn key_of(stored: &Bytes) -> Result<Bytes, DecodeError> {
    Ok(stored.slice_ref(KvView::parse(stored)?.key))
}

/// The user key of a stored `KeyValue` whose first field is the key, as in all messages that etcd
/// and this server write. `None` if another field comes first, there is no key, or the key is
/// truncated.
#[inline]
pub(crate) fn leading_key(stored: &[u8]) -> Option<&[u8]> {
    match stored {
        // Searches of the index call this often, so short keys bypass the varint reader.
        [KEY_TAG, len, rest @ ..] if *len < ONE_BYTE_VARINT_END => rest.get(..usize::from(*len)),
        [KEY_TAG, ..] => Reader { bytes: stored, at: 1 }.length_delimited().ok(),
        _ => None,
    }
}

fn put_bytes(out: &mut impl BufMut, field: u64, bytes: &[u8]) {
    if !bytes.is_empty() {
        encode_varint(field << 3 | LENGTH_DELIMITED, out);
        encode_varint(bytes.len() as u64, out);
        out.put_slice(bytes);
    }
}

fn put_number(out: &mut impl BufMut, field: u64, number: i64) {
    if number != 0 {
        encode_varint(field << 3 | VARINT, out);
        encode_varint(number.cast_unsigned(), out);
    }
}

struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> Reader<'a> {
    #[inline]
    fn varint(&mut self) -> Result<u64, DecodeError> {
        proto::raftpb::wire::read_varint(self.bytes, &mut self.at).ok_or(DecodeError(self.at))
    }

    fn length_delimited(&mut self) -> Result<&'a [u8], DecodeError> {
        let len = usize::try_from(self.varint()?).map_err(|_| DecodeError(self.at))?;
        self.take(len)
    }

    fn take(&mut self, len: usize) -> Result<&'a [u8], DecodeError> {
        let end = self.at.checked_add(len).ok_or(DecodeError(self.at))?;
        let field = self.bytes.get(self.at..end).ok_or(DecodeError(self.at))?;
        self.at = end;
        Ok(field)
    }

    fn skip(&mut self, wire_type: u64) -> Result<(), DecodeError> {
        match wire_type {
            VARINT => self.varint().map(drop),
            FIXED64 => self.take(8).map(drop),
            LENGTH_DELIMITED => self.length_delimited().map(drop),
            FIXED32 => self.take(4).map(drop),
            // Wire types 3 and 4 are protobuf's obsolete groups, and 6 and 7 are not defined.
            _ => Err(DecodeError(self.at)),
        }
    }
}
