//! Escapes request targets that Go's server accepts and hyper refuses or truncates, so that both
//! servers see the same target.
//!
//! Source:     Go `net/url` (`ParseRequestURI` does not recognize fragments); `http::uri`.

/// Percent-encodes the bytes of a request target that hyper would refuse or misread. Returns `None`
/// if the target has no such bytes.
///
/// Bytes of UTF-8 text stay unescaped: hyper accepts them, and a target may have at most 65,534
/// bytes.
pub(crate) fn escape(target: &[u8]) -> Option<Vec<u8>> {
    let is_utf8 = std::str::from_utf8(target).is_ok();
    let must_change = |byte: u8| is_special(byte) || (!byte.is_ascii() && !is_utf8);
    if !target.iter().any(|byte| must_change(*byte)) {
        return None;
    }

    let mut escaped = Vec::with_capacity(target.len() + 32);
    for &byte in target {
        if must_change(byte) {
            escaped.extend_from_slice(percent_encoding::percent_encode_byte(byte).as_bytes());
        } else {
            escaped.push(byte);
        }
    }
    Some(escaped)
}

/// Whether h2 would refuse or misread this target in an HTTP/2 request, so that a placeholder
/// must replace the target.
pub(crate) fn is_misread(target: &[u8]) -> bool {
    target.iter().any(|byte| is_special(*byte) || *byte == 0x7f)
        || std::str::from_utf8(target).is_err()
}

/// Whether Go and hyper treat this byte of a request target alike.
pub(crate) fn is_plain(byte: u8) -> bool {
    PLAIN[usize::from(byte)]
}

/// For each byte, the result of `is_plain`. This is a table because every byte of every request
/// line is checked.
const PLAIN: [bool; 256] = {
    let mut plain = [false; 256];
    let mut byte = b'!';
    while byte <= b'~' {
        plain[byte as usize] = !is_special(byte);
        byte += 1;
    }
    plain
};

/// Whether hyper refuses this byte in a request target. This includes `#`: hyper would drop the
/// rest of the target after it.
const fn is_special(byte: u8) -> bool {
    matches!(byte, b'"' | b'#' | b'<' | b'>' | b'`')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_targets_escape_quotes_angle_brackets_hashes_and_invalid_utf8() {
        let cases: [(&[u8], &str); 6] = [
            (b"/a<b>?c=\"d\"`e", "/a%3Cb%3E?c=%22d%22%60e"),
            (b"/app/db#old?x=#1", "/app/db%23old?x=%231"),
            (b"/caf\xe9", "/caf%E9"),
            ("/\u{e9}#".as_bytes(), "/\u{e9}%23"),
            (b"/\xc3\xa9\xff", "/%C3%A9%FF"),
            (b"http://m/a#b", "http://m/a%23b"),
        ];
        for (target, expected) in cases {
            assert_eq!(escape(target).unwrap(), expected.as_bytes());
        }
        for target in ["/", "*", "/a%23?{|}\\^[]~", "/\u{e9}", ""] {
            assert_eq!(escape(target.as_bytes()), None, "{target}");
        }
    }

    /// Whichever byte a target contains, hyper keeps the escaped target unchanged.
    #[test]
    fn an_escaped_target_with_any_printable_byte_parses_as_a_uri() {
        for byte in (0x21..=0xff_u8).filter(|byte| !matches!(byte, b'?' | b'%' | 0x7f)) {
            for raw in [[b"/a", &[byte][..], b"b"].concat(), [b"/a?b=", &[byte][..], b"c"].concat()]
            {
                let sent = escape(&raw).unwrap_or_else(|| raw.clone());
                let uri = http::Uri::try_from(&sent[..]).unwrap();
                let read = uri.path_and_query().unwrap().as_str().as_bytes();
                assert_eq!(read, sent, "{byte:#x}");
            }
        }
    }
}
