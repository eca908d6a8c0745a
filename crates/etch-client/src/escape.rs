//! Escapes parts of URLs in the same way as Go's client.
//!
//! Source:     RFC 3986; the escapes of Go's `net/url`, as `--debug` shows them.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};

/// Characters that Go escapes in a parameter.
pub(crate) const IN_QUERY: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
/// Characters that Go escapes in a path.
const IN_PATH: &AsciiSet = &IN_QUERY
    .remove(b'$')
    .remove(b'&')
    .remove(b'+')
    .remove(b',')
    .remove(b'/')
    .remove(b':')
    .remove(b';')
    .remove(b'=')
    .remove(b'@');

/// Escapes a path.
pub(crate) fn path(bytes: &[u8]) -> String {
    percent_encode(bytes, IN_PATH).collect()
}

/// Decodes the escapes in a part of a URL. `None` if an escape is malformed or the result is not valid UTF-8.
#[must_use]
#[cfg_attr(not(feature = "v2"), expect(unreachable_pub, reason = "only v2 exports it"))]
pub fn unescape(path: &str) -> Option<String> {
    // The library leaves a malformed escape as it is.
    let begins_in_hex =
        |part: &str| part.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if !path.split('%').skip(1).all(begins_in_hex) {
        return None;
    }
    String::from_utf8(percent_decode_str(path).collect()).ok()
}
