//! Quotes text as Go's `strconv.Quote` does, and unquotes it as `strconv.Unquote` does.

use std::fmt::Write as _;

use unicode_properties::{GeneralCategoryGroup, UnicodeGeneralCategory as _};

/// Returns the text in double quotes. Characters that are not printable, and bytes that are not
/// valid UTF-8, are escaped.
#[must_use]
pub fn quote(bytes: &[u8]) -> String {
    let mut out = String::with_capacity(bytes.len() + 2);
    push_quoted(&mut out, bytes);
    out
}

/// Appends the result of [`quote`].
pub fn push_quoted(out: &mut String, bytes: &[u8]) {
    out.push('"');
    if let Ok(text) = str::from_utf8(bytes) {
        push_text(out, text);
    } else {
        // In binary data, the runs without an escape are too short to be worth a search.
        for chunk in bytes.utf8_chunks() {
            chunk.valid().chars().for_each(|c| push(out, c));
            chunk.invalid().iter().for_each(|byte| push_hex(out, u32::from(*byte)));
        }
    }
    out.push('"');
}

fn push_text(out: &mut String, text: &str) {
    let is_special = |byte| !(b' '..=b'~').contains(&byte) | (byte == b'"') | (byte == b'\\');
    crate::push_escaping(out, text, is_special, push);
}

fn push(out: &mut String, c: char) {
    match c {
        '"' | '\\' => out.extend(['\\', c]),
        ' '..='~' => out.push(c),
        '\u{7}' => out.push_str("\\a"),
        '\u{8}' => out.push_str("\\b"),
        '\t' => out.push_str("\\t"),
        '\n' => out.push_str("\\n"),
        '\u{b}' => out.push_str("\\v"),
        '\u{c}' => out.push_str("\\f"),
        '\r' => out.push_str("\\r"),
        '\0'..='\u{1f}' | '\u{7f}' => push_hex(out, c.into()),
        _ if is_printable(c) => out.push(c),
        '\u{80}'..='\u{ffff}' => _ = write!(out, "\\u{:04x}", u32::from(c)),
        _ => _ = write!(out, "\\U{:08x}", u32::from(c)),
    }
}

fn push_hex(out: &mut String, byte: u32) {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    out.push_str("\\x");
    out.extend([byte >> 4, byte].map(|digit| char::from(DIGITS[digit as usize & 15])));
}

/// Go's `strconv.IsPrint`, for a character outside ASCII.
fn is_printable(c: char) -> bool {
    !matches!(
        c.general_category_group(),
        GeneralCategoryGroup::Separator | GeneralCategoryGroup::Other
    )
}

/// Parses the quoted string at the start of `text`: in double quotes with escapes, or in backquotes
/// without. Returns its contents and the rest of `text`, or `None` if there is no valid quoted
/// string.
#[must_use]
pub fn unquote(text: &str) -> Option<(Vec<u8>, &str)> {
    if let Some(raw) = text.strip_prefix('`') {
        let (raw, rest) = raw.split_once('`')?;
        return Some((raw.as_bytes().to_vec(), rest));
    }
    let mut rest = text.strip_prefix('"')?;
    let mut out = Vec::new();
    loop {
        let c = rest.chars().next()?;
        rest = &rest[c.len_utf8()..];
        match c {
            '"' => return Some((out, rest)),
            '\n' => return None,
            '\\' => rest = unescape(rest, &mut out)?,
            c => out.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
}

/// Parses an escape after its backslash, appends the result to `out`, and returns the rest of the
/// text.
fn unescape<'a>(text: &'a str, out: &mut Vec<u8>) -> Option<&'a str> {
    let c = text.chars().next()?;
    let rest = &text[c.len_utf8()..];
    let digits = |count: usize, radix: u32, from: &'a str| {
        let digits = from.get(..count)?;
        let is_number = digits.chars().all(|digit| digit.is_digit(radix));
        let number = is_number.then(|| u32::from_str_radix(digits, radix).ok()).flatten()?;
        Some((number, &from[count..]))
    };
    let (byte, rest) = match c {
        'a' => (7, rest),
        'b' => (8, rest),
        'f' => (12, rest),
        'n' => (b'\n', rest),
        'r' => (b'\r', rest),
        't' => (b'\t', rest),
        'v' => (11, rest),
        '\\' | '"' => (u8::try_from(c).ok()?, rest),
        'x' => {
            let (number, rest) = digits(2, 16, rest)?;
            (u8::try_from(number).ok()?, rest)
        }
        '0'..='7' => {
            let (number, rest) = digits(3, 8, text)?;
            (u8::try_from(number).ok()?, rest)
        }
        'u' | 'U' => {
            let (number, rest) = digits(if c == 'u' { 4 } else { 8 }, 16, rest)?;
            let letter = char::from_u32(number)?;
            out.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes());
            return Some(rest);
        }
        _ => return None,
    };
    out.push(byte);
    Some(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quote_escapes_bytes_like_go_and_unquote_restores_them() {
        for (bytes, expected) in [
            (&b"%"[..], r#""%""#),
            (b"%\"\\", r#""%\"\\""#),
            (b"%\n\x01", r#""%\n\x01""#),
            (b"%\xff\x7f", r#""%\xff\x7f""#),
            ("%\u{a0}".as_bytes(), r#""%\u00a0""#),
            ("%ä\u{301}".as_bytes(), "\"%ä\u{301}\""),
            ("\u{200b}\u{e0001}".as_bytes(), r#""\u200b\U000e0001""#),
        ] {
            assert_eq!(quote(bytes), expected);
            assert_eq!(unquote(expected), Some((bytes.to_vec(), "")));
        }
    }

    #[test]
    fn unquote_stops_at_the_closing_quote_and_refuses_malformed_strings() {
        assert_eq!(unquote(r#""a\101\"" = "b""#), Some((b"aA\"".to_vec(), " = \"b\"")));
        assert_eq!(unquote("`a\\n`)"), Some((b"a\\n".to_vec(), ")")));
        for text in ["", "a", "\"a", r#""\q""#, r#""\x4""#, r#""\ud800""#, "\"a\nb\""] {
            assert_eq!(unquote(text), None, "{text:?}");
        }
    }
}
