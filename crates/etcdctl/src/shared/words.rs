//! Splits a line of standard input into words, such as `get "a key" --prefix`.
//!
//! Source:     Go's etcdctl.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;

use gojson::unquote;

/// Splits a line at spaces. Text in double quotes may contain Go's escapes; text in single quotes is taken unchanged.
/// Returns `None` if a quote is not closed, if a word goes on after it, or if an escape is invalid.
pub(crate) fn split(line: &str) -> Option<Vec<OsString>> {
    let mut words = Vec::new();
    let mut rest = line.trim_start();
    while let Some(first) = rest.chars().next() {
        let word = match first {
            '"' => {
                let (word, after) = unquote(rest)?;
                rest = after;
                word
            }
            '\'' => {
                let (word, after) = rest[1..].split_once('\'')?;
                rest = after;
                word.as_bytes().to_vec()
            }
            _ => {
                let end = rest.find(char::is_whitespace).unwrap_or(rest.len());
                let (word, after) = rest.split_at(end);
                rest = after;
                word.as_bytes().to_vec()
            }
        };
        // Taken for two words, `del "a"b` would delete a range.
        if rest.starts_with(|next: char| !next.is_whitespace()) {
            return None;
        }
        words.push(OsString::from_vec(word));
        rest = rest.trim_start();
    }
    Some(words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_split_at_spaces_outside_quotes() {
        for (line, expected) in [
            ("get k", Some(&["get", "k"][..])),
            (r#" put "a key" 'a "value"' "#, Some(&["put", "a key", "a \"value\""])),
            (r#"put "a\tb" """#, Some(&["put", "a\tb", ""])),
            ("", Some(&[])),
            ("put \"a", None),
            ("put 'a", None),
            ("del \"a\"b", None),
        ] {
            let expected = expected.map(|words| words.iter().map(OsString::from).collect());
            assert_eq!(split(line), expected, "{line}");
        }
    }
}
