//! Reads the fields of a TOML file, and reports the position of each error.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use textfile::Position;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// Maximum size of confd.toml and of a resource.
pub(crate) const TOML_MAX_BYTES: u64 = 1 << 20;

/// Fields that only describe a file.
const DESCRIPTIONS: [&str; 6] = ["name", "title", "description", "comment", "author", "version"];

/// Reads a hand-written file.
pub(crate) fn read_text(path: &Path, max_bytes: u64) -> io::Result<Vec<u8>> {
    // Opening a pipe would wait for a writer.
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let mut bytes = Vec::new();
    File::open(path)?.take(max_bytes + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > max_bytes {
        return Err(io::Error::other(format!("it is larger than {} MiB", max_bytes >> 20)));
    }
    Ok(bytes)
}

/// Prepares TOML for [`Fields::parse`]. As for confd, comments may be in any encoding.
pub(crate) fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, String> {
    textfile::decode_commented(bytes).map_err(|error| at(error.0, &error.to_string()))
}

/// One table of a file. Case, `_` and `-` do not matter in names.
/// Each error begins with a line and a column.
#[derive(Default)]
pub(crate) struct Fields<'a> {
    text: &'a str,
    table: DeTable<'a>,
}

impl<'a> Fields<'a> {
    pub(crate) fn parse(text: &'a str) -> Result<Self, String> {
        let table = DeTable::parse(text).map_err(|error| {
            let offset = error.span().map_or(0, |span| span.start);
            // Text that was copied from a web page may have no-break spaces or curly quotes.
            let line = text.get(offset..).and_then(|rest| rest.lines().next()).unwrap_or_default();
            let is_odd = |it: &char| "“”‘’".contains(*it) || (it.is_whitespace() && !it.is_ascii());
            let remedy = line
                .chars()
                .find(is_odd)
                .map(|it| format!("; replace {it:?} with a plain quote or space"));
            located(text, offset, &format!("{}{}", error.message(), remedy.unwrap_or_default()))
        })?;
        Ok(Self { text, table: table.into_inner() })
    }

    /// Refuses a field that would not be read: its name is not in `known`, or another spelling of
    /// it is read instead. confd ignores it, and so a misspelled `mode` exposes a secret, and a
    /// misspelled `check_cmd` installs a broken file. Descriptions and empty values ask for nothing.
    pub(crate) fn refuse_others(&self, known: &[&str], remedy: &str) -> Result<(), String> {
        let read = known.iter().chain(&DESCRIPTIONS).filter_map(|name| self.find(name));
        let read: Vec<_> = read.map(Spanned::span).collect();
        let is_empty = |value: &DeValue<'_>| {
            value.as_str() == Some("") || value.as_array().is_some_and(|items| items.is_empty())
        };

        let is_lost =
            |value: &Spanned<_>| !read.contains(&value.span()) && !is_empty(value.get_ref());
        let lost = self.table.iter().filter(|(_, value)| is_lost(value)).map(|(key, _)| key);
        let Some(key) = lost.min_by_key(|key| key.span().start) else { return Ok(()) };

        let name = key.get_ref();
        let reason = if known.iter().any(|known| plain(known) == plain(name)) {
            format!("{name:?} is set twice; remove one")
        } else {
            format!("unknown field {name:?}; {remedy}")
        };
        Err(located(self.text, key.span().start, &reason))
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.find(name).is_some()
    }

    pub(crate) fn table(&self, name: &str) -> Result<Option<Self>, String> {
        let Some(value) = self.find(name) else { return Ok(None) };
        let table = value.get_ref().as_table();
        let table = table.ok_or_else(|| self.wrong(name, value, "it must be one table"))?;
        Ok(Some(Self { text: self.text, table: table.clone() }))
    }

    /// Returns a string, number or boolean as a string; `None` if the field is absent or empty.
    pub(crate) fn text(&self, name: &str) -> Result<Option<String>, String> {
        self.parsed(name, |text| Ok(text.to_owned()))
    }

    /// Like [`Self::text`], but converts the text.
    pub(crate) fn parsed<T>(
        &self,
        name: &str,
        parse: fn(&str) -> Result<T, String>,
    ) -> Result<Option<T>, String> {
        let Some(value) = self.find(name) else { return Ok(None) };
        let text = self.scalar(name, value)?;
        let parsed = (!text.is_empty()).then(|| parse(&text)).transpose();
        parsed.map_err(|reason| self.wrong(name, value, &reason))
    }

    /// Returns a list of strings. A single string counts as a list.
    pub(crate) fn texts(&self, name: &str) -> Result<Vec<String>, String> {
        let Some(value) = self.find(name) else { return Ok(Vec::new()) };
        let items = value.get_ref().as_array().map_or(std::slice::from_ref(value), |it| &it[..]);
        items.iter().map(|item| self.scalar(name, item)).collect()
    }

    fn find(&self, name: &str) -> Option<&Spanned<DeValue<'a>>> {
        let similar = || self.table.iter().find(|(key, _)| plain(key.get_ref()) == plain(name));
        self.table.get(name).or_else(|| Some(similar()?.1))
    }

    fn scalar(&self, name: &str, value: &Spanned<DeValue<'_>>) -> Result<String, String> {
        match value.get_ref() {
            DeValue::String(text) if text.contains(char::REPLACEMENT_CHARACTER) => {
                Err(self.wrong(name, value, "it is not UTF-8; save the file as UTF-8"))
            }
            DeValue::String(text) => Ok(text.to_string()),
            DeValue::Integer(number) => Ok(number.to_string()),
            DeValue::Boolean(is_on) => Ok(is_on.to_string()),
            _ => Err(self.wrong(name, value, "it must be a quoted string")),
        }
    }

    fn wrong(&self, name: &str, value: &Spanned<DeValue<'_>>, reason: &str) -> String {
        located(self.text, value.span().start, &format!("{name}: {reason}"))
    }
}

fn plain(name: &str) -> String {
    name.replace(['_', '-'], "").to_lowercase()
}

fn located(text: &str, offset: usize, reason: &str) -> String {
    at(Position::START.after(text.get(..offset).unwrap_or(text)), reason)
}

fn at(Position { line, column }: Position, reason: &str) -> String {
    format!("line {line}, column {column}: {reason}")
}

pub(crate) fn switch(text: &str) -> Result<bool, String> {
    goflag::parse_bool(text).ok_or_else(|| format!("{text:?} is neither true nor false"))
}

pub(crate) fn duration(text: &str) -> Result<std::time::Duration, String> {
    let nanos = goflag::duration::parse_nanos(text.trim()).and_then(|it| u64::try_from(it).ok());
    let nanos = nanos.ok_or_else(|| format!("{text:?} is not a duration such as 500ms or 2s"))?;
    Ok(std::time::Duration::from_nanos(nanos))
}
