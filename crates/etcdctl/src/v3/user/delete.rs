//! `user delete`: deletes a user.

use cli::{Call, Command, Stop};
use client::v3::etcdserverpb::AuthUserDeleteRequest;

use crate::v3::session::{self, BAD_ARGUMENTS, Session, failed};
use crate::v3::show::Done;

pub(super) const COMMAND: Command = Command::new("delete", "<name>", "delete a user", &[], run);

fn run(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        let text = "user delete command requires user name as its argument";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    }
    let name = call.arg(0);
    session::run(call, async |session: Session| {
        let text = format!("User {name} deleted");
        let request = AuthUserDeleteRequest { name };
        let header = session.client.user_delete(request).await.map_err(failed)?.header;
        session.show(&Done { text, header, has_fields: true })
    })
}
