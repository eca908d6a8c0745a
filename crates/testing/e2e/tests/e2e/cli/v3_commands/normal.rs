//! Replaces the parts of an output that differ from run to run.
//!
//! Addresses become `m0`, `spare` and `dead`. Decimal IDs become `N0`, `N1`, ..., and hexadecimal
//! IDs become `X0`, `X1`, ... An ID gets the same number wherever it appears. Messages in the
//! format `protobuf` become readable text.

use std::fmt::Write as _;

use e2e::mask::{after, without_hints};
use e2e::transcripts::normal::NUMBERS;

/// A duration follows each of these texts. It differs from run to run.
const TIMES: &[&str] = &["took = ", "\"took\":\"", "\"Took\" : "];
/// A version follows each of these texts. It is not the same for our programs and Go's.
const VERSIONS: &[&str] = &["\"version\":\"", "\"Version\" : \""];
/// Our server's status has these fields, which that of Go's 3.5 lacks.
const NEWER_FIELDS: &str =
    r#","storageVersion":"3.5.0","dbSizeQuota":2147483648,"downgradeInfo":{}"#;
/// Only Go's program prints lines that begin with one of these texts on standard error. They are
/// log messages, and errors of the command `stty`, which the program runs to read passwords.
const NOISE: [&str; 2] = ["{\"level\":", "stty: "];
/// If Go's program panics, its stack trace begins with this text.
const STACK: &str = "goroutine ";
/// The help of a command begins with this line. The text after it is not compared, because our help
/// has its own wording.
const HELP: &str = "NAME:";

/// Replaces addresses and IDs in all outputs of one transcript.
pub(super) struct Normal {
    names: Vec<(String, String)>,
    ids: Vec<u64>,
}

impl Normal {
    /// Creates a value that replaces addresses. Each pair in `names` is an address and its
    /// replacement.
    pub(super) fn new(mut names: Vec<(String, String)>) -> Self {
        // Long addresses are replaced first, because the address 127.20.0.10 begins with
        // 127.20.0.1.
        names.sort_by_key(|(host, _)| std::cmp::Reverse(host.len()));
        Self { names, ids: Vec::new() }
    }

    pub(super) fn stdout(&mut self, bytes: &[u8]) -> String {
        let is_message = bytes.iter().any(|byte| *byte < b'\t');
        let message = is_message.then(|| message(bytes)).flatten();
        self.text(message.unwrap_or_else(|| {
            without_hints(&String::from_utf8_lossy(bytes)).replace(NEWER_FIELDS, "")
        }))
    }

    pub(super) fn stderr(&mut self, bytes: &[u8]) -> String {
        let text = without_hints(&String::from_utf8_lossy(bytes));
        let mut lines: Vec<&str> = Vec::new();
        let received = text.lines().take_while(|line| !line.starts_with(STACK));
        for line in received.filter(|line| !NOISE.iter().any(|noise| line.starts_with(noise))) {
            // Go's program prints some errors twice: those about flags and about names of commands.
            if !line.is_empty() && !lines.contains(&line) {
                lines.push(line);
            }
        }
        self.text(lines.iter().map(|line| format!("{line}\n")).collect())
    }

    fn text(&mut self, text: String) -> String {
        // A zero byte would make the transcript a binary file.
        let text = text.replace('\0', "\\0");
        let text = self.names.iter().fold(text, |text, (host, name)| text.replace(host, name));
        let text = self.hide_ids(&text);
        let text = after(text, NUMBERS, |letter| letter.is_ascii_digit());
        let text = after(text, TIMES, |letter| !letter.is_whitespace() && letter != '"');
        let text = after(text, VERSIONS, |letter| letter != '"');
        let lines = text.lines().take_while(|line| *line != HELP);
        let mut out: String =
            lines.map(|line| line_without_widths(line).trim_end().to_owned() + "\n").collect();
        if text.lines().any(|line| line == HELP) {
            out.push_str("HELP\n");
        }
        out
    }

