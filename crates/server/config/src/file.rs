//! Reads `--config-file`: YAML or JSON as for etcd, or the lines `ETCD_NAME=value` of `etcd.conf`.
//!
//! Invariants: a file gives the same settings however an editor has saved it, or an error with its
//!             line. Every key that is not used is reported.
//! Source:     Go's etcd.

mod variables;
mod yaml;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read as _;

pub(crate) use self::yaml::describe_key;
pub use self::yaml::nested_key;
use crate::flags::{Flag, Kind};
use crate::load::{ConfigError, Note};

/// Limit for the size of the file. Real ones are a few kilobytes.
const BYTES_MAX: usize = 1 << 20;

/// The message of the warning about a file without any setting.
pub(crate) const SETS_NOTHING: &str =
    "the configuration file sets nothing; add lines such as `data-dir: /var/lib/etcd`";
const REPEATED: &str = "duplicate key in the configuration file; the last one wins";

/// One key of the file with its value.
#[derive(Clone, Debug)]
struct Setting {
    line: usize,
    key: String,
    /// `None` for `null`. The error explains why a map or list is invalid here, and is printed
    /// after the key.
    value: Result<Option<String>, &'static str>,
}

/// A line, counted from 1, and what is wrong with it.
pub(crate) type LineError = (usize, String);
type Flags = Vec<(&'static Flag, String)>;

/// Returns the settings in a file as flags with valid values.
pub(crate) fn read(path: &str, notes: &mut Vec<Note>) -> Result<Flags, ConfigError> {
    let bytes = read_bytes(path).map_err(ConfigError::Verify)?;
    let parsed = parse(&bytes, notes).map_err(|(line, why)| format!("{path}, line {line}: {why}"));
    if parsed.as_ref().is_ok_and(Vec::is_empty) {
        notes.push(Note::warn(SETS_NOTHING));
    }
    parsed.map_err(ConfigError::Verify)
}

pub(crate) fn read_bytes(path: &str) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path)
        .and_then(|it| it.take(BYTES_MAX as u64 + 1).read_to_end(&mut bytes));
    match read {
        Err(error) => Err(format!("read {path}: {error}")),
        Ok(len) if len > BYTES_MAX => Err(format!("{path} has more than {BYTES_MAX} bytes")),
        Ok(_) => Ok(bytes),
    }
}

/// Whether a file has lines of `NAME=value`, rather than YAML or JSON.
pub(crate) fn has_variables(bytes: &[u8]) -> bool {
    decode(bytes).is_ok_and(|text| variables::is_used_in(&text))
}

/// Whether a value seems to come from a template that was not rendered.
pub(crate) fn is_placeholder(value: &str) -> bool {
    value.contains("{{") || value.contains("${")
}

