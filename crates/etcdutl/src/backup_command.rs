//! `backup`: copies the data directory of a member.

use cli::{Call, Command, Flag, Kind, Stop};

use crate::required::require;

pub(crate) const COMMAND: Command = Command::new(
    "backup",
    "",
    "copy the data of a member, stopped or running, with its v2 keys",
    &[
        Flag::new(&["data-dir"], Kind::Path, "data directory of the member"),
        Flag::new(&["wal-dir"], Kind::Path, "WAL directory, if outside the data directory"),
        Flag::new(&["backup-dir"], Kind::Path, "directory for the copy"),
        Flag::new(&["backup-wal-dir"], Kind::Path, "directory for the copy of the WAL"),
        Flag::new(&["with-v3"], Kind::Switch, "also copy the v3 data").or("true"),
    ],
    run,
)
.with_details(
    "Start a member from the copy with --force-new-cluster. For v3 keys only: etcdctl snapshot save.",
);

fn run(call: &Call) -> Result<(), Stop> {
    offline::check_argument_count(call)?;
    require(call, &["backup-dir", "data-dir"])?;
    offline::back_up(call)
}
