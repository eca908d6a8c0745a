//! `backup`: copies the data directory of a member.
//!
//! Source:     etcdctl 3.4.

use cli::{Command, Flag, Kind};

pub(crate) const COMMAND: Command = Command::new(
    "backup",
    "",
    "copy the data of a member, stopped or running",
    &[
        Flag::new(&["data-dir"], Kind::Path, "data directory of the member"),
        Flag::new(&["wal-dir"], Kind::Path, "WAL directory, if outside the data directory"),
        Flag::new(&["backup-dir"], Kind::Path, "directory for the copy"),
        Flag::new(&["backup-wal-dir"], Kind::Path, "directory for the copy of the WAL"),
        Flag::new(&["with-v3"], Kind::Switch, "also copy the v3 data"),
    ],
    offline::back_up,
);
