//! `role`: manages roles, which are named sets of permissions.
//!
//! Source:     Go's etcdctl.

use cli::{Call, Command, Flag, Kind, Stop};
use etch_client::authpb::Permission;
use etch_client::authpb::permission::Type;
use etch_client::etcdserverpb::{
    AuthRoleAddRequest, AuthRoleDeleteRequest, AuthRoleGetRequest, AuthRoleGrantPermissionRequest,
    AuthRoleListRequest, AuthRoleRevokePermissionRequest,
};
use etch_client::prefix_end;

use crate::shared::session::{self, BAD_ARGUMENTS, Session, failed};
use crate::shared::show::{Done, RoleOf};

pub(crate) const COMMAND: Command = Command::group(
    "role",
    "manage roles and their permissions",
    &[ADD, DELETE, GET, LIST, GRANT_PERMISSION, REVOKE_PERMISSION],
);

const RANGE: &[Flag] = &[
    Flag::new(&["prefix"], Kind::Switch, "all keys with the prefix <key>"),
    Flag::new(&["from-key"], Kind::Switch, "<key> and all greater keys, in byte order"),
];

const ADD: Command = Command::new("add", "<name>", "create a role", &[], add);

fn add(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        let text = "role add command requires role name as its argument";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    }
    let name = call.arg(0);
    session::run(call, async |session: Session| {
        let text = format!("Role {name} created");
        let request = AuthRoleAddRequest { name };
        let header = session.client.role_add(request).await.map_err(failed)?.header;
        session.show(&Done { text, header, has_fields: true })
    })
}

const DELETE: Command = Command::new("delete", "<name>", "delete a role", &[], delete);

fn delete(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        let text = "role delete command requires role name as its argument";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    }
    let name = call.arg(0);
    session::run(call, async |session: Session| {
        let text = format!("Role {name} deleted");
        let request = AuthRoleDeleteRequest { role: name };
        let header = session.client.role_delete(request).await.map_err(failed)?.header;
        session.show(&Done { text, header, has_fields: true })
    })
}

const GET: Command = Command::new("get", "<name>", "print the permissions of a role", &[], get);

fn get(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        let text = "role get command requires role name as its argument";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    }
    let name = call.arg(0);
    session::run(call, async |session: Session| {
        let request = AuthRoleGetRequest { role: name.clone() };
        let response = session.client.role_get(request).await.map_err(failed)?;
        session.show(&RoleOf { name: &name, response })
    })
}

const LIST: Command = Command::new("list", "", "list all roles", &[], list);

fn list(call: &Call) -> Result<(), Stop> {
    if !call.arguments.is_empty() {
        return Err(Stop::error(BAD_ARGUMENTS, "role list command requires no arguments"));
    }
    session::run(call, async |session: Session| {
        session.show(&session.client.role_list(AuthRoleListRequest {}).await.map_err(failed)?)
    })
}

const GRANT_PERMISSION: Command = Command::new(
    "grant-permission",
    "<role> read|write|readwrite <key> [range_end]",
    "grant a role permission to read or write keys",
    RANGE,
    grant_permission,
);

fn grant_permission(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() < 3 {
        let text = "role grant command requires role name, permission type, and key [endkey] as its argument";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    }
    let kind = match call.arg(1).to_uppercase().as_str() {
        "READ" => Type::Read,
        "WRITE" => Type::Write,
        "READWRITE" => Type::Readwrite,
        _ => {
            let text = format!("invalid permission type: {}", call.arg(1));
            return Err(Stop::error(BAD_ARGUMENTS, text));
        }
    };
    let (key, end) = range(call, 2)?;
    let name = call.arg(0);
    session::run(call, async |session: Session| {
        let text = format!("Role {name} updated");
        let permission =
            Permission { perm_type: kind.into(), key: key.into(), range_end: end.into() };
        let request = AuthRoleGrantPermissionRequest { name, perm: Some(permission) };
        let header = session.client.role_grant_permission(request).await.map_err(failed)?.header;
        session.show(&Done { text, header, has_fields: true })
    })
}

const REVOKE_PERMISSION: Command = Command::new(
    "revoke-permission",
    "<role> <key> [range_end]",
    "revoke a permission from a role",
    RANGE,
    revoke_permission,
);

fn revoke_permission(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() < 2 {
        let text =
            "role revoke-permission command requires role name and key [endkey] as its argument";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    }
    let (key, end) = range(call, 1)?;
    let (role, typed) = (call.arg(0), call.arg(1));
    session::run(call, async |session: Session| {
        let text = match &end[..] {
            [] => format!("Permission of key {typed} is revoked from role {role}"),
            [0] => {
                format!("Permission of range [{typed}, <open ended> is revoked from role {role}")
            }
            end => {
                let end = String::from_utf8_lossy(end);
                format!("Permission of range [{typed}, {end}) is revoked from role {role}")
            }
        };
        let request =
            AuthRoleRevokePermissionRequest { role, key: key.into(), range_end: end.into() };
        let header = session.client.role_revoke_permission(request).await.map_err(failed)?.header;
        session.show(&Done { text, header, has_fields: true })
    })
}

/// Returns the range of a permission, from `--prefix`, `--from-key` and the arguments starting at
/// index `place`.
fn range(call: &Call, place: usize) -> Result<(Vec<u8>, Vec<u8>), Stop> {
    let fail = |text: &str| Err(Stop::error(BAD_ARGUMENTS, text));
    let (is_prefix, is_from) = (call.flags.is("prefix"), call.flags.is("from-key"));
    if is_prefix && is_from {
        return fail("--from-key and --prefix flags are mutually exclusive");
    }
    let key = call.bytes(place).to_vec();
    if call.arguments.len() > place + 1 {
        return match (is_prefix, is_from) {
            (true, _) => fail("unexpected endkey argument with --prefix flag"),
            (_, true) => fail("unexpected endkey argument with --from-key flag"),
            _ => Ok((key, call.bytes(place + 1).to_vec())),
        };
    }
    Ok(match (is_prefix, is_from) {
        // With an empty key, the permission is for all keys: from the lowest possible key, a single
        // zero byte, without an end.
        (true, _) | (_, true) if key.is_empty() => (vec![0], vec![0]),
        (true, _) => (key.clone(), prefix_end(&key)),
        (_, true) => (key, vec![0]),
        _ => (key, Vec::new()),
    })
}
