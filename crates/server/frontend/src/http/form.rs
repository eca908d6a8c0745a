//! Parses queries and form bodies as Go's `net/url` does.

use gojson::quote;

use super::path::{Plus, text, unescape};

/// Go's error message for a `;` between parameters. Go no longer accepts it as a separator.
const SEMICOLON: &str = "invalid semicolon separator in query";

/// Passes every parameter of a query to `take`, in order. Parameters that cannot be parsed are
/// skipped.
///
/// # Errors
/// Go's error message if parameters were skipped: the one for a semicolon if any parameter has one,
/// otherwise the one for the first malformed escape.
pub(crate) fn each(query: &[u8], mut take: impl FnMut(String, String)) -> Result<(), String> {
    let mut bad_escape = None;
    let mut has_semicolon = false;

    let mut start = 0;
    for end in memchr::memchr_iter(b'&', query).chain([query.len()]) {
        let pair = &query[start..end];
        start = end + 1;

        if pair.is_empty() {
            continue;
        }
        if memchr::memchr(b';', pair).is_some() {
            has_semicolon = true;
            continue;
        }
        match parse_pair(pair) {
            Ok((name, value)) => take(name, value),
            Err(escape) => bad_escape = bad_escape.or(Some(escape)),
        }
    }

    if has_semicolon {
        return Err(SEMICOLON.to_owned());
    }
    if let Some(escape) = bad_escape {
        return Err(format!("invalid URL escape {}", quote(escape)));
    }
    Ok(())
}

/// Returns all values of the parameter `wanted`, even if other parameters cannot be parsed.
pub(crate) fn values(query: Option<&str>, wanted: &str) -> Vec<String> {
    let mut found = Vec::new();
    let parsed = each(query.unwrap_or_default().as_bytes(), |name, value| {
        if name == wanted {
            found.push(value);
        }
    });
    // The error for other parameters is ignored, as in Go's `URL.Query`.
    drop(parsed);
    found
}

/// Decodes `name=value` or a bare `name`. The error is the malformed escape.
fn parse_pair(pair: &[u8]) -> Result<(String, String), &[u8]> {
    let equals = pair.iter().position(|byte| *byte == b'=');
    let (name, value) = match equals {
        Some(at) => (&pair[..at], &pair[at + 1..]),
        None => (pair, &b""[..]),
    };

    let name = unescape(name, Plus::Space)?;
    let value = unescape(value, Plus::Space)?;
    Ok((text(name), text(value)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(query: &str) -> (Vec<(String, String)>, Result<(), String>) {
        let mut pairs = Vec::new();
        let result = each(query.as_bytes(), |name, value| pairs.push((name, value)));
        (pairs, result)
    }

    #[test]
    fn query_strings_are_parsed_as_in_go() {
        let cases: [(&str, &[(&str, &str)]); 7] = [
            ("", &[]),
            ("&&", &[]),
            ("a", &[("a", "")]),
            ("a=b=c", &[("a", "b=c")]),
            ("=5&a=+%2B%26", &[("", "5"), ("a", " +&")]),
            ("%61=1&a=2", &[("a", "1"), ("a", "2")]),
            ("a=%ff", &[("a", "\u{fffd}")]),
        ];
        for (query, expected) in cases {
            let (pairs, result) = parsed(query);
            let pairs: Vec<_> = pairs.iter().map(|(n, v)| (n.as_str(), v.as_str())).collect();
            assert_eq!((pairs.as_slice(), result), (expected, Ok(())), "{query}");
        }
    }

    #[test]
    fn a_malformed_query_parameter_is_skipped_and_reported() {
        let (pairs, result) = parsed("a=%zz&b=%1&c=3");
        assert_eq!(pairs, [("c".to_owned(), "3".to_owned())]);
        assert_eq!(result, Err("invalid URL escape \"%zz\"".to_owned()));
        assert_eq!(parsed("a=%zz&b;c").1, Err(SEMICOLON.to_owned()));
    }
}
