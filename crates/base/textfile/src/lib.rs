//! Turns the bytes of a file into text.
//!
//! Owns:       byte order marks, UTF-16 and line ends, for all files that people write.
//! Uses:       `encoding_rs`.
//! Never:      guesses an encoding. A file is UTF-8, unless its byte order mark says UTF-16.
//! Invariants: no result has a zero byte, which means a corrupt file or UTF-16 without a mark.
//! Source:     the WHATWG's Encoding Standard, "decode".

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8};

/// A position in a file. Both numbers start at 1; columns count characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The line.
    pub line: usize,
    /// The column.
    pub column: usize,
}

impl Position {
    /// The first character of a file.
    pub const START: Self = Self { line: 1, column: 1 };

    /// Returns the position after `text`, which begins at this position.
    #[must_use]
    pub fn after(self, text: &str) -> Self {
        match text.rsplit_once('\n') {
            Some((_, last_line)) => Self {
                line: self.line + text.matches('\n').count(),
                column: 1 + last_line.chars().count(),
            },
            None => Self { column: self.column + text.chars().count(), ..self },
        }
    }
}

/// A file has another encoding, or is binary, from this position on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this is not UTF-8 text; save the file as UTF-8")]
pub struct NotText(pub Position);

/// Decodes a file, and ends all lines with `\n`.
///
/// # Errors
/// The file has an invalid byte or a zero.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    let (text, _, is_invalid) = UTF_8.decode(bytes);
    let refused: &[char] = if is_invalid { &['\0', char::REPLACEMENT_CHARACTER] } else { &['\0'] };
    plain_lines(text, refused)
}

/// Like [`decode`], for formats whose own programs allow any bytes in comments. An invalid byte
/// becomes U+FFFD, which the caller must refuse wherever it uses the text.
///
/// # Errors
/// The file has a zero.
pub fn decode_commented(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    plain_lines(UTF_8.decode(bytes).0, &['\0'])
}

/// Returns text whose bytes must stay as they are, without the byte order mark of UTF-8.
///
/// # Errors
/// The file has a zero, as any file in UTF-16 has.
pub fn undecoded(bytes: &[u8]) -> Result<&[u8], NotText> {
    let mark = Encoding::for_bom(bytes).filter(|(encoding, _)| *encoding == UTF_8);
    let bytes = &bytes[mark.map_or(0, |(_, length)| length)..];
    plain_lines(UTF_8.decode_without_bom_handling(bytes).0, &['\0']).map(|_| bytes)
}

fn plain_lines<'a>(mut text: Cow<'a, str>, refused: &[char]) -> Result<Cow<'a, str>, NotText> {
    if text.contains('\r') {
        text = text.replace("\r\n", "\n").replace('\r', "\n").into();
    }

    // Files that were joined with `cat` have a mark at the start of each part.
    if text.contains('\u{feff}') {
        text = text.split_inclusive('\n').map(|it| it.trim_start_matches('\u{feff}')).collect();
    }

    match refused.iter().filter_map(|it| text.find(*it)).min() {
        Some(offset) => Err(NotText(Position::START.after(&text[..offset]))),
        None => Ok(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_byte_order_mark_selects_utf16_and_invalid_bytes_are_located() {
        let at = |line, column| Err(NotText(Position { line, column }));
        for (bytes, expected) in [
            (&b"\xef\xbb\xbfa\r\nb\rc"[..], Ok("a\nb\nc")),
            (b"\xff\xfea\0", Ok("a")),
            (b"\xfe\xff\0a", Ok("a")),
            (b"\xef\xbf\xbd", Ok("\u{fffd}")),
            (b"a\0b\0", at(1, 2)),
            (b"\xff\xfea\0b", at(1, 2)),
            (b"a\r\ncaf\xe9", at(2, 4)),
        ] {
            assert_eq!(decode(bytes), expected.map(Cow::from), "{}", bytes.escape_ascii());
        }

        assert_eq!(undecoded(b"\xef\xbb\xbf\xe9\r\n"), Ok(&b"\xe9\r\n"[..]));
        assert!(undecoded(b"\xff\xfea\0").is_err());
    }
}
