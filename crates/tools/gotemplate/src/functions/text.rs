//! String functions that match Go's packages `strings`, `strconv` and `base64`.
//!
//! Bytes that are not UTF-8 pass unchanged.

use std::num::IntErrorKind;

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::alphabet::Alphabet;
use base64::engine::{GeneralPurpose, GeneralPurposeConfig};
use bytes::Bytes;
use memchr::memmem;

use crate::limits::{append, fits};
use crate::value::{Outcome, Value, characters, shown};

pub(super) const STANDARD: &Alphabet = &base64::alphabet::STANDARD;
pub(super) const FOR_URLS: &Alphabet = &base64::alphabet::URL_SAFE;

pub(super) fn contains(text: &[u8], part: &[u8]) -> bool {
    memmem::find(text, part).is_some()
}

/// An empty separator splits into characters.
pub(super) fn split(text: &Bytes, separator: &[u8]) -> Outcome {
    if separator.is_empty() {
        return Value::texts(characters(text).map(|(bytes, _)| text.slice_ref(bytes)));
    }
    let mut start = 0;
    Value::texts(
        memmem::find_iter(text, separator)
            .chain([text.len()])
            .map(|end| text.slice(std::mem::replace(&mut start, end + separator.len())..end)),
    )
}

pub(super) fn join(texts: &[Value], separator: &[u8]) -> Outcome {
    let mut out = Vec::new();
    for (index, text) in texts.iter().enumerate() {
        append(&mut out, if index == 0 { &[] } else { separator })?;
        append(&mut out, text.bytes())?;
    }
    Value::text(out)
}

/// A negative count replaces all. An empty `old` is found before and after each character.
pub(super) fn replace(text: &[u8], old: &[u8], new: &[u8], count: i64) -> Outcome {
    let mut ends = std::iter::once(0).chain(characters(text).scan(0, |end, (bytes, _)| {
        *end += bytes.len();
        Some(*end)
    }));
    let positions: &mut dyn Iterator<Item = usize> =
        if old.is_empty() { &mut ends } else { &mut memmem::find_iter(text, old) };
    let (mut out, mut done) = (Vec::new(), 0);
    for at in positions.take(usize::try_from(count).unwrap_or(usize::MAX)) {
        append(&mut out, &text[done..at])?;
        append(&mut out, new)?;
        done = at + old.len();
    }
    append(&mut out, &text[done..])?;
    Value::text(out)
}

pub(super) fn trim_prefix(text: &Bytes, prefix: &[u8]) -> Value {
    Value::Text(text.slice_ref(text.strip_prefix(prefix).unwrap_or(text)))
}

pub(super) fn trim_suffix(text: &Bytes, suffix: &[u8]) -> Value {
    Value::Text(text.slice_ref(text.strip_suffix(suffix).unwrap_or(text)))
}

pub(super) fn trim(text: &Bytes, is_cut: &dyn Fn(char) -> bool) -> Bytes {
    let first = text.utf8_chunks().next().map_or("", |chunk| chunk.valid());
    let text = text.slice(first.len() - first.trim_start_matches(is_cut).len()..);
    let last = text.utf8_chunks().last().filter(|chunk| chunk.invalid().is_empty());
    let last = last.map_or("", |chunk| chunk.valid());
    text.slice(..text.len() - last.len() + last.trim_end_matches(is_cut).len())
}

pub(super) fn spaces(count: i64) -> Result<Vec<u8>, String> {
    let count = usize::try_from(count).unwrap_or(0);
    fits(count).map(|()| vec![b' '; count])
}

pub(super) fn upper(text: &[u8]) -> Outcome {
    convert(text, &mut to_upper)
}

pub(super) fn lower(text: &[u8]) -> Outcome {
    convert(text, &mut |c| c.to_lowercase().next().unwrap_or(c))
}

/// Makes the first letter of each word a capital.
pub(super) fn title(text: &[u8]) -> Outcome {
    let mut is_in_word = false;
    convert(text, &mut |c| {
        let goes_on = c.is_alphanumeric() || is_in_word && "_'.:".contains(c);
        if std::mem::replace(&mut is_in_word, goes_on) { c } else { to_upper(c) }
    })
}

