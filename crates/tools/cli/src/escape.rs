//! Makes keys, names and other user-supplied strings safe to print: they can neither control a
//! terminal nor pass for additional lines.

use std::fmt::Write as _;

/// Converts bytes to text in one line. Control characters become `\n`, `\0`, `\u{1b}` and so on,
/// and bytes that are not UTF-8 become `\xff`. Escaping the result again changes nothing.
#[must_use]
pub fn escape(bytes: &[u8]) -> String {
    escape_except(bytes, &[])
}

/// Like [`escape`], but keeps newlines and tabs.
#[must_use]
pub fn escape_lines(bytes: &[u8]) -> String {
    escape_except(bytes, &['\n', '\t'])
}

/// Escapes the control characters that JSON allows in strings, such as DEL and U+009B. The result
/// decodes to the same value.
#[must_use]
pub fn escape_json(json: String) -> String {
    let needs_escape = |letter: char| letter > '~' && is_control(letter);
    if !json.contains(needs_escape) {
        return json;
    }
    let mut out = String::with_capacity(json.len());
    for letter in json.chars() {
        if needs_escape(letter) {
            let _ = write!(out, "\\u{:04x}", u32::from(letter));
        } else {
            out.push(letter);
        }
    }
    out
}

/// Returns bytes as one word of a shell's command line, in one line and without control characters.
#[must_use]
pub fn quote(bytes: &[u8]) -> String {
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"/._-:=,+@%".contains(byte);
    let text = escape(bytes);
    // zsh replaces `=name` by the path of that program.
    if bytes.first().is_some_and(|first| *first != b'=') && bytes.iter().all(is_plain) {
        text
    } else if text.as_bytes() == bytes {
        format!("'{}'", text.replace('\'', r"'\''"))
    } else {
        let spell =
            |byte| if is_plain(byte) { char::from(*byte).into() } else { format!("\\x{byte:02x}") };
        format!("$'{}'", bytes.iter().map(spell).collect::<String>())
    }
}

fn escape_except(bytes: &[u8], kept: &[char]) -> String {
    let mut out = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for letter in chunk.valid().chars() {
            match letter {
                '\0' => out.push_str("\\0"),
                _ if is_control(letter) && !kept.contains(&letter) => {
                    out.extend(letter.escape_default());
                }
                _ => out.push(letter),
            }
        }
        for byte in chunk.invalid() {
            let _ = write!(out, "\\x{byte:02x}");
        }
    }
    out
}

/// Includes Unicode's line separators, and the characters that change the direction of a text.
fn is_control(letter: char) -> bool {
    letter.is_control() || matches!(letter, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_control_characters_and_invalid_utf8_are_escaped() {
        for (bytes, expected) in [
            ("/a b/\"ü\"\\".as_bytes(), "/a b/\"ü\"\\"),
            (b"\x1b[2J\r\n\t\0\x7f", r"\u{1b}[2J\r\n\t\0\u{7f}"),
            ("\u{9b}\u{202e}".as_bytes(), r"\u{9b}\u{202e}"),
            (b"\x9b\xff", r"\x9b\xff"),
        ] {
            assert_eq!(escape(bytes), expected);
            assert_eq!(escape(expected.as_bytes()), expected);
        }
        assert_eq!(escape_lines(b"a\r\n\tb"), "a\\r\n\tb");
    }
}
