//! Parses numbers in arguments. The error messages are those of Go's `strconv`.

/// Parses a signed integer.
pub(crate) fn parse_signed(text: &str, radix: u32) -> Result<i64, String> {
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    parse(text, digits, radix, "ParseInt", || i64::from_str_radix(text, radix).ok())
}

/// Parses an unsigned integer.
pub(crate) fn parse_unsigned(text: &str, radix: u32) -> Result<u64, String> {
    parse(text, text, radix, "ParseUint", || u64::from_str_radix(text, radix).ok())
}

fn parse<T>(
    text: &str,
    digits: &str,
    radix: u32,
    function: &str,
    read: impl Fn() -> Option<T>,
) -> Result<T, String> {
    let is_number = !digits.is_empty() && digits.chars().all(|digit| digit.is_digit(radix));
    let error = if is_number { "value out of range" } else { "invalid syntax" };
    let number = if is_number { read() } else { None };
    number.ok_or_else(|| format!("strconv.{function}: parsing {text:?}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_errors_match_go() {
        assert_eq!(parse_signed("-12", 10), Ok(-12));
        assert_eq!(parse_unsigned("f6bca677a42caadc", 16), Ok(0xf6bc_a677_a42c_aadc));
        for (text, expected) in [
            ("zz", r#"strconv.ParseUint: parsing "zz": invalid syntax"#),
            ("", r#"strconv.ParseUint: parsing "": invalid syntax"#),
            ("+1", r#"strconv.ParseUint: parsing "+1": invalid syntax"#),
            ("1f6bca677a42caadc", {
                r#"strconv.ParseUint: parsing "1f6bca677a42caadc": value out of range"#
            }),
        ] {
            assert_eq!(parse_unsigned(text, 16).unwrap_err(), expected);
        }
    }
}
