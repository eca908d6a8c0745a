//! `archive`: commands for the archive that members write with `--archive-url`.

mod choose;
mod list;
mod restore;
mod start_commands;
mod verify;

use cli::{Call, Command, Stop};

pub(crate) const COMMAND: Command = Command::group(
    "archive",
    "list, verify or restore from the archive of a cluster",
    &[list::COMMAND, verify::COMMAND, restore::COMMAND, choose::COMMAND],
)
.with_full_name();

/// Returns the only argument of a command.
fn url(call: &Call) -> Result<String, Stop> {
    if call.arguments.len() != 1 {
        let text = format!(
            "{} takes the URL of an archive: file:///DIR or s3://BUCKET/PREFIX",
            call.name()
        );
        return Err(Stop::error(1, text).with_hint(&call.usage("etcdutl")));
    }
    Ok(call.arg(0))
}
