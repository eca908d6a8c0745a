//! `user grant-role`: grants a role to a user.

use cli::{Call, Command, Stop};
use client::v3::etcdserverpb::AuthUserGrantRoleRequest;

use crate::v3::session::{self, BAD_ARGUMENTS, Session, failed};
use crate::v3::show::Done;

pub(super) const COMMAND: Command =
    Command::new("grant-role", "<user> <role>", "grant a role to a user", &[], run);

fn run(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 2 {
        let text = "user grant command requires user name and role name as its argument";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    }
    let (user, role) = (call.arg(0), call.arg(1));
    session::run(call, async |session: Session| {
        let text = format!("Role {role} is granted to user {user}");
        let request = AuthUserGrantRoleRequest { user, role };
        let header = session.client.user_grant_role(request).await.map_err(failed)?.header;
        session.show(&Done { text, header, has_fields: true })
    })
}
