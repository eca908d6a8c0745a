//! Writes JSON exactly as Go's `encoding/json` does, and parses it with the same error messages.
//!
//! Owns:       nothing; output is appended to a buffer of the caller.
//! Uses:       `itoa`, `chrono`, `unicode-properties`.
//! Never:      uses reflection; indents its output. JSON for which no client sees the error
//!             messages is parsed by `serde_json` instead.
//! Invariants: equal calls write equal bytes; the output is valid UTF-8.
//! Source:     Go `encoding/json` of Go 1.19, with which etcd 3.4.23 is built.

mod quote;
pub mod read;
pub mod time;

use std::fmt::Write as _;

pub use quote::{push_quoted, quote, unquote};

/// Converts bytes to text. Each byte of invalid UTF-8 is replaced by one U+FFFD.
#[must_use]
pub fn replace_broken(bytes: &[u8]) -> String {
    let mut out = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        out.push_str(chunk.valid());
        out.extend(chunk.invalid().iter().map(|_| char::REPLACEMENT_CHARACTER));
    }
    out
}

/// Appends `text` as a quoted JSON string with Go's default escapes.
///
/// `<`, `>`, `&`, U+2028 and U+2029 are escaped because Go makes JSON safe inside HTML. Backspace
/// and form feed are escaped by their code, because the Go version that built etcd 3.4.23 has no
/// short escapes for them.
pub fn push_string(out: &mut String, text: &str) {
    out.push('"');
    push_string_part(out, text);
    out.push('"');
}

/// Like [`push_string`], without the quotes, so that a long string can be written in parts.
#[inline]
pub fn push_string_part(out: &mut String, text: &str) {
    push_escaping(out, text, may_need_escape, push_escaped);
}

/// Returns an upper bound for the size of `text` with the escapes of [`push_string`].
#[must_use]
pub fn escaped_bytes_max(text: &str) -> usize {
    let added = |byte: u8| {
        let has_short_escape = (byte == b'"') | (byte == b'\\') | (byte == b'\n');
        u8::from(may_need_escape(byte)) * if has_short_escape { 1 } else { 5 }
    };
    text.len() + text.bytes().map(|byte| usize::from(added(byte))).sum::<usize>()
}

/// Appends `text`. The characters whose first byte `is_special` accepts go through `push_special`.
#[inline]
fn push_escaping(
    out: &mut String,
    text: &str,
    is_special: impl Fn(u8) -> bool + Copy,
    push_special: impl Fn(&mut String, char),
) {
    // Copies the text up to the next escape at once; most strings need no escape.
    let mut rest = text;
    while let Some(at) = position(rest.as_bytes(), is_special) {
        out.push_str(&rest[..at]);
        let mut chars = rest[at..].chars();
        if let Some(c) = chars.next() {
            push_special(out, c);
        }
        rest = chars.as_str();
    }
    out.push_str(rest);
}

/// Returns the position of the first byte that `is_special` accepts.
#[inline]
fn position(bytes: &[u8], is_special: impl Fn(u8) -> bool) -> Option<usize> {
    // Without an early exit within a block, the compiler checks all its bytes at once.
    let is_plain = |block: &&[u8; 16]| !block.iter().fold(false, |any, it| any | is_special(*it));
    let (blocks, _) = bytes.as_chunks();
    let plain_bytes = blocks.iter().take_while(is_plain).count() * 16;

    let rest = &bytes[plain_bytes..];
    rest.iter().position(|byte| is_special(*byte)).map(|at| plain_bytes + at)
}

/// Whether a character that begins with this byte may need an escape.
fn may_need_escape(byte: u8) -> bool {
    // `|` is used instead of `||` or `matches!`. Those compile to branches, and the compiler could
    // then not vectorise the search in `position`.
    let is = |sign| byte == sign;
    (byte < b' ') | is(b'"') | is(b'\\') | is(b'<') | is(b'>') | is(b'&') | is(0xe2) | is(0xef)
}

fn push_escaped(out: &mut String, c: char) {
    match c {
        '"' => out.push_str("\\\""),
        '\\' => out.push_str("\\\\"),
        '\n' => out.push_str("\\n"),
        '\r' => out.push_str("\\r"),
        '\t' => out.push_str("\\t"),
        // Go escapes U+FFFD only where it stands for invalid bytes. A `String` does not tell
        // whether its U+FFFD was in the original text or replaced invalid bytes. The second is far
        // more likely, so it is always escaped.
        '<' | '>' | '&' | '\u{2028}' | '\u{2029}' | '\u{fffd}' | '\0'..='\u{1f}' => {
            push_escape(out, u32::from(c));
        }
        _ => out.push(c),
    }
}

fn push_escape(out: &mut String, code: u32) {
    // A value with XML has many escapes, and `write!` would take most of the time for it.
    let digit = |shift: u32| char::from(b"0123456789abcdef"[(code >> shift) as usize % 16]);
    out.push_str("\\u");
    out.extend([12, 8, 4, 0].map(digit));
}

/// Writes a JSON object field by field, in the order of the calls.
///
/// [`Object::finish`] writes the closing brace.
#[must_use = "an object is only complete after finish()"]
pub struct Object<'a> {
    out: &'a mut String,
    empty: bool,
}

impl<'a> Object<'a> {
    /// Starts an object at the end of `out`.
    pub fn open(out: &'a mut String) -> Self {
        out.push('{');
        Self { out, empty: true }
    }

    /// Appends the name of a field and returns the buffer, to which the caller must append the
    /// value. The name must not need escapes.
    pub fn key(&mut self, name: &'static str) -> &mut String {
        debug_assert!(!name.bytes().any(may_need_escape), "{name:?} is for `entry`");
        self.out.push_str(if self.empty { "\"" } else { ",\"" });
        self.empty = false;
        self.out.push_str(name);
        self.out.push_str("\":");
        self.out
    }

