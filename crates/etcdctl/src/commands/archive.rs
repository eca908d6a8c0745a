//! `archive`: commands for the continuous backup of a running cluster.

mod base;
mod status;

use cli::Command;

pub(crate) const COMMAND: Command = Command::group(
    "archive",
    "show the state of the continuous backup, or add a base backup to it",
    &[status::COMMAND, base::COMMAND],
)
.with_full_name();
