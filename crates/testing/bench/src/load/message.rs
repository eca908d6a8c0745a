//! Encodes each kind of request once. To send a request, only the bytes of its keys and values are
//! changed. Responses are inspected without decoding them completely.
//!
//! Invariants: no side effects. A request with changed bytes equals the encoding of a message with
//!             the changed keys and values.

use bytes::{Buf as _, Bytes, BytesMut};
use prost::Message;
use prost::encoding::decode_varint;

use super::keys::write_index;
use crate::numbers::size;

/// Length of the prefix of a gRPC message: compression flag and message length.
pub(super) const FRAME_BYTES: usize = 5;
/// Length of the stamp at the start of a value. The stamp distinguishes the value from those of
/// other requests.
const STAMP_BYTES: usize = 16;

/// An encoded request, including the gRPC prefix, in which keys and values can be replaced.
#[derive(Clone, Debug)]
pub(super) struct Template {
    frame: Vec<u8>,
    /// The positions of the key names in the message, and the length of a name.
    names: Vec<usize>,
    name_bytes: usize,
    /// The positions of the values that begin with a stamp.
    values: Vec<usize>,
}

impl Template {
    /// Creates a template from a message. In each request, the occurrences of `name` are replaced
    /// by keys, and those of `value` begin with a stamp. Neither `name` nor `value` may begin with
    /// two equal bytes. Otherwise, the length byte before it in the encoding could be mistaken for
    /// its first byte.
    pub(super) fn new(message: &impl Message, name: &[u8], value: &[u8]) -> Self {
        let frame = frame(message);
        let names = places(&frame, name);
        let values = if value.len() < STAMP_BYTES { Vec::new() } else { places(&frame, value) };
        Self { frame, names, name_bytes: name.len(), values }
    }

    /// Returns an encoded request whose values have this stamp. `index` returns the index of each
    /// key, given the position of the key in the message.
    pub(super) fn fill(&self, index: impl Fn(usize) -> u64, stamp: Stamp) -> Bytes {
        let mut frame = BytesMut::from(self.frame.as_slice());
        for (place, at) in self.names.iter().enumerate() {
            write_index(&mut frame[*at..*at + self.name_bytes], index(place));
        }
        for at in &self.values {
            frame[*at..*at + 8].copy_from_slice(&stamp.sent.to_le_bytes());
            frame[*at + 8..*at + STAMP_BYTES].copy_from_slice(&stamp.number.to_le_bytes());
        }
        frame.freeze()
    }
}

/// The stamp at the start of a value, which distinguishes it from other values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Stamp {
    /// The time at which the value was sent, in ns since the start of the load.
    pub(super) sent: u64,
    /// A number that the sender of the request has chosen.
    pub(super) number: u64,
}

impl Stamp {
    /// Reads the stamp at the start of a value.
    pub(super) fn of(value: &[u8]) -> Option<Self> {
        let number = |at: usize| value.get(at..at + 8)?.try_into().ok().map(u64::from_le_bytes);
        Some(Self { sent: number(0)?, number: number(8)? })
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

fn places(text: &[u8], wanted: &[u8]) -> Vec<usize> {
    let mut places = Vec::new();
    let mut at = 0;
    while let Some(rest) = text.get(at..).filter(|rest| rest.len() >= wanted.len()) {
        if rest.starts_with(wanted) {
            places.push(at);
            at += wanted.len();
        } else {
            at += 1;
        }
    }
    places
}

/// Removes and returns the first message in a buffer, if it is complete.
///
/// # Errors
/// If the message is compressed, which the client does not support.
pub(super) fn take_message(buffer: &mut BytesMut) -> Result<Option<Bytes>, String> {
    let Some(head) = buffer.get(..FRAME_BYTES) else { return Ok(None) };
    if head[0] != 0 {
        return Err("compressed reply".to_owned());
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
) -> Result<(), String> {
    let broken = |_| "broken reply".to_owned();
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
            kind => return Err(format!("reply with a field of kind {kind}")),
        }
    }
    Ok(())
}

/// Returns the value of an integer field, or 0 if the field is missing.
///
/// # Errors
/// Like [`fields`].
pub(super) fn number(message: &[u8], wanted: u64) -> Result<u64, String> {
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
pub(crate) fn nested(message: &[u8], wanted: u64) -> Result<&[u8], String> {
    let mut found: &[u8] = &[];
    fields(message, |tag, field| match field {
        Field::Bytes(bytes) if tag == wanted => found = bytes,
        Field::Number(_) | Field::Bytes(_) => {}
    })?;
    Ok(found)
}

/// Returns the revision in the header of a response.
///
/// # Errors
/// Like [`fields`].
pub(super) fn revision(reply: &[u8]) -> Result<u64, String> {
    number(nested(reply, 1)?, 3)
}

#[cfg(test)]
mod tests;