    /// Like [`Object::key`], but the name may need escapes.
    pub fn entry(&mut self, name: &str) -> &mut String {
        if !self.empty {
            self.out.push(',');
        }
        self.empty = false;
        push_string(self.out, name);
        self.out.push(':');
        self.out
    }

    /// Appends a string field.
    pub fn string(&mut self, name: &'static str, value: &str) {
        push_string(self.key(name), value);
    }

    /// Appends an unsigned number.
    pub fn number(&mut self, name: &'static str, value: u64) {
        push_integer(self.key(name), value);
    }

    /// Appends a signed number.
    pub fn signed(&mut self, name: &'static str, value: i64) {
        push_integer(self.key(name), value);
    }

    /// Appends a floating point number.
    pub fn float(&mut self, name: &'static str, value: f64) {
        push_float(self.key(name), value);
    }

    /// Appends a boolean.
    pub fn boolean(&mut self, name: &'static str, value: bool) {
        self.key(name).push_str(if value { "true" } else { "false" });
    }

    /// Appends a list of strings. An empty one becomes `null`, like a nil slice in Go.
    pub fn strings(&mut self, name: &'static str, values: &[String]) {
        let out = self.key(name);
        if values.is_empty() {
            out.push_str("null");
        } else {
            push_list(out, values, |out, value| push_string(out, value));
        }
    }

    /// Appends a list of numbers.
    pub fn numbers(&mut self, name: &'static str, values: &[u64]) {
        push_list(self.key(name), values.iter().copied(), push_integer);
    }

    /// Closes the object.
    pub fn finish(self) {
        self.out.push('}');
    }
}

/// Appends a JSON array. `write` is called for each item and must append it to the buffer.
pub fn push_list<T>(
    out: &mut String,
    items: impl IntoIterator<Item = T>,
    mut write: impl FnMut(&mut String, T),
) {
    out.push('[');
    for (position, item) in items.into_iter().enumerate() {
        if position > 0 {
            out.push(',');
        }
        write(out, item);
    }
    out.push(']');
}

/// Appends a number in the shortest form that parses back to the same value, with an exponent where
/// Go uses one. JSON has no infinity: Go returns an error for it, this function writes 0.
fn push_float(out: &mut String, value: f64) {
    let size = value.abs();
    if !value.is_finite() {
        out.push('0');
    } else if size != 0.0 && !(1e-6..1e21).contains(&size) {
        let text = format!("{value:e}");
        // Go also writes the sign of a positive exponent.
        out.push_str(&if text.contains("e-") { text } else { text.replace('e', "e+") });
    } else {
        push_display(out, value);
    }
}

fn push_integer(out: &mut String, value: impl itoa::Integer) {
    out.push_str(itoa::Buffer::new().format(value));
}

fn push_display(out: &mut String, value: impl std::fmt::Display) {
    write!(out, "{value}").expect("writing to a String cannot fail");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_are_escaped_as_go_does() {
        let cases = [
            ("plain /a", r#""plain /a""#),
            ("<&>", r#""\u003c\u0026\u003e""#),
            ("\"\\", r#""\"\\""#),
            ("\n\r\t", r#""\n\r\t""#),
            ("\0\u{8}\u{c}\u{1f}", r#""\u0000\u0008\u000c\u001f""#),
            ("\u{2028}\u{2029}", r#""\u2028\u2029""#),
            // Characters that need no escape, but begin with the same byte as a character that
            // does.
            ("\u{2019}a<b\u{2027}c\u{ff01}", "\"\u{2019}a\\u003cb\u{2027}c\u{ff01}\""),
            ("", "\"\""),
            ("\u{7f}\u{fffd}ü😀", "\"\u{7f}\\ufffdü😀\""),
        ];
        for (text, expected) in cases {
            let mut out = String::new();
            push_string(&mut out, text);
            assert_eq!(out, expected, "{text:?}");
        }
    }

    /// Tests every byte at every position of a block, and of the rest after it.
    #[test]
    fn a_byte_that_needs_escaping_is_found_at_every_offset() {
        for byte in 0..=0x7f {
            for place in 0..24 {
                for neighbour in *b" !~\x7f" {
                    let mut text = [neighbour; 24];
                    text[place] = byte;
                    let expected = may_need_escape(byte).then_some(place);
                    assert_eq!(position(&text, may_need_escape), expected, "{text:?}");
                }
            }
        }
    }

    #[test]
    fn floats_are_formatted_as_go_formats_them() {
        let cases = [
            (0.0, "0"),
            (0.002_314, "0.002314"),
            (0.003_136_799_999_999_999_5, "0.0031367999999999995"),
            (1.0, "1"),
            (1e-7, "1e-7"),
            (1.5e-9, "1.5e-9"),
            (9_223_372_036_854_775_808.0, "9223372036854776000"),
            (1e20, "100000000000000000000"),
            (1.5e21, "1.5e+21"),
            (f64::NAN, "0"),
        ];
        for (value, expected) in cases {
            let mut out = String::new();
            push_float(&mut out, value);
            assert_eq!(out, expected);
        }
    }

    #[test]
    fn objects_keep_field_order_and_write_empty_lists_as_null() {
        let mut out = String::new();
        let mut object = Object::open(&mut out);
        object.number("id", u64::MAX);
        object.signed("n", -1);
        object.boolean("b", true);
        object.strings("none", &[]);
        object.strings("some", &["a".into(), "b".into()]);
        object.numbers("nums", &[1, 2]);
        object.finish();
        assert_eq!(
            out,
            r#"{"id":18446744073709551615,"n":-1,"b":true,"none":null,"some":["a","b"],"nums":[1,2]}"#
        );
    }
}
