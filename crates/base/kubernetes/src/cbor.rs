//! Decodes CBOR as Kubernetes writes it: text is stored in byte strings, and binary data has a tag
//! that asks for base64.
//!
//! Source:     RFC 8949; k8s.io/apimachinery `pkg/runtime/serializer/cbor`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::value::{Budget, DecodeError, Value};

/// Tag of binary data, which JSON and YAML show in base64.
const LATER_BASE64: u64 = 22;

/// Decodes a CBOR value. Fails if `bytes` has more bytes after the value.
pub(crate) fn object(bytes: &[u8]) -> Result<Value, DecodeError> {
    let mut decoder = Decoder { bytes, budget: Budget::new() };
    let value = decoder.value(0, false)?;
    if decoder.bytes.is_empty() { Ok(value) } else { Err(DecodeError("it has trailing data")) }
}

struct Decoder<'a> {
    bytes: &'a [u8],
    budget: Budget,
}

impl Decoder<'_> {
    fn value(&mut self, depth: usize, is_base64: bool) -> Result<Value, DecodeError> {
        self.budget.take(depth)?;
        let (major, info) = self.head()?;
        if major == 7 {
            return self.simple(info);
        }
        let number = self.number(info)?;
        Ok(match major {
            0 => Value::number(number),
            1 => Value::number(-1 - i128::from(number)),
            2 | 3 => {
                let bytes = self.take(number)?;
                match std::str::from_utf8(bytes) {
                    Ok(text) if !is_base64 => Value::Text(text.to_owned()),
                    _ => Value::Text(BASE64.encode(bytes)),
                }
            }
            4 => {
                // The length that the list announces may be wrong, so no memory is reserved for it.
                let mut items = Vec::new();
                for _ in 0..number {
                    items.push(self.value(depth + 1, false)?);
                }
                Value::List(items)
            }
            5 => {
                let mut entries = Vec::new();
                for _ in 0..number {
                    let (Value::Text(name) | Value::Number(name)) = self.value(depth + 1, false)?
                    else {
                        return Err(DecodeError("a map key is not a string"));
                    };
                    entries.push((name, self.value(depth + 1, false)?));
                }
                Value::Map(entries)
            }
            _ => self.value(depth + 1, number == LATER_BASE64)?,
        })
    }

    fn simple(&mut self, info: u8) -> Result<Value, DecodeError> {
        Ok(match info {
            20 => Value::Bool(false),
            21 => Value::Bool(true),
            22 | 23 => Value::Null,
            25 => Value::float(half(self.array()?)),
            26 => Value::float(f32::from_be_bytes(self.array()?).into()),
            27 => Value::float(f64::from_be_bytes(self.array()?)),
            _ => return Err(DecodeError("it contains a value of unknown type")),
        })
    }

    fn head(&mut self) -> Result<(u8, u8), DecodeError> {
        let [first] = self.array()?;
        Ok((first >> 5, first & 0x1f))
    }

    fn number(&mut self, info: u8) -> Result<u64, DecodeError> {
        Ok(match info {
            0..=23 => info.into(),
            24 => u8::from_be_bytes(self.array()?).into(),
            25 => u16::from_be_bytes(self.array()?).into(),
            26 => u32::from_be_bytes(self.array()?).into(),
            27 => u64::from_be_bytes(self.array()?),
            _ => return Err(DecodeError("it contains an indefinite-length value")),
        })
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let (first, rest) =
            self.bytes.split_first_chunk().ok_or(DecodeError("it ends too early"))?;
        self.bytes = rest;
        Ok(*first)
    }

    fn take(&mut self, length: u64) -> Result<&[u8], DecodeError> {
        let length = usize::try_from(length).unwrap_or(usize::MAX);
        let (first, rest) =
            self.bytes.split_at_checked(length).ok_or(DecodeError("it ends too early"))?;
        self.bytes = rest;
        Ok(first)
    }
}

/// Decodes a 16-bit float: one bit for the sign, 5 for the exponent, 10 for the fraction.
fn half(bytes: [u8; 2]) -> f64 {
    let bits = u16::from_be_bytes(bytes);
    let (exponent, fraction) = (i32::from((bits >> 10) & 0x1f), f64::from(bits & 0x3ff));
    let size = match exponent {
        0 => fraction * 2_f64.powi(-24),
        31 => f64::NAN,
        _ => (fraction + 1024.0) * 2_f64.powi(exponent - 25),
    };
    if bits >> 15 == 0 { size } else { -size }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cbor_of_each_type_is_decoded_and_malformed_cbor_is_refused() {
        let text = |text: &str| Value::Text(text.to_owned());
        let number = |text: &str| Value::Number(text.to_owned());
        for (bytes, expected) in [
            (&b"\x18\xff"[..], Ok(number("255"))),
            (b"\x3b\xff\xff\xff\xff\xff\xff\xff\xff", Ok(number("-18446744073709551616"))),
            (b"\x43abc", Ok(text("abc"))),
            (b"\x63abc", Ok(text("abc"))),
            (b"\xd6\x43abc", Ok(text("YWJj"))),
            (b"\x82\xf5\xf6", Ok(Value::List(vec![Value::Bool(true), Value::Null]))),
            (b"\xf9\x3e\x00", Ok(number("1.5"))),
            (b"\xf9\xc4\x00", Ok(number("-4.0"))),
            (b"\xfa\x3f\xc0\x00\x00", Ok(number("1.5"))),
            (b"\xfb\x7f\xf0\0\0\0\0\0\0", Ok(Value::Null)),
            (b"\x9f\xff", Err(DecodeError("it contains an indefinite-length value"))),
            (b"\x9b\xff\xff\xff\xff\xff\xff\xff\xff", Err(DecodeError("it ends too early"))),
            (b"\x5b\xff\xff\xff\xff\xff\xff\xff\xff", Err(DecodeError("it ends too early"))),
            (b"\xa1\x80\x00", Err(DecodeError("a map key is not a string"))),
            (&[0x81; 200], Err(DecodeError("it is nested too deeply"))),
            (b"\x01\x01", Err(DecodeError("it has trailing data"))),
        ] {
            assert_eq!(object(bytes), expected, "{}", bytes.escape_ascii());
        }
    }
}
