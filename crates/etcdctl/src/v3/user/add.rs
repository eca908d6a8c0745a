//! `user add`: creates a user.

use cli::{Call, Command, Flag, Kind, Stop};
use client::v3::authpb::UserAddOptions;
use client::v3::etcdserverpb::AuthUserAddRequest;

use super::{INTERACTIVE, new_password};
use crate::v3::session::{self, BAD_ARGUMENTS, Session, failed};
use crate::v3::show::Done;

const FLAGS: &[Flag] = &[
    INTERACTIVE,
    Flag::new(&["new-user-password"], Kind::Text, "the password"),
    Flag::new(
        &["no-password"],
        Kind::Switch,
        "create a user without a password, who logs in with a client certificate",
    ),
];

pub(super) const COMMAND: Command =
    Command::new("add", "<name[:password]>", "create a user", FLAGS, run);

fn run(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        let text = "user add command requires user name as its argument";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    }
    let (name, password) = name_and_password(call)?;
    let no_password = call.flags.is("no-password");
    session::run(call, async |session: Session| {
        let text = format!("User {name} created");
        let options = Some(UserAddOptions { no_password });
        let request = AuthUserAddRequest { name, password, options, ..Default::default() };
        let header = session.client.user_add(request).await.map_err(failed)?.header;
        session.show(&Done { text, header, has_fields: true })
    })
}

fn name_and_password(call: &Call) -> Result<(String, String), Stop> {
    let arg = call.arg(0);
    let given = call.flags.string("new-user-password");
    if call.flags.is("no-password") || !given.is_empty() {
        return Ok((arg, given));
    }
    let Some((name, password)) = arg.split_once(':') else {
        let password = new_password(&arg, call.flags.is("interactive"))?;
        return Ok((arg, password));
    };
    if name.is_empty() {
        return Err(Stop::error(BAD_ARGUMENTS, "empty user name is not allowed"));
    }
    Ok((name.to_owned(), password.to_owned()))
}
