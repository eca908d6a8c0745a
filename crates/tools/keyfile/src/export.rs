//! Writes keys as one flat map, so that a changed key changes only its own lines.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::flatten::BASE64_FIELD;
use crate::name::{self, is_visible};
use crate::{BYTES_MAX, Error, Format, KEYS_MAX, Position, Problem};

/// YAML allows 1,024 characters before a colon. A longer name needs the form `? name`.
const SIMPLE_NAME_MAX_BYTES: usize = 1000;
/// Other tools round longer integers.
const PLAIN_DIGITS_MAX: usize = 15;
/// Words that other tools read as booleans or null, in any case.
const KEYWORDS: [&str; 9] = ["y", "n", "yes", "no", "on", "off", "true", "false", "null"];
/// YAML that is cut off is often still valid. So an export begins with a comment that announces
/// its last line. Other readers ignore both.
pub(crate) const OPENING: &str =
    "# etcdctl export: incomplete without the line \"# end of export\"";
pub(crate) const CLOSING: &str = "# end of export";
/// Room for what ends a file.
const END_MAX_BYTES: usize = CLOSING.len() + 1;

/// A file that is being written, in memory.
pub struct Export {
    format: Format,
    prefix: Vec<u8>,
    text: String,
    keys: usize,
}

impl Export {
    /// Starts a file whose names are relative to `prefix`.
    #[must_use]
    pub fn new(format: Format, prefix: &[u8]) -> Self {
        Self { format, prefix: prefix.to_vec(), text: String::new(), keys: 0 }
    }

    /// Returns the number of keys so far.
    #[must_use]
    pub fn keys(&self) -> usize {
        self.keys
    }

    /// Appends a key.
    ///
    /// # Errors
    /// The key lacks the prefix, or the file would be too large to be read again.
    pub fn add(&mut self, key: &[u8], value: &[u8]) -> Result<(), Problem> {
        let name = self.name(key)?;
        match self.format {
            Format::Yaml => self.add_yaml(&name, value),
            Format::Json => self.add_json(&name, value),
        }

        self.keys += 1;
        if self.keys > KEYS_MAX || self.text.len() + END_MAX_BYTES > BYTES_MAX {
            return Err(Problem::TooLarge);
        }
        Ok(())
    }

    /// Returns the file.
    #[must_use]
    pub fn finish(self) -> String {
        match self.format {
            _ if self.keys == 0 => "{}\n".to_owned(),
            Format::Yaml => self.text + CLOSING + "\n",
            Format::Json => self.text + "\n}\n",
        }
    }

    fn name(&self, key: &[u8]) -> Result<String, Problem> {
        let Some(rest) = key.strip_prefix(&self.prefix[..]) else {
            let prefix = name::escape(&self.prefix);
            return Err(Problem::OutsidePrefix { name: name::escape(key), prefix });
        };

        // A name that begins with a slash or with the prefix would be taken for a full name.
        let looks_full = rest.starts_with(b"/") || rest.starts_with(&self.prefix);
        Ok(match rest.split_first() {
            Some((first, others)) if looks_full && !self.prefix.is_empty() => {
                format!("\\x{first:02x}{}", name::escape(others))
            }
            _ => name::escape(rest),
        })
    }

    fn add_json(&mut self, name: &str, value: &[u8]) {
        let value = match str::from_utf8(value) {
            Ok(text) => double_quoted(text),
            Err(_) => format!(r#"{{"{BASE64_FIELD}": "{}"}}"#, BASE64.encode(value)),
        };
        let separator = if self.keys == 0 { '{' } else { ',' };
        let _ = write!(self.text, "{separator}\n  {}: {value}", double_quoted(name));
    }

    fn add_yaml(&mut self, name: &str, value: &[u8]) {
        if self.keys == 0 {
            let _ = writeln!(self.text, "{OPENING}");
        }

        let name = yaml_name(name, "");
        let value = match str::from_utf8(value) {
            Ok(text) if suits_block(text) => block(text),
            Ok(text) => one_line(text),
            Err(_) => format!("!!binary {}", BASE64.encode(value)),
        };
        let _ = writeln!(self.text, "{name}: {value}");
    }
}

/// Fails if a file has only one of the first and the last line of an export. Both may be anywhere,
/// because people add lines before and after them, and join files.
pub(crate) fn check_complete(text: &str) -> Result<(), Error> {
    let numbers_of = |wanted: &'static str| {
        let lines = text.lines().zip(1..);
        lines.filter(move |(line, _)| line.trim_end() == wanted).map(|(_, number)| number)
    };

