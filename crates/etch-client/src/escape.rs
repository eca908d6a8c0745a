//! Escapes parts of URLs in the same way as Go's client.
//!
//! Source:     RFC 3986; the escapes of Go's `net/url`, as `--debug` shows them.

/// Characters that Go does not escape in a path, besides letters and digits.
const PLAIN_IN_PATH: &[u8] = b"-_.~$&+,/:;=@";

/// Escapes a path.
pub(crate) fn path(bytes: &[u8]) -> String {
    escape(bytes, PLAIN_IN_PATH)
}

/// Escapes all bytes except letters, digits and `plain`.
pub(crate) fn escape(bytes: &[u8], plain: &[u8]) -> String {
    const DIGITS: &[u8; 16] = b"0123456789ABCDEF";
    let mut out = String::with_capacity(bytes.len());
    for &byte in bytes {
        if byte.is_ascii_alphanumeric() || plain.contains(&byte) {
            out.push(char::from(byte));
        } else {
            out.push('%');
            out.push(char::from(DIGITS[usize::from(byte >> 4)]));
            out.push(char::from(DIGITS[usize::from(byte & 15)]));
        }
    }
    out
}

/// Decodes the escapes in a part of a URL. `None` if an escape is malformed or the result is not valid UTF-8.
#[must_use]
#[cfg_attr(not(feature = "v2"), expect(unreachable_pub, reason = "only v2 exports it"))]
pub fn unescape(path: &str) -> Option<String> {
    let mut parts = path.split('%');
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let digits =
            part.get(..2).filter(|digits| digits.bytes().all(|b| b.is_ascii_hexdigit()))?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend_from_slice(&part.as_bytes()[2..]);
    }
    String::from_utf8(bytes).ok()
}
