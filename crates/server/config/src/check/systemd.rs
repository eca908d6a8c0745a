//! Files of variables, as systemd's `EnvironmentFile=` reads them.
//!
//! Init scripts give the same files to a shell, and `--config-file` has a lenient reader of its
//! own. A check cannot know who will read a file, so it accepts only the syntax that all share.
//!
//! Source:     systemd.exec(5); POSIX, "Shell Command Language".

use crate::file::LineError;

const BLANKS: [char; 2] = [' ', '\t'];
/// Outside quotes, a shell interprets these characters, and systemd keeps them.
const SHELL_SYNTAX: [char; 11] = [' ', '\t', '"', '\'', ';', '&', '|', '<', '>', '(', ')'];

const TRAILING_COMMENT: &str =
    "systemd makes a comment after a value part of that value; move it to a line of its own";
const EXPANSION: &str = "variables are not expanded, and commands are not run; write the value, \
                         or use single quotes for a $ or `";
const UNCLOSED: &str = "the closing quote is missing";

/// One variable of a file.
#[derive(Debug)]
pub(super) struct Assignment {
    pub(super) line: usize,
    pub(super) name: String,
    pub(super) value: String,
}

/// Returns the assignments in the order of the file.
pub(super) fn assignments(bytes: &[u8]) -> Result<Vec<Assignment>, LineError> {
    // Comments may have any encoding.
    let text = String::from_utf8_lossy(bytes);
    check_encoding(&text)?;

    let mut lines = (1..).zip(text.split('\n'));
    let mut assignments = Vec::new();
    let mut continues_comment = false;
    while let Some((line, text)) = lines.next() {
        let text = text.trim_start_matches(BLANKS);
        if text.is_empty() || text.starts_with('#') {
            continues_comment = text.ends_with('\\');
            continue;
        }
        if continues_comment {
            let why = "before version 254, systemd makes this line part of the comment above it; \
                       remove the backslash at the end of that comment";
            return Err((line, why.to_owned()));
        }

        let (name, rest) = split_name(text).map_err(|why| (line, why.to_owned()))?;
        let value = value(rest, &mut || lines.next().map(|(_, text)| text));
        let value = value.map_err(|why| (line, format!("{name}: {why}")))?;
        assignments.push(Assignment { line, name: name.to_owned(), value });
    }
    Ok(assignments)
}

fn check_encoding(text: &str) -> Result<(), LineError> {
    for (line, text) in (1..).zip(text.split('\n')) {
        let why = if text.contains('\0') {
            "systemd cannot read this encoding; save the file as UTF-8"
        } else if text.contains('\u{feff}') {
            "systemd drops a line that begins with a byte order mark; save the file as UTF-8 \
             without one"
        } else if text.contains('\r') {
            "systemd and shells read a carriage return differently; save the file with Unix line \
             endings (LF)"
        } else if text.contains('\u{a0}') && !text.trim_start_matches(BLANKS).starts_with('#') {
            "systemd does not treat a non-breaking space as a space; remove it"
        } else {
            continue;
        };
        return Err((line, why.to_owned()));
    }
    Ok(())
}

/// Splits a line at its `=`.
fn split_name(line: &str) -> Result<(&str, &str), &'static str> {
    let is_name = |name: &str| {
        name.starts_with(|it: char| !it.is_ascii_digit())
            && name.chars().all(|it| it.is_ascii_alphanumeric() || it == '_')
    };
    match line.split_once('=') {
        Some((name, rest)) if is_name(name) => Ok((name, rest)),
        Some((name, _)) if is_name(name.trim_end_matches(BLANKS)) => {
            Err("a shell runs this line as a command; remove the spaces around `=`")
        }
        _ if line.split(BLANKS).next() == Some("export") => {
            Err("systemd drops a line that begins with `export`; remove that word")
        }
        _ => Err("expected NAME=value; systemd drops this line, so correct it or begin it with #"),
    }
}

/// Reads the text after `=`. A backslash at its end continues it with `next_line`.
fn value<'a>(
    first: &str,
    next_line: &mut dyn FnMut() -> Option<&'a str>,
) -> Result<String, &'static str> {
    let value = if let Some(rest) = first.strip_prefix('\'') {
        let (value, after) = rest.split_once('\'').ok_or(UNCLOSED)?;
        check_end(after)?;
        value.to_owned()
    } else if let Some(rest) = first.strip_prefix('"') {
        double_quoted(&joined(rest, next_line)?)?
    } else {
        unquoted(&joined(first, next_line)?)?
    };
    if value.contains(char::REPLACEMENT_CHARACTER) {
        return Err("systemd refuses a value in this encoding; save the file as UTF-8");
    }
    Ok(value)
}

