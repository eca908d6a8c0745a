//! `role add`: creates a role.

use cli::{Call, Command, Stop};
use client::v3::etcdserverpb::AuthRoleAddRequest;

use crate::v3::session::{self, BAD_ARGUMENTS, Session, failed};
use crate::v3::show::Done;

pub(super) const COMMAND: Command = Command::new("add", "<name>", "create a role", &[], run);

fn run(call: &Call) -> Result<(), Stop> {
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
