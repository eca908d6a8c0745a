//! Splits protobuf into fields without a schema, and without the decoders under test.
//!
//! A target whose input has several parts, such as rows or records, also encodes them as fields.

use std::ops::Range;

use proto::raftpb::wire;

/// A varint or length-delimited field.
pub(crate) struct Field<'a> {
    pub(crate) number: u32,
    /// Where the field is in the message, including its tag.
    pub(crate) span: Range<usize>,
    /// `None` for a varint.
    pub(crate) content: Option<&'a [u8]>,
}

/// Returns the fields before the first malformed one.
pub(crate) fn fields(message: &[u8]) -> impl Iterator<Item = Field<'_>> {
    let mut rest = message;
    std::iter::from_fn(move || {
        let start = message.len() - rest.len();
        let (tag, value) = (varint(&mut rest)?, varint(&mut rest)?);
        let content = match tag & 7 {
            0 if tag != 0 => None,
            2 => Some(rest.split_off(..usize::try_from(value).ok()?)?),
            _ => return None,
        };
        let number = u16::try_from(tag >> 3).ok()?.into();
        Some(Field { number, span: start..message.len() - rest.len(), content })
    })
}

/// Returns the number and content of each length-delimited field.
pub(crate) fn parts(message: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    fields(message).filter_map(|field| Some((field.number, field.content?)))
}

/// Encodes a length-delimited field.
pub(crate) fn part(number: u32, content: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(content.len() + 8);
    wire::put_text(&mut out, number, content);
    out
}

/// Encodes a varint field.
pub(crate) fn uint(number: u32, value: u64) -> Vec<u8> {
    let mut out = Vec::new();
    wire::put_uint(&mut out, number, value);
    out
}

fn varint(rest: &mut &[u8]) -> Option<u64> {
    let last = rest.iter().take(10).position(|byte| *byte < 0x80)?;
    let bytes = rest.split_off(..=last)?;
    Some(bytes.iter().rev().fold(0, |value, byte| value << 7 | u64::from(byte & 0x7f)))
}
