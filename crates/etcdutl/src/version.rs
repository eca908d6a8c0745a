//! `version`: prints the binary's version and its API version.

use cli::{Call, Command, Stop, print};

pub(crate) const COMMAND: Command =
    Command::new("version", "", "print the etcdutl and API versions", &[], run);

/// Returns the binary's version and its API version.
pub(crate) fn text() -> String {
    format!("etcdutl version: {}\nAPI version: {}\n", config::version::SERVER, config::version::API)
}

fn run(_: &Call) -> Result<(), Stop> {
    print(&text())
}