/// Like `--config-file`, for the content of a file.
///
/// # Errors
/// The number of a line, and what is wrong with it.
pub fn parse(bytes: &[u8], notes: &mut Vec<Note>) -> Result<Flags, LineError> {
    let text = decode(bytes)?;
    let is_yaml = !variables::is_used_in(&text);
    let settings = if is_yaml {
        // Unlike a shell, YAML allows no invalid bytes in comments.
        textfile::decode(bytes).map_err(not_text)?;
        yaml::settings(&text, notes)?
    } else {
        variables::settings(&text)?
    };
    let mut last: Vec<(&'static Flag, Setting)> = Vec::new();
    for setting in settings {
        let Setting { line, key, value } = &setting;
        let found = if is_yaml { yaml::flag_of(key) } else { variables::flag_of(key) };
        let Some(flag) = found.filter(|flag| !["config-file", "version"].contains(&flag.name))
        else {
            // Sample files list keys of other releases without a value.
            if !is_yaml || !value.as_ref().is_ok_and(|it| it.as_ref().is_none_or(String::is_empty))
            {
                let note = remark("unknown key in the configuration file; ignoring it", key, *line);
                notes.push(match yaml::intended_key(key).filter(|_| is_yaml) {
                    Some(intended) => note.with("use-instead", describe_key(intended)),
                    None => note,
                });
            }
            continue;
        };
        if last.extract_if(.., |(earlier, _)| earlier.name == flag.name).count() > 0 && !is_yaml {
            notes.push(remark(REPEATED, key, *line));
        }
        last.push((flag, setting));
    }
    let mut flags = Flags::new();
    for (flag, Setting { line, key, value }) in last {
        let Some(value) = value.map_err(|why| (line, format!("{key} {why}")))? else { continue };
        // An empty value means the default. The token is the exception, because member IDs are
        // derived from it, and Go's members use it as is.
        if value.is_empty() && !(is_yaml && flag.name == "initial-cluster-token") {
            continue;
        }
        check(flag, &key, &value).map_err(|why| (line, why))?;
        if is_placeholder(&value) {
            let message =
                "value in the configuration file looks like a placeholder; using it as is";
            // It may be a password. `check-config` has its own rule, for the effective settings.
            notes.push(Note { is_advice: true, ..remark(message, &key, line) });
        }
        flags.push((flag, value));
    }
    Ok(flags)
}

/// Returns the lines of a file that set the flags which `message` names, in ascending order.
pub(crate) fn lines_named_in(bytes: &[u8], message: &str) -> Vec<usize> {
    let text = decode(bytes).unwrap_or_default();
    let is_yaml = !variables::is_used_in(&text);
    let settings =
        if is_yaml { yaml::settings(&text, &mut Vec::new()) } else { variables::settings(&text) };
    let words = message.split(|it: char| !it.is_alphanumeric() && !"-_".contains(it));
    let words: Vec<&str> = words.map(|word| word.trim_start_matches('-')).collect();
    let mut lines = BTreeMap::new();
    for Setting { line, key, .. } in settings.unwrap_or_default() {
        let flag = if is_yaml { yaml::flag_of(&key) } else { variables::flag_of(&key) };
        let is_named = |flag: &&Flag| words.contains(&flag.name) || words.contains(&key.as_str());
        lines.extend(flag.filter(is_named).map(|flag| (flag.name, line)));
    }
    BTreeSet::from_iter(lines.into_values()).into_iter().collect()
}

fn remark(message: &'static str, key: &str, line: usize) -> Note {
    Note::warn(message).with("key", key).with("line", line.to_string())
}

/// Checks the value of a key, and explains an error to somebody who edits a file.
pub(crate) fn check(flag: &Flag, key: &str, value: &str) -> Result<(), String> {
    let why = match (flag.check(value), flag.kind) {
        _ if value.contains(char::REPLACEMENT_CHARACTER) => "save the file as UTF-8".to_owned(),
        _ if value.contains(|it: char| it.is_control() && !it.is_whitespace()) => {
            "it has a control character; inside double quotes, write a backslash twice".to_owned()
        }
        _ if value.starts_with(['“', '‘', '„']) => "use straight quotes".to_owned(),
        (Ok(()), _) => return Ok(()),
        (_, Kind::Bool) => "expected true or false".to_owned(),
        (_, Kind::Signed) => "expected a whole number, without a unit".to_owned(),
        (_, Kind::Unsigned) => "expected a whole number from 0, without a unit".to_owned(),
        (_, Kind::Unsigned32) => format!("expected a whole number from 0 to {}", u32::MAX),
        (_, Kind::Duration) => "expected a duration such as 500ms or 5m".to_owned(),
        (_, Kind::Choice(choices)) => format!("expected one of {}", choices.join(", ")),
        (Err(why), Kind::Urls) => {
            format!("{why}; write each URL as http://HOST:PORT or https://HOST:PORT")
        }
        (Err(why), _) => why,
    };
    Err(format!("invalid value {:?} for {key}: {why}", flag.loggable(value)))
}

/// Decodes a file. Invalid bytes are left for [`check`] to refuse.
fn decode(bytes: &[u8]) -> Result<String, LineError> {
    // Text copied from a web page may contain non-breaking spaces.
    Ok(textfile::decode_commented(bytes).map_err(not_text)?.replace('\u{a0}', " "))
}

fn not_text(error: textfile::NotText) -> LineError {
    (error.0.line, error.to_string())
}

#[cfg(test)]
mod tests;
