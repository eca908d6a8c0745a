//! The formats of log lines.
//!
//! Source:     keys and order of JSON and console lines as 3.5.1
//!             writes them.

use std::fmt::Write as _;
use std::time::SystemTime;

use config::{LogFormat, LogLevel};
use serde_json::Value;

use super::{Record, timestamp};

/// How an event is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// One JSON object per line.
    Json,
    /// Tab-separated columns, with the fields as JSON at the end.
    Console,
    /// For people: time, level, message, `key=value`. Used on a terminal unless the settings choose
    /// another format.
    Readable,
}

impl From<LogFormat> for Format {
    fn from(format: LogFormat) -> Self {
        match format {
            LogFormat::Json => Self::Json,
            LogFormat::Console => Self::Console,
        }
    }
}

/// Formats an event as a line with a line break.
pub(super) fn line(format: Format, now: SystemTime, record: &Record<'_>) -> String {
    let mut line = match format {
        Format::Json => cli::escape_json(json_line(now, record)),
        Format::Console => cli::escape_json(console_line(now, record)),
        Format::Readable => readable_line(now, record),
    };
    line.push('\n');
    line
}

fn level_name(level: LogLevel) -> &'static str {
    match level {
        LogLevel::Debug => "debug",
        LogLevel::Info => "info",
        LogLevel::Warn => "warn",
        LogLevel::Error => "error",
        LogLevel::Panic => "panic",
        LogLevel::Fatal => "fatal",
    }
}

pub(super) fn json_line(now: SystemTime, record: &Record<'_>) -> String {
    let mut line = format!(
        "{{\"level\":\"{}\",\"ts\":\"{}\",\"caller\":{},\"msg\":{}",
        level_name(record.level),
        timestamp::utc(now),
        quoted(record.caller),
        quoted(record.message),
    );
    for (key, value) in record.fields {
        // Writing to a String cannot fail, so this function ignores the results of all its writes.
        let _ = write!(line, ",{}:{value}", quoted(key));
    }
    line.push('}');
    line
}

pub(super) fn console_line(now: SystemTime, record: &Record<'_>) -> String {
    let mut line = format!(
        "{}\t{}\t{}\t{}",
        timestamp::utc(now),
        level_name(record.level),
        one_line(record.caller),
        one_line(record.message),
    );
    for (position, (key, value)) in record.fields.iter().enumerate() {
        line.push_str(if position == 0 { "\t{" } else { ", " });
        let _ = write!(line, "{}: {value}", quoted(key));
    }
    if !record.fields.is_empty() {
        line.push('}');
    }
    line
}

fn quoted(text: &str) -> Value {
    Value::String(text.to_owned())
}

/// Replaces line breaks, so that a string from a peer or client cannot look like a separate log
/// line.
fn one_line(text: &str) -> String {
    text.replace(char::is_control, " ")
}

fn readable_line(now: SystemTime, record: &Record<'_>) -> String {
    let time = timestamp::utc(now);
    // On a terminal, milliseconds are precise enough.
    let time = time.get(..23).unwrap_or(&time);
    let mut line = format!("{time}Z {:<5} ", level_name(record.level));
    push_escaped(&mut line, record.message.trim_end());
    for (key, value) in record.fields {
        line.push(' ');
        push_escaped(&mut line, key);
        line.push('=');
        push_value(&mut line, value);
    }
    line
}

/// Writes a value without quotes if it is clear where it ends.
fn push_value(line: &mut String, value: &Value) {
    match value {
        Value::String(text) => {
            let is_clear = |c: char| !c.is_whitespace() && !matches!(c, '"' | ',' | '\\');
            if !text.is_empty() && text.chars().all(is_clear) {
                push_escaped(line, text);
            } else {
                line.push('"');
                push_escaped(line, &text.replace('\\', "\\\\").replace('"', "\\\""));
                line.push('"');
            }
        }
        Value::Array(items) => {
            for (position, item) in items.iter().enumerate() {
                line.push_str(if position == 0 { "" } else { "," });
                push_value(line, item);
            }
        }
        other => push_escaped(line, &other.to_string()),
    }
}

/// Writes text from users and peers with its control characters escaped, so that they have no
/// effect on the terminal.
fn push_escaped(line: &mut String, text: &str) {
    for character in text.chars() {
        match character {
            '\n' => line.push_str("\\n"),
            '\t' => line.push_str("\\t"),
            _ if is_command(character) => {
                let _ = write!(line, "\\u{{{:x}}}", u32::from(character));
            }
            _ => line.push(character),
        }
    }
}

/// Returns whether a character could affect a terminal instead of being shown. These are control
/// characters, and characters that change the direction of the text or break the line.
fn is_command(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;

    use super::*;

    fn readable(message: &str, fields: &[(&str, Value)]) -> String {
        let now = SystemTime::UNIX_EPOCH + Duration::from_micros(1_002_003);
        let record = Record { level: LogLevel::Info, caller: "a.rs:1", message, fields };
        readable_line(now, &record)
    }

    #[test]
    fn readable_lines_have_time_level_message_and_fields() {
        let fields = [
            ("address", json!("127.0.0.1:2379")),
            ("count", json!(3)),
            ("error", json!("no \"such\" file")),
            ("urls", json!(["http://a:1", "http://b:2"])),
            ("missing", json!([])),
            ("name", json!("")),
            ("ok", json!(true)),
        ];
        assert_eq!(
            readable("it works: ", &fields),
            "1970-01-01T00:00:01.002Z info  it works: address=127.0.0.1:2379 count=3 \
             error=\"no \\\"such\\\" file\" urls=http://a:1,http://b:2 missing= name=\"\" ok=true"
        );
    }

    #[test]
    fn control_characters_in_messages_and_fields_are_escaped() {
        let fields = [("name", json!("\u{1b}[2J\u{9b}1m\u{7f}\u{202e}a\tb\r\nc \\ Zoë 日本"))];
        assert_eq!(
            readable("red\u{1b}[31m\nfake", &fields).split_once("info  ").unwrap().1,
            "red\\u{1b}[31m\\nfake name=\"\\u{1b}[2J\\u{9b}1m\\u{7f}\\u{202e}a\\tb\\u{d}\\nc \\\\ \
             Zoë 日本\""
        );
    }
}
