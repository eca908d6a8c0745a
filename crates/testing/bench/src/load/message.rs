//! Encodes each kind of request once. To send a request, only the bytes of its keys and values are
//! changed. Responses are inspected without decoding them completely.
//!
//! Invariants: no side effects. A request with changed bytes equals the encoding of a message with
//!             the changed keys and values.

use bytes::{Buf as _, Bytes, BytesMut};
use prost::Message;
use prost::encoding::decode_varint;

use super::keys;
use crate::numbers::size;

/// Length of the prefix of a gRPC message: compression flag and message length.
pub(super) const FRAME_BYTES: usize = 5;
/// Length of the number at the start of a value, which makes successive values differ.
const STAMP_BYTES: usize = 8;

/// An encoded request, including the gRPC prefix, in which keys and values can be replaced.
#[derive(Clone, Debug)]
pub(super) struct Template {
    frame: Vec<u8>,
    /// The positions of the keys and of the values in the message.
    keys: Vec<usize>,
    values: Vec<usize>,
}

impl Template {
    /// Creates a template from a message whose keys are [`keys::FIRST`] and whose values are
    /// `value`, which must not be shorter than a stamp.
    pub(super) fn new(message: &impl Message, value: &[u8]) -> Self {
        let frame = frame(message);
        let find = |wanted| memchr::memmem::find_iter(&frame, wanted).collect();
        Self { keys: find(&keys::FIRST[..]), values: find(value), frame }
    }

    /// Returns an encoded request whose keys have the indexes `first`, `first + step`, and so on.
    pub(super) fn fill(&self, first: u64, step: u64, stamp: u64) -> Bytes {
        let mut frame = BytesMut::from(self.frame.as_slice());
        for (number, at) in (0..).zip(&self.keys) {
            frame[*at..][..keys::FIRST.len()].copy_from_slice(&keys::name(first + number * step));
        }
        for at in &self.values {
            frame[*at..][..STAMP_BYTES].copy_from_slice(&stamp.to_le_bytes());
        }
        frame.freeze()
    }
}

/// Encodes a message and puts the gRPC prefix before it.
pub(crate) fn frame(message: &impl Message) -> Vec<u8> {
    let length = message.encoded_len();
    let mut frame = Vec::with_capacity(FRAME_BYTES + length);
    frame.push(0);
    frame.extend(u32::try_from(length).unwrap_or(u32::MAX).to_be_bytes());
    frame.extend(message.encode_to_vec());
    frame
}

/// Removes and returns the first message in a buffer, if it is complete.
///
/// # Errors
/// If the message is compressed, which the client does not support.
pub(super) fn take_message(buffer: &mut BytesMut) -> Result<Option<Bytes>, &'static str> {
    let Some(head) = buffer.get(..FRAME_BYTES) else { return Ok(None) };
    if head[0] != 0 {
        return Err("compressed reply");
    }
    let length = u32::from_be_bytes([head[1], head[2], head[3], head[4]]);
    let end = FRAME_BYTES + usize::try_from(length).unwrap_or(usize::MAX - FRAME_BYTES);
    if buffer.len() < end {
        return Ok(None);
    }
    Ok(Some(buffer.split_to(end).freeze().slice(FRAME_BYTES..)))
}

/// The value of a field in an encoded message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Field<'a> {
    /// The value of an integer field.
    Number(u64),
    /// The bytes of a string or of an embedded message.
    Bytes(&'a [u8]),
}

/// Calls `see` with each field of a message.
///
/// # Errors
/// If the bytes are malformed or contain a type of field that etcd does not use.
pub(crate) fn fields<'a>(
    mut message: &'a [u8],
    mut see: impl FnMut(u64, Field<'a>),
) -> Result<(), &'static str> {
    let broken = |_| "broken reply";
    while message.has_remaining() {
        let key = decode_varint(&mut message).map_err(broken)?;
        match key & 7 {
            0 => see(key >> 3, Field::Number(decode_varint(&mut message).map_err(broken)?)),
            2 => {
                let length = size(decode_varint(&mut message).map_err(broken)?);
                let (field, rest) = message.split_at_checked(length).ok_or("short reply")?;
                message = rest;
                see(key >> 3, Field::Bytes(field));
            }
            _ => return Err("reply with an unknown type of field"),
        }
    }
    Ok(())
}

/// Returns the value of an integer field, or 0 if the field is missing.
///
/// # Errors
/// Like [`fields`].
pub(crate) fn number(message: &[u8], wanted: u64) -> Result<u64, &'static str> {
    let mut found = 0;
    fields(message, |tag, field| match field {
        Field::Number(value) if tag == wanted => found = value,
        Field::Number(_) | Field::Bytes(_) => {}
    })?;
    Ok(found)
}

/// Returns the value of a message or string field, or an empty slice if the field is missing.
///
/// # Errors
/// Like [`fields`].
pub(crate) fn nested(message: &[u8], wanted: u64) -> Result<&[u8], &'static str> {
    let mut found: &[u8] = &[];
    fields(message, |tag, field| match field {
        Field::Bytes(bytes) if tag == wanted => found = bytes,
        Field::Number(_) | Field::Bytes(_) => {}
    })?;
    Ok(found)
}

#[cfg(test)]
mod tests;
