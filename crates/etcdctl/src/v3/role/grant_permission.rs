//! `role grant-permission`: grants a role a permission for a range of keys.

use cli::{Call, Command, Stop};
use client::v3::authpb::Permission;
use client::v3::authpb::permission::Type;
use client::v3::etcdserverpb::AuthRoleGrantPermissionRequest;

use super::{RANGE, range};
use crate::v3::session::{self, BAD_ARGUMENTS, Session, failed};
use crate::v3::show::Done;

pub(super) const COMMAND: Command = Command::new(
    "grant-permission",
    "<role> read|write|readwrite <key> [range_end]",
    "grant a role permission to read or write keys",
    RANGE,
    run,
);

fn run(call: &Call) -> Result<(), Stop> {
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
