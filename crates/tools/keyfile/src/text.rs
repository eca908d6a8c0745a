//! Turns the bytes of a file into text, however an editor has saved it.

use std::borrow::Cow;

use crate::{Error, Position, Problem};

const BYTE_ORDER_MARK: &str = "\u{feff}";

/// Decodes UTF-8 or UTF-16, and ends all lines with `\n`. Older encodings are rejected, because most
/// bytes are valid in several of them, and a guess would store garbled text.
pub(crate) fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, Error> {
    // Without a byte order mark, the zero half of the first character shows the byte order.
    let mut text = match bytes {
        [0xff, 0xfe, ..] | [_, 0, ..] => utf16(bytes, u16::from_le_bytes)?.into(),
        [0xfe, 0xff, ..] | [0, _, ..] => utf16(bytes, u16::from_be_bytes)?.into(),
        _ => Cow::Borrowed(utf8(bytes)?),
    };

    if text.contains('\r') {
        text = text.replace("\r\n", "\n").replace('\r', "\n").into();
    }

    // Files that were joined with `cat` have a mark at the start of each part.
    if text.contains(BYTE_ORDER_MARK) {
        let lines = text.split_inclusive('\n');
        text = lines.map(|line| line.trim_start_matches(BYTE_ORDER_MARK)).collect();
    }

    // The YAML parser takes a zero for the end of the file. A crash can leave zeros, as does UTF-32.
    match text.find('\0') {
        Some(offset) => Err(invalid_after(&text[..offset])),
        None => Ok(text),
    }
}

fn utf8(bytes: &[u8]) -> Result<&str, Error> {
    str::from_utf8(bytes)
        .map_err(|error| invalid_after(&String::from_utf8_lossy(&bytes[..error.valid_up_to()])))
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, Error> {
    let (pairs, odd_byte) = bytes.as_chunks();
    let mut text = String::with_capacity(pairs.len());
    for character in char::decode_utf16(pairs.iter().copied().map(unit)) {
        text.push(character.map_err(|_| invalid_after(&text))?);
    }

    if odd_byte.is_empty() { Ok(text) } else { Err(invalid_after(&text)) }
}

fn invalid_after(valid: &str) -> Error {
    Problem::UnknownEncoding.at(Position::START.after(valid))
}