/// Joins continued lines. Their indentation is part of the value.
fn joined<'a>(
    first: &str,
    next_line: &mut dyn FnMut() -> Option<&'a str>,
) -> Result<String, &'static str> {
    // Two backslashes stand for one, and continue nothing.
    let is_continued = |text: &str| (text.len() - text.trim_end_matches('\\').len()) % 2 == 1;
    let mut whole = first.to_owned();
    while is_continued(&whole) {
        whole.pop();
        let next = next_line().filter(|line| !line.trim().is_empty());
        whole.push_str(
            next.ok_or("nothing follows the backslash at the end of the line; remove it")?,
        );
    }
    Ok(whole)
}

fn double_quoted(text: &str) -> Result<String, &'static str> {
    let mut letters = text.chars();
    let mut value = String::new();
    loop {
        match letters.next().ok_or(UNCLOSED)? {
            '"' => return check_end(letters.as_str()).map(|()| value),
            '$' | '`' => return Err(EXPANSION),
            '\\' if letters.as_str().starts_with(['"', '\\']) => value.extend(letters.next()),
            letter => value.push(letter),
        }
    }
}

/// Checks the text after a closing quote.
fn check_end(after: &str) -> Result<(), &'static str> {
    match after.trim_start_matches(BLANKS).chars().next() {
        None => Ok(()),
        Some('#') => Err(TRAILING_COMMENT),
        Some(_) => Err("text follows the closing quote; put the whole value in one pair of quotes"),
    }
}

fn unquoted(text: &str) -> Result<String, &'static str> {
    let value = text.trim_end_matches(BLANKS);
    if value.contains(" #") || value.contains("\t#") {
        Err(TRAILING_COMMENT)
    } else if value.starts_with(BLANKS) {
        Err("a shell runs the value as a command; remove the spaces after `=`")
    } else if value.contains(['$', '`']) {
        Err(EXPANSION)
    } else if value.starts_with('~') || value.contains(":~") {
        Err("systemd does not expand ~; write the whole path")
    } else if value.contains('\\') {
        Err("systemd drops a backslash outside quotes; remove it, or put the value in quotes")
    } else if value.contains(SHELL_SYNTAX) {
        Err("systemd and shells read this value differently; put it in single quotes")
    } else {
        Ok(value.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_as_systemd_reads_them() {
        for (text, expected) in [
            (&b"A=a#b \n"[..], "a#b"),
            (b"# caf\xe9 \\\n\n\t A=", ""),
            (br#"A='a "$b" # \'"#, r#"a "$b" # \"#),
            (br#"A="a \"b\" \\ \c # d" "#, r#"a "b" \ \c # d"#),
            (b"A=a,\\\nb", "a,b"),
            (b"A=\"a \\\n  b\"", "a   b"),
        ] {
            let found = assignments(text).unwrap();
            assert!(matches!(&found[..], [one] if one.value == expected), "{found:?}");
        }
    }

    #[test]
    fn a_line_that_systemd_drops_or_a_shell_reads_differently_is_an_error() {
        for (text, line, cause) in [
            (&b"A=/data # fast disk"[..], 1, "line of its own"),
            (b"A=\"/data\" # fast disk", 1, "line of its own"),
            (b"A= # none", 1, "line of its own"),
            (b"A=a\nexport B=b", 2, "`export`"),
            (b"\xef\xbb\xbfA=a", 1, "byte order mark"),
            (b"\xff\xfeA\0=\0", 1, "UTF-8"),
            (b"A=caf\xe9", 1, "UTF-8"),
            (b"A=a\r\n", 1, "line endings"),
            (b"\xc2\xa0A=a", 1, "non-breaking"),
            (b"#A=a,\\\nB=b", 2, "remove the backslash"),
            (b"A = a", 1, "spaces around"),
            (b"A= a", 1, "spaces after"),
            (b"[Member]", 1, "begin it with #"),
            (b"1A=a", 1, "NAME=value"),
            (b"A=$B", 1, "not expanded"),
            (b"A=\"`hostname`\"", 1, "not expanded"),
            (b"A=~/data", 1, "whole path"),
            (b"A=a\\b", 1, "backslash"),
            (b"A=a,\\\n  b", 1, "single quotes"),
            (b"A=a \\\n\n", 1, "nothing follows"),
            (b"A=a;B=b", 1, "single quotes"),
            (br#"A={"a":1}"#, 1, "single quotes"),
            (b"A=\"a\nB=\"b\"", 1, "closing quote is missing"),
            (b"A='a'b", 1, "text follows"),
        ] {
            let found = assignments(text).unwrap_err();
            assert!(found.0 == line && found.1.contains(cause), "{cause}: {found:?}");
        }
    }
}
