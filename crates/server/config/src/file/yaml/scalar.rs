//! Single values, with the spellings of YAML 1.1 that Go's library knows.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use goflag::{parse_signed, parse_unsigned};
use saphyr_parser::Tag;

use crate::flags::Kind;

pub(super) struct Scalar {
    /// Empty for `null`.
    pub(super) text: String,
    pub(super) is_null: bool,
}

impl Scalar {
    pub(super) fn new(text: &str, is_plain: bool, tag: Option<&Tag>) -> Result<Self, &'static str> {
        let kind = tag.map(|tag| format!("{}{}", tag.handle, tag.suffix));
        let kind = kind.as_deref().map(|it| it.trim_start_matches("tag:yaml.org,2002:"));
        let is_null = kind.map_or(is_plain, |kind| kind == "null")
            && ["", "~", "null", "Null", "NULL"].contains(&text);
        let text = match kind {
            _ if is_null => String::new(),
            Some("binary") => {
                let bytes = STANDARD.decode(text.replace('\n', ""));
                let bytes = bytes.map_err(|_| "expected Base64 after !!binary")?;
                String::from_utf8_lossy(&bytes).into_owned()
            }
            _ => text.trim_end_matches('\n').to_owned(),
        };
        Ok(Self { text, is_null })
    }

    /// Returns the value in the command-line syntax for `kind`. A string stays as written, even if
    /// it looks like a number or a boolean.
    pub(super) fn as_flag_value(&self, kind: Kind) -> String {
        let converted = match (kind, &*self.text.to_lowercase()) {
            (Kind::Bool, "true" | "yes" | "y" | "on") => Some("true".to_owned()),
            (Kind::Bool, "false" | "no" | "n" | "off") => Some("false".to_owned()),
            (Kind::Unsigned | Kind::Unsigned32 | Kind::Signed, text) => whole_number(text),
            (Kind::Duration, text) => whole_number(text).map(|nanos| nanos + "ns"),
            _ => None,
        };
        converted.unwrap_or_else(|| self.text.clone())
    }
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
