//! Splits a line of standard input into words, such as `get "a key" --prefix`, and warns of words
//! that a command ignores.
//!
//! Source:     Go's etcdctl.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;

use cli::{Call, note};
use gojson::unquote;

/// Warns if a command has more than `used` arguments. Go's etcdctl ignores the others silently, so
/// an unquoted value ends at its first space. They are not printed, because they may be secret.
pub(super) fn warn_of_extra(call: &Call, used: usize) {
    let extra = match call.arguments.len().saturating_sub(used) {
        0 => return,
        1 => "the last argument".to_owned(),
        count => format!("the last {count} arguments"),
    };
    note(&format!(
        "warning: `{}` ignores {extra}; put a key or value with spaces in quotes",
        call.name()
    ));
}

/// Splits a line at spaces. Text in double quotes may contain Go's escapes; text in single quotes is taken unchanged.
/// Returns `None` if a quote is not closed or an escape is invalid.
pub(super) fn split(line: &str) -> Option<Vec<OsString>> {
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
        ] {
            let expected = expected.map(|words| words.iter().map(OsString::from).collect());
            assert_eq!(split(line), expected, "{line}");
        }
    }
}
