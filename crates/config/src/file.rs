//! Reads `--config-file`: YAML or JSON as for etcd, or the lines `ETCD_NAME=value` of `etcd.conf`.
//!
//! Invariants: a file gives the same settings however an editor has saved it, or an error with its
//!             line. Every key that is not used is reported.
//! Source:     reference/server-config.md 4.

mod variables;
mod yaml;

use std::io::Read as _;

pub use self::yaml::nested_key;
use crate::flags::{Flag, Kind};
use crate::load::{ConfigError, Note};

/// Limit for the size of the file. Real ones have a few kilobytes.
const BYTES_MAX: usize = 1 << 20;

/// One key of the file with its value.
#[derive(Clone, Debug, Default)]
struct Setting {
    line: usize,
    key: String,
    value: String,
}

/// A line, counted from 1, and what is wrong with it.
type Mistake = (usize, String);
type Flags = Vec<(&'static Flag, String)>;

/// Returns the settings in a file as flags with valid values.
pub(crate) fn read(path: &str, notes: &mut Vec<Note>) -> Result<Flags, ConfigError> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path)
        .and_then(|it| it.take(BYTES_MAX as u64 + 1).read_to_end(&mut bytes));
    let parsed = match read {
        Err(error) => Err(format!("read {path}: {error}")),
        Ok(len) if len > BYTES_MAX => Err(format!("{path} has more than {BYTES_MAX} bytes")),
        Ok(_) => parse(&bytes, notes).map_err(|(line, why)| format!("{path}, line {line}: {why}")),
    };
    parsed.map_err(ConfigError::Verify)
}

/// Like `--config-file`, for the content of a file.
///
/// # Errors
/// The number of a line, and what is wrong with it.
pub fn parse(bytes: &[u8], notes: &mut Vec<Note>) -> Result<Flags, Mistake> {
    let text = decode(bytes);
    if let Some(at) = text.lines().position(|line| line.contains('\0')) {
        return Err((at + 1, "this is not text; save the file as UTF-8".to_owned()));
    }
    let is_yaml = !variables::is_used_in(&text);
    let mut flags = Flags::new();
    for mut setting in if is_yaml { yaml::settings(&text)? } else { variables::settings(&text)? } {
        let note = |message| {
            Note::warn(message).with("key", &setting.key).with("line", setting.line.to_string())
        };
        let found =
            if is_yaml { yaml::flag_of(&setting.key) } else { variables::flag_of(&setting.key) };
        let Some(flag) = found.filter(|flag| !["config-file", "version"].contains(&flag.name))
        else {
            let note = note("unknown key in the configuration file; ignoring it");
            notes.push(
                nested_key(&setting.key)
                    .into_iter()
                    .fold(note, |it, key| it.with("use-instead", key)),
            );
            continue;
        };
        if flags.extract_if(.., |(earlier, _)| earlier.name == flag.name).count() > 0 {
            notes.push(note("repeated key in the configuration file; the last one counts"));
        }
        if is_yaml {
            setting.value = yaml::as_flag_value(flag, setting.value);
        }
        if !setting.value.is_empty() {
            check(flag, &setting)?;
            flags.push((flag, setting.value));
        }
    }
    Ok(flags)
}

fn check(flag: &Flag, Setting { line, key, value }: &Setting) -> Result<(), Mistake> {
    let why = match (flag.check(value), flag.kind) {
        _ if value.contains(char::REPLACEMENT_CHARACTER) => "save the file as UTF-8".to_owned(),
        _ if value.contains(|it: char| it.is_control() && !it.is_whitespace()) => {
            "it has a control character; inside double quotes, write a backslash twice".to_owned()
        }
        _ if value.starts_with(['“', '‘', '„']) => "use straight quotes".to_owned(),
        (Ok(()), _) => return Ok(()),
        (_, Kind::Bool) => "expected true or false".to_owned(),
        (_, Kind::Unsigned | Kind::Signed) => "expected a whole number".to_owned(),
        (_, Kind::Duration) => "expected a duration such as 500ms or 5m".to_owned(),
        (_, Kind::Choice(words)) => format!("expected one of {}", words.join(", ")),
        (Err(why), _) => why,
    };
    Err((*line, format!("invalid value {:?} for {key}: {why}", flag.loggable(value))))
}

/// Decodes UTF-8 or UTF-16, with the line ends of any system.
fn decode(bytes: &[u8]) -> String {
    let wide = |unit: fn([u8; 2]) -> u16| {
        String::from_utf16_lossy(&bytes.as_chunks().0.iter().copied().map(unit).collect::<Vec<_>>())
    };
    let text = match bytes {
        [0xff, 0xfe, ..] => wide(u16::from_le_bytes),
        [0xfe, 0xff, ..] => wide(u16::from_be_bytes),
        _ => String::from_utf8_lossy(bytes).into_owned(),
    };
    // Text that is copied from a web page has spaces that do not break.
    let text = text.trim_start_matches('\u{feff}').replace('\u{a0}', " ");
    text.replace("\r\n", "\n").replace('\r', "\n")
}

#[cfg(test)]
mod tests;
