//! Keys are bytes, and names in files are text. This is the console's spelling: `\\` for a
//! backslash, `\n` for a newline, and `\xNN` for a byte that is invisible or not UTF-8.

use std::fmt::Write as _;

pub(crate) fn escape(key: &[u8]) -> String {
    let mut name = String::with_capacity(key.len());
    for chunk in key.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                '\\' => name.push_str(r"\\"),
                '\n' => name.push_str(r"\n"),
                _ if is_visible(character) => name.push(character),
                _ => push_bytes(&mut name, character.encode_utf8(&mut [0; 4]).as_bytes()),
            }
        }
        push_bytes(&mut name, chunk.invalid());
    }
    name
}

fn push_bytes(name: &mut String, bytes: &[u8]) {
    for byte in bytes {
        let _ = write!(name, "\\x{byte:02x}");
    }
}

/// The reverse of [`escape`]. A backslash that begins no escape stands for itself.
pub(crate) fn unescape(name: &str) -> Vec<u8> {
    let mut key = Vec::with_capacity(name.len());
    let mut rest = name.as_bytes();
    while let Some(&first) = rest.first() {
        let escaped = match rest {
            [b'\\', b'\\', ..] => Some((b'\\', 2)),
            [b'\\', b'n', ..] => Some((b'\n', 2)),
            [b'\\', b'x', high, low, ..] => hex_byte(*high, *low).map(|byte| (byte, 4)),
            _ => None,
        };
        let (byte, length) = escaped.unwrap_or((first, 1));
        key.push(byte);
        rest = &rest[length..];
    }
    key
}

fn hex_byte(high: u8, low: u8) -> Option<u8> {
    let digit = |byte| char::from(byte).to_digit(16);
    u8::try_from(digit(high)? * 16 + digit(low)?).ok()
}

/// Whether a character may stand in a file unescaped. The others control a terminal, change the
/// direction of text, have no width, end a line for some parsers, or are forbidden in YAML.
pub(crate) fn is_visible(character: char) -> bool {
    !character.is_control()
        && !matches!(
            character,
            '\u{ad}'
                | '\u{200b}'..='\u{200f}'
                | '\u{2028}'..='\u{202e}'
                | '\u{2060}'..='\u{206f}'
                | '\u{feff}'
                | '\u{fffe}'
                | '\u{ffff}'
        )
}
