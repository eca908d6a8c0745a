//! `user passwd`: changes the password of a user.

use cli::{Call, Command, Stop};
use client::v3::etcdserverpb::AuthUserChangePasswordRequest;

use super::{INTERACTIVE, new_password};
use crate::v3::session::{self, BAD_ARGUMENTS, Session, failed};
use crate::v3::show::Done;

pub(super) const COMMAND: Command =
    Command::new("passwd", "<name>", "change the password of a user", &[INTERACTIVE], run);

fn run(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        let text = "user passwd command requires user name as its argument";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    }
    let name = call.arg(0);
    let password = new_password(&name, call.flags.is("interactive"))?;
    session::run(call, async |session: Session| {
        let request = AuthUserChangePasswordRequest { name, password, ..Default::default() };
        let header = session.client.user_change_password(request).await.map_err(failed)?.header;
        session.show(&Done { text: "Password updated".to_owned(), header, has_fields: true })
    })
}
