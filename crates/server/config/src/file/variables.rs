//! Files of variables for `--config-file`, which may be written for systemd or for a shell.

use super::{LineError, Setting};
use crate::flags::{self, Flag};

/// Whether the first significant line assigns a variable.
pub(super) fn is_used_in(text: &str) -> bool {
    text.lines().find(|line| !is_comment(line)).and_then(assignment).is_some()
}

pub(super) fn flag_of(name: &str) -> Option<&'static Flag> {
    flags::all().find(|flag| flag.env_name().eq_ignore_ascii_case(name))
}

pub(super) fn settings(text: &str) -> Result<Vec<Setting>, LineError> {
    let (mut lines, mut settings) = ((1..).zip(text.lines()), Vec::new());
    while let Some((line, first)) = lines.find(|(_, line)| !is_comment(line)) {
        let mut whole = first.trim().to_owned();
        while whole.ends_with('\\') {
            whole.pop();
            whole.push_str(lines.next().map_or("", |(_, next)| next.trim()));
        }
        let (key, value) = assignment(&whole).ok_or((line, "expected NAME=value".to_owned()))?;
        let value = unquote(value).map_err(|why| (line, format!("{key}: {why}")))?;
        settings.push(Setting { line, key: key.to_owned(), value: Ok(Some(value)) });
    }
    Ok(settings)
}

/// Section titles such as `[Member]` count as comments.
fn is_comment(line: &str) -> bool {
    let line = line.trim();
    line.is_empty()
        || line.starts_with(['#', ';'])
        || (line.starts_with('[') && line.ends_with(']'))
}

fn assignment(line: &str) -> Option<(&str, &str)> {
    let (name, value) = line.split_once('=')?;
    let name = name.trim().trim_start_matches("export ").trim();
    name.chars().all(|it| it.is_ascii_alphanumeric() || it == '_').then_some((name, value))
}

fn unquote(text: &str) -> Result<String, &'static str> {
    let mut letters = text.trim().chars();
    let quote = letters.next().filter(|first| ['"', '\''].contains(first));
    let mut value = String::new();
    if let Some(quote) = quote {
        loop {
            match letters.next().ok_or("the closing quote is missing")? {
                '\\' if quote == '"' && letters.as_str().starts_with(['"', '\\']) => {
                    value.extend(letters.next())
                }
                letter if letter == quote => break,
                letter => value.push(letter),
            }
        }
        if !is_comment(letters.as_str()) {
            return Err("text follows the closing quote");
        }
    } else {
        let comment = [" #", "\t#"].iter().filter_map(|start| text.find(start)).min();
        value.push_str(text[..comment.unwrap_or(text.len())].trim());
    }
    if quote != Some('\'') && value.contains('$') {
        return Err("variables are not expanded; write the value, or use single quotes for a $");
    }
    Ok(value)
}
