//! `user`: the commands for users.
//!
//! Source:     etcdctl 3.4.

mod add;
mod get;
mod grant;
mod list;
mod passwd;
mod remove;
mod revoke;

use cli::{Command, Flag, Kind, Stop};
use client::Client;

use super::session::Call;

pub(crate) const COMMAND: Command = Command::group(
    "user",
    "manage users and their roles",
    &[
        add::COMMAND,
        get::COMMAND,
        list::COMMAND,
        remove::COMMAND,
        grant::COMMAND,
        revoke::COMMAND,
        passwd::COMMAND,
    ],
);

const NEW_PASSWORD: &str = "New password: ";
const ROLES: Flag = Flag::new(&["roles"], Kind::Texts, "a role; may be repeated");

fn roles(call: &Call) -> Result<Vec<String>, Stop> {
    let roles = call.flags.texts("roles");
    if roles.is_empty() {
        return Err(Stop::plain("No roles specified; please use `--roles`"));
    }
    Ok(roles)
}

async fn client_and_name(call: &Call) -> Result<(Client, String), Stop> {
    if call.arguments.len() != 1 {
        return Err(Stop::plain("Please provide a username"));
    }
    Ok((call.connect_for_auth().await?, call.arg(0)))
}
