//! Reads a request in JSON as a protobuf message.
//!
//! etcd 3.5 and 3.7 use different libraries for this. This accepts whatever either accepts, and
//! follows 3.5 where they differ. So an unknown enum name is refused: 3.7 would use the enum's
//! first value, and invert a comparison.
//!
//! Source:     etcd's v3 API; golang/protobuf 1.5 `jsonpb`; `protojson`; Go `encoding/json`.

use base64::Engine as _;
use base64::alphabet::{STANDARD, URL_SAFE};
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use gojson::read::Value as Json;
use prost_reflect::{DynamicMessage, EnumDescriptor, Kind, MessageDescriptor, Value};

/// Go does not check the unused bits of the last character.
const BASE64: GeneralPurposeConfig = GeneralPurposeConfig::new()
    .with_decode_allow_trailing_bits(true)
    .with_decode_padding_mode(DecodePaddingMode::Indifferent);
const BASE64_STANDARD: GeneralPurpose = GeneralPurpose::new(&STANDARD, BASE64);
const BASE64_URL: GeneralPurpose = GeneralPurpose::new(&URL_SAFE, BASE64);
/// An error quotes at most this many characters of the client's value.
const SHOWN_MAX_CHARS: usize = 40;

/// Reads a message. The error names the field and says what it accepts.
pub(super) fn message(kind: MessageDescriptor, json: &Json) -> Result<DynamicMessage, String> {
    let entries = match json {
        Json::Object(entries) => &entries[..],
        Json::Null => &[],
        other => return Err(mismatch("an object", other)),
    };
    let mut message = DynamicMessage::new(kind.clone());
    // Among duplicates, the last entry wins, the camel-case name wins over the other spelling, and
    // in a oneof the highest field number wins.
    let last = |name: &str| entries.iter().rfind(|entry| entry.0 == name).map(|entry| &entry.1);
    for field in kind.fields() {
        let value = match last(field.json_name()).or_else(|| last(field.name())) {
            None | Some(Json::Null) => continue,
            Some(json) if field.is_list() => list(&field.kind(), json),
            Some(json) => single(&field.kind(), json),
        };
        let value = value.map_err(|error| format!("{}: {error}", field.name()))?;
        message.try_set_field(&field, value).map_err(|error| error.to_string())?;
    }
    Ok(message)
}

fn list(kind: &Kind, json: &Json) -> Result<Value, String> {
    let Json::List(items) = json else { return Err(mismatch("an array", json)) };
    items.iter().map(|item| single(kind, item)).collect::<Result<_, _>>().map(Value::List)
}

fn single(kind: &Kind, json: &Json) -> Result<Value, String> {
    let (value, expected) = match (kind, json) {
        (_, Json::Null) => return Ok(Value::default_value(kind)),
        (Kind::Message(kind), _) => return message(kind.clone(), json).map(Value::Message),
        (Kind::Enum(kind), _) => return enum_number(kind, json).map(Value::EnumNumber),
        (Kind::Bool, Json::Boolean(is_true)) => return Ok(Value::Bool(*is_true)),
        (Kind::String, Json::Text(text)) => return Ok(Value::String(text.clone())),
        (Kind::Bool, _) => (None, "true or false"),
        (Kind::String, _) => (None, "a string"),
        (Kind::Bytes, _) => (bytes(json).map(|bytes| Value::Bytes(bytes.into())), "base64"),
        (Kind::Int64, _) => (integer(json).map(Value::I64), "a 64-bit integer"),
        (Kind::Int32, _) => (integer(json).map(Value::I32), "a 32-bit integer"),
        (Kind::Uint64, _) => (integer(json).map(Value::U64), "an unsigned 64-bit integer"),
        (Kind::Uint32, _) => (integer(json).map(Value::U32), "an unsigned 32-bit integer"),
        _ => (None, "no value"),
    };
    value.ok_or_else(|| mismatch(expected, json))
}

fn enum_number(kind: &EnumDescriptor, json: &Json) -> Result<i32, String> {
    let number = match json {
        Json::Text(variant) => kind.get_value_by_name(variant).map(|value| value.number()),
        _ => integer(json),
    };
    number.ok_or_else(|| {
        let names: Vec<_> = kind.values().map(|value| value.name().to_owned()).collect();
        let (json, name, names) = (shown(json), kind.full_name(), names.join(", "));
        format!("unknown value {json} for enum {name}; use one of {names}")
    })
}

