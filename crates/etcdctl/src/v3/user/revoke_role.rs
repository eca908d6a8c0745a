//! `user revoke-role`: revokes a role from a user.

use cli::{Call, Command, Stop};
use client::v3::etcdserverpb::AuthUserRevokeRoleRequest;

use crate::v3::session::{self, BAD_ARGUMENTS, Session, failed};
use crate::v3::show::Done;

pub(super) const COMMAND: Command =
    Command::new("revoke-role", "<user> <role>", "revoke a role from a user", &[], run);

fn run(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 2 {
        let text = "user revoke-role requires user name and role name as its argument";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    }
    let (user, role) = (call.arg(0), call.arg(1));
    session::run(call, async |session: Session| {
        let text = format!("Role {role} is revoked from user {user}");
        let request = AuthUserRevokeRoleRequest { name: user, role };
        let header = session.client.user_revoke_role(request).await.map_err(failed)?.header;
        session.show(&Done { text, header, has_fields: true })
    })
}
