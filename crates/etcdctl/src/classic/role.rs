//! `role`: the commands for roles.
//!
//! Source:     etcdctl 3.4.

use cli::{Command, Flag, Kind, Stop, escape, print};
use etch_client::v2::{Access, Client, Permissions, canonical_path};

use super::auth::v3_config;
use super::session::{self, Call};
use super::stop::{misused, refused};
use crate::shared::open_access::are_guests_kept_out;

pub(crate) const COMMAND: Command = Command::group(
    "role",
    "manage roles and their permissions",
    &[ADD, GET, LIST, REMOVE, GRANT, REVOKE],
);

const PATH: Flag = Flag::new(&["path"], Kind::Text, "a key, or a prefix followed by `*`");
const READ: Flag = Flag::new(&["read"], Kind::Switch, "read access");
const WRITE: Flag = Flag::new(&["write"], Kind::Switch, "write access");
const READ_WRITE: Flag = Flag::new(&["readwrite", "rw"], Kind::Switch, "read and write access");
const ADMIT_GUESTS: Flag = Flag::new(
    &["admit-guests"],
    Kind::Switch,
    "with v3 auth, let everybody use what remains of the role guest",
);

const ADD: Command =
    Command::new("add", "<role>", "create a role", &[], |call| session::run(call, add));

async fn add(call: &Call) -> Result<(), Stop> {
    let (client, name) = client_and_name(call).await?;
    if call.in_time(client.role(&name)).await.is_ok() {
        return Err(Stop::plain(format_args!("Role {name} already exists")));
    }
    call.in_time(client.add_role(&name)).await.map_err(refused)?;
    print(&format!("Role {name} created\n"))
}

const GET: Command =
    Command::new("get", "<role>", "print the permissions of a role", &[], |call| {
        session::run(call, get)
    });

async fn get(call: &Call) -> Result<(), Stop> {
    let (client, name) = client_and_name(call).await?;
    let role = call.in_time(client.role(&name)).await.map_err(refused)?;
    let lines = |paths: &[String]| {
        paths.iter().map(|path| format!("\t{}\n", escape(path.as_bytes()))).collect::<String>()
    };
    let (read, write) = (lines(role.permissions.read()), lines(role.permissions.write()));
    print(&format!("Role: {}\nKV Read:\n{read}KV Write:\n{write}", escape(role.name.as_bytes())))
}

const LIST: Command =
    Command::new("list", "", "list all roles", &[], |call| session::run(call, list));

async fn list(call: &Call) -> Result<(), Stop> {
    if !call.arguments.is_empty() {
        return Err(misused("No arguments accepted"));
    }
    let client = call.connect_for_auth().await?;
    let roles = call.in_time(client.roles()).await.map_err(refused)?;
    print(&roles.iter().map(|role| escape(role.name.as_bytes()) + "\n").collect::<String>())
}

const REMOVE: Command =
    Command::new("remove", "<role>", "remove a role", &[], |call| session::run(call, remove));

async fn remove(call: &Call) -> Result<(), Stop> {
    let (client, name) = client_and_name(call).await?;
    call.in_time(client.remove_role(&name)).await.map_err(refused)?;
    print(&format!("Role {name} removed\n"))
}

const GRANT: Command = Command::new(
    "grant",
    "<role>",
    "grant a role access to a path",
    &[PATH, READ, WRITE, READ_WRITE],
    |call| session::run(call, grant),
);

async fn grant(call: &Call) -> Result<(), Stop> {
    let (path, access) = path_and_access(call)?;
    let (client, name) = client_and_name(call).await?;
    call.in_time(client.role(&name)).await.map_err(refused)?;
    call.in_time(client.grant_path(&name, &path, access)).await.map_err(refused)?;
    print(&format!("Role {name} updated\n"))
}

const REVOKE: Command = Command::new(
    "revoke",
    "<role>",
    "revoke a role's access to a path",
    &[PATH, READ, WRITE, READ_WRITE, ADMIT_GUESTS],
    |call| session::run(call, revoke),
);

async fn revoke(call: &Call) -> Result<(), Stop> {
    let (path, access) = path_and_access(call)?;
    let (client, name) = client_and_name(call).await?;
    let role = call.in_time(client.role(&name)).await.map_err(refused)?;

    let may_open = name == "guest"
        && !call.flags.is("admit-guests")
        && would_admit(&role.permissions, &path, access);
    if may_open && are_guests_kept_out(v3_config(call, &client)).await.map_err(Stop::plain)? {
        let stop = Stop::plain(
            "v3 auth keeps guests out only while their role may write all keys, so this would give \
             everybody the role's other permissions",
        );
        return Err(stop.with_hint("revoke those first; to let guests in, add --admit-guests"));
    }

    call.in_time(client.revoke_path(&name, &path, access)).await.map_err(refused)?;
    print(&format!("Role {name} updated\n"))
}

/// Whether a revoke ends the role's write access to all keys, and leaves it other access.
fn would_admit(permissions: &Permissions, path: &str, access: Access) -> bool {
    let is_all = |pattern: &String| ["*", "/*"].contains(&pattern.as_str());
    let remaining = |patterns: &[String], is_revoked: bool| {
        Vec::from_iter(patterns.iter().filter(|it| !is_revoked || *it != path).cloned())
    };
    let read = remaining(permissions.read(), !matches!(access, Access::Write));
    let write = remaining(permissions.write(), !matches!(access, Access::Read));

    let loses_all = permissions.write().iter().any(is_all) && !write.iter().any(is_all);
    loses_all && !(read.is_empty() && write.is_empty())
}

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
        return Err(misused("Please provide a role name"));
    }
    Ok((call.connect_for_auth().await?, call.arg(0)))
}