    fn hide_ids(&mut self, text: &str) -> String {
        let mut out = String::new();
        let mut rest = text;
        while !rest.is_empty() {
            let word = rest.find(|letter: char| !letter.is_ascii_alphanumeric());
            let (word, behind) = rest.split_at(word.unwrap_or(rest.len()));
            match id(word, &out) {
                Some((mark, id)) => {
                    // The programs pad IDs with spaces to 16 digits. Only one space is kept,
                    // because the length of an ID differs from run to run.
                    if out.ends_with("  ") {
                        out.truncate(out.trim_end_matches(' ').len() + 1);
                    }
                    let position = self.ids.iter().position(|known| *known == id);
                    let position = position.unwrap_or_else(|| {
                        self.ids.push(id);
                        self.ids.len() - 1
                    });
                    let _ = write!(out, "{mark}{position}");
                }
                None => out.push_str(word),
            }
            let between = behind.find(|letter: char| letter.is_ascii_alphanumeric());
            let (between, next) = behind.split_at(between.unwrap_or(behind.len()));
            out.push_str(between);
            rest = next;
        }
        out
    }
}

/// Parses a word as an ID. A number with so many digits can only be an ID. A hexadecimal ID may
/// happen to have no letters, so the text `before` it decides: decimal IDs follow a colon.
fn id(word: &str, before: &str) -> Option<(char, u64)> {
    let is_hexadecimal = |digit: char| digit.is_ascii_digit() || ('a'..='f').contains(&digit);
    let is_decimal = word.len() > 16 || (word.len() >= 11 && before.trim_end().ends_with(':'));
    if is_decimal && word.chars().all(|digit| digit.is_ascii_digit()) {
        return Some(('N', word.parse().ok()?));
    }
    let is_id = (11..=16).contains(&word.len()) && word.chars().all(is_hexadecimal);
    is_id.then(|| u64::from_str_radix(word, 16).ok().map(|id| ('X', id)))?
}

/// Removes the padding from a line of a table. The width of the columns depends on the addresses.
fn line_without_widths(line: &str) -> String {
    if line.starts_with("+-") {
        return "+-".to_owned();
    }
    if !line.starts_with("| ") {
        return line.to_owned();
    }
    line.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Formats an encoded protobuf message as its fields, such as `1: {2: "a"}, 3: 7`. Returns `None`
/// if the bytes are not a protobuf message.
fn message(mut bytes: &[u8]) -> Option<String> {
    let mut fields = Vec::new();
    while !bytes.is_empty() {
        let tag = number(&mut bytes)?;
        let value = match tag & 7 {
            0 => number(&mut bytes)?.to_string(),
            2 => {
                let length = usize::try_from(number(&mut bytes)?).ok()?;
                let (value, rest) = bytes.split_at_checked(length)?;
                bytes = rest;
                match std::str::from_utf8(value) {
                    Ok(text) if !text.chars().any(char::is_control) => format!("{text:?}"),
                    _ => match message(value) {
                        Some(fields) => format!("{{{fields}}}"),
                        None => format!("\"{}\"", value.escape_ascii()),
                    },
                }
            }
            _ => return None,
        };
        fields.push(format!("{}: {value}", tag >> 3));
    }
    Some(fields.join(", "))
}

/// Reads a variable-length number of protobuf from the start of `bytes`, and removes it there.
fn number(bytes: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let (byte, rest) = bytes.split_first()?;
        *bytes = rest;
        value |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(value);
        }
    }
    None
}

#[test]
fn only_values_that_vary_between_runs_are_masked() {
    let mut normal = Normal::new(vec![("127.20.0.1".to_owned(), "m0".to_owned())]);
    for (text, expected) in [
        ("http://127.20.0.1:2379, 12\n", "http://m0:2379, 12\n"),
        ("ID 1311768467463790320\n", "ID N0\n"),
        ("Member  23456789abcdef0 and 123456789abcdef0", "Member X1 and X0\n"),
        ("\"raft_term\":2,\"took\":\"1.5ms\"}", "\"raft_term\":#,\"took\":\"#\"}\n"),
        ("Member 1234567890123456, ID: 1311768467284833366", "Member X2, ID: N2\n"),
        ("Member abcdef012345, ID: 188900966474565", "Member X3, ID: N3\n"),
        ("+----+--+\n|  a |  b |\n", "+-\n| a | b |\n"),
        ("Error: x\nNAME:\n   etcdctl\n", "Error: x\nHELP\n"),
        ("\n a  b\n", "\n a  b\n"),
    ] {
        assert_eq!(normal.stdout(text.as_bytes()), expected);
    }
    assert_eq!(normal.stdout(b"\x0a\x02\x08\x07\x12\x01a"), "1: {1: 7}, 2: \"a\"\n");
    assert_eq!(normal.stderr(b"{\"level\":\"warn\"}\nError: no\n"), "Error: no\n");
}
