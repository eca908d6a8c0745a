//! Booleans and integers, as Go's package `strconv` reads them.

/// Parses a boolean like Go's `strconv.ParseBool`.
#[must_use]
pub fn parse_bool(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "TRUE" | "true" | "True" => Some(true),
        "0" | "f" | "F" | "FALSE" | "false" | "False" => Some(false),
        _ => None,
    }
}

/// Parses a number like Go's `strconv.ParseUint` with base 0: with the prefixes `0x`, `0o`, `0b`
/// and `0`, and underscores between digits.
#[must_use]
pub fn parse_unsigned(text: &str) -> Option<u64> {
    let lower = text.to_ascii_lowercase();
    let (radix, digits) = match lower.as_bytes() {
        [b'0', b'x', ..] => (16, &lower[2..]),
        [b'0', b'o', ..] => (8, &lower[2..]),
        [b'0', b'b', ..] => (2, &lower[2..]),
        [b'0', _, ..] => (8, &lower[1..]),
        _ => (10, lower.as_str()),
    };
    // After a prefix, the digits may start with one underscore.
    let has_prefix = radix != 10;
    let digits = if has_prefix { digits.strip_prefix('_').unwrap_or(digits) } else { digits };
    let is_well_formed = !digits.is_empty()
        && !digits.starts_with(['_', '+', '-'])
        && !digits.ends_with('_')
        && !digits.contains("__");
    if !is_well_formed {
        return None;
    }
    u64::from_str_radix(&digits.replace('_', ""), radix).ok()
}

/// Parses a signed number; see [`parse_unsigned`].
#[must_use]
pub fn parse_signed(text: &str) -> Option<i64> {
    if let Some(rest) = text.strip_prefix('-') {
        let magnitude = i128::from(parse_unsigned(rest)?);
        return i64::try_from(-magnitude).ok();
    }
    i64::try_from(parse_unsigned(text.strip_prefix('+').unwrap_or(text))?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_booleans_follow_gos_syntax() {
        let cases = [
            ("0", Some(0)),
            ("10", Some(10)),
            ("0x1F", Some(31)),
            ("0b11", Some(3)),
            ("0o17", Some(15)),
            ("017", Some(15)),
            ("1_000", Some(1000)),
            ("0x_f", Some(15)),
            ("18446744073709551615", Some(u64::MAX)),
            ("18446744073709551616", None),
            ("_1", None),
            ("1_", None),
            ("1__0", None),
            ("", None),
            ("+1", None),
            ("-1", None),
            ("0x", None),
            ("08", None),
            ("1.5", None),
        ];
        for (text, value) in cases {
            assert_eq!(parse_unsigned(text), value, "{text:?}");
        }
        let cases = [
            ("-1", Some(-1)),
            ("+7", Some(7)),
            ("-9223372036854775808", Some(i64::MIN)),
            ("9223372036854775808", None),
            ("--1", None),
            ("+-1", None),
        ];
        for (text, value) in cases {
            assert_eq!(parse_signed(text), value, "{text:?}");
        }
        assert_eq!(parse_bool("T"), Some(true));
        assert_eq!(parse_bool("tRUE"), None);
        assert_eq!(parse_bool(""), None);
    }
}