    let [openings, closings] = [OPENING, CLOSING].map(|line| Vec::from_iter(numbers_of(line)));
    let unmatched = openings.get(closings.len()).or(closings.get(openings.len()));
    unmatched.map_or(Ok(()), |&line| Err(Problem::Unfinished.at(Position { line, column: 1 })))
}

/// Returns what precedes the colon in a map that has this indentation.
pub(crate) fn yaml_name(name: &str, indentation: &str) -> String {
    let name = one_line(name);
    if name.len() > SIMPLE_NAME_MAX_BYTES { format!("? {name}\n{indentation}") } else { name }
}

/// Returns a YAML scalar with as little punctuation as is safe.
pub(crate) fn one_line(text: &str) -> String {
    if is_plain(text) {
        text.to_owned()
    } else if !text.is_empty() && text.chars().all(is_visible) {
        format!("'{}'", text.replace('\'', "''"))
    } else {
        double_quoted(text)
    }
}

/// Whether a text needs no quotes. [`crate::parse`] would read more of them as typed, but the file
/// should also survive tools that turn `010` into 8 and `no` into `false`.
fn is_plain(text: &str) -> bool {
    if text.starts_with(|first: char| first.is_ascii_digit()) {
        let is_integer = text.bytes().all(|byte| byte.is_ascii_digit());
        let has_leading_zero = text.len() > 1 && text.starts_with('0');
        return is_integer && !has_leading_zero && text.len() <= PLAIN_DIGITS_MAX;
    }
    if KEYWORDS.iter().any(|keyword| text.eq_ignore_ascii_case(keyword)) {
        return matches!(text, "true" | "false");
    }

    let is_ordinary = |it: char| it.is_alphanumeric() || " /_.,:-+=@%?&()".contains(it);
    text.starts_with(|first: char| first.is_alphabetic() || "/_".contains(first))
        && text.chars().all(is_ordinary)
        && !text.contains(": ")
        && !text.ends_with([' ', ':'])
}

/// Whether a text has several lines, which a block keeps even in an editor that trims lines.
fn suits_block(text: &str) -> bool {
    let lines = text.strip_suffix('\n').unwrap_or(text);
    let is_safe = |line: &str| {
        !line.ends_with(char::is_whitespace) && line.chars().all(|it| it == '\t' || is_visible(it))
    };

    // The first line sets the indentation, and empty lines at the end are easily lost.
    lines.contains('\n')
        && !lines.starts_with(char::is_whitespace)
        && !lines.ends_with('\n')
        && lines.split('\n').all(is_safe)
}

fn block(text: &str) -> String {
    let mut block = if text.ends_with('\n') { "|" } else { "|-" }.to_owned();
    for line in text.lines() {
        block.push_str(if line.is_empty() { "\n" } else { "\n  " });
        block.push_str(line);
    }
    block
}

/// Returns a string that is valid in both JSON and YAML.
pub(crate) fn double_quoted(text: &str) -> String {
    let mut quoted = String::with_capacity(text.len() + 2);
    quoted.push('"');
    for character in text.chars() {
        match character {
            '"' | '\\' => quoted.extend(['\\', character]),
            '\n' => quoted.push_str(r"\n"),
            '\r' => quoted.push_str(r"\r"),
            '\t' => quoted.push_str(r"\t"),
            _ if is_visible(character) => quoted.push(character),
            // All invisible characters are below U+10000, so four digits are enough.
            _ => quoted += &format!("\\u{:04x}", u32::from(character)),
        }
    }
    quoted.push('"');
    quoted
}
