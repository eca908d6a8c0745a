//! Splits protobuf into fields without a schema, and without the decoders under test.
//!
//! A target whose input has several parts, such as rows or records, also encodes them as fields.

use proto::raftpb::wire;

/// Returns the number and content of each length-delimited field before the first malformed one.
pub(crate) fn parts(mut message: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    std::iter::from_fn(move || {
        loop {
            let tag = varint(&mut message)?;
            let value = varint(&mut message)?;
            let number = u16::try_from(tag >> 3).ok()?.into();
            match tag & 7 {
                0 if tag != 0 => {}
                2 => return Some((number, message.split_off(..usize::try_from(value).ok()?)?)),
                _ => return None,
            }
        }
    })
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
