//! Decides which commands print data for a program.

use cli::{Call, Data};

/// The last words of the commands that change nothing. The notes of other commands must always be
/// shown, because they say what was changed, and how to undo it.
const READERS: &str =
    "diff doctor du export get hashkv health history list status timetolive top watch who";

/// Keeps progress and notes out of the output of a command, if that output is data.
pub fn protect_data(call: &Call) {
    let Some(command) = call.path.last() else { return };
    let data = match (command.name, call.globals.string("write-out").as_str()) {
        (_, "yaml") | ("export", "simple") => Data::Yaml,
        (_, "json" | "fields" | "protobuf") => Data::Other,
        _ if call.name() == "get" && call.flags.is("print-value-only") => Data::Other,
        _ => return,
    };

    let is_reader = READERS.split(' ').any(|name| name == command.name);
    cli::declare_data(if is_reader { data } else { Data::Report });
}
