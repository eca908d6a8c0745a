//! `check v2store`: looks for v2 data, with the output and exit codes of etcd 3.5.32.

use std::path::Path;

use cli::{Call, Command, Flag, Kind, Stop, print};
use membership::Release;

use crate::required::require;

pub(super) const COMMAND: Command = Command::new(
    "v2store",
    "",
    "check whether a data directory has v2 data that etcd 3.6 rejects",
    &[
        Flag::new(&["data-dir"], Kind::Path, "data directory of a member (required)"),
        Flag::new(&["wal-dir"], Kind::Path, "WAL directory, if outside the data directory"),
    ],
    run,
)
.with_details("The exit code is 1 if there is such data. Only Go's etcd needs this check: etch keeps v2 data.");

fn run(call: &Call) -> Result<(), Stop> {
    offline::check_argument_count(call)?;
    require(call, &["data-dir"])?;
    let path = |name| call.flags.text(name).map(Path::new);
    let found = datadir::inspect(path("data-dir").unwrap_or(Path::new("")), path("wal-dir"))
        .map_err(|error| Stop::error(1, error))?;
    let (with_v2, without_v2) = (Release::Go([3, 5, 32]), Release::Go([3, 6, 0]));
    let is_in_log =
        found.entries.iter().any(|entry| with_v2.can_apply(entry) && !without_v2.can_apply(entry));
    let finding = match (found.has_v2_data, is_in_log) {
        (false, false) => {
            return print("No custom content found in both v2store and WAL records.\n");
        }
        (true, false) => "detected custom content in v2store",
        (false, true) => "detected custom v2 content in WAL records",
        (true, true) => "detected custom v2 content in both v2store and WAL records",
    };
    Err(Stop::error(1, finding)
        .with_hint("`etcdutl check upgrade --to 3.6 DATA-DIR` says what to do"))
}
