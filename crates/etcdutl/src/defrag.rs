//! `defrag`: rewrites the database of a stopped member without its unused space.

use std::path::Path;

use cli::{Call, Command, Flag, Kind, Stop};

use crate::required::require;

pub(crate) const COMMAND: Command = Command::new(
    "defrag",
    "",
    "release a database's unused disk space",
    &[Flag::new(&["data-dir"], Kind::Path, "data directory of a stopped member")],
    run,
)
.with_details(
    "Waits while a member is using the directory. For a running member, use etcdctl defrag.",
);

fn run(call: &Call) -> Result<(), Stop> {
    offline::check_argument_count(call)?;
    require(call, &["data-dir"])?;
    let data_dir = Path::new(call.flags.text("data-dir").unwrap_or_default());
    crate::lock::wait_until_free(call, &disk::Paths::new(data_dir, None).db())?;
    offline::defragment(data_dir)
}
