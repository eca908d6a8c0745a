//! Decides between a setting's old and new name, if both are given.
//!
//! Source:     etcd 3.7, which exits at an old flag, but ignores an old variable or key of a file.

use crate::load::{Note, Source};

/// etcd 3.4 starts with both `--log-output` and `--log-outputs`, so this pair is not an error.
const ACCEPTED_WITH_NEW_NAME: &str = "log-output";

/// One of the two names of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Name {
    Old,
    New,
}

/// Returns the name whose value counts, and warns of the other one.
///
/// # Errors
/// Both names are on the command line, with which no release of etcd starts.
pub(crate) fn choose(
    (old, old_source): (&str, Source),
    (new, new_source): (&str, Source),
    notes: &mut Vec<Note>,
) -> Result<Name, String> {
    let (chosen, used, ignored) = match (old_source, new_source) {
        (Source::CommandLine, Source::CommandLine) if old != ACCEPTED_WITH_NEW_NAME => {
            return Err(format!(
                "cannot set --{old} and --{new} at the same time, please use --{new} only"
            ));
        }
        // Only releases that ignore the new variable start with the old flag.
        (Source::CommandLine, Source::Environment) => (Name::Old, old, new),
        _ => (Name::New, new, old),
    };

    let note = Note::warn("setting has no effect, because it is given under another name too");
    notes.push(note.with("setting", format!("--{ignored}")).with("used", format!("--{used}")));
    Ok(chosen)
}
