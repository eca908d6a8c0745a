//! `role revoke-permission`: revokes a permission from a role.

use cli::{Call, Command, Stop};
use client::v3::etcdserverpb::AuthRoleRevokePermissionRequest;

use super::{RANGE, range};
use crate::v3::session::{self, BAD_ARGUMENTS, Session, failed};
use crate::v3::show::Done;

pub(super) const COMMAND: Command = Command::new(
    "revoke-permission",
    "<role> <key> [range_end]",
    "revoke a permission from a role",
    RANGE,
    run,
);

fn run(call: &Call) -> Result<(), Stop> {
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
