//! Prints differences, as a line diff or as JSON.

use std::fmt::Write as _;
use std::time::Duration;

use cli::{Stop, escape, print};
use gojson::Object;
use similar::{ChangeTag, TextDiff};

use super::compare::{Difference, Report};
use crate::shared::session::{BAD_FEATURE, Session};
use crate::shared::{consent, show};

/// Unchanged lines that are shown before and after a change.
const CONTEXT_LINES: usize = 2;
/// After this time the search for a minimal diff of one value stops, and a longer diff is printed.
const DIFF_TIMEOUT: Duration = Duration::from_secs(1);
/// The output is printed whenever it has grown to this size.
const BUFFER_BYTES: usize = 64 << 10;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Style {
    Lines,
    Names,
    Json,
}

#[derive(Default, PartialEq, Eq)]
struct Counts {
    created: u64,
    changed: u64,
    deleted: u64,
    skipped: u64,
}

pub(super) struct Preview {
    style: Style,
    counts: Counts,
    buffer: String,
}

impl Preview {
    pub(super) fn new(session: &Session) -> Result<Self, Stop> {
        let style = match session.format.kind {
            show::Kind::Json => Style::Json,
            show::Kind::Simple if consent::shows_values(&session.call) => Style::Lines,
            show::Kind::Simple => Style::Names,
            _ => {
                let name = session.call.name();
                let text = format!("{name} supports only the output formats simple and json");
                return Err(Stop::error(BAD_FEATURE, text));
            }
        };
        let buffer = if style == Style::Json { r#"{"keys":["# } else { "" }.to_owned();
        Ok(Self { style, counts: Counts::default(), buffer })
    }

    /// Whether there was no difference so far.
    pub(super) fn is_empty(&self) -> bool {
        self.counts == Counts::default()
    }

    /// Prints the totals. `revision` is that of the stored keys; v2 has none.
    pub(super) fn finish(&mut self, revision: Option<i64>) -> Result<(), Stop> {
        let Counts { created, changed, deleted, skipped } = self.counts;
        if self.style == Style::Json {
            let looked_at = revision.map(|revision| format!(",\"looked_at\":{revision}"));
            let _ = writeln!(self.buffer, "]{}}}", looked_at.unwrap_or_default());
        } else if !self.is_empty() {
            let skipped = (skipped > 0).then(|| format!("; {skipped} left alone"));
            let _ = writeln!(
                self.buffer,
                "{created} to create, {changed} to change, {deleted} to delete{}",
                skipped.unwrap_or_default()
            );
        }
        self.flush()
    }

    /// Adds a key that is not written.
    pub(super) fn skip(&mut self, key: &[u8], reason: &str) {
        self.add_name("skip", key, &format!("  {reason}"));
        self.counts.skipped += 1;
    }

    fn add_name(&mut self, action: &str, key: &[u8], remark: &str) {
        if self.style == Style::Json {
            self.add_json(action, key);
        } else {
            let _ = writeln!(self.buffer, "{action:6}  {}{remark}", escape(key));
        }
    }

    fn add_json(&mut self, action: &str, key: &[u8]) {
        let mut json = String::new();
        let mut object = Object::open(&mut json);
        object.string("action", action);
        show::text_or_base64(&mut object, "key", key);
        object.finish();

        if !self.is_empty() {
            self.buffer.push(',');
        }
        self.buffer += &cli::escape_json(json);
    }
}

impl Report for Preview {
    fn add(&mut self, difference: Difference<'_>) -> Result<(), Stop> {
        let (action, old, new) = match difference {
            Difference::Missing(entry) => ("create", None, Some(&entry.value[..])),
            Difference::Changed(stored, entry) => {
                ("change", Some(&stored.value[..]), Some(&entry.value[..]))
            }
            Difference::Extra(stored) => ("delete", Some(&stored.value[..]), None),
            Difference::Leased(stored) => {
                self.skip(&stored.key, "differs, but has a lease or TTL");
                return Ok(());
            }
        };

        self.add_name(action, difference.key(), "");
        if self.style == Style::Lines {
            push_diff(&mut self.buffer, old.unwrap_or_default(), new.unwrap_or_default());
        }

        match (old, new) {
            (None, _) => self.counts.created += 1,
            (_, None) => self.counts.deleted += 1,
            _ => self.counts.changed += 1,
        }
        if self.buffer.len() >= BUFFER_BYTES { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> Result<(), Stop> {
        print(&std::mem::take(&mut self.buffer))
    }
}

/// Appends the lines that differ between two values. A missing value counts as empty.
fn push_diff(out: &mut String, old: &[u8], new: &[u8]) {
    let (Ok(old), Ok(new)) = (str::from_utf8(old), str::from_utf8(new)) else {
        push_whole(out, '-', old);
        return push_whole(out, '+', new);
    };

    let old: Vec<&str> = old.split_inclusive('\n').collect();
    let new: Vec<&str> = new.split_inclusive('\n').collect();
    let diff = TextDiff::configure().timeout(DIFF_TIMEOUT).diff_slices(&old, &new);
    for group in diff.grouped_ops(CONTEXT_LINES) {
        if let Some(start @ 1..) = group.first().map(|operation| operation.new_range().start) {
            let _ = writeln!(out, "  @ line {}", start + 1);
        }

        for change in group.iter().flat_map(|operation| diff.iter_changes(operation)) {
            let (sign, is_last) = match change.tag() {
                ChangeTag::Equal => (' ', false),
                ChangeTag::Delete => ('-', change.old_index() == Some(old.len() - 1)),
                ChangeTag::Insert => ('+', change.new_index() == Some(new.len() - 1)),
            };
            push_line(out, sign, change.value(), is_last);
        }
    }
}

/// Appends a value that is not compared line by line, because it or its counterpart is binary.
fn push_whole(out: &mut String, sign: char, value: &[u8]) {
    let Ok(text) = str::from_utf8(value) else {
        let _ = writeln!(out, "  {sign} ({} bytes of binary data)", value.len());
        return;
    };
    let mut lines = text.split_inclusive('\n').peekable();
    while let Some(line) = lines.next() {
        push_line(out, sign, line, lines.peek().is_none());
    }
}

fn push_line(out: &mut String, sign: char, line: &str, is_last: bool) {
    // A newline at the end of a value is often a mistake, so it stays visible as `\n`.
    let line = if is_last { line } else { line.strip_suffix('\n').unwrap_or(line) };
    let _ = writeln!(out, "  {sign} {}", escape(line.as_bytes()));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_difference_of_two_values_is_visible() {
        for (old, new, expected) in [
            (&b"a"[..], &b"b"[..], "  - a\n  + b\n"),
            (b"", b"a\nb", "  + a\n  + b\n"),
            (b"a", b"a\n", "  - a\n  + a\\n\n"),
            (b"a\nb", b"a\r\nb", "  - a\n  + a\\r\n    b\n"),
            (
                b"1\n2\n3\n4\n5\n",
                b"1\n2\n3\nx\n5\n",
                "  @ line 2\n    2\n    3\n  - 4\n  + x\n    5\n",
            ),
            (b"\xff", b"\x1b[2J", "  - (1 bytes of binary data)\n  + \\u{1b}[2J\n"),
        ] {
            let mut out = String::new();
            push_diff(&mut out, old, new);
            assert_eq!(out, expected);
        }
    }
}