/// Go never maps one letter to two, so `ß` is unchanged.
fn to_upper(c: char) -> char {
    let mut upper = c.to_uppercase();
    if upper.len() == 1 { upper.next().unwrap_or(c) } else { c }
}

fn convert(text: &[u8], convert: &mut dyn FnMut(char) -> char) -> Outcome {
    let mut out = Vec::with_capacity(text.len());
    for chunk in text.utf8_chunks() {
        out.extend_from_slice(
            chunk.valid().chars().map(&mut *convert).collect::<String>().as_bytes(),
        );
        out.extend_from_slice(chunk.invalid());
    }
    Value::text(out)
}

fn unparsed(function: &str, text: &[u8], is_too_large: bool) -> String {
    let reason = if is_too_large { "value out of range" } else { "invalid syntax" };
    format!("strconv.{function}: parsing {}: {reason}", gojson::quote(text))
}

pub(super) fn parse_bool(text: &[u8]) -> Outcome {
    match text {
        b"1" | b"t" | b"T" | b"true" | b"True" | b"TRUE" => Ok(Value::Bool(true)),
        b"0" | b"f" | b"F" | b"false" | b"False" | b"FALSE" => Ok(Value::Bool(false)),
        _ => Err(unparsed("ParseBool", text, false)),
    }
}

/// `function` is the one that Go's error names.
pub(super) fn parse_int(function: &str, text: &[u8]) -> Result<i64, String> {
    shown(text).parse().map_err(|error: std::num::ParseIntError| {
        let is_too_large =
            matches!(error.kind(), IntErrorKind::PosOverflow | IntErrorKind::NegOverflow);
        unparsed(function, text, is_too_large)
    })
}

pub(super) fn parse_float(text: &[u8]) -> Outcome {
    match shown(text).parse::<f64>() {
        Ok(number) if number.is_finite() || !text.iter().any(u8::is_ascii_digit) => {
            Ok(Value::Float(number))
        }
        parsed => Err(unparsed("ParseFloat", text, parsed.is_ok())),
    }
}

pub(super) fn sha256(text: &[u8]) -> Outcome {
    Value::text(String::from_iter(
        digest(&SHA256, text).as_ref().iter().map(|it| format!("{it:02x}")),
    ))
}

fn engine(alphabet: &Alphabet) -> GeneralPurpose {
    GeneralPurpose::new(alphabet, GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true))
}

pub(super) fn to_base64(text: &[u8], alphabet: &Alphabet) -> Outcome {
    Value::text(engine(alphabet).encode(text))
}

/// Line ends are skipped.
pub(super) fn from_base64(text: &[u8], alphabet: &Alphabet) -> Outcome {
    let digits: Vec<u8> = text.iter().copied().filter(|byte| !b"\r\n".contains(byte)).collect();
    let illegal =
        |_| format!("illegal base64 data at input byte {}", first_illegal(text, alphabet));
    Value::text(engine(alphabet).decode(digits).map_err(illegal)?)
}

/// The error offset that Go reports for invalid Base64.
fn first_illegal(text: &[u8], alphabet: &Alphabet) -> usize {
    let mut rest = text.iter().enumerate().filter(|(_, byte)| !b"\r\n".contains(byte)).peekable();
    let mut digits = 0;
    while rest.next_if(|(_, byte)| alphabet.as_str().as_bytes().contains(byte)).is_some() {
        digits = (digits + 1) % 4;
    }
    match (digits, [rest.next(), rest.next(), rest.next()]) {
        (_, [None, ..]) => text.len() - digits,
        (2, [Some((_, b'=')), Some((_, b'=')), after]) | (3, [Some((_, b'=')), after, _]) => {
            after.map_or(text.len(), |(at, _)| at)
        }
        (2, [Some((_, b'=')), second, _]) => second.map_or(text.len(), |(at, _)| at - 1),
        (_, [Some((at, _)), ..]) => at,
    }
}
