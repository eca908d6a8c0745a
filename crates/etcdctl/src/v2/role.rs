//! `role`: the commands for roles.
//!
//! Source:     etcdctl 3.4.

mod add;
mod get;
mod grant;
mod list;
mod remove;
mod revoke;

use cli::{Command, Flag, Kind, Stop};
use client::{Access, Client, canonical_path};

use super::session::Call;

pub(crate) const COMMAND: Command = Command::group(
    "role",
    "manage roles and their permissions",
    &[add::COMMAND, get::COMMAND, list::COMMAND, remove::COMMAND, grant::COMMAND, revoke::COMMAND],
);

/// The flags of `grant` and `revoke`.
const FLAGS: &[Flag] = &[
    Flag::new(&["path"], Kind::Text, "a key, or a prefix followed by `*`"),
    Flag::new(&["read"], Kind::Switch, "read access"),
    Flag::new(&["write"], Kind::Switch, "write access"),
    Flag::new(&["readwrite", "rw"], Kind::Switch, "read and write access"),
];

fn path_and_access(call: &Call) -> Result<(String, Access), Stop> {
    let path = call.flags.text("path").map(|path| path.to_string_lossy().into_owned());
    let path = path.ok_or_else(|| Stop::plain("No path specified; please use `--path`"))?;
    let canonical = canonical_path(&path);
    if canonical != path {
        let text = format!("Not canonical path; please use `--path={canonical}`");
        return Err(Stop::plain(text));
    }
    let is = |flag| call.flags.is(flag);
    match (is("read"), is("write"), is("readwrite")) {
        (true, false, false) => Ok((path, Access::Read)),
        (false, true, false) => Ok((path, Access::Write)),
        (false, false, true) => Ok((path, Access::ReadWrite)),
        _ => Err(Stop::plain("Please specify exactly one of --read, --write or --readwrite")),
    }
}

async fn client_and_name(call: &Call) -> Result<(Client, String), Stop> {
    if call.arguments.len() != 1 {
        return Err(Stop::plain("Please provide a role name"));
    }
    Ok((call.connect_for_auth().await?, call.arg(0)))
}
