//! Parses a command line into flags and arguments.
//!
//! Reading order: this file, which parses the values of flags; then `go_flag` and `posix`, the two styles of writing
//! flags.

pub(crate) mod go_flag;
pub(crate) mod posix;

use std::ffi::{OsStr, OsString};
use std::time::Duration;

use goflag::duration::parse_nanos;
use goflag::parse_bool;

use crate::call::Flags;
use crate::grammar::{Flag, Kind};

/// The flags and arguments found in a command line.
#[derive(Clone, Debug, Default)]
pub(crate) struct Parsed {
    pub(crate) flags: Flags,
    pub(crate) arguments: Vec<OsString>,
    /// Number of arguments before `--`; `None` if there is no `--`.
    pub(crate) separator: Option<usize>,
}

/// What is wrong with a command line. It is among the [causes](crate::Stop::causes) of the error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mistake {
    /// No command has this name.
    UnknownCommand,
    /// No flag has this name, which is given without dashes.
    UnknownFlag(String),
    /// The value of the flag with this name is missing or invalid.
    BadValue(String),
    /// The word has too many dashes, or no name.
    BadSyntax,
}

/// A mistake, with the message of Go's parser.
#[derive(Debug)]
pub(crate) struct ParseError {
    pub(crate) mistake: Mistake,
    pub(crate) text: String,
}

impl ParseError {
    fn unknown(name: &str, text: String) -> Self {
        Self { mistake: Mistake::UnknownFlag(name.to_owned()), text }
    }

    fn bad_value(flag: &Flag, text: String) -> Self {
        Self { mistake: Mistake::BadValue(flag.names[0].to_owned()), text }
    }
}

impl Parsed {
    fn of(flags: &'static [Flag]) -> Self {
        Self { flags: Flags::of(flags), ..Self::default() }
    }
}

/// The value of a flag.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Value {
    Switch(bool),
    Text(OsString),
    Number(i64),
    Time(Duration),
}

/// The reason why a string is not a valid value of a flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ValueError {
    Syntax,
    Range,
}

/// Parses the value of a flag.
pub(crate) fn read(kind: Kind, value: &OsStr) -> Result<Value, ValueError> {
    let text = value.to_string_lossy();
    match kind {
        Kind::Switch => parse_bool(&text).map(Value::Switch).ok_or(ValueError::Syntax),
        Kind::Text | Kind::Texts | Kind::Path | Kind::Choice(_) => {
            Ok(Value::Text(value.to_owned()))
        }
        Kind::Number => number(&text).map(Value::Number),
        Kind::Time => duration(&text).map(Value::Time).ok_or(ValueError::Syntax),
    }
}

/// Parses a duration in Go's format. Negative durations become 0, so that they expire immediately.
pub(crate) fn duration(text: &str) -> Option<Duration> {
    let nanos = parse_nanos(text)?;
    Some(Duration::from_nanos(u64::try_from(nanos).unwrap_or(0)))
}

/// Parses an integer: decimal, or with one of Go's prefixes, as in `0x1f`, `0b11`, `0o17` and `017`.
/// Underscores may separate its digits.
fn number(text: &str) -> Result<i64, ValueError> {
    goflag::parse_signed(text).ok_or_else(|| why_not_a_number(text))
}

fn why_not_a_number(text: &str) -> ValueError {
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    let lower = digits.to_ascii_lowercase();
    let (radix, digits) = match lower.get(..2) {
        Some("0x") => (16, &lower[2..]),
        Some("0b") => (2, &lower[2..]),
        Some("0o") => (8, &lower[2..]),
        Some(two) if two.starts_with('0') => (8, &lower[1..]),
        _ => (10, lower.as_str()),
    };
    let has_only_digits = !digits.is_empty() && digits.chars().all(|digit| digit.is_digit(radix));
    if has_only_digits { ValueError::Range } else { ValueError::Syntax }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_are_parsed_like_go() {
        for (text, expected) in
            [("0", Ok(0)), ("+7", Ok(7)), ("0x1F", Ok(31)), ("017", Ok(15)), ("-0b11", Ok(-3))]
        {
            assert_eq!(number(text), expected, "{text}");
        }
        for text in ["", "-", "0x", "08", "1.5", "١", "--1"] {
            assert_eq!(number(text), Err(ValueError::Syntax), "{text}");
        }
        assert_eq!(number("-9223372036854775808"), Ok(i64::MIN));
        assert_eq!(number("9223372036854775808"), Err(ValueError::Range));
    }
}
