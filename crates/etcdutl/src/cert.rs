//! `cert`: commands that create and maintain the certificates of a cluster.

mod arguments;
mod client;
mod init;
mod list;
mod member;
mod renew;
mod report;
mod revoke;
mod rotate_ca;

use cli::{Call, Clock, Command, Stop, print};

pub(crate) const COMMAND: Command = Command::group(
    "cert",
    "create, renew and revoke the certificates of a cluster",
    &[
        init::COMMAND,
        client::COMMAND,
        member::COMMAND,
        renew::COMMAND,
        revoke::COMMAND,
        rotate_ca::COMMAND,
        list::COMMAND,
    ],
)
.with_full_name();

/// Runs a command that changes the directory, and prints the text that it returns.
fn run(call: &Call, command: fn(&Call) -> anyhow::Result<String>) -> Result<(), Stop> {
    offline::check_argument_count(call)?;
    let format = call.globals.string("write-out");
    if format != "simple" {
        return Err(Stop::error(1, format!("{format} not supported as output format")));
    }

    print(&command(call).map_err(stop)?)
}

fn stop(error: anyhow::Error) -> Stop {
    Stop::error(1, format!("{error:#}"))
}

/// Returns the time in seconds since 1970.
fn now() -> i64 {
    Clock::local().now_ms() / 1000
}
