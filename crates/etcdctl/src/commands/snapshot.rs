//! `snapshot`: saves the database of a member to a file, and works on saved databases.
//!
//! Source:     Go's etcdctl.

mod save;

use cli::{Call, Command, Stop};

use crate::shared::session::with_environment;

pub(crate) const COMMAND: Command = Command::group(
    "snapshot",
    "save, inspect or restore the database of a member",
    &[save::COMMAND, STATUS, RESTORE],
);

const STATUS: Command =
    Command::new("status", "<file>", "print information about a snapshot", &[], status)
        .with_details("Prints the hash, the last revision, the number of revisions and the size.");

fn status(call: &Call) -> Result<(), Stop> {
    offline::status(&with_environment(call)?)
}

const RESTORE: Command = Command::new(
    "restore",
    "<file>",
    "create a member's data directory from a snapshot",
    offline::RESTORE_FLAGS,
    offline::restore,
)
.with_details(
    "Without --data-dir, the directory is NAME.etcd. Restore the same file once for each member \
     of the new cluster, each time into a different directory.",
);
