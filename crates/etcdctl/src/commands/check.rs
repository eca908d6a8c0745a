//! `check`: measures whether a cluster is fast enough, and how much memory it needs for its data.
//!
//! Source:     Go's etcdctl.

mod datascale;
mod load;
mod perf;

use cli::{Command, Flag, Kind, Stop};

use crate::shared::session::BAD_FEATURE;

pub(crate) const COMMAND: Command = Command::group(
    "check",
    "measure the write speed and memory use of a cluster",
    &[perf::COMMAND, datascale::COMMAND],
);

const LOAD: Flag = Flag::new(
    &["load"],
    Kind::Choice(&["s", "m", "l", "xl"]),
    "size of the load: small, medium, large or extra large",
)
.or("s");
const AUTO_COMPACT: Flag =
    Flag::new(&["auto-compact"], Kind::Switch, "compact the revisions of this check afterwards");
const AUTO_DEFRAG: Flag =
    Flag::new(&["auto-defrag"], Kind::Switch, "defragment the members afterwards");

/// Returns the index of a `--load` value in the checks' tables. Each table has four entries.
fn size(load: &str) -> Result<usize, Stop> {
    match load {
        "s" | "small" => Ok(0),
        "m" | "medium" => Ok(1),
        "l" | "large" => Ok(2),
        "xl" | "xLarge" => Ok(3),
        _ => Err(Stop::error(BAD_FEATURE, format!("unknown load option {load}"))),
    }
}
