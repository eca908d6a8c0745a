//! Single values, with the spellings of YAML 1.1 that Go's library knows.

use goflag::{parse_signed, parse_unsigned};
use yamltree::{Content, Node};

use crate::flags::Kind;

/// Returns the text of a scalar, which is empty for `null`; `None` for a list or a map.
pub(super) fn text(node: &Node) -> Option<String> {
    match &node.content {
        Content::Binary(bytes) => Some(String::from_utf8_lossy(bytes).into_owned()),
        _ => node.text().map(|text| text.trim_end_matches('\n').to_owned()),
    }
}

/// Returns a value in the command-line syntax for `kind`. A string stays as written, even if it
/// looks like a number or a boolean.
pub(super) fn as_flag_value(text: String, kind: Kind) -> String {
    let converted = match (kind, &*text.to_lowercase()) {
        (Kind::Bool, "true" | "yes" | "y" | "on") => Some("true".to_owned()),
        (Kind::Bool, "false" | "no" | "n" | "off") => Some("false".to_owned()),
        (Kind::Unsigned | Kind::Unsigned32 | Kind::Signed, text) => whole_number(text),
        (Kind::Duration, text) => whole_number(text).map(|nanos| nanos + "ns"),
        _ => None,
    };
    converted.unwrap_or(text)
}

/// Returns the decimal digits of a number without a fraction, such as `1_000`, `0x10` or `8.5e+09`.
fn whole_number(text: &str) -> Option<String> {
    if !text.starts_with(|it: char| it.is_ascii_digit() || "+-.".contains(it)) {
        return None;
    }
    let text = text.replace('_', "");
    let integer = parse_signed(&text).map(|it| it.to_string());
    let integer = integer.or_else(|| parse_unsigned(&text).map(|it| it.to_string()));
    // This also rejects infinity, whose fractional part is NaN.
    integer.or_else(|| {
        text.parse::<f64>().ok().filter(|it| it.fract() == 0.0).map(|it| it.to_string())
    })
}
