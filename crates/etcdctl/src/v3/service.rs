//! `service`: registers and finds the instances of services.

mod containers;

use cli::Command;

pub(crate) const COMMAND: Command = Command::group(
    "service",
    "register and find the instances of services",
    &[containers::COMMAND],
);
