//! Reads and writes protobuf fields in shared buffers.
//!
//! Owns:       nothing.
//! Uses:       `bytes`.
//! Never:      copies the data of a field of type bytes; panics on malformed input; knows any
//!             message type.
//! Invariants: a reader never reads beyond the end of its message; writers use the shortest
//!             varints.
//! Source:     the protobuf encoding; internals/peer-protocol.md for what the different versions of
//!             Go's
//!             etcd accept.

use bytes::Bytes;

use super::DecodeError;

/// Maximum nesting of protobuf groups in unknown fields. Go never sends groups.
const GROUP_DEPTH_MAX: u32 = 32;

/// The largest field number in protobuf.
const FIELD_NUMBER_MAX: u64 = (1 << 29) - 1;

const VARINT: u8 = 0;
const FIXED64: u8 = 1;
const LENGTH_DELIMITED: u8 = 2;
const GROUP_START: u8 = 3;
const GROUP_END: u8 = 4;
const FIXED32: u8 = 5;

/// The field number and the wire type that precede each protobuf field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tag {
    /// The protobuf field number.
    pub number: u32,
    /// The protobuf wire type of the field, 0 to 7.
    pub wire_type: u8,
}

/// Reads the fields of one protobuf message in a shared buffer.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    buf: &'a Bytes,
    pos: usize,
    end: usize,
}

impl<'a> Reader<'a> {
    /// Creates a reader at the beginning of `buf`, which must contain exactly one message.
    #[must_use]
    pub fn new(buf: &'a Bytes) -> Self {
        Self { buf, pos: 0, end: buf.len() }
    }

    /// Reads the tag of the next field, or returns `None` at the end of the message.
    ///
    /// # Errors
    /// If the tag is truncated or its field number is not allowed.
    pub fn next_tag(&mut self) -> Result<Option<Tag>, DecodeError> {
        if self.pos == self.end {
            return Ok(None);
        }
        let raw = self.varint()?;
        let number = raw >> 3;
        if number == 0 || number > FIELD_NUMBER_MAX {
            return Err(DecodeError::BadFieldNumber { number });
        }
        let number =
            u32::try_from(number).map_err(|_| DecodeError::BadFieldNumber { number: raw >> 3 })?;
        Ok(Some(Tag { number, wire_type: (raw & 7) as u8 }))
    }

    /// Reads an unsigned integer field.
    ///
    /// # Errors
    /// If the wire type is not varint, or if the value is truncated or too long.
    pub fn uint(&mut self, tag: Tag) -> Result<u64, DecodeError> {
        expect_type(tag, VARINT)?;
        self.varint()
    }

    /// Reads a signed (two's complement) integer field.
    ///
    /// # Errors
    /// The same errors as [`Reader::uint`].
    pub fn int(&mut self, tag: Tag) -> Result<i64, DecodeError> {
        self.uint(tag).map(u64::cast_signed)
    }

    /// Reads a boolean field.
    ///
    /// # Errors
    /// The same errors as [`Reader::uint`].
    pub fn boolean(&mut self, tag: Tag) -> Result<bool, DecodeError> {
        self.uint(tag).map(|value| value != 0)
    }

    /// Reads a bytes field as a slice of the shared input.
    ///
    /// # Errors
    /// If the wire type is not length-delimited, or if the data is truncated.
    pub fn bytes(&mut self, tag: Tag) -> Result<Bytes, DecodeError> {
        let (from, to) = self.delimited(tag)?;
        // An empty slice of the input would keep the whole input in memory.
        Ok(if from == to { Bytes::new() } else { self.buf.slice(from..to) })
    }

    /// Reads a text field. Go does not validate proto2 strings, so invalid UTF-8 is replaced here,
    /// as in Go's JSON encoder.
    ///
    /// # Errors
    /// The same errors as [`Reader::bytes`].
    pub fn text(&mut self, tag: Tag) -> Result<String, DecodeError> {
        let (from, to) = self.delimited(tag)?;
        let bytes = &self.buf[from..to];
        // Validating the whole text first is faster than searching it for bytes to replace.
        let valid = std::str::from_utf8(bytes).map(str::to_owned);
        Ok(valid.unwrap_or_else(|_| {
            let mut text = String::with_capacity(bytes.len());
            for chunk in bytes.utf8_chunks() {
                text.push_str(chunk.valid());
                text.extend(chunk.invalid().iter().map(|_| char::REPLACEMENT_CHARACTER));
            }
            text
        }))
    }

    /// Returns a reader for an embedded message.
    ///
    /// # Errors
    /// The same errors as [`Reader::bytes`].
    pub fn message(&mut self, tag: Tag) -> Result<Self, DecodeError> {
        let (pos, end) = self.delimited(tag)?;
        Ok(Self { buf: self.buf, pos, end })
    }

    /// Reads a repeated integer field, which is either a single value or a packed list, and appends
    /// the values to `into`.
    ///
    /// # Errors
    /// If the field is neither a single integer nor a packed list, or if it is truncated.
    pub fn repeated_uint(&mut self, tag: Tag, into: &mut Vec<u64>) -> Result<(), DecodeError> {
        if tag.wire_type != LENGTH_DELIMITED {
            into.push(self.uint(tag)?);
            return Ok(());
        }
        let mut packed = self.message(tag)?;
        while packed.pos < packed.end {
            into.push(packed.varint()?);
        }
        Ok(())
    }

    /// Skips an unknown field.
    ///
    /// # Errors
    /// If the field is malformed.
    pub fn skip(&mut self, tag: Tag) -> Result<(), DecodeError> {
        self.skip_nested(tag, 0)
    }

