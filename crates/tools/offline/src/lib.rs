//! Commands that work on files without a server. `etcdctl` and `etcdutl` share them.
//!
//! Owns:       the output and the exit codes of these commands.
//! Uses:       `datadir` for the work, `cli` for flags and output, `config` for the URLs of members.
//! Never:      reads or writes a file format itself.
//! Invariants: if etcdutl 3.5 has a command, its texts and exit codes are the same here.
//! Source:     Go's etcdctl.

pub mod archive;
mod backup_command;
mod data_output;
mod defrag;
mod lag;
mod manual;
mod report;
mod restore;
mod scratch;
mod status;

pub use backup_command::back_up;
pub use data_output::protect_data;
pub use defrag::defragment;
pub use lag::{CompleteFile, lag_of, warn_of_missing_wal};
pub use manual::write_manual;
pub use report::{FORMATS, Value, print_report, require_format};
pub use restore::{RESTORE_FLAGS, raise_by, restore};
pub use scratch::Scratch;
pub use status::status;

use std::fmt::Display;

use cli::Stop;

/// Exit code of a command that failed.
const FAILED: i32 = 1;
/// Exit code if a response cannot be printed in the requested format.
const BAD_FEATURE: i32 = 4;
/// Exit code for wrong arguments.
const BAD_ARGUMENTS: i32 = 128;

fn failed(error: impl Display) -> Stop {
    Stop::error(FAILED, error)
}

/// Refuses arguments for which the command has no use.
///
/// # Errors
/// There are too many.
pub fn check_argument_count(call: &cli::Call) -> Result<(), Stop> {
    call.check_argument_count().map_err(|text| Stop::error(BAD_ARGUMENTS, text))
}
