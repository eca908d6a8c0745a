//! `version`: prints the binary's version and its API version.

use cli::{Call, Command, Stop, print};

pub(crate) const COMMAND: Command =
    Command::new("version", "", "print the etcdctl and API versions", &[], run);

fn run(_: &Call) -> Result<(), Stop> {
    print(&super::version_text())
}