    fn skip_nested(&mut self, tag: Tag, depth: u32) -> Result<(), DecodeError> {
        match tag.wire_type {
            VARINT => self.varint().map(drop),
            FIXED64 => self.take(8).map(drop),
            LENGTH_DELIMITED => self.delimited(tag).map(drop),
            GROUP_START => self.skip_group(tag, depth),
            FIXED32 => self.take(4).map(drop),
            _ => Err(bad_type(tag)),
        }
    }

    fn skip_group(&mut self, group: Tag, depth: u32) -> Result<(), DecodeError> {
        if depth >= GROUP_DEPTH_MAX {
            return Err(DecodeError::TooDeep { limit: GROUP_DEPTH_MAX });
        }
        loop {
            let tag = self.next_tag()?.ok_or(DecodeError::Truncated { missing: 1 })?;
            if tag.wire_type != GROUP_END {
                self.skip_nested(tag, depth + 1)?;
            } else if tag.number == group.number {
                return Ok(());
            } else {
                return Err(bad_type(tag));
            }
        }
    }

    fn delimited(&mut self, tag: Tag) -> Result<(usize, usize), DecodeError> {
        expect_type(tag, LENGTH_DELIMITED)?;
        let len = self.varint()?;
        self.take(len)
    }

    /// Skips the next `len` bytes and returns their range in the buffer.
    fn take(&mut self, len: u64) -> Result<(usize, usize), DecodeError> {
        let left = self.end - self.pos;
        match usize::try_from(len) {
            Ok(len) if len <= left => {
                let from = self.pos;
                self.pos += len;
                Ok((from, self.pos))
            }
            _ => Err(DecodeError::Truncated { missing: len - left as u64 }),
        }
    }

    #[inline]
    fn varint(&mut self) -> Result<u64, DecodeError> {
        // A varint has at most ten bytes.
        read_varint(&self.buf[..self.end], &mut self.pos).ok_or_else(|| match self.end - self.pos {
            ..10 => DecodeError::Truncated { missing: 1 },
            _ => DecodeError::VarintOverflow,
        })
    }
}

fn expect_type(tag: Tag, wire_type: u8) -> Result<(), DecodeError> {
    if tag.wire_type == wire_type { Ok(()) } else { Err(bad_type(tag)) }
}

fn bad_type(tag: Tag) -> DecodeError {
    DecodeError::BadWireType { field: tag.number, wire_type: tag.wire_type }
}

/// Reads the varint at offset `at` and advances `at`. Returns `None` if it is truncated or exceeds
/// 64 bits.
#[inline]
pub fn read_varint(bytes: &[u8], at: &mut usize) -> Option<u64> {
    // Tags and most lengths have one byte, and prost's decoder is too large to be inlined.
    let (value, len) = match *bytes.get(*at)? {
        byte @ ..0x80 => (byte.into(), 1),
        _ => long_varint(&bytes[*at..])?,
    };
    *at += len;
    Some(value)
}

/// Returns a varint and its length in bytes.
fn long_varint(bytes: &[u8]) -> Option<(u64, usize)> {
    let mut rest = bytes;
    let value = prost::encoding::decode_varint(&mut rest).ok()?;
    Some((value, bytes.len() - rest.len()))
}

/// The length of `value` in bytes when it is encoded as a varint.
#[must_use]
pub fn varint_len(value: u64) -> usize {
    let bits = 64 - (value | 1).leading_zeros() as usize;
    bits.div_ceil(7)
}

/// The length in bytes of an encoded integer field, including its tag.
#[must_use]
pub fn uint_len(field: u32, value: u64) -> usize {
    varint_len(u64::from(field) << 3) + varint_len(value)
}

/// The length in bytes of an encoded field with `len` bytes of data, including its tag.
#[must_use]
pub fn delimited_len(field: u32, len: usize) -> usize {
    uint_len(field, len as u64) + len
}

/// The length in bytes of an encoded bytes field, including its tag. It is 0 if `data` is empty,
/// because the field is then omitted.
#[must_use]
pub fn bytes_len(field: u32, data: &[u8]) -> usize {
    if data.is_empty() { 0 } else { delimited_len(field, data.len()) }
}

/// Appends an integer as a varint to `out`.
pub fn put_varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push((value & 0x7f) as u8 | 0x80);
        value >>= 7;
    }
    out.push((value & 0x7f) as u8);
}

/// Appends an integer field to `out`, even if the value is zero.
pub fn put_uint(out: &mut Vec<u8>, field: u32, value: u64) {
    put_varint(out, u64::from(field) << 3 | u64::from(VARINT));
    put_varint(out, value);
}

/// Appends the tag and the length of a field to `out`. The caller must then append the `len` bytes
/// of the field's data.
pub fn put_delimiter(out: &mut Vec<u8>, field: u32, len: usize) {
    put_varint(out, u64::from(field) << 3 | u64::from(LENGTH_DELIMITED));
    put_varint(out, len as u64);
}

/// Appends a bytes field to `out`, unless `data` is empty.
pub fn put_bytes(out: &mut Vec<u8>, field: u32, data: &[u8]) {
    if !data.is_empty() {
        put_text(out, field, data);
    }
}

/// Appends a bytes or text field to `out`, even if `data` is empty.
pub fn put_text(out: &mut Vec<u8>, field: u32, data: &[u8]) {
    put_delimiter(out, field, data.len());
    out.extend_from_slice(data);
}
