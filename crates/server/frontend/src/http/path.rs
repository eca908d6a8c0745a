//! Parses request paths as Go's `net/url` and `ServeMux` do.

use std::borrow::Cow;
use std::fmt::Write as _;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};

/// The characters that Go escapes in a path.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~')
    .remove(b'$')
    .remove(b'&')
    .remove(b'+')
    .remove(b',')
    .remove(b'/')
    .remove(b':')
    .remove(b';')
    .remove(b'=')
    .remove(b'@');

/// Decodes the path of a request; invalid UTF-8 is replaced. Returns `None` for a malformed escape
/// or a target that is not a path.
pub(crate) fn decode(raw: &str) -> Option<String> {
    if !raw.starts_with('/') {
        return None;
    }
    let decoded = unescape(raw.as_bytes(), Plus::Literal).ok()?;
    Some(text(decoded))
}

/// Returns the path to which Go redirects a request: without empty, `.` and `..` elements. A
/// trailing slash is kept.
pub(crate) fn clean(path: &str) -> Cow<'_, str> {
    let clean = v2store::path::clean(path);
    if path.ends_with('/') && clean != "/" { Cow::Owned(clean.into_owned() + "/") } else { clean }
}

/// Returns the redirect target for a valid path that is still percent-encoded: the clean path with
/// the query of the request.
pub(crate) fn location(raw: &str, query: Option<&str>) -> String {
    let mut out: String = percent_encode(&clean_bytes(raw), ESCAPED).collect();
    let query = query.unwrap_or_default();
    if query.is_empty() {
        return out;
    }

    out.push('?');
    for &byte in query.as_bytes() {
        if byte.is_ascii() {
            out.push(char::from(byte));
        } else {
            // In the query, Go writes lower-case hex digits, which `percent_encode` cannot do.
            write!(out, "%{byte:x}").expect("writing to a String cannot fail");
        }
    }
    out
}

/// Decodes and cleans a path. The result is bytes, because a redirect must preserve invalid UTF-8;
/// it is replaced only in keys.
fn clean_bytes(raw: &str) -> Vec<u8> {
    let bytes = unescape(raw.as_bytes(), Plus::Literal).unwrap_or_default();

    // `clean` needs a string, but only looks at slashes and dots. So each byte can pass through it
    // as the Latin-1 character with the same number.
    let latin1: String = bytes.into_iter().map(char::from).collect();
    clean(&latin1).chars().filter_map(|character| u8::try_from(character).ok()).collect()
}

/// What a plus sign means: itself in a path, a space in a form.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Plus {
    Literal,
    Space,
}

/// Decodes the percent-encoding of a path or a form.
///
/// # Errors
/// Returns the malformed escape: a percent sign and up to two bytes after it.
pub(crate) fn unescape(raw: &[u8], plus: Plus) -> Result<Vec<u8>, &[u8]> {
    // Most input needs no decoding. Unlike `any`, `fold` has no early exit, so it can be vectorised.
    let is_encoded = |byte: u8| byte == b'%' || (byte == b'+' && plus == Plus::Space);
    if !raw.iter().fold(false, |any, byte| any | is_encoded(*byte)) {
        return Ok(raw.to_vec());
    }

    let mut out = Vec::with_capacity(raw.len());
    let mut rest = raw;
    while let Some((&byte, after)) = rest.split_first() {
        let (decoded, after) = match byte {
            b'%' => {
                let escape = || &rest[..rest.len().min(3)];
                let digits = after.first_chunk::<2>().ok_or_else(escape)?;
                let value = hex(digits).ok_or_else(escape)?;
                (value, &after[2..])
            }
            b'+' if plus == Plus::Space => (b' ', after),
            _ => (byte, after),
        };
        out.push(decoded);
        rest = after;
    }
    Ok(out)
}

/// Converts bytes to text. Each byte of invalid UTF-8 is replaced by one character, as in Go.
pub(crate) fn text(bytes: Vec<u8>) -> String {
    match String::from_utf8(bytes) {
        Ok(text) => text,
        Err(error) => gojson::replace_broken(error.as_bytes()),
    }
}

fn hex(digits: &[u8; 2]) -> Option<u8> {
    let digit = |byte: u8| char::from(byte).to_digit(16);
    let value = digit(digits[0])? * 16 + digit(digits[1])?;
    u8::try_from(value).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cleaning_a_path_resolves_dots_and_keeps_a_trailing_slash() {
        let cases = [
            ("/", "/"),
            ("//", "/"),
            ("/v2/keys/", "/v2/keys/"),
            ("/v2/keys//", "/v2/keys/"),
            ("/v2/keys/..", "/v2"),
            ("/v2/keys/.", "/v2/keys"),
            ("/v2/../..", "/"),
            ("/v2/../../", "/"),
        ];
        for (path, expected) in cases {
            assert_eq!(clean(path), expected, "{path}");
        }
    }

    #[test]
    fn a_redirect_preserves_percent_encoded_bytes_and_the_query() {
        let cases = [
            ("/v2/keys//a%20b%3f", None, "/v2/keys/a%20b%3F"),
            ("/v2/keys/%ff%fe/./x", Some("quorum=%20true"), "/v2/keys/%FF%FE/x?quorum=%20true"),
            ("/v2/keys/%c3%a9//", Some(""), "/v2/keys/%C3%A9/"),
        ];
        for (raw, query, expected) in cases {
            assert_eq!(location(raw, query), expected);
        }
    }

    #[test]
    fn decode_refuses_malformed_paths() {
        assert_eq!(decode("/a%2Fb+c").as_deref(), Some("/a/b+c"));
        assert_eq!(decode("/%ff%e4").as_deref(), Some("/\u{fffd}\u{fffd}"));
        for raw in ["*", "", "/%", "/%1", "/%zz", "/a%4"] {
            assert_eq!(decode(raw), None, "{raw}");
        }
    }

    #[test]
    fn broken_utf8_is_replaced_byte_by_byte() {
        assert_eq!(text(b"a\xf0\x9f\x98b".to_vec()), "a\u{fffd}\u{fffd}\u{fffd}b");
    }

    #[test]
    fn unescape_returns_the_invalid_percent_escape_as_its_error() {
        assert_eq!(unescape(b"a%20b+c", Plus::Space), Ok(b"a b c".to_vec()));
        assert_eq!(unescape(b"a%zz1", Plus::Space), Err(&b"%zz"[..]));
        assert_eq!(unescape(b"%41%4", Plus::Space), Err(&b"%4"[..]));
    }

    #[test]
    fn redirects_escape_every_byte_that_go_escapes() {
        for byte in 0..=u8::MAX {
            let escaped = format!("/a%{byte:02X}");
            let is_kept = byte.is_ascii_alphanumeric() || b"-_.~$&+,/:;=@".contains(&byte);
            let found = location(&escaped, None);
            assert_eq!(found, if is_kept { format!("/a{}", char::from(byte)) } else { escaped });
        }
    }
}
