//! `template`: keeps files current that are rendered from keys.

pub(crate) const COMMAND: cli::Command = cli::Command::group("template", "", &[]);
