//! Detects how a stored value is encoded, and decodes it.

use crate::value::Value;
use crate::{cbor, protobuf};

/// Prefix of an encrypted value. The whole head is `k8s:enc:PROVIDER:VERSION:KEY:`.
const ENCRYPTED: &[u8] = b"k8s:enc:";
/// Prefix of a protobuf value.
const PROTOBUF: &[u8] = b"k8s\0";
/// Prefix of a CBOR value: a tag that only says that CBOR follows (RFC 8949, 3.4.6).
const CBOR: &[u8] = &[0xd9, 0xd9, 0xf7];

/// A decoded value.
#[derive(Clone, Debug, PartialEq)]
pub enum Stored {
    /// A Kubernetes object, or any other JSON object or array.
    Object(Value),
    /// An encrypted object. Only kube-apiserver can decrypt it.
    Encrypted {
        /// The encryption provider: `aescbc`, `aesgcm`, `secretbox` or `kms`.
        provider: String,
        /// The name of the key in the encryption configuration.
        key: String,
    },
    /// A value that begins like a Kubernetes object but cannot be decoded. The text says why.
    Damaged(&'static str),
    /// Printable text.
    Text(String),
    /// Any other bytes.
    Bytes,
}

/// Decodes a stored value.
#[must_use]
pub fn read(value: &[u8]) -> Stored {
    let object = if let Some(rest) = value.strip_prefix(PROTOBUF) {
        protobuf::object(rest)
    } else if let Some(rest) = value.strip_prefix(CBOR) {
        cbor::object(rest)
    } else {
        return encrypted(value)
            .or_else(|| json(value))
            .or_else(|| text(value))
            .unwrap_or(Stored::Bytes);
    };
    object.map_or_else(|damage| Stored::Damaged(damage.0), Stored::Object)
}

fn encrypted(value: &[u8]) -> Option<Stored> {
    let mut parts = value.strip_prefix(ENCRYPTED)?.splitn(4, |byte| *byte == b':');
    let mut part = || std::str::from_utf8(parts.next()?).ok().map(str::to_owned);
    let (provider, _version, key) = (part()?, part()?, part()?);
    Some(Stored::Encrypted { provider, key })
}

fn json(value: &[u8]) -> Option<Stored> {
    let first = value.iter().find(|byte| !byte.is_ascii_whitespace())?;
    if !matches!(first, b'{' | b'[') {
        return None;
    }
    let value: serde_json::Value = serde_json::from_slice(value).ok()?;
    Some(Stored::Object(value.into()))
}

fn text(value: &[u8]) -> Option<Stored> {
    let text = std::str::from_utf8(value).ok()?;
    let is_printable = |c: char| !c.is_control() || matches!(c, '\n' | '\r' | '\t');
    text.chars().all(is_printable).then(|| Stored::Text(text.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encoding_of_a_stored_value_is_detected_from_its_bytes() {
        let text = |text: &str| Stored::Text(text.to_owned());
        let encrypted = |provider: &str, key: &str| Stored::Encrypted {
            provider: provider.to_owned(),
            key: key.to_owned(),
        };
        let object = |name: &str, value| Stored::Object(Value::Map(vec![(name.to_owned(), value)]));
        for (value, expected) in [
            (&b"plain"[..], text("plain")),
            (b"", text("")),
            (b"12", text("12")),
            (b"two\nlines", text("two\nlines")),
            (b"\x1b[31m", Stored::Bytes),
            (b"\xff", Stored::Bytes),
            (b"k8s:enc:aescbc:v1:key1:\x80\x81", encrypted("aescbc", "key1")),
            (b"k8s:enc:kms:v2:my-kms:x:y", encrypted("kms", "my-kms")),
            (b"k8s:enc:aesgcm", text("k8s:enc:aesgcm")),
            (b" {\"a\":1.5}", object("a", Value::Number("1.5".into()))),
            (b"{\"a\":", text("{\"a\":")),
            (b"\xd9\xd9\xf7\xa1\x41a\x02", object("a", Value::Number("2".into()))),
            (b"\xd9\xd9\xf7\xa1\x41a", Stored::Damaged("it ends too early")),
            (b"k8s\0\x12\x05a", Stored::Damaged("it ends too early")),
        ] {
            assert_eq!(read(value), expected, "{}", value.escape_ascii());
        }
    }
}
