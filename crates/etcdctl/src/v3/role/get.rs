//! `role get`: prints the permissions of a role.

use cli::{Call, Command, Stop};
use client::v3::etcdserverpb::AuthRoleGetRequest;

use crate::v3::session::{self, BAD_ARGUMENTS, Session, failed};
use crate::v3::show::RoleOf;

pub(super) const COMMAND: Command =
    Command::new("get", "<name>", "print the permissions of a role", &[], run);

fn run(call: &Call) -> Result<(), Stop> {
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