fn bytes(json: &Json) -> Option<Vec<u8>> {
    let byte = |item: &Json| match item {
        Json::Number(number) => number.parse().ok(),
        Json::Null => Some(0),
        _ => None,
    };
    match json {
        Json::Text(text) => base64(text.as_bytes()),
        Json::List(items) => items.iter().map(byte).collect(),
        _ => None,
    }
}

/// Decodes either alphabet, with full padding or none. Line breaks may appear anywhere.
fn base64(text: &[u8]) -> Option<Vec<u8>> {
    if memchr::memchr2(b'\r', b'\n', text).is_some() {
        return base64(
            &text.split(|byte| b"\r\n".contains(byte)).flatten().copied().collect::<Vec<_>>(),
        );
    }
    if text.ends_with(b"=") && !text.len().is_multiple_of(4) {
        return None;
    }
    let is_url = memchr::memchr2(b'-', b'_', text).is_some();
    if is_url { &BASE64_URL } else { &BASE64_STANDARD }.decode(text).ok()
}

/// Reads a whole number, which may be in quotes.
fn integer<T: TryFrom<i128>>(json: &Json) -> Option<T> {
    let number = match json {
        Json::Number(number) => whole(number)?,
        // Only a scalar can be a number, and parsing anything else could take much memory.
        Json::Text(text) if !text.contains(['[', '{']) => {
            match gojson::read::parse(text.as_bytes()) {
                Ok(Json::Number(number)) => whole(&number)?,
                Ok(Json::Null) => 0,
                _ => return None,
            }
        }
        _ => return None,
    };
    T::try_from(number).ok()
}

/// Returns the exact value of a JSON number such as `1.5e3`, if it is whole.
fn whole(number: &str) -> Option<i128> {
    if let Ok(plain) = number.parse() {
        return Some(plain);
    }
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (before, after) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = format!("{before}{after}");
    let significant = digits.trim_end_matches('0');
    if matches!(significant, "" | "-") {
        return Some(0);
    }
    let zeros = (digits.len() - significant.len()) as i128;
    let power = i128::from(exponent.parse::<i32>().ok()?) + zeros - after.len() as i128;
    significant.parse::<i128>().ok()?.checked_mul(10_i128.checked_pow(power.try_into().ok()?)?)
}

fn mismatch(expected: &str, found: &Json) -> String {
    format!("expected {expected}, found {}", shown(found))
}

fn shown(json: &Json) -> String {
    let start = |text: &str| match text.char_indices().nth(SHOWN_MAX_CHARS) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    };
    match json {
        Json::Text(text) => gojson::quote(start(text).as_bytes()),
        Json::Number(number) => start(number),
        other => format!("JSON {}", other.kind()),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn json_numbers_convert_to_i64_exactly_or_are_refused() {
        for (text, expected) in [
            ("9223372036854775807", Some(i64::MAX)),
            ("-9.223372036854775808e18", Some(i64::MIN)),
            ("9223372036854775808", None),
            ("1500e-2", Some(15)),
            ("0.05E+2", Some(5)),
            ("-0.0e99999999999", Some(0)),
            ("1.5", None),
            ("1e-1", None),
            ("1e2147483647", None),
        ] {
            assert_eq!(integer(&Json::Number(text.into())), expected, "{text}");
        }
    }

    #[test]
    fn every_request_field_can_be_decoded_from_json() {
        let services = crate::descriptors().services();
        let requests =
            services.flat_map(|it| it.methods().map(|it| it.input()).collect::<Vec<_>>());
        let (mut open, mut seen) = (requests.collect::<Vec<_>>(), BTreeSet::new());
        while let Some(kind) = open.pop() {
            for field in kind.fields().filter(|field| seen.insert(field.full_name().to_owned())) {
                assert!(!field.is_map(), "{}", field.full_name());
                open.extend(field.kind().as_message().cloned());
                let samples =
                    ["1", "true", "\"\"", "{}"].map(|it| gojson::read::parse(it.as_bytes()));
                let is_read = samples.iter().flatten().any(|it| single(&field.kind(), it).is_ok());
                assert!(is_read, "{}", field.full_name());
            }
        }
    }
}
