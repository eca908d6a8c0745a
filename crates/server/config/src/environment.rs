//! Reads `ETCD_*` environment variables. There is one for each flag; others are handled as in etcd.

use std::collections::BTreeMap;

use crate::flags::{self, Flag, Status};
use crate::load::{ConfigError, Note};

/// Variables that begin with `ETCD_` but are not settings. Container images set `ETCD_VERSION`; the
/// other variables control checks in etcd itself.
pub(crate) const NOT_SETTINGS: [&str; 3] = ["ETCD_VERSION", "ETCD_UNSUPPORTED_ARCH", "ETCD_VERIFY"];

/// Returns the flags set by environment variables, in the order of the variables' names.
///
/// # Errors
/// A variable is set and its flag is given too, even with an empty value (as in 3.4.23 and 3.5.1),
/// unless both have the same value (docs/internals/differences.md). Or a value cannot be parsed. As
/// in etcd, the first kind of error takes precedence, and of several errors of the second kind the
/// last one is returned.
pub(crate) fn read(
    variables: &[(String, String)],
    on_command_line: &BTreeMap<&'static str, &str>,
    notes: &mut Vec<Note>,
) -> Result<Vec<(&'static Flag, String)>, ConfigError> {
    let mut variables: Vec<&(String, String)> =
        variables.iter().filter(|(name, _)| name.starts_with("ETCD_")).collect();
    variables.sort();
    let mut found = Vec::new();
    let mut invalid = None;
    for (name, value) in variables {
        let flag = flags::all().find(|flag| flag.env_name() == *name);
        let Some(flag) = flag.filter(|_| !NOT_SETTINGS.contains(&name.as_str())) else {
            notes.extend(note_on_other(name));
            continue;
        };
        match on_command_line.get(flag.name) {
            Some(given) if given == value => {
                notes.push(
                    Note::advice("environment variable repeats a command-line flag")
                        .with("environment-variable", name),
                );
                continue;
            }
            Some(_) => return Err(ConfigError::Shadowed { variable: name.clone() }),
            None => {}
        }
        if value.is_empty() {
            continue;
        }
        match flag.check(value) {
            Ok(()) => found.push((flag, value.clone())),
            // etcd 3.7 ignores the old names, and so starts with any value in them.
            Err(reason) if matches!(flag.status, Status::OldNameOf(_) | Status::Gate) => {
                let note = Note::warn("ignoring an invalid value under a flag's old name");
                notes.push(
                    note.with("environment-variable", name).with("error", reason.to_string()),
                );
            }
            Err(reason) => invalid = Some(format!("invalid value {value:?} for {name}: {reason}")),
        }
    }
    match invalid {
        Some(text) => Err(ConfigError::Verify(text)),
        None => {
            notes.extend(found.iter().filter(|(flag, _)| is_used(flag)).map(used));
            Ok(found)
        }
    }
}

fn is_used(flag: &Flag) -> bool {
    !matches!(flag.status, Status::Ignored | Status::NoEffect(_))
}

fn used((flag, value): &(&'static Flag, String)) -> Note {
    Note::info("recognized and used environment variable")
        .with("variable-name", flag.env_name())
        .with("variable-value", flag.loggable(value))
}

fn note_on_other(name: &str) -> Option<Note> {
    match name {
        "ETCD_VERSION" => Some(
            Note::advice("ignored environment variable that is not a setting")
                .with("variable", name),
        ),
        "ETCD_UNSUPPORTED_ARCH" | "ETCD_VERIFY" => None,
        _ => {
            Some(Note::warn("unrecognized environment variable").with("environment-variable", name))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flag_and_its_environment_variable_conflict_only_if_values_differ() {
        let read = |value: &str| {
            let variables = [("ETCD_NAME".to_owned(), value.to_owned())];
            let mut notes = Vec::new();
            let found = read(&variables, &BTreeMap::from([("name", "a")]), &mut notes);
            found.map(|found| (found.len(), notes.len()))
        };
        assert_eq!(read("a"), Ok((0, 1)));
        for other in ["b", ""] {
            assert_eq!(
                read(other),
                Err(ConfigError::Shadowed { variable: "ETCD_NAME".to_owned() })
            );
        }
    }
}
